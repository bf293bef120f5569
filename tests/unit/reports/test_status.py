"""The status document against what then happens, in simulated deployments."""

from __future__ import annotations

import pytest

from tests.unit.model.given import given
from trio_sentinel.model.inputs import ConfigSaveFailed
from trio_sentinel.model.observations import Stranger
from trio_sentinel.model.values import Address
from trio_sentinel.reports.status import MasterReport, report_of_master, strangers_of
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster

MASTER = Address("10.0.0.1", 6379)


def told(cluster: Cluster) -> list[MasterReport]:
    """What each running sentinel says of the master now."""
    engines = [sentinel.engine for sentinel in cluster.each_up()]
    now_ms = cluster.world.now_ms
    return [
        report_of_master(engine.state, engine.observations, engine.state.masters["mymaster"], now_ms)
        for engine in engines
    ]


def test_the_failover_that_was_foretold_happens() -> None:
    cluster = simple_cluster(1, down_after_ms=2000)
    list(cluster.servers.values())[-1].priority = 10  # equal replicas differ by the hellos between two INFOs
    cluster.world.run_for(10_000)
    before = told(cluster)
    assert [report.failover.possible for report in before] == [True] * 3
    (successor,) = {report.failover.successor for report in before}
    cluster.kill_server(cluster.servers[MASTER])
    cluster.world.run_for(10_000)
    assert {report.address for report in told(cluster)} == {successor}


@pytest.mark.long
def test_the_reasons_can_be_asked_for_at_every_moment_of_a_failover() -> None:
    cluster = simple_cluster(3, down_after_ms=2000)
    seen: set[str] = set()

    def ask(times: int, every_ms: int) -> None:
        for _ in range(times):
            cluster.world.run_for(every_ms)
            for report in told(cluster):
                awaited = report.failover.awaits
                seen.update(reason.code for reason in (*report.failover.reasons, *([awaited] if awaited else ())))

    ask(100, 100)
    cluster.kill_server(cluster.servers[MASTER])
    ask(500, 5)
    ask(100, 100)
    assert {"voted-for-another", "awaits-votes"} <= seen


def test_who_has_proven_itself_is_no_stranger_any_more() -> None:
    observations = given().engine.observations
    run_id, peer = next(iter(observations.peers.items()))
    observations.strangers[run_id] = Stranger(run_id, peer.address, "mymaster")
    assert [one.id for one in strangers_of(observations)] == [run_id]
    peer.proven = True
    assert strangers_of(observations) == ()


def test_a_dead_replica_makes_a_master_degraded_although_a_failover_would_work() -> None:
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(10_000)
    assert [report.degraded for report in told(cluster)] == [False] * 3
    cluster.kill_server(cluster.servers[Address("10.0.0.2", 6379)])
    cluster.world.run_for(10_000)
    assert [(report.degraded, report.failover.possible) for report in told(cluster)] == [(True, True)] * 3


def test_a_sentinel_with_a_full_disk_foretells_the_failover_that_the_others_carry_out() -> None:
    cluster = simple_cluster(1, down_after_ms=2000)
    [*cluster.servers.values()][-1].priority = 1  # otherwise a hello in flight can decide
    cluster.world.run_for(10_000)
    full = cluster.each_up()[0]
    full.disk_fails = True
    full.feed(ConfigSaveFailed(0, "No space left on device"))
    report = told(cluster)[0]
    assert (report.failover.possible, report.failover.led_elsewhere, report.failover.reasons) == (True, True, ())
    assert [reason.code for reason in report.problems] == ["disk", "no-spare-sentinel"]
    cluster.kill_server(cluster.servers[MASTER])
    cluster.world.run_for(10_000)
    assert {report.address for report in told(cluster)} == {report.failover.successor}


def test_a_master_is_down_since_its_last_good_answer() -> None:
    cluster = simple_cluster(1, down_after_ms=2000, replicas=0)
    cluster.world.run_for(10_000)
    cluster.kill_server(cluster.servers[MASTER])
    cluster.world.run_for(5000)
    for report in told(cluster):
        assert report.down_ms is not None
        assert 4000 <= report.down_ms < 6000
