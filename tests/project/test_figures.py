"""The arithmetic behind docs/performance.md, and the work that it publishes."""

from __future__ import annotations

import re
import sys

import pytest

from tests.lab.size.faults import crash
from tests.lab.size.run import Column, Outcome, downtime_s, median_of
from tests.tools.bench import work
from tests.tools.figures import pages


def test_downtime_is_the_sum_of_the_noticeable_gaps_since_the_fault_or_else_the_longest() -> None:
    assert downtime_s([0.0, 5.0, 5.01, 7.01, 7.02, 8.02], since=5.005) == pytest.approx(3.0)
    assert downtime_s([0.0, 0.01, 0.05, 0.06], since=0.0) == pytest.approx(0.04)


def test_each_figure_of_several_runs_is_its_own_median_and_each_size_the_peak() -> None:
    outcomes = [Outcome(9.0, 0, 20.0), Outcome(2.0, 70, 10.0), Outcome(1.0, 5, 90.0)]
    runs = [Column("drop-in", 1, None, {crash: one}, {"memory": one.lost}) for one in outcomes]
    assert median_of(runs) == Column("drop-in", 1, None, {crash: Outcome(2.0, 5, 20.0)}, {"memory": 70})


def test_a_saved_run_is_restored_whole(tmp_path) -> None:
    measured, restored = (
        Column("drop-in", 1, None, {crash: Outcome(2.5, 70, 10.0)}, {"memory": 5}),
        Column("drop-in", 1),
    )
    measured.save(file := tmp_path / "results/run.json")
    restored.restore(file)
    assert restored == measured


@pytest.mark.long
@pytest.mark.timeout(1200)  # tracing takes up to two minutes of CPU, and other tests share the cores
@pytest.mark.skipif(sys.version_info[:2] != (3, 15), reason="the instructions are those of Python 3.15")
def test_a_sentinel_does_as_much_work_as_published() -> None:
    """If a change is intended: ``make figures ARGS='--only work'``."""
    rows = re.findall(r"\| (.+) \| ([\d,]+) \|", pages.blocks(pages.PERFORMANCE.read_text())["work"])
    published = {operation: int(count.replace(",", "")) for operation, count in rows}
    measured = {operation: sum(counts.values()) for operation, counts in work.measure().items()}
    assert measured == pytest.approx(published, rel=0.05)
