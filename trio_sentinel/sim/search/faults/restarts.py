"""Faults after which the servers have different data, and the wrong choice of a master loses writes."""

from __future__ import annotations

from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.fast.node import Copy
from trio_sentinel.sim.fast.persistence import Dump
from trio_sentinel.sim.search.faults.context import Faults

PREFERRED = 10
"""A ``replica-priority`` that is better than the default."""


def cold_start(faults: Faults) -> str:
    """All servers stop, cleanly and in any order or by a power failure, with or without the sentinels. They come back
    in any order, a master often some seconds after the others."""
    cluster, rng = faults.cluster, faults.rng
    servers = [server for server in cluster.servers.values() if server.up]
    if not servers:
        return ""
    power, with_sentinels = rng.random() < 0.5, rng.random() < 0.5
    stopping_ms = 0 if power else rng.choice((0, 1000, 4000))
    off_ms, spread_ms = stopping_ms + rng.choice((500, 3000, 10_000)), rng.choice((0, 500, 3000))
    late_ms = rng.choice((0, 2000, 2000, 5000, 15_000))
    for server in servers:
        stop_ms, start_ms = rng.randint(0, stopping_ms), off_ms + rng.randint(0, spread_ms)
        start_ms += late_ms if server.master is None else 0
        loading_ms = rng.choice((0, 0, 500, 3000))
        faults.world.after(stop_ms, _stop_server, faults, server, power, start_ms - stop_ms, loading_ms)
    for sentinel in cluster.each_up() if with_sentinels else ():
        faults.world.after(rng.randint(0, stopping_ms), _stop_sentinel, cluster, sentinel, power)
        faults.world.after(off_ms + rng.randint(0, spread_ms), sentinel.start)
    how, who = "power failure" if power else "shutdown", "servers and sentinels" if with_sentinels else "servers"
    return f"{how} of all {who}, back after {off_ms} to {off_ms + spread_ms} ms, masters {late_ms} ms later"


def _stop_server(faults: Faults, server: FakeServer, power: bool, length_ms: int, loading_ms: int) -> None:
    if faults.cluster.is_repaired or not server.up:
        return
    if power:
        server.kill(with_host=True)
    else:
        server.shut_down()
    faults.restart_later(server, length_ms, loading_ms=loading_ms)


def _stop_sentinel(cluster: Cluster, sentinel: SimSentinel, power: bool) -> None:
    if not cluster.is_repaired:
        sentinel.crash(with_host=power)


def restore_backup(faults: Faults) -> str:
    """A backup is taken from any server. Later an operator stops the master, replaces its file with the backup and
    starts it, without a word to the sentinels."""
    source = faults.server()
    age_ms, length_ms = faults.rng.choice((1000, 4000, 12_000)), faults.rng.choice((100, 1000, 5000))
    name = faults.cluster.master_names[source.address]
    faults.world.after(age_ms, _restore, faults, name, source.copy().dump, length_ms)
    return f"{source.address} is backed up; its master is restored from that in {age_ms} ms"


def _restore(faults: Faults, name: str, backup: Dump, length_ms: int) -> None:
    cluster = faults.cluster
    servers = (cluster.servers[address] for address, home in cluster.master_names.items() if home == name)
    master = next((server for server in servers if server.runs and server.master is None), None)
    if master is None or cluster.is_repaired:
        return
    cluster.note(f"restore: {master.address} stops for {length_ms} ms, and starts with the backup")
    master.shut_down()
    master.put_back(Copy(None, backup))
    faults.restart_later(master, length_ms)


def restart_as_master(faults: Faults) -> str:
    """A replica restarts, and its configuration file has no ``replicaof``."""
    server, length_ms = faults.replica(), faults.rng.choice((50, 500, 5000))
    if faults.rng.random() < 0.5:
        server.shut_down()
    else:
        server.kill()
    server.configured_master = None
    faults.restart_later(server, length_ms)
    return f"{server.address} after {length_ms} ms"


def restart_with_older_data(faults: Faults) -> str:
    """A master crashes, and is back with an older file or none before a sentinel can mark it as down."""
    server, length_ms = faults.master(), faults.rng.randrange(5, 250)
    unsaved = faults.rng.choice((0, 1, 5, 50))
    server.kill()
    faults.restart_later(server, length_ms, unsaved=unsaved, empty=not unsaved)
    return f"{server.address} after {length_ms} ms, " + (f"without up to {unsaved} writes" if unsaved else "empty")


def load_for_long(faults: Faults) -> str:
    """A server crashes, is restarted immediately, and needs up to two minutes to load its file."""
    server, loading_ms = faults.server(), faults.rng.choice((15_000, 40_000, 120_000))
    server.kill()
    faults.restart_later(server, faults.rng.randrange(5, 400), loading_ms=loading_ms)
    return f"{server.address} restarts and loads for {loading_ms} ms"


def lag_preferred_replica(faults: Faults) -> str:
    """The replica with the best priority receives nothing for a while, and then its master dies."""
    replica = faults.replica()
    master = None if replica.master is None else faults.cluster.servers.get(replica.master)
    if master is None or not master.up:
        return ""
    lag_ms, length_ms = faults.rng.choice((600, 2000, 5000)), faults.rng.choice((5000, 20_000, 40_000))
    replica.priority = PREFERRED
    hosts = master.address.host, replica.address.host
    faults.cluster.cut.add(hosts)
    faults.world.after(lag_ms, _end_lag, faults, master, hosts, length_ms)
    return f"{replica.address} has priority {PREFERRED} and lags; {master.address} dies in {lag_ms} ms"


def _end_lag(faults: Faults, master: FakeServer, hosts: tuple[str, str], length_ms: int) -> None:
    if master.up and not faults.cluster.is_repaired:
        master.kill()
        faults.restart_later(master, length_ms)
    faults.cluster.cut.discard(hosts)
