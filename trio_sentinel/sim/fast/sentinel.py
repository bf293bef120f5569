"""One simulated sentinel process: an engine, its file, its clocks, its connections, and the points where it may
crash."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.engine import NOTHING, Engine, Outcome
from trio_sentinel.model.events import DataLossAssessed, MasterSwitched
from trio_sentinel.model.servers.connectivity import TRIAL_GAP_MS, TRIAL_MS
from trio_sentinel.model.servers.data.power_failures import RECHECK_PERIODS
from trio_sentinel.model.servers.relays import FAILING_MS
from trio_sentinel.model.settings import PeerRules
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.state import Master, SendingPromotion
from trio_sentinel.model.values import (
    Address,
    Channel,
    Epoch,
    Hello,
    LinkId,
    PeerLink,
    Proof,
    RelayAnswer,
    RunId,
    ServerLink,
)
from trio_sentinel.sim.fast.crash_points import PlannedCrash
from trio_sentinel.sim.fast.hardware import INSTANT, REPLACE_FSYNCS, Hardware
from trio_sentinel.sim.fast.name_service import DEADLINE_MS
from trio_sentinel.sim.fast.network import REFUSED, Connection, Delivery
from trio_sentinel.sim.fast.salvage import Salvaging
from trio_sentinel.sim.fast.saver import LATE_SHARE, ConfigFile, Saver
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.sim.fast.world import WorldRandom
from trio_sentinel.sim.properties.recognition import note_ids
from trio_sentinel.sim.properties.server_commands import Following, note_following
from trio_sentinel.wire.proofs import UNPROVEN

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster
    from trio_sentinel.sim.properties.checker import Checker
    from trio_sentinel.sim.stock.engine import StockEngine

FIRST_NAMES_MS = 2000
"""How long a start waits for names."""
FLUSH_MS = 1000
"""A power failure erases the loss reports of this time from the journal."""
PROVEN = PeerRules(proves=True, required=True)
NOTED = frozenset({i.PingAnswered, i.OpinionHeard, i.InfoHeard, i.HostProbed})
"""Inputs that the checkers need."""


class SimSentinel:
    """One sentinel process: an engine, its disk, its connections."""

    renews_attempts = True
    """Whether it makes attempts to connect that have no answer again, and does not leave that to its system."""

    def __init__(self, cluster: Cluster, name: str, address: Address, snapshot: Snapshot) -> None:
        self.cluster = cluster
        self.world = cluster.world
        self.network = cluster.network
        self.name = name
        self.kind = "ours"
        self.address = address
        self.file = ConfigFile(snapshot)
        self.disk = snapshot
        self.own_id = snapshot.my_id
        """Its identity when no operator has copied another one's file."""
        self.disk_fails = False
        self.refuses_questions = False
        """An ACL refuses SENTINEL is-master-down-by-addr: peers get an error."""
        self.save_ms = (1, 4)
        """How long a save takes, apart from its fsyncs."""
        self.fsyncs_per_save = REPLACE_FSYNCS
        self.hardware: Hardware | None = None
        """None: that of the server on its host, if there is one."""
        self.computes_us = 0
        """How long it computes for each input that matters, in microseconds. Inputs and timers wait meanwhile."""
        self.up = False
        self.host_up = True
        self.frozen = False
        self.life = 0
        self.wall_offset_ms = 0
        self.clock_ppm = 0
        """How much faster than the world its clocks run, in parts per million."""
        self.planned_crash: PlannedCrash | None = None
        self.connections: dict[int, Connection] = {}
        """Connections that peers and clients opened to this process."""
        self.links: dict[tuple[LinkId, Channel], Connection] = {}
        """Connections that this process opened ..."""
        self.commands: dict[LinkId, Connection] = {}
        """... and those of them that carry commands."""
        self.answers: dict[int, Callable[[Any], None]] = {}
        self.salvaging: set[LinkId] = set()
        """The servers that it is salvaging."""
        self.requests = 0
        self.stalled: list[tuple[Callable[..., None], tuple[Any, ...]]] = []
        self.engine: Engine | StockEngine
        self.effect_handlers = EFFECT_HANDLERS
        self.checker: Checker = cluster.checker
        self.timer_at_ms = 0
        self.host_misses: dict[LinkId, int] = {}
        self.pongs: dict[LinkId, int] = {}
        """For the checkers: when the last valid reply to a PING arrived over each link, on the clock of this
        process."""
        self.loading: set[LinkId] = set()
        """For the checkers: the servers whose last reply was that they are loading."""
        self.down_reports: dict[tuple[str, Address], dict[RunId, int]] = {}
        """For the checkers: when each peer last reported that a master is down."""
        self.following: dict[LinkId, Following] = {}
        """For the checkers: which master each server reports."""
        self.member_ids: set[str] = set()
        """For the checkers: the run IDs and replication IDs that this process can know to be ours."""
        self.current_input: i.Input | None = None
        """For the checkers: the input of the current turn."""
        self._computed_us = 0
        """Of the time that it computed, what is shorter than a millisecond."""
        self._computing = False
        self._backlog: deque[tuple[Callable[..., object], tuple[Any, ...]]] = deque()
        """What came while it computed, in order."""
        self._asked: set[str] = set()
        """Names that are being resolved."""
        self._said: dict[str, tuple[Hello, Hello]] = {}
        """The last hello about each master, without and with the address of this process."""
        self.started_at_ms, self.was_killed, self._degraded = 0, False, frozenset[str]()
        self._power_lost_at_ms: list[int] = []
        self._saver = Saver(self)

    @property
    def runs(self) -> bool:
        """Whether its process is there and not frozen."""
        return self.up and not self.frozen

    def master(self, name: str) -> Master | None:
        """The master `name` in its state, or in its last state while it is down."""
        return self.engine.state.masters.get(name)

    # ------------------------------------------------------------ clocks

    def clock_ms(self) -> int:
        """Its monotonic clock, which runs too fast or too slow from the start of the process on."""
        if not self.clock_ppm:
            return self.world.now_ms
        past_ms = self.world.now_ms - self.started_at_ms
        return self.world.now_ms + past_ms * self.clock_ppm // 1_000_000

    def wall_ms(self) -> int:
        return self.clock_ms() + self.wall_offset_ms

    def world_ms(self, clock_ms: int) -> int:
        """When its clock will show `clock_ms`."""
        left_ms = clock_ms - self.clock_ms()
        if self.clock_ppm:
            left_ms = left_ms * 1_000_000 // (1_000_000 + self.clock_ppm) + 1
        return self.world.now_ms + max(left_ms, 1)

    # ------------------------------------------------------------ life

    def start(self) -> None:
        """Start with the content of the file, unless the process is there already or the disk refuses."""
        if self.up:
            return
        if not self.settle():
            self.cluster.restart_later(self)
            return
        self.up, self.host_up, self.frozen = True, True, False
        self.life += 1
        self.started_at_ms = self.world.now_ms
        self.pongs, self.down_reports, self.following, self.loading = {}, {}, {}, set()
        self.member_ids = set()
        self._start_process()

    def _start_process(self) -> None:
        self.links, self.commands, self.answers, self.stalled = {}, {}, {}, []
        self._computing, self._backlog = False, deque()
        self._saver = Saver(self)
        self._asked, self.salvaging, self.current_input = set(), set(), None
        self.engine = self._new_engine()
        self.checker.started(self)
        self._carry_out(self._begin())
        self._plan_timer()
        if isinstance(self.engine, Engine):
            self.feed(i.FormerMasters(self._journal(), self.was_killed, self._degraded, reported=self._reported()))

    def _journal(self) -> tuple[tuple[str, Address], ...]:
        """Who was a master before the start, as the daemon reads it in its journal."""
        switches = (one.event for one in self.cluster.event_log if one.who == self.name)
        return tuple({(one.subject.master, one.old): None for one in switches if isinstance(one, MasterSwitched)})

    def _reported(self) -> frozenset[tuple[str, Address, str]]:
        """The loss reports in its journal."""
        made = (one for one in self.cluster.event_log if one.who == self.name)
        kept = (one.event for one in made if not any(0 <= at - one.at_ms <= FLUSH_MS for at in self._power_lost_at_ms))
        reports = (one for one in kept if isinstance(one, DataLossAssessed))
        return frozenset((x.subject.master, Address(x.subject.host, x.subject.port), x.loss.replid) for x in reports)

    def _degraded_masters(self) -> frozenset[str]:
        """What the journal would now show as the masters of which a server may be down."""
        masters = self.engine.state.masters
        down = {name for name, one in masters.items() if one.s_down or any(r.s_down for r in one.replicas.values())}
        recheck_ms = RECHECK_PERIODS * max((one.settings.down_after_ms for one in masters.values()), default=0)
        return frozenset(down if self.world.now_ms - self.started_at_ms >= recheck_ms else down | self._degraded)

    def _begin(self) -> Outcome:
        own_port = self.address.port
        if isinstance(self.engine, Engine):
            names = self.first_names() if self.network.names.addresses else None
            rules = PROVEN if self.network.proven else None
            return self.engine.start(
                self.disk,
                self.clock_ms(),
                own_port=own_port,
                names=names,
                peer_rules=rules,
                wall_ms=self.wall_ms(),
                extras=self.cluster.extras,
            )
        return self.engine.start(self.disk, self.clock_ms(), own_port=own_port)

    def first_names(self) -> dict[str, str]:
        """The addresses of the names in the file, as far as DNS answers before the start."""
        names = self.network.names
        hosts = {address.host for line in self.disk.masters for address in (line.address, *line.replicas)}
        asked = sorted(hosts & names.addresses.keys())
        soon = [host for host in asked if names.length_ms(self.world.random) < FIRST_NAMES_MS]
        return {host: ip for host in soon if (ip := names.answer(host)) is not None}

    def drop_misdirected(self, host: str, place: str) -> None:
        """Reset the connections for `host` that lead to `place`, because the name has another address now."""
        for connection in list(self.links.values()):
            link = connection.link
            if isinstance(link, ServerLink) and link.address.host == host and connection.there == place:
                self.network.reset(connection)

    def _new_engine(self) -> Engine | StockEngine:
        return Engine(
            WorldRandom(self.world.random),
            self.clock_ms(),
            pings_a_second=self.cluster.pings_a_second,
            many_masters=self.cluster.many_masters,
        )

    def shut_down(self) -> None:
        """SIGTERM, which the journal records."""
        if self.up:
            self.crash()
            self.was_killed = False

    def crash(self, *, with_host: bool = False) -> None:
        """The process ends. Everything that is not on disk is lost."""
        if not self.up:
            return
        self.was_killed = True
        self._degraded = self._degraded_masters()
        self.checker.ended(self)
        self.up, self.frozen, self.planned_crash = False, False, None
        self.host_up = not with_host
        if with_host:
            self._power_lost_at_ms.append(self.world.now_ms)
        self.life += 1
        self.network.die(self, quietly=with_host)
        self._end_process(with_host=with_host)

    def _end_process(self, *, with_host: bool) -> None:
        for connection in self.links.values():
            self.network.close(connection, with_host=with_host)
        self.links, self.commands, self.answers, self.stalled = {}, {}, {}, []
        self._leave_file(with_host=with_host)

    def freeze(self, length_ms: int | None) -> None:
        """SIGSTOP, and SIGCONT after `length_ms` if given."""
        if not self.runs:
            return
        self.frozen = True
        if length_ms is not None:
            self.world.after(length_ms, self.thaw, self.life)

    def thaw(self, life: int | None = None) -> None:
        """SIGCONT. What waited is handled immediately, before or after the timers."""
        if not self.up or not self.frozen or life not in (None, self.life):
            return
        self.frozen = False
        self._resume()

    def _resume(self) -> None:
        waiting, self.stalled = self.stalled, []
        if self.world.random.random() < 0.5:
            self._run_timer(self.life, self.timer_at_ms)
        for action, arguments in waiting:
            action(*arguments)  # each of them checks whether the process still runs
        if self.up:
            self.network.deliver_waiting(self)
            self._run_timer(self.life, self.timer_at_ms)

    def dies_at(self, point: str) -> bool:
        """Crash if a crash is planned for this point. Returns whether the process has crashed."""
        planned_crash = self.planned_crash
        if planned_crash is None or planned_crash.point != point:
            return False
        planned_crash.left -= 1
        if planned_crash.left > 0:
            return False
        self.cluster.coverage[f"{'power failure' if planned_crash.with_host else 'crash'} {point}"] += 1
        self.crash(with_host=planned_crash.with_host)
        self.cluster.restart_later(self)
        return True

    # ------------------------------------------------------------ inputs

    def feed(self, heard: i.Input) -> None:
        if not self.up:
            return
        if self._computing:
            self._later(self.feed, heard)
            return
        if self.frozen:
            self.stalled.append((self.feed, (heard,)))
            return
        self.handle(heard)

    def handle(self, heard: i.Input) -> None:
        """Give one input to the engine and carry out the effects."""
        now_ms = self.clock_ms() if self.clock_ppm else self.world.now_ms
        if type(heard) in NOTED:
            self.note_heard(heard, now_ms)
        life, self.current_input = self.life, heard
        outcome = self.engine.feed(heard, now_ms)
        if outcome is NOTHING:
            return
        self._carry_out(outcome)
        if life == self.life and self.world_ms(self.engine.next_due_ms()) < self.timer_at_ms:
            self._plan_timer()
        if self.computes_us and life == self.life:
            took_ms, self._computed_us = divmod(self._computed_us + self.computes_us, 1000)
            if took_ms:
                self._computing = True
                self.world.after(took_ms, self._go_on, life)

    def _later(self, action: Callable[..., object], *arguments: Any) -> None:
        """Do `action` after the current computation."""
        self._backlog.append((action, arguments))

    def _go_on(self, life: int) -> None:
        """An input is done. Take what came meanwhile, until one of them takes time again."""
        if life != self.life:
            return
        self._computing = False
        while self._backlog and not self._computing and life == self.life:
            action, arguments = self._backlog.popleft()
            action(*arguments)

    def note_heard(self, heard: i.Input, now_ms: int) -> None:
        """Remember what the checkers need, with the time on the clock of this process."""
        if type(heard) is i.PingAnswered:
            if heard.text.startswith(("PONG", "LOADING", "MASTERDOWN")):
                self.pongs[heard.link] = now_ms
                self.host_misses.pop(heard.link, None)
            (self.loading.add if heard.text.startswith("LOADING") else self.loading.discard)(heard.link)
        elif type(heard) is i.HostProbed:
            self.host_misses[heard.link] = self.host_misses.get(heard.link, 0) + 1 if heard.is_miss else 0
        elif type(heard) is i.OpinionHeard and heard.down is not None:
            down_reports = self.down_reports.setdefault((heard.master, heard.address), {})
            if heard.down:
                down_reports[heard.peer.run_id] = now_ms
            else:
                down_reports.pop(heard.peer.run_id, None)
        elif type(heard) is i.InfoHeard and heard.reading is not None:
            note_following(self.following, heard.link, heard.reading, now_ms)
            note_ids(self, heard.link, heard.reading)
            (self.loading.add if heard.reading.loading else self.loading.discard)(heard.link)

    def ask(self, make: Callable[[int], i.Request], on_answer: Callable[[Any], None] = lambda answer: None) -> None:
        self.requests += 1
        self.answers[self.requests] = on_answer
        self.feed(make(self.requests))

    def _plan_timer(self) -> None:
        self.timer_at_ms = max(self.world_ms(self.engine.next_due_ms()), self.world.now_ms + 1)
        self.world.at(self.timer_at_ms, self._run_timer, self.life, self.timer_at_ms)

    def _hear_first(self) -> None:
        """Hear what came from those whose silence is judged now, before anything else that waits. So does the
        bridge."""
        judged = set(self.engine.judged_links(self.clock_ms())) if isinstance(self.engine, Engine) else set()
        waiting, self._backlog = self._backlog, deque()
        each_us, self.computes_us = self.computes_us, 0
        for action, arguments in waiting:
            if action in (self.hear, self.feed) and getattr(arguments[0], "link", None) in judged and self.up:
                action(*arguments)
                self._computed_us += each_us  # it takes as long as always
            else:
                self._backlog.append((action, arguments))
        self.computes_us = each_us

    def _run_timer(self, life: int, due_ms: int) -> None:
        if life != self.life or due_ms != self.timer_at_ms or not self.runs:
            return
        if self._computing:
            self._later(self._run_timer, life, due_ms)
            return
        if self._backlog:
            self._hear_first()
            if life != self.life:
                return
        self.timer_at_ms = self.world.now_ms  # `handle` must not plan the next one
        self.feed(i.TimePassed(self.wall_ms()))
        if life == self.life and self.timer_at_ms <= self.world.now_ms:
            self._plan_timer()

    # ------------------------------------------------------------ called by the network

    def opened(self, connection: Connection) -> None:
        """A connection of ours is established."""
        proven = self.network.proven and isinstance(connection.link, PeerLink)
        if proven and not self._is_proven(connection):
            self.network.close(connection)
            if self._drop(connection.link, connection.channel) is connection:
                self.feed(i.LinkOpened(connection.link, connection.channel, self.address.host))
                self.feed(i.LinkLost(connection.link, connection.channel, UNPROVEN))
            return
        if self.links.get((connection.link, connection.channel)) is connection:
            self.feed(i.LinkOpened(connection.link, connection.channel, self.address.host, proven))

    def _is_proven(self, connection: Connection) -> bool:
        """Whether the other end proves that it is the sentinel of this link, and at the address that was called."""
        state = connection.far.engine.state
        assert isinstance(connection.link, PeerLink)
        same = state.my_id == connection.link.run_id != self.engine.state.my_id
        return same and bool(state.is_my_address(connection.target, connection.far.address.host))

    def lost(self, connection: Connection, reason: str) -> None:
        """A connection of ours failed or was reset."""
        if self.links.get((connection.link, connection.channel)) is connection:
            self._drop(connection.link, connection.channel)
            self.feed(i.LinkLost(connection.link, connection.channel, reason, refused=reason == REFUSED))

    def hear(self, connection: Connection, item: Any) -> None:
        """A reply or a message arrived over a connection that this process opened."""
        if self._computing:
            self._later(self.hear, connection, item)
            return
        if self.frozen:
            self.stalled.append((self.hear, (connection, item)))
        elif not connection.closed:
            if type(item) is i.HelloHeard:
                self.handle(i.PubSubHeard(connection.link))  # type: ignore[arg-type]
                if self._is_echo(item.hello):
                    return
                item = i.HelloHeard(item.hello, item.proof, server=connection.link)  # type: ignore[arg-type]
            self.handle(item)

    def _is_echo(self, hello: Hello) -> bool:
        """Whether a server sends back what this process said. The daemon does not tell its model of that, either."""
        here = self.address
        return hello.run_id == self.engine.state.my_id and (hello.host, hello.port) == (here.host, here.port)

    def take(self, connection: Connection, item: Any) -> Delivery:
        """Handle what a peer sent. Replies keep their order, even when one of them must wait for the disk."""
        if self._computing:
            self._later(self.take, connection, item)
            return Delivery.DONE
        slot: list[Any] = []
        connection.slots.append(slot)
        kind, proof = type(item), Proof.LIVE if self.network.proven else Proof.NONE
        if kind is fx.SendPing:
            slot.append(i.PingAnswered(item.link, "PONG"))
        elif kind is fx.SayHello:
            self.feed(i.HelloHeard(item.hello, proof, direct=True))
            slot.append(i.HelloAccepted(item.link, item.hello.master, True))
        elif kind is fx.AskPeer:
            self._take_question(connection, slot, item)
        elif kind is fx.SendOverrides:
            connection.slots.pop()  # the reply is not needed
            if isinstance(self.engine, Engine):  # stock ignores it
                self.feed(i.StandingOrdersHeard(item.sender, item.orders, item.left_ms, self.wall_ms(), proof))
        elif kind is fx.SendMembers:
            connection.slots.pop()
            if isinstance(self.engine, Engine):
                self.feed(i.MembersHeard(item.members, proof))
        elif kind is fx.SendNotice:
            connection.slots.pop()
            self.feed(i.NoticeHeard(item.notice, proof))
        self._flush(connection)
        return Delivery.DONE

    def _take_question(self, connection: Connection, slot: list[Any], item: fx.AskPeer) -> None:
        link, about = connection.link, item.address
        assert isinstance(link, PeerLink)
        if self.refuses_questions:
            slot.append(i.OpinionHeard(link, item.master, about, None, None, 0))
            return
        life = self.life
        in_tilt = self.engine.state.tilt_since_ms is not None

        def answered(answer: fx.AnswerOpinion) -> None:
            self.checker.opinion_sent(self, item, answer, in_tilt=in_tilt)
            slot.append(i.OpinionHeard(link, item.master, about, answer.down, answer.leader, answer.leader_epoch))
            if life == self.life and self.up:
                self._flush(connection)

        sender = connection.owner.engine.state.my_id if self.network.proven else None
        self.ask(lambda n: i.OpinionAsked(n, about.host, about.port, item.epoch, item.candidate, sender), answered)

    def hear_stranger(self, about: Address, epoch: Epoch, candidate: RunId) -> None:
        """A process without a proof asks for a vote."""
        self.ask(lambda n: i.OpinionAsked(n, about.host, about.port, epoch, candidate))

    def _flush(self, connection: Connection) -> None:
        while connection.slots and connection.slots[0]:
            self.network.send(connection, connection.slots.popleft()[0], back=True)

    # ------------------------------------------------------------ effects

    def _carry_out(self, outcome: Outcome) -> None:
        life = self.life
        if outcome.events:
            self.cluster.hear_events(self, outcome.events)
            if self.planned_crash is not None:
                for event in outcome.events:
                    if self.dies_at(f"after the event {type(event).__name__}"):
                        return
        for effect in outcome.effects:
            kind = type(effect)
            if self.planned_crash is not None and self.dies_at(f"before {kind.__name__}"):
                return
            self.checker.effect(self, effect)
            self.effect_handlers[kind](self, effect)
            if life != self.life:
                return
            if self.planned_crash is not None and self.dies_at(f"after {kind.__name__}"):
                return

    def _open(self, effect: fx.OpenLink) -> None:
        key = effect.link, effect.channel
        old = self.links.get(key)
        if old is not None:
            self.network.close(old)
        place = self.place_of(effect.address)
        connection = self.links[key] = self.network.dial(self, effect.link, effect.channel, place)
        if effect.channel is Channel.COMMAND:
            self.commands[effect.link] = connection

    def place_of(self, address: Address) -> Address:
        """Where an address leads this sentinel. For a name that is the last known place, as in the daemon, which
        resolves the name when it connects."""
        names = self.network.names
        if address.host not in names.addresses:
            return address
        return Address(names.place(self.engine.state.ip(address.host)), address.port)

    def _resolve_name(self, effect: fx.ResolveName) -> None:
        """Query DNS, unless an answer for this name is in flight."""
        host = effect.host
        if host not in self._asked:
            self._asked.add(host)
            length_ms = self.network.names.length_ms(self.world.random)
            self.world.after(length_ms, self._resolved, self.life, host, length_ms < DEADLINE_MS)

    def _resolved(self, life: int, host: str, in_time: bool) -> None:
        if life != self.life:
            return
        if self.frozen:
            self.stalled.append((self._resolved, (life, host, in_time)))
            return
        self._asked.remove(host)
        ip, *others = (self.network.names.answers(host) if in_time else ()) or (None,)
        self.feed(i.NameResolved(host, ip, tuple(others)))

    def _close(self, effect: fx.CloseLink) -> None:
        for channel in Channel:
            if effect.channel in (None, channel):
                connection = self._drop(effect.link, channel)
                if connection is not None:
                    self.network.close(connection)

    def _drop(self, link: LinkId, channel: Channel) -> Connection | None:
        if channel is Channel.COMMAND:
            self.commands.pop(link, None)
        return self.links.pop((link, channel), None)

    def is_connected(self, link: LinkId) -> bool:
        """Whether a command over this link would arrive soon."""
        connection = self.commands.get(link)
        if connection is None or not connection.open or connection.out.free_at_ms > self.world.now_ms:
            return False  # it would wait behind what a slow line still carries
        if connection.out.waiting and type(connection.out.waiting[0]) is not fx.SayHello:
            return False  # or behind what a cut has taken, until that is sent again
        return bool(connection.far.life == connection.far_life)

    def _send_item(self, link: LinkId, item: Any) -> None:
        connection = self.commands.get(link)
        if connection is not None and connection.open:
            self.network.send(connection, item)

    def _send(self, effect: Any) -> None:
        self._send_item(effect.link, effect)

    def _probe_host(self, effect: fx.ProbeHost) -> None:
        connection = self.commands.get(effect.link)
        if connection is not None and connection.open:
            self.world.after(
                0, self.hear, connection, i.HostProbed(effect.link, self.network.is_host_silent(connection))
            )

    def _probe_relay(self, effect: fx.ProbeRelay) -> None:
        server, connection = self.cluster.servers.get(effect.link.address), self.commands.get(effect.link)
        answer = RelayAnswer.UNREACHABLE
        if server is not None and server.up and self.network.connects(self.address.host, server.address.host):
            answer = server.relay_faults.get(self.address.host, RelayAnswer.USABLE)
        if connection is not None:
            is_in_use = server is not None and server.has_relay_clients and answer is RelayAnswer.USABLE
            probed = i.RelayProbed(effect.link, answer, is_in_use)
            delay_ms = FAILING_MS if answer in (RelayAnswer.SILENT, RelayAnswer.UNREACHABLE) else 0
            self.world.after(delay_ms, self.hear, connection, probed)

    def _try_connection(self, effect: fx.ReadUsers) -> None:
        """The servers have no users."""
        here, there = self.address.host, effect.link.address.host
        if (connection := self.commands.get(effect.link)) is not None and self.network.connects(here, there):
            self.world.after(0, self.hear, connection, i.ConnectionTried(effect.link, self.network.opens(here, there)))

    def _try_connections(self, effect: fx.TryConnections) -> None:
        master = self.engine.state.masters[effect.link.master]
        if master.failover is not None:
            self._try_once(effect.link, master.failover.epoch, self.life)

    def _try_once(self, link: ServerLink, epoch: Epoch, life: int) -> None:
        master = self.engine.state.masters.get(link.master) if self.up and life == self.life else None
        if master is None or master.failover is None or master.failover.epoch != epoch:
            return
        here, there, connection = self.address.host, link.address.host, self.commands.get(link)
        opens = self.network.opens(here, there) and self.network.connects(here, there)
        took_ms = 0 if opens or (here, there) in self.network.rejecting else TRIAL_MS
        if connection is not None:
            self.world.after(took_ms, self.hear, connection, i.ConnectionTried(link, opens))
        if not opens:
            self.world.after(took_ms + TRIAL_GAP_MS, self._try_once, link, epoch, life)

    def _try_orders(self, effect: fx.CheckPermissions) -> None:
        """Most servers refuse nothing, so that nothing is learnt."""
        server, observed = self.network.processes.get(effect.link.address), self.engine.observations.of(effect.link)
        if getattr(server, "refuses_orders", False) or getattr(observed, "denied_commands", ()):
            self._send(effect)

    def _ask_peer(self, effect: fx.AskPeer) -> None:
        self._send_item(effect.peer, effect)

    def _hello(self, effect: fx.SayHello) -> None:
        if not effect.hello.host:
            effect = replace(effect, hello=self._with_host(effect.hello))
        self._send_item(effect.link, effect)

    def _with_host(self, hello: Hello) -> Hello:
        """The same object for the same hello: a sentinel that hears it again recognises it, as in the daemon."""
        said = self._said.get(hello.master)
        if said is None or said[0] is not hello:
            said = self._said[hello.master] = hello, replace(hello, host=self.address.host)
        return said[1]

    def _introduce(self, effect: fx.Introduce) -> None:
        """Say one hello over a connection of its own."""
        here, there = self.address.host, effect.address.host
        heard = i.HelloHeard(replace(effect.hello, host=effect.hello.host or here), Proof.LIVE, direct=True)
        other = self.network.processes.get(effect.address)
        if isinstance(other, SimSentinel) and self.network.connects(here, there):
            length_ms = self.network.delay_ms(here, there) + self.network.delay_ms(there, here)
            self.world.after(length_ms, other.hear_introduction, effect.run_id, heard)

    def hear_introduction(self, called: RunId | None, heard: i.HelloHeard) -> None:
        """A sentinel that may be no peer yet called `called` here, and says hello."""
        if self.up and called in (None, my_id := self.engine.state.my_id) and my_id != heard.hello.run_id:
            self.feed(heard)

    def _send_and_poll(self, effect: fx.Promote | fx.Repoint | fx.PauseWriters) -> None:
        if (isinstance(effect, fx.PauseWriters) and effect.everybody) or (
            isinstance(effect, fx.Repoint) and effect.exchange
        ):
            self._send_apart(effect)
            return
        if isinstance(effect, fx.Repoint) and effect.salvage is not None and self.cluster.is_recommended:
            Salvaging(self, effect, effect.salvage).start()
        else:
            self._send_item(effect.link, effect)
        self._send_item(effect.link, fx.PollInfo(effect.link))

    def _send_apart(self, effect: fx.PauseWriters | fx.Repoint) -> None:
        """A command to a master without FAILOVER, over connections of its own. What a partition drops is not
        repeated."""
        here, there = self.address.host, effect.link.address.host
        server, life = self.network.processes.get(effect.link.address), self.life

        def answer(heard: i.PauseAnswered | i.MasterStopped) -> None:
            if self.up and self.life == life and self.network.reaches(there, here):
                self.feed(heard)

        def repeat() -> None:
            master = self.master(effect.link.master)
            phase = None if master is None or master.failover is None else master.failover.phase
            if self.up and self.life == life and isinstance(phase, SendingPromotion) and phase.demoted_at_ms is None:
                arrive()

        def arrive() -> None:
            if not isinstance(server, FakeServer) or not server.runs or not self.network.reaches(here, there):
                return
            back_ms = self.network.delay_ms(there, here)
            if isinstance(effect, fx.PauseWriters):
                offset = server.pause_for_exchange(effect.pause_ms)
                self.world.after(back_ms, answer, i.PauseAnswered(effect.link, offset is not None, offset))
                if offset is not None:
                    self.world.after(effect.pause_ms // 2, repeat)
            else:
                server.exchange(
                    Address(effect.host, effect.port),
                    lambda offset: self.world.after(back_ms, answer, i.MasterStopped(effect.link, offset)),
                    server.life,
                )

        self.world.after(self.network.delay_ms(here, there), arrive)

    def _answer(self, effect: fx.Answer | fx.AnswerOpinion) -> None:
        on_answer = self.answers.pop(effect.request, None)
        if on_answer is not None:
            on_answer(effect)

    def _ignore(self, effect: fx.Effect) -> None:
        """There are no subscribers, scripts and passwords in the fast simulation."""

    def exit_by_order(self, effect: fx.Crash) -> None:
        """The crash of SENTINEL SIMULATE-FAILURE."""
        self.cluster.coverage["SIMULATE-FAILURE"] += 1
        self.crash()
        self.cluster.restart_later(self)

    # ------------------------------------------------------------ the disk

    @property
    def disk(self) -> Snapshot:
        return self.file.content

    @disk.setter
    def disk(self, snapshot: Snapshot) -> None:
        self.file.write(snapshot)

    @property
    def kept(self) -> Snapshot:
        """The content of the file after the worst power failure."""
        return self.file.durable

    @property
    def fsyncs_ms(self) -> int:
        """How long the fsyncs of one save take."""
        here = (one.hardware for one in self.cluster.servers.values() if one.address.host == self.address.host)
        return self.fsyncs_per_save * (self.hardware or next(here, INSTANT)).fsync_ms

    def settle(self) -> bool:
        """Sync the file at a start, before anything in it is used. Returns False when the disk refuses."""
        if self.disk_fails and not self._is_synced() and self.world.random.random() < LATE_SHARE:
            self.cluster.coverage["a start fails on a disk error"] += 1
            return False
        self._sync()
        return True

    def _is_synced(self) -> bool:
        return self.file.is_durable

    def _sync(self) -> None:
        self.file.sync()

    def _save(self, effect: fx.SaveConfig) -> None:
        self._saver.save(effect)

    def _leave_file(self, *, with_host: bool) -> None:
        """The process ends. A save that was in progress has replaced the file, or has not. A power failure may undo a
        rename that is not synced."""
        rng = self.world.random
        if self._saver.writing is not None and rng.random() < 0.5:
            self.file.write_unsynced(self._saver.writing)
        self._saver.writing = None
        if with_host and not self.file.is_durable:
            keep = rng.random() < 0.5
            self.cluster.coverage["a power failure reverts a file"] += not keep
            self.file.lose_power(keep=keep)


EFFECT_HANDLERS: dict[type[fx.Effect], Callable[[SimSentinel, Any], None]] = {  # functions with names: they are pickled
    fx.OpenLink: SimSentinel._open,
    fx.CloseLink: SimSentinel._close,
    fx.SendPing: SimSentinel._send,
    fx.PollInfo: SimSentinel._send,
    fx.TryLogin: SimSentinel._ignore,
    fx.ReadUsers: SimSentinel._try_connection,
    fx.TryConnections: SimSentinel._try_connections,
    fx.ProbeRelay: SimSentinel._probe_relay,
    fx.ProbeHost: SimSentinel._probe_host,
    fx.CheckPermissions: SimSentinel._try_orders,
    fx.ReadSettings: SimSentinel._send,
    fx.SetFence: SimSentinel._send,
    fx.ReadMarker: SimSentinel._send,
    fx.WriteMarker: SimSentinel._send,
    fx.DropReplicas: SimSentinel._send,
    fx.DropMasterLink: SimSentinel._send,
    fx.DropClients: SimSentinel._send,
    fx.KillScript: SimSentinel._send,
    fx.ResolveName: SimSentinel._resolve_name,
    fx.SaveConfig: SimSentinel._save,
    fx.SayHello: SimSentinel._hello,
    fx.Introduce: SimSentinel._introduce,
    fx.AskPeer: SimSentinel._ask_peer,
    fx.SendMembers: SimSentinel._send,
    fx.SendNotice: SimSentinel._send,
    fx.SendOverrides: SimSentinel._send,
    fx.Promote: SimSentinel._send_and_poll,
    fx.Repoint: SimSentinel._send_and_poll,
    fx.PauseWriters: SimSentinel._send_and_poll,
    fx.UnpauseWriters: SimSentinel._send,
    fx.RequestAcks: SimSentinel._send,
    fx.HandOver: SimSentinel._send,
    fx.KillClients: SimSentinel._send,
    fx.Announce: SimSentinel._ignore,
    fx.RunReconfigScript: SimSentinel._ignore,
    fx.Answer: SimSentinel._answer,
    fx.AnswerOpinion: SimSentinel._answer,
    fx.Crash: SimSentinel.exit_by_order,
}
