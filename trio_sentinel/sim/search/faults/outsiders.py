"""Servers of other deployments, and the migration from one of them."""

from __future__ import annotations

import functools
from typing import Final

from trio_sentinel.model.events import Event, MasterSwitched
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.fast.stream import WRITE_BYTES
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.sim.properties.strangers import gets_no_order

OLD_SERVICE: Final = Address("10.88.0.1", 6379)
OLD_KEYS: Final = 1000
WRITE_MS: Final = 250
"""How often the clients of the old service write."""
RETRY_MS: Final = 500


def foreign_server(
    cluster: Cluster, address: Address, keys: int, *, master: Address | None = None, life: int = 1
) -> FakeServer:
    """Start a server of another deployment. A command that changes its role breaks property 37."""

    class Foreign(cluster.server_class):  # type: ignore[misc, name-defined]
        """A command to follow another server would delete its data."""

        def follow(self, master: Address | None) -> None:
            """See `gets_no_order`."""
            gets_no_order(self.address, master)

    server: FakeServer = Foreign(
        world=cluster.world,
        network=cluster.network,
        address=address,
        run_id=cluster.new_id(),
        master=master,
        data=Dataset(cluster.new_branch(), keys, {}, keys),
        key_range=(keys, keys),
        life=life,
    )
    server.stream.resync(server.replid, keys * WRITE_BYTES, full=True)
    server.move_in()
    server.start_cron()
    return server


def begin_migration(cluster: Cluster, master: FakeServer, cutover_ms: int) -> None:
    """The configured master and its replicas are in sync with an outside service, which still has the clients. After
    `cutover_ms` the operator sends REPLICAOF NO ONE. The old service keeps running."""
    old = cluster.outsiders[OLD_SERVICE] = foreign_server(cluster, OLD_SERVICE, OLD_KEYS)
    master.master = master.configured_master = OLD_SERVICE
    for server in (master, *master.replicas()):
        server.lose_link()
        server.join()
    cluster.note(f"migration: {master.address} replicates from {OLD_SERVICE} for {cutover_ms} ms")
    cluster.coverage["fault migration"] += 1
    cluster.subscribers.append(functools.partial(_is_not_adopted, cluster))
    for at_ms in range(WRITE_MS, cutover_ms, WRITE_MS):
        cluster.world.after(at_ms, old.write)
    cluster.world.after(cutover_ms, cut_over, cluster, master)


def cut_over(cluster: Cluster, server: FakeServer) -> None:
    """REPLICAOF NO ONE and CONFIG REWRITE, as soon as the server accepts them, if it replicates from outside."""
    if server.master not in cluster.outsiders:
        return
    if not server.runs or not server.obeys:
        cluster.world.after(RETRY_MS, cut_over, cluster, server)
        return
    cluster.note(f"cutover: {server.address} becomes a master")
    server.follow(None)
    server.configured_master, server.touched_at_ms = None, cluster.world.now_ms


def _is_not_adopted(cluster: Cluster, sentinel: SimSentinel, event: Event) -> None:
    if isinstance(event, MasterSwitched):
        text = f"{sentinel.name} adopts the foreign server at {event.new} as its master"
        require(event.new not in cluster.outsiders, 37, text)
