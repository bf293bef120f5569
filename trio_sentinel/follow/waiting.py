"""Waiting on Trio or asyncio for updates from the background thread."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

try:
    import anyio
except ModuleNotFoundError:
    raise ModuleNotFoundError(
        "follow_master needs anyio on Trio and asyncio: pip install 'trio-sentinel[client]'", name="anyio"
    ) from None

from trio_sentinel.follow.known import Known, Told
from trio_sentinel.follow.targets import MasterTarget
from trio_sentinel.model.values import Address


async def wait_address(target: MasterTarget, timeout_s: float) -> Address:
    """Where a new connection of `target` leads, as soon as there is such a server. Raises what `target` says."""
    with anyio.move_on_after(timeout_s):
        while True:
            told = target.known.told
            if (address := target.find()) is not None:
                return address
            await wait_change(target.known, told)
    raise target.failure()


@contextmanager
def until_moved(target: MasterTarget, address: Address) -> Iterator[None]:
    """Cancel the block, which connects to `address`, when that is the wrong server. Then raises OSError."""
    run_soon = _run_soon()
    with anyio.CancelScope() as scope:

        def ring() -> None:
            if not target.connections.allows(address):
                with suppress(RuntimeError):  # the event loop has ended
                    run_soon(scope.cancel)

        with target.known.ringing(ring):
            ring()
            yield
    if scope.cancelled_caught:
        raise ConnectionAbortedError("the master has moved")


async def wait_change(known: Known, told: Told) -> None:
    """Wait until there is something newer than `told`."""
    news, run_soon = anyio.Event(), _run_soon()

    def ring() -> None:
        with suppress(RuntimeError):  # the event loop has ended
            run_soon(news.set)

    with known.ringing(ring):
        if known.told is told and not known.closed:
            await news.wait()


def _run_soon() -> Callable[[Callable[[], object]], object]:
    """How another thread calls a function in this event loop."""
    token = trio_token()
    return asyncio.get_running_loop().call_soon_threadsafe if token is None else token.run_sync_soon


def trio_token() -> Any:
    """The token of this thread's Trio run, or None."""
    try:
        return sys.modules["trio"].lowlevel.current_trio_token()
    except KeyError, RuntimeError, AttributeError:  # no Trio; another event loop; another thread is importing it
        return None
