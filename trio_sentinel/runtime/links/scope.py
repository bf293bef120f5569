"""A nursery in which synchronous code can start tasks, even before it is open.

The effects of the model are executed synchronously. The first ones for a new master or failover come before Trio has
run the task that opens its nursery."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, TypeAlias

import trio

Work: TypeAlias = Callable[..., Awaitable[object]]


class Scope:
    """The tasks of one part of a supervisor. They all end when it is cancelled, or when the task that runs it is."""

    __slots__ = ("_cancelled", "_nursery", "_waiting")

    def __init__(self) -> None:
        self._waiting: list[tuple[str, Work, tuple[Any, ...]]] | None = []  # None once it has been opened
        self._nursery: trio.Nursery | None = None
        self._cancelled = False

    async def run(self, body: Work = trio.sleep_forever, *args: object) -> None:
        """Open the nursery, and run `body` in it until cancelled."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            try:
                if self._cancelled:
                    self.cancel()
                self._start_waiting()
                await body(*args)
            finally:
                self._nursery = None

    def _start_waiting(self) -> None:
        waiting, self._waiting = self._waiting, None
        for name, work, args in waiting or ():
            self.start(name, work, *args)

    def start(self, name: str, work: Work, *args: object) -> None:
        """Run ``work(*args)`` in a task called `name`. Does nothing after the scope has ended."""
        if self._waiting is not None:
            self._waiting.append((name, work, args))
        elif self._nursery is not None:
            self._nursery.start_soon(work, *args, name=name)

    def is_running(self, name: str) -> bool:
        """Whether a task of this name has been started and has not ended."""
        if self._nursery is None:
            return any(waiting[0] == name for waiting in self._waiting or ())
        return any(task.name == name for task in self._nursery.child_tasks)

    def cancel(self) -> None:
        """Cancel all its tasks, including those that have not run yet."""
        self._cancelled = True
        if self._nursery is not None:
            self._nursery.cancel_scope.cancel()
