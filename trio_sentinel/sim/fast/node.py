"""The part of a simulated server that holds data: writes, replication, its files, and its start and end.

Three things are kept apart. `data` is what the server really has (`data.py`), `disk` is what a restart would load
(`persistence.py`), and `stream` is what it reports about both (`stream.py`).
"""

from __future__ import annotations

import enum
from collections import deque
from collections.abc import Callable, Mapping
from typing import ClassVar

from attrs import Factory, define, evolve, field, frozen

from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import Address, Applied, Epoch, Marker, Position
from trio_sentinel.sim.fast.data import Dataset, Write
from trio_sentinel.sim.fast.hardware import INSTANT, MANIFEST_FSYNCS, REPLACE_FSYNCS, Hardware
from trio_sentinel.sim.fast.limits import Limits
from trio_sentinel.sim.fast.main_thread import MainThread
from trio_sentinel.sim.fast.network import Network
from trio_sentinel.sim.fast.persistence import Disk, Dump, Persistence, Rewrite
from trio_sentinel.sim.fast.replication import Feed, Progress, ReplicationData, Start
from trio_sentinel.sim.fast.side_files import SideFiles
from trio_sentinel.sim.fast.stream import MARKER_BYTES, PING_BYTES, WRITE_BYTES, Stream
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.meter.truth import Change, metered

SYNC_MS = (3, 40)
"""How long a replica needs after SLAVEOF before it sends PSYNC."""
CRON_MS = 1000
LOADING_SHARE = 5
"""Loading a full copy takes a fifth of the time that its transfer took."""
MOST_UNSAVED = 50
"""How many writes `Node.restart` can take back."""
REWRITE_WRITES, KEY_BYTES = 1000, 20
"""An append-only file is rewritten after this many writes, and then has this many bytes for each key."""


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
class Copy:
    """A backup of a server: its data and its role."""

    master: Address | None
    dump: Dump


@frozen(eq=False)
class Load:
    """A server loads its file after a start, or a full copy."""

    at_start: bool
    began_ms: int
    length_ms: int
    stream: Stream
    """What INFO reports until the end. It is the position of a new process, or that of the data before the copy."""


@define(eq=False, kw_only=True)
class Node:
    """One server in a replication topology. ``frozen`` is SIGSTOP: connections stay, nothing is answered."""

    rewrites_config: ClassVar[bool] = True
    """Whether CONFIG REWRITE is implied in each change of its master."""

    world: World
    network: Network
    address: Address
    run_id: str
    master: Address | None = None
    configured_master: Address | None = Factory(lambda self: self.master, takes_self=True)
    """The ``replicaof`` in its configuration file."""
    up: bool = True
    host_up: bool = True
    frozen: bool = False
    life: int = 1
    started_at_ms: int = Factory(lambda self: self.world.now_ms, takes_self=True)
    condition: Condition = Condition.WELL
    data: Dataset = Factory(lambda: Dataset(0, 1, {}, 0))
    """What it has in memory. While it loads: what it will have. While it is down: what it had last."""
    key_range: tuple[int, int] = (900, 1100)
    """How many keys there are after a write."""
    disk: Disk = Factory(Disk)
    hardware: Hardware = INSTANT
    """It can be replaced at any time. What has begun keeps its length."""
    limits: Limits = Factory(Limits)
    thread: MainThread = Factory(MainThread, takes_self=True)
    stream: Stream = Factory(lambda self: self._new_stream(), takes_self=True)
    valkey: bool = False
    """Valkey 9.1 behaves like Redis 7.2, but at offset 0 it sends its replicas a PING within a second."""
    release: tuple[int, int] = (7, 0)
    """Of Redis. Since 7.2, with an append-only file and no backlog, each write adds 1 to the offset. Since 8.0, a start
    from an append-only file restores the offset, under a new replication ID."""
    link_up: bool = True
    never_linked: bool = True
    """Whether the link was never up since the start. INFO shows -1 seconds then."""
    has_wrong_password: bool = False
    """Whether its ``masterauth`` keeps it from replicating."""
    feed: Feed | None = None
    """The connection to its master. The link is up when the answer to PSYNC has arrived."""
    feeds: dict[Address, Feed] = Factory(dict)
    """The connections to its replicas."""
    heard_at_ms: dict[Address, int] = Factory(dict)
    """When it last had an acknowledgement from each replica. It does not notice a close that a cut has taken."""
    unconfirmed: list[Write] = Factory(list)
    """The writes for which a client's WAIT has not returned yet ..."""
    wait_replicas: int = 1
    """... and how many replicas that asks for."""
    syncing: bool = False
    """Whether the master is sending a full copy."""
    resync_ms: tuple[int, int] = (0, 0)
    """How long a full copy takes, in addition to what follows from the `hardware`."""
    sync_delay_ms: int = 0
    """How long it waits before it sends a full copy (``repl-diskless-sync-delay``)."""
    backlog_writes: int = 1_000_000
    """The length of the backlog: a replica that has missed more writes needs a full copy."""
    backlog_ttl_ms: int = 3_600_000
    """``repl-backlog-ttl``"""
    ping_ms: int = 10_000
    """``repl-ping-replica-period``"""
    linked_at_ms: int = 0
    link_lost_at_ms: int = 0
    master_seen_at_ms: int = 0
    written_at_ms: int = 0
    """When its data last changed."""
    repl_timeout_ms: int = 10_000
    handing_over: bool = False
    """Whether a FAILOVER runs."""
    touched_at_ms: int = 0
    """When a fault or an operator last concerned this server."""
    history: list[tuple[int, Address | None]] = Factory(list)
    loaded_keys: int = 0
    """How many keys the dump had that it loaded at its start, or the snapshot in its append-only file."""
    expired_at_load: int = 0
    """``rdb_last_load_keys_expired``"""
    expired_keys: int = 0
    tail_is_counted: bool = False
    """Whether ``serve`` starts it, and counts the writes after the marker in its append-only file."""
    is_bypassed: bool = False
    """Whether this process was started without ``serve`` all the same."""
    side_files: SideFiles = Factory(SideFiles)
    _notes: Title | None = None
    _current_at_ms: int = 0
    _load: Load | None = None
    _rewrite: Rewrite = Factory(Rewrite)
    _first_rewrite: Rewrite | None = None
    """The rewrite after a full copy, while it runs. Until its end, the append-only file has the data from before."""
    _rewritten_at_ms: int = 0
    _unsaved_changes: int = 0
    _stopping_life: int = -1
    _dumped_at_ms: int = Factory(lambda self: self.world.now_ms, takes_self=True)
    _pinged_at_ms: int = Factory(lambda self: self.world.now_ms, takes_self=True)
    _backlog_used_at_ms: int = Factory(lambda self: self.world.now_ms, takes_self=True)
    _earlier: deque[Dump] = Factory(lambda: deque(maxlen=MOST_UNSAVED))
    """The dumps that it could have saved before each of its last writes."""
    _branches: list[int] = field(factory=lambda: [0], alias="branches")

    @property
    def runs(self) -> bool:
        """Whether its process is there and not frozen."""
        return self.up and not self.frozen

    @property
    def responds(self) -> bool:
        """Whether it runs, and does not wait for its disk."""
        return self.runs and not self.thread.is_blocked

    @property
    def is_served(self) -> bool:
        """Whether ``serve`` has started its last process."""
        return self.tail_is_counted and not self.is_bypassed

    @property
    def notes(self) -> Title:
        """What ``serve`` has put into its title at its last start. The first start had no files, and takes its settings
        from the present, because a deployment is set up after its servers are made."""
        if self._notes is not None or not self.is_served:
            return self._notes or Title()
        return SideFiles().start(evolve(self.disk, file=None), self.started_at_ms // 1000, is_master=False)

    @property
    def is_stopping(self) -> bool:
        """Whether it is saving its data for a shutdown, and will answer nothing more."""
        return self.up and self.saves_at_exit

    @property
    def saves_at_exit(self) -> bool:
        """Whether its last process has begun a clean shutdown."""
        return self._stopping_life == self.life

    @property
    def rewrites_aof(self) -> bool:
        """``aof_rewrite_in_progress``"""
        return self._first_rewrite is not None

    def _hardware_for(self, data: Dataset) -> Hardware:
        return self.hardware if data.all_keys else self.hardware.without_data

    @property
    def loading(self) -> bool:
        """Whether it replies LOADING."""
        return self.condition is Condition.LOADING

    @property
    def load(self) -> Load | None:
        """What it loads now. A fault can make it reply LOADING without that."""
        return self._load if self.loading else None

    @property
    def starting(self) -> bool:
        """Whether it still loads its file after a start."""
        return self.load is not None and self.load.at_start

    @property
    def has_position(self) -> bool:
        """Whether its replication ID and offset tell which data it has."""
        return self.disk.mode is not Persistence.AOF or self.stream.has_backlog

    @property
    def replid(self) -> str:
        """The replication ID of its data."""
        return self.stream.replid

    @property
    def replid2(self) -> str | None:
        """The replication ID before that one, if this process knows it."""
        return None if self.stream.former is None else self.stream.former[0]

    # ------------------------------------------------------------ ground truth

    @property
    def branch(self) -> int:
        """See `Dataset`."""
        return self.data.branch

    @property
    def offset(self) -> int:
        """The number of its last write. The replication offset is ``stream.offset``."""
        return self.data.offset

    @property
    def lineage(self) -> Mapping[int, int]:
        """See `Dataset`."""
        return self.data.lineage

    @property
    def current_at_ms(self) -> int:
        """When it was last a master, or had its link to one."""
        is_current = self.up and not self.starting and (self.master is None or self.link_up)
        return self.world.now_ms if is_current else self._current_at_ms

    def has(self, write: Write) -> bool:
        """Whether `write` is in its `data`."""
        return self.data.has(write)

    def has_on_disk(self, write: Write) -> bool:
        """Whether it would have `write` after a restart. If it runs: after SIGKILL and a restart."""
        if self.up and self._can_save and self.disk.survives(power_failure=False):
            return self.has(write)
        return self.disk.file is not None and self.disk.file.data.has(write)

    @property
    def last_write(self) -> Write:
        """The newest write that it has. A server that has this one has all its data."""
        branch = next((one for one, offset in self.lineage.items() if offset >= self.offset), self.branch)
        return Write(0, branch, self.offset)

    def _new_branch(self) -> int:
        self._branches[0] += 1
        return self._branches[0]

    # ------------------------------------------------------------ as a master

    def _apply_write(self) -> Write:
        self._apply(self.data.written(self.key_range))
        return Write(self.world.now_ms, self.branch, self.offset)

    def set_expiring_keys(self, count: int, ttl_ms: int, *, spread_ms: int = 0) -> None:
        """A client sets `count` more keys with a time to live. All such keys then expire one after the other, within
        the `spread_ms` that begin in `ttl_ms`."""
        data = self.data.with_expiring(self.data.expiring + count)
        gap_ms = spread_ms / max(1, data.expiring)
        self._apply(data._replace(expires_at_ms=self.world.now_ms + ttl_ms + spread_ms, expiry_gap_ms=gap_ms))

    def _expire_keys(self) -> None:
        """A master does not count its own deletions as changes, but its replicas do."""
        if self.master is None and (count := self.data.expired(self.world.now_ms)):
            unsaved, self.expired_keys = self._unsaved_changes, self.expired_keys + count
            self._apply(self.data.with_expiring(self.data.expiring - count))
            self._unsaved_changes = unsaved

    def _apply(self, data: Dataset) -> None:
        """Run the commands that lead to `data`."""
        counts_commands = (self.valkey or self.release >= (7, 2)) and self.disk.mode is Persistence.AOF
        size = WRITE_BYTES if self.stream.has_backlog else int(counts_commands)
        self._advance(Progress(data, self.stream.offset + size * (data.commands - self.data.commands)))

    def propagate(self, size: int) -> None:
        """A master sends its replicas `size` bytes that change no data: PUBLISH or PING."""
        if self.master is None and self.stream.has_backlog and self.load is None:
            self._advance(Progress(self.data, self.stream.offset + size))

    def write_marker(self, epoch: Epoch, *, is_promoted: bool = False, follows_rewrite: bool = False) -> None:
        """The script in ``wire/marker.py``."""
        data, stream = self.data, self.stream
        last = -1 if data.marker is None else data.marker.epoch
        is_own = data.marker is not None and data.marker.rank[:2] == (epoch, self.started_at_ms // 1000)
        epoch = max(epoch, last + (is_promoted and not is_own))
        marker = Position(epoch, stream.offset, self.started_at_ms // 1000)
        is_due = follows_rewrite or data.marked_at != data.offset
        if is_due or data.marker is None or data.marker.rank[:2] != marker.rank[:2]:
            size = MARKER_BYTES if stream.has_backlog else 0
            marked = data._replace(marker=marker, marked_at=data.offset, markers=data.markers + 1)
            self._advance(Progress(marked, stream.offset + size))

    def remove_marker(self) -> None:
        """DEL of its key."""
        if self.data.marker is not None:
            size = WRITE_BYTES if self.stream.has_backlog else 0
            self._advance(Progress(self.data._replace(marker=None), self.stream.offset + size))

    @property
    def has_marked_file(self) -> bool:
        """Whether a marker has been appended to its append-only file since the last rewrite."""
        is_appended = self._first_rewrite is None and self._rewrite.data.markers < self.data.markers
        return self.disk.mode is Persistence.AOF and is_appended

    def counted(self) -> Applied | None:
        """What ``serve`` would find in the file of this process, if it has a stream (``serve/position.py``)."""
        data = self.data
        if data.marker is None or not (self.has_marked_file and self.stream.has_backlog):
            return None
        tail_bytes = (data.offset - data.marked_at) * WRITE_BYTES
        return Applied(self.run_id, self.stream.offset, data.marker, tail_bytes, replicated_bytes=tail_bytes)

    def _advance(self, progress: Progress) -> None:
        idle = progress.data.offset == self.data.offset
        if not idle:
            self._earlier.append(self._dump())
            self.written_at_ms = self.world.now_ms
        self._count_changes(progress.data)
        self.data, self.stream.offset = progress
        if self.offset - self._rewrite.data.offset >= REWRITE_WRITES:
            self.rewrite_aof()
        for feed in self.feeds.values():
            feed.send(progress, idle=idle)
        if (most := self.limits.output_buffer_writes) is not None:
            for address in [address for address, feed in self.feeds.items() if self.offset - feed.read_to > most]:
                self.heard_at_ms.pop(address, None)
                self.feeds.pop(address).overflow()

    def _count_changes(self, data: Dataset) -> None:
        if data is not self.data:
            self._unsaved_changes += max(0, data.changes - self.data.changes)

    def turn_away(self) -> bool:
        """A new connection arrives. Returns whether it is refused because of ``maxclients``."""
        is_full = self.limits.is_full(self.world.now_ms)
        self.limits.rejected_connections += is_full
        return is_full

    def accepts_from(self, host: str) -> bool:
        """A new connection from a host that reaches it. Returns whether that can be used."""
        return self.network.opens(host, self.address.host) and not self.turn_away()

    def answer_psync(self, replica: Node) -> Start:
        """The answer to PSYNC. A replica gets only what it has missed when it has a beginning of this stream, and the
        backlog reaches back that far. Otherwise it gets a full copy."""
        stream = self.stream
        self._backlog_used_at_ms = self.world.now_ms
        self.limits.syncs += 1
        if stream.continues(replica.stream) and self.offset - replica.offset <= self.backlog_writes:
            return Start(self.data, stream.replid, stream.offset, full=False)
        stream.ensure_backlog()
        self.limits.full_syncs += 1
        self.thread.block(self._hardware_for(self.data).fork_ms)
        drawn_ms = self.world.random.randint(*replica.resync_ms) // LOADING_SHARE
        hardware = replica._hardware_for(self.data)
        forks_in_ms = self._rewritten_at_ms - self.world.now_ms if self.rewrites_aof else 0  # one child at a time
        sending_ms = max(self.sync_delay_ms, forks_in_ms) + LOADING_SHARE * drawn_ms + hardware.transfer_ms
        loading_ms = drawn_ms + replica._storing_ms + hardware.load_ms
        return Start(self.data, stream.replid, stream.offset, full=True, sending_ms=sending_ms, loading_ms=loading_ms)

    def hear_acknowledgement(self, replica: Node) -> None:
        """A replica reports its offset. A write counts as confirmed as soon as enough replicas have it, even if their
        reports or the reply to WAIT would be lost: that is more than any client can know."""
        if self.runs and self.network.reaches(replica.address.host, self.address.host):
            self.heard_at_ms[replica.address] = self.world.now_ms
        while self.unconfirmed and self._holders(self.unconfirmed[0]) >= self.wait_replicas:
            write = self.unconfirmed.pop(0)
            if self.network.meter is not None:
                self.network.meter.confirmed(write)

    def _holders(self, write: Write) -> int:
        return sum(feed.replica.link_up and feed.replica.has(write) for feed in self.feeds.values())

    def dismiss_replicas(self) -> None:
        """Close the links to all replicas. They will connect again."""
        for feed in self.feeds.values():
            feed.end()
        self.feeds.clear()
        self.heard_at_ms.clear()

    def _master_cron(self) -> None:
        now_ms = self.world.now_ms
        self._expire_keys()
        if self.feeds:
            self._backlog_used_at_ms = now_ms
            due = now_ms - self._pinged_at_ms >= self.ping_ms or (self.valkey and not self.stream.offset)
            if due and not self.handing_over:
                self._pinged_at_ms = now_ms
                self.propagate(PING_BYTES)
        elif self.stream.has_backlog and now_ms - self._backlog_used_at_ms > self.backlog_ttl_ms:
            self.stream.free_backlog()

    # ------------------------------------------------------------ as a replica

    def _master_server(self) -> Node | None:
        other: object = None if self.master is None else self.network.processes.get(self.master)
        return other if isinstance(other, Node) else None

    def _reaches_master(self) -> bool:
        master = self._master_server()
        if master is None or not master.responds or not master.host_up:
            return False
        return self.network.connects(self.address.host, master.address.host)

    @metered(Change.REPLICAOF)
    def follow(self, master: Address | None) -> None:
        """SLAVEOF, or SLAVEOF NO ONE for None. Data that is in flight from the old master is lost."""
        if self.rewrites_config:
            self.configured_master = master
        if master == self.master:
            return
        self.lose_link()  # one that was lost before keeps its time
        self.unconfirmed.clear()
        if master is None:
            self.never_linked, self._backlog_used_at_ms = True, self.world.now_ms
            self.data = self.data.forked(self._new_branch())
            self.stream.promote()
            self.dismiss_replicas()
        elif self.master is None:
            self.stream.resumable = True
        self._set_master(master)
        self.plan_sync()

    def _set_master(self, master: Address | None) -> None:
        if master != self.master:
            self.master = master
            self.history.append((self.world.now_ms, master))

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
        for end in (self, master):
            if end is not None and end.thread.is_blocked:
                end.thread.read_later(self._sync, wanted, life)
                return
        if master is None or master is self or not self._reaches_master() or master.loading or self.loading:
            return  # the cron tries again
        if not master.accepts_from(self.address.host) or self.has_wrong_password:
            return
        if master.master is not None and not master.link_up:
            return  # -NOMASTERLINK
        master._expire_keys()  # a real one does that ten times a second, so usually before a replica is back
        self.master_seen_at_ms = self.world.now_ms
        self.feed = master.feeds[self.address] = Feed(master, self, master.life)
        start = master.answer_psync(self)
        self.syncing = start.full
        self.feed.send(start, takes_ms=start.sending_ms)

    def join(self) -> None:
        """Begin as a replica whose link is up and that has all data of its master."""
        master = self._master_server()
        assert master is not None
        master.stream.ensure_backlog()
        self.feed = master.feeds[self.address] = Feed(master, self, master.life)
        self._begin(Start(master.data, master.replid, master.stream.offset, full=True))

    def receive(self, data: ReplicationData) -> None:
        """Data arrives from the master. A replica sends it on to its own replicas."""
        self.master_seen_at_ms = self.world.now_ms
        if isinstance(data, Progress):
            if data.repl_offset > self.stream.offset:  # or servers in a circle would send the same data forever
                self._advance(data)
        elif isinstance(data, Start):
            self._begin(data)
        else:
            self.lose_link()
            self.plan_sync()
        self._acknowledge()

    def _acknowledge(self) -> None:
        feed = self.feed
        is_online = self.link_up or (self.load is not None and self.hardware.data_bytes > 0)  # it sends newlines then
        if feed is not None and is_online and feed.life == feed.source.life and not feed.is_forgotten:
            if feed.source.feeds.get(self.address) is feed:
                feed.source.hear_acknowledgement(self)

    @metered(Change.SYNC)
    def _begin(self, start: Start) -> None:
        """The answer to PSYNC arrives. Replicas of this replica must connect again when the ID changes."""
        if start.replid != self.replid or start.full:
            self.dismiss_replicas()
        if start.full and start.loading_ms and self.condition is Condition.WELL:
            before = evolve(self.stream, resumable=False, backlog_from=None)
            self.save()  # an append-only file keeps the old data until the copy is loaded
            self.side_files.receive_snapshot()
            self._begin_load(start.loading_ms, before, at_start=False)
            self.thread.block(self._storing_ms)
        if start.full:
            self._first_rewrite = None
            self._earlier.clear()
        else:
            self._count_changes(start.data)
        self.data = start.data
        self.stream.resync(start.replid, start.repl_offset, full=start.full)
        if start.full:
            self.loaded_keys, self.expired_at_load = start.data.all_keys, 0
            self._rewrite = Rewrite(self.data, self.stream.offset, sequence=self._rewrite.sequence + 1)
        for feed in self.feeds.values():
            feed.send(Progress(start.data, start.repl_offset))
        if start.full and (self.disk.mode is not Persistence.AOF or self.load is None):
            self.disk.put(self._dump())
        if self.load is None:
            self._link_comes_up()

    @property
    def _storing_ms(self) -> int:
        """Before it loads a full copy, it makes that its dump, and closes its append-only file."""
        return (REPLACE_FSYNCS + (self.disk.mode is Persistence.AOF)) * self.hardware.fsync_ms

    def _link_comes_up(self) -> None:
        self.link_up, self.never_linked, self.syncing = True, False, False
        self.linked_at_ms = self.world.now_ms
        self._acknowledge()

    @property
    def reads_nothing(self) -> bool:
        """Whether data from the master has to wait."""
        return self.frozen or self.loading or self.thread.is_blocked

    def _replica_cron(self) -> None:
        """Check the replication link and open it again."""
        feed = self.feed
        if feed is None:
            self.plan_sync()
        elif self._reaches_master() and not feed.is_forgotten:
            if feed.life != feed.source.life:
                self.lose_link()
            else:
                self.master_seen_at_ms = self.world.now_ms
                self._acknowledge()
        elif self.world.now_ms - self.master_seen_at_ms > self.repl_timeout_ms:
            self.lose_link()

    def lose_link(self) -> None:
        self._current_at_ms = self.current_at_ms
        if self.link_up:
            self.link_lost_at_ms = self.world.now_ms
        self._close_feed()

    def _close_feed(self) -> None:
        if self.feed is not None:
            self.feed.close()
        self.feed, self.link_up, self.syncing = None, False, False

    # ------------------------------------------------------------ files

    def _dump(self) -> Dump:
        stream = self.stream
        placed = stream.has_backlog if self.master is None else stream.resumable
        return Dump(self.data, (stream.replid, stream.offset) if placed else None, self._rewrite)

    @property
    def aof_bytes(self) -> int | None:
        """``aof_current_size``; None without an append-only file."""
        if self.disk.mode is not Persistence.AOF:
            return None
        return self.aof_base_bytes + self._appended_bytes

    @property
    def aof_base_bytes(self) -> int:
        """``aof_base_size``"""
        return self._rewrite.data.all_keys * KEY_BYTES

    @property
    def _appended_bytes(self) -> int:
        data, base = self.data, self._rewrite.data
        return (data.commands - base.commands) * WRITE_BYTES + (data.markers - base.markers) * MARKER_BYTES

    @property
    def has_dumped(self) -> bool:
        """Whether ``rdb_saves`` is above 0."""
        return self._dumped_at_ms > self.started_at_ms or self.disk.survives(power_failure=True)

    @property
    def changes(self) -> tuple[int, int]:
        """``rdb_last_save_time`` and ``rdb_changes_since_last_save``"""
        return self._dumped_at_ms // 1000, self._unsaved_changes

    def rewrite_aof(self) -> None:
        """BGREWRITEAOF"""
        data, carried = self.data, self._rewrite.carried
        if data.marker is not None and self._rewrite.data.markers < data.markers:
            carried = Marker(data.marker, (data.offset - data.marked_at) * WRITE_BYTES)
        self._rewrite = Rewrite(data, self.stream.offset, carried, self._rewrite.sequence + 1)

    def _begin_first_rewrite(self) -> None:
        """Valkey 9.1 needs no child process: the copy becomes the base of the file."""
        self._first_rewrite, self.side_files.resync_file_ms = self._rewrite, self.world.now_ms
        length_ms = 0 if self.valkey else self._hardware_for(self.data).aof_rewrite_ms
        self._rewritten_at_ms = self.world.now_ms + length_ms
        if length_ms:
            self.world.after(length_ms, self._end_first_rewrite, self._rewrite)
        else:
            self._end_first_rewrite(self._rewrite)

    def _end_first_rewrite(self, rewrite: Rewrite) -> None:
        if rewrite is self._first_rewrite:
            self._first_rewrite = self.side_files.resync_file_ms = None
            self.side_files.is_dump_newest = False
            self.save()
            self.thread.block(MANIFEST_FSYNCS * self.hardware.fsync_ms)

    @property
    def _can_save(self) -> bool:
        return self.load is None and not self.rewrites_aof

    def _save_in_background(self) -> None:
        """The fsync of each second, or BGSAVE. The file gets the data of this moment when that is done."""
        is_aof = self.disk.mode is Persistence.AOF
        length_ms = self.hardware.fsync_ms if is_aof else self._hardware_for(self.data).save_ms
        if not length_ms:
            (self.save if is_aof else self.save_dump)()
        elif self._can_save:
            now_ms = self.world.now_ms
            self.disk.saved_at_ms = now_ms + (max(0, length_ms - CRON_MS) if is_aof else length_ms)
            self.world.after(
                length_ms, self._end_save, self._dump(), self.disk.writes, self.life, self._unsaved_changes
            )

    def _end_save(self, dump: Dump, writes: int, life: int, changes: int) -> None:
        if self.up and life == self.life and self.disk.put_if_newer(dump, writes):
            if self.disk.mode is not Persistence.AOF:
                self._dumped_at_ms, self._unsaved_changes = self.world.now_ms, self._unsaved_changes - changes

    def save(self) -> None:
        """Bring the file up to date. A server cannot while it loads, or has no append-only file for its data yet."""
        if self._can_save:
            self.disk.put(self._dump())
            self.disk.saved_at_ms = self.world.now_ms

    def save_dump(self) -> None:
        """SAVE. Only this resets the count of changes: an fsync, a rewrite or a full copy does not."""
        self.save()
        if self.load is None:
            self._dumped_at_ms, self._unsaved_changes = self.world.now_ms, 0

    def copy(self) -> Copy:
        """A backup of this moment."""
        return Copy(self.master, self._dump())

    @metered(Change.RESTORE)
    def put_back(self, copy: Copy, *, in_place: bool = False) -> None:
        """Replace the data file and the configuration of a server that does not run by those of a backup. `in_place`:
        the files are copied into the existing directory."""
        self.configured_master = copy.master
        self.disk.put(copy.dump)
        self.side_files.copies += 1
        if not in_place:
            self.side_files.replace_directory()
        self._earlier.clear()

    def delete_files(self) -> None:
        """Those with its data."""
        self.disk.file = None
        self.side_files.replace_directory()

    def _check_files(self) -> None:
        if self.is_served and (file := self._dump() if self._can_save else self.disk.file) is not None:
            is_current = self.master is None or self.link_up
            self.side_files.check(
                self.disk, file, is_current=is_current, is_settled=self._can_save, is_loading=self.load is not None
            )

    def _begin_load(self, length_ms: int, reported: Stream, *, at_start: bool) -> None:
        self.condition, self._load = Condition.LOADING, Load(at_start, self.world.now_ms, length_ms, reported)
        self.world.after(length_ms, self._end_load, self._load, self.feed)

    def _end_load(self, load: Load, feed: Feed | None) -> None:
        if load is not self._load:
            return
        self._load = None
        if self.loading:
            self.condition = Condition.WELL
        if not load.at_start and self.disk.mode is Persistence.AOF:
            self._begin_first_rewrite()
        if feed is not None and self.feed is feed:
            self._link_comes_up()

    # ------------------------------------------------------------ start and end of the process

    def start_cron(self) -> None:
        self.world.after(1 + self.world.random.randrange(CRON_MS), self.cron, self.life)

    def cron(self, life: int) -> None:
        """What a server does once a second."""
        if life != self.life or not self.up:
            return
        self.world.after(CRON_MS, self.cron, life)
        if not self.responds:
            return
        self._check_files()
        if self.disk.is_due(self.world.now_ms):
            self._save_in_background()
        if self.master is not None:
            self._replica_cron()
        elif self.load is None:
            self._master_cron()
        else:
            self._backlog_used_at_ms = self.world.now_ms

    @metered(Change.STOP)
    def kill(self, *, with_host: bool = False) -> None:
        """SIGKILL, or a power failure of the host."""
        if self.up and self.life == 1 and self.world.now_ms - self.started_at_ms <= CRON_MS:
            self._check_files()  # a run begins with servers that have been up for a while
        if self.up and self.disk.survives(power_failure=with_host):
            self.save()
        self._current_at_ms = self.current_at_ms
        if with_host and self._first_rewrite is not None and self._first_rewrite.data.commands == self.data.commands:
            self.side_files.resync_file_ms = None  # only the fsync of a write makes the new file last
        if self.up and self.is_served:
            self._notes = self.notes
            if not with_host:
                self.side_files.note_exit(self.disk)
        self.up, self.host_up, self.frozen, self._load = False, not with_host, False, None
        self.touched_at_ms, self._first_rewrite = self.world.now_ms, None
        self.thread.end()
        for feed in self.feeds.values():
            feed.source_dies(quietly=with_host)
        self.feeds.clear()
        self.heard_at_ms.clear()
        self.unconfirmed.clear()
        if self.feed is not None:
            self.feed.close()

    def shut_down(self, then: Callable[[], object] | None = None) -> None:
        """SIGTERM: save, unless persistence is off, and exit. It does not wait for replicas that lag. On slow
        `hardware` it is still up when this returns. `then` is called after the exit, unless it is killed before."""
        if self.rewrites_aof:  # a real server refuses, and is asked again
            self.world.after(CRON_MS, self._shut_down_again, self.life, then)
            return
        if self.runs and self.load is None and self.disk.mode is not Persistence.NONE:
            flush_ms = self.hardware.fsync_ms * (self.disk.mode is Persistence.AOF)
            self._stopping_life = self.life
            self.thread.block(flush_ms + self._hardware_for(self.data).save_ms)  # the default `save` adds a dump
        self.thread.finish(self._exit_and, then)

    def _shut_down_again(self, life: int, then: Callable[[], object] | None) -> None:
        if self.up and life == self.life:
            self.shut_down(then)

    def _exit_and(self, then: Callable[[], object] | None) -> None:
        self._exit_cleanly()
        if then is not None:
            then()

    def _exit_cleanly(self) -> None:
        saves = self.up and self.load is None and self.disk.mode is not Persistence.NONE
        if saves:
            self.save()
        self.kill()
        if saves and self.disk.file is not None:
            self.disk.put(self.disk.file._replace(end_offset=self.stream.offset))

    @metered(Change.START)
    def restart(self, run_id: str, *, empty: bool = False, loading_ms: int = 0, unsaved: int = 0) -> None:
        """Start again with the role in its configuration file and the data in its data file. `empty`: that file is
        lost. `unsaved`: the file was saved that many writes before the end, or fewer if the process had no more.
        It loads for `loading_ms`, or for as long as its `hardware` needs if that is longer."""
        if empty:
            self.delete_files()
        elif unsaved:
            self.side_files.replace_directory()
            older = next((dump for dump in self._earlier if dump.data.offset >= self.offset - unsaved), None)
            if older is not None:
                self.disk.put(older)
        now_ms = self.world.now_ms
        self.up, self.host_up, self.frozen, self.run_id = True, True, False, run_id
        self.life, self._first_rewrite = self.life + 1, None
        self.limits.restart(now_ms)
        self.thread.end()
        self.condition, self._load, self.handing_over = Condition.WELL, None, False
        self.started_at_ms = self.touched_at_ms = self.link_lost_at_ms = now_ms
        self._backlog_used_at_ms = self._pinged_at_ms = self.disk.saved_at_ms = self._dumped_at_ms = now_ms
        self._set_master(self.configured_master)
        self._close_feed()
        self.never_linked = True
        self._read_file()
        if loading_ms := max(loading_ms, self._hardware_for(self.data).load_ms):
            self._begin_load(loading_ms, self._new_stream(), at_start=True)
        self.start_cron()
        self.plan_sync()

    def _new_stream(self) -> Stream:
        return Stream(f"{self.address} {self.life} {self.run_id}")

    def _read_file(self) -> None:
        file, self.stream = self.disk.file, self._new_stream()
        self._earlier.clear()
        if self.is_served:
            self._notes = self.side_files.start(self.disk, self.started_at_ms // 1000, is_master=self.master is None)
        self._rewrite = Rewrite() if file is None else file.rewrite
        self.loaded_keys = self.expired_at_load = self.expired_keys = self._unsaved_changes = 0
        if file is None:
            self.data = Dataset.empty(self._new_branch())
            return
        self.data = file.data.forked(self._new_branch()) if self.master is None else file.data
        if file.position is not None:
            self.stream.load(*file.position, as_master=self.master is None)
        if self.disk.mode is Persistence.AOF:
            self._replay_aof(file)
        else:
            self._drop_expired_keys()
            self.loaded_keys = self.data.all_keys

    def _replay_aof(self, file: Dump) -> None:
        """The commands after the snapshot count as changes. Expired keys stay until the master's cron finds them."""
        self.loaded_keys = file.rewrite.data.all_keys
        self._unsaved_changes = file.data.changes - file.rewrite.data.changes
        if self.release >= (8, 0) and not self.valkey:
            estimate = file.rewrite.start_offset + self._appended_bytes  # hellos and PINGs are missing
            self.stream.offset = estimate if file.end_offset is None else file.end_offset
            self.disk.put(file._replace(end_offset=None))

    def _drop_expired_keys(self) -> None:
        """A master adds a DEL to its stream for each expired key of its dump. A replica keeps those keys."""
        if self.master is None and (count := self.data.expired(self.world.now_ms)):
            self.data, self.expired_at_load = self.data.with_expiring(self.data.expiring - count), count
            self.stream.offset += count * WRITE_BYTES
