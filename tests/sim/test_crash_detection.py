"""What looks like the end of a master's process for a moment, or for one sentinel, leads to no failover."""

from __future__ import annotations

import random

import pytest

from trio_sentinel.model.events import FailoverStarted, WentDown
from trio_sentinel.model.servers import crash
from trio_sentinel.model.settings import Detect, ExtraSettings, MasterSettings
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.sim.fast.world import World

CRASH_AFTER_MS = 250
IN_A_RUN = 100


def quick_restart(cluster: Cluster, master: FakeServer, rng: random.Random) -> None:
    """A supervisor starts the process again within the time."""
    master.kill()
    cluster.world.after(rng.randrange(1, CRASH_AFTER_MS), master.restart, cluster.new_id())


def refused_to_one(cluster: Cluster, master: FakeServer, rng: random.Random) -> None:
    """A firewall ends the connections of one sentinel and refuses new ones."""
    network, here, there = cluster.network, rng.choice([*cluster.sentinels]), master.address.host
    network.rejecting.add((here, there))
    network.disconnect(here, there)
    cluster.world.after(rng.randrange(1, 3000), network.rejecting.clear)


def full_listen_queue(cluster: Cluster, master: FakeServer, rng: random.Random) -> None:
    """All sentinels must connect anew, and the server accepts nobody."""
    network, there = cluster.network, master.address.host
    network.full.add(there)
    for here in cluster.sentinels:
        network.disconnect(here, there)
    cluster.world.after(rng.randrange(1, 3000), network.full.clear)


KINDS = (quick_restart, quick_restart, refused_to_one, full_listen_queue)


def failovers(seed: int) -> tuple[int, int]:
    """How many there are in a run with many such incidents, and how often a sentinel alone found the master down."""
    cluster, rng = Cluster(World(seed)), random.Random(f"incidents {seed}")
    cluster.extras = ExtraSettings(detect=Detect(crash_after=CRASH_AFTER_MS / 1000))
    master = cluster.add_server("10.0.0.1")
    for host in ("10.0.0.2", "10.0.0.3"):
        cluster.add_server(host, master.address)
    for host in ("10.0.1.1", "10.0.1.2", "10.0.1.3"):
        cluster.add_sentinel(host, {"mymaster": master.address}, MasterSettings(quorum=2))
    for _ in range(IN_A_RUN):
        cluster.world.run_for(rng.randrange(4000, 6000))
        rng.choice(KINDS)(cluster, master, rng)
    cluster.world.run_for(5000)
    kinds = [type(one.event) for one in cluster.event_log]
    return kinds.count(FailoverStarted), kinds.count(WentDown)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 10))])
@pytest.mark.long
def test_a_master_that_is_back_soon_or_refused_to_few_is_not_replaced(seed: int) -> None:
    assert failovers(seed) == (0, 0)


def test_without_the_rule_for_it_there_are_failovers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A planted mistake: who is refused once takes the process for gone."""
    monkeypatch.setattr(crash, "is_certain", lambda s, observed: observed.refused_since_ms is not None)
    with pytest.raises(Exception, match="property 43"):
        failovers(0)
