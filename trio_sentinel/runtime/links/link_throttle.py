"""Connections to servers that take more than their share wait, one after the other.

Anybody who can write to one server can make it send any amount: hellos without end, an INFO of megabytes, and all that
from a thousand replicas that do not exist. All of them together get a tenth of the time; other connections do not wait.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from attrs import define

SLICE_S: Final = 0.001
"""A connection that takes longer for one batch of received data must wait before it goes on."""
WAIT_FACTOR: Final = 9
MAX_COST_S: Final = 0.1  # what seems to take longer was a pause of the machine


@define(eq=False, repr=False)
class LinkThrottle:
    """Shared by all links. `call_later` is that of the reactor."""

    clock_s: Callable[[], float] = time.perf_counter
    call_later: Callable[[Callable[[], None], float], None] = lambda callback, delay_s: callback()
    _free_at_s: float = 0.0

    def wait(self, go_on: Callable[[], None], took_s: float) -> None:
        """Call `go_on` after all that wait already, and after nine times what this connection took."""
        now_s = self.clock_s()
        self._free_at_s = max(now_s, self._free_at_s) + WAIT_FACTOR * min(took_s, MAX_COST_S)
        self.call_later(go_on, self._free_at_s - now_s)
