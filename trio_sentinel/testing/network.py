"""The connections between the processes of a local deployment, some of which can be cut.

Every process listens on a unix socket. Its entrance is a TCP port of 127.0.0.1 that passes the bytes on. Each
server and each sentinel connects from a loopback address of its own, so an entrance knows who comes. Everybody else is
the client. A relay and a discovery port need TCP, so they listen on that address, behind a second entrance.
"""

from __future__ import annotations

import socket
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final
from weakref import WeakSet

import trio
from attrs import define, field
from trio_util import RepeatedEvent

from trio_sentinel.model.values import Address

LOOPBACK: Final = "127.0.0.1"
CLIENT: Final = "client"
"""The place of the application: everything that is no process of the deployment."""
BYTES_AT_ONCE: Final = 65536
BACKLOG: Final = 511
PAUSE_S: Final = 0.05
IP_MINTTL: Final = 21
"""The kernel drops packets with a lower TTL before TCP sees them. Unlike a filter, this needs no privileges."""
MAX_TTL: Final = 255


@define(eq=False)
class Network:
    """Which places reach each other. Places are the names of processes, and ``CLIENT``."""

    cut: set[tuple[str, str]] = field(factory=set)
    places: dict[str, str] = field(factory=dict)
    """The process that connects from a loopback address."""
    dead: set[str] = field(factory=set)
    """The places whose hosts have no power."""
    _healed: RepeatedEvent = field(factory=RepeatedEvent)

    def source(self, place: str) -> str:
        """The loopback address from which the process `place` connects."""
        number = len(self.places) + 2
        address = f"127.0.{number // 250}.{number % 250 + 1}"
        self.places[address] = place
        return address

    @contextmanager
    def entrance(self, place: str, path: Path) -> Iterator[Entrance]:
        """The TCP port of the process `place`, which listens on the unix socket at `path`. Ours inside the block."""
        entrance = Entrance(self, place, str(path))
        try:
            yield entrance
        finally:
            entrance.release()

    def separate(self, groups: Iterable[frozenset[str]]) -> None:
        """Cut the connections between the groups."""
        parts = tuple(groups)
        self.cut.update((one, other) for a in parts for b in parts if a is not b for one in a for other in b)

    def heal(self) -> None:
        """Repair all connections. What was sent meanwhile arrives now."""
        self.cut.clear()
        self._healed.set()

    def revive(self, place: str) -> None:
        """Connect a dead host again. Partitions remain."""
        self.dead.discard(place)
        self._healed.set()

    def reaches(self, one: str, other: str) -> bool:
        """Whether bytes pass between them."""
        return (one, other) not in self.cut and self.dead.isdisjoint((one, other))

    async def wait_reaches(self, one: str, other: str) -> None:
        """Wait until bytes pass between them."""
        while not self.reaches(one, other):
            await self._healed.wait()


@define(eq=False)
class Entrance:
    """The TCP port of one process. It stays reserved while the process does not run."""

    network: Network
    place: str
    path: str
    """The unix socket of the process."""
    host: str | None = None
    """If set, the process listens there instead, on the port of the same number."""
    second: Entrance | None = None
    """To its relay or its discovery port; opened and closed with this one."""
    address: Address = field(init=False)
    _reserved: socket.socket = field(init=False)
    _listening: ExitStack = field(factory=ExitStack)
    _sockets: WeakSet[trio.socket.SocketType] = field(factory=WeakSet)

    def __attrs_post_init__(self) -> None:
        # Bound, but never listening: connections are refused, and no other socket gets the port. The wildcard
        # reserves it on `host` too, where an outgoing connection could take it.
        self._reserved = self._bind(0, "" if self.host else LOOPBACK)
        self.address = Address(LOOPBACK, self._reserved.getsockname()[1])

    @staticmethod
    def _bind(port: int, host: str = LOOPBACK) -> socket.socket:
        sock = socket.socket()
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((host, port))
        except OSError:
            sock.close()
            raise
        return sock

    def add_second(self, host: str) -> None:
        """Reserve a second port, for which the process listens on `host`."""
        self.second = Entrance(self.network, self.place, self.path, host)

    def open(self, nursery: trio.Nursery) -> None:
        """Accept connections in tasks of `nursery`, until `close`."""
        listener, accepting = trio.socket.from_stdlib_socket(self._bind(self.address.port)), trio.CancelScope()
        self._listening.enter_context(listener).listen(BACKLOG)
        self._listening.callback(accepting.cancel)
        nursery.start_soon(self._accept, listener, accepting, nursery)
        if self.second is not None:
            self.second.open(nursery)

    def close(self) -> None:
        """Refuse connections from now on. The open ones end with the process."""
        self._listening.close()  # not left to the task, because `open` may follow before that runs
        if self.second is not None:
            self.second.close()

    @contextmanager
    def silent(self) -> Iterator[None]:
        """Inside the block, no packet is acknowledged and no connection is accepted, refused or closed, as on a dead
        host. Raises OSError."""
        self._require_ttl(MAX_TTL)
        self.network.dead.add(self.place)
        try:
            yield
        finally:
            self._require_ttl(0)
            self.network.revive(self.place)

    def _require_ttl(self, least: int) -> None:
        for sock in self._sockets:
            if sock.fileno() >= 0:
                sock.setsockopt(socket.IPPROTO_IP, IP_MINTTL, least)

    def release(self) -> None:
        """Give the port back."""
        self._reserved.close()
        if self.second is not None:
            self.second.release()

    async def _accept(
        self, listener: trio.socket.SocketType, listening: trio.CancelScope, nursery: trio.Nursery
    ) -> None:
        self._sockets.add(listener)
        with listener, listening:
            while True:
                try:
                    client, (host, *_) = await listener.accept()
                except OSError:  # no file descriptor is free, or the client has gone already
                    await trio.sleep(PAUSE_S)
                    continue
                self._sockets.add(client)
                nursery.start_soon(self._serve, client, self.network.places.get(host, CLIENT))

    async def _serve(self, client: trio.socket.SocketType, source: str) -> None:
        with client, trio.socket.socket(socket.AF_INET if self.host else socket.AF_UNIX) as process, suppress(OSError):
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self.network.wait_reaches(source, self.place)
            if self.host:
                process.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await process.connect((self.host, self.address.port) if self.host else self.path)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._carry, client, process, source, nursery.cancel_scope)
                await self._carry(process, client, source, nursery.cancel_scope)

    async def _carry(
        self, here: trio.socket.SocketType, there: trio.socket.SocketType, source: str, both: trio.CancelScope
    ) -> None:
        """Pass on what `here` sends. When it ends, both directions end, as for a process that closes its socket."""
        with suppress(OSError):
            while data := await here.recv(BYTES_AT_ONCE):
                await self.network.wait_reaches(source, self.place)
                rest = memoryview(data)
                while rest:
                    rest = rest[await there.send(rest) :]
        await self.network.wait_reaches(source, self.place)
        both.cancel()
