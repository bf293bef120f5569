"""Wakes held role checks as soon as a master has a new address. Journal entries are batched, and come too late."""

from __future__ import annotations

from collections.abc import Callable, Iterable

import trio
from attrs import define, field

from trio_sentinel.model.values import Address
from trio_sentinel.running import Running


@define(eq=False)
class Switches:
    """`watch` runs on the monitoring loop, the other methods on the loop of the HTTP server."""

    _events: dict[str, trio.Event] = field(factory=dict, init=False)
    _watched: frozenset[str] = field(default=frozenset(), init=False)
    """The only value that both threads use. It is replaced, never changed."""

    def next(self, name: str) -> trio.Event:
        """An event that is set at the next switch of this master. Get it before reading the master's address."""
        if name not in self._events:
            self._events[name] = trio.Event()
            self._watched = frozenset(self._events)
        return self._events[name]

    def wake(self, names: Iterable[str]) -> None:
        """These masters may have a new address."""
        for name in names:
            self._events[name].set()
            self._events[name] = trio.Event()

    async def watch(self, sentinel: Running, announce: Callable[[tuple[str, ...]], None]) -> None:
        """Announce the watched masters whose address has changed, until cancelled."""
        known: dict[str, Address] = {}
        while True:
            await sentinel.wait_change()
            masters = sentinel.bridge.state.masters
            now = {name: masters[name].current_address for name in self._watched if name in masters}
            if changed := tuple(name for name, address in now.items() if known.get(name) != address):
                announce(changed)
            known = now
