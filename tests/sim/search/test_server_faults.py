"""The faults that leave servers with different data do what their names say. No sentinel interferes here."""

from __future__ import annotations

import random
from collections import Counter

import pytest

from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.data import Write
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.faults.outsiders import OLD_SERVICE, begin_migration
from trio_sentinel.sim.search.options import SERVER_FAULTS, Options, draw, parse

SEEDS = range(6)


def after(fault: str, seed: int, length_ms: int) -> tuple[Cluster, list[Write]]:
    """Three servers some time after a fault, and the writes that the first one accepted before and after it."""
    cluster = simple_cluster(seed, sentinels=0)
    master, writes = next(iter(cluster.servers.values())), []

    def write() -> None:
        if master.life == 1 and (accepted := master.write()) is not None:
            writes.append(accepted)

    cluster.world.every(100, write)
    cluster.world.run_for(1050)
    faults = Faults(cluster, Options(seed=seed))
    faults.rng = random.Random(seed)
    assert FAULT_ACTIONS[fault](faults)
    cluster.world.run_for(length_ms)
    return cluster, writes


@pytest.mark.parametrize("seed", SEEDS)
def test_a_cold_start_restarts_every_server(seed: int) -> None:
    cluster, _ = after("cold start", seed, 40_000)
    assert [(server.up, server.life) for server in cluster.servers.values()] == 3 * [(True, 2)]


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("fault", ["restored backup", "master restarts with older data"])
def test_the_master_is_back_without_its_last_write(fault: str, seed: int) -> None:
    cluster, writes = after(fault, seed, 20_000)
    master = next(iter(cluster.servers.values()))
    assert master.writable
    assert not master.has(writes[-1])


@pytest.mark.parametrize("seed", SEEDS)
def test_a_replica_is_back_as_a_second_master(seed: int) -> None:
    cluster, writes = after("replica restarts as master", seed, 6000)
    assert sum(server.writable and server.has(writes[0]) for server in cluster.servers.values()) == 2


@pytest.mark.parametrize("seed", SEEDS)
def test_the_preferred_replica_lacks_a_write_of_the_other(seed: int) -> None:
    cluster, writes = after("preferred replica lags", seed, 5500)
    master, *replicas = cluster.servers.values()
    assert not master.up
    assert [one.has(writes[-1]) for one in sorted(replicas, key=lambda one: one.priority)] == [False, True]


def test_a_long_load_outlasts_ten_seconds() -> None:
    cluster, _ = after("long load", 1, 10_000)
    assert sum(server.starting for server in cluster.servers.values()) == 1


def test_a_migration_ends_with_the_data_of_a_service_that_is_not_ours() -> None:
    cluster = simple_cluster(1, sentinels=0)
    master, replica, _ = cluster.servers.values()
    begin_migration(cluster, master, 5000)
    old = cluster.outsiders[OLD_SERVICE]
    cluster.world.run_for(4900)
    assert (master.master, master.link_up, replica.replid) == (OLD_SERVICE, True, old.replid)
    cluster.world.run_for(1000)
    assert master.writable
    assert replica.has(old.last_write)
    with pytest.raises(Broken, match="property 37"):
        old.obey_replicaof(master.address)


def test_a_third_of_the_seeds_has_server_faults_only() -> None:
    assert Counter(draw(seed).profile for seed in range(600))["servers"] == pytest.approx(180, abs=30)
    forced = [draw(seed, "servers") for seed in range(100)]
    assert {name for options in forced for name, _ in options.weights} == SERVER_FAULTS.keys()
    assert parse('{"seed":1}').profile == "mixed"
