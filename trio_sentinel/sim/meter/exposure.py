"""What had happened to the copies of a confirmed write when it was discarded. Property 46 judges by that."""

from __future__ import annotations

from itertools import pairwise

from attrs import frozen

from trio_sentinel.sim.meter.records import Accepted, Record


@frozen(kw_only=True)
class Exposure:
    """The facts about one lost write."""

    by_operator: bool
    """Whether a rescue, a manual REPLICAOF or a restore discarded it."""
    is_destroyed: bool
    """Whether a disk with it was wiped or replaced by an old copy, and no other server kept it."""
    was_unflushed: bool
    """Whether a server that had it lost power before it had flushed it."""
    awaited_rewrite: bool
    """Whether such a server crashed or lost power before it had rewritten its file after a full resynchronisation."""
    restarted: int
    """How many servers had restarted, and had not caught up again."""


def exposure(record: Record, write: Accepted, discarded_at_ms: int, *, by_operator: bool, is_kept: bool) -> Exposure:
    """Later faults do not count: they cannot have caused the loss."""
    moments = [one for one in record.moments if write.at_ms <= one.at_ms <= discarded_at_ms]
    changes = [
        (before, later.servers[address])
        for earlier, later in pairwise(moments)
        for address, before in earlier.servers.items()
        if before.keeps(write)
    ]
    last = [one for one in moments if one.at_ms == discarded_at_ms]
    is_kept = is_kept or any(server.keeps(write) for one in last[-1:] for server in one.servers.values())
    return Exposure(
        by_operator=by_operator,
        is_destroyed=not is_kept and any(not before.up and not after.keeps(write) for before, after in changes),
        was_unflushed=any(before.up and not (after.host_up or after.keeps(write)) for before, after in changes),
        awaited_rewrite=any(before.awaits_rewrite and not after.up for before, after in changes),
        restarted=max((sum(server.has_restarted for server in one.servers.values()) for one in last), default=0),
    )
