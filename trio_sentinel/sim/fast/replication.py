"""The replication connection of one replica. Data arrives in order, after the delay of the network.

1. What the master has sent arrives, even when the master dies then. What meets a cut waits until the master's host
   sends it again, and is lost when the master dies.
2. A frozen, blocked or loading replica reads its data later.
"""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple, TypeAlias

from attrs import Factory, define, frozen

from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.fast.network import RETRY_MS

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.node import Node


@frozen
class Start:
    """The answer to PSYNC, with the data that the master had at that moment. A full copy replaces the data of the
    replica. Otherwise this continues it."""

    data: Dataset
    replid: str
    repl_offset: int
    full: bool
    sending_ms: int = 0
    """How long the master needs to send a full copy ..."""
    loading_ms: int = 0
    """... and the replica to load it."""


class Progress(NamedTuple):
    """The stream up to an offset, and the data that results from it."""

    data: Dataset
    repl_offset: int


@frozen
class End:
    """The master closes the connection."""


ReplicationData: TypeAlias = Progress | Start | End
END: Final = End()


@define(eq=False)
class Feed:
    """One replication connection, from a source (the master) to its replica."""

    source: Node
    replica: Node
    life: int
    """The number of the source's process when the connection was opened."""
    open: bool = True
    opened_at_ms: int = Factory(lambda self: self.source.world.now_ms, takes_self=True)
    read_to: int = Factory(lambda self: self.source.offset, takes_self=True)
    """The number of the last write that has left the source's output buffer, or is part of the answer to PSYNC."""
    _on_its_way: deque[tuple[int, ReplicationData]] = Factory(deque)
    _free_at_ms: int = 0
    _left_at_ms: int = 0
    """Until then the source sends a full copy, and all other data waits behind it."""
    _planned_ms: int = -1
    """When the next data arrives, or the next try is made."""
    _retry_ms: int = 0
    """0 unless data is waiting for a cut, or for the replica."""

    def send(self, data: ReplicationData, *, takes_ms: int = 0, idle: bool = False) -> None:
        """Send data to the replica. The source itself needs `takes_ms` for that. `idle`: it is a hello or a PING, whose
        exact delay is not worth a random number."""
        here, there = self.source.address.host, self.replica.address.host
        world, network, line = self.source.world, self.source.network, self._on_its_way
        if takes_ms:
            self._left_at_ms = world.now_ms + takes_ms
        delay_ms = network.latency_ms[0] + network.slow.get((here, there), 0) if idle else network.delay_ms(here, there)
        arrives_ms = max(world.now_ms + takes_ms + delay_ms, self._free_at_ms)
        together = self._retry_ms or arrives_ms == self._free_at_ms
        if together and line and type(data) is Progress and type(line[-1][1]) is Progress:
            line[-1] = line[-1][0], data
            return
        self._free_at_ms = arrives_ms
        line.append((arrives_ms, data))
        if len(line) == 1:
            self._plan(arrives_ms)

    def close(self) -> None:
        """Close the connection at the replica. Data in flight is lost."""
        self.open = False
        self._on_its_way.clear()
        if self.source.feeds.get(self.replica.address) is self:
            del self.source.feeds[self.replica.address]
            reaches = self.source.network.reaches(self.replica.address.host, self.source.address.host)
            if self.replica.host_up and reaches and not self.is_forgotten:
                self.source.heard_at_ms.pop(self.replica.address, None)

    def end(self) -> None:
        """The source closes the connection."""
        self._break_off()
        self.send(END)

    def overflow(self) -> None:
        """The source drops its output buffer, and closes the connection."""
        self._on_its_way.clear()
        self._free_at_ms = self._left_at_ms = 0
        self.send(END)

    def source_dies(self, *, quietly: bool) -> None:
        """Data that waits for the end of a cut is lost. The replica notices the end of the connection if the host still
        runs."""
        now_ms = self.source.world.now_ms
        self._break_off()
        if self._is_cut:
            self._on_its_way = deque(item for item in self._on_its_way if item[0] > now_ms)
        elif not quietly:
            self.send(END)

    def _break_off(self) -> None:
        """Drop a full copy that is still being sent."""
        if self.source.world.now_ms < self._left_at_ms:
            self._on_its_way.clear()
            self._free_at_ms = 0

    def bring_forward(self, at_ms: int) -> None:
        """Deliver everything in flight at `at_ms` at the latest."""
        self._on_its_way = deque((min(due_ms, at_ms), data) for due_ms, data in self._on_its_way)
        self._free_at_ms = min(self._free_at_ms, at_ms)
        if self._on_its_way and self._planned_ms > at_ms:
            self._plan(at_ms)

    def _plan(self, at_ms: int) -> None:
        self._planned_ms = at_ms
        self.source.world.at(at_ms, self._arrive, at_ms)

    def _arrive(self, planned_ms: int) -> None:
        if not self.open or planned_ms != self._planned_ms:
            return
        line, now_ms = self._on_its_way, self.source.world.now_ms
        while line and line[0][0] <= now_ms:
            if self._is_cut and not self._is_sent_again:
                line.clear()
                return
            if self._is_cut or self.replica.reads_nothing or (self.source.frozen and now_ms < self._left_at_ms):
                self._retry_ms = min(2 * self._retry_ms or RETRY_MS[0], RETRY_MS[1])
                self._plan(now_ms + self._retry_ms)
                return
            self._retry_ms = 0
            data = line.popleft()[1]
            if type(data) is Progress:
                self.read_to = data.data.offset
            self.replica.receive(data)
        if line:
            self._plan(line[0][0])

    @property
    def is_forgotten(self) -> bool:
        """Whether a firewall drops its packets, although the hosts reach each other."""
        return self.source.network.has_forgotten(self.source.address.host, self.replica.address.host, self.opened_at_ms)

    @property
    def _is_cut(self) -> bool:
        return self.is_forgotten or not self.source.network.reaches(self.source.address.host, self.replica.address.host)

    @property
    def _is_sent_again(self) -> bool:
        return self.source.up and self.source.life == self.life
