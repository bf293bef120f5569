"""A reactor for one test."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator

import trio

from trio_sentinel.runtime.sockets.poller import Poller
from trio_sentinel.runtime.sockets.reactor import Reactor


@contextlib.asynccontextmanager
async def open_reactor(*, later: Poller | None = None) -> AsyncIterator[Reactor]:
    """A running reactor. At the end of the block it is closed with all its connections."""
    reactor = Reactor(later=later)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reactor.run, name="reactor")
        try:
            yield reactor
        finally:
            nursery.cancel_scope.cancel()
