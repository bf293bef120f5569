"""Paired days: what is a finding, what excuses a wait, and how the time without writes is counted."""

from __future__ import annotations

import re

import pytest
from attrs import evolve

from tests.sim.days.scripted import CRASH, DEATH, a_day, sides, stock_side, verdict_on
from tests.tools.figures.programs import DURABLE_DAYS, PAIRED_DAYS
from trio_sentinel.model.decide import election
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.sim.cli.command import main
from trio_sentinel.sim.cli.seeds import FOUND
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Fault, Kind, Role, draw_day
from trio_sentinel.sim.days.faults import ACTIONS
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.days.verdict import Protection, judge, judge_seed
from trio_sentinel.sim.fast.hardware import Hardware

pytestmark = pytest.mark.slow


def delay_elections(patch: pytest.MonkeyPatch, delay_ms: int) -> None:
    due_ms = election.election_due_ms

    def planted(s: Situation, master: Master) -> int | None:
        at_ms = due_ms(s, master)
        return None if at_ms is None else max(at_ms, (master.o_down_since_ms or 0) + delay_ms)

    patch.setattr(election, "election_due_ms", planted)


# ---------------------------------------------------------------- the verdict


def test_both_sides_replace_a_dead_master_in_about_the_same_time() -> None:
    verdict = verdict_on(a_day(DEATH))
    assert 3000 <= verdict.ours_ms < 6000
    assert 3000 <= verdict.stock_ms < 6000
    assert (verdict.is_finding, verdict.is_slower, verdict.broken) == (False, False, None)


def test_a_failover_that_never_comes_is_a_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    delay_elections(monkeypatch, 10**9)
    verdict = verdict_on(a_day(DEATH))
    assert verdict.is_finding
    assert verdict.faults == "host death (the master)"
    assert str(verdict.broken).startswith("property 35")


def test_a_late_failover_is_only_slower(monkeypatch: pytest.MonkeyPatch) -> None:
    delay_elections(monkeypatch, 10_000)
    verdict = verdict_on(a_day(DEATH))
    assert (verdict.is_slower, verdict.is_finding, verdict.protection) == (True, False, None)


def test_a_day_that_stock_does_not_survive_is_not_judged() -> None:
    verdict = verdict_on(a_day(DEATH, Fault(kind=Kind.DEATH, role=Role.REPLICA)))
    assert not (verdict.is_stock_writable or verdict.is_writable or verdict.is_finding or verdict.is_slower)


def test_a_wait_is_excused_if_it_keeps_a_dataset_that_stock_erases() -> None:
    ours, stock = sides(a_day(CRASH, persistence="none"))
    waiting = evolve(ours, is_writable=False)
    assert judge("default", waiting, stock).protection is Protection.DATASET
    assert not judge("default", waiting, stock).is_finding
    assert judge("default", evolve(waiting, kept_at_ms=()), stock).is_finding


def test_the_last_second_before_a_power_failure_is_no_excuse() -> None:
    day = a_day(Fault(kind=Kind.POWER_FAILURE, role=Role.ALL, after_ms=3100, length_ms=1000))
    ours, stock = sides(evolve(day, hardware=Hardware(fsync_ms=700)))
    assert stock.lost_at_ms
    assert judge("default", evolve(ours, is_writable=False, kept_at_ms=stock.lost_at_ms), stock).is_finding


def test_the_fence_is_an_excuse_only_if_no_replica_follows_stock_either() -> None:
    ours, stock = sides(a_day(Fault(kind=Kind.DEATH, role=Role.REPLICAS, after_ms=100)), "durable")
    assert (stock.is_writable, ours.is_writable) == (True, False)
    assert judge("durable", evolve(ours, awaits_confirmed=False), stock).protection is Protection.FENCE
    assert judge("durable", evolve(ours, awaits_confirmed=False), evolve(stock, replicas=1)).is_finding


def test_a_confirmed_write_is_an_excuse_only_in_durable_mode_and_if_no_reachable_server_has_it() -> None:
    ours, stock = sides(a_day(DEATH), "durable")
    assert judge("durable", evolve(ours, is_writable=False), stock).is_finding
    day = a_day(evolve(DEATH, role=Role.ALL))
    assert judge("durable", sides(day, "durable")[0], stock).protection is Protection.CONFIRMED
    assert judge("default", sides(day)[0], stock).is_finding


def test_a_wait_that_ends_is_excused_only_while_stock_has_no_replica_either() -> None:
    ours, stock = sides(a_day(evolve(CRASH, role=Role.REPLICAS, length_ms=15_000)), "durable")
    verdict = judge("durable", ours, stock)
    assert (verdict.is_slower, verdict.is_finding, verdict.protection) == (True, False, Protection.FENCE)
    assert judge("durable", ours, evolve(stock, confirmed_at_ms=stock.served_at_ms)).protection is None


# ---------------------------------------------------------------- a fair comparison


def test_writes_that_a_replaced_master_accepts_in_vain_are_time_without_writes() -> None:
    for side in sides(a_day(Fault(kind=Kind.PARTITION, role=Role.MASTER, after_ms=100))):
        ((begin_ms, end_ms),) = side.outages(side.ended_at_ms)
        assert side.report.lost >= 5
        assert end_ms - begin_ms >= 3000


@pytest.mark.long
def test_a_fault_waits_until_there_is_a_master_to_hit() -> None:
    for side in sides(a_day(DEATH, DEATH, hosts=5)):
        first, second = (text for _, text in side.report.notes)
        assert first != second


def test_a_day_is_not_judged_if_stock_was_spared_a_fault() -> None:
    ours, stock = sides(a_day(DEATH))
    assert not judge("default", evolve(ours, is_writable=False), evolve(stock, faults_left=1)).is_finding


def test_a_day_outlasts_a_long_load() -> None:
    day = a_day(evolve(CRASH, role=Role.ALL), data_bytes=6_000_000_000)
    stock = stock_side(day, "default")
    assert stock.is_writable
    assert sum(end - begin for begin, end in stock.outages(stock.ended_at_ms)) > day.hardware.load_ms > 90_000


@pytest.mark.long
def test_a_verdict_does_not_depend_on_the_other_set_ups() -> None:
    assert judge_seed(("durable", "default", "serve"), 12)[2:] == judge_seed(("serve",), 12)


def test_every_kind_of_fault_is_drawn_and_has_an_action() -> None:
    drawn = {fault.kind for seed in range(200) for fault in day_of(seed, "default").faults}
    assert drawn | {Kind.REWRITE} == set(Kind) == set(ACTIONS)


@pytest.mark.long
@pytest.mark.parametrize("seed", [4, 5, 12])
def test_nothing_happens_after_a_side_has_ended_early(seed: int) -> None:
    day = draw_day(seed)
    for set_up, early in zip(("default", None), sides(day), strict=True):
        whole = Side(day, set_up).play(lambda _: False)
        assert whole.ended_at_ms > early.ended_at_ms or not early.is_writable
        assert whole.outages(whole.ended_at_ms) == early.outages(whole.ended_at_ms)


# ---------------------------------------------------------------- the command


@pytest.mark.long
def test_a_small_search_finds_nothing_and_has_the_figures_of_the_manual(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--paired-days", "default", "serve", "--seeds", "4..9", "--jobs", "1"]) == 0
    _, *set_ups = capsys.readouterr().out.split("== Set-up ")
    assert len(set_ups) == 2
    for output in set_ups:
        assert all(re.search(pattern, output) for pattern in (*PAIRED_DAYS.values(), *DURABLE_DAYS.values()))
        assert re.search(r"after an outage +[1-6] ", output)


@pytest.mark.long
def test_a_search_names_the_day_of_an_injected_bug_and_that_day_shows_both_sides(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    delay_elections(monkeypatch, 10**9)
    for module in ("days.verdict", "cli.days"):
        monkeypatch.setattr(f"trio_sentinel.sim.{module}.day_of", lambda *_: a_day(DEATH))
    assert main(["--paired-days", "default", "--seeds", "1", "--jobs", "1"]) == FOUND
    assert "host death (the master): seed 1" in capsys.readouterr().out
    assert main(["--paired-days", "default", "--seed", "1"]) == FOUND
    stock, ours = capsys.readouterr().out.split("== With trio-sentinel")
    assert "SWITCHES" in stock
    assert "SWITCHES" not in ours
    assert "only Redis Sentinel is writable again" in ours
