"""How long an automatic failover waits, outside durable mode (docs/data.md).

These sentinels detect sooner than stock, and retry within seconds where stock pauses for minutes. A master that returns
meanwhile keeps its writes only with stock. So the invariant is `earliest_promotion_ms`, and the short wait for a better
server can only add to it.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.invariants import require
from trio_sentinel.model.observations import NEVER_SYNCED_MS
from trio_sentinel.model.servers import identity, stock_attempts, zones
from trio_sentinel.model.servers.data import evidence, positions, power_failures
from trio_sentinel.model.servers.data.ranking import AWAY, WAIT_MS, Ranking, disqualified, rank, staleness
from trio_sentinel.model.situation import LEAST_ELECTION_MS, Situation
from trio_sentinel.model.state import FailoverMode, Master, Replica
from trio_sentinel.model.values import Address, Millis, Role, RunId

NO_WAIT: Final = 0


def awaited(s: Situation, master: Master) -> tuple[Address, Millis] | None:
    """A server that may have more than the best replica, and until when an automatic failover waits for it."""
    wait = longest_wait(s, master)
    return wait if wait is not None and s.now_ms < wait[1] else None


def longest_wait(s: Situation, master: Master) -> tuple[Address, Millis] | None:
    """The same, even if that time has passed."""
    if not master.s_down:
        return None
    replicas = master.replicas.values()
    if all(disqualified(s, master, one) is None and positions.is_in_sync(s, master, one) for one in replicas):
        return None  # the usual failover needs no ranking here
    ranking = rank(s, master)
    if ranking.best is None:
        return None
    best = master.replicas[ranking.best]
    waits = [(master.address, earliest_promotion_ms(s, master, best))]
    if (better := next(_likely_to_have_more(s, master, ranking, best), None)) is not None:
        waits.append((better, _short_wait_ends_ms(s, master, best)))
    return max((wait for wait in waits if wait[1] != NO_WAIT), key=lambda wait: wait[1], default=None)


# ---------------------------------------------------------------- the invariant


def earliest_promotion_ms(s: Situation, master: Master, replica: Replica) -> Millis:
    """A server is promoted sooner than stock would fail over only if it is known to still have what the master had when
    it failed, apart from replication lag. That a process has exited, the role that a server reports, and this
    sentinel's own restart are no such knowledge."""
    if _has_the_masters_data(s, master, replica):
        return NO_WAIT
    return stock_attempts.first_after(s, master, min(_ready_for_stock_at_ms(s, master), default=s.now_ms))


def is_candidate_early(s: Situation, master: Master, candidate: RunId) -> bool:
    """Whether to withhold the vote from a peer that has returned since the master's failure, in time for stock's
    attempt. It counts from its own start, but a stock sentinel in its place would have voted there, and paused.
    If the master returns, recent refusals last a little longer, so that the candidate notices that first."""
    at_master, timer = s.server(master), s.observations.masters[master.name]
    if s.confirmations(master) or at_master.wrote_at_ms is None or candidate not in master.peers:
        return False
    if not master.s_down:
        moments = at_master.came_back_at_ms, timer.vote_refused_at_ms
        return all(at_ms > 0 and s.now_ms - at_ms < LEAST_ELECTION_MS for at_ms in moments)
    returned_at_ms = s.peer(candidate).command.opened_at_ms or 0
    if not at_master.last_ok_at_ms < returned_at_ms <= timer.stock_attempt_at_ms + stock_attempts.LATE_VOTE_MS:
        return False
    is_in_time = returned_at_ms <= timer.stock_attempt_at_ms
    if is_in_time and stock_attempts.has_completed_quorum(s, master, candidate, returned_at_ms):
        return False
    if (best := rank(s, master).best) is not None:
        return s.now_ms < earliest_promotion_ms(s, master, master.replicas[best])
    # The peer may accept a replica that is empty or stale here, because it has not seen the master go on.
    ready_at_ms = min(_ready_for_stock_at_ms(s, master), default=None)
    return ready_at_ms is not None and s.now_ms < stock_attempts.first_after(s, master, ready_at_ms)


def check_selection(s: Situation, master: Master, address: Address) -> None:
    """Asserts that for every replica that a leader selects."""
    if master.failover is not None and master.failover.mode is FailoverMode.AUTOMATIC and not s.confirmations(master):
        is_time = s.now_ms >= earliest_promotion_ms(s, master, master.replicas[address])
        require(is_time, 49, f"{master.name}: {address} may lack data, and is selected sooner than with stock")


def _has_the_masters_data(s: Situation, master: Master, replica: Replica) -> bool:
    """It is in sync, or has all that an in-sync server has, or the master itself has reported that it has no more."""
    timeline, at_master = positions.timeline_of(s, master), s.server(master)
    if (point := s.server(master, replica.address).point) is None:
        return False
    reached = timeline.position(point)
    answering = (one for one in master.replicas.values() if disqualified(s, master, one, down=True) is None)
    in_sync = (one for one in (replica, *answering) if positions.is_in_sync(s, master, one))
    if any(timeline.position(s.server(master, one.address).point) <= reached for one in in_sync):
        return True
    if master.role is Role.REPLICA and identity.is_ours(at_master) and at_master.data is not None:
        if at_master.data.empty or timeline.missing(point, at_master.data.point) == 0:
            return True
    return evidence.is_ahead(s, master, replica)


def _ready_for_stock_at_ms(s: Situation, master: Master) -> Iterator[Millis]:
    """Since when stock could have promoted each replica. Of its data, stock sees only how long its link is down."""
    for replica in master.replicas.values():
        observed = s.server(master, replica.address)
        is_refused = observed.master_link_down_ms > 0 and staleness(s, master, replica) is not None
        if not is_refused and disqualified(s, master, replica, ordered=True, down=True) is None:
            was_silent = observed.came_back_at_ms > 0 and not observed.had_exited
            reached_at_ms = observed.came_back_at_ms + stock_attempts.RECONNECT_MS * was_silent
            fresh_at_ms = stock_attempts.first_after(s, master, 0) + 1 if _may_be_too_old(s, master, replica) else 0
            yield max(observed.started_at_ms or 0, observed.loading_changed_at_ms, reached_at_ms, fresh_at_ms)


def _may_be_too_old(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether stock's first attempt may refuse a replica for its age. Each sentinel measures that age a little
    differently. Stock asks one leader, whereas our retries would ask each, until one finds it below the limit."""
    observed = s.server(master, replica.address)
    if observed.master_link_down_ms <= 0 or positions.is_in_sync(s, master, replica):
        return False
    return positions.missed_ms(s, master, observed) + positions.LINK_MARGIN_MS > 9 * master.settings.down_after_ms


# ---------------------------------------------------------------- the short wait


def _short_wait_ends_ms(s: Situation, master: Master, best: Replica) -> Millis:
    """The time runs from the failure of the master, or from the start of the best replica: in a cold start, the others
    are usually just behind it. A master that locks us out has not failed before its last rejection."""
    at_master = s.server(master)
    alive_at_ms = max(at_master.last_pong_at_ms if at_master.refuses_login else 0, at_master.rejected_at_ms or 0)
    return max(master.s_down_since_ms or 0, alive_at_ms, s.server(master, best.address).started_at_ms or 0) + WAIT_MS


def _likely_to_have_more(s: Situation, master: Master, ranking: Ranking, best: Replica) -> Iterator[Address]:
    """This wait makes a failover slower than stock's, so it needs a sign of a gain."""
    at_master = s.server(master)
    if at_master.restart is not None and identity.may_be_ours(at_master):
        return  # while a restarted master serves, its replicas are about to copy it
    eligible = [master.replicas[one] for one in (best.address, *ranking.behind)]
    are_behind = all(_has_fallen_behind(s, master, one) for one in eligible)
    # A silent master may be partitioned and not booting. All writes that it accepts during the wait would be lost.
    is_silent = not (at_master.has_exited or at_master.durability.refuses_connections or at_master.command.open)
    if are_behind and master.role is Role.MASTER and not (at_master.foreign_reason or is_silent):
        yield master.address
    timeline = positions.timeline_of(s, master)
    reached = timeline.position(s.server(master, best.address).point)
    for address, reason in ranking.refused.items():
        observed = s.server(master, address)
        if reason.code in AWAY and observed.priority != 0 and zones.excluded(s, master, address, None) is None:
            was_in_sync = not positions.is_recorded_out_of_sync(master, master.replicas[address])
            if timeline.position(observed.point) > reached or (was_in_sync and are_behind):
                yield address


def _has_fallen_behind(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether there is a sign that the master has outlasted a replica, or that the replica's file lacks something."""
    observed, at_master = s.server(master, replica.address), s.server(master)
    if positions.is_in_sync(s, master, replica) or power_failures.is_all_lost(s, master):
        return False
    if positions.is_recorded_out_of_sync(master, replica):
        return True
    if observed.master_link_up and at_master.wrote_at_ms is None:
        return False  # its link may have fallen silent because the master failed, before this sentinel started
    if not master.ledger.has_reached(master.config_epoch):
        return True
    if observed.stopped_at_ms is None:  # in an orderly shutdown, hosts stop one after the other
        return observed.master_link_down_ms != NEVER_SYNCED_MS or not power_failures.has_failed_with_us(at_master)
    held = observed.holdings.get(observed.replid or "")
    has_whole_dump = held is not None and held.restarted and held.offset <= observed.repl_offset
    is_outlasted = at_master.last_ok_at_ms - observed.stopped_at_ms > positions.LINK_MARGIN_MS
    return is_outlasted or not (has_whole_dump or observed.file_start is not None)
