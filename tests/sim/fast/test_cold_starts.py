"""Everything was off and starts again, in a random order: all machines after a power cut, or all containers at once."""

from __future__ import annotations

import random
from statistics import median

import pytest

from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.recovery import what_is_wrong
from trio_sentinel.sim.search.runs import build

pytestmark = pytest.mark.slow

STARTS = 200
FAILOVER_TIMEOUT_MS = 20_000
SPREAD_MS = 30_000
"""The last process starts this long after the first one."""
NAMES_AFTER_MS = 20_000
"""When the name service answers."""
LIMIT_MS = 60_000
"""From the last start until everything is in order."""
STEP_MS = 250


def switched_off(seed: int) -> Cluster:
    """Three sentinels, a master and two replicas; all are off. In half of the deployments the first master had failed
    before: its data still say that it is the master. In a third of them servers have host names."""
    cluster = build(
        Options(seed=seed, failover_timeout_ms=FAILOVER_TIMEOUT_MS, write_ms=0, save_ms=(1, 20), named=seed % 3 == 2)
    )
    cluster.world.run_for(15_000)
    if seed % 2:
        master = next(server for server in cluster.servers.values() if server.master is None)
        cluster.kill_server(master)
        cluster.world.run_for(30_000)
    for sentinel in cluster.each_up():
        sentinel.crash()
    for server in cluster.servers.values():
        if server.up:
            cluster.kill_server(server)
    cluster.world.run_for(60_000)
    return cluster


def move_all(cluster: Cluster) -> None:
    """Every server gets another address, as containers do, and the name service does not answer yet."""
    names = cluster.network.names
    hosts = list(names.addresses)
    names.places.clear()
    for number, host in enumerate(hosts, 1):
        names.add(host, f"10.77.0.{number}")
    names.failing.update(hosts)
    cluster.world.after(NAMES_AFTER_MS, names.heal)


def start_all(cluster: Cluster, rng: random.Random) -> None:
    """Start every process at a random time, and wait for the last one."""
    move_all(cluster)
    for sentinel in cluster.sentinels.values():
        cluster.world.after(rng.randrange(SPREAD_MS), sentinel.start)
    for server in cluster.servers.values():
        cluster.world.after(rng.randrange(SPREAD_MS), cluster.restart_server, server)
    cluster.world.run_for(SPREAD_MS)


def is_in_order(cluster: Cluster) -> bool:
    """One master, two replicas that follow it, and sentinels that all know each other and both replicas."""
    masters = [master for s in cluster.sentinels.values() for master in s.engine.state.masters.values()]
    complete = all(len(master.peers) == 2 and len(master.replicas) == 2 for master in masters)
    return complete and what_is_wrong(cluster) is None


@pytest.mark.long
def test_two_hundred_cold_starts_end_in_order_without_an_operator() -> None:
    took_ms = []
    for seed in range(STARTS):
        cluster = switched_off(seed)
        start_all(cluster, random.Random(seed))
        began_ms = cluster.world.now_ms
        while not is_in_order(cluster):
            cluster.world.run_for(STEP_MS)
            waited_ms = cluster.world.now_ms - began_ms
            assert waited_ms <= LIMIT_MS, f"seed {seed}: {what_is_wrong(cluster) or 'somebody is not known'}"
        took_ms.append(cluster.world.now_ms - began_ms)
        cluster.world.run_for(5_000)
        assert is_in_order(cluster), f"seed {seed}: it does not stay in order"
    print(f"in order after {median(took_ms) / 1000:.1f} s (median), {max(took_ms) / 1000:.1f} s at most")
