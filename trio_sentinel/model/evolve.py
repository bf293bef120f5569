"""Applies events to the state. This is the only module that modifies the objects of ``state.py``.

Nothing here decides, refuses or draws a random number: events are self-contained.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from trio_sentinel.model import events as e
from trio_sentinel.model.records.ledger import Entry, Ledger
from trio_sentinel.model.records.loss import written_in
from trio_sentinel.model.state import (
    AnnouncedHandover,
    Failover,
    FailoverMode,
    Master,
    Peer,
    Phase,
    Reconf,
    ReconfiguringReplicas,
    Replica,
    SelectingReplica,
    SendingPromotion,
    SentinelState,
    UpdatingConfig,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.values import Epoch, Kind, Millis, Role

ALLOWED_TRANSITIONS: dict[type[Phase], tuple[type[Phase], ...]] = {
    WaitingForVotes: (WaitingForVotes, SelectingReplica),
    SelectingReplica: (SelectingReplica, SendingPromotion),
    SendingPromotion: (SendingPromotion, WaitingForPromotion),
    WaitingForPromotion: (ReconfiguringReplicas,),
    ReconfiguringReplicas: (ReconfiguringReplicas, UpdatingConfig),
    UpdatingConfig: (),
}
"""Which phase may follow which; an abort is allowed up to WaitingForPromotion (protocol/failover.md 3.2,
property 17)."""


def evolve(state: SentinelState, event: e.Event) -> None:
    """Apply one event."""
    EVOLVE[type(event)](state, event)


def _master(state: SentinelState, event: Any) -> Master:
    return state.masters[event.subject.master]


def _running(master: Master) -> Failover:
    assert master.failover is not None, "no failover is running"
    return master.failover


def _enter_phase(master: Master, phase: Phase, at_ms: Millis) -> None:
    failover = _running(master)
    assert type(phase) in ALLOWED_TRANSITIONS[type(failover.phase)], f"{failover.phase} -> {phase}"
    master.failover = replace(failover, phase=phase, phase_since_ms=at_ms)


# ---------------------------------------------------------------- configuration


def _sentinel_restored(state: SentinelState, event: e.SentinelRestored) -> None:
    state.my_id = event.my_id
    state.own_port, state.own_hosts = event.own_port, event.own_hosts
    state.current_epoch = state.first_epoch = event.current_epoch
    state.settings = event.settings
    state.timing = event.timing
    state.peer_rules = event.peer_rules
    state.extras = event.extras


def _master_monitored(state: SentinelState, event: e.MasterMonitored) -> None:
    known = event.snapshot
    state.masters[known.name] = Master(
        name=known.name,
        address=known.address,
        settings=known.settings,
        config_epoch=known.config_epoch,
        leader_epoch=known.leader_epoch,
        role_since_ms=event.at_ms,
        replicas={address: Replica(address=address, role_since_ms=event.at_ms) for address in known.replicas},
        peers={run_id: Peer(run_id=run_id, address=address) for run_id, address in known.peers},
        ledger=known.ledger if known.ledger.entries else _ledger_of(known.histories, known.config_epoch),
    )


def _ledger_of(replids: tuple[str, ...], epoch: Epoch) -> Ledger:
    """From a file that has the replication IDs only."""
    return Ledger(tuple([Entry(replid, epoch) for replid in replids]))


def _master_removed(state: SentinelState, event: e.MasterRemoved) -> None:
    del state.masters[event.subject.master]
    state.first_epoch = state.current_epoch


def _start_afresh(master: Master, at_ms: Millis) -> None:
    """What a reset and a switch have in common (protocol/failover.md 4)."""
    master.voted_for = None
    master.attempt_at_ms = None
    master.stand_at_ms = None
    master.reinstated_until_ms = master.failed_attempts = master.timeouts = 0
    master.failover = None
    master.run_id = None
    master.role = Role.MASTER
    master.role_since_ms = at_ms
    master.s_down = False
    master.o_down = master.held = False
    master.s_down_since_ms = None
    master.o_down_since_ms = None
    master.rebooting_since_ms = None


def _master_reset(state: SentinelState, event: e.MasterReset) -> None:
    master = _master(state, event)
    assert master.failover is None or not isinstance(master.failover.phase, ReconfiguringReplicas | UpdatingConfig), (
        "a promotion ends with a switch (property 17)"
    )
    _start_afresh(master, event.at_ms)
    master.changing_since_ms = None
    master.replicas = {one: Replica(address=one, role_since_ms=event.at_ms) for one in event.kept_replicas}
    if not event.keeps_peers:
        master.peers.clear()
    state.first_epoch = state.current_epoch


def _setting_changed(state: SentinelState, event: e.SettingChanged) -> None:
    _master(state, event).settings = event.settings


def _globals_changed(state: SentinelState, event: e.GlobalsChanged) -> None:
    state.settings = event.settings


def _timing_changed(state: SentinelState, event: e.TimingChanged) -> None:
    state.timing = event.timing


def _crash_points_set(state: SentinelState, event: e.CrashPointsSet) -> None:
    state.crash_after_election = event.after_election
    state.crash_after_promotion = event.after_promotion


def _nothing(state: SentinelState, event: e.Event) -> None:
    """The event changes nothing here: it is only announced or saved."""


def _name_learnt(state: SentinelState, event: e.NameLearnt) -> None:
    state.names[event.host] = event.ip


def _disk_failed(state: SentinelState, event: e.DiskFailed) -> None:
    state.disk_failing, state.disk_reason = True, event.reason


def _disk_recovered(state: SentinelState, event: e.DiskRecovered) -> None:
    state.disk_failing, state.disk_reason = False, ""


def _host_problem_found(state: SentinelState, event: e.HostProblemFound) -> None:
    state.host_problems[event.problem.key] = event.problem


def _host_problem_over(state: SentinelState, event: e.HostProblemOver) -> None:
    del state.host_problems[event.problem.key]


# ---------------------------------------------------------------- overrides


def _overrides_restored(state: SentinelState, event: e.StandingOrdersRestored) -> None:
    state.standing = {known.order.what: known for known in event.known}


def _override_known(state: SentinelState, event: e.StandingOrderTaken | e.StandingOrderEnded) -> None:
    state.standing[event.known.order.what] = event.known


def _override_expired(state: SentinelState, event: e.StandingOrderExpired) -> None:
    del state.standing[event.order.what]


def _failover_held(state: SentinelState, event: e.FailoverHeld) -> None:
    _master(state, event).held = True


def _failover_released(state: SentinelState, event: e.FailoverReleased) -> None:
    master = _master(state, event)
    master.held, master.stand_at_ms = False, event.stand_at_ms


# ---------------------------------------------------------------- topology


def _replica_found(state: SentinelState, event: e.ReplicaFound) -> None:
    found = Replica(address=event.address, role_since_ms=event.at_ms, upstream=event.upstream, s_down=event.upstream)
    _master(state, event).replicas[event.address] = found


def _peer_found(state: SentinelState, event: e.PeerFound) -> None:
    _master(state, event).peers[event.run_id] = Peer(run_id=event.run_id, address=event.address)


def _peer_moved(state: SentinelState, event: e.PeerMoved) -> None:
    _master(state, event).peers[event.run_id] = Peer(run_id=event.run_id, address=event.address)


def _peer_address_spread(state: SentinelState, event: e.PeerAddressSpread) -> None:
    for master in state.masters.values():
        if event.run_id in master.peers:
            master.peers[event.run_id].address = event.address


def _peer_evicted(state: SentinelState, event: e.PeerEvicted) -> None:
    for master in state.masters.values():
        master.peers.pop(event.run_id, None)


def _peer_forgotten(state: SentinelState, event: e.PeerForgotten) -> None:
    del _master(state, event).peers[event.run_id]


def _replica_forgotten(state: SentinelState, event: e.ReplicaForgotten) -> None:
    del _master(state, event).replicas[event.address]


def _server(master: Master, event: Any) -> Master | Replica:
    return master if event.subject.kind is Kind.MASTER else master.replicas[event.address]


def _server_rebooted(state: SentinelState, event: e.ServerRebooted) -> None:
    master = _master(state, event)
    _server(master, event).run_id = event.run_id
    if event.waiting:
        master.rebooting_since_ms = event.at_ms


def _server_identified(state: SentinelState, event: e.ServerIdentified) -> None:
    _server(_master(state, event), event).run_id = event.run_id


def _history_found(state: SentinelState, event: e.HistoryFound) -> None:
    _master(state, event).ledger = event.ledger


def _in_sync_changed(state: SentinelState, event: e.InSyncChanged) -> None:
    master = _master(state, event)
    superseded = tuple([address for address, _ in event.out_of_sync if address in master.ledger.superseded])
    failed = tuple([one for one in master.ledger.failed if one[0] in dict(event.out_of_sync)])
    ledger = replace(master.ledger, superseded=superseded, failed=failed)
    master.ledger = replace(ledger, out_of_sync=event.out_of_sync, head=event.head, missed=event.missed)


def _holders_changed(state: SentinelState, event: e.HoldersChanged) -> None:
    master = _master(state, event)
    master.ledger = replace(
        master.ledger, superseded=event.superseded, readers=event.readers, returning=event.returning
    )


def _processes_changed(state: SentinelState, event: e.ProcessesChanged) -> None:
    master = _master(state, event)
    master.ledger = replace(master.ledger, processes=event.processes)


def _persistence_changed(state: SentinelState, event: e.PersistenceChanged) -> None:
    master = _master(state, event)
    master.ledger = replace(master.ledger, memory_only=event.memory_only)


def _emptiness_changed(state: SentinelState, event: e.EmptinessChanged) -> None:
    master = _master(state, event)
    master.ledger = replace(master.ledger, is_empty=event.is_empty)


def _reboot_over(state: SentinelState, event: e.RebootOver) -> None:
    _master(state, event).rebooting_since_ms = None


def _role_reported(state: SentinelState, event: e.RoleReported) -> None:
    server = _server(_master(state, event), event)
    server.role = event.role
    server.role_since_ms = event.at_ms


def _enter_failure(state: SentinelState, master: Master) -> None:
    """The master is being replaced without a handover, so it may have writes that its successor lacks."""
    if master.address not in dict(master.ledger.failed):
        replid = written_in(master.ledger, master.config_epoch, is_durable=state.extras.confirmations(master.name) > 0)
        master.ledger = replace(master.ledger, failed=(*master.ledger.failed, (master.address, replid)))


def _master_switched(state: SentinelState, event: e.MasterSwitched) -> None:
    master = _master(state, event)
    # A voter enters it too, because the leader may be a Redis Sentinel. Others may have missed a switchover.
    if master.s_down and master.leader_epoch == event.config_epoch and master.voted_for in master.peers:
        _enter_failure(state, master)
    _start_afresh(master, event.at_ms)
    if event.by is not None:
        master.changing_since_ms = event.at_ms
    masters = {replica.address for replica in master.replicas.values() if replica.was_master}
    if event.only_in_file:
        master.ledger = Ledger()
    else:
        masters.add(master.address)
    master.address = event.new
    master.config_epoch = event.config_epoch
    master.replicas = {
        address: Replica(address=address, role_since_ms=event.at_ms, was_master=address in masters)
        for address in event.replicas
    }


def _config_epoch_adopted(state: SentinelState, event: e.ConfigEpochAdopted) -> None:
    _master(state, event).config_epoch = event.epoch


# ---------------------------------------------------------------- detection


def _instance(state: SentinelState, event: e.WentDown | e.CameBack) -> Master | Replica | Peer:
    master = _master(state, event)
    if event.run_id is not None:
        return master.peers[event.run_id]
    return master if event.subject.kind is Kind.MASTER or event.address is None else master.replicas[event.address]


def _went_down(state: SentinelState, event: e.WentDown) -> None:
    instance = _instance(state, event)
    instance.s_down = True
    instance.s_down_since_ms = event.at_ms
    if isinstance(instance, Master):
        instance.timeouts = 0


def _came_back(state: SentinelState, event: e.CameBack) -> None:
    instance = _instance(state, event)
    instance.s_down = False
    if isinstance(instance, Master):
        instance.timeouts = 0


def _agreed_down(state: SentinelState, event: e.AgreedDown) -> None:
    master = _master(state, event)
    master.o_down = True
    master.o_down_since_ms = event.at_ms
    master.stand_at_ms = event.stand_at_ms


def _no_longer_agreed(state: SentinelState, event: e.NoLongerAgreed) -> None:
    master = _master(state, event)
    master.o_down = master.held = False
    master.stand_at_ms = None


def _tilt_entered(state: SentinelState, event: e.TiltEntered) -> None:
    state.tilt_since_ms = event.at_ms
    state.total_tilt += 1


def _tilt_exited(state: SentinelState, event: e.TiltExited) -> None:
    state.tilt_since_ms = None


# ---------------------------------------------------------------- election and failover


def _epoch_raised(state: SentinelState, event: e.EpochRaised) -> None:
    state.current_epoch = event.epoch
    if event.stepped_at_ms is not None:
        state.stepped_at_ms = event.stepped_at_ms


def _vote_cast(state: SentinelState, event: e.VoteCast) -> None:
    master = _master(state, event)
    master.voted_for = event.candidate
    master.leader_epoch = event.epoch
    if event.attempt_at_ms is not None:
        master.attempt_at_ms = event.attempt_at_ms
        master.failed_attempts = 0


def _failover_started(state: SentinelState, event: e.FailoverStarted) -> None:
    master = _master(state, event)
    master.failover_epoch = event.epoch
    master.attempt_at_ms = event.attempt_at_ms
    master.changing_since_ms = event.at_ms
    master.failover = Failover(
        epoch=event.epoch,
        mode=event.mode,
        phase=WaitingForVotes(vote_saved=False),
        phase_since_ms=event.at_ms,
        order=event.order,
    )


def _vote_saved(state: SentinelState, event: e.VoteSaved) -> None:
    master = _master(state, event)
    _enter_phase(master, WaitingForVotes(vote_saved=True), _running(master).phase_since_ms)


def _leader_elected(state: SentinelState, event: e.LeaderElected) -> None:
    _enter_phase(_master(state, event), SelectingReplica(), event.at_ms)


def _failover_aborted(state: SentinelState, event: e.FailoverAborted) -> None:
    master = _master(state, event)
    running = _running(master)
    phase = running.phase
    assert not isinstance(phase, ReconfiguringReplicas | UpdatingConfig), "a promotion is never aborted (property 17)"
    if running.promoted is not None and running.mode is not FailoverMode.COORDINATED:  # there it is up to the master
        replica = master.replicas[running.promoted]
        replica.failed_at_ms, replica.failures = event.at_ms, replica.failures + 1
    master.failover = None
    master.changing_since_ms = None
    master.timeouts += event.timed_out
    if running.order is None and event.retry_at_ms is not None:
        master.stand_at_ms = event.retry_at_ms
        master.failed_attempts += 1
    elif master.voted_for == state.my_id:
        master.attempt_at_ms = None  # an operator's request does not delay replacing a dead master


def _positions_frozen(state: SentinelState, event: e.PositionsFrozen) -> None:
    _enter_phase(_master(state, event), SelectingReplica(event.servers), event.at_ms)


def _master_reinstated(state: SentinelState, event: e.MasterReinstated) -> None:
    master = _master(state, event)
    master.failover, master.config_epoch, master.failed_attempts = None, event.epoch, 0
    master.reinstated_until_ms = event.retry_at_ms


def _replica_selected(state: SentinelState, event: e.ReplicaSelected) -> None:
    _enter_phase(_master(state, event), SendingPromotion(event.address), event.at_ms)


def _candidate_prepared(state: SentinelState, event: e.CandidatePrepared) -> None:
    master = _master(state, event)
    failover = _running(master)
    assert isinstance(failover.phase, SendingPromotion)
    _enter_phase(master, replace(failover.phase, prepared_at_ms=event.at_ms), failover.phase_since_ms)


def _writers_paused(state: SentinelState, event: e.WritersPaused) -> None:
    master = _master(state, event)
    failover = _running(master)
    assert isinstance(failover.phase, SendingPromotion)
    phase = replace(failover.phase, paused_at_ms=event.at_ms)
    _enter_phase(master, phase, failover.phase_since_ms)


def _handover_announced(state: SentinelState, event: e.HandoverAnnounced) -> None:
    master = _master(state, event)
    master.handover = AnnouncedHandover(
        by=event.by, config_epoch=master.config_epoch, since_ms=event.at_ms, until_ms=event.at_ms + event.length_ms
    )


def _master_demoted(state: SentinelState, event: e.MasterDemoted) -> None:
    master = _master(state, event)
    failover = _running(master)
    assert isinstance(failover.phase, SendingPromotion)
    _enter_phase(master, replace(failover.phase, demoted_at_ms=event.at_ms), failover.phase_since_ms)


def _promotion_sent(state: SentinelState, event: e.PromotionSent) -> None:
    master = _master(state, event)
    phase = _running(master).phase
    demoted = isinstance(phase, SendingPromotion) and phase.demoted_at_ms is not None
    _enter_phase(master, WaitingForPromotion(event.address, demoted), event.at_ms)


def _promotion_seen(state: SentinelState, event: e.PromotionSeen) -> None:
    master = _master(state, event)
    if event.address != master.address and not _running(master).is_switchover:
        _enter_failure(state, master)
    _enter_phase(master, ReconfiguringReplicas(event.address, published=False), event.at_ms)


def _promotion_published(state: SentinelState, event: e.PromotionPublished) -> None:
    master = _master(state, event)
    failover = _running(master)
    assert isinstance(failover.phase, ReconfiguringReplicas)
    _enter_phase(master, ReconfiguringReplicas(failover.phase.promoted, published=True), failover.phase_since_ms)
    master.config_epoch = failover.epoch  # together with the announced address (property 21)


def _reconf_sent(state: SentinelState, event: e.ReconfSent) -> None:
    replica = _master(state, event).replicas[event.address]
    replica.reconf = Reconf.SENT
    replica.reconf_sent_at_ms = event.at_ms


def _reconf_in_progress(state: SentinelState, event: e.ReconfInProgress) -> None:
    _master(state, event).replicas[event.address].reconf = Reconf.IN_PROGRESS


def _reconf_done(state: SentinelState, event: e.ReconfDone) -> None:
    _master(state, event).replicas[event.address].reconf = Reconf.DONE


def _reconf_timed_out(state: SentinelState, event: e.ReconfTimedOut) -> None:
    _master(state, event).replicas[event.address].reconf = Reconf.SENT_AGAIN


def _failover_ended(state: SentinelState, event: e.FailoverEnded) -> None:
    master = _master(state, event)
    phase = _running(master).phase
    assert isinstance(phase, ReconfiguringReplicas)
    _enter_phase(master, UpdatingConfig(phase.promoted), event.at_ms)


EVOLVE: dict[type[e.Event], Callable[[SentinelState, Any], None]] = {
    e.SentinelRestored: _sentinel_restored,
    e.MasterMonitored: _master_monitored,
    e.MasterRemoved: _master_removed,
    e.MasterReset: _master_reset,
    e.SettingChanged: _setting_changed,
    e.GlobalsChanged: _globals_changed,
    e.CommandRun: _nothing,
    e.TimingChanged: _timing_changed,
    e.CrashPointsSet: _crash_points_set,
    e.FlushOrdered: _nothing,
    e.NameLearnt: _name_learnt,
    e.DiskFailed: _disk_failed,
    e.DiskRecovered: _disk_recovered,
    e.HostProblemFound: _host_problem_found,
    e.HostProblemOver: _host_problem_over,
    e.StandingOrdersRestored: _overrides_restored,
    e.StandingOrderTaken: _override_known,
    e.StandingOrderEnded: _override_known,
    e.StandingOrderExpired: _override_expired,
    e.ReplicaFound: _replica_found,
    e.PeerFound: _peer_found,
    e.PeerMoved: _peer_moved,
    e.PeerAddressSpread: _peer_address_spread,
    e.PeerEvicted: _peer_evicted,
    e.PeerForgotten: _peer_forgotten,
    e.ReplicaForgotten: _replica_forgotten,
    e.ServerRebooted: _server_rebooted,
    e.ServerIdentified: _server_identified,
    e.HistoryFound: _history_found,
    e.InSyncChanged: _in_sync_changed,
    e.HoldersChanged: _holders_changed,
    e.PersistenceChanged: _persistence_changed,
    e.EmptinessChanged: _emptiness_changed,
    e.ProcessesChanged: _processes_changed,
    e.DataLossAssessed: _nothing,
    e.RebootOver: _reboot_over,
    e.RoleReported: _role_reported,
    e.ReplicaConverted: _nothing,
    e.ReplicaRepointed: _nothing,
    e.ReplicaReconnected: _nothing,
    e.MasterSwitched: _master_switched,
    e.ConfigEpochAdopted: _config_epoch_adopted,
    e.WentDown: _went_down,
    e.CameBack: _came_back,
    e.AgreedDown: _agreed_down,
    e.NoLongerAgreed: _no_longer_agreed,
    e.FailoverHeld: _failover_held,
    e.FailoverReleased: _failover_released,
    e.TiltEntered: _tilt_entered,
    e.TiltExited: _tilt_exited,
    e.EpochRaised: _epoch_raised,
    e.VoteCast: _vote_cast,
    e.FailoverStarted: _failover_started,
    e.VoteSaved: _vote_saved,
    e.LeaderElected: _leader_elected,
    e.SelectionBegun: _nothing,
    e.FailoverAborted: _failover_aborted,
    e.ServerDetached: _nothing,
    e.PositionsFrozen: _positions_frozen,
    e.MasterReinstated: _master_reinstated,
    e.ServerAttached: _nothing,
    e.CopyOrdered: _nothing,
    e.FenceSet: _nothing,
    e.FenceFailed: _nothing,
    e.ReplicaSelected: _replica_selected,
    e.WritersPaused: _writers_paused,
    e.HandoverAnnounced: _handover_announced,
    e.CandidatePrepared: _candidate_prepared,
    e.MasterDemoted: _master_demoted,
    e.PromotionSent: _promotion_sent,
    e.PromotionSeen: _promotion_seen,
    e.PromotionPublished: _promotion_published,
    e.ReconfigurationBegun: _nothing,
    e.ReconfSent: _reconf_sent,
    e.ReconfInProgress: _reconf_in_progress,
    e.ReconfDone: _reconf_done,
    e.ReconfTimedOut: _reconf_timed_out,
    e.FailoverEnded: _failover_ended,
}
