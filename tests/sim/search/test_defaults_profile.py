"""The profile "defaults" is what ``init`` writes, and its faults have their effects."""

from __future__ import annotations

import tomllib

import msgspec
import pytest
from attrs import evolve

from trio_sentinel.model.servers.data import flushing as flushed_files
from trio_sentinel.model.settings import ExtraSettings
from trio_sentinel.provision import config_files, flushing, relays
from trio_sentinel.provision.inventory import read_inventory, simple_inventory
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.search.faults import hosts
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import build, run_options
from trio_sentinel.sim.search.soaks import FAST_SIMULATION
from trio_sentinel.sim.search.triage import OUTAGE, group_of

OPTIONS = evolve(draw(1, "defaults"), data_bytes=10**5, fsync_ms=1, lasting=0)


def after(fault: str) -> Cluster:
    cluster = build(OPTIONS)
    cluster.world.run_for(6000)
    assert FAULT_ACTIONS[fault](Faults(cluster, OPTIONS))
    cluster.world.run_for(100)
    return cluster


def test_the_sentinels_have_the_settings_that_init_writes() -> None:
    deployment = read_inventory(simple_inventory("mymaster", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]), "shop.toml")
    deployment = relays.settled(flushing.settled(deployment, {}), {})
    tables = tomllib.loads(config_files.sentinel_toml(deployment, deployment.groups[0], "10.0.0.1"))
    written, simulated = msgspec.convert(tables, ExtraSettings), build(OPTIONS).extras
    assert written.salvage and simulated.salvage
    assert written.confirmations("mymaster") == simulated.confirmations("mymaster")
    assert msgspec.structs.replace(written, salvage=simulated.salvage, durable=simulated.durable) == simulated
    assert OPTIONS.proven == tables["peers"]["require"]


def test_half_of_a_soak_has_it_and_the_other_seeds_keep_their_runs() -> None:
    drawn = map(FAST_SIMULATION.with_half_defaults().draw, range(4))
    assert list(drawn) == [draw(0, "defaults"), draw(1), draw(2, "defaults"), draw(3)]


def test_an_idle_client_writes_nothing_and_has_no_downtime() -> None:
    cluster = after("idle clients")
    writer = cluster.writers["mymaster"]
    before = len(writer.writes), writer.gap_ms
    cluster.world.run_for(2800)
    assert (len(writer.writes), writer.gap_ms) == before


def test_a_rebuilt_host_has_neither_data_nor_state() -> None:
    cluster = after("rebuilt host")
    (server,) = (one for one in cluster.servers.values() if not one.up)
    assert server.disk.file is None
    assert not cluster.sentinels[server.address.host].disk.masters[0].replicas


@pytest.mark.long
def test_a_needless_wait_for_a_dead_host_stops_a_release(monkeypatch: pytest.MonkeyPatch) -> None:
    def blackout(faults: Faults) -> str:
        master, *replicas = faults.cluster.servers.values()
        if not master.up:
            return ""
        hosts._power_off(faults, master, lambda: None)
        for replica in replicas:
            replica.kill()
            faults.restart_later(replica, 1000)
        return "the master's host stays dead"

    monkeypatch.setitem(FAULT_ACTIONS, "host death", blackout)
    options = evolve(OPTIONS, weights=(("host death", 1),), pause_ms=500, faults_ms=5000)
    assert run_options(options).broken is None
    monkeypatch.setattr(flushed_files, "has_flushed_file", lambda _: False)
    assert group_of(run_options(options)) == OUTAGE


@pytest.mark.long
@pytest.mark.parametrize("seed", range(1, 11))
def test_a_fixed_search_finds_nothing(seed: int) -> None:
    assert run_options(draw(seed, "defaults")).broken is None
