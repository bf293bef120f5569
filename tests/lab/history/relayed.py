"""Clients behind the relay. They send no WAIT, so every reply counts as a promise."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

from attrs import define, field

from tests.lab.harness.connection import Conn
from tests.lab.harness.writer import Client, LocalClient

RELAY_PORT = 9379


@define
class Ledger:
    """What all clients of a deployment know together."""

    last: int | None = None
    """The write that was acknowledged last."""
    reads: int = 0
    stale: list[str] = field(factory=list)


@define(eq=False)
class RelayedClient(Client):
    """Asks a sentinel for the master, and connects to its relay."""

    ledger: Ledger = field(kw_only=True)

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        for replicas in super().write(number, wait):
            self.ledger.last = number
            yield replicas

    def _connect(self) -> Conn:
        with closing(self._connect_directly()):
            return Conn(RELAY_PORT, self.server.rpartition(":")[0], self.timeout_s)

    def _connect_directly(self) -> Conn:
        return super()._connect()


class LocalRelayedClient(RelayedClient):
    """Always connects to the relay of its own machine."""

    _connect_directly = LocalClient._connect


class LocalReader(LocalRelayedClient):
    """Reads the write that was acknowledged last, wherever that was. It writes nothing."""

    def write(self, number: int, wait: tuple[int, int] | None) -> Iterator[int]:
        if (last := self.ledger.last) is not None:
            try:
                is_there = self._send(("GETBIT", "written", last))
            except OSError:
                self.close()
                raise
            self.ledger.reads += 1
            self.ledger.stale += [] if is_there else [f"{self.machine.name} lacks write {last}"]
        return iter(())
