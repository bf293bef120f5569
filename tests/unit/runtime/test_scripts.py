"""Scripts are queued, bounded, timed and repeated as stock does it (protocol/process.md 1)."""

from __future__ import annotations

import errno
import os
import signal
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from itertools import pairwise
from pathlib import Path

import pytest
import trio
import trio.testing
from attrs import Factory, define

from trio_sentinel.adapters.processes import start_script
from trio_sentinel.model.settings import Timing
from trio_sentinel.model.values import Level
from trio_sentinel.runtime.scripts import MAX_QUEUED, MAX_RUNNING, ScriptRunner, StartScript
from trio_sentinel.wire.notifications import Notification

FAST = Timing(script_max_runtime_ms=60_000, script_retry_delay_ms=10)


@define(eq=False)
class FakeScript:
    """A running script; it ends when the test calls `end`."""

    path: str
    arguments: tuple[str, ...]
    pid: int
    ended: trio.Event = Factory(trio.Event)
    status: int = 0
    abandoned: bool = False
    started_at: float = Factory(trio.current_time)

    async def wait(self) -> int:
        await self.ended.wait()
        return self.status

    def kill(self) -> None:
        self.end(-signal.SIGKILL)

    def abandon(self) -> None:
        self.abandoned = True

    def end(self, status: int) -> None:
        self.status = status
        self.ended.set()


@define(eq=False)
class Runner:
    """A ScriptRunner with fake scripts. If `exit_code` returns a number for a script, it ends with that at once."""

    exit_code: Callable[[FakeScript], int | None] = lambda script: None
    fails_with: int | None = None
    started: list[FakeScript] = Factory(list)
    notifications: list[Notification] = Factory(list)
    scripts: ScriptRunner = Factory(
        lambda self: ScriptRunner(timing=Timing, start_script=self.start),
        takes_self=True,
    )

    async def start(self, path: str, arguments: tuple[str, ...]) -> FakeScript:
        await trio.lowlevel.checkpoint()
        script = FakeScript(path, arguments, 1000 + len(self.started))
        self.started.append(script)
        if self.fails_with is not None:
            raise OSError(self.fails_with, os.strerror(self.fails_with))
        status = self.exit_code(script)
        if status is not None:
            script.end(status)
        return script

    @asynccontextmanager
    async def open(self) -> AsyncIterator[ScriptRunner]:
        async with trio.open_nursery() as nursery:
            await nursery.start(partial(self.scripts.serve, self.notifications.append))
            yield self.scripts
            nursery.cancel_scope.cancel()

    @property
    def published(self) -> list[tuple[Level, str]]:
        return [(notification.level, notification.line) for notification in self.notifications]

    @property
    def warnings(self) -> list[str]:
        return [line for level, line in self.published if level is Level.WARNING]


async def test_a_good_script_runs_once(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner(lambda script: 0)
    async with runner.open() as scripts:
        scripts.enqueue("/n", ("+sdown", "master m 127.0.0.1 1"))
        await trio.sleep(80_000)
        assert (scripts.queued, scripts.running) == (0, 0)
    assert [(script.path, script.arguments) for script in runner.started] == [
        ("/n", ("+sdown", "master m 127.0.0.1 1"))
    ]
    assert runner.published == [(Level.DEBUG, "+script-child 1000"), (Level.DEBUG, "-script-child 1000 0 0")]


@pytest.mark.parametrize(("status", "error"), [(1, "/n 0 1"), (-9, "/n 9 0")])
async def test_exit_1_and_a_signal_are_repeated_ten_times_with_a_doubling_delay(
    autojump_clock: trio.testing.MockClock, status: int, error: str
) -> None:
    runner = Runner(lambda script: status)
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(80_000)
        assert scripts.queued == 0
    starts = [script.started_at for script in runner.started]
    gaps = [round(later - earlier) for earlier, later in pairwise(starts)]
    assert gaps == [30, 60, 120, 240, 480, 960, 1920, 3840, 7680]
    assert runner.warnings == [f"-script-error {error}"]


async def test_exit_2_is_final_and_published_with_the_signal_first(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner(lambda script: 3)
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(1000)
    assert len(runner.started) == 1
    assert runner.published[1:] == [(Level.DEBUG, "-script-child 1000 3 0"), (Level.WARNING, "-script-error /n 0 3")]


async def test_what_cannot_be_executed_counts_as_exit_2(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner(fails_with=errno.ENOENT)
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(1000)
        assert (scripts.queued, scripts.running) == (0, 0)
    assert runner.warnings == ["-script-error /n 0 2"]


async def test_when_no_process_can_be_made_the_job_waits_for_its_next_turn(
    autojump_clock: trio.testing.MockClock,
) -> None:
    runner = Runner(fails_with=errno.EAGAIN)
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(1)
        assert (scripts.queued, scripts.running) == (1, 0)
        runner.fails_with, runner.exit_code = None, lambda script: 0
        await trio.sleep(31)
        assert scripts.queued == 0
    assert runner.warnings == ["-script-error /n 99 0"]


async def test_a_script_is_killed_when_its_time_is_over_and_repeated(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner()
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(59.9)
        assert runner.warnings == []
        await trio.sleep(0.2)
        assert runner.warnings == ["-script-timeout /n 1000"]
        assert runner.published[-1] == (Level.DEBUG, "-script-child 1000 0 9")
        await trio.sleep(31)
        assert len(runner.started) == 2


@pytest.mark.parametrize(
    ("runner", "warning"),
    [
        (Runner(), "-script-timeout"),
        (Runner(lambda script: 3), "-script-error"),
        (Runner(fails_with=errno.ENOENT), "-script-error"),
        (Runner(fails_with=errno.EAGAIN), "-script-error"),
    ],
    ids=["too slow", "exit 3", "no such file", "no process"],
)
async def test_no_script_is_run_for_the_failure_of_a_script(
    autojump_clock: trio.testing.MockClock, runner: Runner, warning: str
) -> None:
    """Otherwise a notification script that fails would be run again and again because of itself."""
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(61)
    assert runner.warnings[0].startswith(warning)
    assert not any(notification.scripted for notification in runner.notifications)


async def test_sixteen_run_at_once_in_order(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner()
    async with runner.open() as scripts:
        for number in range(20):
            scripts.enqueue(f"/n{number}", ())
        await trio.sleep(1)
        assert (scripts.running, scripts.queued) == (MAX_RUNNING, 20)
        assert [script.path for script in runner.started] == [f"/n{number}" for number in range(16)]
        runner.started[3].end(0)
        await trio.sleep(1)
        assert runner.started[-1].path == "/n16"
        assert (scripts.running, scripts.queued) == (MAX_RUNNING, 19)


async def test_a_full_queue_drops_its_oldest_waiting_job(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner()
    async with runner.open() as scripts:
        for number in range(MAX_QUEUED):
            scripts.enqueue(f"/n{number}", ())
        await trio.sleep(1)
        scripts.enqueue("/last", ())
        paths = [row.argv[0] for row in scripts.pending()]
        assert len(paths) == MAX_QUEUED
        assert paths[14:18] == ["/n14", "/n15", "/n17", "/n18"]
        assert paths[-1] == "/last"


async def test_pending_rows_show_time_running_and_time_until_due(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner()
    async with runner.open() as scripts:
        scripts.enqueue("/n", ("+sdown", "x"))
        (row,) = scripts.pending()
        assert (row.running, row.pid, row.age_ms, row.runs) == (False, 0, 0, 0)
        await trio.sleep(1.5)
        (row,) = scripts.pending()
        assert (row.argv, row.running, row.pid, row.age_ms, row.runs) == (("/n", "+sdown", "x"), True, 1000, 1500, 1)
        runner.started[0].end(1)
        await trio.sleep(10)
        (row,) = scripts.pending()
        assert (row.running, row.pid, row.age_ms, row.runs) == (False, 0, 20_000, 1)


async def test_a_script_outlives_the_service(autojump_clock: trio.testing.MockClock) -> None:
    runner = Runner()
    async with runner.open() as scripts:
        scripts.enqueue("/n", ())
        await trio.sleep(1)
    assert runner.started[0].abandoned
    assert not runner.started[0].ended.is_set()


# ---------------------------------------------------------------- real processes


def script(path: Path, text: str) -> str:
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


async def until(condition: Callable[[], bool]) -> None:
    """Other processes set no events: look again and again."""
    with trio.fail_after(60):
        while not condition():
            await trio.sleep(0.01)


async def settle(scripts: ScriptRunner) -> None:
    await until(lambda: scripts.queued == 0)


@asynccontextmanager
async def real(timing: Timing = FAST) -> AsyncIterator[tuple[ScriptRunner, list[str]]]:
    published: list[str] = []
    start: StartScript = start_script
    scripts = ScriptRunner(timing=lambda: timing, start_script=start)
    async with trio.open_nursery() as nursery:
        await nursery.start(partial(scripts.serve, lambda b: published.append(b.line)))
        yield scripts, published
        nursery.cancel_scope.cancel()


async def test_a_real_script_gets_its_words_unchanged(tmp_path: Path) -> None:
    out = tmp_path / "out"
    path = script(tmp_path / "n.sh", f'printf "%s|" "$0" "$@" >> {out}')
    odd = b"\xff'$(x)\n".decode("utf-8", "surrogateescape")
    async with real() as (scripts, _):
        scripts.enqueue(path, ("+sdown", "master m 127.0.0.1 1", odd))
        await settle(scripts)
    assert out.read_bytes() == path.encode() + b"|+sdown|master m 127.0.0.1 1|\xff'$(x)\n|"


async def test_a_real_script_is_repeated_until_it_succeeds(tmp_path: Path) -> None:
    count = tmp_path / "count"
    path = script(tmp_path / "n.sh", f"echo x >> {count}; test $(wc -l < {count}) -ge 3 || exit 1")
    async with real() as (scripts, published):
        scripts.enqueue(path, ())
        await settle(scripts)
    assert count.read_text() == "x\n" * 3
    assert not [line for line in published if line.startswith("-script-error")]


async def test_a_real_script_that_hangs_is_killed(tmp_path: Path) -> None:
    path = script(tmp_path / "n.sh", "exec sleep 60")
    async with real(Timing(script_max_runtime_ms=50, script_retry_delay_ms=60_000)) as (scripts, published):
        scripts.enqueue(path, ())
        await until(lambda: bool(published) and not scripts.running)
    pid = published[0].split()[1]
    assert published == [f"+script-child {pid}", f"-script-timeout {path} {pid}", f"-script-child {pid} 0 9"]


async def test_what_a_script_has_started_ends_with_it_when_it_runs_too_long(tmp_path: Path) -> None:
    child = tmp_path / "child"
    path = script(tmp_path / "n.sh", f"sleep 60 & echo $! > {child}.new; mv {child}.new {child}; wait")
    async with real(Timing(script_max_runtime_ms=2000, script_retry_delay_ms=60_000)) as (scripts, _):
        scripts.enqueue(path, ())
        await until(child.exists)
        pid = int(child.read_text())
        await until(lambda: not scripts.running)
    await until(lambda: not is_alive(pid))


def is_alive(pid: int) -> bool:
    """Whether a process runs; one that has ended may wait for somebody who asks for its status."""
    try:
        return ") Z " not in Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return False


@pytest.mark.parametrize("kind", ["missing", "directory", "bad format", "nul"])
async def test_a_real_file_that_cannot_run_is_published_as_exit_2(tmp_path: Path, kind: str) -> None:
    path = tmp_path / "x"
    if kind == "directory":
        path.mkdir()
    elif kind == "bad format":
        path.write_text("no interpreter line")
        path.chmod(0o755)
    arguments = ("a\0b",) if kind == "nul" else ()
    async with real() as (scripts, published):
        scripts.enqueue(str(path), arguments)
        await settle(scripts)
    assert published == [f"-script-error {path} 0 2"]


async def test_a_bare_name_is_a_file_here_and_not_a_program_of_the_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    script(tmp_path / "true", "echo here > ran")
    async with real() as (scripts, _):
        scripts.enqueue("true", ())
        await settle(scripts)
    assert (tmp_path / "ran").read_text() == "here\n"


async def test_ignored_signals_stay_ignored_in_a_script(tmp_path: Path) -> None:
    out = tmp_path / "out"
    path = script(tmp_path / "n.sh", f"grep SigIgn /proc/self/status > {out}")
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        async with real() as (scripts, _):
            scripts.enqueue(path, ())
            await settle(scripts)
    finally:
        signal.signal(signal.SIGHUP, before)
    ignored = int(out.read_text().split()[1], 16)
    assert ignored & (1 << (signal.SIGHUP - 1))
    assert ignored & (1 << (signal.SIGPIPE - 1))


async def test_a_real_script_runs_on_after_the_service_has_stopped(tmp_path: Path) -> None:
    out = tmp_path / "out"
    path = script(tmp_path / "n.sh", f"echo 1 >> {out}; sleep 0.2; echo 2 >> {out}")
    async with real() as (scripts, _):
        scripts.enqueue(path, ())
        await until(out.exists)
    await until(lambda: out.read_text() == "1\n2\n")
