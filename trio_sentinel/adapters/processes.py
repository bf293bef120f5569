"""Scripts as child processes, without a shell. They inherit environment, working directory and standard streams.

Each script leads a process group of its own, so that what it has started ends with it when it runs for too long.

A script of the daemon also inherits that SIGHUP and SIGPIPE are ignored. To restore them, Python code would have to run
between fork and exec, which is not safe in a process with threads.
"""

from __future__ import annotations

import errno
import os
import re
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio
from msgspec import Struct

ORPHAN_S: Final = 1.0
"""A task that waits for a process notices its end in less time. One that ended longer ago is an orphan."""
_ENDED: Final = re.compile(rb"\) Z ([0-9]+) ")

_abandoned: Final[list[trio.Process]] = []
"""Scripts that still ran when their service stopped. The next start of a script reaps those that have ended."""


class ChildScript(Struct, eq=False):
    """A running script."""

    _process: trio.Process

    @property
    def pid(self) -> int:
        """The process id."""
        return self._process.pid

    async def wait(self) -> int:
        """The exit code, or minus the number of the signal that ended it."""
        return await self._process.wait()

    def kill(self) -> None:
        """SIGKILL to the script and to all that it started, unless that has left the group."""
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)

    def abandon(self) -> None:
        """Let it run on."""
        _abandoned.append(self._process)


async def start_script(path: str, arguments: tuple[str, ...]) -> ChildScript:
    """Start the file at `path`, without a search in PATH.

    Raises OSError when it is not there, cannot be executed, has no known format, or no process can be made.
    """
    _abandoned[:] = [process for process in _abandoned if process.poll() is None]
    program = path if "/" in path else f"./{path}"
    try:
        process = await trio.lowlevel.open_process(
            [_bytes(path), *map(_bytes, arguments)],
            executable=_bytes(program),
            restore_signals=False,
            process_group=0,
        )
    except ValueError as error:  # a NUL in a word
        raise OSError(errno.EINVAL, str(error)) from error
    return ChildScript(process)


async def reap_orphans(*, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Remove ended processes whose parents are gone, such as those of a health check that was killed. The kernel gives
    them to the first process of a container; they would pile up until it reaches its limit of processes."""
    with trio.open_signal_receiver(signal.SIGCHLD) as ends:
        task_status.started()
        async for _ in ends:
            seen: set[int] = set()
            while ended := set(_ended_children()):
                for pid in ended & seen:
                    with suppress(ChildProcessError):
                        os.waitpid(pid, os.WNOHANG)  # noqa: ASYNC222 - it has ended
                seen = ended
                await trio.sleep(ORPHAN_S)


def _ended_children() -> Iterator[int]:
    """The processes that have ended and wait for us."""
    for process in Path("/proc").iterdir():
        if process.name.isdecimal():
            with suppress(OSError):
                found = _ENDED.search((process / "stat").read_bytes())
                if found is not None and int(found[1]) == os.getpid():
                    yield int(process.name)


def _bytes(word: str) -> bytes:
    """The bytes of the configuration file, whatever the locale is."""
    return word.encode("utf-8", "surrogateescape")


def deleted_program(pid: int) -> str | None:
    """The path of a process's program, if that file was deleted or replaced. Raises OSError."""
    path, is_deleted, _ = str(Path(f"/proc/{pid}/exe").readlink()).rpartition(" (deleted)")
    return path if is_deleted else None
