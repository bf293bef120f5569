"""One engine with scripted servers and peers around it, so that tests read as sentences.

1. The engine is a real one, restored from a snapshot; nothing is patched. Time is a number that the test moves.
2. The servers and peers follow a script: they accept connections, answer PING and INFO and give opinions, at once. A
   test changes their replies (``server.pong = None``) or feeds an input itself (``hear``).
3. After every input, the state that all events lead to must equal the live state.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from attrs import Factory, define, field
from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.engine import Engine, Outcome
from trio_sentinel.model.evolve import evolve
from trio_sentinel.model.replay import NOT_YET, snapshot_of
from trio_sentinel.model.settings import ExtraSettings, GlobalSettings, MasterSettings, PeerRules, Timing
from trio_sentinel.model.situation import MANY_MASTERS
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import (
    Address,
    Channel,
    Epoch,
    Hello,
    InfoReading,
    PeerLink,
    Proof,
    Role,
    RunId,
    ServerLink,
)
from trio_sentinel.wire.requests import ScriptRules, settings_change
from trio_sentinel.wire.resp import encode

NAME = "mymaster"
MASTER = Address("10.0.0.1", 6379)
R1, R2, R3 = (Address(f"10.0.0.{n}", 6379) for n in (2, 3, 4))
ME = RunId("a" * 40)
P1, P2, P3, P4 = (RunId(letter * 40) for letter in "bcde")
UNKNOWN_ID = RunId("f" * 40)
HERE = Address("10.0.1.1", 26379)
DOWN_AFTER_MS = 5_000
FAILOVER_TIMEOUT_MS = 60_000
START_MS = 1_000_000

MAX_INPUTS_AT_ONCE = 2000
LOOK = i.SetAsked(0, NAME, ())
"""An input that changes nothing but makes the rules of the master run; its answer is not recorded."""


def hello_of(run_id: RunId, at: Address, name: str, master: Address, epoch: Epoch, config_epoch: Epoch) -> Hello:
    return Hello(
        host=at.host,
        port=at.port,
        run_id=run_id,
        current_epoch=epoch,
        master=name,
        master_host=master.host,
        master_port=master.port,
        config_epoch=config_epoch,
    )


def peer_address(run_id: RunId) -> Address:
    """Where the sentinel `run_id` lives in these tests."""
    return Address(f"10.0.1.{'abcdef'.index(run_id[0]) + 1}", 26379)


class ScriptedRandom:
    """A RandomSource that returns the given numbers, then always 0; -1 stands for the highest possible one."""

    def __init__(self, *numbers: int) -> None:
        self.numbers = deque(numbers)

    def below(self, limit: int) -> int:
        """The next number of the script."""
        return self.numbers.popleft() % limit if self.numbers else 0


@define(eq=False)
class Server:
    """What a server replies; ``pong`` and ``info`` are None while it does not answer."""

    reachable: bool = True
    refuses: bool = True
    """Whether its machine refuses connections where it is not reachable."""
    accepts_connections: bool = True
    """Whether a switchover can open a separate one."""
    acknowledges: bool = True
    """Whether its host answers probes."""
    pong: str | None = "PONG"
    info: InfoReading | None = None
    text: bytes = b""
    """The text of its INFO, which only the comparison of servers reads."""
    takes_hellos: bool = True
    pauses: bool | None = True
    """Whether it accepts CLIENT PAUSE; None for no answer."""
    stops_at: int | None = 1000
    """Of a master without FAILOVER: how far it has written when it becomes a replica; None if it does not."""

    def silent(self) -> None:
        """Connections stay, nothing is answered any more (SIGSTOP)."""
        self.pong = self.info = None
        self.takes_hellos = False


@define(eq=False)
class PeerScript:
    """What another sentinel does; ``says`` is (master down, leader, leader epoch), or None for no reply."""

    reachable: bool = True
    refuses: bool = True
    acknowledges: bool = True
    pong: str | None = "PONG"
    says: tuple[bool, RunId | None, Epoch] | None = (False, None, 0)
    votes: bool = False
    """Vote for every candidate that asks, in the epoch of the question."""
    takes_hellos: bool = True
    proves: bool = False
    """Whether it proves itself when I connect to it."""

    def silent(self) -> None:
        """Connections stay, nothing is answered any more."""
        self.pong = self.says = None
        self.takes_hellos = self.votes = False


@define(eq=False)
class Heard:
    """The events and effects since a method of `Given` was called."""

    events: list[e.Event] = Factory(list)
    effects: list[fx.Effect] = Factory(list)

    def all[T](self, kind: type[T]) -> list[T]:
        """Every event or effect of a kind, in order."""
        return [x for x in (*self.events, *self.effects) if isinstance(x, kind)]

    def one[T](self, kind: type[T]) -> T:
        """The only event or effect of a kind."""
        found = self.all(kind)
        assert len(found) == 1, f"{len(found)} of {kind.__name__}: {found}"
        return found[0]

    def has[T](self, kind: type[T]) -> bool:
        """Whether there is an event or effect of a kind."""
        return bool(self.all(kind))

    @property
    def kinds(self) -> list[type[e.Event]]:
        """The kinds of the events, in order."""
        return [type(event) for event in self.events]

    @property
    def told(self) -> list[type[e.Event]]:
        """The kinds of the events that subscribers heard of, in order."""
        return [type(effect.event) for effect in self.all(fx.Announce)]


def replica_info(master: Address = MASTER, **changes: object) -> InfoReading:
    """INFO of a healthy replica."""
    reading = InfoReading(
        run_id=None,
        role=Role.REPLICA,
        master_host=master.host,
        master_port=master.port,
        master_link_up=True,
        priority=100,
        repl_offset=1000,
        failover_state="no-failover",
    )
    return replace(reading, **changes)


def master_info(**changes: object) -> InfoReading:
    """INFO of a healthy master."""
    return replace(InfoReading(role=Role.MASTER, written_offset=1000, failover_state="no-failover"), **changes)


@define(eq=False, kw_only=True)
class Given:
    """An engine and the scripted world around it."""

    engine: Engine
    now_ms: int
    servers: dict[Address, Server]
    peers: dict[RunId, PeerScript]
    rng: ScriptedRandom = Factory(ScriptedRandom)
    peer_rules: PeerRules = Factory(PeerRules)
    extras: ExtraSettings | None = None
    log: list[e.Event] = Factory(list)
    """Every event since the last start."""
    fold: SentinelState = Factory(lambda: SentinelState(my_id=NOT_YET))
    """The state that these events lead to. It is kept up to date, because replaying all events each time would take too
    long."""
    disk: Snapshot | None = None
    """The last snapshot that was saved."""
    saving: bool | None = True
    """True: saves succeed at once; False: they fail at once; None: the test answers them."""
    asked_to_save: list[tuple[int, Snapshot]] = Factory(list)
    requests: int = 0
    wall_offset_ms: int = 0
    muted: set[type[fx.Effect]] = Factory(set)
    """Effects nobody reacts to."""
    _queue: deque[i.Input] = field(factory=deque)
    _heard: Heard = field(factory=Heard)

    # ------------------------------------------------------------ questions

    @property
    def master(self) -> Master:
        """The master of most tests."""
        return self.engine.state.masters[NAME]

    @property
    def wall_ms(self) -> int:
        """The wall clock."""
        return self.now_ms + self.wall_offset_ms

    # ------------------------------------------------------------ inputs

    def hear(self, *inputs: i.Input) -> Heard:
        """Feed inputs now, and whatever the scripted world answers to their effects."""
        self._heard = heard = Heard()
        for item in inputs:
            self._queue.append(item)
            self._drain()
        return heard

    def wait(self, length_ms: int, *, look: bool = True) -> Heard:
        """Let time pass as the runtime does it: a TimePassed at each due time, and one at the end. Then all rules
        look once more, due or not, so that a rule that speaks a millisecond early is found out. With `look=False` they
        do not: this finds rules that yield an event only if another input makes them run."""
        self._heard = heard = Heard()
        end_ms = self.now_ms + length_ms
        while (due_ms := self.engine.next_due_ms()) < end_ms:
            self.now_ms = max(due_ms, self.now_ms)
            self._queue.append(i.TimePassed(self.now_ms + self.wall_offset_ms))
            self._drain()
        self.now_ms = end_ms
        self._queue.append(i.TimePassed(self.now_ms + self.wall_offset_ms))
        self._drain()
        if look:
            self._queue.append(LOOK)
            self._drain()
        return heard

    def wait_until(self, at_ms: int) -> Heard:
        """Let time pass up to a moment; the last thing fed is a TimePassed of that moment."""
        return self.wait(at_ms - self.now_ms)

    def stall(self, length_ms: int) -> Heard:
        """The process was stopped: nothing was fed for this long."""
        self.now_ms += length_ms
        return self.hear(i.TimePassed(self.now_ms + self.wall_offset_ms))

    def ask(self, make: Callable[[int], i.Request]) -> Heard:
        """A request of a client."""
        self.requests += 1
        return self.hear(make(self.requests))

    def hello(
        self,
        run_id: RunId = P1,
        *,
        at: Address | None = None,
        epoch: Epoch = 0,
        master: Address | None = None,
        config_epoch: Epoch = 0,
        name: str = NAME,
        proof: Proof = Proof.NONE,
    ) -> Heard:
        """A hello of another sentinel."""
        hello = hello_of(run_id, at or peer_address(run_id), name, master or MASTER, epoch, config_epoch)
        return self.hear(i.HelloHeard(hello, proof))

    def info(self, address: Address, reading: InfoReading | None) -> Heard:
        """A reply to INFO; the server gives it from now on."""
        if reading is not None:
            self.servers[address].info = reading
        return self.hear(
            i.InfoHeard(ServerLink(NAME, address), reading, self.servers[address].text if reading else b"")
        )

    def opinion(
        self,
        run_id: RunId,
        *,
        down: bool | None = True,
        leader: RunId | None = None,
        epoch: Epoch = 0,
        about: Address | None = None,
    ) -> Heard:
        """A reply to a question of ours."""
        address = about or self.master.address
        return self.hear(i.OpinionHeard(PeerLink(run_id), NAME, address, down, leader, epoch))

    def vote_asked(
        self, candidate: RunId | None, epoch: Epoch, *, about: Address = MASTER, sender: RunId | None = None
    ) -> Heard:
        """Another sentinel, proven to be `sender`, asks for our opinion and, unless `candidate` is None, for our
        vote."""
        return self.ask(lambda n: i.OpinionAsked(n, about.host, about.port, epoch, candidate, sender))

    def failover(self, *, coordinated: bool = False) -> Heard:
        """SENTINEL FAILOVER."""
        return self.ask(lambda n: i.FailoverAsked(n, NAME, coordinated))

    def set(self, *options: tuple[str, ...]) -> Heard:
        """SENTINEL SET."""
        words = [encode(word) for option in options for word in option]
        scripts = ScriptRules(locked=False, is_executable=lambda path: True)
        return self.ask(settings_change((b"SENTINEL", b"SET", encode(NAME), *words), scripts))

    def save_answered(self, *, ok: bool = True) -> Heard:
        """Finish the oldest save that waits for the test."""
        version, snapshot = self.asked_to_save.pop(0)
        if ok:
            self.disk = snapshot
            return self.hear(i.ConfigSaved(version))
        return self.hear(i.ConfigSaveFailed(version, "No space left on device"))

    # ------------------------------------------------------------ stories

    def kill_master(self) -> Heard:
        """The master is gone: connections are reset, and refused from now on."""
        return self.lose(MASTER)

    def silence(self, address: Address) -> int:
        """A server stops answering. Its next PING is sent; returns when: from then on it does not answer."""
        self.servers[address].silent()
        observed = self.engine.observations.servers[NAME, address]
        while observed.ping_since_ms is None:
            self.wait(1)
        return observed.ping_since_ms

    def master_down(self) -> Heard:
        """The master is killed and subjectively down here."""
        self.kill_master()
        heard = self.wait(self.master.settings.down_after_ms + 1)
        assert self.master.s_down
        return heard

    def elected(self) -> Heard:
        """All peers agree, I was elected, and the order to become master went to the best replica."""
        self.agree()
        heard = self.master_down()
        heard.events += self.wait(200).events
        assert any(isinstance(event, e.PromotionSent) for event in heard.events)
        return heard

    def promoted(self, address: Address = R1) -> Heard:
        """I was elected and the chosen replica said that it is master now."""
        self.elected()
        return self.info(address, master_info())

    def hold_writers_back(self, for_ms: int) -> Heard:
        """The master's writes are paused: a PUBLISH is not answered, nor anything behind it, but a PING over a new
        connection is."""
        to_master, blocked, all_heard = ServerLink(NAME, MASTER), False, Heard()
        self.servers[MASTER].takes_hellos = False
        self.muted.add(fx.SendPing)

        def answer(heard: Heard) -> None:
            nonlocal blocked
            all_heard.events += heard.events
            all_heard.effects += heard.effects
            pongs = []
            for effect in heard.effects:
                match effect:
                    case fx.OpenLink(link, _, Channel.COMMAND) if link == to_master:
                        blocked = False
                    case fx.SayHello(link) if link == to_master:
                        blocked = True
                    case fx.SendPing(link) if link != to_master or not blocked:
                        pongs.append(i.PingAnswered(link, "PONG"))
            for pong in pongs:
                answer(self.hear(pong))

        for _ in range(for_ms // 10):
            answer(self.wait(10))
        return all_heard

    def lose(self, address: Address) -> Heard:
        """A server dies: its connections are reset and refused from now on."""
        self.servers[address].reachable = False
        link = ServerLink(NAME, address)
        return self.hear(*(i.LinkLost(link, channel, "reset") for channel in Channel))

    def find(self, address: Address) -> Heard:
        """A server is back and reachable."""
        self.servers[address].reachable = True
        return self.wait(1000)

    def agree(self, *run_ids: RunId) -> None:
        """These peers say from now on that the master is down, and vote for whoever asks first."""
        for run_id in run_ids or tuple(self.peers):
            self.peers[run_id].says = (True, None, 0)
            self.peers[run_id].votes = True

    def restart(self, *, disk: Snapshot | None = None) -> Heard:
        """Crash, and start again from what was saved last."""
        saved = disk or self.disk
        assert saved is not None, "nothing was ever saved"
        self.rng = ScriptedRandom()
        self.engine = Engine(self.rng, self.now_ms)
        self.log, self.asked_to_save, self.fold = [], [], SentinelState(my_id=NOT_YET)
        self._queue.clear()
        self._heard = heard = Heard()
        self._carry_out(self._start(saved, None))
        self._drain()
        return heard

    # ------------------------------------------------------------ the scripted world

    def begin(self, snapshot: Snapshot, timing: Timing | None) -> Heard:
        """Start the engine."""
        self._heard = heard = Heard()
        self._carry_out(self._start(snapshot, timing))
        self._drain()
        return heard

    def _start(self, snapshot: Snapshot, timing: Timing | None) -> Outcome:
        return self.engine.start(
            snapshot,
            self.now_ms,
            own_port=HERE.port,
            timing=timing,
            peer_rules=self.peer_rules,
            extras=self.extras,
            wall_ms=self.wall_ms,
        )

    def _drain(self) -> None:
        """Feed until nothing answers any more. The scripted world answers in no time, so an engine that answers each
        reply with another question would go on for ever at one moment."""
        for _ in range(MAX_INPUTS_AT_ONCE):
            if not self._queue:
                return
            self._carry_out(self.engine.feed(self._queue.popleft(), self.now_ms))
        raise AssertionError(f"no end at {self.now_ms} ms: {self.log[-3:]}, {self._queue[0]}")

    def _carry_out(self, outcome: Outcome) -> None:
        self.log += outcome.events
        self._heard.events += outcome.events
        self._heard.effects += [x for x in outcome.effects if getattr(x, "request", None) != LOOK.request]
        for event in outcome.events:
            evolve(self.fold, event)
        if outcome.events:
            assert self.fold == self.engine.state, "replay differs from the live state"
            assert self.engine.snapshot() == snapshot_of(self.fold), "what is saved differs from the live state"
        for effect in outcome.effects:
            if type(effect) not in self.muted:
                self._queue += self._replies(effect)

    def _replies(self, effect: fx.Effect) -> list[i.Input]:
        match effect:
            case fx.OpenLink(link, _, channel):
                partner = self._partner(link)
                if partner.reachable:
                    proven = isinstance(partner, PeerScript) and partner.proves
                    return [i.LinkOpened(link, channel, HERE.host, proven)]
                return [i.LinkLost(link, channel, "refused", refused=partner.refuses)]
            case fx.TryConnections(link) | fx.ReadUsers(link):
                return [i.ConnectionTried(link, self.servers[link.address].accepts_connections)]
            case fx.ProbeHost(link):
                return [i.HostProbed(link, is_miss=not self._partner(link).acknowledges)]
            case fx.SendPing(link):
                pong = self._partner(link).pong
                return [] if pong is None else [i.PingAnswered(link, pong)]
            case fx.Repoint(link, exchange=True):
                return [i.MasterStopped(link, self.servers[link.address].stops_at)]
            case fx.PauseWriters(link, everybody=True):
                script = self.servers[link.address]
                offset = None if script.info is None else script.info.written_offset
                return [] if script.pauses is None else [i.PauseAnswered(link, script.pauses, offset)]
            case fx.PollInfo(link) | fx.Promote(link) | fx.Repoint(link):
                info = self.servers[link.address].info
                return [] if info is None else [i.InfoHeard(link, info, self.servers[link.address].text)]
            case fx.PauseWriters(link):
                script = self.servers[link.address]
                answer = [] if script.pauses is None else [i.PauseAnswered(link, script.pauses)]
                return [*answer, *([] if script.info is None else [i.InfoHeard(link, script.info, script.text)])]
            case fx.SayHello(link, hello):
                return [i.HelloAccepted(link, hello.master, True)] if self._partner(link).takes_hellos else []
            case fx.AskPeer():
                return self._opinion_of(effect)
            case fx.SaveConfig(version):
                return self._save(version)
            case _:
                return []

    def _partner(self, link: ServerLink | PeerLink) -> Server | PeerScript:
        if isinstance(link, PeerLink):
            return self.peers.setdefault(link.run_id, PeerScript())
        return self.servers.setdefault(link.address, Server(reachable=False))

    def _opinion_of(self, effect: fx.AskPeer) -> list[i.Input]:
        script = self.peers[effect.peer.run_id]
        if script.says is None:
            return []
        down, leader, epoch = script.says
        if script.votes and effect.candidate is not None:
            if effect.epoch > epoch:
                leader, epoch = effect.candidate, effect.epoch
            script.says = (down, leader, epoch)
        return [i.OpinionHeard(effect.peer, effect.master, effect.address, down, leader, epoch)]

    def _save(self, version: int) -> list[i.Input]:
        snapshot = self.engine.snapshot()
        if self.saving is None:
            self.asked_to_save.append((version, snapshot))
            return []
        if not self.saving:
            return [i.ConfigSaveFailed(version, "No space left on device")]
        self.disk = snapshot
        return [i.ConfigSaved(version)]


def beside(address: Address, n: int) -> Address:
    """The same server of the `n`-th master."""
    return Address(address.host, address.port + n)


def given(
    *,
    peers: int = 2,
    replicas: int = 2,
    quorum: int = 2,
    epoch: Epoch = 0,
    config_epoch: Epoch = 0,
    leader_epoch: Epoch = 0,
    rng: tuple[int, ...] = (),
    names: tuple[str, ...] = (NAME,),
    globals_: GlobalSettings | None = None,
    timing: Timing | None = None,
    address: Address = MASTER,
    settled: bool = True,
    lag_bytes: int = 1,
    pings_a_second: int = 0,
    many_masters: int = MANY_MASTERS,
    peer_rules: PeerRules | None = None,
    extras: ExtraSettings | None = None,
    **settings: object,
) -> Given:
    """A sentinel that watches a healthy master with some replicas, together with some peers.

    All links are open, everybody answered, unless `settled` is False: then the engine was only just started. Each
    replica is `lag_bytes` behind the one before.
    """
    others = [P1, P2, P3, P4][:peers]
    known_replicas = [R1, R2, R3][:replicas]
    chosen: dict[str, object] = {
        "quorum": quorum,
        "down_after_ms": DOWN_AFTER_MS,
        "failover_timeout_ms": FAILOVER_TIMEOUT_MS,
        **settings,
    }
    masters = tuple(
        MasterSnapshot(
            name=name,
            address=beside(address, n),
            settings=MasterSettings(**chosen),  # type: ignore[arg-type]
            config_epoch=config_epoch,
            leader_epoch=leader_epoch,
            replicas=tuple(beside(replica, n) for replica in known_replicas),
            peers=tuple((run_id, peer_address(run_id)) for run_id in others),
        )
        for n, name in enumerate(names)
    )
    servers = {}
    for known in masters:
        servers[known.address] = Server(info=master_info())
        for n, replica in enumerate(known.replicas):
            run_id = f"{len(servers):040x}"
            servers[replica] = Server(info=replica_info(known.address, run_id=run_id, repl_offset=1000 - n * lag_bytes))
    scripted = ScriptedRandom(*rng)
    kit = Given(
        engine=Engine(scripted, START_MS, pings_a_second=pings_a_second, many_masters=many_masters),
        now_ms=START_MS,
        servers=servers,
        peers={run_id: PeerScript(proves=peer_rules is not None) for run_id in others},
        rng=scripted,
        peer_rules=peer_rules or PeerRules(),
        extras=extras,
    )
    snapshot = Snapshot(my_id=ME, current_epoch=epoch, settings=globals_ or GlobalSettings(), masters=masters)
    kit.disk = snapshot
    kit.begin(snapshot, timing)
    if settled:
        kit.wait(100)
        for known in masters:
            observed = kit.engine.observations.servers[known.name, known.address]
            assert observed.command.open and observed.info_at_ms is not None
    return kit
