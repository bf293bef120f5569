"""Pub/sub connections that are read once in four seconds, and not whenever a hello comes.

Each sentinel says hello on each server every two seconds. With many masters, reading the hellos of one server together
saves most of the work for them.

1. Nothing about a master in trouble waits, and nothing while few are watched: then connections are read as usual.
2. Nothing new waits: the hellos of a master are gathered only while every sentinel says the same directly to us, and
   immediately when it changes. Only two kinds may wait for four seconds: the first hello of a new sentinel, and one
   whose sender has lost its connection to us.
3. The model takes a connection for dead after six seconds without a hello, but never because hellos were not read: a
   connection that brings nothing for four seconds is read as usual again, and each is read before the model judges it.
4. When time becomes short, the reading pauses once for one and a half seconds, so that others are served first.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

import trio
from attrs import Factory, define

PARTS: Final = 40
PART_S: Final = 0.1
"""The time between the reading of two parts of the connections. With many masters the timer rings then anyway."""
MOST_PARTS: Final = 10
"""At most this many parts are read in one go, even after a pause: to read all would take more than 0.1 s."""
LATE_PARTS: Final = 15
"""How many parts late the reading is while there is too little time. With the four seconds that is less than the six
after which the model would have to judge each connection."""
EARLY_S: Final = 0.002
"""A call that comes this much too early, because of rounding, reads its part."""


class Subscription(Protocol):
    """What the batcher needs of `link.PubSubConnection`."""

    closed: bool

    @property
    def master(self) -> str:
        """The name of the master to which the server belongs."""

    def rest(self) -> None:
        """Read only in `read_now`."""

    def wake(self) -> None:
        """Read as usual again."""

    def read_now(self) -> None:
        """Read what has arrived."""


@define(eq=False, repr=False)
class HelloBatcher:
    """The connections that are gathered now. `may_gather` says whether the hellos of a master may wait, `is_overloaded`
    whether the sentinel is overloaded; `call_later` is that of the bridge: this causes no extra wakeup."""

    may_gather: Callable[[str], bool]
    call_later: Callable[[Callable[[], None], float], None]
    is_overloaded: Callable[[], bool] = lambda: False
    clock_s: Callable[[], float] = trio.current_time
    _parts: list[dict[Subscription, None]] = Factory(lambda: [{} for _ in range(PARTS)])
    _part_of: dict[Subscription, int] = Factory(dict)
    _next: int = 0
    """The number of the next part to read, counted from the start of the clock."""
    _running: bool = False
    _rounds: int = 0
    """How often hellos came."""

    def heard(self, connection: Subscription) -> None:
        """Hellos came over `connection`. From now on it is gathered if that does no harm."""
        self._rounds += 1
        if connection in self._part_of:
            connection.rest()
        elif self._may_rest(connection):
            if not self._running:
                self._running, self._next = True, self._due() + 1
                self._call_next()
            number = min(self._next - 1, self._due()) % PARTS
            self._parts[number][connection] = None
            self._part_of[connection] = number
            connection.rest()

    def leave(self, connection: Subscription) -> None:
        """`connection` is closed, or is read as usual from now on."""
        number = self._part_of.pop(connection, None)
        if number is not None:
            del self._parts[number][connection]
            connection.wake()

    def read_due(self) -> None:
        """Read the parts whose time has come."""
        last = self._due()
        first = max(self._next, last - PARTS + 1)
        last = min(last, first + MOST_PARTS - 1)
        for number in range(first, last + 1):
            for connection in tuple(self._parts[number % PARTS]):
                if connection in self._part_of:
                    before = self._rounds
                    connection.read_now()
                    if self._rounds == before or not self._may_rest(connection):
                        self.leave(connection)
        self._next = max(self._next, last + 1)

    def _may_rest(self, connection: Subscription) -> bool:
        return not connection.closed and self.may_gather(connection.master)

    def _tick(self) -> None:
        self.read_due()
        self._running = bool(self._part_of)
        if self._running:
            self._call_next()

    def _call_next(self) -> None:
        self.call_later(self._tick, PART_S * (self._number() + 1) - self.clock_s())

    def _due(self) -> int:
        """The last part that should have been read."""
        return self._number() - (LATE_PARTS if self.is_overloaded() else 0)

    def _number(self) -> int:
        """The number of the part that belongs to this moment."""
        return int((self.clock_s() + EARLY_S) / PART_S)
