"""A clock that can be put forward, for sentinels whose rules count hours and days.

``python -m tests.lab.moves.clock FILE WORDS...`` is ``trio-sentinel WORDS...`` whose monotonic clock shows as many
seconds more as FILE says. Nothing else differs.
"""

from __future__ import annotations

import mmap
import struct
import sys
import time
from functools import partial
from pathlib import Path

import trio

STEP_S = 1.5
"""A sentinel that finds more than two seconds gone decides nothing for a while (TILT)."""
PAUSE_S = 0.1
_SECONDS = struct.Struct("d")


class MovableClock(trio.abc.Clock):
    """`path` has the seconds by which it is ahead."""

    def __init__(self, path: Path) -> None:
        with path.open("r+b") as file:
            self._ahead_s = mmap.mmap(file.fileno(), _SECONDS.size)

    def start_clock(self) -> None:
        """Nothing to do."""

    def current_time(self) -> float:
        return time.monotonic() + float(_SECONDS.unpack_from(self._ahead_s)[0])

    def deadline_to_sleep_time(self, deadline: float) -> float:
        return max(0.0, deadline - self.current_time())

    def put_forward(self, seconds: float) -> None:
        """All at once."""
        _SECONDS.pack_into(self._ahead_s, 0, _SECONDS.unpack_from(self._ahead_s)[0] + seconds)

    def run_fast(self, seconds: float) -> None:
        """In steps after which everybody has time to answer."""
        while seconds > 0:
            self.put_forward(min(seconds, STEP_S))
            seconds -= STEP_S + PAUSE_S
            time.sleep(PAUSE_S)


def new_clock(path: Path) -> MovableClock:
    """A clock that shows the right time."""
    path.write_bytes(_SECONDS.pack(0.0))
    return MovableClock(path)


if __name__ == "__main__":
    file = sys.argv.pop(1)
    trio.run = partial(trio.run, clock=MovableClock(Path(file)))  # type: ignore[misc]
    from trio_sentinel.__main__ import main

    raise SystemExit(main())
