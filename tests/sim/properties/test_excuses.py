"""A check is excused by what has really happened, and never by a sentinel's judgement alone."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from attrs import evolve
from msgspec.structs import replace

from tests.sim.properties.defects import DEFECTS
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import durable as detaching
from trio_sentinel.model.observe.history import lineage
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Channel, Hello
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import availability, detection, single_events
from trio_sentinel.sim.properties.broken import Broken, Judgements, judging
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


def test_writes_after_the_masters_last_reply_make_no_replica_stale() -> None:
    cluster = running(evolve(ALONE, replicas=1))
    (sentinel,), (master, replica) = cluster.sentinels.values(), cluster.servers.values()
    cluster.cut.update((master.address.host, one.address.host) for one in (sentinel, replica))
    replica.priority = 0  # which delays the failover
    cluster.world.every(1000, master.write)
    cluster.world.run_for(30_000)
    replica.priority = 100
    cluster.world.run_for(30_000)
    assert replica.master is None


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


@pytest.mark.long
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


@pytest.mark.parametrize("is_excused", [availability.may_be_migrating, recovery.has_no_candidate])
def test_monitoring_a_replica_is_no_excuse_while_it_leads_to_a_working_master(is_excused) -> None:
    cluster = Cluster(World(1))
    master = cluster.add_server("10.0.0.1")
    replica = cluster.add_server("10.0.0.2", master.address)
    cluster.add_sentinel("10.0.1.1", {NAME: replica.address}, MasterSettings(quorum=1)).freeze(None)
    cluster.world.run_for(3000)
    assert not is_excused(cluster, NAME)
    master.kill()
    cluster.world.run_for(3000)
    assert is_excused(cluster, NAME)


def test_a_server_that_is_saving_for_its_shutdown_counts_as_unreachable() -> None:
    cluster = running(evolve(ALONE, durable=1))
    master, stopping, _ = cluster.servers.values()
    master.kill()
    assert why_no_failover(cluster, NAME, cluster.each_up()) is None
    stopping.hardware = Hardware(data_bytes=10**9)
    stopping.shut_down()
    assert why_no_failover(cluster, NAME, cluster.each_up()) == "more than W servers are unreachable"


def test_a_late_hello_counts_as_excused_only_if_it_differs() -> None:
    (sentinel,) = running(ALONE).sentinels.values()
    state, (host, port) = sentinel.engine.state, sentinel.master(NAME).address
    sender = {"host": sentinel.address.host, "port": sentinel.address.port, "run_id": state.my_id, "current_epoch": 0}
    right = Hello(**sender, master=NAME, master_host=host, master_port=port, config_epoch=0)
    wrong = replace(right, master_port=port + 1)
    for hello in (right, wrong):
        with judging(judgements := Judgements()):
            single_events.told_in_hello(sentinel.name, state, hello, late=True)
        assert bool(judgements.abstained) is (hello is wrong)
    with pytest.raises(Broken, match="property 23"):
        single_events.told_in_hello(sentinel.name, state, wrong, late=False)


def test_an_accepted_connection_ends_only_the_refusals_before_it() -> None:
    cluster = Cluster(World(1), (10, 10))
    network, world, server = cluster.network, cluster.world, cluster.add_server("10.0.0.1")
    owner = SimpleNamespace(address=server.address._replace(host="10.0.1.1"), up=True, life=1, opened=lambda _: None)
    for is_overtaken in (False, True):
        network.accepts(owner.address.host, server, listens=False)
        connection = network.dial(owner, None, Channel.COMMAND, server.address)
        world.run_for(15)
        if is_overtaken:
            network.accepts(owner.address.host, server, listens=False)
        world.run_for(15)
        assert connection.open
        assert [one.since_ms for one in network.refusals.values()] == [connection.accepted_at_ms] * is_overtaken


@pytest.mark.parametrize("was_heard", [False, True])
def test_an_empty_replica_must_replace_a_silent_master_only_if_its_restart_was_seen(was_heard: bool) -> None:
    cluster = running(evolve(ALONE, replicas=1, write_ms=0, down_after_ms=5000))
    master, replica = cluster.servers.values()
    break_replication(replica)
    master.kill()
    cluster.world.run_for(100)
    master.restart(cluster.new_id(), empty=True)
    replica.data = replica.data._replace(keys=0)
    cluster.world.run_for(1500 if was_heard else 0)
    master.kill(with_host=True)
    assert bool(cluster.checker.availability.usable(NAME, cluster.each_up())) is was_heard
