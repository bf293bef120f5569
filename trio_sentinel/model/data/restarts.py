"""A restarted master must prove that it has the data (docs/data.md).

A process can be back before anybody marks it as down, with an older file or none. Its replicas still have the writes,
and will copy the older data within seconds. So its new replication ID does not enter the ledger until the replicas were
compared with it. If one of them is ahead, the master counts as down and is replaced.

That takes evidence of writes which the master lacks. A master whose position is unknown is not behind.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.data import positions, writes
from trio_sentinel.model.data.ledger import ancestry
from trio_sentinel.model.data.ranking import WAIT_MS, disqualified
from trio_sentinel.model.observations import Dataset, Restart, ServerObservation
from trio_sentinel.model.operator.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role

SILENT_MS: Final = 2000
"""A master that has not answered for longer may have died again."""


def note_master(s: Situation, master: Master, observed: ServerObservation, before: Dataset | None) -> None:
    """The master has reported its dataset; `before` is the last one from its address. If it has restarted, its trial
    begins, and the replicas are asked immediately."""
    data, pending = observed.data, observed.restart
    if data is None or (before is not None and before.process == data.process):
        return  # nearly always
    observed.restart = None
    if observed.replid in (None, master.ledger.newest) or not master.replicas:
        return
    started_at_ms = observed.started_at_ms or observed.reborn_at_ms or 0
    serves_since_ms = max(started_at_ms, observed.loading_changed_at_ms)
    is_placed = data.point.replid in s.lineage(master).forks
    can_judge = s.now_ms - serves_since_ms <= WAIT_MS or (is_placed and before is not None)
    if (data.empty and not is_placed) or (can_judge and not _was_elected(s, master, started_at_ms)):
        had = before if pending is None else pending.had
        observed.restart = Restart(s.now_ms, serves_since_ms, had, data.changes)
        s.due_sooner += s.observations.masters[master.name].servers.values()


def _was_elected(s: Situation, master: Master, started_at_ms: Millis) -> bool:
    """Whether this process was chosen after the last entry of the ledger. Then the election has decided what counts."""
    timer, entries = s.observations.masters[master.name], master.ledger.entries
    unrecorded = not entries or entries[-1].epoch < master.config_epoch
    return unrecorded and started_at_ms <= max(timer.followed_at_ms, timer.since_ms)


def is_on_trial(s: Situation, master: Master) -> bool:
    """Whether a restarted master may still be replaced for what it lacks. Its new writes count too, so that ends after
    WAIT_MS unless it is empty or idle. During a pause, the operator has chosen its data."""
    observed = s.server(master)
    restart, data = observed.restart, observed.data
    if restart is None or data is None or pause_of(s, master) is not None:
        return False
    is_idle = restart.changes is not None and restart.changes == data.changes and not s.confirmations(master)
    return observed.keys == 0 or is_idle or s.now_ms - restart.serves_since_ms <= WAIT_MS


def is_unproven(s: Situation, master: Master) -> bool:
    """Whether a replica is ahead of the restarted master, or has not been compared with it yet."""
    if not is_on_trial(s, master):
        return False
    return any(not is_compared(s, master, one) or is_ahead(s, master, one) for one in master.replicas.values())


def awaits_replicas(s: Situation, master: Master) -> bool:
    """Whether replicas are about to report what the restarted master lacks. That is logged even without a trial."""
    restart = s.server(master).restart
    recent = restart is not None and s.now_ms - restart.seen_at_ms <= SILENT_MS
    return recent and not all(is_compared(s, master, one) for one in master.replicas.values())


def is_compared(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica has reported its data since the restart of the master."""
    restart, observed = s.server(master).restart, s.server(master, replica.address)
    heard_at_ms = observed.info_at_ms if observed.foreign or observed.data is None else observed.data.at_ms
    return restart is None or (not observed.loading and (heard_at_ms or 0) >= restart.seen_at_ms)


def is_ahead(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether there is evidence that a replica has writes which the restarted master lacks, and they outweigh those
    that only the master has."""
    at_master, observed = s.server(master), s.server(master, replica.address)
    mine, its, restart = at_master.data, observed.data, at_master.restart
    if mine is None or its is None or restart is None or observed.foreign or (mine.empty and its.empty):
        return False
    timeline = positions.timeline_of(s, master)
    if timeline.missing(mine.point, its.point) is None:
        is_further = timeline.position(its.point) > timeline.position(mine.point)
        return mine.empty or (is_further and not its.empty and _shows_a_loss(s, master, replica, mine, its))
    had, timing, serving_ms = restart.had, s.state.timing, mine.at_ms - restart.serves_since_ms
    lost = _writes(s, master, observed, at_master, timing.info_period_ms)  # earlier INFOs show if it was idle
    if timeline.position(its.point) > timeline.position(mine.point):
        if not mine.empty and positions.has_all_writes(had, mine, its):
            return False
        is_evident = lost.at_least > 0 or mine.empty or _has_more_keys(its, mine)
        return is_evident and lost.at_most > _writes(s, master, at_master, observed, serving_ms).at_least
    # Writes off the timeline count only if nothing is given up for them, as after a promotion by hand.
    if not its.as_master or not (lost.at_most if its.is_promoted else lost.at_least):
        return False
    unseen_ms = 0 if had is None else max(0, (at_master.command.lost_at_ms or 0) - had.at_ms)
    return not _writes(s, master, at_master, observed, serving_ms + unseen_ms + timing.publish_period_ms).at_least


def _writes(
    s: Situation, master: Master, one: ServerObservation, other: ServerObservation, length_ms: Millis
) -> writes.Writes:
    """The writes that one server has, and the other lacks. They are mixed with the hellos of `length_ms`, and with
    its own expiry since it left the timeline."""
    assert one.data is not None and other.data is not None
    timeline = positions.timeline_of(s, master)
    return writes.beyond(
        s,
        master,
        one.holdings,
        ancestry(s.lineage(master).forks, other.data.point),
        size=timeline.missing(other.data.point, one.data.point) or 0,
        length_ms=length_ms,
        removed_keys=min(one.data.removed_keys, timeline.beyond(one.data.point) // writes.DELETION_BYTES + 1),
    )


def has_lost_writes(s: Situation, master: Master, size: int) -> bool:
    """Whether the `size` bytes that the restarted master lacks of its earlier stream are known to include writes."""
    observed = s.server(master)
    assert observed.data is not None and observed.restart is not None
    had, kept = observed.restart.had, ancestry(s.lineage(master).forks, observed.data.point)
    earlier = {replid: one for replid, one in observed.holdings.items() if one.process != observed.data.process}
    length_ms = s.state.timing.info_period_ms
    found = writes.beyond(s, master, earlier, kept, size=size, length_ms=length_ms, removed_keys=0)
    return found.at_least > 0 or (had is not None and _has_more_keys(had, observed.data))


def _shows_a_loss(s: Situation, master: Master, replica: Replica, mine: Dataset, its: Dataset) -> bool:
    """The evidence against a master that has no position on the timeline, which the replica has."""
    may_be_new = mine.aof_bytes is None and mine.loaded_keys is None and mine.keys <= _changes(mine)
    if mine.had_no_file or (may_be_new and its.keys > mine.keys + _changes(mine)):  # Redis 6 does not report its file
        return True
    in_sync = positions.is_in_sync(s, master, replica)
    if (in_sync or not positions.is_recorded_out_of_sync(master, replica)) and _has_older_file(s, master, mine, its):
        return True
    return in_sync and its.as_master  # somebody has promoted it


def _has_more_keys(its: Dataset, mine: Dataset) -> bool:
    """Whether neither expiry nor the master's changes since its start explain the difference. This is evidence only if
    `its` has the longer stream: a lagging replica has the keys that were deleted since."""
    return its.keys - its.expiring_keys > mine.keys - mine.expiring_keys + _changes(mine)


def _changes(data: Dataset) -> int:
    return 0 if data.changes is None else data.changes[1]


def _has_older_file(s: Situation, master: Master, mine: Dataset, its: Dataset) -> bool:
    """Since Redis 7, a master keeps the offset of a dump, and offsets only grow from one replication ID to the next.
    An append-only file is older if it has shrunk without a rewrite, after which its tail would be short."""
    if mine.aof_bytes is None:
        has = ancestry(s.lineage(master).forks, its.point)
        reached = max((has.get(replid, 0) for replid in master.ledger.replids), default=0)
        return mine.loaded_keys is not None and mine.point.offset < reached
    restart = s.server(master).restart
    had = None if restart is None else restart.had
    if had is None or positions.is_rewritten(had, mine) or mine.aof_bytes >= (had.aof_bytes or 0):
        return False
    return mine.loaded_keys == 0 or mine.aof_bytes - mine.aof_base_bytes > its.point.offset - had.point.offset


def is_back(s: Situation, master: Master) -> bool:
    """Whether the master is on trial, and serves clients."""
    observed = s.server(master)
    if not is_on_trial(s, master) or master.role is not Role.MASTER or observed.loading or observed.foreign:
        return False
    current = observed.told_by == observed.process and observed.command.open
    return current and s.now_ms - observed.last_ok_at_ms <= SILENT_MS


def successors(s: Situation, master: Master) -> list[Address]:
    """The replicas that are ahead of the restarted master, and could be promoted."""
    if not is_back(s, master):
        return []
    return [one.address for one in _promotable(s, master) if is_compared(s, master, one) and is_ahead(s, master, one)]


def loading_since_ms(s: Situation, master: Master) -> Millis | None:
    """Since when a master that is loading has not served, if an in-sync replica could do so in its place."""
    observed = s.server(master)
    if not observed.loading or not any(positions.is_in_sync(s, master, one) for one in _promotable(s, master)):
        return None
    lost_at_ms = observed.command.lost_at_ms or 0
    restarted = observed.wrote_at_ms is not None and observed.wrote_at_ms <= lost_at_ms
    return min(lost_at_ms, observed.loading_changed_at_ms) if restarted else observed.loading_changed_at_ms


def _promotable(s: Situation, master: Master) -> Iterator[Replica]:
    return (one for one in master.replicas.values() if disqualified(s, master, one, down=True) is None)
