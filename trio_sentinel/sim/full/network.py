"""Streams of bytes between processes, as a program sees TCP.

1. Each direction keeps its order. Bytes that meet a cut or a host without power wait, and so do all behind them. There
   is a window, so a sender must stop when nothing is acknowledged.
2. When a process dies, its kernel closes the stream: the other end reads an end, or a reset when something was unread.
   When the host loses its power, the other end gets nothing until it sends to the restarted host. Then it gets a reset.
3. In a *fragmented* network, bytes arrive in pieces of any size.
"""

from __future__ import annotations

import enum
import errno
import hashlib
from collections import deque
from typing import Any, Final, Protocol, TypeAlias

from attrs import Factory, define

from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.network import RETRY_MS, SYN_RETRIES_MS, Network, Process
from trio_sentinel.sim.fast.world import World

WINDOW: Final = 64 * 1024
FIRST_LOCAL_PORT: Final = 40_000
SPLIT_SHARE: Final = 0.2
"""How often a fragmented network splits a packet."""


class Mark(enum.Enum):
    """Signals that a stream carries besides bytes."""

    END = "end"
    RESET = "reset"


Item: TypeAlias = bytes | Mark


class User(Protocol):
    """The user of one end of a stream."""

    def changed(self) -> None:
        """Called at each change: something can be read or sent, or the stream has ended. Must not block."""


class Listener(Protocol):
    """A port on which a process listens."""

    @property
    def process(self) -> Process:
        """The process that listens."""

    def accepted(self, end: Endpoint) -> None:
        """A new connection, with its `end` at this process."""


@define(eq=False, slots=True)
class Flow:
    """The direction from one end to the other."""

    free_at_ms: int = 0
    packets: deque[list[Item]] = Factory(deque)
    """Packets in flight, in order. The last one arrives at ``free_at_ms``. Bytes that are sent at the same moment join
    it."""
    waiting: deque[Item] = Factory(deque)
    retry_ms: int = 0
    underway: int = 0
    """Bytes sent that have not arrived."""


@define(eq=False, slots=True)
class Endpoint:
    """One end of a stream, with what its process and its kernel know."""

    network: StreamNetwork
    number: int
    process: Any
    life: int
    local: Address
    remote: Address
    far: Endpoint | None = None
    user: User | None = None
    inbox: bytearray = Factory(bytearray)
    unread_since_ms: int = 0
    """When the first byte came that waits in `inbox` ..."""
    most_unread: int = 0
    """... and how many have waited there at most since then."""
    connected: bool = False
    ended: bool = False
    """Whether the other side has closed its direction."""
    broken: int = 0
    """The error number that ended the stream, or 0."""
    closed: bool = False
    vanished: bool = False
    """Whether its host has lost its power."""
    flow: Flow = Factory(Flow)
    made_at_ms: int = Factory(lambda self: self.network.world.now_ms, takes_self=True)

    @property
    def dead(self) -> bool:
        """Whether the process at this end no longer exists."""
        return self.closed or self.process.life != self.life or not self.process.up

    @property
    def room(self) -> int:
        """How many bytes may be sent now."""
        assert self.far is not None
        return max(0, WINDOW - self.flow.underway - len(self.far.inbox))

    def send(self, data: bytes) -> int:
        """Send as many bytes as there is room for, and return how many. Raises OSError."""
        if self.broken:
            raise OSError(self.broken, "reset")
        if self.closed:
            raise OSError(errno.EBADF, "closed")
        taken = min(len(data), self.room)
        if taken > 1 and self.network.must_split():
            taken = 1 + self.network.world.random.randrange(taken)
        if taken:
            self.flow.underway += taken
            self.network.hash.update(data[:taken])
            self.network.transmit(self, data[:taken])
        return taken

    def flush(self, data: bytearray) -> None:
        """Send what there is room for, and take it out of `data`."""
        while data and self.connected and not self.broken and not self.closed:
            taken = self.send(bytes(data))
            if not taken:
                return
            del data[:taken]

    def read(self, size: int) -> bytes:
        """Return at most `size` of the bytes that have arrived."""
        data = bytes(self.inbox[:size])
        del self.inbox[:size]
        if data and self.far is not None:
            self.far.tell()
        return data

    def close(self) -> None:
        """Close this end. The other end gets a reset when something was unread."""
        if self.closed:
            return
        if self.connected and not self.broken:
            self.network.transmit(self, Mark.RESET if self.inbox else Mark.END)
        self.leave()

    def leave(self) -> None:
        """Drop this end without sending anything."""
        self.closed = True
        self.user = None
        self.network.ends[self.process.address].pop(self.number, None)

    def tell(self) -> None:
        if self.user is not None:
            self.user.changed()


class StreamNetwork(Network):
    """All streams, with the faults of `Network`."""

    def __init__(self, world: World, latency_ms: tuple[int, int] = (0, 2)) -> None:
        super().__init__(world, latency_ms)
        self.fragmented = False
        self.hash = hashlib.blake2b()
        """Receives every byte that is sent."""
        self.listeners: dict[Address, Listener] = {}
        self.ends: dict[Address, dict[int, Endpoint]] = {}
        """The ends that each process holds, by its address."""
        self._next_port: dict[str, int] = {}

    def must_split(self) -> bool:
        """Whether the next packet is split into pieces."""
        return self.fragmented and self.world.random.random() < SPLIT_SHARE

    # ------------------------------------------------------------ connections

    def connect(self, process: Process, host: str, target: Address, user: User) -> Endpoint:
        """Begin to connect from a process at `host`. The end becomes ``connected`` or ``broken``."""
        port = self._next_port.get(host, FIRST_LOCAL_PORT)
        self._next_port[host] = port + 1 if port < 65_535 else FIRST_LOCAL_PORT
        target = Address(self.names.place(target.host), target.port)
        end = self._make(process, Address(host, port), target)
        end.user = user
        self.world.after(self.delay_ms(host, target.host), self._knock, end, 0)
        return end

    def leave(self, process: Process, place: str) -> None:
        """Reset the connections of a process to a host."""
        for end in list(self.ends.get(process.address, {}).values()):
            if end.remote.host == place:
                self._break(end, errno.ECONNRESET)

    def disconnect(self, here: str, there: str) -> None:
        for process in self.processes.values():
            if process.address.host == here:
                self.leave(process, there)

    def _make(self, process: Process, local: Address, remote: Address) -> Endpoint:
        self.connections_made += 1
        end = Endpoint(self, self.connections_made, process, process.life, local, remote)
        self.ends.setdefault(process.address, {})[end.number] = end
        return end

    def _knock(self, end: Endpoint, tries: int) -> None:
        if end.dead:
            return
        here, there = end.local.host, end.remote.host
        if (here, there) in self.hanging:
            return
        process = self.processes.get(end.remote)
        silent = process is None or not process.host_up or there in self.full
        if silent or not self.connects(here, there):
            if tries == len(SYN_RETRIES_MS):
                self._break(end, errno.ETIMEDOUT)
            else:
                before_ms = SYN_RETRIES_MS[tries - 1] if tries else 0
                self.world.after(SYN_RETRIES_MS[tries] - before_ms, self._knock, end, tries + 1)
            return
        listener = self.listeners.get(end.remote)
        assert process is not None
        listens = listener is not None and listener.process.up
        if self.accepts(here, process, listens=listens) and listener is not None:
            far = self._make(listener.process, end.remote, end.local)
            far.far, end.far, far.connected = end, far, True
            listener.accepted(far)
        self.world.after(self.delay_ms(there, here), self._answered, end)

    def _answered(self, end: Endpoint) -> None:
        if end.far is None:
            self._break(end, errno.ECONNREFUSED)
        elif end.dead:
            self._break(end.far, errno.ECONNRESET)
        elif not end.broken:
            self.refusals.pop((end.local.host, end.remote), None)
            end.connected = True
            end.tell()

    def _break(self, end: Endpoint, error: int) -> None:
        if not end.dead and not end.broken:
            end.broken = error
            end.inbox.clear()
            end.tell()

    def die(self, process: Process, *, quietly: bool) -> None:
        """End all streams of a process that ends. `quietly`: its host has no power and sends nothing."""
        super().die(process, quietly=quietly)
        for end in list(self.ends.get(process.address, {}).values()):
            if quietly:
                end.vanished = True
                end.leave()
            else:
                end.close()

    # ------------------------------------------------------------ packets

    def transmit(self, end: Endpoint, item: Item) -> None:
        """Send bytes or a signal from `end`."""
        if type(item) is bytes and len(item) > 1 and self.must_split():
            middle = 1 + self.world.random.randrange(len(item) - 1)
            self._put(end, item[:middle], 0)
            self._put(end, item[middle:], self.world.random.randrange(3))
        else:
            self._put(end, item, 0)

    def _put(self, end: Endpoint, item: Item, late_ms: int) -> None:
        flow = end.flow
        at_ms = self.world.now_ms + self.delay_ms(end.local.host, end.remote.host) + late_ms
        if flow.packets and at_ms <= flow.free_at_ms:
            flow.packets[-1].append(item)
            return
        packet = [item]
        flow.packets.append(packet)
        flow.free_at_ms = max(at_ms, flow.free_at_ms)
        self.world.at(flow.free_at_ms, self._come, end, packet)

    def heal(self) -> None:
        """See `Network`. Packets in flight on slow links arrive immediately."""
        super().heal()
        for ends in self.ends.values():
            for end in ends.values():
                end.flow.free_at_ms = self.world.now_ms
                for packet in tuple(end.flow.packets):
                    self.world.at(self.world.now_ms, self._come, end, packet)

    def _come(self, end: Endpoint, packet: list[Item]) -> None:
        flow = end.flow
        if not flow.packets or flow.packets[0] is not packet:
            return  # it has arrived at the repair
        flow.packets.popleft()
        blocked = bool(flow.waiting)
        flow.waiting.extend(packet)
        if not blocked and not self._deliver(end):
            flow.retry_ms = RETRY_MS[0]
            self.world.after(flow.retry_ms, self._come_again, end)

    def _come_again(self, end: Endpoint) -> None:
        flow = end.flow
        if end.vanished or not end.process.host_up:
            flow.waiting.clear()  # it was lost with the power of the sender
        elif not self._deliver(end):
            flow.retry_ms = min(2 * flow.retry_ms, RETRY_MS[1])
            self.world.after(flow.retry_ms, self._come_again, end)

    def _deliver(self, end: Endpoint) -> bool:
        """Deliver what can arrive. Returns whether nothing is left."""
        flow, far = end.flow, end.far
        assert far is not None
        here, there = end.local.host, end.remote.host
        if self.has_forgotten(here, there, max(end.made_at_ms, far.made_at_ms)):
            return False
        while flow.waiting:
            if not self.reaches(here, there) or not far.process.host_up:
                return False
            if far.dead:
                if not self.reaches(there, here):
                    return False
                flow.waiting.clear()
                self.world.after(self.delay_ms(there, here), self._break, end, errno.ECONNRESET)
                return True
            item = flow.waiting.popleft()
            if type(item) is bytes:
                flow.underway -= len(item)
                if not far.inbox:
                    far.unread_since_ms, far.most_unread = self.world.now_ms, 0
                far.inbox += item
                far.most_unread = max(far.most_unread, len(far.inbox))
                far.tell()
            elif item is Mark.END:
                far.ended = True
                far.tell()
            else:
                self._break(far, errno.ECONNRESET)
        return True
