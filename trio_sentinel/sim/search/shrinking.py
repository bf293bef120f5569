"""Searches for a shorter run that breaks the same property: less time, fewer faults, a smaller deployment.

Each fault of a run has its own random numbers (``faults/injector.py``), so the others stay almost the same when one is
left out. Only the delays of the network change. A smaller run is kept only when the same property breaks in it.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any

import attrs
from attrs import define

from trio_sentinel.arguments import checked
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.report import Report
from trio_sentinel.sim.search.runs import WARM_UP_MS, Run, run_catching, run_options


@define(eq=False)
class Shrinking:
    """The shortest failing run so far, and the runs and the time that are left to find a shorter one."""

    report: Report
    run: Run
    runs_left: int
    until_s: float

    @property
    def over(self) -> bool:
        return self.runs_left <= 0 or time.monotonic() >= self.until_s

    def fails(self, options: Options) -> bool:
        """Run `options`. When the same property breaks, this run is the shortest from now on."""
        if self.over or options == self.report.options:
            return False
        self.runs_left -= 1
        report = run_catching(self.run, options)
        if report.number != self.report.number:
            return False
        self.report = report
        return True


@checked
def shrink(report: Report, *, runs: int = 200, seconds: float = 60.0, run: Run = run_options) -> Report:
    """A shorter run that violates the same property, or `report` if none is found within `runs` and `seconds`. For the
    full simulation, pass ``run=run_full_options``. Raises ValueError if nothing is violated."""
    if report.broken is None:
        raise ValueError(f"seed {report.options.seed}: no property is violated, so there is nothing to shrink")
    shrinking = Shrinking(report, run, runs, time.monotonic() + seconds)
    while not shrinking.over:
        before = shrinking.report.options
        _end_with_the_failure(shrinking)
        _leave_out_faults(shrinking)
        _make_smaller(shrinking)
        if shrinking.report.options == before:
            break
    return shrinking.report


def shortened(before: Report, after: Report) -> str:
    """How much shorter the second run is, in words."""
    if after is before:
        return "no shorter run found"
    return (
        f"{len(after.faults)} faults instead of {len(before.faults)}, "
        f"{_length_ms(after) / 1000:.0f} s instead of {_length_ms(before) / 1000:.0f} s"
    )


def _length_ms(report: Report) -> int:
    """The virtual time until the finding. A run that measures data loss continues after it."""
    return report.virtual_ms if report.broken_at_ms is None else report.broken_at_ms


def _end_with_the_failure(shrinking: Shrinking) -> None:
    """Leave out the time after the failure. When it came after the repair, repair as early as possible."""
    options = shrinking.report.options
    needed_ms = _length_ms(shrinking.report) - WARM_UP_MS + 1
    if 0 < needed_ms < options.faults_ms:
        shrinking.fails(attrs.evolve(options, faults_ms=needed_ms))
    while shrinking.report.options.faults_ms > 1000:
        options = shrinking.report.options
        if not shrinking.fails(attrs.evolve(options, faults_ms=options.faults_ms // 2)):
            break


def _leave_out_faults(shrinking: Shrinking) -> None:
    """Leave out half of the faults, then a quarter, and so on down to single ones."""
    size = max(1, len(shrinking.report.faults) // 2)
    while not shrinking.over:
        for chunk in _chunks(tuple(shrinking.report.faults), size):
            options = shrinking.report.options
            if not set(chunk) <= set(options.skipped_faults):
                shrinking.fails(attrs.evolve(options, skipped_faults=tuple(sorted({*options.skipped_faults, *chunk}))))
        if size == 1:
            break
        size //= 2


def _chunks(numbers: tuple[int, ...], size: int) -> Iterator[tuple[int, ...]]:
    """Groups of faults, the last ones first, because faults after the cause are not needed."""
    for end in range(len(numbers), 0, -size):
        yield numbers[max(0, end - size) : end]


def _make_smaller(shrinking: Shrinking) -> None:
    """Try each step towards a simpler deployment as often as the property still breaks."""
    for step in STEPS:
        while (smaller := step(shrinking.report.options)) is not None:
            if not shrinking.fails(smaller):
                break


def _fewer_sentinels(options: Options) -> Options | None:
    left = options.sentinels - 1
    if left < 1:
        return None
    return attrs.evolve(
        options,
        sentinels=left,
        quorum=min(options.quorum, left),
        clock_ppm=options.clock_ppm[:left],
        members=options.members[:left],
    )


def _with(name: str, simplest: Any) -> Callable[[Options], Options | None]:
    """Give one option its simplest value."""
    return lambda options: attrs.evolve(options, **{name: simplest})


def _one_less(name: str) -> Callable[[Options], Options | None]:
    return lambda options: attrs.evolve(options, **{name: n - 1}) if (n := getattr(options, name)) > 1 else None


STEPS: tuple[Callable[[Options], Options | None], ...] = (
    _one_less("masters"),
    _fewer_sentinels,
    _one_less("replicas"),
    _with("members", ()),
    _with("named", False),  # DNS faults stay, without an effect: the others would change without them
    _with("cutover_ms", 0),
    _with("persistence", ("rdb",)),
    _with("dump_ms", 0),
    _with("clock_ppm", ()),
    _with("latency_ms", (0, 2)),
    _with("save_ms", (1, 4)),
)
