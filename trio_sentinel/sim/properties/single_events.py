"""Checks each event with the state before it and after it: properties 5, 6, 19, 24 and 28, and the address that clients
and peers get (23). The state is built from the events. Its methods that apply rules of the model are not used."""

from __future__ import annotations

from typing import Any, Final

from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.state import (
    Master,
    Reconf,
    ReconfiguringReplicas,
    SelectingReplica,
    SendingPromotion,
    SentinelState,
    UpdatingConfig,
    WaitingForPromotion,
)
from trio_sentinel.model.values import Address, Epoch, Hello
from trio_sentinel.sim.properties.broken import REMOVED, abstain, require, require_unless, required

LIMIT: Final = 2**63
"""Property 6."""
MEANWHILE: Final = frozenset({e.TiltEntered})
"""Events that may come in any turn, because they depend on the time and not on the input."""


def told_address(master: Master) -> Address:
    """Property 23: the promoted replica from phase `reconf_slaves` on, when that is on the disk. Before, the configured
    address."""
    phase = None if master.failover is None else master.failover.phase
    if isinstance(phase, UpdatingConfig) or (isinstance(phase, ReconfiguringReplicas) and phase.published):
        return phase.promoted
    return master.address


def unknown_changes_nothing(who: str, state: SentinelState, heard: Any, events: tuple[e.Event, ...]) -> None:
    """Property 28, for the input `heard` and its events."""
    if type(heard) is i.HelloHeard:
        known = heard.hello.master in state.masters
    elif type(heard) is i.OpinionAsked:
        asked = Address(heard.host, heard.port)
        known = any(state.same_address(master.address, asked) for master in state.masters.values())
    else:
        return
    changed = [type(event).__name__ for event in events if type(event) not in MEANWHILE]
    require(known or not changed, 28, f"{who} changes {changed} because of an unknown name or address: {heard}")


TOLD_ANEW: Final = frozenset(
    {e.PromotionSeen, e.PromotionPublished, e.FailoverEnded, e.MasterSwitched, e.FailoverAborted, e.MasterReset}
)
"""Events that may change the address that clients get."""


def told_to_clients(who: str, folded: SentinelState, live: SentinelState) -> None:
    """Property 23, for clients."""
    for name, master in folded.masters.items():
        right, told = told_address(master), live.masters[name].current_address
        require(right == told, 23, f"{who} reports {told} to clients for {name}, not {right}")


def told_in_hello(who: str, state: SentinelState, hello: Hello, *, late: bool) -> None:
    """Property 23, for peers. A hello that is `late` waited for the disk and may have an older configuration."""
    master = state.masters.get(hello.master)
    if master is None:
        abstain(23, REMOVED)
        return
    # In epoch 0 a sentinel may have followed a replica since.
    is_older = late and (hello.config_epoch < master.config_epoch or hello.config_epoch == 0)
    right, told = told_address(master), hello.named
    same = (state.announced_host(right.host), right.port) == told and hello.config_epoch == master.config_epoch
    text = f"{who} sends {told} in epoch {hello.config_epoch}, not {right} in epoch {master.config_epoch}"
    require_unless("a hello has waited for the disk" if is_older else None, same, 23, text)


# ---------------------------------------------------------------- before an event


def epoch_in_range(who: str, epoch: Epoch) -> None:
    """Property 6."""
    require(0 <= epoch < LIMIT, 6, f"{who}: epoch {epoch} is out of range")


def check_before(who: str, state: SentinelState, event: e.Event) -> None:
    """Check one event with the state before it."""
    match event:
        case e.SentinelRestored(current_epoch=epoch) | e.EpochRaised(epoch=epoch):
            epoch_in_range(who, epoch)
        case e.VoteCast() | e.FailoverStarted() | e.ConfigEpochAdopted():
            _reached(who, state, event, event.epoch)
        case e.MasterSwitched():
            _reached(who, state, event, event.config_epoch)
        case e.MasterMonitored():
            _reached(who, state, event, max(event.snapshot.config_epoch, event.snapshot.leader_epoch))
        case e.PromotionPublished():
            master = state.masters[event.subject.master]
            running = required(master.failover, 24, f"{who} publishes a promotion without a failover")
            _reached(who, state, event, running.epoch)
        case e.ReconfSent() if not event.best_effort:
            _has_room(who, state.masters[event.subject.master], event.address)


def _reached(who: str, state: SentinelState, event: e.Event, epoch: Epoch) -> None:
    """Property 5: no epoch of a master is above the current one."""
    epoch_in_range(who, epoch)
    reached = epoch <= state.current_epoch
    require(reached, 5, f"{who}: {type(event).__name__} in epoch {epoch}, the current one is {state.current_epoch}")


def _has_room(who: str, master: Master, address: Address) -> None:
    """Property 19."""
    unfinished = (Reconf.SENT, Reconf.IN_PROGRESS)
    busy = sum(one.reconf in unfinished for one in master.replicas.values() if one.address != address)
    free = busy < master.settings.parallel_syncs
    require(free, 19, f"{who} reconfigures {address} while {busy} other replicas of {master.name} are reconfigured")


# ---------------------------------------------------------------- after an event


def check_after(who: str, state: SentinelState, event: e.Event) -> None:
    """Check one event with the state after it."""
    match event:
        case e.FailoverAborted() | e.MasterSwitched() | e.MasterReset():
            _idle(who, state.masters[event.subject.master], type(event).__name__)
        case e.LeaderElected():
            _not_chosen(who, state.masters[event.subject.master])
        case e.ReplicaSelected() | e.PromotionSent() | e.PromotionSeen() | e.FailoverEnded():
            _chosen(who, state.masters[event.subject.master], type(event).__name__)


def _idle(who: str, master: Master, what: str) -> None:
    """Property 24: after an abort, a switch or a reset the state has no trace of the failover."""
    require(master.failover is None, 24, f"{who}: the failover of {master.name} still exists after {what}")
    marked = [one.address for one in master.replicas.values() if one.reconf is not Reconf.NONE]
    require(not marked, 24, f"{who}: {marked} are still being reconfigured after {what} of {master.name}")


def _chosen(who: str, master: Master, what: str) -> None:
    """Property 24: from the selection on, the failover has a chosen replica that the master knows."""
    phase = None if master.failover is None else master.failover.phase
    match phase:
        case SendingPromotion(one) | WaitingForPromotion(one) | ReconfiguringReplicas(one) | UpdatingConfig(one):
            known = one in master.replicas
        case _:
            known = False
    require(known, 24, f"{who}: no replica of {master.name} is chosen after {what}")


def _not_chosen(who: str, master: Master) -> None:
    """Property 24: a new leader has not chosen a replica yet."""
    early = master.failover is not None and isinstance(master.failover.phase, SelectingReplica)
    require(early, 24, f"{who} is elected, but not in the phase that selects a replica")
