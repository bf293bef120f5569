"""The evidence that a restarted master lacks writes (docs/data.md).

Without it the master stays, as with Redis Sentinel: a master whose position is unknown is not behind.
"""

from __future__ import annotations

from trio_sentinel.model.observations import Dataset, ServerObservation
from trio_sentinel.model.records.ledger import ancestry
from trio_sentinel.model.servers.data import positions, writes
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Millis


def is_ahead(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether there is evidence that a replica has writes which the restarted master lacks, and they outweigh those
    that only the master has."""
    at_master, observed = s.server(master), s.server(master, replica.address)
    mine, its, restart = at_master.data, observed.data, at_master.restart
    if mine is None or its is None or restart is None or observed.foreign_reason or (mine.empty and its.empty):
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


def has_lost_writes(s: Situation, master: Master, size: int) -> bool:
    """Whether the `size` bytes that the restarted master lacks of its earlier stream are known to include writes."""
    observed = s.server(master)
    assert observed.data is not None and observed.restart is not None
    had, kept = observed.restart.had, ancestry(s.lineage(master).forks, observed.data.point)
    earlier = {replid: one for replid, one in observed.holdings.items() if one.run_id != observed.data.run_id}
    length_ms = s.state.timing.info_period_ms
    found = writes.beyond(s, master, earlier, kept, size=size, length_ms=length_ms, removed_keys=0)
    return found.at_least > 0 or (had is not None and _has_more_keys(had, observed.data))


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
