"""Durable mode: two masters never accept writes concurrently (property 47), and when a failover may wait."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Final

from trio_sentinel.model.events import Event, MasterReinstated, ReplicaSelected
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties.broken import require

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel

LOOK_EVERY_MS: Final = 100
CAUGHT_UP_MS: Final = 2500


def begin(cluster: Cluster) -> None:
    """Look for a split brain from now on. Without the wait for the fence there may be one, but only one side of it can
    confirm writes (46) or answer reads through a relay (48)."""
    if cluster.extras.durable and cluster.extras.detect.wait_for_fence:
        cluster.world.every(LOOK_EVERY_MS, lambda: one_writable_master(cluster))
    if cluster.extras.durable:
        cluster.subscribers.append(partial(_check_proof, cluster, set()))


def _check_proof(cluster: Cluster, discarded: set[int], _: SimSentinel, event: Event) -> None:
    """No promise excuses a wrong proof (46). `discarded` are the writes that earlier choices have passed over."""
    if not isinstance(event, ReplicaSelected | MasterReinstated) or (meter := cluster.network.meter) is None:
        return
    if (chosen := cluster.servers.get(Address(event.subject.host, event.subject.port))) is None:
        return
    home = cluster.master_names.get(chosen.address)
    others = (cluster.servers[address] for address, its in cluster.master_names.items() if its == home)
    lacking = {one: {id(its) for its in meter.only_on(one, chosen) if its.confirmed} - discarded for one in others}
    compared = [str(one.address) for one, its in lacking.items() if its and one.up and one.master == chosen.master]
    text = f"the choice of {chosen.address} was proven, but {', '.join(compared)} has further confirmed writes"
    require(event.doubt != "" or not compared, 46, text)
    discarded.update(*lacking.values())


def one_writable_master(cluster: Cluster) -> None:
    """Whether clients or sentinels can reach a server does not matter."""
    for name in filter(cluster.extras.confirmations, cluster.settings):
        servers = (cluster.servers[address] for address, home in cluster.master_names.items() if home == name)
        writable = [str(server.address) for server in servers if server.accepts_writes]
        require(len(writable) <= 1, 47, f"{' and '.join(writable)} accept writes to {name}")


def why_no_failover(cluster: Cluster, name: str, deciding: Sequence[SimSentinel]) -> str | None:
    """Why durable mode need not replace the master, although these sentinels could elect a leader."""
    replicas = cluster.extras.confirmations(name)
    if not replicas:
        return None
    servers = [cluster.servers[address] for address, home in cluster.master_names.items() if home == name]
    listed = {address for one in deciding for address in one.engine.state.masters[name].replicas}
    clear = [
        server
        for server in servers
        if server.runs and server.obeys and not server.is_stopping
        if all(cluster.network.is_clear(one.address.host, server.address.host) for one in deciding)
    ]
    if not listed <= cluster.servers.keys():
        return "a replica that the master has listed does not exist"
    if len(servers) - len(clear) > replicas:
        return "more than W servers are unreachable"
    readable = [one for one in clear if not _turns_away(one, deciding)]
    is_doubtful = len(readable) < len(servers) and len(servers) - sum(map(_is_intact, readable)) > replicas
    is_doubtful = is_doubtful and not (readable == clear and _have_counted_files(clear))
    if is_doubtful and not any(_is_flushed_master(cluster, name, one) for one in clear):
        return "a missing server may have the only copy of a write, because others have restarted"
    if _may_be_incomparable(clear):
        return "a server has restarted from a dump, and the servers have different replication IDs"
    if all(server.priority == 0 for server in clear if server.master is not None):
        return "no replica may be promoted"
    return None


def _turns_away(server: FakeServer, sentinels: Sequence[SimSentinel]) -> bool:
    """Whether a server is at ``maxclients``, and none of these sentinels has a connection from before."""
    owners = (one.owner for one in server.connections.values() if not one.is_turned_away)
    return server.limits.is_full(server.world.now_ms) and not any(one in sentinels for one in owners)


def _may_be_incomparable(servers: Sequence[FakeServer]) -> bool:
    """The limit of the promise ``memory``. A dump has at most one replication ID, and nothing of its ancestors."""
    has_dump = any(one.life > 1 and one.never_linked and one.aof_bytes is None for one in servers)
    replids = {one.replid for one in servers if one.data.keys}
    return has_dump and len(replids) > 1 and not any(one.accepts_writes for one in servers)


def _have_counted_files(servers: Sequence[FakeServer]) -> bool:
    """Whether all flush, have started from complete files, and have had a marker since their last rewrite. A restart
    has then cost them nothing."""
    return all(
        one.is_served and not one.disk.period_ms and one.has_marked_file and (_is_intact(one) or _is_vouched_for(one))
        for one in servers
    )


def _is_vouched_for(server: FakeServer) -> bool:
    return server.notes.flushing is not None and server.notes.flushing.is_file_complete


def _is_flushed_master(cluster: Cluster, name: str, server: FakeServer) -> bool:
    """Whether every confirmed write has gone through the flushed file of this server, which is not destroyed."""
    meter = cluster.network.meter
    if meter is None or not (server.is_served and server.aof_bytes is not None) or server.disk.period_ms:
        return False
    if server.side_files.copies and not _is_vouched_for(server):
        return False  # a copy may happen to lack nothing, but no sentinel can know its age
    is_named = all(one.current_address == server.address for one in cluster.watching(name).values())
    others = (cluster.servers[address] for address, home in cluster.master_names.items() if home == name)
    is_complete = not any(write.confirmed for other in others for write in meter.only_on(other, server))
    return is_named and meter.final_master(name) is server and server.data.marker is not None and is_complete


def _is_intact(server: FakeServer) -> bool:
    """Whether it has had a link since its start, for long enough that sentinels can know that it has caught up."""
    # A silent link stays up until repl-timeout.
    linked_ms = min(server.master_seen_at_ms, server.current_at_ms) - server.linked_at_ms
    return not server.never_linked and (server.life == 1 or linked_ms > CAUGHT_UP_MS)
