"""What a simulated server says of itself in INFO, and whose data it has.

Each branch of the data has a replication id. A server that begins a new branch, or continues in one, keeps the id of
the branch before (`FakeServer.former`) until it gets a full copy or its process ends, as Redis does. While a server
loads its file after a start, it says nothing of the history in it.
"""

from __future__ import annotations

import functools
import hashlib
from typing import TYPE_CHECKING, Final

from attrs import frozen

from trio_sentinel.model.values import Address, InfoReading, Role

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.server import FakeServer

NEVER_MS: Final = -1000
"""``master_link_down_since_seconds:-1``"""


@frozen
class Shown:
    """The part of INFO that may be old."""

    at_ms: int
    replicas: tuple[Address, ...]
    offset: int
    replid: str
    former: tuple[str, int] | None
    """The replication id of the former branch, and its last offset here."""
    keys: int


@functools.cache
def replid(branch: int) -> str:
    """The replication id of a branch of the data: 40 hexadecimal characters."""
    return hashlib.sha1(b"branch %d" % branch, usedforsecurity=False).hexdigest()


def look(server: FakeServer) -> Shown:
    """What `server` has now. Each write adds a key; the first offset is that of a server without any."""
    now_ms = server.world.now_ms
    linked = tuple(other.address for other in server.replicas() if other.link_up or other.syncing)
    replicas = linked + server.guests
    keys = max(0, server.offset - 1)
    if server.starting:
        nothing = hashlib.sha1(server.run_id.encode(), usedforsecurity=False).hexdigest()
        return Shown(now_ms, replicas, 1, nothing, None, keys // 2)
    former = None if server.former is None else (replid(server.former[0]), server.former[1])
    return Shown(now_ms, replicas, server.offset, server.replid, former, keys)


def reading(server: FakeServer, shown: Shown) -> InfoReading:
    """The INFO of `server` with the replicas and the data of `shown`."""
    following = server.master is not None
    down_ms = 0
    if following and not server.link_up:
        down_ms = NEVER_MS if server.never_linked else (server.world.now_ms - server.link_lost_at_ms) // 1000 * 1000
    return InfoReading(
        run_id=server.run_id,
        role=Role.REPLICA if following else Role.MASTER,
        replicas=shown.replicas,
        heard_ago_ms=(server.world.now_ms - shown.at_ms,) * len(shown.replicas),
        master_host=None if server.master is None else server.master.host,
        master_port=None if server.master is None else server.master.port,
        master_link_up=server.link_up if following else None,
        master_link_down_ms=down_ms,
        priority=server.priority,
        repl_offset=shown.offset,
        written_offset=None if following else server.offset,
        announced=server.announced,
        failover_state=None if server.old else "failover-in-progress" if server.handing_over else "no-failover",
        replid=shown.replid,
        replid2=None if shown.former is None else shown.former[0],
        replid2_until=-1 if shown.former is None else shown.former[1] + 1,
        keys=shown.keys,
        loading=server.loading,
    )
