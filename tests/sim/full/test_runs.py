"""The full simulation: the same seed gives the same run, and mistakes planted into the runtime are found."""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest

from tests.sim.full.defects import RUNTIME_DEFECTS, small
from trio_sentinel.sim.cli.timelines import timeline
from trio_sentinel.sim.full.network import Endpoint
from trio_sentinel.sim.search.full_runs import run_full, run_full_options
from trio_sentinel.sim.search.report import Report

pytestmark = [pytest.mark.slow, pytest.mark.long]

FIXED = (23, 217, 1082, 1481, 1505, 1509)
"""Seeds that found something once."""
REPEATED = (1, 9)
FIRST = int(os.environ.get("DEFECT_SEED", "100"))


def _check(report: Report) -> None:
    assert report.broken is None, "\n".join([*list(timeline(report, details=True))[-40:], report.line])


@pytest.mark.parametrize("seed", FIXED)
def test_a_known_seed_holds(seed: int) -> None:
    _check(run_full(seed))


def _in_another_process(seed: int, hash_seed: str) -> str:
    done = subprocess.run(
        [sys.executable, "-m", "trio_sentinel.sim", "--full", "--seed", str(seed), "--last", "0"],
        env=os.environ | {"PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=False,
    )
    assert "event hash" in done.stdout, done.stderr
    return done.stdout


@pytest.mark.parametrize("seed", REPEATED)
def test_the_same_seed_gives_the_same_events_in_another_process(seed: int) -> None:
    """The order of tasks does not depend on the order of sets and on other effects of hashes."""
    assert _in_another_process(seed, "1") == _in_another_process(seed, "2")


def test_different_seeds_are_different_runs() -> None:
    assert run_full(1).event_hash != run_full(9).event_hash


def test_the_hash_covers_bytes_that_change_no_event(monkeypatch: pytest.MonkeyPatch) -> None:
    before, send = run_full(1), Endpoint.send
    monkeypatch.setattr(Endpoint, "send", lambda self, data: send(self, bytes(data).replace(b"\nPING\r", b"\nping\r")))
    after = run_full(1)
    assert after.event_log == before.event_log
    assert after.event_hash != before.event_hash


@pytest.mark.parametrize("name", RUNTIME_DEFECTS)
def test_a_planted_mistake_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    defect = RUNTIME_DEFECTS[name]
    defect.plant(monkeypatch)
    for n in range(defect.seeds):
        options = small(FIRST + n, defect.weights, defect.pause_ms, defect.many_masters)
        broken = run_full_options(options, defect.extra).broken
        if broken is not None:
            match = re.search(r"property (\w+)", broken)
            finder = match[1] if match else broken.partition(":")[0]
            assert finder in defect.found_by, broken
            print(f"{name} | {finder} | {n + 1} | {broken}")
            return
    pytest.fail(f"not found in {defect.seeds} seeds")


def test_without_a_planted_mistake_nothing_is_found() -> None:
    for weights, extra, many in {(one.weights, one.extra, one.many_masters) for one in RUNTIME_DEFECTS.values()}:
        _check(run_full_options(small(FIRST, weights, many_masters=many), extra))
