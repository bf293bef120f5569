"""Passes a master's new address straight to the held role checks. Journal entries are batched, and come too late."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

import trio
from attrs import define, field, frozen

from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observe.support import Support
from trio_sentinel.model.state import AnnouncedHandover
from trio_sentinel.model.values import Address
from trio_sentinel.running import Running


@frozen
class Switch:
    """All that a role check needs to know of a new master, so that it need not ask the monitoring loop again."""

    address: str
    support: Support


Announce: TypeAlias = Callable[[Mapping[str, Switch]], None]


@define(eq=False)
class NextSwitch:
    """The next switch of one master."""

    happened: trio.Event = field(factory=trio.Event)
    switch: Switch | None = None


@define(eq=False)
class Switches:
    """`watch` runs on the monitoring loop, the other methods on the loop of the HTTP server."""

    _next: dict[str, NextSwitch] = field(factory=dict, init=False)
    _watched: frozenset[str] = field(default=frozenset(), init=False)
    """The only value that both threads use. It is replaced, never changed."""

    def next(self, name: str) -> NextSwitch:
        """Call this before reading the master's address, so that no switch is missed."""
        if name not in self._next:
            self._next[name] = NextSwitch()
            self._watched = frozenset(self._next)
        return self._next[name]

    def wake(self, switches: Mapping[str, Switch]) -> None:
        """End the wait for these masters."""
        for name, switch in switches.items():
            waiting, self._next[name] = self._next[name], NextSwitch()
            waiting.switch = switch
            waiting.happened.set()

    async def watch(self, sentinel: Running, announce: Announce) -> None:
        """Announce the watched masters whose address or notice of a handover may have changed, until cancelled."""
        known: dict[str, tuple[Address, AnnouncedHandover | None]] = {}
        while True:
            await sentinel.wait_change()
            state = sentinel.bridge.state
            masters = (state.masters[name] for name in self._watched if name in state.masters)
            now = {master.name: (master.current_address, master.handover) for master in masters}
            switches = {
                name: Switch(shown(state, address), support)
                for name, (address, notice) in now.items()
                if known.get(name) != (address, notice) and (support := sentinel.support(name)) is not None
            }
            if switches:
                announce(switches)
            known = now
