"""The profile "init": its settings, its faults, the servers under `serve`, and its verdicts."""

from __future__ import annotations

import random
import re
from datetime import UTC, datetime

import pytest
from attrs import evolve

from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.provision import config_files, flushing, vault
from trio_sentinel.provision.deployment import CRASH_AFTER_S
from trio_sentinel.provision.inventory import read_inventory, simple_inventory
from trio_sentinel.serve.rules import AwaitMajority
from trio_sentinel.sim.cli.command import _parsed
from trio_sentinel.sim.cli.losses import show_losses
from trio_sentinel.sim.cli.screen import open_screen
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.fast import serve
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.against_stock import pair
from trio_sentinel.sim.search.durability import judge_writes
from trio_sentinel.sim.search.faults import hosts
from trio_sentinel.sim.search.faults.context import Faults
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.full_runs import draw_full
from trio_sentinel.sim.search.loss_totals import LossTotals
from trio_sentinel.sim.search.options import APPENDFSYNC, HOST_FAULTS, draw, draw_without_serve, parse
from trio_sentinel.sim.search.report import NO_MASTER, Report, fill
from trio_sentinel.sim.search.runs import build, run_options

OPTIONS = evolve(draw(1, "init"), lasting=0)


@pytest.fixture
def cluster() -> Cluster:
    running = build(OPTIONS)
    running.world.run_for(6550)
    return running


def test_the_settings_are_those_that_init_writes() -> None:
    deployment = read_inventory(simple_inventory("shop", ["10.0.0.1", "10.0.0.2", "10.0.0.3"]), "shop.toml")
    (group,) = flushing.settled(deployment, {}).groups
    (master,) = group.masters
    assert (OPTIONS.sentinels, OPTIONS.replicas + 1) == (len(group.hosts), len(master.servers))
    assert (OPTIONS.quorum, OPTIONS.durable) == (group.quorum, master.durable)
    assert (OPTIONS.down_after_ms, OPTIONS.failover_timeout_ms) == (
        master.down_after_ms,
        config_files.FAILOVER_TIMEOUT_MS,
    )
    assert OPTIONS.crash_after_ms == 1000 * CRASH_AFTER_S
    secrets = vault.new_vault(now := datetime.now(UTC))
    vault.update(secrets, deployment, now, rotate=(), retire=False, renew=False)
    server = dict(re.findall(r"(?m)^([a-z-]+) (.*)$", config_files.server_conf(master, "10.0.0.1", secrets)))
    assert (server["appendonly"], OPTIONS.persistence) == ("yes", ("aof",))
    assert OPTIONS.dump_ms == APPENDFSYNC[server.get("appendfsync", "everysec")]
    assert OPTIONS.sync_delay_ms == 1000 * int(server.get("repl-diskless-sync-delay", 5))
    assert OPTIONS.repl_timeout_ms == 1000 * int(server.get("repl-timeout", 60))


@pytest.mark.long
def test_the_available_set_up_differs_only_in_durability_and_its_days_have_the_same_settings() -> None:
    options, of_day = draw(1, "available"), day_of(1, "available").options_of("available")
    assert options == evolve(draw(1, "init"), profile="available", durable=0, dump_ms=1000)
    assert of_day.dump_ms == 1000
    for name in ("is_recommended", "durable", "crash_after_ms", "persistence", "sync_delay_ms", "failover_timeout_ms"):
        assert getattr(of_day, name) == getattr(options, name)
    assert run_options(options).broken is None


def test_only_this_profile_has_serve_and_host_faults() -> None:
    for seed in range(50):
        options = draw(seed, "init")
        assert parse(options.text) == options
        assert not dict(options.weights).keys().isdisjoint(HOST_FAULTS)
        for other in (draw_without_serve(seed), draw(seed, "durable"), draw_full(seed), *pair(draw(seed))):
            assert not other.serve
            assert dict(other.weights).keys().isdisjoint(HOST_FAULTS)


@pytest.mark.long
def test_a_tenth_of_the_seeds_picks_it_and_the_others_keep_their_runs() -> None:
    picked = [seed for seed in range(500) if draw(seed) != draw_without_serve(seed)]
    assert len(picked) == pytest.approx(50, abs=15)
    assert all(draw(seed) == draw(seed, "init") for seed in picked)


@pytest.mark.parametrize("option", ["--full", "--against-stock"])
def test_it_needs_the_fast_simulation_and_our_sentinels(option: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        _parsed(["--profile", "init", option])
    assert f"argument {option}: not allowed with --profile init" in capsys.readouterr().err


def test_a_server_waits_for_a_majority_of_the_sentinels(cluster: Cluster) -> None:
    master, replica, _ = cluster.servers.values()
    _, second, third = cluster.sentinels.values()
    second.crash()
    third.crash()
    replica.kill()
    replica.restart(cluster.new_id())
    cluster.world.run_for(3000)
    assert not replica.up
    second.start()
    cluster.world.run_for(500)
    assert (replica.up, replica.master) == (True, master.address)


def test_a_master_starts_detached(cluster: Cluster) -> None:
    master, *replicas = cluster.servers.values()
    for server in (*replicas, master):
        server.kill(with_host=True)
    master.restart(cluster.new_id())
    cluster.world.run_for(serve.LAUNCH_MS + 1)
    assert (master.up, master.master) == (True, detach_address.mark(0))


def strike(cluster: Cluster, fault: str, count: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A fault on the first `count` hosts, which stay off until the repair."""
    monkeypatch.setattr(hosts, "_chosen", lambda _: [*cluster.servers.values()][:count])
    faults = Faults(cluster, evolve(OPTIONS, lasting=1))
    faults.rng = random.Random(1)
    assert FAULT_ACTIONS[fault](faults)


def test_a_power_failure_stops_both_processes_and_cuts_the_files(monkeypatch) -> None:
    cluster = build(evolve(OPTIONS, dump_ms=1000))
    cluster.world.run_for(6550)
    strike(cluster, "power failure", 3, monkeypatch)
    cluster.world.run_for(10_000)
    assert not any(one.up or one.host_up for one in (*cluster.servers.values(), *cluster.sentinels.values()))
    writes = cluster.writers["mymaster"].writes
    assert all(one.has_on_disk(writes[-12]) for one in cluster.servers.values())
    assert not all(one.has_on_disk(writes[-1]) for one in cluster.servers.values())


def test_a_master_switches_over_before_its_host_shuts_down(cluster: Cluster, monkeypatch) -> None:
    strike(cluster, "reboot", 1, monkeypatch)
    cluster.world.run_for(8000)
    assert [one.up for one in cluster.sentinels.values()] == [False, True, True]
    (master,) = (one for one in cluster.servers.values() if one.accepts_writes)
    assert all(map(master.has, cluster.writers["mymaster"].writes))
    assert cluster.writers["mymaster"].gap_ms < OPTIONS.down_after_ms


def summary(report: Report, capsys: pytest.CaptureFixture[str]) -> str:
    totals = LossTotals()
    totals.add(report)
    with open_screen(plain=True) as screen:
        show_losses({"init": totals}, screen)
    return " ".join(capsys.readouterr().out.split())


def test_an_overwritten_write_is_a_finding_even_after_a_power_failure(cluster: Cluster, capsys) -> None:
    master, lagging, complete = cluster.servers.values()
    for sentinel in cluster.sentinels.values():
        sentinel.freeze(None)
    cluster.cut.add((master.address.host, lagging.address.host))
    for _ in range(3):
        write = master.write()
        cluster.world.run_for(10)
        cluster.network.meter.acknowledged(write)
    master.kill(with_host=True)
    lagging.obey_replicaof(None)
    complete.obey_replicaof(lagging.address)
    cluster.world.run_for(8000)
    with pytest.raises(Broken, match="property 46: 3 confirmed"):
        judge_writes(cluster, recovered=False)
    fill(report := Report(options=OPTIONS), cluster)
    assert "while a reachable server had them: 1 run (100.0%)" in summary(report, capsys)


def test_a_run_without_a_master_is_a_finding_and_loses_nothing(monkeypatch, capsys) -> None:
    monkeypatch.setattr(serve, "next_step", lambda *_, **__: AwaitMajority(agreeing=0, needed=2))
    monkeypatch.setattr(hosts, "_chosen", lambda faults: [*faults.cluster.servers.values()])
    monkeypatch.setattr("trio_sentinel.sim.search.recovery.recovery_limit_ms", lambda _: 3000)
    report = run_options(evolve(OPTIONS, weights=(("power failure", 1),), pause_ms=300, faults_ms=2000, quiet_ms=0))
    assert (report.broken, report.overwritten) == (f"property 35: {NO_MASTER}", [])
    assert report.downtime_ms > 3000
    assert "although all servers are back: 1 run (100.0%)" in summary(report, capsys)
