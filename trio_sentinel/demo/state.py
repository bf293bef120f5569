"""What the demo knows about its processes: events of the sentinels, roles of the servers, and writes of the client.

One task for each sentinel receives its events, and another asks the servers for their roles ten times a second. Both
change `DemoRun`. `DemoRun.wait` looks at each change.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable
from typing import Any

import trio
from attrs import define, field
from trio_util import AsyncValue

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import NoAnswer, open_connection
from trio_sentinel.demo.event_texts import EventDescriber, Importance, PublishedEvent
from trio_sentinel.demo.options import Options
from trio_sentinel.demo.processes import LOOPBACK, Child, Processes
from trio_sentinel.demo.screen import EventLine, Screen, Status
from trio_sentinel.demo.writer import Writer
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.values import Address
from trio_sentinel.wire.fields import info_fields
from trio_sentinel.wire.replies import ErrorText

POLL_S = 0.1
BAR = 30
"""How many tenths of a second the row of bars shows."""


async def ask(child: Child, *words: str, within_s: float = 0.5) -> Any:
    """Send one command over a new connection. Raises NoAnswer, also for an error."""
    where = Address(LOOPBACK, child.port)
    async with open_connection(where, Access(timeout_s=within_s), resp3=False) as connection:
        reply = await connection.ask(*words)
    if isinstance(reply, ErrorText):
        raise NoAnswer(where, because(Code.ERROR_REPLY, error=reply.text))
    return reply


@define(eq=False)
class DemoRun:
    """What is known so far, and a way to wait for more."""

    options: Options
    screen: Screen
    processes: Processes
    writer: Writer
    describer: EventDescriber
    title: str = "starting"
    staying: bool = False
    """The user may end processes now, so that is no error."""
    changes: AsyncValue[int] = field(factory=lambda: AsyncValue(0))
    fault_at: float | None = None
    old_master: Child | None = None
    events: list[PublishedEvent] = field(factory=list)
    unshown: list[EventLine] = field(factory=list)
    show_lock: trio.Lock = field(factory=trio.Lock)
    roles: dict[str, str] = field(factory=dict)
    fenced: set[str] = field(factory=set)
    """The masters that refuse writes, because they have too few replicas."""
    views: dict[str, str] = field(factory=dict)
    """The master that each sentinel reports."""
    rates: deque[int] = field(factory=lambda: deque([0] * BAR, maxlen=BAR))

    # ------------------------------------------------------------ events

    def note(self, event: PublishedEvent) -> None:
        """Add an event that a sentinel published."""
        self.events.append(event)
        text = self.describer.describe(event)
        if event.channel == "+switch-master":
            self.views[event.sentinel] = self.describer.server(event.payload.split()[4])
        if self.fault_at is not None and (self.options.verbose or text.importance is not Importance.MINOR):
            self.unshown.append((self.after_ms(event.at), event.sentinel, text, event.channel))
        self.changes.value += 1

    async def show_events(self) -> None:
        """Show the new events, all at once and in a thread, because drawing takes longer than an election."""
        async with self.show_lock:
            lines, self.unshown = self.unshown, []
            if lines:
                await trio.to_thread.run_sync(self.screen.events, lines)

    def after_ms(self, at: float) -> int:
        """The time from the fault to `at`."""
        assert self.fault_at is not None
        return round((at - self.fault_at) * 1000)

    def first_ms(self, *channels: str, kind: str = "") -> int | None:
        """When the first event of `channels` came after the fault. Its payload must begin with `kind`."""
        found = (event for event in self.since_fault() if event.channel in channels and event.payload.startswith(kind))
        event = next(found, None)
        return None if event is None else self.after_ms(event.at)

    def since_fault(self) -> list[PublishedEvent]:
        return [] if self.fault_at is None else [event for event in self.events if event.at >= self.fault_at]

    async def wait(self, condition: Callable[[], bool], limit_s: float) -> bool:
        """Wait until `condition` holds. Returns False when that takes longer than `limit_s`."""
        with trio.move_on_after(limit_s):
            await self.changes.wait_value(lambda _: condition())
            return True
        return False

    # ------------------------------------------------------------ tasks

    @staticmethod
    async def write(writer: Writer) -> None:
        """Run a client in a thread, until it is stopped or this is cancelled."""
        try:
            await trio.to_thread.run_sync(writer.run, abandon_on_cancel=True)
        finally:
            writer.stop()

    async def watch(self, child: Child) -> None:
        """Receive the events of one sentinel."""
        while True:
            try:
                where = Address(LOOPBACK, child.port)
                async with open_connection(where, Access(), resp3=False, endless=True) as connection:
                    await connection.ask("PSUBSCRIBE", "*")
                    while True:
                        _, _, channel, payload = await connection.hear()
                        if channel[0] in "+-":
                            at = time.monotonic()
                            self.note(PublishedEvent(at=at, sentinel=child.name, channel=channel, payload=payload))
            except NoAnswer:
                await trio.sleep(POLL_S)

    async def poll_servers(self) -> None:
        """Ask the servers for their roles, count writes, refresh the panel, and check that no process has ended."""
        seen = 0
        while True:
            for server in self.processes.servers:
                self.roles[server.name] = await self._role(server)
            written = len(self.writer.acknowledged)
            self.rates.append(written - seen)
            seen = written
            if not self.staying:
                self.processes.check()
            await self.show_events()
            self.screen.show(self._status(written))
            self.changes.value += 1
            await trio.sleep(POLL_S)

    async def _role(self, server: Child) -> str:
        self.fenced.discard(server.name)
        if server.process is None:
            return "…"
        if server.process.poll() is not None:
            return "killed"
        try:
            reply = info_fields(await ask(server, "INFO", "replication"))
        except NoAnswer:
            return "no answer"
        if reply["role"] == "master":
            if reply.get("min_slaves_good_slaves") == "0":
                self.fenced.add(server.name)
            return "master"
        return "replica" if reply["master_link_status"] == "up" else "replica, not synced"

    def _status(self, written: int) -> Status:
        last = self.writer.last_ok_at
        silence_ms = 0 if last is None else round((time.monotonic() - last) * 1000)
        roles = self.roles | dict.fromkeys(self.fenced, "master, fenced")
        return Status(
            title=self.title,
            servers=tuple((s.name, s.address, roles.get(s.name, "…")) for s in self.processes.servers),
            sentinels=tuple((s.name, s.address, self.views.get(s.name, "…")) for s in self.processes.sentinels),
            acknowledged=written,
            rates=tuple(self.rates),
            failing_ms=silence_ms if silence_ms > 300 else None,
        )
