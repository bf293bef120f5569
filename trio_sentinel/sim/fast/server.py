"""A server as a sentinel sees it: its commands, CLIENT PAUSE, FAILOVER, and INFO with old values. It handles objects
instead of bytes. Its data, replication and files are in `node.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from attrs import Factory, define, frozen
from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.values import (
    LINK_STATE,
    SAVE_RULES,
    Address,
    Channel,
    Flushing,
    Hello,
    InfoReading,
    MarkerReading,
    Proof,
    RelayAnswer,
    ServerLink,
)
from trio_sentinel.sim.fast import limits
from trio_sentinel.sim.fast.data import Write
from trio_sentinel.sim.fast.network import Connection, Delivery
from trio_sentinel.sim.fast.node import Condition, Copy, Node
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.reading import Shown, look, reading
from trio_sentinel.sim.fast.stream import HELLO_BYTES
from trio_sentinel.sim.meter.truth import Change, metered
from trio_sentinel.wire import marker
from trio_sentinel.wire.server_commands import handover_limit_ms

__all__ = ["Condition", "Copy", "FakeServer", "Left", "Write"]

HANDOVER_STEP_MS = 5
UNASKED_STEP_MS = 50
"""How often a master looks for the acknowledgement of a replica that no sentinel asks for one."""
COUNT_MS = 80
"""How long ``serve`` needs to notice that its server was detached, and to count its writes."""
LATE_SHARE, LATE_MS = 0.2, (1, 50)
"""How often clients of an old server come before the order to become a replica, and by how much."""
LAG_NOTICED_MS = 2000
"""A master counts whole seconds once a second, so it may notice this late that ``min-replicas-max-lag`` is over."""


@frozen
class Left:
    """How far a master had written when it handed over, and to whom."""

    branch: int
    offset: int
    to: Address
    life: int
    """The number of the other process."""


@define(eq=False, kw_only=True)
class FakeServer(Node):
    """One data server."""

    connections: dict[int, Connection] = Factory(dict)
    priority: int = 100
    announced: bool = True
    """``replica-announced``: whether sentinels report it to clients. They monitor and promote it in any case."""
    info_lag_ms: int = 0
    paused_until_ms: int = 0
    """The end of CLIENT PAUSE. A running FAILOVER has its own pause, and its end does not end this one."""
    held_at_ms: int | None = None
    """When the last CLIENT PAUSE of a sentinel arrived. None after UNPAUSE."""
    min_replicas: int = 0
    """``min-replicas-to-write``: with fewer connected replicas no write is accepted."""
    max_lag_s: int = 10
    """``min-replicas-max-lag``"""
    relay_faults: dict[str, RelayAnswer] = Factory(dict)
    """What these hosts get from its relay, if the sentinels know of one. For all others it is usable."""
    has_relay_clients: bool = False
    """Whether its relay reports clients on other hosts, and no probes from there."""
    template: str = "{title}"
    """``proc-title-template``, without the note of ``serve``."""
    saved_settings: dict[str, str] | None = None
    """The `settings` in its configuration file, if CONFIG SET has changed any."""
    guests: tuple[Address, ...] = ()
    """Replicas that unauthenticated peers have announced: a master lists them like its own."""
    refuses_orders: bool = False
    """An ACL or a renamed command: the commands of a failover are refused in MULTI, and EXEC discards the
    transaction."""
    refuses_marker: bool = False
    """An ACL without the permissions for the position marker."""
    old: bool = False
    """Whether it is Redis before 6.2: it does not know FAILOVER, and CLIENT PAUSE holds all clients back."""
    left: Left | None = None
    """Its last handover."""
    acknowledges_until_ms: int = 0
    """Until when it gets REPLCONF GETACK from a sentinel."""
    handover_until_ms: int = 0
    client_hosts: set[str] = Factory(set)
    """The hosts of the applications that have a connection."""
    _shown: Shown | None = None

    @property
    def obeys(self) -> bool:
        """Whether it carries out the commands of sentinels."""
        return self.condition is Condition.WELL and not self.refuses_orders

    @property
    def is_out_of_memory(self) -> bool:
        """Whether it refuses writes with OOM."""
        return self.limits.above_maxmemory and self.master is None

    @property
    def refuses_transactions(self) -> bool:
        """Whether it refuses every command after MULTI with OOM."""
        return self.is_out_of_memory and self.release <= (7, 2) and not self.valkey

    def serves(self, host: str) -> bool:
        """An application that reaches it uses its connection, or opens one. Returns whether it has one."""
        if host not in self.client_hosts and self.up and self.accepts_from(host):
            self.client_hosts.add(host)
        return host in self.client_hosts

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
        return self.responds and self.master is None and self.condition is Condition.WELL and not self.paused

    @property
    def accepts_writes(self) -> bool:
        """Whether it is writable, has the replicas that ``min-replicas-to-write`` requires, and has memory."""
        return self.accepts_deletions and not self.is_out_of_memory

    @property
    def accepts_deletions(self) -> bool:
        """The same without the memory. The marker's script begins with DEL, and may write after that."""
        return self.writable and (not self.min_replicas or self.good_replicas() >= self.min_replicas)

    def _expire_keys(self) -> None:
        if not self.paused:
            super()._expire_keys()

    # ------------------------------------------------------------ CONFIG

    @property
    def settings(self) -> dict[str, str]:
        """What CONFIG GET knows."""
        return {
            "min-replicas-to-write": str(self.min_replicas),
            "min-replicas-max-lag": str(self.max_lag_s),
            "repl-ping-replica-period": str(self.ping_ms // 1000),
            TITLE_SETTING: self.template,
        }

    @property
    def save_rules(self) -> str:
        """``save``"""
        return "" if self.disk.mode is Persistence.NONE else "3600 1"

    @property
    def link_state(self) -> str:
        """What a replica reports in its reply to ROLE."""
        return "connected" if self.link_up else "sync" if self.syncing else "connect"

    def configure(self, changes: Mapping[str, str]) -> None:
        """CONFIG SET."""
        if self.saved_settings is None:
            self.saved_settings = self.settings
        *numbers, self.template = {**self.settings, **changes}.values()
        self.template = Title.parse(self.template).for_next_process().render()
        self.min_replicas, self.max_lag_s, ping_s = map(int, numbers)
        self.ping_ms = 1000 * ping_s

    def rewrite_config(self) -> None:
        """CONFIG REWRITE. Nothing is answered until the file is on disk."""
        self._save_config()
        self.thread.block(self.hardware.config_rewrite_ms)

    def _save_config(self) -> None:
        self.configured_master = self.master
        if self.saved_settings is not None:
            self.saved_settings = self.settings

    # ------------------------------------------------------------ commands of sentinels

    def take(self, connection: Connection, item: Any) -> Delivery:
        """Carry out one command. The reply goes back over the same connection."""
        link = connection.link
        kind = type(item)
        if self.thread.is_blocked:
            if not connection.is_unread:
                connection.is_unread = True
                self.thread.read_later(self.network.deliver_unread, connection)
            return Delivery.BLOCKED
        if self.old and self.paused:
            return Delivery.BLOCKED
        if kind is fx.SendPing:
            self.network.send(connection, i.PingAnswered(link, self.condition.value), back=True)
        elif kind is fx.PollInfo:
            assert isinstance(link, ServerLink)
            silent = self.condition in (Condition.BUSY, Condition.LOCKED)
            heard = i.InfoHeard(link, None, b"") if silent else i.InfoHeard(link, self.info(), limits.info_text(self))
            self.network.send(connection, heard, back=True)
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
        elif kind is fx.CheckPermissions:
            assert isinstance(link, ServerLink)
            refused = ("NOPERM No permissions to run the 'slaveof' command",) if self.refuses_orders else ()
            self.network.send(connection, i.OrdersTried(link, refused), back=True)
        elif kind is fx.ReadSettings:
            assert isinstance(link, ServerLink)
            settings = {**self.settings, TITLE_SETTING: self.title.decode()}
            settings |= {SAVE_RULES: self.save_rules, LINK_STATE: self.link_state}
            for name in (*[TITLE_SETTING] * item.with_title, *item.names) if self.obeys else ():
                self.network.send(connection, i.SettingHeard(link, name, settings[name]), back=True)
        elif kind is fx.ReadMarker:
            self._read_marker(connection, item)
        elif kind is fx.WriteMarker:
            return self._write_marker(connection, item)
        elif kind is fx.RequestAcks:
            self.acknowledges_until_ms = self.world.now_ms + item.for_ms
        elif kind is fx.DropReplicas:
            if self.obeys:
                self.dismiss_replicas()
        elif kind is fx.DropMasterLink:
            if self.obeys:
                self.drop_master_link()
        elif kind is fx.DropClients:
            self.kill_clients(connection)
        elif kind is fx.KillScript:
            self.condition = Condition.WELL if self.condition is Condition.BUSY else self.condition
        elif self.condition in (Condition.WELL, Condition.STALE) and not self.refuses_orders:
            if not (self.refuses_transactions and limits.obey_above_maxmemory(self, connection, item)):
                self._obey(connection, item)
        return Delivery.DONE

    @property
    def title(self) -> bytes:
        """``proc-title-template``"""
        title = Title.parse(self.template + self.notes.render())
        note = title.flushing or Flushing(self.started_at_ms // 1000)
        if self.is_served and note.is_on != self.disk.flushes:
            title = replace(title, flushing=note._replace(is_on=self.disk.flushes))
        is_detached = self.master is not None and not self.master.port
        if self.is_served and is_detached and self.world.now_ms - self.history[-1][0] >= COUNT_MS:
            title = replace(title, applied=self.counted())
        return title.render().encode()

    def _read_marker(self, connection: Connection, item: fx.ReadMarker) -> None:
        refused = not self.obeys or self.refuses_marker or self.refuses_transactions
        found = MarkerReading() if refused else marker.with_notes(self.data.marker, self.title.decode())
        self.network.send(connection, i.MarkerHeard(item.link, found), back=True)

    def _write_marker(self, connection: Connection, item: fx.WriteMarker) -> Delivery:
        if self.paused:
            return Delivery.BLOCKED
        lifts_fence = self.writable and self.obeys and not self.refuses_transactions
        if not self.refuses_marker and (lifts_fence if item.fence else self.accepts_deletions):
            self.write_marker(item.epoch, is_promoted=item.is_promoted, follows_rewrite=item.follows_rewrite)
        if not item.fence:
            error = "NOPERM No permissions to run the 'eval' command" if self.refuses_marker else ""
            self.network.send(connection, i.MarkerWritten(item.link, error), back=True)
        return Delivery.DONE

    def publish_for_client(self, hello: Hello) -> None:
        self._publish(i.HelloHeard(hello))

    def repeat_for_client(self, recorded: Any) -> None:
        """A client repeats what a sentinel has published (`Network.recorded`)."""
        self._publish(recorded)

    def _publish(self, published: i.HelloHeard) -> None:
        self.propagate(HELLO_BYTES)
        for connection in self.connections.values():
            if connection.channel is Channel.PUBSUB and connection.open:
                self.network.send(connection, published, back=True)

    def _obey(self, connection: Connection, item: Any) -> None:
        """A transaction (protocol/failover.md 6). While a FAILOVER runs, SLAVEOF is refused unless it was aborted
        first."""
        if isinstance(item, fx.HandOver):
            for other in self.network.connections_to(self) if item.closes_sentinels else ():
                if other is not connection and other.channel is Channel.COMMAND:
                    self.network.hang_up(other)
            if not self.old:
                self.hand_over(Address(item.host, item.port), handover_limit_ms(item))
            return
        if isinstance(item, fx.SetFence):
            self._set_fence(connection, item)
            return
        if isinstance(item, fx.UnpauseWriters):
            if item.abort_handover:
                self.end_handover()
            if item.restore:
                self.obey_replicaof(None)
                self.thread.block(self.hardware.config_rewrite_ms)
            elif not self.old:
                self.pause(0)
            return
        if isinstance(item, fx.Repoint) and item.abort_handover:
            self.end_handover()
        if isinstance(item, fx.Promote | fx.Repoint):
            if self.handing_over:
                return
            saved = (item.restarts_from or Address(item.host, item.port)) if isinstance(item, fx.Repoint) else None
            self.obey_replicaof(saved)
        if isinstance(item, fx.Promote) and item.keeps_clients and item.saves_role:
            self._save_config()  # the wait for the disk comes with `KillClients`
        elif isinstance(item, fx.Repoint) or item.saves_role:
            self.rewrite_config()
        if isinstance(item, fx.Repoint) and item.restarts_from is not None:
            self.obey_replicaof(Address(item.host, item.port))
        if isinstance(item, fx.KillClients):
            if item.keeps_clients:
                return
            if not self.old:
                self.pause(0)
        self.kill_clients(caller=connection)

    def _set_fence(self, connection: Connection, item: fx.SetFence) -> None:
        self.configure(dict(item.settings))
        if item.removes_marker and self.accepts_deletions and not self.refuses_marker:
            self.remove_marker()
        if item.saves:
            self.rewrite_config()
        if item.restarts_from is not None and not self.handing_over:
            self.obey_replicaof(item.restarts_from)
            self.rewrite_config()
            self.obey_replicaof(None)
            self.kill_clients(caller=connection)

    @metered(Change.COMMAND)
    def obey_replicaof(self, master: Address | None) -> None:
        """`follow` on the command of a sentinel. In durable mode, that does not imply CONFIG REWRITE."""
        self._report_command("REPLICAOF")
        configured = self.configured_master
        self.follow(master)
        if self.saved_settings is not None:
            self.configured_master = configured

    def _report_command(self, command: str) -> None:
        if self.network.meter is not None:
            self.network.meter.commanded(self, command)

    def pause_for_exchange(self, length_ms: int) -> int | None:
        """Pause all clients but the one that asks (``legacy_handover.py``); how far this master has written."""
        if self.master is not None or not self.old or not self.obeys:
            return None
        self.pause(length_ms)
        return self.stream.offset

    def exchange(self, to: Address, then: Callable[[int | None], None], life: int) -> None:
        """Follow `to` as soon as the pause is over; `then` hears how far this master had written. Usually no client can
        write before that."""
        if self.paused and life == self.life and self.up:
            late_ms = self.world.random.randint(*LATE_MS) if self.world.random.random() < LATE_SHARE else 0
            wait_ms = max(1, self.paused_until_ms - self.world.now_ms) + late_ms
            self.world.after(wait_ms, self.exchange, to, then, life)
            return
        other = self.network.processes.get(to)
        if life != self.life or not self.runs or not self.obeys or not isinstance(other, FakeServer):
            return
        offset = self.stream.offset
        self.left = Left(self.branch, self.offset, to, other.life)
        self.obey_replicaof(to)
        then(offset)

    def kill_clients(self, caller: Connection | None) -> None:
        """CLIENT KILL TYPE normal and pubsub: close all connections but that of the caller. After CONFIG REWRITE,
        this spares those that were opened during the wait: the server has not accepted them yet."""
        for connection in self.network.connections_to(self):
            if connection is not caller:
                self.thread.finish(self.network.hang_up, connection)
        self.thread.finish(self.drop_applications)

    def drop_master_link(self) -> bool:
        """CLIENT KILL TYPE master. Returns whether there was a link: a full resync in flight does not count."""
        was_linked = self.link_up
        if was_linked:
            self.lose_link()
            self.plan_sync()
        return was_linked

    def drop_applications(self) -> None:
        """Their connections are closed, and so are those that a leak holds."""
        self.client_hosts.clear()
        self.limits.lose_clients(self.world.now_ms)

    # ------------------------------------------------------------ writes

    def write(self) -> Write | None:
        """Accept a write of a client, or return None. Replicas get it after the delay of the network."""
        if not self.accepts_writes:
            self.limits.oom_errors += self.is_out_of_memory and self.writable
            self.limits.readonly_errors += self.master is not None and not self.loading
            self.limits.fence_errors += self.writable and not self.accepts_deletions
            return None
        write = self._apply_write()
        self.unconfirmed.append(write)
        if self.network.meter is not None:
            self.network.meter.accepted(self, write)
        return write

    def good_replicas(self) -> int:
        """How many replicas it has heard within ``min-replicas-max-lag``, by the latest that it can notice."""
        fresh_ms = self.world.now_ms - 1000 * self.max_lag_s - LAG_NOTICED_MS
        return sum(heard_at_ms > fresh_ms for heard_at_ms in self.heard_at_ms.values())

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
        """FAILOVER TO: pause clients, wait until the replica has all data, and exchange the roles. `forced`: do so
        after the timeout in any case."""
        replica = self.network.processes.get(to)
        if self.master is not None or self.handing_over or not isinstance(replica, FakeServer):
            return
        if replica.master != self.address or not replica.link_up or not replica.up or to not in self.feeds:
            return  # its link may be one to the process before this one
        self.handing_over = True
        self.handover_until_ms = self.world.now_ms + timeout_ms
        self.world.after(HANDOVER_STEP_MS, self._hand_over_step, replica, self.life, forced)

    def _hand_over_step(self, replica: FakeServer, life: int, forced: bool) -> None:
        if not self.handing_over or life != self.life or not self.up:
            return
        connects = self.network.opens(self.address.host, replica.address.host)  # for PSYNC FAILOVER
        ready = connects and replica.responds and replica.link_up and replica._reaches_master()
        late = self.world.now_ms >= self.handover_until_ms
        level = (forced and late) or (replica.replid, replica.stream.offset) == (self.replid, self.stream.offset)
        if self.frozen or not (ready and level):
            if late:
                self.end_handover()
            else:
                step_ms = HANDOVER_STEP_MS if self.world.now_ms < replica.acknowledges_until_ms else UNASKED_STEP_MS
                step_ms = min(step_ms, self.handover_until_ms - self.world.now_ms)
                self.world.after(step_ms, self._hand_over_step, replica, life, forced)
            return
        self.end_handover()
        self.left = Left(self.branch, self.offset, replica.address, replica.life)
        replica.obey_replicaof(None)
        self.obey_replicaof(replica.address)

    def end_handover(self) -> None:
        """FAILOVER ABORT, or the end or timeout of a FAILOVER."""
        self.handing_over = False

    # ------------------------------------------------------------ start and end of the process

    def kill(self, *, with_host: bool = False) -> None:
        """SIGKILL, or a power failure of the host."""
        self.network.die(self, quietly=with_host)
        self.client_hosts.clear()
        super().kill(with_host=with_host)

    def restart(self, run_id: str, *, empty: bool = False, loading_ms: int = 0, unsaved: int = 0) -> None:
        """See `Node.restart`."""
        self.paused_until_ms, self._shown = 0, None
        if self.saved_settings is not None:
            self.configure(self.saved_settings)
        super().restart(run_id, empty=empty, loading_ms=loading_ms, unsaved=unsaved)

    def thaw(self) -> None:
        """SIGCONT. What waited is handled immediately."""
        self.frozen = False
        self.network.deliver_waiting(self)

    # ------------------------------------------------------------ INFO

    def shown(self) -> Shown:
        """Its replicas and offsets in INFO. They may be old, but not older than its role or its replication ID."""
        shown = self._shown
        lags = shown is not None and self.world.now_ms - shown.at_ms < self.info_lag_ms
        identity = self.replid, self.master is None
        if shown is None or not lags or (shown.replid, shown.is_master) != identity or shown.loading or self.loading:
            shown = self._shown = look(self)
        return shown

    def info(self) -> InfoReading:
        """The present INFO."""
        return reading(self, self.shown())
