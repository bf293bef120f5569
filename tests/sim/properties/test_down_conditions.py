"""Property 26 accepts each condition for `+sdown` that it lists, and nothing else."""

from __future__ import annotations

import pytest

from tests.sim.properties.defects import DEFECTS
from trio_sentinel.model.events import WentDown
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.properties import detection
from trio_sentinel.sim.properties.broken import Broken

SENTINEL = "10.0.1.1"


def deployment(down_after_ms: int, *, named: bool = False) -> tuple[Cluster, FakeServer, FakeServer]:
    """A master with writes, a replica, and a sentinel that has no quorum."""
    cluster, hosts = Cluster(World(0)), ("one.example", "two.example") if named else ("10.0.0.1", "10.0.0.2")
    for number, host in enumerate(hosts if named else (), 1):
        cluster.network.names.add(host, f"10.0.0.{number}")
    master = cluster.add_server(hosts[0])
    replica = cluster.add_server(hosts[1], master.address)
    cluster.add_sentinel(SENTINEL, {"mymaster": master.address}, MasterSettings(quorum=2, down_after_ms=down_after_ms))
    master.write()
    cluster.world.run_for(3000)
    return cluster, master, replica


def causes(cluster: Cluster) -> str:
    return "; ".join(one.event.why for one in cluster.event_log if isinstance(one.event, WentDown))


def test_a_loading_master_that_dies_again_may_be_marked_as_loading() -> None:
    cluster, master, _ = deployment(4000)
    master.kill()
    master.restart(cluster.new_id(), loading_ms=20_000)
    cluster.world.run_for(2500)
    master.kill()
    cluster.world.run_for(2000)
    assert "still loading" in causes(cluster)


def test_a_restarted_master_that_freezes_may_be_marked_as_restarted() -> None:
    cluster, master, replica = deployment(5000)
    replica.frozen = True
    master.kill()
    master.restart(cluster.new_id(), empty=True)
    while (seen := cluster.sentinels[SENTINEL].master("mymaster")) and seen.run_id != master.run_id:
        cluster.world.run_for(10)
    master.frozen = True
    cluster.world.run_for(1500)
    replica.thaw()
    cluster.world.run_for(400)
    assert "it restarted" in causes(cluster)


def test_a_young_master_that_changed_its_role_unseen_is_not_marked_as_restarted() -> None:
    cluster, master, replica = deployment(5000)
    cluster.sentinels[SENTINEL].crash()
    replica.follow(None)
    master.follow(replica.address)
    cluster.world.run_for(2000)
    master.follow(None)
    for _ in range(100):
        replica.write()
    cluster.sentinels[SENTINEL].start()
    cluster.world.run_for(2000)
    assert master.life == 1
    assert not causes(cluster)


def test_a_replica_whose_name_leads_elsewhere_may_be_down_whatever_is_observed_later() -> None:
    """The check runs after the whole input, which may include a switch that resets the observations."""
    cluster, _, replica = deployment(5000, named=True)
    sentinel = cluster.sentinels[SENTINEL]
    replayed, state = cluster.checker.replays[sentinel], sentinel.engine.state
    subject = state.subject_of_replica(state.masters["mymaster"], replica.address)
    down = WentDown(subject=subject, address=replica.address, run_id=None, at_ms=sentinel.clock_ms())
    with pytest.raises(Broken, match="after a PONG"):
        detection.RULES[WentDown](cluster.checker.history, sentinel, replayed, down)
    cluster.network.names.places["10.0.0.2"] = "foreign.example"
    detection.RULES[WentDown](cluster.checker.history, sentinel, replayed, down)


def test_a_restart_is_no_excuse_for_a_wrong_claim_of_silence(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, master, _ = deployment(5000)
    master.shut_down()
    master.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert not causes(cluster)
    DEFECTS["down too early"].plant(monkeypatch)
    cluster.cut.add((SENTINEL, master.address.host))
    with pytest.raises(Broken, match="property 26"):
        cluster.world.run_for(5000)


def test_a_replica_of_the_new_master_is_not_down_after_a_late_switch() -> None:
    """A restarted sentinel has missed the failover, and takes the replica for a foreign one until it hears of that."""
    cluster = simple_cluster(1, down_after_ms=1000)
    master, *replicas = cluster.servers.values()
    late, *peers = cluster.sentinels.values()
    master.write()
    cluster.world.run_for(70_000)
    late.crash()
    master.kill()
    cluster.world.run_for(5000)
    (replica,) = (one for one in replicas if one.master is not None)
    replica.stream.former = None  # as after a full resynchronisation
    cluster.network.slow[late.name, replica.master.host] = 20  # so that the replica answers first
    for peer in peers:
        peer.freeze(None)
    late.start()
    cluster.world.run_for(200)
    for peer in peers:
        peer.thaw()
    cluster.world.run_for(5000)
