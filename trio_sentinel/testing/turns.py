"""Deployments of one process take turns with the work that keeps the interpreter busy: starts and failovers.

All together they would be so slow that sentinels find healthy servers down, and no failover ends.
"""

from __future__ import annotations

import os
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Final

import trio

AT_ONCE: Final = 3
TURN_S: Final = 10.0
"""How long a failover may have its turn. A test may keep it from ending."""
POLL_S: Final = 0.02


class Turns:
    """Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._free = AT_ONCE
        self._urgent = 0
        """How many urgent ones wait. They go before the others."""

    def take(self, *, urgent: bool) -> bool:
        """Whether there is one."""
        with self._lock:
            if self._free == 0 or (self._urgent > 0 and not urgent):
                return False
            self._free -= 1
            return True

    def give_back(self) -> None:
        """For the next one."""
        with self._lock:
            self._free += 1

    @contextmanager
    def asking(self, *, urgent: bool) -> Iterator[None]:
        """Inside the block a caller waits."""
        with self._lock:
            self._urgent += urgent
        try:
            yield
        finally:
            with self._lock:
                self._urgent -= urgent


_turns = Turns()


@asynccontextmanager
async def turn(*, urgent: bool) -> AsyncIterator[None]:
    """Wait for one, and have it for the block. Failovers are urgent: a deployment that has moved can end, and one that
    starts needs even more time."""
    turns = _turns
    with turns.asking(urgent=urgent):
        while not turns.take(urgent=urgent):  # noqa: ASYNC110 - each deployment has an event loop of its own
            await trio.sleep(POLL_S)
    try:
        yield
    finally:
        turns.give_back()


def _start_anew() -> None:
    """In a forked process, where nothing releases a turn."""
    global _turns
    _turns = Turns()


os.register_at_fork(after_in_child=_start_anew)
