"""Each command to a server has a decision as its reason, and each decision leads to one command (properties 13, 14,
18)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Any, TypeAlias

from attrs import Factory, define, frozen

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.servers.durable.detach_address import UNASSIGNED, mark
from trio_sentinel.model.state import FailoverMode, SentinelState
from trio_sentinel.model.values import Address, InfoReading, LinkId, Millis, Role, ServerLink
from trio_sentinel.sim.properties.broken import require

Order: TypeAlias = tuple[type[fx.Effect], ServerLink, str, int]
"""The kind of a command, the link it is sent over, and the address in it."""

DECISIONS: frozenset[type[e.Event]] = frozenset(
    {
        e.CandidatePrepared,
        e.MasterDemoted,
        e.MasterReinstated,
        e.ServerDetached,
        e.ServerAttached,
        e.CopyOrdered,
        e.PromotionSent,
        e.PromotionPublished,
        e.ReconfSent,
        e.ReconfTimedOut,
        e.ReplicaConverted,
        e.ReplicaRepointed,
        e.WritersPaused,
        e.FailoverAborted,
    }
)


@frozen
class Following:
    """Which master and which failover state INFO of a server shows, and since when."""

    whom: tuple[Role | None, str | None, int | None]
    since_ms: Millis
    state: str | None
    state_since_ms: Millis

    @property
    def hands_over(self) -> bool:
        """Whether INFO shows a coordinated failover."""
        return self.state not in (None, "no-failover")


def note_following(shown: dict[LinkId, Following], link: ServerLink, reading: InfoReading, now_ms: Millis) -> None:
    """Remember one INFO."""
    whom, state = (reading.role, reading.master_host, reading.master_port), reading.failover_state
    before = shown.get(link)
    if before is None:
        shown[link] = Following(whom, now_ms, state, now_ms)
    elif (whom, state) != (before.whom, before.state):
        since_ms = before.since_ms if whom == before.whom else now_ms
        state_since_ms = before.state_since_ms if state == before.state else now_ms
        shown[link] = Following(whom, since_ms, state, state_since_ms)


@define(eq=False)
class Explained:
    """The commands that a process has decided and not sent yet."""

    due: Counter[Order] = Factory(Counter)

    def decided(self, state: SentinelState, event: Any) -> None:
        """Remember the commands that follow from one of the DECISIONS. `state` is the one before it."""
        self.due.update(_explained(state, event))

    def explains(self, effect: Any) -> bool:
        """Whether there is a decision for a command."""
        return self.due[_order_of(effect)] > 0

    def given(self, who: str, effect: Any) -> None:
        """A command is about to be sent. Raises when there is no decision for it."""
        order, number = _order_of(effect), 14 if type(effect) is fx.Repoint else 13
        if order[2:] == UNASSIGNED:  # an old master that may not copy the new one is detached instead
            order = next((one for one in +self.due if one[:2] == order[:2]), order)
        require(self.due[order] > 0, number, f"{who} sends {effect}, but no event explains it")
        self.due[order] -= 1


def _order_of(effect: Any) -> Order:
    return type(effect), effect.link, getattr(effect, "host", ""), getattr(effect, "port", 0)


def _explained(state: SentinelState, event: Any) -> Iterator[Order]:
    master = state.masters[event.subject.master]
    running = master.failover
    promoted = None if running is None else running.promoted
    match event:
        case e.CandidatePrepared():
            yield fx.Repoint, master.link(event.address), *event.source
        case e.MasterDemoted():
            yield _repoint(state, master.link(), event.address)
        case e.ServerDetached():
            yield _repoint(state, master.link(event.address), mark(event.epoch))
        case e.ServerAttached():
            yield _repoint(state, master.link(event.address), event.to)
        case e.CopyOrdered():
            yield fx.Promote, master.link(event.source), "", 0
            yield _repoint(state, master.link(event.address), event.source)
        case e.MasterReinstated():
            yield fx.Promote, master.link(), "", 0
        case e.PromotionSent(handover_ms=None):
            yield fx.Promote, master.link(event.address), "", 0
        case e.PromotionSent():
            yield fx.HandOver, master.link(), state.announced_host(event.address.host), event.address.port
        case e.PromotionPublished() if running is not None and promoted is not None:
            if running.mode is FailoverMode.COORDINATED:
                yield fx.KillClients, master.link(), "", 0
                yield fx.KillClients, master.link(promoted), "", 0
            else:
                yield _repoint(state, master.link(), promoted)
        case e.ReconfSent() | e.ReconfTimedOut(repeated=True) if promoted is not None:
            yield _repoint(state, master.link(event.address), promoted)
        case e.ReplicaConverted() | e.ReplicaRepointed():
            yield _repoint(state, master.link(event.address), master.address)
        case e.WritersPaused():
            yield fx.PauseWriters, master.link(), "", 0
        case e.FailoverAborted(unpause=e.Unpause()):
            yield fx.UnpauseWriters, master.link(), "", 0
        case _:
            pass


def _repoint(state: SentinelState, link: ServerLink, to: Address) -> Order:
    return fx.Repoint, link, state.announced_host(to.host), to.port
