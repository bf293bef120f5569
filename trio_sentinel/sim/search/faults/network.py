"""Faults of the network and of DNS."""

from __future__ import annotations

from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import SERVER_PORT, FakeServer
from trio_sentinel.sim.fast.name_service import SOON_MS
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.repair import correct_name

ZONE_WRITE_MS = 100
"""How often a client in a partitioned zone writes."""


def cut(faults: Faults, *, both_ways: bool) -> str:
    """Packets from one host do not reach another."""
    one, other = faults.rng.sample(faults.hosts(), 2)
    pairs = {(one, other), (other, one)} if both_ways else {(one, other)}
    return f"{one} to {other} {cut_pairs(faults, pairs)}"


def cut_pairs(faults: Faults, pairs: set[tuple[str, str]]) -> str:
    """Packets of these pairs of hosts do not arrive."""
    for pair in sorted(pairs):
        for host in pair:
            _touch(faults, host)
    faults.cluster.network.cut |= pairs
    return faults.undo_later(faults.cluster.network.cut.difference_update, pairs)


def _touch(faults: Faults, host: str) -> None:
    """Note that a fault concerns the server at `host`, so that its failover is not counted as a false one."""
    server = faults.cluster.servers.get(Address(host, SERVER_PORT))
    if server is not None:
        server.touched_at_ms = faults.world.now_ms


def isolate(faults: Faults) -> str:
    """One host reaches no other, or is reached by none, or both."""
    hosts = faults.hosts()
    alone = faults.rng.choice(hosts)
    way = faults.rng.choice(("both", "both", "out", "in"))
    pairs: set[tuple[str, str]] = set()
    for other in [*hosts, *(writer.host for writer in faults.cluster.writers.values())]:
        if other != alone and way != "in":
            pairs.add((alone, other))
        if other != alone and way != "out":
            pairs.add((other, alone))
    blocked = {"both": "all", "out": "outgoing", "in": "incoming"}[way]
    return f"{alone} drops {blocked} traffic {cut_pairs(faults, pairs)}"


def partition(faults: Faults) -> str:
    """Two groups of hosts do not reach each other."""
    hosts = [*faults.hosts(), *(writer.host for writer in faults.cluster.writers.values())]
    left = [host for host in hosts if faults.rng.random() < 0.5]
    right = [host for host in hosts if host not in left]
    pairs = {(one, other) for one in left for other in right} | {(one, other) for one in right for other in left}
    return f"{', '.join(left) or 'no host'} from the others {cut_pairs(faults, pairs)}"


def cut_off_zone(faults: Faults) -> str:
    """A zone with a master, half of its replicas and few sentinels is partitioned for minutes. Clients in it go on
    writing. Often the new master dies soon after the zone is back."""
    cluster, name = faults.cluster, faults.master_name()
    servers = [server for address, server in cluster.servers.items() if cluster.master_names[address] == name]
    master = next((server for server in servers if server.up and server.master is None), None)
    if master is None or faults.is_zone_out:
        return ""
    replicas = [server for server in servers if server is not master]
    sentinels = list(cluster.sentinels)
    inside = {master.address.host, *(one.address.host for one in replicas[: max(1, len(replicas) // 2)])}
    inside |= set(faults.rng.sample(sentinels, faults.rng.randint(0, (len(sentinels) - 1) // 2)))
    outside = {*faults.hosts(), *(writer.host for writer in cluster.writers.values())} - inside
    pairs = {pair for one in inside for other in outside for pair in ((one, other), (other, one))}
    length_ms = faults.rng.randint(30_000, 150_000)
    faults.is_zone_out = True
    cluster.network.cut |= pairs
    _write_inside(faults, master)
    for host in sorted(inside):
        _touch(faults, host)
    faults.world.after(length_ms, _zone_returns, faults, pairs, name, faults.rng.choice((None, 500, 5000)))
    return f"{', '.join(sorted(inside))} for {length_ms} ms"


def _write_inside(faults: Faults, master: FakeServer) -> None:
    """These clients reach no other master, and their writes count for no other client."""
    if faults.is_zone_out and not faults.cluster.is_repaired:
        master.write()
        faults.world.after(ZONE_WRITE_MS, _write_inside, faults, master)


def _zone_returns(faults: Faults, pairs: set[tuple[str, str]], name: str, dies_after_ms: int | None) -> None:
    faults.cluster.network.cut -= pairs
    faults.is_zone_out = False
    if dies_after_ms is not None:
        faults.world.after(dies_after_ms, _master_dies, faults, name)


def _master_dies(faults: Faults, name: str) -> None:
    named = {sentinel.engine.state.masters[name].current_address for sentinel in faults.cluster.each_up()}
    server = faults.cluster.servers.get(min(named)) if len(named) == 1 else None
    if server is not None and server.up and not faults.cluster.is_repaired:
        faults.cluster.note(f"the master of {name} dies: {server.address}")
        server.kill(with_host=True)


def slow_link(faults: Faults) -> str:
    """Packets from one host to another take longer."""
    one, other = faults.rng.sample(faults.hosts(), 2)
    delay_ms = faults.length_ms()
    slow = faults.cluster.network.slow
    slow[one, other] = delay_ms
    return f"{one} to {other} by {delay_ms} ms {faults.undo_later(slow.pop, (one, other), None)}"


def lossy_link(faults: Faults) -> str:
    """Some or most packets from one host to another are lost, and sent again later."""
    one, other = faults.rng.sample(faults.hosts(), 2)
    part = faults.rng.choice((0.05, 0.3, 0.7))
    lossy = faults.cluster.network.lossy
    lossy[one, other] = part
    return f"{part:.0%} packet loss from {one} to {other} {faults.undo_later(lossy.pop, (one, other), None)}"


def hang_attempts(faults: Faults) -> str:
    """A firewall forgets its connections to a host and drops the packets of new ones, for one sentinel or for all.
    An attempt of a stock sentinel that began during the fault hangs also after its end."""
    sentinels = list(faults.cluster.sentinels)
    there = faults.rng.choice(faults.hosts())
    sources = sentinels if faults.rng.random() < 0.5 else [faults.rng.choice(sentinels)]
    pairs = {(here, there) for here in sources if here != there}
    _touch(faults, there)
    faults.cluster.network.hanging |= pairs
    for here, _ in sorted(pairs):
        faults.cluster.network.disconnect(here, there)
    length_ms = faults.rng.choice((3000, 18_000, 30_000))
    faults.world.after(length_ms, faults.cluster.network.hanging.difference_update, pairs)
    return f"{', '.join(sorted(here for here, _ in pairs))} to {there} for {length_ms} ms" if pairs else ""


def refuse_connections(faults: Faults) -> str:
    """A firewall refuses new connections to a server, for one sentinel or for all. Often it ends the old ones, too."""
    server = faults.server()
    there, sentinels = server.address.host, list(faults.cluster.sentinels)
    sources = sentinels if faults.rng.random() < 0.3 else [faults.rng.choice(sentinels)]
    pairs, network = {(here, there) for here in sources}, faults.cluster.network
    _touch(faults, there)
    network.rejecting |= pairs
    ends_old = faults.rng.random() < 0.7
    for here in sources if ends_old else ():
        network.disconnect(here, there)
    what = f"{', '.join(sources)} to {there}" + (", existing connections reset," if ends_old else "")
    return f"{what} {faults.undo_later(network.rejecting.difference_update, pairs)}"


def fill_listen_queue(faults: Faults) -> str:
    """A server accepts no new connections, because too many wait already. Linux drops what it would have to refuse."""
    server = faults.server()
    there, network = server.address.host, faults.cluster.network
    _touch(faults, there)
    network.full.add(there)
    for sentinel in faults.cluster.sentinels.values():
        if faults.rng.random() < 0.5:
            network.disconnect(sentinel.address.host, there)
    return f"{there} {faults.undo_later(network.full.discard, there)}"


# ---------------------------------------------------------------- names


def slow_names(faults: Faults) -> str:
    """DNS answers late."""
    names = faults.cluster.network.names
    names.delay_ms = low, high = faults.rng.choice(((50, 300), (500, 3000), (3000, 9000)))
    return f"DNS lookups take {low} to {high} ms, {faults.undo_later(setattr, names, 'delay_ms', SOON_MS)}"


def fail_names(faults: Faults) -> str:
    """DNS has no answer for one name, or for all."""
    names = faults.cluster.network.names
    known = list(names.addresses)
    failing = set(known if faults.rng.random() < 0.3 else faults.rng.sample(known, min(1, len(known))))
    names.failing |= failing
    ends = faults.undo_later(names.failing.difference_update, failing)
    return f"{', '.join(sorted(failing))} {ends}" if failing else ""


def wrong_name(faults: Faults) -> str:
    """A name resolves to another server, or to an unused address. Often its server restarts at that moment, so that
    sentinels connect again."""
    names = faults.cluster.network.names
    if not names.addresses:
        return ""
    host, ip = faults.rng.choice(list(names.addresses)), faults.rng.choice(["10.250.0.1", *names.places])
    names.wrong[host] = ip
    server = faults.cluster.servers[Address(host, SERVER_PORT)]
    if server.up and faults.rng.random() < 0.7:
        server.kill()
        faults.restart_later(server, faults.rng.randrange(1, 400))
    return f"{host} resolves to {ip} {faults.undo_later(correct_name, faults.cluster, host)}"
