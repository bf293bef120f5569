"""A check is excused by what has really happened, and never by a sentinel's judgement alone."""

from __future__ import annotations

import pytest
from attrs import evolve
from msgspec.structs import replace

from tests.sim.properties.defects import DEFECTS
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import durable as detaching
from trio_sentinel.model.observe.history import lineage
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import availability, detection
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.properties.durable import why_no_failover
from trio_sentinel.sim.search import recovery
from trio_sentinel.sim.search.faults import orders
from trio_sentinel.sim.search.faults.outsiders import foreign_server
from trio_sentinel.sim.search.options import Options, draw
from trio_sentinel.sim.search.runs import build

NAME = "mymaster"
ALONE = Options(seed=1, sentinels=1, quorum=1)


def running(options: Options) -> Cluster:
    cluster = build(options)
    cluster.world.run_for(6500)
    return cluster


def mark_as_down(cluster: Cluster, server: FakeServer, why: str = "") -> None:
    (sentinel,) = cluster.sentinels.values()
    subject = sentinel.engine.state.subject_of_master(sentinel.master(NAME))
    down = e.WentDown(subject=subject, address=server.address, run_id=None, at_ms=sentinel.clock_ms(), why=why)
    detection.RULES[e.WentDown](cluster.checker.history, sentinel, cluster.checker.replays[sentinel], down)


def test_a_healthy_replica_that_is_taken_for_a_foreign_one_is_a_finding() -> None:
    cluster = running(ALONE)
    (sentinel,), (_, replica, _) = cluster.sentinels.values(), cluster.servers.values()
    sentinel.engine.observations.servers[NAME, replica.address].foreign_reason = "a wrong judgement"
    with pytest.raises(Broken, match="property 26"):
        mark_as_down(cluster, replica)


def test_a_replica_with_other_data_may_be_down_in_the_turn_that_switches_to_it() -> None:
    cluster = running(ALONE)
    (sentinel,), (_, replica, _) = cluster.sentinels.values(), cluster.servers.values()
    replica.follow(None)
    with pytest.raises(Broken, match="property 26"):
        mark_as_down(cluster, replica)
    switched = replace(sentinel.master(NAME), address=replica.address)
    sentinel.master = lambda _: switched
    mark_as_down(cluster, replica)


def test_another_server_at_the_masters_address_may_be_marked_as_restarted() -> None:
    cluster = running(ALONE)
    master, *_ = cluster.servers.values()
    with pytest.raises(Broken, match="property 26"):
        mark_as_down(cluster, master, "it restarted")
    master.kill()
    cluster.tenants[master.address] = foreign_server(cluster, master.address, 5)
    mark_as_down(cluster, master, "it restarted")


def test_a_drained_replica_may_be_promoted_if_the_other_lacks_only_a_marker() -> None:
    cluster = running(evolve(draw(1, "init"), write_ms=0))
    (sentinel, *_), (_, drained, other) = cluster.sentinels.values(), cluster.servers.values()
    orders.order(sentinel, Drain(host=drained.address.host), 60_000)
    cluster.world.run_for(100)
    state = sentinel.engine.state
    subject = state.subject_of_replica(state.masters[NAME], drained.address)
    selected = e.ReplicaSelected(subject=subject, address=drained.address, not_chosen=(), at_ms=sentinel.clock_ms())
    other.stream.promote()  # so that offsets cannot be compared
    with pytest.raises(Broken, match="property 41"):
        cluster.checker.orders.check(sentinel, state, None, selected)
    drained.write_marker(1)
    cluster.checker.orders.check(sentinel, state, None, selected)


def break_replication(replica: FakeServer) -> None:
    replica.has_wrong_password = True
    replica.lose_link()


def test_a_replica_that_has_missed_no_write_is_not_stale_to_a_restarted_sentinel() -> None:
    cluster = running(evolve(ALONE, durable=1, write_ms=5000))
    (sentinel,), (master, *replicas) = cluster.sentinels.values(), cluster.servers.values()
    sentinel.crash()
    master.kill()
    cluster.world.run_for(400_000)
    sentinel.start()
    cluster.world.run_for(30_000)
    assert any(one.master is None for one in replicas)


def test_a_restart_of_the_master_that_loses_nothing_does_not_excuse_a_stale_replica(monkeypatch) -> None:
    DEFECTS["a replica that was cut off for too long is promoted"].plant(monkeypatch)
    cluster = running(evolve(ALONE, replicas=1))
    master, replica = cluster.servers.values()
    master.shut_down()
    master.restart(cluster.new_id())
    cluster.world.run_for(15_000)
    break_replication(replica)
    cluster.world.run_for(30_000)
    master.frozen = True
    with pytest.raises(Broken, match="property 16"):
        cluster.world.run_for(30_000)


def recover_while_masters_are_foreign(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    def judge(s, master, observed, reading) -> str:
        return "" if observed.is_configured_master or reading.master_host else "a master"

    monkeypatch.setattr(lineage, "judge", judge)
    for length_ms in recovery.await_recovery(cluster, ALONE):
        cluster.world.run_for(length_ms)


def test_a_replaced_master_that_is_left_alone_is_a_finding(monkeypatch) -> None:
    cluster = running(evolve(ALONE, write_ms=2000))
    master, *_ = cluster.servers.values()
    master.kill()
    cluster.world.run_for(10_000)
    master.restart(cluster.new_id())
    with pytest.raises(Broken, match="property 31"):
        recover_while_masters_are_foreign(cluster, monkeypatch)


def test_a_replica_that_became_a_master_excuses_only_itself(monkeypatch) -> None:
    cluster = running(evolve(ALONE, write_ms=2000))
    _, stray, other = cluster.servers.values()
    stray.follow(None)
    recover_while_masters_are_foreign(cluster, monkeypatch)
    break_replication(other)
    with pytest.raises(Broken, match="property 31"):
        recover_while_masters_are_foreign(cluster, monkeypatch)


def test_availability_is_judged_in_the_durable_set_up(monkeypatch) -> None:
    cluster = running(evolve(draw(1, "init"), write_ms=2000))
    cluster.checker.availability.begin()
    monkeypatch.setattr(detaching, "_detach", lambda *_: ())
    next(iter(cluster.servers.values())).kill(with_host=True)
    with pytest.raises(Broken, match="property 35"):
        cluster.world.run_for(60_000)


def test_a_master_whose_fence_stays_closed_is_not_available(monkeypatch) -> None:
    cluster = running(evolve(draw(1, "init"), write_ms=2000))
    cluster.checker.availability.begin()
    monkeypatch.setattr(FakeServer, "good_replicas", lambda _: 0)
    with pytest.raises(Broken, match="property 35"):
        cluster.world.run_for(60_000)


@pytest.mark.parametrize(("dump_ms", "empty", "may_wait"), [(0, False, False), (0, True, True), (1000, False, True)])
def test_a_dead_replica_is_not_awaited_next_to_the_masters_flushed_file(dump_ms, empty, may_wait) -> None:
    cluster = running(evolve(draw(1, "init"), dump_ms=dump_ms))
    master, dead, _ = cluster.servers.values()
    dead.kill(with_host=True)
    master.kill(with_host=True)
    FakeServer.restart(master, cluster.new_id(), empty=empty)
    assert (why_no_failover(cluster, NAME, cluster.each_up()) is not None) is may_wait


@pytest.mark.parametrize("is_failing_over", [False, True])
def test_a_restart_of_all_servers_from_dumps_is_an_excuse_only_during_a_failover(is_failing_over: bool) -> None:
    cluster = running(evolve(ALONE, durable=1))
    master, promoted, _ = cluster.servers.values()
    if is_failing_over:
        promoted.obey_replicaof(None)
        promoted.configured_master = master.address
    for server in cluster.servers.values():
        server.kill()
        server.restart(cluster.new_id())
    assert (why_no_failover(cluster, NAME, cluster.each_up()) is not None) is is_failing_over


@pytest.mark.parametrize("has_new_file", [False, True])
def test_a_replication_loop_is_a_migration_only_to_sentinels_with_new_files(has_new_file: bool) -> None:
    cluster = Cluster(World(1))
    master = cluster.add_server("10.0.0.1")
    replica = cluster.add_server("10.0.0.2", master.address)
    cluster.add_sentinel("10.0.1.1", {NAME: master.address}, MasterSettings(quorum=1))
    if not has_new_file:
        cluster.world.run_for(3000)
    break_replication(replica)
    master.follow(replica.address)
    cluster.world.run_for(3000)
    assert availability.may_be_migrating(cluster, NAME) is has_new_file
