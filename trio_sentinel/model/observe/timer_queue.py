"""When to look at which timer again: a heap of moments, and for each moment those who share it.

Many timers share a moment, because probes are aligned (``schedule.py``), so the heap stays small. A timer that is
planned anew stays in the list of its old moment and is skipped there: only ``queued_ms`` counts.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.observations import NEVER_MS, Timer
from trio_sentinel.model.observe import schedule
from trio_sentinel.model.values import Millis

LOOKS_AT_ONCE: Final = 256
"""At most this many timers are taken in one batch, so that other tasks can run before the rest."""


class TimerQueue:
    """Which timers to look at, and when."""

    def __init__(self) -> None:
        self.moments: list[Millis] = []
        """A heap: the first is the earliest."""
        self._looks: dict[Millis, list[Timer]] = {}
        """The timers of each moment, in the order in which they were planned."""

    def plan(self, timer: Timer, due_ms: Millis) -> None:
        """Look at `timer` at `due_ms`, unless an earlier moment is planned already."""
        if due_ms < timer.queued_ms:
            timer.queued_ms = due_ms
            sharing = self._looks.get(due_ms)
            if sharing is None:
                self._looks[due_ms] = [timer]
                heapq.heappush(self.moments, due_ms)
            else:
                sharing.append(timer)

    def due(self, now_ms: Millis) -> Iterator[Timer]:
        """The timers that are due, in no order. They stay due."""
        return (timer for moment in self.moments if moment <= now_ms for timer in self._looks[moment])

    def take(self, now_ms: Millis) -> list[Timer]:
        """The timers that are due, earliest first. Those that are not taken stay due."""
        moments, found = self.moments, list[Timer]()
        while moments and moments[0] <= now_ms:
            due_ms = moments[0]
            unseen = self._take(self._looks[due_ms], due_ms, now_ms, found)
            if unseen:
                self._looks[due_ms] = unseen
                break
            heapq.heappop(moments)
            del self._looks[due_ms]
        return found

    def _take(self, timers: list[Timer], due_ms: Millis, now_ms: Millis, found: list[Timer]) -> list[Timer]:
        """Add those to `found` that are still due at this moment; returns those that must wait."""
        for position, timer in enumerate(timers):
            if len(found) >= LOOKS_AT_ONCE:
                return timers[position:]
            if timer.queued_ms != due_ms or timer.gone:
                continue
            timer.queued_ms = NEVER_MS
            if timer.idle_until_ms > now_ms and schedule.is_idle(timer):
                self.plan(timer, timer.idle_until_ms)
            else:
                found.append(timer)
        return []
