"""Addresses that are no identity: that of a dead server leads to the master of another deployment for a while, and a
name to several servers."""

from __future__ import annotations

from attrs import frozen

from trio_sentinel.model.values import Address, RunId
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.search.faults.context import Faults, hello_from
from trio_sentinel.sim.search.faults.outsiders import foreign_server
from trio_sentinel.sim.search.repair import end_sharing, give_back

KEYS = (1, 100, 10_000)
TENANT_LIFE = 1_000_000
"""So that a connection to the former process is never taken for one to the new one."""
THEIR_REPLICA = Address("10.77.0.2", 6379)
"""It shows whose the server is at the address of a former master. Without it, that could be the former master itself,
restarted from an append-only file."""
THEIR_MASTER = Address("10.77.0.1", 6379)
THEIR_SENTINEL = Address("10.77.0.3", 26379)
THEIR_ID = RunId("77" * 20)
THEIR_EPOCH = 1000
HELLO_MS = 2000
LOOK_MS, LOOKS = 500, 60
"""How often a fault checks whether an address is free, and how many times."""


def lend_address(faults: Faults) -> str:
    """The machine of a replica is powered off, and a master of another deployment gets its address until that one has
    gone."""
    cluster, rng = faults.cluster, faults.rng
    replicas = [server for server in cluster.servers.values() if server.up and server.master is not None]
    if not replicas or cluster.network.names.addresses or faults.options.mixed:
        return ""  # a stock sentinel takes any server that is there
    server = rng.choice(replicas)
    if _is_followed(cluster, server):
        return ""  # replicas follow an address by themselves
    server.kill(with_host=True)
    free_ms, length_ms = rng.choice((50, 2000, 15_000)), rng.choice((5000, 15_000, 40_000))
    faults.world.after(free_ms, _move_in, cluster, server, server.life, rng.choice(KEYS), bool(server.history))
    faults.world.after(free_ms + length_ms, _move_out, cluster, server, server.life)
    return f"{server.address}, {free_ms} ms after its replica died, for {length_ms} ms"


def _is_followed(cluster: Cluster, server: FakeServer) -> bool:
    return any(other.master == server.address for other in cluster.servers.values())


@frozen
class Tenancy:
    """Another deployment at an address of ours."""

    keys: int
    length_ms: int
    name: str
    """What its sentinels call their master."""
    master: Address | None = None
    """Its master if the server is a replica."""


def lend_address_unseen(faults: Faults) -> str:
    """A sentinel is off while another deployment, with its own sentinels, gets the address of a server. If it was a
    master, the others replace it before that."""
    cluster, rng = faults.cluster, faults.rng
    if cluster.network.names.addresses or faults.options.mixed:
        return ""
    server, sentinel = faults.server(), faults.sentinel()
    sentinel.crash()
    server.kill(with_host=True)
    tenancy = Tenancy(
        keys=rng.choice(KEYS),
        length_ms=rng.choice((5000, 15_000, 40_000)),
        name=rng.choice((cluster.master_names[server.address], "theirs")),
        master=rng.choice((None, None, THEIR_MASTER)),
    )
    faults.world.after(LOOK_MS, _move_in_unseen, cluster, server, server.life, sentinel, tenancy, LOOKS)
    return f"{server.address} for {tenancy.length_ms} ms, unseen by {sentinel.name}"


def _move_in_unseen(
    cluster: Cluster, server: FakeServer, life: int, sentinel: SimSentinel, tenancy: Tenancy, looks: int
) -> None:
    """Wait until the address is no longer needed."""
    free = not _is_followed(cluster, server) and not _is_named(cluster, server)
    if not free and looks and not server.up and not cluster.is_repaired:
        cluster.world.after(LOOK_MS, _move_in_unseen, cluster, server, life, sentinel, tenancy, looks - 1)
        return
    if free:
        _move_in(cluster, server, life, tenancy.keys, has_led=True, master=tenancy.master)
        _speak(cluster, cluster.tenants.get(server.address), tenancy)
    cluster.world.after(tenancy.length_ms, _move_out, cluster, server, life)
    sentinel.start()


def _is_named(cluster: Cluster, server: FakeServer) -> bool:
    """Whether a sentinel that runs calls it the master, or one that does not knows nothing else or nothing newer of its
    master."""
    name = cluster.master_names[server.address]
    known = [
        (sentinel.up, master)
        for sentinel in cluster.sentinels.values()
        for master in (sentinel.engine.state.masters.values() if sentinel.up else sentinel.disk.masters)
        if master.name == name
    ]
    newest = max((master.config_epoch for _, master in known), default=0)
    return any(
        master.address == server.address and (up or not master.replicas or master.config_epoch == newest)
        for up, master in known
    )


def _speak(cluster: Cluster, tenant: FakeServer | None, tenancy: Tenancy) -> None:
    """A sentinel of others says hello on their server."""
    if tenant is None or cluster.tenants.get(tenant.address) is not tenant:
        return
    master = tenancy.master or tenant.address
    tenant.publish_for_client(hello_from(THEIR_SENTINEL, THEIR_ID, THEIR_EPOCH, tenancy.name, master, THEIR_EPOCH))
    cluster.world.after(HELLO_MS, _speak, cluster, tenant, tenancy)


def _move_in(
    cluster: Cluster, server: FakeServer, life: int, keys: int, has_led: bool, master: Address | None = None
) -> None:
    """`has_led`: whether the address is that of a former master."""
    if server.up or server.life != life or cluster.is_repaired or _is_followed(cluster, server):
        return
    tenant = foreign_server(cluster, server.address, keys, master=master, life=server.life + TENANT_LIFE)
    tenant.guests = (THEIR_REPLICA,) if has_led and master is None else ()
    cluster.tenants[server.address] = tenant


def _move_out(cluster: Cluster, server: FakeServer, life: int) -> None:
    give_back(cluster, server.address)
    if not server.up and server.life == life:
        server.restart(cluster.new_id())


def share_name(faults: Faults) -> str:
    """The name of a server leads to all servers of its master in turn, as that of a headless service does. Often the
    connections to the server are closed at that moment, so that the name is asked."""
    cluster, rng = faults.cluster, faults.rng
    names, server = cluster.network.names, faults.server()
    if not names.addresses:
        return ""
    host, home = server.address.host, cluster.master_names[server.address]
    ips = [names.addresses[one.host] for one, name in cluster.master_names.items() if name == home]
    rng.shuffle(ips)
    names.shared[host] = tuple(ips)
    if rng.random() < 0.7:
        server.kill_clients(caller=None)
    return f"{host} resolves to {len(ips)} servers {faults.undo_later(end_sharing, cluster, host)}"
