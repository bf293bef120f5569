"""Virtual time: a heap of planned actions, which decides alone what happens next."""

from __future__ import annotations

import random
from collections.abc import Callable
from heapq import heapify, heappop, heappush
from typing import Any

Action = Callable[..., object]


class World:
    """A clock in whole milliseconds, a queue of planned actions, and the random numbers of the run."""

    def __init__(self, seed: float | str | bytes | None) -> None:
        self.random = random.Random(seed)
        self.now_ms = 1_000_000
        self._queue: list[tuple[int, int, Action, tuple[Any, ...]]] = []
        self.steps = 0
        """How many actions have been planned so far."""

    def at(self, at_ms: int, action: Action, *args: Any) -> None:
        """Do ``action(*args)`` at `at_ms`, after all earlier plans for the same moment."""
        self.steps += 1
        if at_ms < self.now_ms:
            at_ms = self.now_ms
        heappush(self._queue, (at_ms, self.steps, action, args))

    def after(self, delay_ms: int, action: Action, *args: Any) -> None:
        """Do ``action(*args)`` in `delay_ms`."""
        self.at(self.now_ms + delay_ms, action, *args)

    def every(self, period_ms: int, action: Action) -> None:
        """Do ``action()`` once in each period, for the first time in `period_ms`."""
        self.after(period_ms, self._again, period_ms, action)

    def _again(self, period_ms: int, action: Action) -> None:
        self.every(period_ms, action)
        action()

    def bring_forward(self, actions: tuple[Action, ...], at_ms: int) -> list[tuple[Any, ...]]:
        """Do all planned calls of one of the `actions` at `at_ms` at the latest, in the order in which they were
        planned. Returns the arguments of those that were moved."""
        moved = []
        for position, (due_ms, number, action, args) in enumerate(self._queue):
            if due_ms > at_ms and action in actions:
                self._queue[position] = at_ms, number, action, args
                moved.append(args)
        heapify(self._queue)
        return moved

    def run_until(self, end_ms: int) -> None:
        """Let time pass up to and including `end_ms`."""
        queue = self._queue
        while queue and queue[0][0] <= end_ms:
            self.now_ms, _, action, args = heappop(queue)
            action(*args)
        self.now_ms = end_ms

    def run_for(self, length_ms: int) -> None:
        """Let `length_ms` pass."""
        self.run_until(self.now_ms + length_ms)

    @property
    def waiting(self) -> int:
        """How many planned actions are not done yet. This must not grow without limit (property 32)."""
        return len(self._queue)


class WorldRandom:
    """The random numbers of the model, taken from those of the run."""

    def __init__(self, source: random.Random) -> None:
        self._source = source

    def below(self, limit: int) -> int:
        """A uniform integer in 0..limit-1."""
        return self._source.randrange(limit)
