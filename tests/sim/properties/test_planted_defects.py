"""Each planted mistake is found within a few seeds, by a property that fits it or by the loss meter."""

from __future__ import annotations

import os
import re
from collections.abc import Callable

import pytest

from tests.sim.properties.defects import DEFECTS
from tests.sim.properties.defects.planting import AVOIDABLE_LOSS, LOST_WRITES, SPLIT_BRAIN, Defect, short_run
from trio_sentinel.sim.meter.losses import LossClass
from trio_sentinel.sim.search.report import Report, past_findings
from trio_sentinel.sim.search.runs import run_options

pytestmark = pytest.mark.slow

MAX_SEEDS = 60
FIRST = int(os.environ.get("DEFECT_SEED", "0"))
"""Another first seed gives other runs. Use it to find out how many seeds a mistake usually needs."""
MEASURES: dict[tuple[str, ...], Callable[[Report], int]] = {
    AVOIDABLE_LOSS: lambda report: report.lost_by_class[LossClass.AVOIDABLE],
    LOST_WRITES: lambda report: report.lost,
    SPLIT_BRAIN: lambda report: report.split_brain_ms // 1000,
}
MEASURED = [name for name, defect in DEFECTS.items() if defect.properties in MEASURES]
LEAST_SEEDS, LEAST_RISE = 5, 5


def found_by(broken: str) -> str:
    """The number of the property, or the name of the exception."""
    match = re.search(r"property ([\w ]+)", broken)
    return match[1] if match else broken.partition(":")[0]


@pytest.mark.parametrize("name", [name for name in DEFECTS if name not in MEASURED])
@pytest.mark.long
def test_a_planted_mistake_is_found(name: str) -> None:
    """A run that fails without the mistake too shows nothing."""
    defect = DEFECTS[name]
    for n in range(MAX_SEEDS):
        options = short_run(FIRST + n, defect.weights, **dict(defect.others))
        with pytest.MonkeyPatch.context() as patch:
            defect.plant(patch)
            report = run_options(options)
        if report.broken and (found_by(report.broken) in defect.properties or not run_options(options).broken):
            assert found_by(report.broken) in defect.properties, report.broken
            print(f"{name} | {found_by(report.broken)} | {n + 1} | {report.broken}")
            return
    pytest.fail(f"not found in {MAX_SEEDS} seeds")


def measured(defect: Defect, seed: int) -> int:
    options = short_run(seed, defect.weights, stable_ms=2000, **dict(defect.others))
    with past_findings():
        return MEASURES[defect.properties](run_options(options))


@pytest.mark.parametrize("name", MEASURED)
@pytest.mark.long
def test_an_injected_bug_raises_the_figure_of_the_meter(name: str) -> None:
    """On the same seeds, the sum with the bug is at least half as much again as the sum without it."""
    defect, without, with_bug = DEFECTS[name], 0, 0
    for n in range(MAX_SEEDS):
        without += measured(defect, FIRST + n)
        with pytest.MonkeyPatch.context() as patch:
            defect.plant(patch)
            with_bug += measured(defect, FIRST + n)
        if n + 1 >= LEAST_SEEDS and with_bug >= 1.5 * without + LEAST_RISE:
            print(f"{name} | {defect.properties[0]} | {n + 1} | {with_bug} instead of {without}")
            return
    pytest.fail(f"{with_bug} with the bug and {without} without it, in {MAX_SEEDS} seeds")


@pytest.mark.long
def test_without_a_planted_mistake_nothing_is_found() -> None:
    for defect in list(DEFECTS.values())[::6]:
        report = run_options(short_run(FIRST, defect.weights, **dict(defect.others)))
        assert report.broken is None, report.line


@pytest.mark.long
def test_many_resets_break_no_property() -> None:
    name, seed = "a reset undoes a promotion", 6
    assert run_options(short_run(seed, DEFECTS[name].weights, **dict(DEFECTS[name].others))).broken is None
