"""Host names -> numeric IPs, in worker threads, so that a slow name server does not stop the event loop.

A lookup has a deadline. The thread cannot be stopped then: it goes on, and counts as one of MAX_THREADS until it ends.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import trio

from trio_sentinel.adapters.lookup import ask_system_for_all

DEADLINE_S: Final = 5.0
MAX_THREADS: Final = 8
MAX_QUESTIONS: Final = 1024
MAX_ADDRESSES: Final = 64
"""At most this many addresses of one name are reported."""

Ask = Callable[[str], str | Sequence[str] | None]


class Resolver:
    """Looks names up, and calls `on_result(host, ip)` from a task of `nursery`, once for each lookup. Where a name has
    more addresses, they follow as further arguments.

    A name that is being looked up is not looked up twice at the same time. The address is None when the name is
    unknown, the answer took too long, or there are too many lookups.
    """

    def __init__(
        self,
        nursery: trio.Nursery,
        on_result: Callable[..., None],
        *,
        deadline_s: float = DEADLINE_S,
        ask: Ask = ask_system_for_all,
    ) -> None:
        self._nursery = nursery
        self._on_result = on_result
        self._deadline_s = deadline_s
        self._ask = ask
        self._asked: set[str] = set()
        self._threads = trio.CapacityLimiter(MAX_THREADS)

    def resolve(self, host: str) -> None:
        """Look `host` up. `on_result` is never called before this returns."""
        if host in self._asked:
            return
        crowded = len(self._asked) >= MAX_QUESTIONS
        self._asked.add(host)
        self._nursery.start_soon(self._answer, host, 0.0 if crowded else self._deadline_s, name=f"resolve {host}")

    async def _answer(self, host: str, deadline_s: float) -> None:
        found: str | Sequence[str] | None = None
        with trio.move_on_after(deadline_s):
            found = await trio.to_thread.run_sync(self._ask, host, abandon_on_cancel=True, limiter=self._threads)
        self._asked.discard(host)
        addresses = (found,) if isinstance(found, str) else found or (None,)
        self._on_result(host, *addresses[:MAX_ADDRESSES])
