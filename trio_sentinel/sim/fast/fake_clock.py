"""Makes a simulated world and Trio's fake clock one clock.

No task drives the world: it catches up whenever it is used. So the result does not depend on how a test divides its
sleeps, and a manual jump takes effect without a checkpoint.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from trio_sentinel.sim.fast.world import World

if TYPE_CHECKING:
    from trio.testing import MockClock


class SharedTime:
    """Without a fake clock, time passes only in `advance`. If `follows` is None, it lasts until `take_over`."""

    def __init__(self, world: World, *, follows: bool | None) -> None:
        self._world = world
        self._follows, self._is_chosen = follows is not False, follows is not None
        self._clock = _fake_clock() if self._follows else None
        self._seen_ms = self._clock_ms()

    def take_over(self) -> None:
        """The test advances the world itself. It may sleep for the same time, which must not count twice."""
        if not self._is_chosen:
            self._follows, self._clock = False, None

    def catch_up(self) -> None:
        """Simulate the time that has passed on the fake clock."""
        # A fixture is created before Trio runs, so it meets its clock here. That clock started at 0.
        if self._follows and (clock := _fake_clock()) not in (None, self._clock):
            self._clock, self._seen_ms = clock, 0
        if (behind_ms := self._clock_ms() - self._seen_ms) > 0:
            self._seen_ms += behind_ms
            self._world.run_for(behind_ms)

    def advance(self, length_ms: int) -> None:
        """Let time pass for both."""
        self.catch_up()
        self._world.run_for(length_ms)
        if self._clock is not None:
            self._clock.jump(length_ms / 1000)
            self._seen_ms += length_ms

    def _clock_ms(self) -> int:
        return 0 if self._clock is None else round(self._clock.current_time() * 1000)


def _fake_clock() -> MockClock | None:
    """The clock of the current Trio run, unless real time moves it: that would not be deterministic."""
    if "trio" not in sys.modules:
        return None
    import trio.testing

    clock = trio.lowlevel.current_clock() if trio.lowlevel.in_trio_run() else None
    return clock if isinstance(clock, trio.testing.MockClock) and clock.rate == 0 else None
