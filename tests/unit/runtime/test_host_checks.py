"""The checks of the host: what they tell the model, and how often."""

from __future__ import annotations

import errno
from collections.abc import Collection
from types import SimpleNamespace
from typing import Any, cast

import trio
import trio.testing

from trio_sentinel.interfaces import Model, Sockets
from trio_sentinel.model.inputs import HostChecked, Input
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, HostProblem, HostProblemKind, RunId
from trio_sentinel.runtime.host_checks import CHECK_S, HostChecks


class FakeHost:
    """The model, the config writer, the sockets and the scripts, as far as the checks need them."""

    def __init__(self) -> None:
        settings = MasterSettings(quorum=2, notification_script="/n", client_reconfig_script="/c")
        master = Master(name="m", address=Address("h", 1), settings=settings)
        self.state = SentinelState(my_id=RunId("a" * 40), masters={"m": master})
        self.heard: list[Input] = []
        self.saves_checked = 0
        self.gone: set[str] = set()
        self.full = False
        self.of_saves: HostProblemKind | None = None

    def hear(self, perceived: Input) -> None:
        self.heard.append(perceived)

    async def check(self) -> HostProblemKind | None:
        self.saves_checked += 1
        return self.of_saves

    def spare(self) -> Any:
        if self.full:
            raise OSError(errno.EMFILE, "Too many open files")
        return SimpleNamespace(close=lambda: None)

    async def find_unusable(self, scripts: Collection[str]) -> Collection[str]:
        return self.gone & set(scripts)


async def test_everything_is_checked_at_once_and_every_ten_seconds(autojump_clock: trio.testing.MockClock) -> None:
    host = FakeHost()
    checks = HostChecks(cast("Model", host), host, cast("Sockets", host), host.find_unusable)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(checks.serve)
        await trio.sleep(CHECK_S / 2)
        assert (host.saves_checked, host.heard) == (1, [HostChecked(())])
        host.full, host.gone, host.of_saves = True, {"/c", "/of nobody"}, HostProblemKind.DISK
        await trio.sleep(CHECK_S)
        nursery.cancel_scope.cancel()
    no_descriptor = HostProblem(HostProblemKind.DESCRIPTORS, "Too many open files")
    no_disk, no_script = HostProblem(HostProblemKind.DISK, ""), HostProblem(HostProblemKind.SCRIPT, "/c")
    assert host.heard[1:] == [HostChecked((no_disk, no_descriptor, no_script))]
    assert host.saves_checked == 2


async def test_what_others_report_stays_beside_what_is_found_here(autojump_clock: trio.testing.MockClock) -> None:
    host = FakeHost()
    host.full = True
    checks = HostChecks(cast("Model", host), host, cast("Sockets", host), host.find_unusable)
    no_descriptor = HostProblem(HostProblemKind.DESCRIPTORS, "Too many open files")
    no_service = HostProblem(HostProblemKind.SERVICE, "403")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(checks.serve)
        await trio.sleep(CHECK_S / 2)
        checks.report(HostProblemKind.SERVICE, "403")
        checks.report(HostProblemKind.SERVICE, "403")
        await trio.sleep(CHECK_S)
        checks.report(HostProblemKind.SERVICE, None)
        nursery.cancel_scope.cancel()
    alone, both = HostChecked((no_descriptor,)), HostChecked((no_descriptor, no_service))
    assert host.heard == [alone, both, both, alone]
