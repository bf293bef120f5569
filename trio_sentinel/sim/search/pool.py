"""Calls a function in several processes and returns the results in order."""

from __future__ import annotations

import itertools
import math
import multiprocessing
import pickle
import signal
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from multiprocessing import resource_tracker
from multiprocessing.pool import AsyncResult, Pool
from multiprocessing.process import BaseProcess
from types import ModuleType

AHEAD = 4
"""How many tasks wait for each process. The queue must have a limit, because there may be no last task."""
LOOK_S = 1.0
"""How often the parent checks that the processes are alive."""


def in_parallel[Work, Result](
    function: Callable[[Work], Result], tasks: Iterable[Work], jobs: int, *, seconds: float | None = None
) -> Iterator[Result]:
    """``map(function, tasks)`` in `jobs` processes, or fewer when there are fewer tasks. One job needs no other
    process. `function` must be importable. After `seconds` no more results are awaited; one job finishes its task.

    Raises ChildProcessError when one of the processes is killed, because the result of its task never comes.
    """
    until_s = math.inf if seconds is None else time.monotonic() + seconds
    rest = iter(tasks)
    first = list(itertools.islice(rest, max(jobs, 1)))
    tasks, jobs = itertools.chain(first, rest), len(first)
    if jobs <= 1:
        for result in map(function, tasks):
            yield result
            if time.monotonic() >= until_s:
                return
        return
    others = set(multiprocessing.active_children())
    with ExitStack() as ends:
        with _started_apart(function), _interrupts_left_to_parent():
            pool = ends.enter_context(multiprocessing.get_context("spawn").Pool(jobs))
        workers = set(multiprocessing.active_children()) - others
        with suppress(_TimeOver):
            yield from _in_order(pool, function, tasks, jobs, workers, until_s)


@contextmanager
def _interrupts_left_to_parent() -> Iterator[None]:
    """Block SIGINT while the processes start. A terminal sends Ctrl-C to all processes; these inherit the block, and
    the parent ends them. The resource tracker must run before, because its start unblocks the signal."""
    resource_tracker.ensure_running()
    before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextmanager
def _started_apart[Work, Result](function: Callable[[Work], Result]) -> Iterator[None]:
    """Hide the user's main module from new processes, unless `function` is defined there. They would import it, and a
    script without ``if __name__ == "__main__"`` would start itself again. A script from stdin has no file to import."""
    main = sys.modules["__main__"]
    if b"__main__" not in pickle.dumps(function):
        sys.modules["__main__"] = ModuleType("__main__")
    try:
        yield
    finally:
        sys.modules["__main__"] = main


def _in_order[Work, Result](
    pool: Pool,
    function: Callable[[Work], Result],
    tasks: Iterator[Work],
    jobs: int,
    workers: set[BaseProcess],
    until_s: float,
) -> Iterator[Result]:
    ahead = [pool.apply_async(function, (work,)) for work in itertools.islice(tasks, AHEAD * jobs)]
    while ahead:
        result = _awaited(ahead.pop(0), workers, until_s)
        ahead += [pool.apply_async(function, (work,)) for work in itertools.islice(tasks, 1)]
        yield result


class _TimeOver(Exception):
    """The result that is awaited comes too late."""


def _awaited[Result](result: AsyncResult[Result], workers: set[BaseProcess], until_s: float) -> Result:
    while True:
        left_s = until_s - time.monotonic()
        try:
            return result.get(min(LOOK_S, max(left_s, 0.0)))
        except multiprocessing.TimeoutError:
            if left_s <= 0:
                raise _TimeOver from None
            if not all(worker.is_alive() for worker in workers):
                raise ChildProcessError(
                    "a simulation worker died; it may have been killed or run out of memory"
                ) from None
