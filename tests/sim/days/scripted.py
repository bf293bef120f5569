"""Days with given faults, for the tests of this folder."""

from __future__ import annotations

import io
from functools import cache

from rich.console import Console

from trio_sentinel.cli.screens.status import status_page
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.status import status
from trio_sentinel.sim.days.day import Day, Fault, Kind, Role, SetUp
from trio_sentinel.sim.days.side import Outcome
from trio_sentinel.sim.days.verdict import Verdict, judge, play_ours, play_stock
from trio_sentinel.sim.fast.cluster import SimSentinel
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.search.options import Options

DEATH = Fault(kind=Kind.DEATH, role=Role.MASTER, after_ms=100)
CRASH = Fault(kind=Kind.CRASH, role=Role.MASTER, after_ms=100, length_ms=500)


def fault(kind: Kind, role: Role, after_s: int, length_s: int | None = None, **more) -> Fault:
    return Fault(kind=kind, role=role, after_ms=1000 * after_s, length_ms=length_s and 1000 * length_s, **more)


def a_day(*faults: Fault, hosts: int = 3, persistence: str = "aof", data_bytes: int = 0) -> Day:
    options = Options(
        seed=1,
        shares_hosts=True,
        sentinels=hosts,
        replicas=hosts - 1,
        quorum=hosts // 2 + 1,
        down_after_ms=3000,
        persistence=(persistence,),
        dump_ms=1000,
        repl_timeout_ms=60_000,
    )
    return Day(options=options, hardware=Hardware(data_bytes=data_bytes), faults=faults)


stock_side = cache(play_stock)


def sides(day: Day, set_up: SetUp = "default") -> tuple[Outcome, Outcome]:
    stock = stock_side(day, set_up)
    return play_ours(day, set_up, stock), stock


def verdict_on(day: Day, set_up: SetUp = "default") -> Verdict:
    return judge(set_up, *sides(day, set_up))


def printed_status(sentinel: SimSentinel) -> str:
    """What ``trio-sentinel status`` prints from the report of one sentinel, in one line."""
    report = status(sentinel.engine.state, sentinel.engine.observations, sentinel.clock_ms())
    console = Console(file=io.StringIO(), width=1000)
    console.print(status_page(ClusterReport(sentinel=report.sentinel, masters=report.masters)))
    return " ".join(console.file.getvalue().split())
