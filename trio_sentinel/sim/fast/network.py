"""The network: which hosts reach each other, and connections that keep their order, as in TCP.

1. In one direction of a connection, items arrive in order and none is lost. An item that meets a cut, a frozen process
   or a blocked command waits, and so does everything behind it. A lost packet is sent again.
2. What was sent arrives, even when the sender dies or closes the connection then. Its host still tries to deliver it
   for a while. Replies to a closed connection are dropped.
3. When a process dies, its host resets the connections to it. When the host has no power or is partitioned, the
   connections stay half open until the other side sends something and the host answers again.
"""

from __future__ import annotations

import enum
from collections import deque
from collections.abc import Iterable
from typing import Any, Protocol

from attrs import Factory, define, field

from trio_sentinel.model.inputs import AccessDenied
from trio_sentinel.model.servers.host_silence import PROBE_MS
from trio_sentinel.model.values import Address, Channel, LinkId
from trio_sentinel.sim.fast.name_service import Names
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.meter.recorder import Meter

RETRY_MS = (20, 640)
"""The first and the longest pause before a blocked direction is retried."""
SYN_RETRIES_MS = (1000, 3000, 7000, 15_000, 31_000, 63_000, 127_000)
"""When a connection attempt without an answer is repeated, as in Linux. After the last one it fails."""
RENEWED_MS = (1000, 1000, 2000)
"""The pauses between the first packets of an attempt of our sentinels, which use another socket when there is no answer
(``runtime/sockets/dialing.py``)."""
RESEND_MS = 200
"""The pause before a lost packet is sent again. It doubles each time."""
MOST_RESENDS = 6
REFUSED = "refused"
"""Why an attempt fails where no process listens."""
TURNED_AWAY = "ERR max number of clients reached"
NO_PROCESS = -1
"""A process number that no process has."""
RECORDED = 50
ORPHAN_MS = 30_000
"""How long a host tries to deliver the rest of a closed connection."""


class Delivery(enum.Enum):
    """The result of a delivery."""

    DONE = "done"
    BLOCKED = "blocked"
    RESET = "reset"


class Process(Protocol):
    """A process to which connections can be opened."""

    address: Address
    up: bool
    host_up: bool
    frozen: bool
    life: int
    connections: dict[int, Connection]
    """Connections that others opened to it, by number."""

    def take(self, connection: Connection, item: Any) -> Delivery:
        """Handle an item that arrived over `connection`."""


@define(eq=False, slots=True)
class Refusals:
    """The attempts of one host to connect to one process that were refused, since it last heard of one accepted."""

    since_ms: int
    last_ms: int
    lives: bool = False
    """Whether the process lived at the last one, so that something between refused for it."""


@define(eq=False, slots=True)
class Direction:
    """One direction of a connection."""

    free_at_ms: int = 0
    sent_at_ms: int = -1
    packet: list[Any] | None = None
    """Items that were sent at ``sent_at_ms``. They arrive together at ``free_at_ms``."""
    waiting: deque[Any] = Factory(deque)
    retry_ms: int = 0


@define(eq=False, slots=True)
class Connection:
    """One connection, from a sentinel to a server or to another sentinel."""

    number: int
    owner: Any
    owner_life: int
    link: LinkId
    channel: Channel
    target: Address
    far: Any = None
    far_life: int = 0
    accepted_at_ms: int = 0
    is_turned_away: bool = False
    """Whether a server at ``maxclients`` has accepted it only to send an error."""
    open: bool = False
    closed: bool = False
    orphan_until_ms: int = 0
    """Until when the host tries to deliver the rest of a closed connection."""
    is_unread: bool = False
    """Whether a server that waits for its disk has commands of this connection in its socket buffer."""
    out: Direction = Factory(Direction)
    back: Direction = Factory(Direction)
    slots: deque[list[Any]] = Factory(deque)
    """The replies that the other end must send, in order. An empty list means that the reply is not ready yet."""
    here: str = field(init=False, default=Factory(lambda self: self.owner.address.host, takes_self=True))
    there: str = field(init=False, default=Factory(lambda self: self.target.host, takes_self=True))


class Network:
    """Which host reaches which other, and how fast."""

    def __init__(self, world: World, latency_ms: tuple[int, int] = (0, 2)) -> None:
        self.world = world
        self._random = world.random.random
        self.latency_ms = latency_ms
        self.cut: set[tuple[str, str]] = set()
        """One-way cuts: (from host, to host)."""
        self.slow: dict[tuple[str, str], int] = {}
        """Extra delay in ms, one way."""
        self.lossy: dict[tuple[str, str], float] = {}
        """The part of the packets that is lost, one way."""
        self.hanging: set[tuple[str, str]] = set()
        """Pairs of hosts between which connection attempts get no answer. Such an attempt hangs until its owner ends
        it."""
        self.rejecting: set[tuple[str, str]] = set()
        """Pairs of hosts between which a firewall refuses new connections. Those that are open stay."""
        self.forgotten_at_ms: dict[str, int] = {}
        """See `forget_connections`."""
        self.full: set[str] = set()
        """Hosts whose processes accept no new connections, because too many wait. New packets are dropped."""
        self.late: dict[type, int] = {}
        """The next command of each kind takes this many ms longer, as do those behind it. So it can arrive long after
        its sender has timed out. The real runtime limits that, but no guarantee may depend on it."""
        self._orphans: list[Connection] = []
        """Closed at their owner with commands in flight. The other end does not know that yet."""
        self.refusals: dict[tuple[str, Address], Refusals] = {}
        self._accepted_at_ms: dict[tuple[str, Address], int] = {}
        self.processes: dict[Address, Process] = {}
        self.names = Names()
        self.proven = False
        """Whether sentinels authenticate to each other with a shared secret, and trust no other peer."""
        self.recorded: deque[Any] = deque(maxlen=RECORDED)
        """The last signed hellos that servers have published: everybody can repeat them."""
        self.connections_made = 0
        self.meter: Meter | None = None
        """All servers on this network report their changes to it."""

    def delay_ms(self, source: str, target: str) -> int:
        """How long a packet takes that is sent now."""
        low, high = self.latency_ms
        length_ms = low if low == high else low + int(self._random() * (high - low + 1))
        if self.slow:
            length_ms += self.slow.get((source, target), 0)
        if self.lossy:
            length_ms += self._resend_ms(self.lossy.get((source, target), 0.0))
        return length_ms

    def _resend_ms(self, lost: float) -> int:
        """How much later a packet arrives because it had to be sent again."""
        resends = 0
        while resends < MOST_RESENDS and self._random() < lost:
            resends += 1
        return RESEND_MS * ((1 << resends) - 1)

    def reaches(self, source: str, target: str) -> bool:
        """Whether packets from one host get to another."""
        return not self.cut or source == target or (source, target) not in self.cut

    def connects(self, one: str, other: str) -> bool:
        """Whether two hosts reach each other in both directions."""
        return self.reaches(one, other) and self.reaches(other, one)

    def opens(self, here: str, there: str) -> bool:
        """Whether no firewall refuses or drops a new connection."""
        return (here, there) not in self.rejecting and (here, there) not in self.hanging

    def block_new_connections(self, there: str, sources: Iterable[str], *, silently: bool = False) -> None:
        """A firewall refuses or drops new connections to a host, also those of replicas and clients. Open ones work."""
        (self.hanging if silently else self.rejecting).update((here, there) for here in sources if here != there)

    def forget_connections(self, host: str) -> None:
        """The firewall of a host loses its connection tracking. All its open connections to other hosts go silent in
        both directions, without a reset. New ones work."""
        self.forgotten_at_ms[host] = self.world.now_ms

    def has_forgotten(self, one: str, other: str, opened_at_ms: int) -> bool:
        """Whether a connection between two hosts is silent because of `forget_connections`."""
        known = self.forgotten_at_ms
        return bool(known) and one != other and opened_at_ms <= max(known.get(one, -1), known.get(other, -1))

    def _is_silent(self, connection: Connection) -> bool:
        return self.has_forgotten(connection.here, connection.there, connection.accepted_at_ms)

    @property
    def has_faults(self) -> bool:
        """Whether anything is cut, slow or lost."""
        return any((self.cut, self.slow, self.lossy, self.hanging, self.rejecting, self.full, self.forgotten_at_ms))

    def is_clear(self, one: str, other: str) -> bool:
        """Whether two hosts reach each other without any fault."""
        is_hindered = any(host in hosts for host in (one, other) for hosts in (self.full, self.forgotten_at_ms))
        return not is_hindered and not any(
            pair in hindered
            for pair in ((one, other), (other, one))
            for hindered in (self.cut, self.slow, self.lossy, self.hanging, self.rejecting)
        )

    def heal(self) -> None:
        """Connect everything again at full speed. Packets in flight arrive now."""
        self.cut.clear()
        self.late.clear()
        self.slow.clear()
        self.lossy.clear()
        self.hanging.clear()
        self.rejecting.clear()
        self.full.clear()
        self.forgotten_at_ms.clear()
        arrives_ms = self.world.now_ms + self.latency_ms[1]
        moved = self.world.bring_forward((self._arrive, self._syn_answered, self.reset), arrives_ms)
        for line in (arguments[1] for arguments in moved if len(arguments) > 1):
            line.free_at_ms = arrives_ms

    # ------------------------------------------------------------ connections

    def dial(self, owner: Any, link: LinkId, channel: Channel, target: Address) -> Connection:
        """Begin to connect. This calls ``opened`` or ``lost`` of the owner later."""
        self.connections_made += 1
        connection = Connection(self.connections_made, owner, owner.life, link, channel, target)
        if target.host:
            self.world.after(self.delay_ms(owner.address.host, target.host), self._syn, connection, 0)
        else:
            self.world.after(0, self.reset, connection)  # a name without an address
        return connection

    def is_host_silent(self, connection: Connection) -> bool:
        """Whether neither data over this connection nor a new one would be acknowledged within a probe's time. A full
        listen queue and a firewall that has forgotten the connection each give only one of the two signs."""
        here, there = connection.here, connection.there
        if not (connection.far.host_up and self.connects(here, there)):
            return True
        is_late = self.delay_ms(here, there) + self.delay_ms(there, here) > PROBE_MS
        drops_new = there in self.full or (here, there) in self.hanging
        return is_late or (drops_new and self._is_silent(connection))

    def _syn(self, connection: Connection, tries: int) -> None:
        if self._is_over(connection):
            return
        here, there = connection.here, connection.there
        process, hangs = self.processes.get(connection.target), (here, there) in self.hanging
        silent = hangs or process is None or not process.host_up or there in self.full
        if silent or not self.connects(here, there):
            self._repeat(connection, tries, hangs=hangs)
            return
        assert process is not None
        if self.accepts(here, process, listens=process.up):
            connection.far, connection.accepted_at_ms = process, self.world.now_ms
            turn_away = getattr(process, "turn_away", None)  # only servers have a limit
            if turn_away is not None and turn_away():
                connection.is_turned_away, connection.far_life = True, NO_PROCESS
            else:
                connection.far_life = process.life
                process.connections[connection.number] = connection
        self.world.after(self.delay_ms(there, here), self._syn_answered, connection)

    def _repeat(self, connection: Connection, tries: int, *, hangs: bool) -> None:
        """An attempt has had no answer."""
        if connection.owner.renews_attempts:
            self.world.after(RENEWED_MS[tries % len(RENEWED_MS)], self._syn, connection, tries + 1)
        elif hangs:
            return
        elif tries == len(SYN_RETRIES_MS):
            connection.closed = True
            connection.owner.lost(connection, "timed out")
        else:
            before_ms = SYN_RETRIES_MS[tries - 1] if tries else 0
            self.world.after(SYN_RETRIES_MS[tries] - before_ms, self._syn, connection, tries + 1)

    def accepts(self, here: str, process: Process, *, listens: bool) -> bool:
        """Whether an attempt from `here` that arrives now is accepted. Remembers those that are refused."""
        key = here, process.address
        if listens and (here, process.address.host) not in self.rejecting:
            self._accepted_at_ms[key] = self.world.now_ms
            return True
        known = self.refusals.setdefault(key, Refusals(self.world.now_ms, self.world.now_ms))
        known.last_ms, known.lives = self.world.now_ms, listens
        return False

    def _syn_answered(self, connection: Connection) -> None:
        if self._is_over(connection):
            return
        if connection.far is None:
            connection.closed = True
            connection.owner.lost(connection, REFUSED)
        else:
            key = connection.here, connection.target
            known, accepted_at_ms = self.refusals.pop(key, None), self._accepted_at_ms.get(key, 0)
            if known is not None and known.last_ms > accepted_at_ms:  # the process ended while this reply was in flight
                known.since_ms, self.refusals[key] = max(known.since_ms, accepted_at_ms), known
            connection.open = True
            connection.owner.opened(connection)
            if connection.is_turned_away and not self._is_over(connection):
                connection.owner.hear(connection, AccessDenied(connection.link, TURNED_AWAY))
                self.reset(connection)

    def _is_over(self, connection: Connection) -> bool:
        if not connection.closed and connection.owner.life == connection.owner_life:
            return False
        self.close(connection)
        return True

    def close(self, connection: Connection, *, with_host: bool = False) -> None:
        """Close a connection at its owner. What was sent still arrives, except for items that wait when the host loses
        its power. The other end is not told: a server does not need that, and late answers of a sentinel are
        dropped."""
        if not connection.closed:
            connection.closed = True
            connection.orphan_until_ms = self.world.now_ms + ORPHAN_MS
            if self._is_in_flight(connection):
                self._orphans = [*filter(self._is_in_flight, self._orphans), connection]
        if with_host:
            connection.out.waiting.clear()
        if connection.far is not None:
            connection.far.connections.pop(connection.number, None)

    def _is_in_flight(self, connection: Connection) -> bool:
        return bool(connection.out.waiting) or connection.out.free_at_ms >= self.world.now_ms

    def connections_to(self, process: Process) -> list[Connection]:
        """All that a process takes for open."""
        orphans = (one for one in self._orphans if one.far is process and one.far_life == process.life)
        return list({one.number: one for one in (*process.connections.values(), *orphans)}.values())

    def die(self, process: Process, *, quietly: bool) -> None:
        """Reset all connections to a process that ended. `quietly`: its host has no power and sends no resets."""
        for connection in process.connections.values():
            if not quietly:
                self._send_reset(connection)
        process.connections.clear()

    def reset(self, connection: Connection) -> None:
        """Tell the owner that its connection or attempt has failed."""
        if not self._is_over(connection):
            self.close(connection)
            connection.owner.lost(connection, "reset by peer")

    def hang_up(self, connection: Connection) -> None:
        """Close a connection at the other end (CLIENT KILL). What is still sent to it is dropped."""
        connection.far.connections.pop(connection.number, None)
        connection.far_life = NO_PROCESS
        self._send_reset(connection)

    def _send_reset(self, connection: Connection) -> bool:
        """The other end resets a connection. Returns whether that reaches the owner."""
        reaches = self.reaches(connection.there, connection.here) and not self._is_silent(connection)
        if reaches:
            self.world.after(self.delay_ms(connection.there, connection.here), self.reset, connection)
        return reaches

    def disconnect(self, here: str, there: str) -> None:
        """Reset the connections from one host to another."""
        for process in self.processes.values():
            for connection in tuple(process.connections.values()):
                if (connection.here, connection.there) == (here, there):
                    self.hang_up(connection)

    # ------------------------------------------------------------ packets

    def send(self, connection: Connection, item: Any, *, back: bool = False) -> None:
        """Send an item over a connection, from its owner or `back` to it."""
        line = connection.back if back else connection.out
        now_ms = self.world.now_ms
        if self.late and (late_ms := self.late.pop(type(item), 0)):
            line.packet, line.free_at_ms = None, max(line.free_at_ms, now_ms + late_ms)
        if line.packet is not None and line.sent_at_ms == now_ms:
            line.packet.append(item)
            return
        line.packet = packet = [item]
        line.sent_at_ms = now_ms
        here, there = connection.here, connection.there
        arrives_ms = now_ms + (self.delay_ms(there, here) if back else self.delay_ms(here, there))
        if arrives_ms > line.free_at_ms:
            line.free_at_ms = arrives_ms
        self.world.at(line.free_at_ms, self._arrive, connection, line, packet)

    def _arrive(self, connection: Connection, line: Direction, packet: list[Any]) -> None:
        if line.packet is packet:
            line.packet = None
        owner, comes_back = connection.owner, line is connection.back
        if (connection.closed or owner.life != connection.owner_life) and self._is_over(connection) and comes_back:
            return
        if line.waiting:
            line.waiting.extend(packet)
            return
        for position, item in enumerate(packet):
            fate = self._hand_over(connection, line, item)
            if fate is Delivery.BLOCKED:
                line.waiting.extend(packet[position:])
                line.retry_ms = RETRY_MS[0]
                self.world.after(line.retry_ms, self._try_again, connection, line)
                return
            if fate is Delivery.RESET:
                return

    def _hand_over(self, connection: Connection, line: Direction, item: Any) -> Delivery:
        here, there = connection.here, connection.there
        if self.forgotten_at_ms and self._is_silent(connection):
            return Delivery.BLOCKED
        if line is connection.back:
            if self.cut and not self.reaches(there, here):
                return Delivery.BLOCKED
            connection.owner.hear(connection, item)  # ignored by an owner that has closed it since
            return Delivery.DONE
        far = connection.far
        if (self.cut and not self.reaches(here, there)) or not far.host_up:
            return Delivery.BLOCKED
        if not far.up or far.life != connection.far_life:
            return Delivery.RESET if self._send_reset(connection) else Delivery.BLOCKED
        if far.frozen:
            return Delivery.BLOCKED
        fate: Delivery = far.take(connection, item)
        return fate

    def deliver_waiting(self, process: Process) -> None:
        """Deliver immediately what waited for a frozen process."""
        for connection in tuple(process.connections.values()):
            if connection.out.waiting and not self._is_over(connection):
                self._empty(connection, connection.out)

    def deliver_unread(self, connection: Connection) -> None:
        """Deliver what waited for a server's disk, even if the connection is closed by now."""
        connection.is_unread = False
        self._empty(connection, connection.out)

    def _try_again(self, connection: Connection, line: Direction) -> None:
        over = self._is_over(connection)
        if over and line is connection.back:
            line.waiting.clear()
        elif not self._empty(connection, line):
            if over and not self._may_still_come(connection):
                line.waiting.clear()
                return
            line.retry_ms = min(2 * line.retry_ms, RETRY_MS[1])
            self.world.after(line.retry_ms, self._try_again, connection, line)

    def _may_still_come(self, connection: Connection) -> bool:
        """Whether the rest of a closed connection may still be read. A frozen or blocked process has it in its
        buffers, and a cut may end in time. A server that holds a command back drops it when the connection is
        closed."""
        far = connection.far
        if far.frozen or (connection.is_unread and far.up and far.life == connection.far_life):
            return True
        unsent = not far.host_up or not self.reaches(connection.here, connection.there)
        return unsent and self.world.now_ms < connection.orphan_until_ms

    def _empty(self, connection: Connection, line: Direction) -> bool:
        """Deliver what waits, in order. Returns whether that was all."""
        while line.waiting:
            fate = self._hand_over(connection, line, line.waiting[0])
            if fate is Delivery.BLOCKED:
                return False
            if fate is Delivery.RESET:
                line.waiting.clear()
            elif line.waiting:  # handling it may have crashed the process and cleared the line
                line.waiting.popleft()
        return True
