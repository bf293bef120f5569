"""What all phases of a failover share: how long one may take, and how the attempt is aborted."""

from __future__ import annotations

from trio_sentinel.model.events import Abort, FailoverAborted
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.servers import role_changes
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, FailoverMode, Master, WaitingForPromotion
from trio_sentinel.model.values import Millis


def abort(s: Situation, master: Master, reason: Abort, why: str = "", *, timed_out: bool = False) -> FailoverAborted:
    """End the running attempt. After an automatic one, the event says when to retry."""
    running = master.failover
    automatic = running is not None and running.mode is FailoverMode.AUTOMATIC
    tried = running is not None and running.promoted is not None
    return FailoverAborted(
        subject=s.state.subject_of_master(master),
        reason=reason,
        unpause=s.unpause(master),
        retry_at_ms=candidacy.after_failed_promotion_ms(s, master, tried=tried) if automatic else None,
        why=why,
        timed_out=timed_out,
        at_ms=s.now_ms,
    )


def is_urgent(master: Master, failover: Failover) -> bool:
    """Whether there is no master meanwhile. One that works when an operator requests a failover may die during it.
    While only this sentinel sees it as down, it may still be handing over."""
    if failover.mode is FailoverMode.COORDINATED:
        return master.o_down or (isinstance(failover.phase, WaitingForPromotion) and failover.phase.demoted)
    return failover.mode is FailoverMode.AUTOMATIC or master.s_down


def ends_ms(s: Situation, master: Master, failover: Failover) -> Millis:
    """Until when a phase before the promotion may last. While the master is dead, a single replica is not waited for,
    unless it is busy with the promotion."""
    timeout_ms, candidate = master.settings.failover_timeout_ms, failover.promoted
    if not is_urgent(master, failover):
        end_ms = failover.phase_since_ms + timeout_ms
    else:
        end_ms = failover.phase_since_ms + s.limit_ms(master, min(timeout_ms, role_changes.PROMOTION_MS))
        if candidate is not None and role_changes.is_busy(s, master, observed := s.server(master, candidate)):
            end_ms = max(end_ms, role_changes.busy_until_ms(s, master, observed))
    return end_ms if failover.order is None else min(end_ms, failover.order.until_ms)


def out_of_time(s: Situation, master: Master, failover: Failover) -> bool:
    """Whether a phase before the promotion has timed out."""
    return s.now_ms > ends_ms(s, master, failover)
