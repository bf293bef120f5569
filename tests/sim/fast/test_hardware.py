"""A simulated server takes as long as its data and its disk require."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.sim.fast.bare import Caller, bare_servers, written
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.values import PeerLink, RunId
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.stock.state import Flavour

SLOW_FSYNC = Hardware(fsync_ms=1500)
LARGE = Hardware(data_bytes=6_000_000_000, disk_bytes_per_s=10_000_000)
TEN_MINUTES_MS = 600_000


def time_until(cluster: Cluster, holds: Callable[[], object], step_ms: int = 100) -> int:
    began_ms = cluster.world.now_ms
    while not holds():
        assert cluster.world.now_ms - began_ms < 4 * TEN_MINUTES_MS
        cluster.world.run_for(step_ms)
    return cluster.world.now_ms - began_ms


def test_a_promotion_succeeds_at_once_and_nothing_is_answered_for_two_fsyncs() -> None:
    cluster, _, replica = bare_servers(SLOW_FSYNC)
    leader, early = Caller(cluster, replica), Caller(cluster, replica)
    leader.send(fx.Promote(leader.link), fx.PollInfo(leader.link))
    late = Caller(cluster, replica)
    early.send(fx.SendPing(early.link))
    late.send(fx.SendPing(late.link))
    cluster.world.run_for(2900)
    assert replica.master is None
    assert replica.write() is None
    assert leader.heard == early.heard == late.heard == []
    assert not early.is_lost
    cluster.world.run_for(100)
    assert (len(leader.heard), len(early.heard), len(late.heard)) == (1, 0, 1)
    assert (early.is_lost, late.is_lost) == (True, False)
    assert replica.write() is not None


def test_a_command_that_waits_for_the_disk_runs_although_its_connection_is_closed() -> None:
    cluster, _, replica = bare_servers(SLOW_FSYNC)
    caller = Caller(cluster, replica)
    replica.rewrite_config()
    caller.send(fx.Promote(caller.link))
    cluster.network.close(caller.connection)
    cluster.world.run_for(2900)
    assert replica.master is not None
    cluster.world.run_for(200)
    assert replica.master is None


def test_a_replica_acknowledges_nothing_while_it_waits_for_its_disk() -> None:
    cluster, master, replica = bare_servers(SLOW_FSYNC)
    replica.rewrite_config()
    write = written(master)
    cluster.world.run_for(2900)
    assert write in master.unconfirmed
    assert master.info().heard_ago_ms[0] >= 2000
    cluster.world.run_for(1000)
    assert master.unconfirmed == []


def test_a_start_loads_for_ten_minutes_in_few_steps() -> None:
    cluster, master, _ = bare_servers(LARGE)
    master.kill()
    master.restart(cluster.new_id())
    steps = cluster.world.steps
    assert time_until(cluster, lambda: not master.loading) == TEN_MINUTES_MS
    assert cluster.world.steps - steps < 5 * TEN_MINUTES_MS // 1000


def test_an_empty_server_has_nothing_to_load() -> None:
    cluster, master, _ = bare_servers(LARGE)
    master.kill()
    master.restart(cluster.new_id(), empty=True)
    assert not master.loading


@pytest.mark.parametrize("is_killed", [False, True])
def test_a_shutdown_answers_nothing_until_the_dump_is_written(is_killed: bool) -> None:
    cluster, master, _ = bare_servers(LARGE)
    master.disk.period_ms = 10 * TEN_MINUTES_MS
    write, exits = written(master), []
    master.shut_down(lambda: exits.append(master.up))
    cluster.world.run_for(TEN_MINUTES_MS - 1)
    assert master.up
    assert not master.responds
    if is_killed:
        master.kill()
    cluster.world.run_for(1)
    assert exits == ([] if is_killed else [False])
    assert master.has_on_disk(write) != is_killed


def test_a_full_resync_transfers_and_loads_and_is_on_disk_only_after_the_rewrite() -> None:
    cluster, master, replica = bare_servers(LARGE, Persistence.AOF)
    replica.kill()
    write = written(master)
    replica.restart(cluster.new_id(), empty=True)
    phases: tuple[Callable[[], object], ...] = (
        lambda: replica.loading,
        lambda: replica.link_up,
        lambda: not replica.info().aof_rewriting,
    )
    for has_ended in phases:
        assert not replica.has_on_disk(write)
        assert time_until(cluster, has_ended, 1000) == pytest.approx(TEN_MINUTES_MS, abs=2000)
    assert replica.has_on_disk(write)


def test_a_power_failure_loses_the_writes_since_the_last_fsync_that_has_ended() -> None:
    cluster, master, _ = bare_servers(Hardware(fsync_ms=5000), Persistence.AOF)
    master.disk.period_ms = 1000
    early = written(master)
    cluster.world.run_for(11_000)
    late = written(master)
    cluster.world.run_for(4900)
    master.kill(with_host=True)
    assert (master.has_on_disk(early), master.has_on_disk(late)) == (True, False)


def test_a_sentinel_shares_the_disk_of_the_server_on_its_host() -> None:
    cluster, master, _ = bare_servers(SLOW_FSYNC)
    settings = simple_cluster(1).settings["mymaster"]
    hosts = {master.address.host: None, "10.0.0.2": Flavour.REDIS_7, "10.0.1.1": None}
    made = [cluster.add_sentinel(host, {"m": master.address}, settings, stock=kind) for host, kind in hosts.items()]
    assert [one.fsyncs_ms for one in made] == [3000, 4500, 0]


@pytest.mark.parametrize(("stock", "tilts"), [(None, False), (Flavour.VALKEY_9, True)])
def test_only_stock_enters_tilt_because_of_its_own_saves(stock: Flavour | None, tilts: bool) -> None:
    cluster = simple_cluster(1, stock=stock)
    for sentinel in cluster.sentinels.values():
        sentinel.hardware = SLOW_FSYNC
    cluster.world.run_for(20_000)
    assert any(isinstance(one.event, e.TiltEntered) for one in cluster.event_log) == tilts


def test_stock_fails_over_although_an_fsync_takes_longer_than_a_second() -> None:
    cluster = simple_cluster(1, stock=Flavour.REDIS_7, down_after_ms=5000)
    cluster.world.run_for(15_000)
    master, *replicas = cluster.servers.values()
    for server in replicas:
        server.hardware = SLOW_FSYNC
    writer = cluster.add_writer("mymaster", 100, "10.0.9.1")
    master.kill(with_host=True)
    assert 8000 <= time_until(cluster, lambda: writer.writes) <= 11_000


def test_the_vote_of_a_stock_sentinel_leaves_only_after_its_fsyncs() -> None:
    cluster = simple_cluster(1, stock=Flavour.VALKEY_9)
    cluster.world.run_for(5000)
    master, voter = next(iter(cluster.servers)), cluster.each_up()[0]
    voter.hardware = SLOW_FSYNC
    caller, peer = Caller(cluster, voter), PeerLink(RunId("a" * 40))
    caller.connection.link = peer
    cluster.world.run_for(10)
    caller.send(fx.AskPeer(peer, "mymaster", master, master.host, 1, peer.run_id))
    assert time_until(cluster, lambda: caller.heard) >= SLOW_FSYNC.config_rewrite_ms
    assert caller.heard[0].leader == peer.run_id
