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
    is_further = timeline.position(its.point) > timeline.position(mine.point)
    if timeline.missing(mine.point, its.point) is None:  # no common replication ID, so nothing can be measured
        return mine.empty or (is_further and not its.empty and _shows_a_loss(s, master, replica, mine, its))
    lost = _writes(s, master, observed, at_master, s.state.timing.info_period_ms)  # earlier INFOs show if it was idle
    if is_further:
        return _outweighs_new_writes(s, master, observed, lost)
    return _has_the_only_new_writes(s, master, observed, lost)


def _outweighs_new_writes(s: Situation, master: Master, observed: ServerObservation, lost: writes.Writes) -> bool:
    """For a replica that is further on the timeline. Hellos move an offset too, so its lead must be shown to contain
    writes, and may be more than the master has certainly accepted since its restart."""
    at_master = s.server(master)
    mine, its, restart = at_master.data, observed.data, at_master.restart
    assert mine is not None and its is not None and restart is not None
    is_evident = lost.at_least > 0 or mine.empty or _has_more_keys(its, mine)
    serving_ms = mine.at_ms - restart.serves_since_ms
    return is_evident and lost.at_most > _writes(s, master, at_master, observed, serving_ms).at_least


def _has_the_only_new_writes(s: Situation, master: Master, observed: ServerObservation, lost: writes.Writes) -> bool:
    """For a server that has written off the timeline, as after a manual promotion. Its writes count only if none of the
    master's are known to be discarded for them."""
    at_master = s.server(master)
    mine, its, restart = at_master.data, observed.data, at_master.restart
    assert mine is not None and its is not None and restart is not None
    if not its.as_master or not (lost.at_most if its.is_promoted else lost.at_least):
        return False
    if (held := at_master.holdings.get(mine.point.replid)) is not None and held.writes_after is not None:
        return False  # without a backlog, writes move only its count of changes, and not its offset
    unseen_ms = 0 if restart.had is None else max(0, (at_master.command.lost_at_ms or 0) - restart.had.at_ms)
    length_ms = mine.at_ms - restart.serves_since_ms + unseen_ms + s.state.timing.publish_period_ms
    return not _writes(s, master, at_master, observed, length_ms).at_least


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
    if _has_started_over(s, master, mine, its):
        return True
    in_sync = positions.is_in_sync(s, master, replica)
    if (in_sync or not positions.is_recorded_out_of_sync(master, replica)) and _has_older_file(s, master, mine, its):
        return True
    return in_sync and its.as_master  # it was promoted


def _has_started_over(s: Situation, master: Master, mine: Dataset, its: Dataset) -> bool:
    """Whether the master started without a dump, and has not caught up since. It may have: a sentinel that was down
    cannot tell a restart from a recently started replica that was promoted, and then changed its replication ID."""
    if mine.loaded_keys is None:  # Redis 6 does not report its file
        return mine.aof_bytes is None and _has_too_few_changes(mine, its)
    return mine.had_no_file and (its.keys > mine.keys or _has_lower_offset(s, master, mine, its))


def _has_too_few_changes(mine: Dataset, its: Dataset) -> bool:
    """Whether the changes that the master has counted explain all of its own keys, but not those of the replica."""
    return mine.keys <= _changes(mine) and its.keys > mine.keys + _changes(mine)


def _has_lower_offset(s: Situation, master: Master, mine: Dataset, its: Dataset) -> bool:
    """Offsets only grow from one replication ID to the next."""
    return mine.point.offset < positions.timeline_of(s, master).reached(its.point)


def _has_more_keys(its: Dataset, mine: Dataset) -> bool:
    """Whether neither expiry nor the master's changes since its start explain the difference. This is evidence only if
    `its` has the longer stream: a lagging replica has the keys that were deleted since."""
    return its.keys - its.expiring_keys > mine.keys - mine.expiring_keys + _changes(mine)


def _changes(data: Dataset) -> int:
    return 0 if data.changes is None else data.changes[1]


def _has_older_file(s: Situation, master: Master, mine: Dataset, its: Dataset) -> bool:
    """Since Redis 7, a master keeps the offset of a dump. An append-only file without a snapshot counts every key as a
    change when it is loaded. Any other is older if it has shrunk without a rewrite, which leaves a short tail."""
    if mine.aof_bytes is None:
        return mine.loaded_keys is not None and _has_lower_offset(s, master, mine, its)
    if mine.loaded_keys == 0 and _has_too_few_changes(mine, its):
        return True
    restart = s.server(master).restart
    had = None if restart is None else restart.had
    if had is None or positions.is_rewritten(had, mine) or mine.aof_bytes >= (had.aof_bytes or 0):
        return False
    return mine.loaded_keys == 0 or mine.aof_bytes - mine.aof_base_bytes > its.point.offset - had.point.offset
