"""Pairs, caches and pools end no worse than with Redis Sentinel, and paired days notice if they do."""

import pytest
from attrs import evolve

from tests.sim.days.scripted import fault, sides, verdict_on
from tests.tools.audit.own_days import ALL, BROKEN_LINK, DAYS, MASTER, REPLICA, REPLICAS, cache, day
from trio_sentinel.model.events import DataLossAssessed, FailoverStarted
from trio_sentinel.model.observe.probes import stranded_clients
from trio_sentinel.model.servers import stock_attempts
from trio_sentinel.model.servers.data import positions, power_failures, waits
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Kind, Role
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.days.verdict import LOSSES, Harm, judge_day, judge_seed
from trio_sentinel.sim.fast import serve

pytestmark = [pytest.mark.slow, pytest.mark.long]

BROKEN_THEN_REBOOT = day(BROKEN_LINK, fault(Kind.REBOOT, MASTER, 60, 35), replicas=1)
SAVED_CACHE = day(
    fault(Kind.STOP, REPLICA, 1, 10, loses_files=True),
    fault(Kind.STOP, MASTER, 0, 40, saves=True),
    replicas=1,
    persistence=("none",),
)
OLD_MASTER_RETURNS = day(fault(Kind.STOP, MASTER, 1, 42), fault(Kind.REBOOT, MASTER, 30, 60), replicas=1)
LINK_RETURNS_LAST = day(
    fault(Kind.POWER_FAILURE, REPLICA, 1, 30, loading_ms=12_000),
    fault(Kind.POWER_FAILURE, Role.SENTINEL, 0, 30),
    fault(Kind.PARTITION, MASTER, 0, 90),
    replicas=1,
)
RETURNS_WITH_ITS_SENTINEL = day(
    fault(Kind.POWER_FAILURE, REPLICA, 1, 35, loading_ms=20_000),
    fault(Kind.STOP, MASTER, 20, 100),
    replicas=1,
    down_after_ms=30_000,
)
RETURNS_EMPTY_AT_THE_ATTEMPT = day(
    fault(Kind.POWER_FAILURE, REPLICA, 1, 115),
    fault(Kind.STOP, MASTER, 111, 36, saves=True),
    replicas=1,
    persistence=("none",),
)
RETURNS_EMPTY_AFTER_THE_ATTEMPT = day(
    fault(Kind.POWER_FAILURE, REPLICA, 1, 122),
    fault(Kind.STOP, MASTER, 111, 36, saves=True),
    replicas=1,
    persistence=("none",),
)
OLD_MASTER_RETURNS_EMPTY = day(
    fault(Kind.POWER_FAILURE, MASTER, 6, 47),
    fault(Kind.STOP, MASTER, 32, 100, saves=True),
    replicas=1,
    persistence=("none",),
)
ROWS = {
    "late vote of a cache": (RETURNS_EMPTY_AFTER_THE_ATTEMPT, (waits, "is_candidate_early"), Harm.LOSS),
    "new sentinel of a cache": (RETURNS_EMPTY_AT_THE_ATTEMPT, (waits, "is_candidate_early"), Harm.LOSS),
    "new sentinel": (RETURNS_WITH_ITS_SENTINEL, (waits, "is_candidate_early"), Harm.LOSS),
    "saved cache": (SAVED_CACHE, (waits, "earliest_promotion_ms"), Harm.LOSS),
    "old master": (OLD_MASTER_RETURNS, (waits, "earliest_promotion_ms"), Harm.LOSS),
    "link returns last": (LINK_RETURNS_LAST, (waits, "earliest_promotion_ms"), Harm.LOSS),
    "pool": (DAYS["stranded clients"], (stranded_clients, "_may_disconnect"), Harm.NO_MASTER),
    "stopped replica": (DAYS["no sooner with less data"], (waits, "earliest_promotion_ms"), Harm.LOSS),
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


@pytest.mark.parametrize("its_day", [SAVED_CACHE, OLD_MASTER_RETURNS])
def test_the_checker_finds_a_promotion_that_is_sooner_than_stocks(its_day, monkeypatch) -> None:
    monkeypatch.setattr(waits, "earliest_promotion_ms", lambda *_: 0)
    assert "property 49" in verdict_on(its_day).broken


def test_a_late_replica_is_promoted_when_stock_would_if_the_master_stays_away() -> None:
    verdict = verdict_on(day(fault(Kind.STOP, REPLICA, 1, 15), fault(Kind.DEATH, MASTER, 0), replicas=1))
    assert verdict.is_writable and verdict.stock_ms > 120_000
    assert not (verdict.is_slower or verdict.is_faster)


def test_the_attempt_of_a_sentinel_that_returns_late_begins_the_pause_again() -> None:
    faults = fault(Kind.POWER_FAILURE, REPLICA, 1, 48, loading_ms=25_000), fault(Kind.STOP, MASTER, 15, 140)
    verdict = verdict_on(day(*faults, replicas=1))
    assert (verdict.is_writable, verdict.harms, verdict.broken) == (True, set(), None)


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_sentinel_whose_return_completes_the_quorum_leads_the_first_attempt(has_bug, monkeypatch) -> None:
    if has_bug:
        monkeypatch.setattr(stock_attempts, "has_completed_quorum", lambda *_: False)
    faults = fault(Kind.PARTITION, MASTER, 1), fault(Kind.POWER_FAILURE, REPLICA, 0, 18)
    assert verdict_on(day(*faults, replicas=1)).is_slower is has_bug


def test_an_election_goes_on_although_a_slow_disk_silences_the_voter() -> None:
    verdict = verdict_on(day_of(9940990, "default"))
    assert verdict.is_writable and not verdict.is_slower


def test_a_master_whose_shutdown_writes_its_first_dump_is_not_given_up() -> None:
    unsaved = evolve(BROKEN_THEN_REBOOT.options, persistence=("rdb",), dump_ms=3_600_000)
    verdict = verdict_on(evolve(BROKEN_THEN_REBOOT, options=unsaved))
    assert (verdict.is_writable, verdict.lost_ms) == (True, 0)


def test_a_stale_replica_replaces_a_cache_that_has_returned_empty() -> None:
    verdict = verdict_on(cache(BROKEN_LINK, fault(Kind.REBOOT, MASTER, 60, 35), replicas=1))
    assert verdict.saved_ms > 60_000
    assert not verdict.is_slower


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


@pytest.mark.parametrize("seed", [9990286, 9990383])
def test_sentinels_with_very_slow_disks_replace_the_master_after_a_blackout(seed) -> None:
    assert verdict_on(day_of(seed, "available"), "available").is_writable


def test_candidates_take_turns_after_a_wait(monkeypatch) -> None:
    """In the first election after the blackout, they have not yet measured how long a save takes."""
    epochs, hear = [], Side._hear

    def note(side, sentinel, event) -> None:
        hear(side, sentinel, event)
        if side.set_up and isinstance(event, FailoverStarted):
            epochs.append(event.epoch)

    monkeypatch.setattr(Side, "_hear", note)
    verdict_on(day_of(9990286, "available"), "available")
    assert [one for one in epochs if one > 1] == [2]


@pytest.mark.parametrize("fsync_ms", [2500, 4000])
@pytest.mark.parametrize("replica", [0, 1])
def test_a_candidate_with_a_fast_disk_waits_for_a_voter_with_a_slow_one(replica, fsync_ms) -> None:
    """The voter is marked as down while it saves, and the quorum lapses. Neither may delay the next election."""
    blackout = fault(Kind.POWER_FAILURE, ALL, 3, 10, stays_off=MASTER)
    slow = fault(Kind.SLOW_DISK, REPLICA, 0, fsync_ms=fsync_ms, replica=replica)
    verdict = verdict_on(day(blackout, slow, down_after_ms=1000, shares_disk=True))
    assert verdict.is_writable and verdict.ours_ms < 2 * 60_000  # stock's pause


@pytest.mark.parametrize("seed", [1, 2])
def test_a_returned_sentinel_does_not_complete_the_quorum_again_when_another_one_leaves(seed) -> None:
    faults = (
        fault(Kind.POWER_FAILURE, REPLICA, 1, 54, loading_ms=20_000),
        fault(Kind.STOP, MASTER, 24, 75, saves=True),
        fault(Kind.PARTITION, Role.SENTINEL, 45, 20),
    )
    verdict = verdict_on(evolve(day(*faults, replicas=1, down_after_ms=30_000, seed=seed), is_exact=True))
    assert verdict.is_writable and verdict.lost_ms == 0


@pytest.mark.parametrize("has_bug", [False, True])
def test_no_retry_promotes_a_replica_that_stock_has_just_found_too_old(has_bug, monkeypatch) -> None:
    if has_bug:
        monkeypatch.setattr(waits, "_may_be_too_old", lambda *_: False)
    assert (verdict_on(day_of(10011034, "default")).lost_ms > 5000) is has_bug


@pytest.mark.parametrize("set_up", ["default", "available"])
def test_an_empty_old_master_does_not_replace_a_cache_that_was_saved(set_up) -> None:
    verdict = verdict_on(OLD_MASTER_RETURNS_EMPTY.under(set_up), set_up)
    assert (verdict.is_writable, verdict.harms, verdict.broken) == (True, set(), None)


def test_a_sentinel_that_missed_a_failover_does_not_take_the_new_master_for_wiped() -> None:
    """That cache is only partitioned, and the only other server is empty."""
    ours, stock = sides(day_of(10011159, "default"))
    assert ours.is_writable and stock.gone_at_ms and not ours.gone_at_ms


def test_replicas_whose_links_led_to_the_masters_earlier_process_wait_for_stocks_next_attempt() -> None:
    """The master has returned during an election, accepted writes, and died before they reconnected."""
    verdict = verdict_on(evolve(day_of(10030865, "available"), variant=2), "available")
    assert (verdict.is_writable, verdict.broken) == (True, None)
    assert verdict.ours_ms > 2 * 50_000


@pytest.mark.parametrize("seed", [10010100, 10011377, 10011736])
def test_a_stopping_master_does_not_hand_over_to_a_replica_behind_a_firewall(seed) -> None:
    verdict = verdict_on(day_of(seed, "available"), "available")
    assert (verdict.is_writable, verdict.harms, verdict.broken) == (True, set(), None)


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_stopping_master_accepts_no_writes_that_only_it_would_have(has_bug, monkeypatch) -> None:
    """Its replicas have just begun a long resynchronisation."""
    if has_bug:
        monkeypatch.setattr(serve, "has_only_copy", lambda _: False)
    assert (verdict_on(day_of(9970812, "available"), "available").lost_ms > 5000) is has_bug


def known_bug(seed, set_up, reason):
    return pytest.param(seed, set_up, marks=pytest.mark.xfail(reason=reason, strict=True, raises=AssertionError))


@pytest.mark.parametrize(
    ("seed", "set_up"),
    [
        known_bug(10049329, "default", "a replica that accepts no new connections replaces a restarted master"),
        known_bug(10049418, "default", "a master is kept behind a forgetful firewall, and fails before it replicates"),
        pytest.param(10049232, "available", id="a partitioned master is stopped cleanly, and replaced"),
    ],
)
def test_a_drawn_day_loses_no_more_than_with_stock_and_reports_the_truth(seed, set_up) -> None:
    [verdict] = judge_seed([set_up], seed)
    assert (verdict.repeated & LOSSES, verdict.broken) == (set(), None)
