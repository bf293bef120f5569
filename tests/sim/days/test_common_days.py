"""Pairs, caches and pools end no worse than with Redis Sentinel, and paired days notice if they do."""

import pytest
from attrs import evolve

from tests.sim.days.scripted import fault, verdict_on
from tests.tools.audit.own_days import ALL, BROKEN_LINK, DAYS, MASTER, REPLICA, REPLICAS, cache, day
from trio_sentinel.model.events import DataLossAssessed
from trio_sentinel.model.observe.probes import stranded_clients
from trio_sentinel.model.servers.data import positions, power_failures
from trio_sentinel.sim.days.day import Kind
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.days.verdict import Harm, judge_day

pytestmark = [pytest.mark.slow, pytest.mark.long]

BROKEN_THEN_REBOOT = day(BROKEN_LINK, fault(Kind.REBOOT, MASTER, 60, 35), replicas=1)
ROWS = {
    "pool": (DAYS["stranded clients"], (stranded_clients, "_refused_writes"), Harm.NO_MASTER),
    "stopped replica": (DAYS["late replica"], (positions, "missed_ms"), Harm.LOSS),
    "broken link": (BROKEN_THEN_REBOOT, (positions, "missed_ms"), Harm.LOSS),
    "cache": (DAYS["lost cache"], (power_failures, "is_wiped"), Harm.NO_MASTER),
}


@pytest.mark.parametrize("set_up", ["default", "available"])
@pytest.mark.parametrize("row", ROWS)
def test_a_common_day_is_no_worse_than_with_stock(row, set_up) -> None:
    verdict = verdict_on(ROWS[row][0].under(set_up), set_up)
    assert (verdict.is_writable, verdict.harms, verdict.broken) == (True, set(), None)


@pytest.mark.parametrize("row", ROWS)
def test_paired_days_find_an_injected_bug_with_all_random_numbers(row, monkeypatch) -> None:
    its_day, function, harm = ROWS[row]
    monkeypatch.setattr(*function, lambda *_: 0)
    assert harm in judge_day(its_day, "default").repeated


def test_a_master_whose_shutdown_writes_its_first_dump_is_not_given_up() -> None:
    unsaved = evolve(BROKEN_THEN_REBOOT.options, persistence=("rdb",), dump_ms=3_600_000)
    verdict = verdict_on(evolve(BROKEN_THEN_REBOOT, options=unsaved))
    assert (verdict.is_writable, verdict.lost_ms) == (True, 0)


def test_a_stale_replica_is_better_than_a_cache_that_has_exited() -> None:
    verdict = verdict_on(cache(BROKEN_LINK, fault(Kind.REBOOT, MASTER, 60, 35), replicas=1))
    assert verdict.saved_ms > 60_000
    assert verdict.is_faster


def test_a_replica_that_has_fallen_back_to_an_old_dump_waits_for_a_stalled_master() -> None:
    faults = fault(Kind.CRASH, REPLICA, 7, 2), fault(Kind.STALL, MASTER, 0, 15)
    assert verdict_on(day(*faults, replicas=1, persistence=("rdb",), dump_ms=60_000)).saved_ms > 10_000


@pytest.mark.parametrize("after_s", [5, 7, 9])
def test_a_clean_reboot_without_an_in_sync_replica_is_a_sign_of_data_loss(after_s) -> None:
    assert suspected_losses(fault(Kind.REBOOT, MASTER, 4, 60), "aof", fault(Kind.BROKEN_LINK, REPLICAS, after_s))


def suspected_losses(one, persistence, *before):
    side = Side(day(*before, one, persistence=(persistence,), dump_ms=60_000), "default")
    side.play(lambda side: side.quiet_ms > 30_000)
    losses = (one.event.loss for one in side.cluster.event_log if isinstance(one.event, DataLossAssessed))
    return [loss for loss in losses if loss.verdict != "none" and loss.suspected and not loss.pending]


@pytest.mark.parametrize("persistence", ["rdb", "aof"])
@pytest.mark.parametrize(("role", "length_s"), [(MASTER, 1), (MASTER, 20), (REPLICA, 20), (ALL, 3)])
def test_a_clean_reboot_is_no_sign_of_data_loss(role, length_s, persistence) -> None:
    assert suspected_losses(fault(Kind.REBOOT, role, 7, length_s), persistence) == []


@pytest.mark.parametrize(
    ("kind", "role", "persistence"),
    [(Kind.POWER_FAILURE, MASTER, "rdb"), (Kind.POWER_FAILURE, ALL, "aof"), (Kind.CRASH, ALL, "rdb")],
)
def test_a_power_failure_or_an_old_dump_is(kind, role, persistence) -> None:
    assert suspected_losses(fault(kind, role, 7, 20), persistence)
