"""The meter in whole runs: the budget of avoidable loss, runs with findings, and the comparison with stock."""

from __future__ import annotations

import re

import pytest

from trio_sentinel.sim.cli.command import main
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.sim.search import runs
from trio_sentinel.sim.search.against_stock import Comparison, pair, run_pair
from trio_sentinel.sim.search.options import Options, draw
from trio_sentinel.sim.search.report import Report, past_findings
from trio_sentinel.sim.search.soaks import FAST_SIMULATION, soak

BUDGET_SEEDS = range(1, 61)
BUDGET_RUNS = 23
"""In how many of these runs with server faults a loss may be avoidable. Lower it when the rules get better."""
RESTARTS = Options(seed=1, weights=(("server loses data", 1),), pause_ms=2000, faults_ms=20_000, stable_ms=2000)
"""Masters restart without their data, and their replicas copy them at once."""


@pytest.mark.slow
@pytest.mark.long
def test_avoidable_loss_stays_within_its_budget() -> None:
    totals = soak(BUDGET_SEEDS, simulation=FAST_SIMULATION.with_profile("servers"), on_report=lambda *_: None)
    measured = totals.losses["servers"]
    assert (measured.runs, measured.cut_short_seeds) == (len(BUDGET_SEEDS), [])
    assert sum(measured.writes_by_class.values()) == totals.lost
    assert len(measured.avoidable_seeds) <= BUDGET_RUNS, measured.seeds_by_cause


@pytest.mark.long
def test_a_broken_property_does_not_change_the_measurement(monkeypatch: pytest.MonkeyPatch) -> None:
    populate, without = runs.populate, runs.run_options(RESTARTS)

    def with_findings(cluster: Cluster, options: Options) -> None:
        populate(cluster, options)
        cluster.world.after(100, require, False, 7, "the first")
        cluster.world.after(200, require, False, 8, "the second")

    monkeypatch.setattr(runs, "populate", with_findings)
    with past_findings():
        report = runs.run_options(RESTARTS)
    assert (report.broken, report.broken_at_ms, report.cut_short) == ("property 7: the first", 100, False)
    assert (report.losses, report.event_hash) == (without.losses, without.event_hash)
    stopped = runs.run_options(RESTARTS)
    assert (stopped.virtual_ms, stopped.cut_short) == (100, True)


def test_both_sides_get_the_same_faults_at_the_same_times() -> None:
    def faults(report: Report) -> list[tuple[int, str]]:
        return [(at_ms, text.partition(":")[0]) for at_ms, text in report.notes if text[0].isdigit()]

    ours, stock = map(runs.run_options, pair(RESTARTS))
    assert (ours.options.mixed, len(stock.options.members)) == (False, RESTARTS.sentinels)
    assert faults(ours) == faults(stock) != []
    assert stock.lost > 0


def test_a_seed_is_worse_than_stock_only_by_harm_that_stock_does_not_do() -> None:
    harmful, harmless = Report(options=draw(1)), Report(options=draw(1))
    harmful.foreign_commands["REPLICAOF"] += 1
    for ours, stock, worse in ((harmful, harmless, [1]), (harmful, harmful, []), (harmless, harmful, [])):
        comparison = Comparison()
        comparison.add(ours, stock)
        assert comparison.worse == worse


def test_loss_is_shown_and_does_not_change_the_exit_status(capsys: pytest.CaptureFixture[str]) -> None:
    _, stock = pair(RESTARTS)
    assert main(["--replay", stock.text]) == 0
    out = capsys.readouterr().out
    assert re.search(r"^    avoidable: a reachable server had it \(held by a\d", out, re.MULTILINE)
    assert re.search(r"^    lost at \d+\.\d+ s in favour of a\d: overwritten by a resync", out, re.MULTILINE)


@pytest.mark.long
def test_a_search_against_stock_shows_both_sides(capsys: pytest.CaptureFixture[str]) -> None:
    main(["--against-stock", "--profile", "servers", "--seeds", "1..2", "--jobs", "1"])
    out = capsys.readouterr().out
    assert "Data loss with trio-sentinel, profile servers" in out
    assert "Data loss with Redis Sentinel, profile servers" in out
    assert "avoidable loss only with trio-sentinel: " in out
    assert "simulate --profile servers --against-stock --seed SEED" in out
    main(["--against-stock", "--profile", "servers", "--seed", "2"])
    out = capsys.readouterr().out
    assert all(report.event_hash in out for report in run_pair(FAST_SIMULATION.with_profile("servers"), 2))
