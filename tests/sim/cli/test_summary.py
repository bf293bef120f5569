"""What a search prints about failed and excused runs, and what it needs to start."""

from __future__ import annotations

import json
import sys

import pytest
from attrs import evolve

from trio_sentinel.sim.cli import command
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.report import Report
from trio_sentinel.sim.search.triage import LOSS, OUTAGE

SEARCH = ["--seeds", "1..3", "--jobs", "1", "--no-shrink", "--plain"]


@pytest.fixture(autouse=True)
def two_runs_fail_and_one_is_excused(monkeypatch: pytest.MonkeyPatch) -> None:
    def run(options: Options) -> Report:
        report = Report(options=options, broken=None if options.seed == 2 else "property 7: wrong")
        if report.broken is None:
            report.judgements.abstained.update({(29, "a reason"): 5, (4, "a reason"): 1})
        return report

    monkeypatch.setattr(command, "FAST_SIMULATION", evolve(command.FAST_SIMULATION, run=run))


def test_a_search_lists_all_failed_seeds_and_counts_each_excused_run_once(capsys) -> None:
    assert command.main([*SEARCH, "--profile", "init"]) == 1
    assert {"       1  a reason (4, 29)", "Failed seeds: 1 3"} <= {*capsys.readouterr().out.splitlines()}
    assert command.main([*SEARCH, "--json"]) == 1
    result = json.loads(capsys.readouterr().out)
    assert [one["seed"] for one in result["findings"]] == [1, 3]
    assert result["excused"] == [{"reason": "a reason", "properties": ["4", "29"], "runs": 1}]


def test_a_bare_search_explains_its_verdict_instead_of_listing_measurements(capsys) -> None:
    command.main(SEARCH)
    out = " ".join(capsys.readouterr().out.split())
    assert "A run fails if" in out
    assert "healthy master" not in out


def test_the_full_simulation_names_its_extra(monkeypatch, capsys) -> None:
    monkeypatch.setitem(sys.modules, "hiredis", None)
    assert command.main(["--full", "--seed", "1"]) == 2
    assert "pip install 'trio-sentinel[simulate]'" in capsys.readouterr().err


def test_only_losses_and_outages_of_a_default_set_up_stop_a_release(monkeypatch, capsys) -> None:
    def run(options: Options) -> Report:
        report = Report(options=options, broken="property 35: no master")
        report.judgements.broken.update([46] * (options.seed == 3))  # later in the same run
        return report

    monkeypatch.setattr(command, "FAST_SIMULATION", evolve(command.FAST_SIMULATION, run=run))
    command.main([*SEARCH, "--half-defaults", "--json"])
    assert json.loads(capsys.readouterr().out)["groups"] == [
        {"group": OUTAGE, "stops_release": True, "seeds": [2]},
        {"group": LOSS, "stops_release": True, "seeds": [3]},
        {"group": "property 35", "stops_release": False, "seeds": [1]},
    ]
    command.main([*SEARCH, "--half-defaults"])
    out = " ".join(capsys.readouterr().out.split())
    assert f"stop a release 1 {OUTAGE}: 2 1 {LOSS}: 3 == Other findings, by group 1 property 35" in out
    assert "simulate --half-defaults --seed 2" in out
