"""Work in forked processes: each has the parent's imports at once, its own limits, and is ended with all it started."""

from __future__ import annotations

import json
import os
import resource
import signal
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, TypeAlias

from attrs import frozen

Say: TypeAlias = Callable[[Any], None]
"""Called by a child with what it found out. It is kept even when the child is killed a moment later."""

MAX_MEMORY: Final = 4 * 1024**3
WALL_S: Final = 20.0
"""A child that waits in vain uses no CPU time. This is twice what a test may take while its lines are recorded."""


@frozen
class End:
    """How a child ended."""

    said: list[Any]
    status: int
    """Of the process; negative for a signal."""
    cpu_s: float


def in_children[Work](
    action: Callable[[Work, Say], None], tasks: Iterable[Work], jobs: int
) -> Iterator[tuple[Work, End]]:
    """Carries out `action` for each of the `tasks`, `jobs` at a time, each in a child; yields them as they end."""
    running: dict[int, tuple[Work, Path]] = {}
    rest = iter(tasks)
    with tempfile.TemporaryDirectory(prefix="mutants-") as folder:
        try:
            for number, work in enumerate(rest):
                file = Path(folder, str(number))
                running[_started(action, work, file)] = work, file
                if len(running) >= jobs:
                    yield _ended(running)
            while running:
                yield _ended(running)
        finally:
            for pid in running:
                _end_group(pid)
                os.waitpid(pid, 0)


def limit(cpu_s: float, wall_s: float = WALL_S) -> None:
    """From now on this process may use this much time; then a signal ends it. 0 takes the limit away."""
    signal.setitimer(signal.ITIMER_PROF, cpu_s)
    signal.setitimer(signal.ITIMER_REAL, max(wall_s, 4 * cpu_s) if cpu_s else 0)


def _started[Work](action: Callable[[Work, Say], None], work: Work, file: Path) -> int:
    sys.stdout.flush()
    sys.stderr.flush()
    pid = os.fork()
    if pid:
        return pid
    status = 70
    try:
        os.setpgid(0, 0)
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY, MAX_MEMORY))
        nothing = os.open(os.devnull, os.O_RDWR)
        for descriptor in range(3):
            os.dup2(nothing, descriptor)
        with file.open("w") as out:

            def say(what: Any) -> None:
                out.write(json.dumps(what) + "\n")
                out.flush()

            try:
                action(work, say)
                status = 0
            except BaseException:
                say({"error": traceback.format_exc()})
    finally:
        os._exit(status)


def _ended[Work](running: dict[int, tuple[Work, Path]]) -> tuple[Work, End]:
    while True:
        pid, status, used = os.wait3(0)
        if pid in running:
            break
    _end_group(pid)
    work, file = running.pop(pid)
    lines = file.read_text().splitlines()  # a missing file must end the run: the work would count as done
    file.unlink()
    said = [json.loads(line) for line in lines]
    return work, End(said, os.waitstatus_to_exitcode(status), used.ru_utime + used.ru_stime)


def _end_group(pid: int) -> None:
    """Ends what a child has started, which is in its process group."""
    with suppress(ProcessLookupError):
        os.killpg(pid, signal.SIGKILL)
