"""Clients behind the relay of ``serve``. They send no WAIT, and get each reply only after a barrier.

The barrier is modelled by offsets, as the server does it. Whether that protects the data is judged by ground truth.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from attrs import define

from trio_sentinel.sim.fast.cluster import FakeServer, Write, Writer
from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.wire import barrier

BARRIER_BYTES: Final = 93
HOLD_MS: Final = 30_000
"""How long a client waits for a held reply. Safety must not depend on the relay giving up sooner in a partition."""
LOOKS_MS: Final = (2, 100)
"""The first and the longest pause between two looks at the replicas."""


@define(eq=False)
class Barrier:
    """One barrier of one server process."""

    server: FakeServer
    life: int
    replid: str
    offset: int
    until_ms: int
    release: Callable[[], None]
    drop: Callable[[], None]

    @classmethod
    def send(cls, server: FakeServer, release: Callable[[], None], drop: Callable[[], None] = lambda: None) -> None:
        """Call `release` if the barrier is confirmed, and otherwise `drop`."""
        server.propagate(BARRIER_BYTES)
        until_ms = server.world.now_ms + HOLD_MS
        cls(server, server.life, server.replid, server.stream.offset, until_ms, release, drop).look(LOOKS_MS[0])

    def look(self, pause_ms: int) -> None:
        """Release the reply, drop it, or look again later."""
        server = self.server
        if not server.up or server.master is not None or (server.life, server.replid) != (self.life, self.replid):
            self.drop()
        elif server.responds and self._acknowledgements() >= barrier.confirmations(server.settings):
            self.release()
        elif server.world.now_ms < self.until_ms:
            server.world.after(pause_ms, self.look, min(2 * pause_ms, LOOKS_MS[1]))
        else:
            self.drop()

    def _acknowledgements(self) -> int:
        here, network = self.server.address.host, self.server.network
        replicas = (feed.replica for feed in self.server.feeds.values() if feed.open and feed.replica.link_up)
        return sum(one.stream.offset >= self.offset and network.reaches(one.address.host, here) for one in replicas)


@define(eq=False)
class RelayedWriter(Writer):
    """It also reads from every relay that it reaches, as a client with an outdated address would."""

    def run(self) -> None:
        """Write and read once, and plan the next time."""
        super().run()
        for server in self.cluster.servers.values() if self.writes and not self.is_idle else ():
            if server.writable and self.cluster.network.connects(self.host, server.address.host):
                Barrier.send(server, partial(self._check_read, server, server.data, self.writes[-1]))

    def _acknowledged(self, write: Write, server: FakeServer) -> None:
        if server.writable and server.has(write):
            Barrier.send(server, partial(self._release, write, server), self._drop)
        else:
            self._drop()

    def _drop(self) -> None:
        self.refused += 1

    def _release(self, write: Write, server: FakeServer) -> None:
        if (meter := self.cluster.network.meter) is not None:
            meter.confirmed(write)  # the client was promised that, whatever the replicas have
        Writer._acknowledged(self, write, server)

    def _check_read(self, server: FakeServer, seen: Dataset, last: Write) -> None:
        """Property 48. A newer master that lacks the write has lost it, which is a matter of property 46."""
        is_stale = not seen.has(last) and seen.branch < last.branch
        require(not is_stale, 48, f"{server.address} answers a read without a write that a newer master had confirmed")
