"""Whether the INFO of one of our servers could just as well come from another deployment's master.

Property 31 wants the first attached, and property 37 wants the second left alone. Only leaving it alone can be undone.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from trio_sentinel.model.values import InfoReading, Role, ServerLink
from trio_sentinel.sim.properties.records import kept_line

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel


def note_ids(sentinel: SimSentinel, link: ServerLink, reading: InfoReading) -> None:
    """Remember the IDs of the master, of a replica, and of any server that has one of those."""
    ids = {one for one in (reading.run_id, reading.replid, reading.replid2) if one}
    if ids <= sentinel.member_ids or (master := sentinel.master(link.master)) is None:
        return
    if link.address == master.address or reading.role is Role.REPLICA or ids & sentinel.member_ids:
        sentinel.member_ids |= ids


def looks_foreign(cluster: Cluster, server: FakeServer) -> bool:
    """Whether it is a master with data, none of whose IDs a running sentinel has received from a member or has in its
    file. An append-only file can be recognised by its size. The operator must be told, or nothing is excused."""
    if server.master is not None or not server.data.keys or server.aof_bytes is not None:
        return False
    name, ids = cluster.master_names[server.address], {server.run_id, server.replid, server.replid2}
    running = cluster.each_up()
    lines = filter(None, (kept_line(one, name) for one in running))
    known = (*(one.member_ids for one in running), *(one.ledger.replids for one in lines))
    observed = (one.engine.observations.servers.get((name, server.address)) for one in running)
    return all(map(ids.isdisjoint, known)) and any(one is not None and one.foreign_reason for one in observed)
