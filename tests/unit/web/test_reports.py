"""How the HTTP server gets reports from the monitoring loop, and how long it keeps them."""

from __future__ import annotations

import threading
from collections import Counter
from pathlib import Path

import pytest
import trio

from tests.unit.web.http import NOBODY, open_port
from trio_sentinel.model.observe.support import Support
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.running import Running
from trio_sentinel.web import reports as module
from trio_sentinel.web.reports import NoReport, Reports

NAMES = ["mymaster", "cache", "orders"]
MORE = [f"sentinel monitor {name} 127.0.0.1 {NOBODY} 2" for name in NAMES[1:]]
HOUR_S = 3600.0


@pytest.fixture
def computed(monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """How often the report on each master was computed. A batch holds one report."""
    counts: Counter[str] = Counter()
    report, monitoring = Running.report, threading.current_thread()

    def counted(self: Running, name: str) -> MasterReport | None:
        assert threading.current_thread() is monitoring
        counts[name] += 1
        return report(self, name)

    monkeypatch.setattr(Running, "report", counted)
    monkeypatch.setattr(module, "BATCH", 1)
    return counts


async def test_requests_share_reports_until_something_happens(tmp_path: Path, computed: Counter[str]) -> None:
    async with open_port(tmp_path, *MORE) as port:
        reports = Reports(port.running, trio.lowlevel.current_trio_token())
        async with trio.open_nursery() as nursery:
            for _ in range(20):
                nursery.start_soon(reports.masters, HOUR_S)
        assert computed == dict.fromkeys(NAMES, 1)
        reports.invalidate(["cache"])
        assert [master.name for master in await reports.masters(HOUR_S)] == NAMES
        assert computed == {"mymaster": 1, "cache": 2, "orders": 1}
        await reports.masters(0)
        assert computed == {"mymaster": 2, "cache": 3, "orders": 2}


async def test_an_unknown_name_costs_no_report(tmp_path: Path, computed: Counter[str]) -> None:
    """Otherwise clients could fill the cache."""
    async with open_port(tmp_path) as port:
        assert (await port.ask("/api/v1/masters/nobody")).status == 404
    assert not computed


async def test_a_master_that_is_removed_during_a_request_is_left_out(tmp_path: Path) -> None:
    async with open_port(tmp_path, *MORE) as port:
        reports = Reports(port.running, trio.lowlevel.current_trio_token())
        await reports.overview()
        await port.sentinel.remove("cache")
        assert list(await reports.figures()) == ["mymaster", "orders"]


async def test_a_request_waits_as_long_as_reports_come(
    tmp_path: Path, computed: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each batch takes almost too long, as where other programs need the cores."""
    clock = trio.testing.MockClock()
    compute = module._compute

    async def slowly(*arguments: object) -> object:
        clock.jump(module.PATIENCE_S - 1)
        return await compute(*arguments)  # type: ignore[arg-type]

    monkeypatch.setattr(module, "_compute", slowly)
    async with open_port(tmp_path, *MORE) as port:
        reports = Reports(port.running, trio.lowlevel.current_trio_token())
        found = await trio.to_thread.run_sync(lambda: trio.run(reports.masters, HOUR_S, clock=clock))
    assert [master.name for master in found] == NAMES


@pytest.mark.parametrize("path", ["/api/v1/status", "/api/v1/history", "/health"])
async def test_a_request_ends_when_the_monitoring_loop_hangs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, path: str
) -> None:
    monkeypatch.setattr(module, "PATIENCE_S", 0.05)
    async with open_port(tmp_path) as port:
        assert (await port.ask("/liveness")).status == 200
        assert port.ask_now(path, "GET", {}, None).status == 503  # blocks this loop


def test_a_request_ends_when_the_monitoring_loop_has_ended(tmp_path: Path) -> None:
    async def start_and_stop() -> Reports:
        async with open_port(tmp_path) as port:
            return Reports(port.running, trio.lowlevel.current_trio_token())

    with pytest.raises(NoReport):
        trio.run(trio.run(start_and_stop).status)


async def test_a_majority_for_a_newer_epoch_outdates_the_cached_report(
    tmp_path: Path, computed: Counter[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise the old master would pass a role check at the moment when a partition heals."""
    monkeypatch.setattr(Running, "support", lambda *_: Support(voters=3, missing=0, unheard=0, config_epoch=1))
    async with open_port(tmp_path) as port:
        reports = Reports(port.running, trio.lowlevel.current_trio_token())
        await reports.masters(HOUR_S)
        await reports.support("mymaster")
        await reports.masters(HOUR_S)
    assert computed == {"mymaster": 2}
