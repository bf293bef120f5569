"""Turns events into effects. Everything that is sent comes from here, or from a timer in ``schedule.py``.

Every event is published; ``REACT`` has an entry for each event that needs more than that. It runs after the event has
been applied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import (
    Announce,
    Crash,
    DropMasterLink,
    Effect,
    HandOver,
    KillClients,
    PauseWriters,
    Promote,
    ReadSettings,
    Repoint,
    RequestAcks,
    RunReconfigScript,
    SendNotice,
    SetFence,
    TryConnections,
    UnpauseWriters,
)
from trio_sentinel.model.servers import identity, overwrites, role_changes
from trio_sentinel.model.servers.data import salvage
from trio_sentinel.model.servers.durable import detach_address, fence, markers
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master
from trio_sentinel.model.values import Address, Epoch, Notice


def react(s: Situation, event: e.Event, script: str | None) -> Iterator[Effect]:
    """What must be done because of `event`; ``script`` is the notification script of its master."""
    rule = REACT.get(type(event))
    if rule is not None and type(event) not in _ANNOUNCED_FIRST:
        yield from rule(s, event)
    yield Announce(event, script)
    if rule is not None and type(event) in _ANNOUNCED_FIRST:
        yield from rule(s, event)


def _master(s: Situation, event: Any) -> Master:
    return s.state.masters[event.subject.master]


def _failover_started(s: Situation, event: e.FailoverStarted) -> Iterator[Effect]:
    """The connections are tried during the election, so that they delay nothing."""
    master = _master(s, event)
    if master.failover is not None and master.failover.is_careful:
        yield from (TryConnections(master.link(address)) for address in master.replicas)


def _leader_elected(s: Situation, event: e.LeaderElected) -> Iterator[Effect]:
    if s.state.crash_after_election:
        yield Crash()


def _promotion_sent(s: Situation, event: e.PromotionSent) -> Iterator[Effect]:
    master = _master(s, event)
    if event.handover_ms is None:
        # A second CONFIG REWRITE would be as late as the first one.
        is_saved = role_changes.is_promoted_late(s, master, master.replicas[event.address])
        saves_role = not (is_saved or s.confirmations(master))
        yield Promote(master.link(event.address), keeps_clients=event.caught_up, saves_role=saves_role)
        if master.failover is not None and not event.caught_up:
            yield from _marker(s, master, event.address, master.failover.epoch)
    else:
        host = s.state.announced_host(event.address.host)
        is_durable = s.confirmations(master) > 0
        yield HandOver(
            master.link(),
            host,
            event.address.port,
            event.handover_ms,
            at_once=event.caught_up,
            closes_sentinels=is_durable,
        )


def _candidate_prepared(s: Situation, event: e.CandidatePrepared) -> Iterator[Effect]:
    """The address has no epoch, because the switchover may yet succeed or fail."""
    link = _master(s, event).link(event.address)
    yield Repoint(link, *event.source, abort_handover=False, restarts_from=detach_address.UNASSIGNED)


def _writers_paused(s: Situation, event: e.WritersPaused) -> Iterator[Effect]:
    master = _master(s, event)
    has_relay = s.server(master).notes.relay_port is not None and not event.everybody
    yield PauseWriters(master.link(), event.pause_ms, everybody=event.everybody, drains_relay=has_relay)
    assert master.failover is not None and master.failover.promoted is not None
    if not event.everybody:
        yield RequestAcks(master.link(master.failover.promoted), event.pause_ms)


def _handover_announced(s: Situation, event: e.HandoverAnnounced) -> Iterator[Effect]:
    master = _master(s, event)
    if event.by is None:
        notice = Notice(s.state.my_id, master.name, master.config_epoch, event.length_ms)
        yield from (SendNotice(s.peer(run_id).link, notice) for run_id in master.peers)


def _master_demoted(s: Situation, event: e.MasterDemoted) -> Iterator[Effect]:
    master = _master(s, event)
    host = s.state.announced_host(event.address.host)
    yield Repoint(master.link(), host, event.address.port, abort_handover=False, exchange=True)


def _failover_aborted(s: Situation, event: e.FailoverAborted) -> Iterator[Effect]:
    if event.unpause is not None:
        yield UnpauseWriters(
            _master(s, event).link(),
            abort_handover=event.unpause is e.Unpause.ABORT_HANDOVER,
            restore=event.unpause is e.Unpause.RESTORE,
        )


def _promotion_published(s: Situation, event: e.PromotionPublished) -> Iterator[Effect]:
    if s.state.crash_after_promotion:
        yield Crash()
    master = _master(s, event)
    failover = master.failover
    assert failover is not None and failover.promoted is not None
    if failover.mode is FailoverMode.COORDINATED:
        successor = Address(s.state.announced_host(failover.promoted.host), failover.promoted.port)
        yield KillClients(master.link(), successor=successor if s.confirmations(master) else None)
        old = s.server(master).failover_state is None
        yield KillClients(master.link(failover.promoted), keeps_clients=old, saves_role=not s.confirmations(master))
        if not old:
            yield from _marker(s, master, failover.promoted, failover.epoch)
    elif identity.is_ours(s.server(master)) and _may_demote(s, master, failover.promoted):
        # Nothing can stop the switch now, so the old master must not accept another write if it still runs: stock
        # lets it go on for eight seconds and more, and all these writes are lost. The order also closes the connections
        # of its clients, so that they ask for the master again.
        yield _repoint(s, master, master.address, failover.promoted)
    yield from _reconfig_script(s, master, "leader", master.address, failover.promoted)


def _may_demote(s: Situation, master: Master, promoted: Address) -> bool:
    """In durable mode an old master that answers has been attached with the other servers."""
    if not s.confirmations(master):
        return True
    return s.server(master).durability.as_master and identity.may_follow(s, master, master.address, promoted)


def _server_detached(s: Situation, event: e.ServerDetached) -> Iterator[Effect]:
    yield _repoint(s, _master(s, event), event.address, detach_address.mark(event.epoch))


def _server_attached(s: Situation, event: e.ServerAttached) -> Iterator[Effect]:
    yield _repoint(s, _master(s, event), event.address, event.to)


def _copy_ordered(s: Situation, event: e.CopyOrdered) -> Iterator[Effect]:
    master = _master(s, event)
    yield Promote(master.link(event.source), saves_role=False)
    yield from _marker(s, master, event.source, event.epoch)
    yield _repoint(s, master, event.address, event.source)


def _master_reinstated(s: Situation, event: e.MasterReinstated) -> Iterator[Effect]:
    master = _master(s, event)
    yield Promote(master.link(), saves_role=False)
    yield from _marker(s, master, master.address, event.epoch)


def _marker(s: Situation, master: Master, promoted: Address, epoch: Epoch) -> Iterator[Effect]:
    if s.confirmations(master) and markers.are_needed(s, master):
        yield markers.for_promotion(s, master, promoted, epoch)


def _fence_set(s: Situation, event: e.FenceSet) -> Iterator[Effect]:
    master = _master(s, event)
    known = s.server(master, event.address).durability
    restarts_from = detach_address.mark(master.config_epoch) if event.restarts_detached else None
    saves = known.has_config_file and not (known.as_master and event.replicas)
    removes_marker = event.address == master.address and not event.replicas and markers.are_needed(s, master)
    yield SetFence(master.link(event.address), event.settings, saves, restarts_from, removes_marker)
    yield ReadSettings(master.link(event.address), tuple(fence.settings(event.replicas)))


def _reconfig_script(s: Situation, master: Master, role: str, old: Address, new: Address) -> Iterator[Effect]:
    path = master.settings.client_reconfig_script
    if path is not None:
        ends = (s.state.announced_host(old.host), str(old.port), s.state.announced_host(new.host), str(new.port))
        yield RunReconfigScript(path, (master.name, role, "start", *ends))


def _repoint(s: Situation, master: Master, replica: Address, to: Address) -> Effect:
    """The rules attach no server in conflict with `to`. An old master must stop all the same, so it is detached."""
    if not detach_address.is_mark(to) and overwrites.conflict(s, master, replica, to) is not None:
        to = detach_address.UNASSIGNED
    observed, host = s.server(master, replica), s.state.announced_host(to.host)
    plan = salvage.plan(s, master, replica, to)
    return Repoint(master.link(replica), host, to.port, abort_handover=observed.handing_over, salvage=plan)


def _follow_promoted(s: Situation, event: e.ReconfSent | e.ReconfTimedOut) -> Iterator[Effect]:
    master = _master(s, event)
    assert master.failover is not None and master.failover.promoted is not None
    if not event.is_attached if isinstance(event, e.ReconfSent) else event.repeated:
        yield _repoint(s, master, event.address, master.failover.promoted)


def _follow_master(s: Situation, event: e.ReplicaConverted | e.ReplicaRepointed) -> Iterator[Effect]:
    master = _master(s, event)
    yield _repoint(s, master, event.address, master.address)


def _replica_reconnected(s: Situation, event: e.ReplicaReconnected) -> Iterator[Effect]:
    yield DropMasterLink(_master(s, event).link(event.address))


def _master_switched(s: Situation, event: e.MasterSwitched) -> Iterator[Effect]:
    if event.by is not None or event.follows:
        yield from _reconfig_script(s, _master(s, event), "observer", event.old, event.new)


REACT: dict[type[e.Event], Callable[[Situation, Any], Iterator[Effect]]] = {
    e.FailoverStarted: _failover_started,
    e.LeaderElected: _leader_elected,
    e.WritersPaused: _writers_paused,
    e.HandoverAnnounced: _handover_announced,
    e.FailoverAborted: _failover_aborted,
    e.ServerDetached: _server_detached,
    e.ServerAttached: _server_attached,
    e.CopyOrdered: _copy_ordered,
    e.MasterReinstated: _master_reinstated,
    e.FenceSet: _fence_set,
    e.CandidatePrepared: _candidate_prepared,
    e.MasterDemoted: _master_demoted,
    e.PromotionSent: _promotion_sent,
    e.PromotionPublished: _promotion_published,
    e.ReconfSent: _follow_promoted,
    e.ReconfTimedOut: _follow_promoted,
    e.ReplicaConverted: _follow_master,
    e.ReplicaRepointed: _follow_master,
    e.ReplicaReconnected: _replica_reconnected,
    e.MasterSwitched: _master_switched,
}

_ANNOUNCED_FIRST = frozenset({e.LeaderElected, e.PromotionPublished, e.MasterSwitched})
"""These are announced first, as stock does, because what follows may end the process or start scripts."""
