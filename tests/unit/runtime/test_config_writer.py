"""The config writer: a failed save is reported, and saving goes on."""

from __future__ import annotations

import pytest
import trio
import trio.testing

from trio_sentinel.model.engine import Engine
from trio_sentinel.model.inputs import ConfigSaved, ConfigSaveFailed, Input
from trio_sentinel.model.observe import pace
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import HostProblemKind
from trio_sentinel.runtime.config_writer import BUSY_FACTOR, FIRST_SAVE_S, HANGS_S, ConfigWriter


class ZeroRandom:
    """Always 0."""

    def below(self, limit: int) -> int:
        return 0


class Disk:
    """Fails once, then works."""

    def __init__(self, first: Exception) -> None:
        self.errors = [first]

    async def save(self, snapshot: Snapshot) -> None:
        await trio.lowlevel.checkpoint()
        if self.errors:
            raise self.errors.pop()

    async def check(self) -> None:
        await trio.lowlevel.checkpoint()
        if self.errors:
            raise self.errors[0]


@pytest.mark.parametrize("trouble", [OSError(28, "No space left on device"), RuntimeError("no new thread")])
async def test_a_failed_save_is_reported_and_repeated(trouble: Exception) -> None:
    heard: list[Input] = []
    config_writer = ConfigWriter(Engine(ZeroRandom(), 0), Disk(trouble), heard.append)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        for version in (1, 2):
            config_writer.request_save(version, urgent=True)
            with trio.fail_after(60):
                while len(heard) < version:
                    await trio.sleep(0.01)
        nursery.cancel_scope.cancel()
    assert heard == [ConfigSaveFailed(1, str(trouble)), ConfigSaved(2)]


async def test_a_check_that_fails_is_followed_by_a_save_that_tells_why() -> None:
    """Only a save proves that saving fails: there may be a way to save that the check does not know."""
    heard: list[Input] = []
    trouble = OSError(13, "Permission denied")
    disk = Disk(trouble)
    config_writer = ConfigWriter(Engine(ZeroRandom(), 0), disk, heard.append)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        await config_writer.check()
        await trio.testing.wait_all_tasks_blocked()
        assert heard == [ConfigSaveFailed(0, str(trouble))]
        await config_writer.check()
        await trio.testing.wait_all_tasks_blocked()
        assert len(heard) == 1, "a disk that is well is not written to"
        nursery.cancel_scope.cancel()


class HangingDisk:
    """Answers when `back` is set, as a file server that is gone for a while."""

    def __init__(self) -> None:
        self.back = trio.Event()
        self.checks = 0

    async def save(self, snapshot: Snapshot) -> None:
        await self.back.wait()

    async def check(self) -> None:
        self.checks += 1
        if not self.back.is_set():
            raise TimeoutError


async def test_a_disk_that_hangs_is_noticed_and_checked_only_once(autojump_clock: trio.testing.MockClock) -> None:
    """Each check that hangs keeps a thread, and the save needs one, too."""
    heard: list[Input] = []
    disk = HangingDisk()
    config_writer = ConfigWriter(Engine(ZeroRandom(), 0), disk, heard.append)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        answers = []
        for _ in range(3):
            answers.append(await config_writer.check())
            await trio.sleep(HANGS_S)
        assert (answers, disk.checks, heard) == ([None, HostProblemKind.DISK, HostProblemKind.DISK], 1, [])
        disk.back.set()
        await trio.testing.wait_all_tasks_blocked()
        assert heard == [ConfigSaved(0, round(3000 * HANGS_S))]
        assert await config_writer.check() is None
        nursery.cancel_scope.cancel()


async def test_the_disk_is_not_blamed_while_this_process_gets_no_time(autojump_clock: trio.testing.MockClock) -> None:
    engine, disk = Engine(ZeroRandom(), 0), HangingDisk()
    config_writer = ConfigWriter(engine, disk, lambda heard: None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        await config_writer.check()
        pace.note_overload(engine._s)
        await trio.sleep(2 * HANGS_S)
        assert await config_writer.check() is None
        await trio.sleep(BUSY_FACTOR * HANGS_S)
        assert await config_writer.check() is HostProblemKind.DISK
        disk.back.set()
        nursery.cancel_scope.cancel()


class GoodDisk:
    """Remembers when it saved."""

    def __init__(self) -> None:
        self.saved_at_s: list[float] = []

    async def save(self, snapshot: Snapshot) -> None:
        self.saved_at_s.append(trio.current_time())

    async def check(self) -> None:
        """All is well."""


@pytest.mark.parametrize(("asked_after_s", "expected"), [(None, [FIRST_SAVE_S]), (1.0, [1.0])])
async def test_the_first_save_does_not_wait_for_the_first_vote(
    asked_after_s: float | None, expected: list[float], autojump_clock: trio.testing.MockClock
) -> None:
    """It takes much longer than those that follow."""
    disk, began_s = GoodDisk(), trio.current_time()
    config_writer = ConfigWriter(Engine(ZeroRandom(), 0), disk, lambda heard: None)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        if asked_after_s is not None:
            await trio.sleep(asked_after_s)
            config_writer.request_save(1, urgent=True)
        await trio.sleep(100)
        nursery.cancel_scope.cancel()
    assert [at_s - began_s for at_s in disk.saved_at_s] == pytest.approx(expected)


async def test_a_disk_that_is_as_slow_as_before_does_not_count_as_hung(autojump_clock: trio.testing.MockClock) -> None:
    disk = HangingDisk()
    config_writer = ConfigWriter(Engine(ZeroRandom(), 0), disk, lambda heard: None)
    config_writer.took_s = 10
    async with trio.open_nursery() as nursery:
        nursery.start_soon(config_writer.serve)
        config_writer.request_save(1, urgent=True)
        await trio.sleep(10)
        assert await config_writer.check() is None
        await trio.sleep(11)
        assert await config_writer.check() is HostProblemKind.DISK
        disk.back.set()
        nursery.cancel_scope.cancel()
