"""The relay's reactor. A request wakes it four times, and a pass through Trio's scheduler costs more than the work."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from trio_sentinel.runtime.sockets.poller import EpollPoller
from trio_sentinel.runtime.sockets.reactor import EVENTS_PER_TURN, TURN_S, Reactor

WAIT_S: Final = 0.001
MOST_ROUNDS: Final = 16
"""`when_idle` waits for at most this many rounds."""


class EagerReactor(Reactor):
    """While sockets keep becoming ready, a turn goes on for `TURN_S`, and blocks the thread for `WAIT_S` at a time."""

    def __init__(self) -> None:
        self._epoll = EpollPoller()
        super().__init__(poller=self._epoll)
        self._idle_callback: Callable[[], None] | None = None
        self._rounds_left = 0

    def when_idle(self, callback: Callable[[], None]) -> None:
        """Call it once, when no socket is ready. For handlers only, and for one callback at a time."""
        if self._idle_callback is None:
            self._idle_callback, self._rounds_left = callback, MOST_ROUNDS

    def turn(self) -> None:
        """Serve whole rounds, and then do everything else."""
        end, watched = self.stopwatch_s() + TURN_S, self._watched
        super().turn()
        while not self._round and self.stopwatch_s() < end:
            ready = self._epoll.block(0 if self._idle_callback else WAIT_S, EVENTS_PER_TURN)
            if not (ready or self._idle_callback):
                break
            for one, events in [(watched[fd], events) for fd, events in ready]:
                if not one.closed:
                    one.on_ready(events)
            self._rounds_left -= 1
            if not ready or self._rounds_left <= 0:
                self._call_idle()
            if self._deferred or self._after_round:
                self._waker.wake()  # this round may have read the byte that asked for their turn
                break
        self._call_idle()

    def _call_idle(self) -> None:
        callback, self._idle_callback = self._idle_callback, None
        if callback is not None:
            callback()
