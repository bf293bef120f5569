"""The application of a day: one connection to the master, as a Sentinel client keeps it.

It asks a sentinel for the master, and keeps its connection until that is reset, times out or answers READONLY, or until
a sentinel publishes ``+switch-master``. Other errors leave the connection open. Its host reaches all other hosts.
"""

from __future__ import annotations

from typing import Any, ClassVar, Final

from attrs import Factory, define, frozen

from trio_sentinel.model import effects as fx
from trio_sentinel.model.engine import Engine
from trio_sentinel.model.events import Event, MasterSwitched
from trio_sentinel.model.inputs import PingAnswered
from trio_sentinel.model.values import Address, Channel, ServerLink
from trio_sentinel.model.views import is_withheld
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel, Write
from trio_sentinel.sim.fast.network import Connection
from trio_sentinel.sim.search.runs import CLIENTS

NAME: Final = "mymaster"
ADDRESS: Final = Address(f"{CLIENTS}.1", 0)
WRITE_MS, RETRY_MS = 500, 250
"""The pause after a write, and after a failure."""
TIMEOUT_MS: Final = 3000
EVENT_MS: Final = 20
"""How long a pool needs to act on an event."""


@frozen
class Acknowledged:
    """A write, and the process that accepted it."""

    write: Write
    server: FakeServer
    life: int


@define(eq=False)
class Client:
    """Writes for the whole day. The network calls `opened`, `lost` and `hear`, as it does for a sentinel."""

    closes_on_readonly: ClassVar[bool] = True

    cluster: Cluster
    writes: list[Acknowledged] = Factory(list)
    confirmed: set[Write] = Factory(set)
    """Those that a replica had before the next one was sent."""
    address: Address = ADDRESS
    life: int = 1
    renews_attempts: bool = False
    _connection: Connection | None = None
    _asked_at_ms: int | None = None
    """Since when it waits for its connection, or for a reply."""
    _next_ms: int = 0
    _preferred: SimSentinel | None = None

    def begin(self) -> None:
        """Write from now on."""
        self.cluster.subscribers.append(self._hear_event)
        self.cluster.world.every(RETRY_MS, self._tick)

    def write(self, server: FakeServer) -> bool:
        """Returns whether `server` has accepted a write."""
        if self.writes and (last := self.writes[-1]).server is server:
            if any(feed.replica.has(last.write) for feed in server.feeds.values()):
                self.confirmed.add(last.write)
        if (write := server.write()) is None:
            return False
        self.writes.append(Acknowledged(write, server, server.life))
        if (meter := self.cluster.network.meter) is not None:
            meter.acknowledged(write)
        return True

    def _tick(self) -> None:
        now_ms = self.cluster.world.now_ms
        if self._asked_at_ms is not None and now_ms - self._asked_at_ms >= TIMEOUT_MS:
            self._close()
        if self._connection is None:
            self._connect()
        elif self._asked_at_ms is None and now_ms >= self._next_ms:
            self._send(self._connection)

    def _connect(self) -> None:
        if (address := self._find_master()) is not None:
            self._asked_at_ms = self.cluster.world.now_ms
            self._connection = self.cluster.network.dial(self, ServerLink(NAME, address), Channel.COMMAND, address)

    def _find_master(self) -> Address | None:
        for sentinel in (self._preferred, *self.cluster.sentinels.values()):
            if sentinel is not None and sentinel.runs and (master := sentinel.master(NAME)) is not None:
                engine = sentinel.engine
                if not (isinstance(engine, Engine) and is_withheld(engine.state, engine.observations, master)):
                    self._preferred = sentinel
                    return master.current_address
        return None

    def _send(self, connection: Connection) -> None:
        """A fake server has no command for a write. A PING takes its place on the connection."""
        self._asked_at_ms = self.cluster.world.now_ms
        self.cluster.network.send(connection, fx.SendPing(connection.link))

    def _close(self) -> None:
        if self._connection is not None:
            self.cluster.network.close(self._connection)
        self._connection = self._asked_at_ms = None

    def _hear_event(self, sentinel: SimSentinel, event: Event) -> None:
        if type(event) is MasterSwitched:
            self._preferred = sentinel
            if self._connection is not None and self._connection.target != event.new:
                self._close()

    # ------------------------------------------------------------ called by the network

    def opened(self, connection: Connection) -> None:
        self._send(connection)

    def lost(self, connection: Connection, reason: str) -> None:
        if connection is self._connection:
            self._close()

    def hear(self, connection: Connection, item: Any) -> None:
        if connection is not self._connection or type(item) is not PingAnswered:
            return
        self._asked_at_ms = None
        if self.write(connection.far):
            self._next_ms = self.cluster.world.now_ms + WRITE_MS - RETRY_MS
        elif connection.far.master is not None and self.closes_on_readonly:
            self._close()


@define(eq=False)
class PooledClient(Client):
    """A busy connection of a pool such as ``JedisSentinelPool``. It asks for the master once, and then follows only
    ``+switch-master``. It replaces its connection only when that breaks, and does so immediately."""

    closes_on_readonly: ClassVar[bool] = False

    _master: Address | None = None
    _is_connected: bool = False

    def _find_master(self) -> Address | None:
        self._master, self._is_connected = self._master or super()._find_master(), False
        return self._master

    def _hear_event(self, sentinel: SimSentinel, event: Event) -> None:
        if type(event) is MasterSwitched:
            self.cluster.world.after(EVENT_MS, setattr, self, "_master", event.new)

    def lost(self, connection: Connection, reason: str) -> None:
        super().lost(connection, reason)
        if self._connection is None and self._is_connected:
            self._connect()

    def hear(self, connection: Connection, item: Any) -> None:
        self._is_connected = type(item) is PingAnswered and item.text == "PONG"
        super().hear(connection, item)
