"""A failover from the election to the switch: one function for each phase (protocol/failover.md 3.2 to 3.5, 4, 5).

The engine repeats the rules until none yields an event, so phases follow each other as soon as their conditions hold.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from msgspec.structs import replace

from trio_sentinel.model.events import (
    Abort,
    ConfigEpochAdopted,
    Event,
    FailoverAborted,
    FailoverEnded,
    MasterDemoted,
    MasterSwitched,
    PromotionSeen,
    PromotionSent,
    ReconfDone,
    ReconfInProgress,
    ReconfSent,
    ReconfTimedOut,
    ReplicaSelected,
    Unpause,
    WritersPaused,
)
from trio_sentinel.model.observations import lag_bytes
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.reason import Reason, size, told_of
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.data import evidence, restarts
from trio_sentinel.model.servers.data.ranking import (
    Ranking,
    awaited,
    has_the_only_data,
    is_ready_soon,
    replicates_elsewhere,
)
from trio_sentinel.model.servers.durable import fence, membership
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
PROMOTION_MS = 5000
"""A replica that was told to become the master of a dead one, and does not say so after this time, hangs or refuses:
another one is tried. If it is promoted late all the same, it is told to follow the other one."""
ATTACH_MS = 2000
"""How long a promoted replica may take to get its W replicas in durable mode, before it is published without them."""
LOST_MS = 2000
"""A candidate that answers nothing for longer is taken for dead."""
HANDOVER_MIN_MS = 1000
"""A coordinated failover is not begun with less time left than this (protocol/failover.md 5.3)."""
PAUSE_MS = 6000
"""How long a master is asked to pause its writers while its replica catches up: far longer than CATCH_UP_MS."""
CATCH_UP_MS = 1000
"""How long the replica may take to catch up. After that the master itself decides when the replica has everything, as
in stock; it hears so once a second."""
NEAR_BYTES = 16_384
"""A replica that lacks no more than this has nearly caught up, even over a slow link."""
FRESH_OFFSET_MS = 1000
"""The master's offset must be this recent to judge that by."""
SHORT_PAUSE_MS = 10
"""Nothing can end the pause of a master without FAILOVER before its time. So it is this short, and repeated until the
candidate has caught up."""
SETTLING_MS = 3000
"""How long a move waits for replicas that are connecting to the master, as after the last move."""
DEMOTION_MS = 1000
"""How long such a master may take to become a replica, and the candidate to show that it has everything."""
GAVE_UP_MS = 1000
"""A master whose INFO shows no handover this long after the command has refused or aborted it."""
EXCHANGED = "has a new run ID, and may no longer have the data it was chosen for"


def check(s: Situation, master: Master) -> Iterator[Event]:
    """The next step of a running failover, if its time has come."""
    failover = master.failover
    if failover is not None:
        yield from PHASE_RULES[type(failover.phase)](s, master, failover, failover.phase)


def _abort(s: Situation, master: Master, reason: Abort, why: str = "") -> FailoverAborted:
    running = master.failover
    automatic = running is not None and running.mode is FailoverMode.AUTOMATIC
    tried = running is not None and running.promoted is not None
    return FailoverAborted(
        subject=s.state.subject_of_master(master),
        reason=reason,
        unpause=s.unpause(master),
        retry_at_ms=candidacy.after_failed_promotion_ms(s, master, tried=tried) if automatic else None,
        why=why,
        at_ms=s.now_ms,
    )


def _timeout_ms(master: Master, failover: Failover) -> Millis:
    """How long a phase may take before the promotion. While the master is dead, a single replica is not waited for."""
    timeout_ms = master.settings.failover_timeout_ms
    return min(timeout_ms, PROMOTION_MS) if _is_urgent(master, failover) else timeout_ms


def _is_urgent(master: Master, failover: Failover) -> bool:
    """Whether there is no master meanwhile. One that works when an operator requests a failover may die during it.
    While only this sentinel sees it as down, it may still be handing over."""
    if failover.mode is FailoverMode.COORDINATED:
        return master.o_down or (isinstance(failover.phase, WaitingForPromotion) and failover.phase.demoted)
    return failover.mode is FailoverMode.AUTOMATIC or master.s_down


def _ends_ms(master: Master, failover: Failover) -> Millis:
    """Until when a phase before the promotion may last."""
    end_ms = failover.phase_since_ms + _timeout_ms(master, failover)
    return end_ms if failover.order is None else min(end_ms, failover.order.until_ms)


def _out_of_time(s: Situation, master: Master, failover: Failover) -> bool:
    return s.now_ms > _ends_ms(master, failover)


def _nothing(s: Situation, master: Master, failover: Failover, phase: Phase) -> Iterator[Event]:
    return iter(())


def wanted_info_since_ms(s: Situation, master: Master, failover: Failover) -> Millis:
    """From when on an INFO is recent enough to choose by: once the master is down, offsets no longer move. One that was
    restarted with older data counts as down, and replicas copy it."""
    if master.s_down and master.s_down_since_ms is not None and not restarts.is_back(s, master):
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
    if failover.mode is FailoverMode.AUTOMATIC and not master.s_down:  # it has come back since the election began
        if not _is_down_for_others(s, master):
            yield _abort(s, master, Abort.NO_GOOD_REPLICA)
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
        yield _abort(s, master, Abort.NO_GOOD_REPLICA, why)
        return
    yield ReplicaSelected(
        subject=s.state.subject_of_replica(master, ranking.best),
        address=ranking.best,
        not_chosen=tuple((address, reason.text) for address, reason in ranking.not_chosen.items()),
        lag_bytes=lag_bytes(s.server(master), s.server(master, ranking.best)),
        preferred=None if purpose is Purpose.SWITCHOVER else ranking.preferred,
        at_ms=s.now_ms,
    )


def _why_not_yet(s: Situation, master: Master, best: Address) -> str:
    """Why the best replica is not promoted automatically, by what its newest INFO shows; empty if it is."""
    if restarts.is_back(s, master) and not evidence.is_ahead(s, master, master.replicas[best]):
        return f"{best} has no more data than the restarted master"
    better = awaited(s, master)
    return "" if better is None else f"{better[0]} may have more data than {best}, and may be back shortly"


def _without_replica(s: Situation, master: Master, failover: Failover, ranking: Ranking) -> Iterator[Event]:
    """No replica can be promoted. Where only the master has data, and it was turned into a replica, it is made the
    master again, and under a new epoch: no older configuration that is still unknown here may replace it."""
    aborted = _abort(s, master, Abort.NO_GOOD_REPLICA, "" if failover.order is None else ranking.told)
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
    if s.now_ms >= _ends_ms(master, failover) - HANDOVER_MIN_MS:
        return False
    to, refused = failover.order.to, ranking.refused
    chosen = ranking.best if to is None else to
    if chosen is None or chosen in refused:
        return any(is_ready_soon(s, master, one, why) for one, why in refused.items() if to in (None, one))
    if chosen in awaited_info(s, master, failover):
        return True
    settling = s.now_ms - failover.phase_since_ms < SETTLING_MS
    return settling and any(_is_connecting(s, master, replica) for replica in master.replicas.values())


def not_ready_yet(s: Situation, master: Master, ranking: Ranking) -> Iterator[Address]:
    """The replicas that may be as good as any when a move that begins now chooses one."""
    for address, replica in master.replicas.items():
        reason = ranking.refused.get(address)
        if _is_connecting(s, master, replica) or (reason is not None and is_ready_soon(s, master, address, reason)):
            yield address


def _is_careful(failover: Failover) -> bool:
    """Whether it is a switchover that protects data and writers. SENTINEL FAILOVER COORDINATED works as in stock."""
    return failover.is_switchover and failover.order is not None and not failover.order.force


def awaits_catching_up(master: Master) -> bool:
    """Whether a switchover has yet to pause the writers, which it does when the replica has nearly caught up."""
    running = master.failover
    if running is None or not _is_careful(running) or running.pauses_writers:
        return False
    return isinstance(running.phase, SelectingReplica | SendingPromotion)


def _too_far_behind(s: Situation, master: Master, address: Address) -> str:
    """How far a replica is behind the master's last INFO; empty if it has nearly caught up."""
    behind = lag_bytes(s.server(master), s.server(master, address)) or 0
    return f"{address} was still {size(behind)} behind" if behind > NEAR_BYTES else ""


def _why_not_pause(s: Situation, master: Master, address: Address) -> str:
    """Why writers would wait too long for this replica; empty if they would not."""
    if s.now_ms - (s.server(master).info_at_ms or 0) > FRESH_OFFSET_MS:
        return "it did not report its offset"
    return _too_far_behind(s, master, address)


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
        return _abort(s, master, Abort.NO_GOOD_REPLICA, why)
    others = {address: f"The operator chose {to}" for address in master.replicas if address != to}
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
        yield _abort(s, master, Abort.REPLICA_TIMEOUT, f"{phase.candidate} {EXCHANGED}")
    elif failover.order is not None and (reason := _not_a_direct_replica(s, master, failover, phase)) is not None:
        yield _abort(s, master, Abort.NO_GOOD_REPLICA, f"{phase.candidate}: {reason.text}")
    elif failover.mode is FailoverMode.COORDINATED:
        yield from _hand_over(s, master, failover, phase)
    elif identity.is_ours(s.server(master, phase.candidate)):
        yield PromotionSent(subject=subject, address=phase.candidate, handover_ms=None, at_ms=s.now_ms)
    elif _out_of_time(s, master, failover):
        yield _abort(s, master, Abort.REPLICA_TIMEOUT)


def _not_a_direct_replica(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Reason | None:
    may_hand_over = failover.is_switchover and phase.demoted_at_ms is None
    return replicates_elsewhere(s, master, phase.candidate) if may_hand_over else None


def _hand_over(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Iterator[Event]:
    """Pause the writers, let the replica catch up, then order the handover.

    Without the pause, the master would wait for the acknowledgement that its replica sends once a second, and writers
    would wait with it. While writes are paused, the replica has everything after a millisecond, and its INFO says so.
    """
    left_ms = _ends_ms(master, failover) - s.now_ms
    observed, linked = s.server(master), s.server(master, phase.candidate).master_link_up
    is_replica = master.role is not Role.MASTER and phase.demoted_at_ms is None
    if master.o_down or (is_replica and not _may_be_restored(s, master, failover)):
        yield _abort(s, master, Abort.MASTER_TIMEOUT, "it went down" if master.o_down else "it is a replica")
    elif left_ms < HANDOVER_MIN_MS:
        why = _why_not_pause(s, master, phase.candidate) if _is_careful(failover) else ""
        yield _abort(s, master, Abort.MASTER_TIMEOUT, why if linked else f"{phase.candidate} had no link to it")
    elif is_replica or (phase.demoted_at_ms is None and not (observed.command.open and linked)):
        return  # A master aborts a FAILOVER to a replica that has not finished its synchronisation.
    elif _is_careful(failover) and (risks := _risks_before_handover(s, master, phase)):
        yield _abort(s, master, Abort.NO_GOOD_REPLICA, told_of(phase.candidate, risks[0]))
    elif phase.paused_at_ms is None:
        if _is_careful(failover) and _why_not_pause(s, master, phase.candidate):
            return
        subject, old = s.state.subject_of_master(master), not _knows_failover(s, master)
        pause_ms = _short_pause_ms(master) if old else min(PAUSE_MS, left_ms)
        yield WritersPaused(subject=subject, pause_ms=pause_ms, everybody=old, at_ms=s.now_ms)
    elif not _knows_failover(s, master):
        yield from _exchange_roles(s, master, phase, phase.paused_at_ms)
    else:
        yield from _order_handover(s, master, failover, phase, phase.paused_at_ms)


def _risks_before_handover(s: Situation, master: Master, phase: SendingPromotion) -> list[Reason]:
    """They are checked during the pause too: the candidate may reject one of the last writes."""
    return comparison.risks(s, master, phase.candidate) if phase.demoted_at_ms is None else []


def _order_handover(
    s: Situation, master: Master, failover: Failover, phase: SendingPromotion, paused_at_ms: Millis
) -> Iterator[Event]:
    """While the writers are paused: send FAILOVER when the candidate has everything, or has had its time."""
    waited, has_all = s.now_ms - paused_at_ms >= CATCH_UP_MS, _has_caught_up(s, master, phase)
    if _is_careful(failover) and has_all and (missing := comparison.missing_keys(s, master, phase.candidate)):
        yield _abort(s, master, Abort.NO_GOOD_REPLICA, f"{told_of(phase.candidate, missing)}. {missing.hint}")
    elif _is_careful(failover) and waited and (why := _too_far_behind(s, master, phase.candidate)):
        yield _abort(s, master, Abort.MASTER_TIMEOUT, why)
    elif has_all or waited or s.server(master).writers_paused is False:
        yield PromotionSent(
            subject=s.state.subject_of_replica(master, phase.candidate),
            address=phase.candidate,
            handover_ms=_ends_ms(master, failover) - s.now_ms,
            caught_up=has_all and not waited,
            at_ms=s.now_ms,
        )


def _may_be_restored(s: Situation, master: Master, failover: Failover) -> bool:
    """Whether the master's last INFO predates a retry. The attempt before made it a replica, then the master again."""
    is_retry = failover.order is not None and failover.order.attempt > 1
    return is_retry and (s.server(master).info_at_ms or 0) < failover.phase_since_ms


def _knows_failover(s: Situation, master: Master) -> bool:
    """Whether the master can hand over by itself: Redis 6.2 and later, and Valkey."""
    return s.server(master).failover_state is not None


def _short_pause_ms(master: Master) -> Millis:
    """How long all clients of the master are paused at a time. After an attempt in which something was late, it is
    longer."""
    order = None if master.failover is None else master.failover.order
    late = 0 if order is None else order.attempt - 1
    return min(SHORT_PAUSE_MS << 2 * late, _catch_up_ms(master))


def _catch_up_ms(master: Master) -> Millis:
    """How long the candidate may take while the master answers no client, other sentinels included."""
    return min(CATCH_UP_MS, master.settings.down_after_ms // 2)


def _exchange_roles(s: Situation, master: Master, phase: SendingPromotion, paused_at_ms: Millis) -> Iterator[Event]:
    """What FAILOVER does, step by step, for a master that does not know it.

    When the candidate has everything that the paused master has written, the master becomes a replica, and says how
    far it had written at that moment. Only if the candidate has all of that is it promoted; if not, the old master is
    the master again. So no write is lost whatever was late, and there are never two masters.
    """
    observed, candidate = s.server(master), s.server(master, phase.candidate)
    subject = s.state.subject_of_master(master)
    if phase.demoted_at_ms is None:
        if observed.writers_paused is False:
            yield _abort(s, master, Abort.MASTER_TIMEOUT, "it refused to pause writes")
        elif _has_caught_up(s, master, phase):
            yield MasterDemoted(subject=subject, address=phase.candidate, at_ms=s.now_ms)
        elif s.now_ms >= paused_at_ms + _catch_up_ms(master):
            yield _abort(s, master, Abort.MASTER_TIMEOUT, f"{phase.candidate} did not catch up in time")
        return
    written = observed.stopped_at_offset
    if written is not None and candidate.repl_offset >= written:
        yield PromotionSent(
            subject=s.state.subject_of_replica(master, phase.candidate),
            address=phase.candidate,
            handover_ms=None,
            caught_up=True,
            at_ms=s.now_ms,
        )
    elif (observed.stopped and not candidate.master_link_up) or s.now_ms - phase.demoted_at_ms >= DEMOTION_MS:
        why = "it did not become a replica" if written is None else f"{phase.candidate} had not caught up"
        yield _abort(s, master, Abort.MASTER_TIMEOUT, why)


def _has_caught_up(s: Situation, master: Master, phase: SendingPromotion) -> bool:
    """Whether the candidate has all that the master had written when its writers were paused. The offset of one that
    has not noticed a restart of the master belongs to the history before it."""
    observed, candidate = s.server(master), s.server(master, phase.candidate)
    written = observed.paused_at_offset
    if written is None or candidate.info_at_ms is None or phase.paused_at_ms is None:
        return False
    if observed.replid not in (None, candidate.replid or observed.replid):
        return False
    return candidate.info_at_ms >= phase.paused_at_ms and candidate.repl_offset >= written


def _await_promotion(s: Situation, master: Master, failover: Failover, phase: WaitingForPromotion) -> Iterator[Event]:
    if identity.run_id_changed(s, master, phase.candidate, failover.phase_since_ms):
        yield _abort(s, master, Abort.REPLICA_TIMEOUT, f"{phase.candidate} {EXCHANGED}")
    elif _out_of_time(s, master, failover) or _is_lost(s, master, failover, phase):
        yield _abort(s, master, Abort.REPLICA_TIMEOUT)
    elif failover.mode is FailoverMode.COORDINATED and not phase.demoted and _gave_up(s, master, failover, phase):
        yield _abort(s, master, Abort.MASTER_TIMEOUT)


def _is_lost(s: Situation, master: Master, failover: Failover, phase: WaitingForPromotion) -> bool:
    """Whether the candidate no longer answers."""
    since_ms = s.server(master, phase.candidate).silent_since_ms
    return _is_urgent(master, failover) and since_ms is not None and s.now_ms - since_ms > LOST_MS


def _gave_up(s: Situation, master: Master, failover: Failover, phase: WaitingForPromotion) -> bool:
    """Whether the master says that it is not handing over, and the candidate that it was not promoted."""
    since_ms = failover.phase_since_ms + GAVE_UP_MS
    observed, candidate = s.server(master), s.server(master, phase.candidate)
    heard = all(one.info_at_ms is not None and one.info_at_ms >= since_ms for one in (observed, candidate))
    handed_over = master.role is Role.REPLICA and s.follows(observed, phase.candidate)
    as_before = not handed_over and master.replicas[phase.candidate].role is Role.REPLICA
    return heard and as_before and not observed.handing_over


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
    for replica in _others(s, master, promoted):
        if s.confirmations(master) and not membership.may_attach(s, master, replica.address, promoted):
            continue  # it is attached later, or after another election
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
        yield _abort(s, master, Abort.BY_OPERATOR)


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
    WaitingForVotes: _nothing,  # agreement.check_election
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
            yield max(since_ms, _ends_ms(master, failover) - HANDOVER_MIN_MS) + 1
            if failover.phase.demoted_at_ms is not None:
                yield failover.phase.demoted_at_ms + DEMOTION_MS
            elif failover.phase.paused_at_ms is not None and not _knows_failover(s, master):
                yield failover.phase.paused_at_ms + _catch_up_ms(master)
            elif failover.phase.paused_at_ms is not None and s.now_ms < failover.phase.paused_at_ms + CATCH_UP_MS:
                yield failover.phase.paused_at_ms + CATCH_UP_MS
        case SendingPromotion() | WaitingForPromotion():
            yield _ends_ms(master, failover) + 1
            silent_since_ms = s.server(master, failover.phase.candidate).silent_since_ms
            if silent_since_ms is not None and s.now_ms <= silent_since_ms + LOST_MS:
                yield silent_since_ms + LOST_MS + 1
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
