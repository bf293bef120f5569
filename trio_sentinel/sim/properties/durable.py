"""Durable mode: two masters never accept writes concurrently (property 47), and when a failover may wait."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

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
    if cluster.is_recommended:
        return "the time without writes is measured instead"
    servers = [cluster.servers[address] for address, home in cluster.master_names.items() if home == name]
    listed = {address for one in deciding for address in one.engine.state.masters[name].replicas}
    clear = [
        server
        for server in servers
        if server.runs and server.obeys
        if all(cluster.network.is_clear(one.address.host, server.address.host) for one in deciding)
    ]
    if not listed <= cluster.servers.keys():
        return "a replica that the master has listed does not exist"
    if len(clear) < len(servers) and len(servers) - sum(map(_is_intact, clear)) > replicas:
        return "confirmed writes may be only on servers that are unreachable or have restarted"
    if all(server.priority == 0 for server in clear if server.master is not None):
        return "no replica may be promoted"
    return None


def _is_intact(server: FakeServer) -> bool:
    """Whether it has had a link since its start, for long enough that sentinels can know that it has caught up."""
    stopped_at_ms = server.world.now_ms if server.link_up else server.link_lost_at_ms
    return not server.never_linked and (server.life == 1 or stopped_at_ms - server.linked_at_ms > CAUGHT_UP_MS)
