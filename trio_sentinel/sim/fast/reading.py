"""What a simulated server reports in INFO.

While it loads its file after a start, it reports a new replication ID and offset 0. While it loads a full copy, it
reports the IDs and the ``master_repl_offset`` of the data that it has just dropped. In both cases ``slave_repl_offset``
is 1, and the keys are those loaded so far.
"""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final, NamedTuple

from trio_sentinel.model.values import Address, InfoReading, RefusalCounts, Role
from trio_sentinel.sim.fast.stream import NO_OFFSET, WRITE_BYTES

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.server import FakeServer

NEVER_MS: Final = -1000
"""``master_link_down_since_seconds:-1``"""


class Shown(NamedTuple):
    """The part of INFO that may be old."""

    at_ms: int
    is_master: bool
    replicas: tuple[Address, ...]
    replid: str
    former: tuple[str, int] | None
    offset: int
    """``master_repl_offset``"""
    replica_offset: int
    """``slave_repl_offset``"""
    keys: int
    loading: bool
    aof_bytes: int | None
    lags_ms: tuple[int, ...]
    """For how long it had not heard from each of `replicas`."""
    changes: tuple[int, int]
    unsynced: tuple[Address, ...]
    acknowledged_offset: int | None
    backlog_from: int | None


def _is_listed(replica: FakeServer) -> bool:
    """A replica does not learn that its master has closed a connection that a firewall has forgotten."""
    feed = replica.feed
    return feed is None or not feed.is_forgotten or feed.source.feeds.get(replica.address) is feed


def look(server: FakeServer) -> Shown:
    """What `server` reports now."""
    now_ms, load = server.world.now_ms, server.load
    linked = [other for other in server.replicas() if (other.link_up or other.syncing) and _is_listed(other)]
    lags_ms = [(now_ms - other.master_seen_at_ms) // 1000 * 1000 if other.link_up else 0 for other in linked]
    stream, keys = server.stream, server.data.all_keys
    if load is not None:
        stream, keys = load.stream, math.ceil(keys * (now_ms - load.began_ms) / load.length_ms)
    return Shown(
        at_ms=now_ms,
        is_master=server.master is None,
        replicas=(*(other.address for other in linked), *server.guests),
        replid=stream.replid,
        former=stream.former,
        offset=stream.offset,
        replica_offset=stream.offset if stream.resumable else NO_OFFSET,
        keys=keys,
        loading=load is not None,
        aof_bytes=server.aof_bytes,
        lags_ms=(*lags_ms, *(0 for _ in server.guests)),
        changes=server.changes,
        unsynced=tuple([other.address for other in linked if not other.link_up]),
        acknowledged_offset=min((other.stream.offset for other in linked if other.link_up), default=None),
        backlog_from=stream.backlog_from,
    )


def reading(server: FakeServer, shown: Shown) -> InfoReading:
    """The INFO of `server` with the replicas and the data of `shown`, as `wire/readings.py` reads it: it has one of the
    two offsets, by the role."""
    following = server.master is not None
    limits, load = server.limits, server.load
    counts_syncs = limits.output_buffer_writes is not None and not following
    down_ms = 0
    if following and not server.link_up:
        down_ms = NEVER_MS if server.never_linked else (server.world.now_ms - server.link_lost_at_ms) // 1000 * 1000
    return InfoReading(
        run_id=server.run_id,
        role=Role.REPLICA if following else Role.MASTER,
        replicas=shown.replicas,
        heard_ago_ms=tuple([server.world.now_ms - shown.at_ms + lag_ms for lag_ms in shown.lags_ms]),
        master_host=None if server.master is None else server.master.host,
        master_port=None if server.master is None else server.master.port,
        master_link_up=server.link_up if following else None,
        master_link_down_ms=down_ms,
        priority=server.priority,
        repl_offset=shown.replica_offset if following else None,
        written_offset=None if following else shown.offset if shown.loading else server.stream.offset,
        announced=server.announced,
        failover_state=None if server.old else "failover-in-progress" if server.handing_over else "no-failover",
        replid=shown.replid,
        replid2=None if shown.former is None else shown.former[0],
        replid2_until=-1 if shown.former is None else shown.former[1] + 1,
        keys=shown.keys,
        aof_bytes=shown.aof_bytes,
        aof_rewriting=server.rewrites_aof,
        master_silent_ms=(server.world.now_ms - server.master_seen_at_ms) // 1000 * 1000 if server.link_up else 0,
        good_replicas=server.good_replicas() if server.min_replicas else None,
        full_syncs=limits.full_syncs if counts_syncs else None,
        syncs=limits.syncs,
        refusal_counts=None if following else RefusalCounts(limits.oom_errors, limits.rejected_connections),
        loaded_keys=server.loaded_keys,
        has_no_file=shown.aof_bytes is None and not (server.loaded_keys or server.has_dumped),
        changes=shown.changes if following else server.changes,
        unsynced=shown.unsynced,
        acknowledged_offset=shown.acknowledged_offset,
        backlog_from=shown.backlog_from,
        backlog_bytes=server.backlog_writes * WRITE_BYTES,
        expiring_keys=min(shown.keys, server.data.expiring),
        removed_keys=server.expired_at_load + server.expired_keys,
        aof_base_bytes=0 if shown.aof_bytes is None else server.aof_base_bytes,
        loading=server.loading,
        loading_left_ms=None if load is None else (load.began_ms + load.length_ms - server.world.now_ms) // 1000 * 1000,
        uptime_ms=(server.world.now_ms - server.started_at_ms) // 1000 * 1000,
        started_at_s=server.started_at_ms // 1000,
    )
