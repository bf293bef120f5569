"""The journal as server-sent events.

1. One task follows the journal on the loop that monitors. Each entry is encoded once, for all clients.
2. A client has no queue, only the id of the last entry that it was sent. So one that reads slowly costs no memory; what
   has left `RECENT` by then, it gets from the journal, as does a client that comes back with ``Last-Event-ID``.
"""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

import trio
from attrs import define, field
from trio_util import RepeatedEvent

from trio_sentinel.reports.history import HistoryReport, JournalEntry
from trio_sentinel.running import Running
from trio_sentinel.wire.documents import as_json

RECENT: Final = 1000
PAGE: Final = 100
JOIN_S: Final = 0.1
"""Entries that come within this time are delivered together ..."""
PAUSE_S: Final = 0.5
"""... and a client gets those of this time together."""
KEEP_ALIVE_S: Final = 15.0
"""After this long without an entry a comment is sent, so that proxies do not close the connection."""
RETRY: Final = b"retry: 2000\n\n"
"""Browsers connect again after two seconds."""


async def follow(sentinel: Running, deliver: Callable[[tuple[JournalEntry, ...]], None]) -> None:
    """Deliver the entries of the journal from now on. Runs on the loop that monitors, until cancelled."""
    last = None
    while True:
        entries = await sentinel.journal.wait_entries(last)
        last = entries[-1].id
        deliver(entries)
        await trio.sleep(JOIN_S)


def encoded(entry: JournalEntry) -> bytes:
    """One server-sent event. JSON has no line breaks, so nothing in it can begin another field."""
    return b"id: %d\ndata: %b\n\n" % (entry.id, as_json(entry))


@define(eq=False)
class Entries:
    """The newest entries of the journal. Lives on the loop of the HTTP server."""

    history: Callable[[int], Awaitable[HistoryReport]]
    """Asks the sentinel for the first `PAGE` entries after an id."""
    _recent: deque[tuple[int, bytes]] = field(factory=lambda: deque(maxlen=RECENT), init=False)
    _dropped: int = field(default=0, init=False)
    """The id of the last entry that is no longer in `_recent`."""
    _news: RepeatedEvent = field(factory=RepeatedEvent, init=False)
    _over: bool = field(default=False, init=False)

    def receive(self, entries: tuple[JournalEntry, ...]) -> None:
        """Called for new entries."""
        for entry in entries:
            if len(self._recent) == RECENT:
                self._dropped = self._recent[0][0]
            self._recent.append((entry.id, encoded(entry)))
        self._news.set()

    def end(self) -> None:
        """End all streams."""
        self._over = True
        self._news.set()

    async def stream(self, after: int | None) -> AsyncIterator[bytes]:
        """The entries after an id; None: from now on."""
        yield RETRY
        last = after if after is not None else self._recent[-1][0] if self._recent else 0
        ask = after is not None
        while not self._over:
            if ask or last < self._dropped:
                page = (await self.history(last)).entries
                ask = len(page) == PAGE
                last = page[-1].id if page else max(last, self._dropped)
                yield b"".join(map(encoded, page))
                continue
            later = [one for one in self._recent if one[0] > last]
            if later:
                last = later[-1][0]
                yield b"".join([event for _, event in later])
                await trio.sleep(PAUSE_S)
                continue
            with trio.move_on_after(KEEP_ALIVE_S) as waiting:
                await self._news.wait()
            if waiting.cancelled_caught:
                yield b":\n\n"
