"""Days on which only Redis Sentinel serves the client in the end, and which of them stop a release."""

import pytest
from attrs import evolve

from tests.sim.days.scripted import DEATH, a_day, fault, printed_status, sides
from tests.sim.days.test_days import delay_elections
from trio_sentinel.sim.days.day import Kind, Role
from trio_sentinel.sim.days.faults import named_master
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.days.verdict import SPLIT_BRAIN, Protection, judge, judge_day
from trio_sentinel.sim.search.triage import OUTAGE

pytestmark = pytest.mark.slow

PARTITION = fault(Kind.PARTITION, Role.MASTER, 1)
STRANDING = a_day(
    PARTITION, fault(Kind.POWER_FAILURE, Role.MASTER, 10, 5), fault(Kind.POWER_FAILURE, Role.REPLICA, 0, 5, replica=1)
)
"""The majority is off for a moment after its failover, so the client asks the sentinel in the minority."""


def test_the_configuration_of_a_sentinel_that_is_off_names_no_master() -> None:
    side = Side(a_day(PARTITION), "default")
    side.play(lambda side: side.is_settled)
    old, *_ = side.cluster.servers.values()
    minority, *majority = side.cluster.each_up()
    new = named_master(side.cluster)
    for sentinel in majority:
        sentinel.crash()
    assert named_master(side.cluster) is old is not new
    minority.crash()
    assert named_master(side.cluster) is new


def test_a_wait_is_excused_if_the_dead_host_would_have_the_only_copy_in_a_partition() -> None:
    verdict = judge_day(a_day(DEATH, fault(Kind.CRASH, Role.REPLICAS, 0, 1), persistence="none"), "default")
    assert (verdict.is_stock_writable, verdict.is_writable) == (True, False)
    assert (verdict.protection, verdict.group) == (Protection.SILENT_HOST, None)


def test_a_dead_host_is_no_excuse_if_a_replica_has_its_data(monkeypatch: pytest.MonkeyPatch) -> None:
    delay_elections(monkeypatch, 10**9)
    verdict = judge_day(a_day(DEATH, persistence="none"), "default")
    assert (verdict.is_finding, verdict.group) == (True, OUTAGE)


def test_a_client_in_a_minority_is_a_finding_but_no_outage_and_stock_has_the_same_limit() -> None:
    ours, stock = sides(STRANDING)
    assert ours.has_split_brain and stock.has_split_brain
    lucky = evolve(stock, is_writable=True)
    assert judge("default", ours, lucky).group == SPLIT_BRAIN


def test_a_partitioned_master_that_is_never_replaced_is_no_split_brain(monkeypatch: pytest.MonkeyPatch) -> None:
    delay_elections(monkeypatch, 10**9)
    assert not sides(a_day(PARTITION))[0].has_split_brain


def test_the_sentinel_that_strands_a_client_announces_its_minority() -> None:
    side = Side(STRANDING, "default")
    side.play(lambda side: side.quiet_ms > 20_000)
    assert side.has_split_brain
    assert "the others may have another master" in printed_status(side.cluster.each_up()[0])


def test_on_a_day_that_looks_the_same_to_the_minority_its_master_is_the_only_one() -> None:
    side = Side(a_day(evolve(DEATH, role=Role.REPLICAS), fault(Kind.CRASH, Role.MASTER, 10, 1)), "default")
    outcome = side.play(lambda side: side.quiet_ms > 20_000)
    assert (outcome.is_writable, outcome.faults_left) == (True, 0)
