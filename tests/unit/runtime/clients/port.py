"""A client port for tests, without sockets: a transport that records, and a model that gives simple answers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import hiredis
from attrs import Factory, define, field
from msgspec.structs import replace

from trio_sentinel.model.effects import Answer, AnswerOpinion, Moved
from trio_sentinel.model.inputs import (
    CrashPointsSetAsked,
    FailoverAsked,
    GlobalsSetAsked,
    HelloHeard,
    Input,
    MonitorAsked,
    OpinionAsked,
    RemoveAsked,
    Request,
    ResetAsked,
    SetAsked,
    SwitchoverAsked,
    TimingSetAsked,
)
from trio_sentinel.model.observations import MasterObservation, Observations
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Level, RunId, is_ip
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.runtime.clients.admission import admit
from trio_sentinel.runtime.clients.checks import find_refusal
from trio_sentinel.runtime.clients.commands import HANDLERS
from trio_sentinel.runtime.clients.registry import Identity, SessionContext
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.runtime.clients.throttle import Throttle
from trio_sentinel.runtime.publisher import EventPublisher
from trio_sentinel.wire.acl.file import users_of
from trio_sentinel.wire.acl.selector import Selector
from trio_sentinel.wire.answers import PendingScript
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.notifications import Notification

MY_ID = RunId("a" * 40)


@define(eq=False)
class RecordingTransport:
    """Records all calls. With `window`, the other side reads at most this many bytes of each `send`."""

    remote: str = "127.0.0.1:50001"
    local: str = "127.0.0.1:26379"
    local_host: str = "127.0.0.1"
    window: int | None = None
    sends: list[bytes] = Factory(list)
    unsent: int = 0
    paused: bool = False
    closed: bool = False
    flushed: bool = False
    delivery_ms: int = 0

    def limit_delivery(self, limit_ms: int) -> None:
        """Record."""
        self.delivery_ms = limit_ms

    def send(self, data: bytes) -> None:
        """Record."""
        if self.closed:
            return
        self.sends.append(data)
        if self.window is not None:
            self.unsent = max(0, self.unsent + len(data) - self.window)

    def pause(self) -> None:
        """Stop reading."""
        self.paused = True

    def resume(self) -> None:
        """Read again."""
        self.paused = False

    rest = pause

    def read_now(self) -> bool:
        """Nothing has come."""
        return False

    def set_urgent(self, urgent: bool) -> None:
        """Everything is read at once."""

    def close(self, *, flush: bool = True) -> None:
        """Close."""
        if not self.closed:
            self.closed, self.flushed = True, flush

    @property
    def sent(self) -> bytes:
        """Everything that was sent, joined."""
        return b"".join(self.sends)

    def take(self) -> bytes:
        """Everything that was sent since the last call."""
        data = self.sent
        self.sends.clear()
        return data


@define(eq=False)
class FakeModel:
    """Keeps masters and answers requests. With ``slow`` set, the answers wait for `save`."""

    state: SentinelState = Factory(lambda: SentinelState(my_id=MY_ID))
    observations: Observations = Factory(Observations)
    version: int = 0
    clock_ms: int = 1_000_000
    slow: bool = False
    failing: bool = False
    heard: list[Input] = Factory(list)
    asked: list[Request] = Factory(list)
    waiting: list[Callable[[], None]] = Factory(list)
    lookups: list[tuple[str, Callable[[str | None], None]]] = Factory(list)
    on_ask: Callable[[Request], None] = field(default=lambda request: None)
    """Called for each request before its answer, to publish messages."""

    def now_ms(self) -> int:
        """The time that the test set."""
        return self.clock_ms

    def wall_ms(self) -> int:
        """A fixed date plus `now_ms`."""
        return 1_700_000_000_000 + self.clock_ms

    def hear(self, perceived: Input) -> None:
        """Record the input."""
        self.heard.append(perceived)

    def ask(self, make: Callable[[int], Request], on_answer: Callable[[Answer | AnswerOpinion], None]) -> None:
        """Decide at once. Answer at once, or after `save`."""
        request = make(len(self.asked) + 1)
        self.asked.append(request)
        answer = self._decide(request)
        self.version += 1

        def tell() -> None:
            self.on_ask(request)
            failed = Answer(request.request, "ERR Failed to save config file. Check server logs.")
            on_answer(failed if self.failing else answer)

        if self.slow:
            self.waiting.append(tell)
        else:
            tell()

    def save(self) -> None:
        """Answer all requests that wait."""
        waiting, self.waiting = self.waiting, []
        for tell in waiting:
            tell()

    def resolve(self, host: str, on_ip: Callable[[str | None], None]) -> None:
        """Answer at once for an IP. For a name, keep the callback in `lookups`."""
        if is_ip(host):
            on_ip(host)
        else:
            self.lookups.append((host, on_ip))

    def monitor(self, name: str, port: int = 6379, host: str = "127.0.0.1", quorum: int = 2) -> Master:
        """Add a master to the state."""
        master = Master(name=name, address=Address(host, port), settings=MasterSettings(quorum=quorum))
        self.state.masters[name] = master
        self.observations.masters[name] = MasterObservation(master=name, since_ms=0)
        self.version += 1
        return master

    def _decide(self, request: Request) -> Answer | AnswerOpinion:
        masters, number = self.state.masters, request.request
        match request:
            case OpinionAsked():
                return AnswerOpinion(number, False, request.candidate and MY_ID, request.epoch)
            case MonitorAsked():
                if request.name in masters:
                    return Answer(number, "ERR Duplicate master name.")
                self.monitor(request.name, request.address.port, request.address.host, request.quorum)
            case RemoveAsked():
                del masters[request.name]
            case ResetAsked():
                return Answer(number, None, len(request.names))
            case SetAsked():
                return Answer(number, request.refusal)
            case GlobalsSetAsked():
                self.state.settings = request.settings
            case TimingSetAsked():
                self.state.timing = replace(self.state.timing, **{request.name: request.value_ms})
            case FailoverAsked():
                if request.coordinated:
                    return Answer(number, "NOGOODPRIMARY Primary does not support FAILOVER command")
                return Answer(number, "NOGOODSLAVE No suitable replica to promote")
            case SwitchoverAsked():
                old = masters[request.name].address
                return Answer(
                    number, None, moved=Moved(old=old, new=request.to or old, paused_ms=20, took_ms=90, follow=True)
                )
            case CrashPointsSetAsked():
                self.state.crash_after_election = request.after_election
                self.state.crash_after_promotion = request.after_promotion
            case _:
                pass
        return Answer(number, None)

    @property
    def hellos(self) -> list[HelloHeard]:
        """All hellos among the inputs."""
        return [perceived for perceived in self.heard if isinstance(perceived, HelloHeard)]


@define(eq=False)
class NoScripts:
    """No scripts, unless the test sets `jobs`."""

    running: int = 0
    queued: int = 0
    jobs: Sequence[PendingScript] = ()

    def pending(self) -> Sequence[PendingScript]:
        """The jobs set by the test."""
        return self.jobs


@define(eq=False)
class MemoryFile:
    """An ACL file that calls back when the test calls `answer`."""

    name: str = "users.acl"
    content: bytes | str = b""
    """The result of `read`: bytes are the content, a string is an error."""
    problem: str | None = None
    """Why it cannot be written."""
    waiting: list[Callable[[], None]] = Factory(list)

    def read(self, then: Callable[[bytes | str], None]) -> None:
        """Call `then` in `answer`."""
        self.waiting.append(lambda: then(self.content))

    def write(self, content: bytes, then: Callable[[str | None], None]) -> None:
        """Call `then` in `answer`."""

        def written() -> None:
            if self.problem is None:
                self.content = content
            then(self.problem)

        self.waiting.append(written)

    def answer(self) -> None:
        """Finish the oldest read or write."""
        self.waiting.pop(0)()


@define(eq=False)
class ClientPort:
    """A `SessionContext` with a fake model. `client` connects a client to it."""

    model: FakeModel = Factory(FakeModel)
    directives: Directives = Factory(Directives)
    scripts: NoScripts = Factory(NoScripts)
    password: bytes | None = None
    users: Sequence[Sequence[str]] = ()
    """The words of ``user`` lines."""
    acl_file: MemoryFile | None = None
    loglevel: str = "notice"
    log: list[str] = Factory(list)
    """What the publisher tells."""
    shutdowns: list[str] = Factory(list)
    executables: tuple[str, ...] = ("/bin/true",)
    context: SessionContext = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.context = SessionContext(
            model=self.model,
            publisher=EventPublisher(lambda level, line: self.log.append(line), lambda path, arguments: None),
            directives=self.directives,
            acl=AclUsers(users_of(self.users, Selector(), password=(self.password or b"").decode())),
            identity=Identity(
                version="0.1",
                run_id="b" * 40,
                pid=7,
                started_at_ms=0,
                config_file="/etc/s.conf",
                executable="/usr/bin/s",
                listeners=("name=tcp,bind=127.0.0.1,port=26379",),
            ),
            scripts=self.scripts,
            ask_history=lambda encode, master, after, limit: lambda then: then(encode(HistoryReport())),
            shutdown=self.shutdowns.append,
            loglevel=lambda: self.loglevel,
            set_loglevel=lambda word: setattr(self, "loglevel", word),
            is_executable=self.executables.__contains__,
            acl_file=self.acl_file,
            random_bytes=lambda size: b"\x01" * size,
            throttle=Throttle(clock_s=lambda: 0.0, cpu_s=lambda: 0.0),
            handlers=HANDLERS,
            find_refusal=find_refusal,
        )

    def client(self, remote: str = "127.0.0.1:50001", window: int | None = None) -> Client:
        """Connect a client."""
        transport = RecordingTransport(remote=remote, window=window)
        handler = admit(self.context, transport)
        return Client(transport, handler)

    def tell(self, channel: str, payload: str) -> None:
        """Publish a message to the subscribers."""
        self.context.publisher.tell(Notification(Level.WARNING, channel, payload, scripted=False))


@define(eq=False)
class Client:
    """A connected client."""

    transport: RecordingTransport
    handler: Any

    @property
    def session(self) -> Session:
        """The session; fails when the connection was rejected."""
        assert isinstance(self.handler, Session)
        return self.handler

    def is_read(self) -> bool:
        """Whether the session reads from this client now."""
        return not self.transport.paused

    def is_open(self) -> bool:
        """Whether the session has not closed the connection."""
        return not self.transport.closed

    def say(self, data: bytes) -> bytes:
        """Send bytes, and return what came back at once."""
        self.handler.received(data)
        return self.transport.take()

    def do(self, *words: str | bytes) -> bytes:
        """Send one command."""
        return self.say(request(*words))

    def read(self, *words: str | bytes) -> Any:
        """Send one command and parse its reply."""
        return parsed(self.do(*words))


def request(*words: str | bytes) -> bytes:
    """A command as an array of bulk strings."""
    parts = [word if isinstance(word, bytes) else word.encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts)


def parsed(data: bytes) -> Any:
    """The one reply in `data`; an error is returned as hiredis.ReplyError."""
    reader = hiredis.Reader(encoding="utf-8", errors="surrogateescape")
    reader.feed(data)
    reply = reader.gets()
    assert not reader.has_data(), data
    return reply
