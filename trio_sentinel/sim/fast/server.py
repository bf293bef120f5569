"""A server as a sentinel sees it: role, replication, and INFO with old values. It handles objects instead of bytes.

Each promotion begins a new branch of the data, and a server has the first writes of each branch, up to some offset. So
a few numbers show which server has which acknowledged write.
"""

from __future__ import annotations

import enum
from collections.abc import Callable
from typing import Any

from attrs import Factory, define, field, frozen

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Address, Channel, Hello, InfoReading, Proof, ServerLink
from trio_sentinel.sim.fast.network import Connection, Delivery, Network
from trio_sentinel.sim.fast.reading import Shown, look, reading, replid
from trio_sentinel.sim.fast.replication import End, Feed, ReplicationData, Start
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.meter.truth import Change, metered
from trio_sentinel.wire.orders import FORCED_AFTER_MS

SYNC_MS = (3, 40)
"""How long a replica needs after SLAVEOF before it sends PSYNC."""
CRON_MS = 1000
HANDOVER_STEP_MS = 5
LATE_SHARE, LATE_MS = 0.2, (1, 50)
"""How often clients of an old server come before the order to become a replica, and by how much."""
LOADING_SHARE = 5
"""Loading a full copy takes a fifth of the time that its transfer took."""
MAX_LAG_MS = 10_000
"""``min-replicas-max-lag``, by default."""


class Condition(enum.Enum):
    """How a running server answers: as usual, or with an error."""

    WELL = "PONG"
    LOADING = "LOADING Redis is loading the dataset in memory"
    BUSY = "BUSY Redis is busy running a script."
    STALE = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    LOCKED = "NOAUTH Authentication required."

    @property
    def is_alive(self) -> bool:
        """Whether a sentinel takes this answer to PING for a good one."""
        return self in (Condition.WELL, Condition.LOADING, Condition.STALE)


@frozen
class Write:
    """One acknowledged write."""

    at_ms: int
    branch: int
    offset: int


@frozen
class Copy:
    """What a backup of a server has: its data and its role."""

    master: Address | None
    branch: int
    offset: int
    lineage: dict[int, int]


@frozen
class Left:
    """How far a master had written when it handed over, and to whom."""

    branch: int
    offset: int
    to: Address
    life: int
    """The number of the other process."""


@define(eq=False, kw_only=True)
class FakeServer:
    """One data server. ``frozen`` is SIGSTOP: connections stay, nothing is answered."""

    world: World
    network: Network
    address: Address
    run_id: str
    master: Address | None = None
    up: bool = True
    host_up: bool = True
    frozen: bool = False
    life: int = 1
    connections: dict[int, Connection] = Factory(dict)
    condition: Condition = Condition.WELL
    priority: int = 100
    announced: bool = True
    """``replica-announced``: whether sentinels report it to clients. They monitor and promote it in any case."""
    offset: int = 1
    branch: int = 0
    lineage: dict[int, int] = Factory(dict)
    """For each earlier branch: up to which offset this server has it."""
    former: tuple[int, int] | None = None
    """The branch that this one goes on from, and up to which offset, as far as this process knows (``master_replid2``).
    Replicas that have a beginning of it can continue here."""
    _starting: bool = False
    link_up: bool = True
    never_linked: bool = True
    """Whether the link was never up since the start. INFO shows -1 seconds then."""
    feed: Feed | None = None
    """The connection to its master. The link is up when the answer to PSYNC has arrived."""
    feeds: dict[Address, Feed] = Factory(dict)
    """The connections to its replicas."""
    syncing: bool = False
    """Whether the master is sending a full copy."""
    resync_ms: tuple[int, int] = (0, 0)
    """How long a full copy takes."""
    sync_delay_ms: int = 0
    """How long it waits before it sends a full copy."""
    backlog_writes: int = 1_000_000
    """The length of the backlog: a replica that has missed more writes needs a full copy."""
    backlog_from: int = 0
    """The first offset in the backlog."""
    linked_at_ms: int = 0
    link_lost_at_ms: int = 0
    master_seen_at_ms: int = 0
    repl_timeout_ms: int = 10_000
    info_lag_ms: int = 0
    paused_until_ms: int = 0
    """The end of CLIENT PAUSE. A running FAILOVER has its own pause, and its end does not end this one."""
    held_at_ms: int | None = None
    """When the last CLIENT PAUSE of a sentinel arrived. None after UNPAUSE."""
    min_replicas: int = 0
    """``min-replicas-to-write``: with fewer connected replicas no write is accepted."""
    guests: tuple[Address, ...] = ()
    """Replicas that strangers have announced: a master lists them like its own."""
    refuses_orders: bool = False
    """An ACL or a renamed command: the commands of a failover are refused in MULTI, and EXEC discards the
    transaction."""
    old: bool = False
    """Whether it is Redis before 6.2: it does not know FAILOVER, and CLIENT PAUSE holds all clients back."""
    left: Left | None = None
    """Its last handover."""
    handing_over: bool = False
    handover_began_ms: int = 0
    handover_until_ms: int = 0
    touched_at_ms: int = 0
    """When a fault or an operator last concerned this server."""
    history: list[tuple[int, Address | None]] = Factory(list)
    _shown: Shown | None = None
    _branches: list[int] = field(factory=lambda: [0], alias="branches")

    @property
    def runs(self) -> bool:
        """Whether its process is there and not frozen."""
        return self.up and not self.frozen

    @property
    def replid(self) -> str:
        """The replication id of its data."""
        return replid(self.branch)

    @property
    def replid2(self) -> str | None:
        """That of the branch from which it goes on, if this process knows it."""
        return None if self.former is None else replid(self.former[0])

    @property
    def loading(self) -> bool:
        """Whether it loads data: its file after a start, or a full copy."""
        return self.condition is Condition.LOADING

    @property
    def starting(self) -> bool:
        """Whether it still loads its file after a start."""
        return self._starting and self.loading

    @property
    def obeys(self) -> bool:
        """Whether it carries out the commands of sentinels."""
        return self.condition is Condition.WELL and not self.refuses_orders

    def move_in(self) -> None:
        """Become the process that answers at the address."""
        self.network.processes[self.address] = self

    @property
    def paused(self) -> bool:
        """Whether writes and PUBLISH have to wait."""
        now_ms = self.world.now_ms
        return now_ms < self.paused_until_ms or (self.handing_over and now_ms < self.handover_until_ms)

    def pause(self, length_ms: int) -> None:
        """CLIENT PAUSE WRITE, which never shortens an earlier pause. 0 is UNPAUSE."""
        self._report_command("CLIENT PAUSE" if length_ms else "CLIENT UNPAUSE")
        self.paused_until_ms = max(self.paused_until_ms, self.world.now_ms + length_ms) if length_ms else 0
        self.held_at_ms = self.world.now_ms if length_ms else None

    @property
    def writable(self) -> bool:
        """Whether a client that reaches it can write now."""
        return self.runs and self.master is None and self.condition is Condition.WELL and not self.paused

    # ------------------------------------------------------------ commands of sentinels

    def take(self, connection: Connection, item: Any) -> Delivery:
        """Carry out one command. The reply goes back over the same connection."""
        link = connection.link
        kind = type(item)
        if self.old and self.paused:
            return Delivery.BLOCKED
        if kind is fx.SendPing:
            self.network.send(connection, i.PingAnswered(link, self.condition.value), back=True)
        elif kind is fx.PollInfo:
            assert isinstance(link, ServerLink)
            silent = self.condition in (Condition.BUSY, Condition.LOCKED)
            self.network.send(connection, i.InfoHeard(link, None if silent else self.info(), b""), back=True)
        elif kind is fx.SayHello:
            if self.paused:
                return Delivery.BLOCKED
            accepted = self.condition not in (Condition.BUSY, Condition.LOCKED)
            if accepted:
                published = i.HelloHeard(item.hello, Proof.SIGNED if self.network.proven else Proof.NONE)
                self._publish(published)
                if self.network.proven:
                    self.network.recorded.append(published)
            self.network.send(connection, i.HelloAccepted(link, item.hello.master, accepted), back=True)
        elif kind is fx.PauseWriters:
            assert isinstance(link, ServerLink)
            obeys = self.condition is Condition.WELL and not self.old
            if obeys:
                self.pause(item.pause_ms)
            self.network.send(connection, i.PauseAnswered(link, obeys), back=True)
        elif kind is fx.TryOrders:
            assert isinstance(link, ServerLink)
            refused = ("NOPERM No permissions to run the 'slaveof' command",) if self.refuses_orders else ()
            self.network.send(connection, i.OrdersTried(link, refused), back=True)
        elif kind is fx.KillScript:
            self.condition = Condition.WELL if self.condition is Condition.BUSY else self.condition
        elif self.condition in (Condition.WELL, Condition.STALE) and not self.refuses_orders:
            self._obey(connection, item)
        return Delivery.DONE

    def publish_for_client(self, hello: Hello) -> None:
        self._publish(i.HelloHeard(hello))

    def repeat_for_client(self, recorded: Any) -> None:
        """A client repeats what a sentinel has published (`Network.recorded`)."""
        self._publish(recorded)

    def _publish(self, published: i.HelloHeard) -> None:
        for connection in self.connections.values():
            if connection.channel is Channel.PUBSUB and connection.open:
                self.network.send(connection, published, back=True)

    def _obey(self, connection: Connection, item: Any) -> None:
        """A transaction (protocol/failover.md 6). While a FAILOVER runs, SLAVEOF is refused unless it was aborted
        first."""
        if isinstance(item, fx.HandOver):
            if not self.old:
                self.hand_over(Address(item.host, item.port), item.timeout_ms, forced=item.at_once)
            return
        if isinstance(item, fx.UnpauseWriters):
            if item.abort_handover:
                self.end_handover()
            if item.restore:
                self.obey_replicaof(None)
            elif not self.old:
                self.pause(0)
            return
        if isinstance(item, fx.Repoint) and item.abort_handover:
            self.end_handover()
        if isinstance(item, fx.Promote | fx.Repoint):
            if self.handing_over:
                return
            self.obey_replicaof(Address(item.host, item.port) if isinstance(item, fx.Repoint) else None)
        elif item.keeps_clients:
            return
        elif not self.old:
            self.pause(0)
        self.kill_clients(caller=connection)

    def pause_for_exchange(self, length_ms: int) -> int | None:
        """Pause all clients but the one that asks (``runtime/links/exchange.py``); how far this master has written."""
        if self.master is not None or not self.old or not self.obeys:
            return None
        self.pause(length_ms)
        return self.offset

    def exchange(self, to: Address, then: Callable[[int | None], None], life: int) -> None:
        """Follow `to` as soon as the pause is over; `then` hears how far this master had written. Usually nobody can
        write before that."""
        if self.paused and life == self.life and self.up:
            late_ms = self.world.random.randint(*LATE_MS) if self.world.random.random() < LATE_SHARE else 0
            wait_ms = max(1, self.paused_until_ms - self.world.now_ms) + late_ms
            self.world.after(wait_ms, self.exchange, to, then, life)
            return
        other = self.network.processes.get(to)
        if life != self.life or not self.runs or not self.obeys or not isinstance(other, FakeServer):
            return
        offset = self.offset
        self.left = Left(self.branch, offset, to, other.life)
        self.obey_replicaof(to)
        then(offset)

    def kill_clients(self, caller: Connection | None) -> None:
        """CLIENT KILL TYPE normal and pubsub: close all connections but that of the caller."""
        for connection in list(self.connections.values()):
            if connection is not caller:
                self.network.hang_up(connection)

    # ------------------------------------------------------------ replication

    def _master_server(self) -> FakeServer | None:
        other = None if self.master is None else self.network.processes.get(self.master)
        return other if isinstance(other, FakeServer) else None

    def _reaches_master(self) -> bool:
        master = self._master_server()
        if master is None or not master.runs or not master.host_up:
            return False
        return self.network.connects(self.address.host, master.address.host)

    @metered(Change.COMMAND)
    def obey_replicaof(self, master: Address | None) -> None:
        """`follow` on the command of a sentinel."""
        self._report_command("REPLICAOF")
        self.follow(master)

    def _report_command(self, command: str) -> None:
        if self.network.meter is not None:
            self.network.meter.commanded(self, command)

    @metered(Change.REPLICAOF)
    def follow(self, master: Address | None) -> None:
        """SLAVEOF, or SLAVEOF NO ONE for None. Data that is under way from the old master is lost."""
        if master == self.master:
            return
        self.lose_link()  # one that was lost before keeps its time
        if master is None:
            self.never_linked = True
            self._begin_branch()
            self._dismiss_replicas()
        self.master = master
        self.history.append((self.world.now_ms, master))
        self.plan_sync()

    def _begin_branch(self) -> None:
        """Go on with the same data under a new replication id."""
        self.former = self.branch, self.offset
        self.lineage[self.branch] = self.offset
        self._branches[0] += 1
        self.branch = self._branches[0]

    def plan_sync(self) -> None:
        """Connect to the master soon."""
        if self.master is not None:
            asks_ms = self.world.random.randint(*SYNC_MS)
            asks_ms += self.network.delay_ms(self.address.host, self.master.host)
            self.world.after(asks_ms, self._sync, self.master, self.life)

    def _sync(self, wanted: Address, life: int) -> None:
        if self.master != wanted or not self.runs or life != self.life or self.feed is not None:
            return
        master = self._master_server()
        if master is None or master is self or not self._reaches_master() or master.loading or self.loading:
            return  # the cron tries again
        if master.master is not None and not master.link_up:
            return  # -NOMASTERLINK
        self.master_seen_at_ms = self.world.now_ms
        self.feed = master.feeds[self.address] = Feed(master, self, master.life)
        start = master.answer_psync(self)
        self.syncing = start.full
        delay_ms = master.sync_delay_ms if start.full else 0
        self.feed.send(start, takes_ms=delay_ms + LOADING_SHARE * start.loading_ms)

    def join(self) -> None:
        """Begin as a replica whose link is up and that has all data of its master."""
        master = self._master_server()
        assert master is not None
        self.feed = master.feeds[self.address] = Feed(master, self, master.life)
        self._begin(Start(master.branch, master.offset, dict(master.lineage), full=True))

    def answer_psync(self, replica: FakeServer) -> Start:
        """The answer to PSYNC. A replica gets only what it has missed when it has a beginning of this branch or of the
        former one, and the backlog reaches back that far. Otherwise it gets a full copy."""
        known = {self.branch: self.offset}
        if self.former is not None:
            known |= [self.former]
        oldest = max(self.backlog_from, self.offset - self.backlog_writes)
        if known.get(replica.branch, -1) >= replica.offset >= oldest:
            return Start(self.branch, self.offset, dict(self.lineage), full=False)
        loading_ms = self.world.random.randint(*replica.resync_ms) // LOADING_SHARE
        return Start(self.branch, self.offset, dict(self.lineage), full=True, loading_ms=loading_ms)

    def receive(self, feed: Feed, data: ReplicationData) -> None:
        """Data arrives from the master. A replica sends it on to its own replicas."""
        self.master_seen_at_ms = self.world.now_ms
        if isinstance(data, End):
            self.lose_link()
            self.plan_sync()
        elif isinstance(data, Start):
            self._begin(data)
        elif data > self.offset:  # servers that follow each other would otherwise send the same data for ever
            self._advance(data)

    @metered(Change.SYNC)
    def _begin(self, start: Start) -> None:
        """The answer to PSYNC arrives. Replicas of this replica must connect again when the branch changes."""
        if start.branch != self.branch or start.full:
            self._dismiss_replicas()
        if start.full:
            self.former = None
        elif start.branch != self.branch:
            self.former = self.branch, self.offset
        self.branch, self.lineage = start.branch, dict(start.lineage)
        self._advance(start.offset)
        if start.full:
            self.backlog_from = start.offset
        if start.loading_ms and self.condition is Condition.WELL:
            self.condition = Condition.LOADING
            self.world.after(start.loading_ms, self._has_loaded_copy, self.feed, self.life)
        else:
            self._link_comes_up()

    def _has_loaded_copy(self, feed: Feed, life: int) -> None:
        self._loaded(life)
        if self.feed is feed:
            self._link_comes_up()

    def _link_comes_up(self) -> None:
        self.link_up, self.never_linked, self.syncing = True, False, False
        self.linked_at_ms = self.world.now_ms

    def _advance(self, offset: int) -> None:
        self.offset = offset
        for feed in self.feeds.values():
            feed.send(offset)

    def _dismiss_replicas(self) -> None:
        """Close the links to all replicas. They will connect again."""
        for feed in self.feeds.values():
            feed.end()
        self.feeds.clear()

    @property
    def reads_nothing(self) -> bool:
        """Whether data from the master has to wait."""
        return self.frozen or self.loading

    def start_cron(self) -> None:
        self.world.after(1 + self.world.random.randrange(CRON_MS), self.cron, self.life)

    def cron(self, life: int) -> None:
        """Once a second: check the replication link and open it again."""
        if life != self.life or not self.up:
            return
        self.world.after(CRON_MS, self.cron, life)
        if self.master is None or self.frozen:
            return
        feed = self.feed
        if feed is None:
            self.plan_sync()
        elif self._reaches_master():
            if feed.life != feed.source.life:
                self.lose_link()
            else:
                self.master_seen_at_ms = self.world.now_ms
        elif self.world.now_ms - self.master_seen_at_ms > self.repl_timeout_ms:
            self.lose_link()

    def lose_link(self) -> None:
        if self.link_up:
            self.link_lost_at_ms = self.world.now_ms
        self._close_feed()

    def _close_feed(self) -> None:
        if self.feed is not None:
            self.feed.close()
        self.feed, self.link_up, self.syncing = None, False, False

    def write(self) -> Write | None:
        """Accept a write of a client, or return None. Replicas get it after the delay of the network."""
        if not self.writable or (self.min_replicas and self._connected_replicas() < self.min_replicas):
            return None
        self._advance(self.offset + 1)
        write = Write(self.world.now_ms, self.branch, self.offset)
        if self.network.meter is not None:
            self.network.meter.accepted(self, write)
        return write

    def _connected_replicas(self) -> int:
        """How many replicas sent something within ``min-replicas-max-lag``."""
        fresh_ms = self.world.now_ms - MAX_LAG_MS
        return sum(1 for other in self.replicas() if other.link_up and other.master_seen_at_ms >= fresh_ms)

    def has(self, write: Write) -> bool:
        """Whether this server has the data of `write`."""
        known = self.offset if write.branch == self.branch else self.lineage.get(write.branch, -1)
        return known >= write.offset

    @property
    def last_write(self) -> Write:
        """The newest write that it has. A server that has this one has all its data."""
        branch = next((one for one, offset in self.lineage.items() if offset >= self.offset), self.branch)
        return Write(0, branch, self.offset)

    def has_all(self, left: Left) -> bool:
        """Whether this server has what another one had written when it handed over."""
        return self.has(Write(0, left.branch, left.offset))

    def replicas(self) -> list[FakeServer]:
        """The running servers that follow this one, in the order in which they were added."""
        return [
            other
            for other in self.network.processes.values()
            if isinstance(other, FakeServer) and other.master == self.address and other.up
        ]

    # ------------------------------------------------------------ FAILOVER

    def hand_over(self, to: Address, timeout_ms: int, *, forced: bool = False) -> None:
        """FAILOVER TO: pause clients, wait until the replica has all data, and exchange the roles. `forced`: do not
        wait for the data."""
        replica = self.network.processes.get(to)
        if self.master is not None or self.handing_over or not isinstance(replica, FakeServer):
            return
        if replica.master != self.address or not replica.link_up or not replica.up or to not in self.feeds:
            return  # its link may be one to the process before this one
        self.handing_over = True
        self.handover_began_ms = self.world.now_ms
        self.handover_until_ms = self.world.now_ms + timeout_ms
        self.world.after(HANDOVER_STEP_MS, self._hand_over_step, replica, self.life, forced)

    def _hand_over_step(self, replica: FakeServer, life: int, forced: bool) -> None:
        if not self.handing_over or life != self.life or not self.up:
            return
        ready = replica.runs and replica.link_up and replica._reaches_master()
        late = self.world.now_ms >= self.handover_began_ms + FORCED_AFTER_MS
        level = (forced and late) or (replica.branch, replica.offset) == (self.branch, self.offset)
        if self.frozen or not (ready and level):
            if self.world.now_ms >= self.handover_until_ms:
                self.end_handover()
            else:
                self.world.after(HANDOVER_STEP_MS if forced else 50, self._hand_over_step, replica, life, forced)
            return
        self.end_handover()
        self.left = Left(self.branch, self.offset, replica.address, replica.life)
        replica.obey_replicaof(None)
        self.obey_replicaof(replica.address)

    def end_handover(self) -> None:
        """FAILOVER ABORT, or the end or timeout of a FAILOVER."""
        self.handing_over = False

    # ------------------------------------------------------------ start and end of the process

    @metered(Change.STOP)
    def kill(self, *, with_host: bool = False) -> None:
        """SIGKILL, or a power failure of the host."""
        self.up = False
        self.host_up = not with_host
        self.frozen = False
        self.touched_at_ms = self.world.now_ms
        self.network.die(self, quietly=with_host)
        for feed in self.feeds.values():
            feed.source_dies(quietly=with_host)
        self.feeds.clear()
        if self.feed is not None:
            self.feed.close()

    @metered(Change.START)
    def restart(self, run_id: str, *, empty: bool = False, loading_ms: int = 0, unsaved: int = 0) -> None:
        """Start again after a crash with the former role (CONFIG REWRITE), with or without the data. `unsaved`: how
        many of the last writes are not in its file."""
        self.up, self.host_up, self.frozen, self.run_id = True, True, False, run_id
        self.life += 1
        self.condition = Condition.LOADING if loading_ms else Condition.WELL
        self.touched_at_ms = self.world.now_ms
        self.offset = max(self.offset - unsaved, *self.lineage.values(), 0) if unsaved else self.offset
        if empty:
            self._begin_branch()
            self.lineage, self.offset, self.former = {}, 0, None
        elif self.master is None:
            self._begin_branch()
        else:
            self.former = None
        self.backlog_from = self.offset
        self._close_feed()
        self.link_lost_at_ms, self.never_linked, self._shown = self.world.now_ms, True, None
        self.handing_over, self.paused_until_ms, self._starting = False, 0, bool(loading_ms)
        if loading_ms:
            self.world.after(loading_ms, self._loaded, self.life)
        self.start_cron()
        self.plan_sync()

    def thaw(self) -> None:
        """SIGCONT. What waited is handled at once."""
        self.frozen = False
        self.network.deliver_waiting(self)

    def copy(self) -> Copy:
        """A backup of this moment."""
        return Copy(self.master, self.branch, self.offset, dict(self.lineage))

    @metered(Change.RESTORE)
    def put_back(self, copy: Copy) -> None:
        """Replace the data and the configuration of a server that does not run by those of a backup."""
        if copy.master != self.master:
            self.history.append((self.world.now_ms, copy.master))
        self.master, self.branch, self.offset = copy.master, copy.branch, copy.offset
        self.lineage, self.former = dict(copy.lineage), None

    def _loaded(self, life: int) -> None:
        if life == self.life and self.loading:
            self.condition, self._starting = Condition.WELL, False

    # ------------------------------------------------------------ INFO

    def info(self) -> InfoReading:
        """The present INFO. Its replicas and offsets may be old, but its history always fits to its role."""
        shown = self._shown
        if shown is None or shown.replid != self.replid or self.world.now_ms - shown.at_ms >= self.info_lag_ms:
            shown = self._shown = look(self)
        return reading(self, shown)
