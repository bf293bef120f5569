"""The promotion phase of a coordinated failover: a working master hands over without losing a write.

The master pauses writes until the candidate has caught up. Then it gets FAILOVER, or, before Redis 6.2, the same steps
as separate commands (protocol/failover.md 5.3).
"""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.decide import notices
from trio_sentinel.model.decide.attempt import abort, ends_ms
from trio_sentinel.model.events import Abort, CandidatePrepared, Event, MasterDemoted, PromotionSent, WritersPaused
from trio_sentinel.model.observations import lag_bytes
from trio_sentinel.model.reasons.reason import Reason, size, told_of
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers import connectivity, identity
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, Master, SelectingReplica, SendingPromotion, WaitingForPromotion
from trio_sentinel.model.values import Address, Millis, Role

HANDOVER_MIN_MS = 1000
"""A coordinated failover is not begun with less time left than this (protocol/failover.md 5.3)."""
PAUSE_MS = 6000
"""How long a master is asked to pause its writers while its replica catches up: far longer than CATCH_UP_MS."""
CATCH_UP_MS = 1000
"""How long the replica may take to catch up. After that the master waits for it, as in stock."""
NEAR_BYTES = 16_384
"""A replica that lacks no more than this has nearly caught up, even over a slow link."""
FRESH_OFFSET_MS = 1000
"""The master's offset must be this recent to judge that by."""
ANSWERED_MS = 500
"""A paused master is asked for INFO all the time, and gets FAILOVER only this soon after a reply."""
SHORT_PAUSE_MS = 10
"""Nothing can end the pause of a master without FAILOVER before its time. So it is this short, and repeated until the
candidate has caught up."""
DEMOTION_MS = 1000
"""How long a master without FAILOVER may take to become a replica, and the candidate to show that it has caught up."""
GAVE_UP_MS = 1000
"""A master whose INFO shows no handover this long after the command has refused or aborted it."""


def hand_over(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Iterator[Event]:
    """Pause the writers, let the replica catch up, then order the handover.

    While writes are paused, the replica has everything after a millisecond, and can be compared with the master. None
    of that makes the handover safe: the master does, by waiting for the replica's acknowledgement (``RequestAcks``).
    """
    left_ms = ends_ms(s, master, failover) - s.now_ms
    observed, linked = s.server(master), s.server(master, phase.candidate).master_link_up
    is_replica = master.role is not Role.MASTER and phase.demoted_at_ms is None
    if master.o_down or (is_replica and not _may_be_outdated(s, master, failover)):
        yield abort(s, master, Abort.MASTER_TIMEOUT, "it went down" if master.o_down else "it is a replica")
    elif left_ms < HANDOVER_MIN_MS:
        why = _why_not_pause(s, master, phase.candidate) if failover.is_careful else ""
        yield abort(
            s, master, Abort.MASTER_TIMEOUT, why if linked else f"{phase.candidate} had no link to it", timed_out=True
        )
    elif is_replica or (phase.demoted_at_ms is None and not (observed.command.open and linked)):
        return  # A master aborts a FAILOVER to a replica that has not finished its synchronisation.
    elif failover.is_careful and (risks := _risks_before_handover(s, master, phase)):
        yield abort(s, master, Abort.NO_GOOD_REPLICA, told_of(phase.candidate, risks[0]))
    elif phase.paused_at_ms is None:
        if failover.is_careful and _why_not_pause(s, master, phase.candidate):
            return
        if _needs_preparing(s, master, phase):
            yield from _prepare(s, master, phase.candidate)
            return
        subject, old = s.state.subject_of_master(master), not _knows_failover(s, master)
        pause_ms = _short_pause_ms(master) if old else min(PAUSE_MS, left_ms)
        yield WritersPaused(subject=subject, pause_ms=pause_ms, everybody=old, at_ms=s.now_ms)
    elif not _knows_failover(s, master):
        yield from _exchange_roles(s, master, phase, phase.paused_at_ms)
    else:
        yield from _order_handover(s, master, failover, phase, phase.paused_at_ms)


def _needs_preparing(s: Situation, master: Master, phase: SendingPromotion) -> bool:
    """Whether the candidate's file may still name the master. A durable master does not save its role, so after a
    restart it would copy its predecessor, which can lack confirmed writes. ``serve`` overrides that line at each start.
    A command that was sent over an earlier connection may have been lost."""
    candidate = s.server(master, phase.candidate)
    known = candidate.durability
    if not (s.confirmations(master) and known.has_config_file) or Title.of(known.settings).is_from_serve:
        return False
    return phase.prepared_at_ms is None or phase.prepared_at_ms < (candidate.command.opened_at_ms or 0)


def _prepare(s: Situation, master: Master, address: Address) -> Iterator[Event]:
    """This comes before the pause, so that writers do not wait for the candidate's disk. The command breaks its link
    for a moment, and an INFO that is in flight would seem to show that the link is back."""
    candidate = s.server(master, address)
    if identity.is_ours(candidate) and not (candidate.polling.in_flight or candidate.durability.as_master):
        subject = s.state.subject_of_replica(master, address)
        yield CandidatePrepared(subject=subject, address=address, source=candidate.replicates_from, at_ms=s.now_ms)


def _risks_before_handover(s: Situation, master: Master, phase: SendingPromotion) -> list[Reason]:
    """They are checked during the pause too: the candidate may reject one of the last writes."""
    return comparison.risks(s, master, phase.candidate) if phase.demoted_at_ms is None else []


def _order_handover(
    s: Situation, master: Master, failover: Failover, phase: SendingPromotion, paused_at_ms: Millis
) -> Iterator[Event]:
    """While the writers are paused: send FAILOVER when the candidate has everything, or has had its time."""
    waited, has_all = s.now_ms - paused_at_ms >= CATCH_UP_MS, _has_caught_up(s, master, phase)
    if master.s_down or s.now_ms - (s.server(master).info_at_ms or 0) > ANSWERED_MS:
        return  # in a partition, FAILOVER would arrive whenever that heals, even in the middle of a real failover
    if failover.is_careful and has_all and (missing := comparison.missing_keys(s, master, phase.candidate)):
        yield abort(s, master, Abort.NO_GOOD_REPLICA, f"{told_of(phase.candidate, missing)}. {missing.hint}")
    elif failover.is_careful and waited and (why := _too_far_behind(s, master, phase.candidate)):
        yield abort(s, master, Abort.MASTER_TIMEOUT, why)
    elif not (has_all or waited or s.server(master).writers_paused is False):
        return
    elif (notice := notices.to_give(s, master, paused_at_ms)) is not None:
        yield notice
    elif s.now_ms >= notices.ready_at_ms(s, master):
        yield PromotionSent(
            subject=s.state.subject_of_replica(master, phase.candidate),
            address=phase.candidate,
            handover_ms=ends_ms(s, master, failover) - s.now_ms,
            caught_up=has_all and not waited,
            at_ms=s.now_ms,
        )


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
            yield abort(s, master, Abort.MASTER_TIMEOUT, "it refused to pause writes")
        elif _has_caught_up(s, master, phase):
            if (notice := notices.to_give(s, master, paused_at_ms)) is not None:
                yield notice
            elif s.now_ms >= notices.ready_at_ms(s, master):
                yield MasterDemoted(subject=subject, address=phase.candidate, at_ms=s.now_ms)
        elif s.now_ms >= paused_at_ms + _catch_up_ms(master):
            yield abort(s, master, Abort.MASTER_TIMEOUT, f"{phase.candidate} did not catch up in time")
        return
    written, is_late = observed.stopped_at_offset, s.now_ms - phase.demoted_at_ms >= s.limit_ms(master, DEMOTION_MS)
    if written is not None and candidate.repl_offset >= written:
        yield PromotionSent(
            subject=s.state.subject_of_replica(master, phase.candidate),
            address=phase.candidate,
            handover_ms=None,
            caught_up=True,
            at_ms=s.now_ms,
        )
    elif (observed.stopped and not candidate.master_link_up) or is_late:
        why = "it did not become a replica" if written is None else f"{phase.candidate} had not caught up"
        yield abort(s, master, Abort.MASTER_TIMEOUT, why, timed_out=is_late)


def gave_up(s: Situation, master: Master, failover: Failover, phase: WaitingForPromotion) -> bool:
    """Whether the master says that it is not handing over, and the candidate that it was not promoted."""
    since_ms = failover.phase_since_ms + s.limit_ms(master, GAVE_UP_MS)
    observed, candidate = s.server(master), s.server(master, phase.candidate)
    heard = all(one.info_at_ms is not None and one.info_at_ms >= since_ms for one in (observed, candidate))
    heard = heard and observed.info_asked_at_ms >= failover.phase_since_ms  # a slow link delivers older ones this late
    handed_over = master.role is Role.REPLICA and s.follows(observed, phase.candidate)
    as_before = not handed_over and master.replicas[phase.candidate].role is Role.REPLICA
    return heard and as_before and not observed.handing_over


def awaits_catching_up(master: Master) -> bool:
    """Whether a switchover has yet to pause the writers, which it does when the replica has nearly caught up."""
    running = master.failover
    if running is None or not running.is_careful or running.pauses_writers:
        return False
    return isinstance(running.phase, SelectingReplica | SendingPromotion)


def _why_not_pause(s: Situation, master: Master, address: Address) -> str:
    """Why writers would wait too long for this replica; empty if they would not."""
    if not connectivity.has_just_connected(s, master, address):
        return f"{address} accepted no new connection from this sentinel"
    if s.now_ms - (s.server(master).info_at_ms or 0) > FRESH_OFFSET_MS:
        return "it did not report its offset"
    return _too_far_behind(s, master, address)


def _too_far_behind(s: Situation, master: Master, address: Address) -> str:
    """How far a replica is behind the master's last INFO; empty if it has nearly caught up."""
    behind = lag_bytes(s.server(master), s.server(master, address)) or 0
    return f"{address} was still {size(behind)} behind" if behind > NEAR_BYTES else ""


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


def _may_be_outdated(s: Situation, master: Master, failover: Failover) -> bool:
    """Whether the master's role is from an INFO that was requested before this step of a switchover. The previous
    switchover or attempt may have made it the master since, even if the reply was read after that."""
    return failover.order is not None and s.server(master).info_asked_at_ms < failover.phase_since_ms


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


def due(s: Situation, master: Master, failover: Failover, phase: SendingPromotion) -> Iterator[Millis]:
    """When a step of the handover runs out of time."""
    yield max(failover.phase_since_ms, ends_ms(s, master, failover) - HANDOVER_MIN_MS) + 1
    if s.now_ms < (ready_at_ms := notices.ready_at_ms(s, master)):
        yield ready_at_ms
    elif phase.demoted_at_ms is not None:
        yield phase.demoted_at_ms + s.limit_ms(master, DEMOTION_MS)
    elif phase.paused_at_ms is not None and not _knows_failover(s, master):
        yield phase.paused_at_ms + _catch_up_ms(master)
    elif phase.paused_at_ms is not None and s.now_ms < phase.paused_at_ms + CATCH_UP_MS:
        yield phase.paused_at_ms + CATCH_UP_MS
