"""A failover from the election to the switch: one function for each phase (protocol/failover.md 3.2 to 3.5, 4, 5).

The engine repeats the rules until none yields an event, so phases follow each other as soon as their conditions hold.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from msgspec.structs import replace

from trio_sentinel.model.decide import handover
from trio_sentinel.model.decide.attempt import abort, ends_ms, is_urgent, out_of_time
from trio_sentinel.model.events import (
    Abort,
    ConfigEpochAdopted,
    Event,
    FailoverEnded,
    MasterSwitched,
    PromotionSeen,
    PromotionSent,
    ReconfDone,
    ReconfInProgress,
    ReconfSent,
    ReconfTimedOut,
    ReplicaSelected,
    Unpause,
)
from trio_sentinel.model.observations import NEVER_MS, lag_bytes
from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.servers import connectivity, identity, overwrites, role_changes
from trio_sentinel.model.servers.data import evidence, restarts, waits
from trio_sentinel.model.servers.data.ranking import Ranking, has_the_only_data, is_ready_soon, replicates_elsewhere
from trio_sentinel.model.servers.durable import fence, lockout, membership
from trio_sentinel.model.servers.selection import Purpose, purpose_of, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Failover,
    FailoverMode,
    Master,
    Phase,
    Reconf,
    ReconfiguringReplicas,
    Replica,
    SelectingReplica,
    SendingPromotion,
    UpdatingConfig,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.values import Address, InfoReading, Millis, Role, Subject

FRESH_INFO_WAIT_MS = 300
"""How long a leader waits for the latest INFO of the replicas it can reach before it chooses among them."""
NOTICED_MS = 2200
"""After this time, the peers have noticed a master that is back, and have been asked again."""
ATTACH_MS = 2000
"""How long a promoted replica may take to get its W replicas in durable mode, before it is published without them."""
LOST_MS = 2000
"""A candidate that answers nothing for longer is taken for dead, unless it is busy with the promotion."""
SETTLING_MS = 3000
"""How long a move waits for replicas that are connecting to the master, as after the last move."""
UPTIME_ERROR_MS = 1000
"""INFO reports the uptime in whole seconds."""
EXCHANGED = "has a new run ID, and may no longer have the data it was chosen for"


def check(s: Situation, master: Master) -> Iterator[Event]:
    """The next step of a running failover, if its time has come."""
    failover = master.failover
    if failover is not None:
        yield from PHASE_RULES[type(failover.phase)](s, master, failover, failover.phase)


def _nothing(s: Situation, master: Master, failover: Failover, phase: Phase) -> Iterator[Event]:
    return iter(())


def wanted_info_since_ms(s: Situation, master: Master, failover: Failover) -> Millis:
    """From when on an INFO is recent enough to choose by: once the master is down, offsets no longer move. One that was
    restarted with older data counts as down, and replicas copy it."""
    if master.s_down and master.s_down_since_ms is not None and not restarts.serves_unverified(s, master):
        return min(master.s_down_since_ms, failover.phase_since_ms)
    return failover.phase_since_ms


def awaited_info(s: Situation, master: Master, failover: Failover) -> Iterator[Address]:
    """The replicas whose INFO is not new enough to choose by, among those that can be reached. One that came over an
    earlier connection may be that of another process."""
    since_ms = wanted_info_since_ms(s, master, failover)
    for replica in master.replicas.values():
        observed = s.server(master, replica.address)
        reachable = observed.command.open and not replica.s_down
        if reachable and (not observed.identified or (observed.info_at_ms or 0) < since_ms):
            yield replica.address


def _was_lost_just_now(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether the connection to a replica ended only a moment ago. What broke the one to the master may have broken
    all, and the next attempt would be made minutes later."""
    observed = s.server(master, replica.address)
    lost_at_ms = observed.command.lost_at_ms
    if observed.command.open or replica.s_down or observed.priority == 0 or lost_at_ms is None:
        return False
    return s.now_ms - lost_at_ms < FRESH_INFO_WAIT_MS


def _select(s: Situation, master: Master, failover: Failover, phase: SelectingReplica) -> Iterator[Event]:
    if s.confirmations(master) and not failover.is_switchover:
        return  # ``durable.py`` chooses
    waited = s.now_ms - failover.phase_since_ms >= FRESH_INFO_WAIT_MS
    if not waited and any(awaited_info(s, master, failover)):
        return
    if _was_ordered_before_restart(s, master, failover):
        yield abort(s, master, Abort.NO_GOOD_REPLICA, "the master has restarted since the failover was requested")
        return
    if _has_come_back(master, failover):
        if not _is_down_for_others(s, master):
            yield abort(s, master, Abort.NO_GOOD_REPLICA)
            return
        if s.now_ms - failover.phase_since_ms < NOTICED_MS:
            return
    purpose, to = purpose_of(failover), None if failover.order is None else failover.order.to
    ranking = select(s, master, purpose, to=to, successors=restarts.successors(s, master)).ranking
    if _can_wait(s, master, failover, ranking):
        return
    if to is not None:
        yield _named(s, master, to, ranking, rescue=purpose is Purpose.RESCUE)
        return
    if ranking.best is None:
        if waited or not any(_was_lost_just_now(s, master, replica) for replica in master.replicas.values()):
            yield from _without_replica(s, master, failover, ranking)
        return
    if failover.mode is FailoverMode.AUTOMATIC and (why := _why_not_yet(s, master, ranking.best)):
        yield abort(s, master, Abort.NO_GOOD_REPLICA, why)
        return
    yield ReplicaSelected(
        subject=s.state.subject_of_replica(master, ranking.best),
        address=ranking.best,
        not_chosen=tuple((address, reason.text) for address, reason in ranking.not_chosen.items()),
        lag_bytes=lag_bytes(s.server(master), s.server(master, ranking.best)),
        preferred=None if purpose is Purpose.SWITCHOVER else ranking.preferred,
        at_ms=s.now_ms,
    )


def _has_come_back(master: Master, failover: Failover) -> bool:
    return failover.mode is FailoverMode.AUTOMATIC and not master.s_down


def _was_ordered_before_restart(s: Situation, master: Master, failover: Failover) -> bool:
    """``serve`` forces a failover to say that the master's process is dead. TILT can hold that up without limit, and it
    would then discard writes of the next process. That one is replaced by the usual rules if it lacks data."""
    if failover.mode is not FailoverMode.FORCED or failover.order is not None or master.s_down:
        return False
    started_at_ms, ordered_at_ms = s.server(master).started_at_ms, s.observations.masters[master.name].attempted_at_ms
    return started_at_ms is not None and ordered_at_ms is not None and started_at_ms > ordered_at_ms + UPTIME_ERROR_MS


def _why_not_yet(s: Situation, master: Master, best: Address) -> str:
    """Why the best replica is not promoted automatically, by what its newest INFO shows; empty if it is."""
    if restarts.serves_unverified(s, master) and not evidence.is_ahead(s, master, master.replicas[best]):
        return f"{best} has no more data than the restarted master"
    is_early = s.now_ms < waits.earliest_promotion_ms(s, master, master.replicas[best])
    better = master.address if is_early else next(iter(waits.awaited(s, master) or ()), None)
    return "" if better is None else f"{better} may have more data than {best}, and may be back shortly"


def _without_replica(s: Situation, master: Master, failover: Failover, ranking: Ranking) -> Iterator[Event]:
    """No replica can be promoted. Where only the master has data, and it was turned into a replica, it is made the
    master again, and under a new epoch: no older configuration that is still unknown here may replace it."""
    aborted = abort(s, master, Abort.NO_GOOD_REPLICA, "" if failover.order is None else ranking.told)
    automatic = failover.mode is FailoverMode.AUTOMATIC
    restores = automatic and has_the_only_data(s, master) and identity.is_ours(s.server(master))
    if restores:
        why = f"no replica has data, so {master.address} is restored as the master"
        aborted = replace(aborted, unpause=Unpause.RESTORE, why=why)
    yield aborted
    if restores:
        yield ConfigEpochAdopted(subject=aborted.subject, epoch=failover.epoch)


def _can_wait(s: Situation, master: Master, failover: Failover, ranking: Ranking) -> bool:
    """Whether a move that an operator ordered waits for a replica that is ready soon. The master works meanwhile, so a
    busy machine is no reason to give up, and no writer is held back for a replica that hangs."""
    if failover.mode is not FailoverMode.COORDINATED or failover.order is None or master.s_down:
        return False
    if s.now_ms >= ends_ms(s, master, failover) - handover.HANDOVER_MIN_MS:
        return False
    to, refused = failover.order.to, ranking.refused
    chosen = ranking.best if to is None else to
    if chosen is None or chosen in refused:
        return any(is_ready_soon(s, master, one, why) for one, why in refused.items() if to in (None, one))
    if chosen in awaited_info(s, master, failover):
        return True
    if failover.is_careful and not connectivity.has_just_connected(s, master, chosen):
        return True
    settling = s.now_ms - failover.phase_since_ms < SETTLING_MS
    return settling and any(_is_connecting(s, master, replica) for replica in master.replicas.values())


def not_ready_yet(s: Situation, master: Master, ranking: Ranking) -> Iterator[Address]:
    """The replicas that may be as good as any when a move that begins now chooses one."""
    for address, replica in master.replicas.items():
        reason = ranking.refused.get(address)
        if _is_connecting(s, master, replica) or (reason is not None and is_ready_soon(s, master, address, reason)):
            yield address


def _is_connecting(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica has no link to the master yet. After another change of master it would need a full copy,
    because servers know the last two histories only."""
    observed = s.server(master, replica.address)
    return observed.command.open and not (replica.s_down or observed.foreign_reason or observed.master_link_up)


def _named(s: Situation, master: Master, to: Address, ranking: Ranking, *, rescue: bool) -> Event:
    """The choice of an operator, unless it may no longer be promoted."""
    reason = ranking.refused.get(to)
    if to not in master.replicas or reason is not None:
        why = f"{to} is no longer a replica" if reason is None else f"{to}: {reason.text}"
        return abort(s, master, Abort.NO_GOOD_REPLICA, why)
    others = {address: f"The request named {to}" for address in master.replicas if address != to}
    if rescue:  # there the sentinel itself has chosen the best one
        others = {address: reason.text for address, reason in ranking.behind.items()}
    refused = {address: reason.text for address, reason in ranking.refused.items()}
    return ReplicaSelected(
        subject=s.state.subject_of_replica(master, to),
        address=to,
        not_chosen=tuple((others | refused).items()),
        lag_bytes=lag_bytes(s.server(master), s.server(master, to)),
        at_ms=s.now_ms,
    )


def _is_down_for_others(s: Situation, master: Master) -> bool:
    """Whether a quorum marks the master as down without this sentinel."""
    down = sum(1 for run_id in master.peers if (said := s.opinion(master, run_id)).master_down and s.fresh(said))
    return down >= master.settings.quorum


def _send_promotion(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Iterator[Event]:
    subject = s.state.subject_of_replica(master, phase.candidate)
    if identity.run_id_changed(s, master, phase.candidate, failover.phase_since_ms):
        yield abort(s, master, Abort.REPLICA_TIMEOUT, f"{phase.candidate} {EXCHANGED}")
    elif failover.order is not None and (reason := _not_a_direct_replica(s, master, failover, phase)) is not None:
        yield abort(s, master, Abort.NO_GOOD_REPLICA, f"{phase.candidate}: {reason.text}")
    elif failover.mode is FailoverMode.COORDINATED:
        yield from handover.hand_over(s, master, failover, phase)
    elif identity.is_ours(s.server(master, phase.candidate)):
        yield PromotionSent(subject=subject, address=phase.candidate, handover_ms=None, at_ms=s.now_ms)
    elif out_of_time(s, master, failover):
        yield abort(s, master, Abort.REPLICA_TIMEOUT, timed_out=True)


def _not_a_direct_replica(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Reason | None:
    may_hand_over = failover.is_switchover and phase.demoted_at_ms is None
    return replicates_elsewhere(s, master, phase.candidate) if may_hand_over else None


def _await_promotion(s: Situation, master: Master, failover: Failover, phase: WaitingForPromotion) -> Iterator[Event]:
    if identity.run_id_changed(s, master, phase.candidate, failover.phase_since_ms):
        yield abort(s, master, Abort.REPLICA_TIMEOUT, f"{phase.candidate} {EXCHANGED}")
    elif out_of_time(s, master, failover) or s.now_ms > _lost_at_ms(s, master, failover, phase.candidate):
        observed = s.server(master, phase.candidate)
        is_slow = observed.silent_since_ms is not None and not observed.durability.refuses_connections
        yield abort(s, master, Abort.REPLICA_TIMEOUT, timed_out=is_slow)
    elif failover.mode is FailoverMode.AUTOMATIC and _is_overtaken(s, master, failover, phase.candidate):
        yield abort(s, master, Abort.REPLICA_TIMEOUT, "an earlier promotion has succeeded")
    elif failover.mode is not FailoverMode.COORDINATED and _was_lost(s, master, failover, phase.candidate):
        yield abort(s, master, Abort.REPLICA_TIMEOUT, f"the command to {phase.candidate} was lost with its connection")
    elif (
        failover.mode is FailoverMode.COORDINATED and not phase.demoted and handover.gave_up(s, master, failover, phase)
    ):
        yield abort(s, master, Abort.MASTER_TIMEOUT)


def _lost_at_ms(s: Situation, master: Master, failover: Failover, candidate: Address) -> Millis:
    """When a silent candidate counts as dead; NEVER_MS while it answers, or while the master works."""
    observed = s.server(master, candidate)
    if observed.silent_since_ms is None or not is_urgent(master, failover):
        return NEVER_MS
    return max(observed.silent_since_ms + s.limit_ms(master, LOST_MS), role_changes.busy_until_ms(s, master, observed))


def _was_lost(s: Situation, master: Master, failover: Failover, candidate: Address) -> bool:
    """Whether the connection that carried the promotion has ended, and the candidate is still a replica when it would
    have obeyed. The command is not repeated: the master may have accepted writes since the choice."""
    observed, sent_at_ms = s.server(master, candidate), failover.phase_since_ms
    reopened_at_ms, obeyed_at_ms = observed.command.opened_at_ms or 0, sent_at_ms + role_changes.PROMOTION_MS
    is_current = observed.identified and observed.info_asked_at_ms >= max(reopened_at_ms, obeyed_at_ms)
    return reopened_at_ms > sent_at_ms and is_current and master.replicas[candidate].role is Role.REPLICA


def _is_overtaken(s: Situation, master: Master, failover: Failover, candidate: Address) -> bool:
    """Whether the candidate of an earlier attempt has become a master meanwhile. The next attempt will use it."""
    is_waited_for = master.replicas[candidate].role is not Role.MASTER
    return is_waited_for and role_changes.late_promotion_ms(s, master) > failover.phase_since_ms


def _reconfigure(s: Situation, master: Master, failover: Failover, phase: ReconfiguringReplicas) -> Iterator[Event]:
    """Order the other replicas to follow the promoted one, a few at a time. Timeouts come first, so that one stuck
    replica does not delay the others (defect Q13), and the failover ends even when the promoted one is down (Q14)."""
    if not phase.published:
        return
    others = _others(s, master, phase.promoted)
    timeout_ms = s.state.timing.slave_reconf_timeout_ms
    ordered = [replica for replica in master.replicas.values() if replica.being_reconfigured]
    late = [replica for replica in ordered if _is_late(replica, s.now_ms, timeout_ms)]
    for replica in late:
        yield ReconfTimedOut(
            subject=s.state.subject_of_replica(master, replica.address),
            address=replica.address,
            repeated=identity.may_follow(s, master, replica.address, phase.promoted),
        )
    if late:
        return
    if s.now_ms - failover.phase_since_ms > master.settings.failover_timeout_ms:
        yield from _end(s, master, phase.promoted, others, timed_out=True)
        return
    busy = len(ordered)  # with any that are found to be the promoted one under another address only now
    defers = s.now_ms < _defers_until_ms(s, master, failover)
    for replica in others:
        if defers or busy >= master.settings.parallel_syncs:
            break
        if replica.reconf is Reconf.NONE and identity.may_follow(s, master, replica.address, phase.promoted):
            busy += 1
            yield _reconf_sent(s, master, replica, best_effort=False)
    if master.replicas[phase.promoted].s_down or master.replicas[phase.promoted].role is Role.REPLICA:
        # Only after the switch does this sentinel, like all others, mark it as a down master that can be replaced.
        yield from _end(s, master, phase.promoted, others, timed_out=False)
        return
    if not any(awaited_replicas(s, master, phase.promoted)):
        yield from _end(s, master, phase.promoted, others, timed_out=False)


def _defers_until_ms(s: Situation, master: Master, failover: Failover) -> Millis:
    """Until when no more replicas are reconfigured, because this sentinel voted for another leader under a higher
    epoch. That leader may promote one of those that are left. If that one then got this sentinel's command, the newest
    configuration would name a master that is a replica, and no sentinel could replace it."""
    if master.leader_epoch <= failover.epoch or master.attempt_at_ms is None:
        return 0
    return master.attempt_at_ms + s.election_ms(master)


def awaited_replicas(s: Situation, master: Master, promoted: Address) -> Iterator[Address]:
    """The replicas that must still follow the promoted one before the failover ends."""
    if lockout.is_locking_out(s, master, s.server(master, promoted)):
        return  # only the next election can help
    for replica in _others(s, master, promoted):
        if s.confirmations(master) and not membership.may_attach(s, master, replica.address, promoted):
            continue  # it is attached later, or after another election
        if overwrites.conflict(s, master, replica.address, promoted) is not None:
            continue
        if not (replica.s_down or replica.reconf in (Reconf.DONE, Reconf.SENT_AGAIN)):
            yield replica.address


def _others(s: Situation, master: Master, promoted: Address) -> list[Replica]:
    """The replicas that must follow the promoted one; not itself, which may be known under another address, too, and no
    server of others."""
    chosen = master.replicas[promoted]
    return [
        replica
        for replica in master.replicas.values()
        if not (s.same_server(replica, chosen) or s.server(master, replica.address).foreign_reason)
    ]


def _is_late(replica: Replica, now_ms: Millis, timeout_ms: Millis) -> bool:
    """Whether the others need no longer wait for `replica`: it made no progress in time, or went down meanwhile."""
    if replica.reconf is Reconf.IN_PROGRESS:
        return replica.s_down
    sent_at_ms = replica.reconf_sent_at_ms
    return replica.reconf is Reconf.SENT and sent_at_ms is not None and now_ms - sent_at_ms > timeout_ms


def _reconf_sent(s: Situation, master: Master, replica: Replica, *, best_effort: bool) -> Event:
    return ReconfSent(
        subject=s.state.subject_of_replica(master, replica.address),
        address=replica.address,
        best_effort=best_effort,
        is_attached=membership.is_attached(s, master, replica.address),
        at_ms=s.now_ms,
    )


def _end(s: Situation, master: Master, promoted: Address, others: list[Replica], *, timed_out: bool) -> Iterator[Event]:
    yield FailoverEnded(subject=s.state.subject_of_master(master), timed_out=timed_out, at_ms=s.now_ms)
    if timed_out:
        for replica in others:
            left = replica.reconf in (Reconf.NONE, Reconf.IN_PROGRESS)
            if left and identity.may_follow(s, master, replica.address, promoted):
                yield _reconf_sent(s, master, replica, best_effort=True)


def _update_config(s: Situation, master: Master, failover: Failover, phase: UpdatingConfig) -> Iterator[Event]:
    yield switch(s, master, phase.promoted, master.config_epoch, by=None)


def conclude(s: Situation, master: Master) -> Iterator[Event]:
    """Switch to the promoted replica now, because the failover is about to be forgotten. A promotion that was seen is
    never abandoned (property 17), and the old address may not be advertised under its epoch (property 21)."""
    running = master.failover
    if running is not None and isinstance(running.phase, ReconfiguringReplicas | UpdatingConfig):
        yield switch(s, master, running.phase.promoted, running.epoch, by=None)


def unpause_writers(s: Situation, master: Master) -> Iterator[Event]:
    """End a coordinated failover that is about to be forgotten. Otherwise the writers at the master would wait until
    the pause runs out."""
    if s.unpause(master) is not None:
        yield abort(s, master, Abort.BY_OPERATOR)


def switch(s: Situation, master: Master, new: Address, config_epoch: int, *, by: Subject | None) -> MasterSwitched:
    """The switch to `new`: the old master joins the replicas, the new one leaves them (protocol/failover.md 4)."""
    state = s.state
    replicas = [
        one.address for one in master.replicas.values() if not (one.upstream or state.same_address(one.address, new))
    ]
    if not state.names_same_server(master.address, new):
        replicas.append(master.address)
    old = master.address if by is None else master.current_address
    shown_new = state.announced_host(new.host)
    subjects = tuple(_subject_after_switch(s, master, address, shown_new, new.port) for address in replicas)
    return MasterSwitched(
        subject=state.subject_of_master(master),
        old=old,
        new=new,
        announced_old_host=state.announced_host(old.host),
        announced_new_host=shown_new,
        by=by,
        replicas=tuple(replicas),
        replica_subjects=subjects,
        config_epoch=config_epoch,
        at_ms=s.now_ms,
    )


def _subject_after_switch(s: Situation, master: Master, address: Address, host: str, port: int) -> Subject:
    before = s.state.subject_of_replica(master, address)
    return Subject(
        kind=before.kind,
        name=before.name,
        host=before.host,
        port=before.port,
        master=master.name,
        master_host=host,
        master_port=port,
    )


PHASE_RULES: dict[type[Phase], Callable[[Situation, Master, Failover, Any], Iterator[Event]]] = {
    WaitingForVotes: _nothing,  # election.check_election
    SelectingReplica: _select,
    SendingPromotion: _send_promotion,
    WaitingForPromotion: _await_promotion,
    ReconfiguringReplicas: _reconfigure,
    UpdatingConfig: _update_config,
}


def hear_info(s: Situation, master: Master, replica: Replica, reading: InfoReading) -> Iterator[Event]:
    """What INFO of a replica means for a running failover (protocol/monitoring.md 5.3 B and F). The observations are up
    to date already."""
    failover = master.failover
    if failover is None:
        return
    phase = failover.phase
    if isinstance(phase, WaitingForPromotion):
        promoted = phase.candidate == replica.address and reading.role is Role.MASTER
        promoted = promoted and not _awaits_replicas(s, master, replica)
        if promoted and not identity.run_id_changed(s, master, replica.address, failover.phase_since_ms):
            yield PromotionSeen(
                subject=s.state.subject_of_replica(master, replica.address),
                address=replica.address,
                epoch=failover.epoch,
                at_ms=s.now_ms,
            )
    elif isinstance(phase, ReconfiguringReplicas) and reading.role is Role.REPLICA:
        yield from _follow_progress(s, master, replica, phase.promoted)


def _awaits_replicas(s: Situation, master: Master, promoted: Replica) -> bool:
    """In durable mode clients get the new address when it accepts writes, unless that takes a full resynchronisation or
    a server that is away."""
    replicas = s.confirmations(master)
    if not replicas or fence.is_writable(s, master, s.server(master, promoted.address)):
        return False
    others = (one for one in membership.members(master) if one != promoted.address)
    wait_ms = min(ATTACH_MS, master.settings.failover_timeout_ms // 2)
    coming = sum(identity.is_ours(s.server(master, one)) for one in others)
    return coming >= replicas and s.now_ms - promoted.role_since_ms < wait_ms


def _follow_progress(s: Situation, master: Master, replica: Replica, promoted: Address) -> Iterator[Event]:
    observed = s.server(master, replica.address)
    subject = s.state.subject_of_replica(master, replica.address)
    in_progress = replica.reconf is Reconf.IN_PROGRESS
    if replica.reconf is Reconf.SENT and s.follows(observed, promoted):
        yield ReconfInProgress(subject=subject, address=replica.address)
        in_progress = True
    if in_progress and observed.master_link_up:
        yield ReconfDone(subject=subject, address=replica.address)


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When a phase runs out of time."""
    failover = master.failover
    if failover is None:
        return
    since_ms, timeout_ms = failover.phase_since_ms, master.settings.failover_timeout_ms
    match failover.phase:
        case SelectingReplica():
            waited = s.now_ms - since_ms >= FRESH_INFO_WAIT_MS  # then it waits for a replica, or for the peers
            yield (s.now_ms if waited else since_ms) + FRESH_INFO_WAIT_MS
        case SendingPromotion() if failover.mode is FailoverMode.COORDINATED:
            yield from handover.due(s, master, failover, failover.phase)
        case SendingPromotion() | WaitingForPromotion():
            yield ends_ms(s, master, failover) + 1
            if s.now_ms <= (lost_at_ms := _lost_at_ms(s, master, failover, failover.phase.candidate)) < NEVER_MS:
                yield lost_at_ms + 1
        case ReconfiguringReplicas(promoted, published):
            if not published:
                return
            yield since_ms + timeout_ms + 1
            if (until_ms := _defers_until_ms(s, master, failover)) > s.now_ms:
                yield until_ms
            for replica in master.replicas.values():
                if replica.reconf is Reconf.SENT and replica.reconf_sent_at_ms is not None:
                    if replica.address != promoted:
                        yield replica.reconf_sent_at_ms + s.state.timing.slave_reconf_timeout_ms + 1
        case _:
            pass
