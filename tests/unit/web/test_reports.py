"""How long a request waits for the reports of the loop that monitors."""

from __future__ import annotations

import time
from collections.abc import Iterable
from itertools import cycle

import pytest
import trio

from trio_sentinel.reports.figures import ProcessFigures
from trio_sentinel.reports.status import OwnReport, StatusReport
from trio_sentinel.web.reports import PATIENCE_S, Delivery, NoReport, Reports, Row

NAMES = ("cache", "orders", "users")
HOUR_S = 3600.0
PROCESS = ProcessFigures(
    uptime_s=1,
    clients=0,
    tilt=False,
    running_scripts=0,
    queued_scripts=0,
    crash_flags=0,
    problems=(),
    saves=0,
    failed_saves=0,
    save_s=0,
)


async def _report_slowly(reports: Reports, names: Iterable[str]) -> None:
    """One master after the other, as where other programs need the cores."""
    for name in names:
        await trio.sleep(PATIENCE_S - 1)
        now_s = time.monotonic()
        frame = StatusReport(sentinel=OwnReport(id=""))
        rows = {("report", name): Row(value=name, at_s=now_s)}
        reports.receive(Delivery(frame=frame, process=PROCESS, names=NAMES, rows=rows, at_s=now_s))


async def test_a_request_waits_as_long_as_reports_come(autojump_clock: trio.testing.MockClock) -> None:
    reports = Reports(lambda kind, names: None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_report_slowly, reports, NAMES)
        assert await reports.reports(HOUR_S) == list(NAMES)


async def test_a_request_ends_when_no_reports_come(autojump_clock: trio.testing.MockClock) -> None:
    reports = Reports(lambda kind, names: None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_report_slowly, reports, NAMES[:2])
        with pytest.raises(NoReport):
            await reports.reports(HOUR_S)


async def test_reports_for_others_do_not_keep_a_request_for_ever(autojump_clock: trio.testing.MockClock) -> None:
    """The report on this master fails, because of a bug."""
    reports = Reports(lambda kind, names: None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_report_slowly, reports, cycle(NAMES[:2]))
        with trio.fail_after(HOUR_S), pytest.raises(NoReport):
            await reports.reports(HOUR_S)
        nursery.cancel_scope.cancel()
