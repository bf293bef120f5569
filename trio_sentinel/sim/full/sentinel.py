"""One daemon of the full simulation: the real runtime on a virtual host.

1. A process is the sentinel of `runtime.assembly` in its own nursery. It starts with the virtual sentinel.conf, and a
   crash cancels it. Its sockets, files, clocks, names and scripts are those of the virtual host.
2. Faults use the same methods as in the fast simulation (`SimSentinel`).
3. The bridge shows every event and effect to the checkers. The process may crash at each of them.
"""

from __future__ import annotations

import contextlib
from collections import defaultdict
from collections.abc import Callable, Collection
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

import trio

from trio_sentinel.interfaces import Clock
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.engine import Engine, Outcome
from trio_sentinel.model.events import Event, MasterSwitched
from trio_sentinel.model.observe.links import PUBSUB_SILENT
from trio_sentinel.model.snapshot import Snapshot
from trio_sentinel.model.values import Address, Channel, Epoch, LinkId, PeerLink, RunId, ServerLink
from trio_sentinel.runtime.assembly import Assembly, Host, assemble
from trio_sentinel.runtime.bridge import Answered, Bridge
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.runtime.clients.registry import Identity
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.fast.world import WorldRandom
from trio_sentinel.sim.full.clients import ANSWER_WITHIN_MS, ClientProcess, Operator
from trio_sentinel.sim.full.disk import CONF, VirtualDisk, VirtualStore
from trio_sentinel.sim.full.host import Stopwatch, VirtualClock, VirtualResolver, VirtualScripts
from trio_sentinel.sim.full.hostile_clients import HOST, AttackConnection
from trio_sentinel.sim.full.network import StreamNetwork
from trio_sentinel.sim.full.sockets import Kernel
from trio_sentinel.sim.properties.broken import require
from trio_sentinel.wire.acl.file import users_of
from trio_sentinel.wire.acl.selector import Selector
from trio_sentinel.wire.conf import Configuration, load_configuration, rewrite_configuration
from trio_sentinel.wire.conf.peers import peer_proofs
from trio_sentinel.wire.notifications import notifications_of
from trio_sentinel.wire.server_commands import command

if TYPE_CHECKING:
    from trio_sentinel.sim.full.cluster import DaemonCluster

SECRET: Final = "correct-horse-battery-staple-and-more"
FIRST_LINES: Final = "port {port}\ndir /\nprotected-mode no\n"
UNREAD_MS: Final = 500
"""What came within this time may still be unread."""
MUCH_UNREAD: Final = 4096
"""If this much was unread, unauthenticated peers send more than the share of one connection, and it waits its turn."""


async def _none(scripts: Collection[str]) -> Collection[str]:
    """Every script can be executed."""
    return ()


class Died(BaseException):
    """The process crashes at this line. Its nursery catches this error, which no code of the daemon does."""


class DaemonSentinel(SimSentinel):
    """One sentinel process, as faults, repair and checkers use it."""

    cluster: DaemonCluster
    network: StreamNetwork

    def __init__(self, cluster: DaemonCluster, name: str, address: Address, snapshot: Snapshot) -> None:
        self.files = VirtualDisk()
        self.password = cluster.extra.port_password
        password = "" if self.password is None else f'requirepass "{self.password}"\n'
        self.first_lines = FIRST_LINES.format(port=address.port) + password
        self.kernel: Kernel
        self.parts: Assembly
        self.shown: dict[str, list[tuple[int, Address]]] = {}
        """By master: the addresses that clients got since the start of the process, with their first time."""
        self.switches: defaultdict[int, list[bytes]] = defaultdict(list)
        """The published +switch-master messages, by process number."""
        self.scope = trio.CancelScope()
        self._thawed = trio.Event()
        super().__init__(cluster, name, address, snapshot)
        self.operator = Operator(self)

    # ------------------------------------------------------------ the file

    @property
    def disk(self) -> Snapshot:
        """The content of the file, read as a starting daemon reads it."""
        return _loaded(self.files.read(CONF)).snapshot

    @disk.setter
    def disk(self, snapshot: Snapshot) -> None:
        lines = self.first_lines.encode()
        self.files.files[CONF] = rewrite_configuration(lines, _loaded(lines), snapshot)
        self._sync()

    @property
    def kept(self) -> Snapshot:
        """The content of the file after the worst power failure."""
        return _loaded(self.files.kept(CONF)).snapshot

    def _is_synced(self) -> bool:
        return not (self.files.unsynced or self.files.overwritten)

    def _sync(self) -> None:
        """Replaces `adapters.disk.sync_file`."""
        self.files.sync(CONF)
        self.files.sync_directory()

    # ------------------------------------------------------------ start and end of the process

    def _start_process(self) -> None:
        self.shown = {}
        self.kernel = Kernel(self.network, self)
        self.scope = trio.CancelScope()
        self._thawed = trio.Event()
        self.checker.started(self)
        self.engine = Engine(WorldRandom(self.world.random), self.clock_ms())  # until the daemon has made its own
        configuration = _loaded(self.files.read(CONF))
        self.cluster.nursery.start_soon(self._live, self.life, self.scope, configuration, name=self.name)

    async def _live(self, life: int, scope: trio.CancelScope, configuration: Configuration) -> None:
        with scope:
            try:
                async with trio.open_nursery() as resolving:
                    await self._serve(life, configuration, resolving)
            except* Died:
                pass
            except* Exception as group:
                self.cluster.broke(group)

    async def _serve(self, life: int, configuration: Configuration, resolving: trio.Nursery) -> None:
        if life != self.life:
            return
        closed = trio.Event()
        self.parts = assemble(
            configuration,
            self._host(configuration, resolving),
            acl=AclUsers(users_of((), Selector(), password=configuration.directives.requirepass)),
            log=lambda level, line: None,
            on_events=self._note,
            shutdown=lambda reason: closed.set(),
            names=self.first_names(),
            proofs=peer_proofs(SECRET, require=True) if self.network.proven else None,
            extras=self.cluster.extras,
        )
        self.engine = self.parts.engine
        async with self.parts.service.run(self.parts.start):
            self.parts.listen(self.kernel.listen(self.address))
            self._note(())
            await closed.wait()
        resolving.cancel_scope.cancel()
        if life == self.life:
            self.cluster.coverage["a clean shutdown"] += 1
            self.crash()
            self.cluster.restart_later(self)

    def _host(self, configuration: Configuration, resolving: trio.Nursery) -> Host:
        clock, stopwatch = VirtualClock(self), Stopwatch(self.world)
        return Host(
            clock=clock,
            rng=WorldRandom(self.world.random),
            make_store=lambda engine: VirtualStore(self, configuration, engine),
            make_resolver=lambda hear: VirtualResolver(self, resolving, hear),
            start_script=VirtualScripts(self),
            is_executable=lambda path: True,
            find_unusable=_none,
            random_bytes=self.world.random.randbytes,
            identity=Identity(
                version="0",
                run_id=self.cluster.new_id(),
                pid=self.life,
                started_at_ms=clock.now_ms(),
                config_file=CONF,
                executable="sentinel",
            ),
            make_poller=self.kernel.make_poller,
            sockets=self.kernel,
            stopwatch_s=stopwatch,
            cpu_s=stopwatch,
            make_bridge=lambda engine, clock: WatchedBridge(engine, clock, self),
            pings_a_second=self.cluster.pings_a_second,
            many_masters=self.cluster.many_masters,
        )

    def _note(self, events: tuple[Event, ...]) -> None:
        """Remember the addresses that clients get from now on."""
        for name, master in self.engine.state.masters.items():
            told = self.shown.setdefault(name, [])
            if not told or told[-1][1] != master.current_address:
                told.append((self.world.now_ms, master.current_address))

    def _end_process(self, *, with_host: bool) -> None:
        self.network.listeners.pop(self.address, None)
        if with_host:
            self.files.lose_power(self.world.random)
        self.operator.forget()
        self.scope.cancel(reason=f"{self.name} dies")
        self.kernel.thaw()

    def freeze(self, length_ms: int | None) -> None:
        """SIGSTOP, and SIGCONT after `length_ms` if given."""
        before = self.frozen
        super().freeze(length_ms)
        if self.frozen and not before:
            self._thawed = trio.Event()
            self.kernel.freeze()
            self._reset_alarm()

    def _resume(self) -> None:
        self._thawed.set()
        self.kernel.thaw()
        self._reset_alarm()

    @property
    def _is_assembled(self) -> bool:
        """Whether `parts` are those of the present process."""
        return hasattr(self, "parts") and self.parts.engine is self.engine

    def _reset_alarm(self) -> None:
        if self._is_assembled:
            self.parts.bridge.reset_alarm()

    async def running(self, life: int) -> None:
        """Wait until the process is not frozen. Never returns when it has ended."""
        await trio.lowlevel.checkpoint_if_cancelled()
        while self.frozen and life == self.life:
            await self._thawed.wait()
        if life != self.life:
            await trio.sleep_forever()

    def reach(self, point: str, life: int) -> None:
        """Crash if a crash is planned for this point. Raises Died then."""
        if life != self.life or self.dies_at(point):
            raise Died

    def drop_misdirected(self, host: str, place: str) -> None:
        """See `SimSentinel`. Resets all connections to that host, because it is not known which ones were opened for
        the name."""
        self.network.leave(self, place)

    def is_connected(self, link: LinkId) -> bool:
        """See `SimSentinel`. All connections must be open, because it is not known which one carries commands."""
        assert isinstance(link, ServerLink)
        ends = [end for end in self.network.ends.get(self.address, {}).values() if end.remote == link.address]
        return len(ends) == len(Channel) and all(end.far is not None and not end.far.dead for end in ends)

    def check_silence(self, link: LinkId) -> None:
        """No hellos come from a server: then none may wait in the kernel either."""
        if isinstance(link, ServerLink):
            for end in self.network.ends.get(self.address, {}).values():
                if end.remote == link.address and end.inbox and end.most_unread < MUCH_UNREAD:
                    waited_ms = self.world.now_ms - end.unread_since_ms
                    text = f"{self.name} times out {link} although its reply was unread for {waited_ms} ms"
                    require(waited_ms < UNREAD_MS, "unread", text)

    def note_switch(self, effect: fx.Announce) -> None:
        """Remember what subscribers must get for a switch."""
        told = [one.payload for one in notifications_of(effect.event) if one.channel == "+switch-master"]
        self.switches[self.life] += [payload.encode() for payload in told]

    def ask(self, make: Callable[[int], i.Request], on_answer: Callable[[Any], None] = lambda answer: None) -> None:
        """Let an operator on this host send a command to the port."""
        self.operator.send(make(0))

    def hear_stranger(self, about: Address, epoch: Epoch, candidate: RunId) -> None:
        login = b"" if self.password is None else command("AUTH", self.password)
        question = "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", about.host, str(about.port), str(epoch), candidate
        client_process = ClientProcess(Address(HOST, 1))
        asked = AttackConnection(self.cluster, client_process, self.address, login + command(*question), reads=True)
        self.world.after(ANSWER_WITHIN_MS, asked.go)

    def handle(self, heard: i.Input) -> None:
        """Give the process an input without a connection. It may crash then."""
        if self._is_assembled:
            with contextlib.suppress(Died):
                self.parts.bridge.hear(heard)


class WatchedBridge(Bridge):
    """The bridge of a simulated daemon: it shows everything to the checkers, and crashes at the planned points."""

    def __init__(self, engine: Engine, clock: Clock, sentinel: DaemonSentinel) -> None:
        super().__init__(engine, clock)
        self._sentinel = sentinel
        self._life = sentinel.life

    def hear(self, perceived: i.Input) -> None:
        if self._life != self._sentinel.life:
            raise Died
        if type(perceived) is i.LinkLost:
            honest = not perceived.reason.startswith("Protocol error")
            require(honest, "framing", f"{self._sentinel.name} and {perceived.link}: {perceived.reason}")
        self._sentinel.note_heard(perceived, self._sentinel.clock_ms())
        super().hear(perceived)

    def ask(self, make: Callable[[int], i.Request], on_answer: Callable[[Answered], None]) -> None:
        """See `Bridge`. Answers to peers are checked, too."""
        request = make(0)
        if not isinstance(request, i.OpinionAsked):
            super().ask(make, on_answer)
            return
        sentinel = self._sentinel
        if sentinel.refuses_questions:
            on_answer(fx.Answer(0, "NOPERM User default has no permissions to run the 'sentinel' command"))
            return
        in_tilt = self.state.tilt_since_ms is not None
        address = Address(request.host, request.port)
        own = next((name for name, master in self.state.masters.items() if master.address == address), "")
        name = sentinel.cluster.asked_as.get((request.candidate, address, request.epoch), own)
        me = PeerLink(RunId(self.state.my_id))
        asked = fx.AskPeer(me, name, address, request.host, request.epoch, request.candidate)

        def answered(answer: Answered) -> None:
            if self._life == sentinel.life and isinstance(answer, fx.AnswerOpinion):
                sentinel.checker.opinion_sent(sentinel, asked, answer, in_tilt=in_tilt)
            on_answer(answer)

        super().ask(make, answered)

    def execute(self, outcome: Outcome) -> None:
        sentinel, life = self._sentinel, self._life
        if life != sentinel.life:
            raise Died
        if outcome.events:
            sentinel.cluster.hear_events(sentinel, outcome.events)
            for event in outcome.events:
                sentinel.reach(f"after the event {type(event).__name__}", life)
            self.announce_masters(outcome)
        for effect in outcome.effects:
            word = type(effect).__name__
            sentinel.reach(f"before {word}", life)
            sentinel.checker.effect(sentinel, effect)
            if type(effect) is fx.CloseLink and effect.reason == PUBSUB_SILENT:
                sentinel.check_silence(effect.link)
            if type(effect) is fx.Announce and type(effect.event) is MasterSwitched:
                sentinel.note_switch(effect)
            if type(effect) is fx.Crash:
                sentinel.exit_by_order(effect)
                raise Died
            if type(effect) is fx.AskPeer and effect.candidate is not None:
                sentinel.cluster.asked_as[effect.candidate, effect.address, effect.epoch] = effect.master
            self._EFFECT_HANDLERS[type(effect)](self, effect)
            if sentinel.planned_crash is not None:
                self.links.flush()
            sentinel.reach(f"after {word}", life)
        if outcome.effects:
            self.links.flush()
            self.publisher.flush()
        if outcome.events:
            self.on_events(outcome.events)


@lru_cache(maxsize=256)
def _loaded(content: bytes) -> Configuration:
    return load_configuration(
        content,
        path=CONF,
        read_file=_no_file,
        glob_files=lambda pattern: [],
        is_executable=lambda path: True,
        resolve=lambda host: None,
        working_dir="/",
    )


def _no_file(path: str) -> bytes:
    raise FileNotFoundError(path)
