"""The service's tasks, in nested nurseries. Outer nurseries start earlier and stop later than inner ones.

config writer, scripts, journal       needed by all others until they stop
  └ client reactor, sweeper           clients get events until everything inside has stopped
      └ link reactor                  links are closed before the clients
          └ masters, timer, checks    no decisions are made after this
              └ one supervisor each   child scopes for probing, gossip and failover (`links/supervisor.py`)
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Final

import trio
from attrs import define

from trio_sentinel.model.engine import Outcome
from trio_sentinel.model.events import Event
from trio_sentinel.runtime.bridge import Bridge
from trio_sentinel.runtime.clients.registry import SWEEPS_PER_SECOND, Clients
from trio_sentinel.runtime.config_writer import ConfigWriter
from trio_sentinel.runtime.host_checks import HostChecks
from trio_sentinel.runtime.journal import Journal
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.links.supervisor import Supervisors
from trio_sentinel.runtime.optional_services import OptionalServices
from trio_sentinel.runtime.publisher import EventPublisher
from trio_sentinel.runtime.scripts import SCRIPTS, ScriptRunner
from trio_sentinel.runtime.sockets.reactor import Reactor

SWEEP_S: Final = 1 / SWEEPS_PER_SECOND


@define(eq=False, repr=False, kw_only=True)
class Service:
    """The tasks of one sentinel; `assembly.assemble` makes it."""

    links: LinkManager
    optional: OptionalServices
    _supervisors: Supervisors
    _bridge: Bridge
    _publisher: EventPublisher
    _journal: Journal
    _scripts: ScriptRunner
    _config_writer: ConfigWriter
    _host_checks: HostChecks
    _link_reactor: Reactor
    _client_reactor: Reactor
    _clients: Clients
    _on_events: Callable[[tuple[Event, ...]], None]

    @asynccontextmanager
    async def run(self, start: Callable[[], Outcome]) -> AsyncIterator[None]:
        """All tasks run while the block runs. `start` is called when they are ready, and returns the first outcome."""
        async with self._reactors_closed(), _nursery() as outer:
            outer.start_soon(self._config_writer.serve, name="config writer")
            await outer.start(self._journal.serve, name="journal")
            run_scripts = partial(self._scripts.serve, self._publisher.tell)
            await outer.start(self.optional.run, SCRIPTS, run_scripts, name="scripts")
            async with _nursery() as client_tasks:
                await client_tasks.start(self._client_reactor.run, name="client reactor")
                client_tasks.start_soon(self._sweep, name="sweeper")
                async with _nursery() as link_tasks:
                    await link_tasks.start(self._link_reactor.run, name="link reactor")
                    async with _nursery() as masters:
                        self._supervisors.nursery = masters
                        self._begin(start())
                        masters.start_soon(self._bridge.run_timer, name="timer")
                        masters.start_soon(self._host_checks.serve, name="host checks")
                        yield
                    self.links.close()
                self._clients.close_all()
            self._publisher.close()

    @asynccontextmanager
    async def _reactors_closed(self) -> AsyncIterator[None]:
        """A start that is cancelled may not get as far as running them."""
        try:
            yield
        finally:
            self._link_reactor.close_all()
            self._client_reactor.close_all()

    def _begin(self, outcome: Outcome) -> None:
        """Carry out what the start of the engine led to. Its events are those of the file, and no news."""
        self._bridge.on_monitored = self._supervisors.add
        self._bridge.execute(outcome)
        self._bridge.on_events = self._hear

    def _hear(self, events: tuple[Event, ...]) -> None:
        self._on_events(events)
        self._supervisors.on_events(events)

    async def _sweep(self) -> None:
        """Where few clients are connected, one look a second is enough. The timer of the model does that on the way,
        so that it causes no extra wakeup."""
        self._bridge.on_alarm = self._clients.sweep_seldom
        while True:
            await self._clients.busy.wait_value(True)
            await trio.sleep(SWEEP_S)
            self._clients.sweep(self._bridge.now_ms())


@asynccontextmanager
async def _nursery() -> AsyncIterator[trio.Nursery]:
    """A nursery that is cancelled when its block ends, with or without an exception."""
    async with trio.open_nursery() as nursery:
        try:
            yield nursery
        finally:
            nursery.cancel_scope.cancel()
