"""One follower's view of its master, and its open connections, which are closed once they point to the wrong server.

The background thread updates it; any thread may read it.
"""

from __future__ import annotations

import socket
import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Protocol
from weakref import WeakKeyDictionary

from attrs import Factory, evolve, frozen

from trio_sentinel.follow.settings import Settings
from trio_sentinel.model.values import Address


class MasterAddress(Address):
    """A host and port. Of two addresses, the one with the higher `epoch` is newer."""

    epoch: int

    def __new__(cls, host: str, port: int, epoch: int = 0) -> MasterAddress:
        made = super().__new__(cls, host, port)
        made.epoch = epoch
        return made


@frozen
class Told:
    """What the sentinels and the servers say together."""

    named: Address | None = None
    """The server to which connections may stay open."""
    address: MasterAddress | None = None
    """The master, for new connections."""
    epoch: int = 0
    problems: str = "not asked yet"
    """Why there is no address."""
    lags: Mapping[Address, float] = Factory(dict)
    """How many seconds each replica is behind that can be read."""
    replica_problems: str = "not asked yet"
    """Why others cannot."""


class Connections:
    """Which connections lead where. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._open: WeakKeyDictionary[Any, tuple[Address, Callable[[], object]]] = WeakKeyDictionary()
        self._allowed: Collection[Address] = ()

    def add(self, connection: Any, address: Address, link: Any, close: Callable[[Any], object] | None = None) -> bool:
        """Remember to `close` the socket `link`, by default with `shut_down`, when `connection` leads to the wrong
        server. Only a weak reference to the connection is kept. False if it does already."""
        with self._lock:
            if address not in self._allowed:
                return False
            self._open[connection] = address, partial(close or shut_down, link)
            return True

    def allows(self, address: Address) -> bool:
        """Whether a connection may lead to this server."""
        return address in self._allowed

    def counts(self) -> Counter[Address]:
        """How many lead to each server."""
        with self._lock:
            return Counter(where for where, _ in self._open.values())

    def keep_only(self, allowed: Collection[Address]) -> None:
        """Close all that lead elsewhere."""
        with self._lock:
            if allowed == self._allowed:
                return
            self._allowed = allowed
            old = [(connection, close) for connection, (where, close) in self._open.items() if where not in allowed]
            for connection, _ in old:
                del self._open[connection]
        for _, close in old:
            close()


def shut_down(link: Any) -> None:
    """End a connection at the socket. This wakes readers and writers in any thread, which closing does not."""
    with suppress(OSError):
        if isinstance(link, socket.socket):
            # Not the method of a TLS socket: it would let a thread that writes go on without encryption for a moment.
            socket.socket.shutdown(link, socket.SHUT_RDWR)
        else:
            link.shutdown(socket.SHUT_RDWR)


class Pool(Protocol):
    """Connections to replicas."""

    def close_lost(self, told: Told) -> None:
        """Close those to a server that is lost. Called before the news are shown."""

    def after_fork(self) -> object:
        """Forget the connections of the parent. Returns them, because they must be kept."""


class Known:
    """One follower, for the thread that tells it."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.closed = False
        self.joined = False
        """Whether the thread of this process tells it."""
        self.wants_replicas = False
        self.pools: list[Pool] = []
        self._start_anew()

    def _start_anew(self) -> None:
        self.connections = Connections()
        """Those that are closed immediately when the master moves."""
        self.told = Told()
        self._doubts: list[Address] = []
        """Servers to which connections failed, as long as the thread that tells has not heard of it."""
        self.changed = threading.Condition()
        self._bells: list[Callable[[], object]] = []

    @contextmanager
    def ringing(self, ring: Callable[[], object]) -> Iterator[None]:
        """Inside the block `ring` is called after each change, in the thread that tells it."""
        with self.changed:
            self._bells.append(ring)
        try:
            yield
        finally:
            with self.changed:
                self._bells.remove(ring)

    def after_fork(self) -> list[object]:
        """In a forked process nothing is known yet. Returns what must be kept there: the sockets are the parent's."""
        kept: list[object] = [self.connections, self.changed, *(pool.after_fork() for pool in self.pools)]
        self.joined = False
        self._start_anew()
        return kept

    def tell(self, told: Told) -> None:
        """No client may connect to the old master after its connections were closed. So its address is withdrawn
        before, and the new one is shown after that."""
        with self.changed:
            if told.address in self._doubts:
                told = evolve(told, address=None)
            if self.closed or told == self.told:
                return
            if told.address != self.told.address:
                self.told = evolve(self.told, address=None)
            self._show(told)

    def _show(self, told: Told) -> None:
        self.connections.keep_only(() if told.named is None else (told.named,))
        for pool in self.pools:
            pool.close_lost(told)
        self.told = told
        self.changed.notify_all()
        for ring in self._bells:
            ring()

    def doubt_is_heard(self, address: Address) -> None:
        """What is told from now on takes the doubt into account."""
        with self.changed:
            self._doubts.remove(address)

    def doubt(self, address: Address) -> None:
        """Hand out this address no more, until `doubt_is_heard` and it is told again."""
        with self.changed:
            if self.joined:
                self._doubts.append(address)
            if self.told.address == address:
                self.told = evolve(self.told, address=None, problems="a connection failed")

    def close(self) -> None:
        """The end: close all connections, and wake all that wait."""
        with self.changed:
            self.closed = True
            self._show(Told())
