"""Links and the link manager, with a scripted model and a listening socket as the server."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Awaitable, Callable, Iterable
from functools import partial

import attrs
import pytest
import trio
from msgspec.structs import replace

from tests.unit.runtime.sockets.running import open_reactor
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.settings import GlobalSettings, MasterSettings
from trio_sentinel.model.state import Master, Peer, SentinelState
from trio_sentinel.model.values import Address, Channel, Hello, LinkId, PeerLink, Role, RunId, ServerLink
from trio_sentinel.runtime.links.hello_batcher import HelloBatcher
from trio_sentinel.runtime.links.link import CommandConnection, PubSubConnection
from trio_sentinel.runtime.links.link_throttle import SLICE_S, LinkThrottle
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.sockets.transport import CHUNK
from trio_sentinel.wire import server_commands
from trio_sentinel.wire.replies import KEPT

MY_ID = RunId("0123456789abcdef0123456789abcdef01234567")
OTHER = RunId("f" * 40)
INFO = b"# Server\r\nrun_id:" + b"a" * 40 + b"\r\n# Replication\r\nrole:master\r\n"


class ScriptedModel:
    """A `Model` that records its inputs, and executes the effects that `react` returns for each.

    It fails when it gets an input while effects are executed.
    """

    def __init__(self) -> None:
        self.state = SentinelState(my_id=MY_ID, own_port=HELLO.port)
        self.observations = Observations()
        self.version = 0
        self.heard: list[inputs.Input] = []
        self.react: Callable[[inputs.Input], Iterable[fx.Effect]] = lambda perceived: ()
        self.links: LinkManager | None = None
        self.busy = False

    def hear(self, perceived: inputs.Input) -> None:
        assert not self.busy, "the model was interrupted"
        self.heard.append(perceived)
        self.do(*self.react(perceived))

    def do(self, *effects: fx.Effect) -> None:
        """Execute the effects of one input."""
        if self.links is not None:
            self.busy = True
            for effect in effects:
                self.links.execute(effect)
            self.busy = False
            self.links.flush()

    def now_ms(self) -> int:
        return 0

    def wall_ms(self) -> int:
        return 0

    def ask(self, make: object, on_answer: object) -> None:
        raise AssertionError

    def resolve(self, host: str, on_ip: object) -> None:
        raise AssertionError


class RecordingTransport:
    """A `Transport` that records each write."""

    def __init__(self) -> None:
        self.writes: list[bytes] = []
        self.closed = False
        self.remote = self.local = "127.0.0.1:1"
        self.local_host = "127.0.0.1"
        self.unsent = 0
        self.paused = False

    def send(self, data: bytes) -> None:
        if data and not self.closed:
            self.writes.append(data)

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        self.paused = False

    def set_urgent(self, urgent: bool) -> None:
        self.urgent = urgent

    rest = pause

    def read_now(self) -> bool:
        self.paused = False
        return False

    def close(self, *, flush: bool = True) -> None:
        self.closed = True


LINK = ServerLink("mymaster", Address("127.0.0.1", 6379))
PEER = PeerLink(OTHER)
HELLO = Hello(
    host="",
    port=26379,
    run_id=MY_ID,
    current_epoch=1,
    master="mymaster",
    master_host="127.0.0.1",
    master_port=6379,
    config_epoch=1,
)
QUESTION = fx.AskPeer(PEER, "mymaster", Address("127.0.0.1", 6379), "127.0.0.1", 4, None)


@attrs.define(eq=False)
class LocalLink:
    """A command connection without a socket, and its model."""

    model: ScriptedModel
    transport: RecordingTransport
    connection: CommandConnection
    lost: list[str]

    def heard(self, data: bytes) -> list[inputs.Input]:
        before = len(self.model.heard)
        self.connection.received(data)
        return self.model.heard[before:]


def local_link(link: LinkId = LINK) -> LocalLink:
    model, transport, lost = ScriptedModel(), RecordingTransport(), list[str]()
    connection = CommandConnection(link, model, transport, lambda _, reason: lost.append(reason), LinkThrottle())
    return LocalLink(model, transport, connection, lost)


def test_replies_are_matched_in_order() -> None:
    it = local_link()
    hello = fx.SayHello(LINK, HELLO)
    for order in (
        server_commands.ping(),
        server_commands.info(),
        server_commands.say_hello(hello, "x"),
        server_commands.promote(None),
        server_commands.ping(),
    ):
        it.connection.queue(order)
    stream = b"+PONG\r\n$%d\r\n%b\r\n:1\r\n" % (len(INFO), INFO)
    stream += b"+OK\r\n" + b"+QUEUED\r\n" * 4 + b"*4\r\n+OK\r\n-ERR no file\r\n:0\r\n:0\r\n"
    stream += b"-LOADING x\r\n-BUSY y\r\n"
    heard = it.heard(stream)
    assert [type(each) for each in heard] == [
        inputs.PingAnswered,
        inputs.InfoHeard,
        inputs.HelloAccepted,
        inputs.InfoHeard,
        inputs.PingAnswered,
    ]
    assert heard[0] == inputs.PingAnswered(LINK, "PONG")
    info = heard[1]
    assert isinstance(info, inputs.InfoHeard)
    assert info.text == INFO
    assert info.reading is not None
    assert (info.reading.role, info.reading.run_id) == (Role.MASTER, "a" * 40)
    assert heard[2] == inputs.HelloAccepted(LINK, "mymaster", True)
    assert heard[3] == inputs.InfoHeard(LINK, None, b"")
    assert heard[4] == inputs.PingAnswered(LINK, "BUSY y")
    assert it.connection.pending_replies == 0


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        (b"*4\r\n$6\r\nserver\r\n$6\r\nvalkey\r\n$7\r\nmodules\r\n*0\r\n", ""),
        (
            b"-WRONGPASS invalid username-password pair or user is disabled.\r\n",
            "WRONGPASS invalid username-password pair ",
        ),
        (b"-ERR unknown command `HELLO`, with args beginning with: `2`, `AUTH`, \r\n", ""),
    ],
)
def test_a_login_that_is_only_tried_refuses_nothing(reply: bytes, error: str) -> None:
    it = local_link()
    it.connection.queue(server_commands.try_login(None, "secret", None))
    (heard,) = it.heard(reply)
    assert isinstance(heard, inputs.LoginTried)
    assert heard.error.startswith(error)
    assert bool(heard.error) == bool(error)


def _refused(error: bytes) -> bytes:
    """The replies to a transaction of `repoint` whose commands are refused, and to its INFO."""
    return b"+OK\r\n" + b"-%b\r\n" % error * 4 + b"-EXECABORT Transaction discarded\r\n-ERR no INFO\r\n"


def _repoint(port: int) -> server_commands.Order:
    return server_commands.repoint(fx.Repoint(LINK, "10.0.0.2", port, abort_handover=False), None)


def test_the_newest_change_of_role_is_repeated_without_multi_above_maxmemory() -> None:
    it = local_link()
    for port in (7001, 7002):
        it.connection.queue(_repoint(port))
    it.heard(2 * _refused(b"OOM command not allowed when used memory > 'maxmemory'."))
    sent = b"".join(it.transport.writes).rpartition(b"EXEC")[2]
    assert (sent.count(b"SLAVEOF"), b"7002" in sent, b"MULTI" in sent) == (1, True, False)
    assert it.heard(b"+OK\r\n+OK\r\n:0\r\n:0\r\n-ERR no INFO\r\n") == [inputs.InfoHeard(LINK, None, b"")]
    assert it.connection.pending_replies == 0


def test_a_transaction_that_is_refused_for_another_reason_is_not_repeated() -> None:
    it = local_link()
    it.connection.queue(_repoint(7001))
    it.heard(_refused(b"NOPERM no permissions"))
    assert it.connection.pending_replies == 0


def test_a_single_pong_counts_only_as_the_reply_to_a_ping() -> None:
    it = local_link()
    it.connection.queue(server_commands.handshake(MY_ID, Channel.COMMAND, None, None, None))
    it.connection.queue(server_commands.ping())
    assert it.heard(b"+PONG\r\n") == []  # the reply to SETNAME, although a strange one
    assert it.heard(b"+PONG\r\n") == [inputs.PingAnswered(LINK, "PONG")]
    it.connection.queue(server_commands.info())
    it.connection.queue(server_commands.ping())
    assert it.heard(b"$7\r\n") == []
    assert it.heard(b"+PONG\r\n") == []  # this is the content of the bulk string
    assert len(it.heard(b"\r\n+PONG\r\n")) == 2


@pytest.mark.parametrize(
    ("reply", "expected"),
    [
        (b"*3\r\n:1\r\n$1\r\n*\r\n:0\r\n", (True, None, 0)),
        (b"*3\r\n:0\r\n$40\r\n" + OTHER.encode() + b"\r\n:4\r\n", (False, OTHER, 4)),
        (b"*3\r\n:0\r\n$1\r\n*\r\n:-1\r\n", (None, None, 0)),
        (b"-ERR unknown command\r\n", (None, None, 0)),
    ],
)
def test_opinions_carry_their_question(reply: bytes, expected: tuple[bool | None, RunId | None, int]) -> None:
    it = local_link(PEER)
    it.connection.queue(server_commands.ask(QUESTION))
    assert it.heard(reply) == [inputs.OpinionHeard(PEER, "mymaster", Address("127.0.0.1", 6379), *expected)]


def test_of_a_long_info_the_model_gets_the_beginning_and_the_size() -> None:
    it = local_link()
    it.connection.queue(server_commands.info())
    heard = it.heard(b"$100000\r\n" + b"# Replication\r\nrole:slave\r\n".ljust(100_000, b"x") + b"\r\n")
    (info,) = heard
    assert isinstance(info, inputs.InfoHeard)
    assert (len(info.text), info.size) == (KEPT, 100_000)
    assert info.reading is not None
    assert info.reading.role is Role.REPLICA


def test_a_refused_hello_is_fed_to_the_model() -> None:
    it = local_link()
    it.connection.queue(server_commands.say_hello(fx.SayHello(LINK, HELLO), ""))
    refused = inputs.HelloAccepted(LINK, "mymaster", False)
    assert it.heard(b"-NOPERM no\r\n") == [inputs.AccessDenied(LINK, "NOPERM no"), refused]
    it.connection.queue(server_commands.say_hello(fx.SayHello(LINK, HELLO), ""))
    assert it.heard(b"-NOPERM no\r\n") == [refused], "the reason is told once for each connection"


@pytest.mark.parametrize("mark", ["'%s'", "`%s`"])
def test_the_new_name_of_a_command_stays_secret_when_a_server_does_not_know_it(mark: str) -> None:
    """The error is shown in the log, over HTTP and to everybody who may ask SENTINEL EXPLAIN."""
    it = local_link()
    settings = MasterSettings(quorum=1, renamed_commands=(("CONFIG", "s3cret"), ("DEBUG", "")))
    it.model.state.masters[LINK.master] = Master(name=LINK.master, address=LINK.address, settings=settings)
    it.connection.queue(server_commands.kill_script(None))
    (denied,) = it.heard(f"-ERR unknown command {mark % 's3cret'}, with args\r\n".encode())
    assert denied == inputs.AccessDenied(LINK, f"ERR unknown command {mark % 'CONFIG'}, with args")


@pytest.mark.parametrize("data", [b"HTTP/1.1\r\n", b"*99999999\r\n", b"+OK\r\n+too many\r\n"])
def test_a_protocol_error_closes_the_link(data: bytes) -> None:
    it = local_link()
    it.connection.queue(server_commands.kill_script(None))
    it.heard(data)
    assert len(it.lost) == 1
    assert it.lost[0].startswith("Protocol error")
    assert it.transport.closed
    it.connection.ended()
    it.connection.lost("again")
    assert len(it.lost) == 1


@pytest.mark.parametrize("kind", [CommandConnection, PubSubConnection])
def test_a_connection_that_the_other_side_ends_is_lost(kind: type[CommandConnection | PubSubConnection]) -> None:
    transport, lost = RecordingTransport(), list[str]()
    connection = kind(LINK, ScriptedModel(), transport, lambda _, reason: lost.append(reason), LinkThrottle())
    connection.ended()
    assert lost == ["Server closed the connection"]
    assert transport.closed


def test_queued_orders_are_sent_before_a_link_is_closed() -> None:
    """The last order to a removed master ends the pause of its writers."""
    it = local_link()
    release = server_commands.unpause_writers(fx.UnpauseWriters(LINK, abort_handover=False), None)
    it.connection.queue(release)
    it.connection.close()
    assert it.transport.writes == [release.data]
    assert it.transport.closed


def test_no_input_follows_after_the_model_closed_the_link() -> None:
    it = local_link()
    for _ in range(3):
        it.connection.queue(server_commands.ping())

    def close(perceived: inputs.Input) -> Iterable[fx.Effect]:
        it.connection.close()
        return ()

    it.model.react = close
    assert len(it.heard(b"+PONG\r\n" * 3)) == 1
    assert it.lost == []


def test_queued_orders_are_sent_in_one_write() -> None:
    it = local_link()
    assert it.connection.queue(server_commands.ping())
    assert not it.connection.queue(server_commands.info())
    it.connection.flush()
    assert it.transport.writes == [server_commands.ping().data + server_commands.info().data]


def published(payload: str, channel: str = "__sentinel__:hello") -> bytes:
    return b"*3\r\n$7\r\nmessage\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (
        len(channel),
        channel.encode(),
        len(payload),
        payload.encode(),
    )


def test_a_chunk_gives_one_pubsub_input_and_one_input_for_each_hello() -> None:
    model, lost = ScriptedModel(), list[str]()
    transport = RecordingTransport()
    connection = PubSubConnection(LINK, model, transport, lambda _, reason: lost.append(reason), LinkThrottle())
    theirs = replace(HELLO, run_id=OTHER, host="10.0.0.7")
    mine = replace(HELLO, host=RecordingTransport().local_host)
    stream = b"+OK\r\n*3\r\n$9\r\nsubscribe\r\n$18\r\n__sentinel__:hello\r\n:1\r\n"
    stream += published(str(theirs)) + published(str(mine)) + published("rubbish")
    stream += published(str(theirs), "elsewhere") + published(str(theirs))
    connection.received(stream[:-3])
    assert model.heard == [inputs.PubSubHeard(LINK), inputs.HelloHeard(theirs, server=LINK)]
    connection.received(stream[-3:])
    assert model.heard[2:] == [inputs.PubSubHeard(LINK), inputs.HelloHeard(theirs, server=LINK)]
    connection.received(b"?")
    assert lost == ["Protocol error: invalid reply type"]


def test_an_incomplete_frame_gives_no_input() -> None:
    model = ScriptedModel()
    PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle()).received(b"*3\r\n$7\r\nmess")
    assert model.heard == []


def test_our_own_hello_gives_only_the_pubsub_input() -> None:
    model = ScriptedModel()
    connection = PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle())
    mine = published(str(HELLO))
    for _ in range(3):
        connection.received(mine)
    assert model.heard == [inputs.PubSubHeard(LINK)] * 3
    connection.received(mine[:20])
    connection.received(mine[20:] + mine[:20])
    connection.received(mine[20:])
    assert model.heard == [inputs.PubSubHeard(LINK)] * 5


def test_a_hello_under_our_id_from_elsewhere_is_told_to_the_model() -> None:
    model = ScriptedModel()
    copied = replace(HELLO, host="10.0.0.8")
    connection = PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle())
    connection.received(published(str(copied)))
    assert model.heard == [inputs.PubSubHeard(LINK), inputs.HelloHeard(copied, server=LINK)]


def test_a_hello_inside_another_frame_is_not_taken_for_our_own() -> None:
    model = ScriptedModel()
    connection = PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle())
    mine = published(str(HELLO))
    connection.received(mine)
    connection.received(b"*3\r\n$7\r\nmessage\r\n$18\r\n__sentinel__:hello\r\n$%d\r\n" % len(mine))
    connection.received(mine)
    connection.received(b"\r\n")
    connection.received(b"+OK\r\n")
    assert model.heard == [inputs.PubSubHeard(LINK)] * 3


# ---------------------------------------------------------------- the link manager, over loopback


class FakeServer:
    """A listening socket. The test reads its connections."""

    def __init__(self) -> None:
        self.sock = trio.socket.from_stdlib_socket(socket.create_server(("127.0.0.1", 0)))
        self.address = Address(*self.sock.getsockname()[:2])
        self.streams: list[trio.SocketStream] = []

    async def accept(self) -> trio.SocketStream:
        with trio.fail_after(60):
            near, _ = await self.sock.accept()
        self.streams.append(trio.SocketStream(near))
        return self.streams[-1]

    def close(self) -> None:
        self.sock.close()
        for stream in self.streams:
            stream.socket.close()


@attrs.define(eq=False)
class LinkSetup:
    """A link manager with its model and a server."""

    model: ScriptedModel
    links: LinkManager
    server: FakeServer

    def link(self, name: str = "mymaster") -> ServerLink:
        return ServerLink(name, self.server.address)

    def open_link(self, channel: Channel = Channel.COMMAND) -> fx.OpenLink:
        return fx.OpenLink(self.link(), self.server.address, channel)

    def add_master(self, name: str = "mymaster", *peers: RunId, settings: MasterSettings | None = None) -> None:
        master = Master(name=name, address=self.server.address, settings=settings or MasterSettings(quorum=2))
        for peer in peers:
            master.peers[peer] = Peer(run_id=peer, address=self.server.address)
        self.model.state.masters[name] = master

    async def wait_heard(self, count: int) -> inputs.Input:
        with trio.fail_after(60):
            while len(self.model.heard) < count:
                await trio.sleep(0.002)
        return self.model.heard[count - 1]


async def with_links(test: Callable[[LinkSetup], Awaitable[None]], **options: object) -> None:
    server = FakeServer()
    try:
        async with open_reactor() as reactor:
            model = ScriptedModel()
            model.links = LinkManager(reactor, model, **options)  # type: ignore[arg-type]
            setup = LinkSetup(model, model.links, server)
            setup.add_master()
            await test(setup)
    finally:
        server.close()


async def test_a_hello_is_sent_again_as_it_was_until_the_model_has_another_one() -> None:
    async def test(setup: LinkSetup) -> None:
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            await stream.receive_some(65536)
            old, new = (fx.SayHello(setup.link(), replace(HELLO, config_epoch=epoch)) for epoch in (8, 9))
            for hello in (old, old, new):
                setup.model.do(hello)
                assert await stream.receive_some(65536) == server_commands.say_hello(hello, "127.0.0.1").data

    await with_links(test)


async def test_a_change_of_role_is_not_retransmitted_for_long() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master(settings=MasterSettings(quorum=2, down_after_ms=1000))
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            sock = setup.links._commands[setup.link()]._transport._sock
            limit_ms = partial(sock.getsockopt, socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
            assert limit_ms() == 0
            setup.model.do(fx.UnpauseWriters(setup.link(), abort_handover=False), fx.SendPing(setup.link()))
            assert limit_ms() == 5000
            await stream.send_all(b"+OK\r\n+OK\r\n+PONG\r\n")
            await setup.wait_heard(2)
            assert limit_ms() == 0, "probes wait for as long as before"

    await with_links(test)


async def test_the_first_orders_are_sent_together_with_the_handshake() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master(settings=MasterSettings(quorum=2, auth_user="u", auth_pass="p"))

        def probe(perceived: inputs.Input) -> Iterable[fx.Effect]:
            if isinstance(perceived, inputs.LinkOpened) and perceived.channel is Channel.COMMAND:
                return fx.SendPing(setup.link()), fx.PollInfo(setup.link()), fx.SayHello(setup.link(), HELLO)
            return ()

        setup.model.react = probe
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            assert await setup.wait_heard(1) == inputs.LinkOpened(setup.link(), Channel.COMMAND, "127.0.0.1")
            expected = (
                server_commands.handshake(MY_ID, Channel.COMMAND, "u", "p", None).data
                + server_commands.ping().data
                + server_commands.info().data
                + server_commands.say_hello(fx.SayHello(setup.link(), HELLO), "127.0.0.1").data
            )
            assert await stream.receive_some(65536) == expected
            await stream.send_all(b"+OK\r\n+OK\r\n+PONG\r\n-ERR\r\n:1\r\n")
            assert await setup.wait_heard(4) == inputs.HelloAccepted(setup.link(), "mymaster", True)
            setup.model.do(setup.open_link(Channel.PUBSUB))
            second = await setup.server.accept()
            assert await setup.wait_heard(5) == inputs.LinkOpened(setup.link(), Channel.PUBSUB, "127.0.0.1")
            sent = await second.receive_some(65536)
            assert sent == server_commands.handshake(MY_ID, Channel.PUBSUB, "u", "p", None).data
        assert await stream.receive_some(1) == b""
        assert await second.receive_some(1) == b""
        assert len(setup.links._commands) == 0
        assert len(setup.model.heard) == 5

    await with_links(test)


@pytest.mark.parametrize(("password", "tls", "tried"), [(None, False, True), (None, True, False), ("p", True, True)])
async def test_no_login_is_tried_where_a_certificate_may_be_the_login(
    password: str | None, tls: bool, tried: bool
) -> None:
    """As the default user, the connection could have fewer rights from then on."""

    async def test(setup: LinkSetup) -> None:
        setup.add_master(settings=MasterSettings(quorum=2, auth_pass=password))
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            await stream.receive_some(65536)
            setup.links._tls = object() if tls else None
            setup.model.do(fx.TryLogin(setup.link()), fx.SendPing(setup.link()))
            sent = await stream.receive_some(65536)
            assert (
                sent
                == (server_commands.try_login(None, password, None).data if tried else b"")
                + server_commands.ping().data
            )

    await with_links(test)


def test_a_closed_connection_waits_for_the_reply_to_its_last_order() -> None:
    """A socket that is closed before sends a reset, and the server may lose the order."""
    later, transport = list[Callable[[], None]](), RecordingTransport()
    line = LinkThrottle(call_later=lambda callback, delay_s: later.append(callback))
    connection = CommandConnection(LINK, ScriptedModel(), transport, print, line)
    connection.queue(server_commands.ping())
    connection.queue(server_commands.unpause_writers(fx.UnpauseWriters(LINK, abort_handover=False), None))
    connection.close()
    assert transport.writes[-1].endswith(b"UNPAUSE\r\n")
    for reply, closed in ((b"+PONG\r\n+O", False), (b"K\r\n", True)):
        connection.received(reply)
        assert transport.closed is closed
    assert len(later) == 1, "it waits no longer than that"


async def test_only_servers_of_masters_in_trouble_are_read_at_once() -> None:
    """And peers, while there is such a master: they answer questions about it."""
    urgent: set[str] | None = None

    def in_trouble() -> set[str] | None:
        return urgent

    async def test(setup: LinkSetup) -> None:
        nonlocal urgent
        setup.add_master("other", OTHER)
        with setup.links.lease_master("mymaster"), setup.links.lease_master("other"), setup.links.lease_peers("other"):
            links: list[LinkId] = [setup.link(), setup.link("other"), PEER]
            setup.model.do(*(fx.OpenLink(link, setup.server.address, Channel.COMMAND) for link in links))
            await setup.wait_heard(3)
            for link in links:
                setup.links._commands[link]._settle()
            transports = [setup.links._commands[link]._transport for link in links]
            found = []
            for now in (None, set(), {"other"}, {"mymaster", "other"}, {"mymaster"}, set(), None):
                urgent = now
                setup.model.do()
                found.append("".join("u" if transport.urgent else "-" for transport in transports))  # type: ignore[attr-defined]
            assert found == ["uuu", "---", "-uu", "uuu", "u-u", "---", "uuu"]

    await with_links(test, find_urgent=in_trouble)


async def test_a_new_connection_is_urgent_and_stays_so_if_its_master_is_in_trouble() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master("other")
        with setup.links.lease_master("mymaster"), setup.links.lease_master("other"):
            links = [setup.link(), setup.link("other")]
            setup.model.do()
            setup.model.do(*(fx.OpenLink(link, setup.server.address, Channel.COMMAND) for link in links))
            await setup.wait_heard(2)
            connections = [setup.links._commands[link] for link in links]
            assert all(connection._transport.urgent for connection in connections)  # type: ignore[attr-defined]
            for connection in connections:
                connection._settle()  # its first orders were answered
            assert [connection._transport.urgent for connection in connections] == [False, True]  # type: ignore[attr-defined]

    await with_links(test, find_urgent=lambda: {"other"})


async def test_what_has_come_over_a_link_can_be_read_at_once() -> None:
    """A PONG may lie behind a long reply."""

    async def test(setup: LinkSetup) -> None:
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            setup.model.do(fx.PollInfo(setup.link()), fx.SendPing(setup.link()))
            setup.links._commands[setup.link()]._transport.rest()
            await stream.send_all(b"+OK\r\n$%d\r\n" % (3 * CHUNK) + bytes(3 * CHUNK) + b"\r\n+PONG\r\n")
            await trio.sleep(0.01)
            assert len(setup.model.heard) == 1
            setup.links.read_now(ServerLink("unknown", setup.server.address))
            while setup.model.heard[-1] != inputs.PingAnswered(setup.link(), "PONG"):
                setup.links.read_now(setup.link())  # again if this process had to wait meanwhile

    await with_links(test)


async def test_a_connection_closed_by_the_server_is_reported_once() -> None:
    async def test(setup: LinkSetup) -> None:
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link())
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            await stream.aclose()
            lost = await setup.wait_heard(2)
            assert isinstance(lost, inputs.LinkLost)
            assert (lost.link, lost.channel) == (setup.link(), Channel.COMMAND)
            setup.model.do(fx.SendPing(setup.link()), fx.Promote(setup.link()))  # dropped: it is not open
            setup.model.do(setup.open_link())
            await setup.server.accept()
            assert isinstance(await setup.wait_heard(3), inputs.LinkOpened)

    await with_links(test)


async def test_a_lease_that_ends_late_leaves_the_links_of_the_next_one_alone() -> None:
    """A master was removed and is monitored again: its new supervisor begins before the old one has ended."""

    async def test(setup: LinkSetup) -> None:
        removed = contextlib.ExitStack()
        removed.enter_context(setup.links.lease_master("mymaster"))
        with setup.links.lease_master("mymaster"):
            removed.close()
            setup.model.do(setup.open_link())
            assert isinstance(await setup.wait_heard(1), inputs.LinkOpened)

    await with_links(test)


@pytest.mark.parametrize("case", ["no lease", "unresolved", "port 0", "refused", "no peers' lease"])
async def test_a_link_that_cannot_be_opened_is_reported_later(case: str) -> None:
    async def test(setup: LinkSetup) -> None:
        order = setup.open_link()
        if case == "unresolved":
            order = fx.OpenLink(order.link, Address("db.example", 6379), order.channel)
        elif case == "port 0":
            order = fx.OpenLink(order.link, Address("127.0.0.1", 0), order.channel)
        elif case == "refused":
            setup.server.sock.close()
        elif case == "no peers' lease":
            order = fx.OpenLink(PEER, order.address, order.channel)
        name = "another" if case == "no lease" else "mymaster"
        with setup.links.lease_master(name):
            setup.model.do(order)
            assert setup.model.heard == []
            lost = await setup.wait_heard(1)
        assert isinstance(lost, inputs.LinkLost)
        assert (lost.link, lost.channel) == (order.link, order.channel)
        assert (
            lost.reason
            == {
                "no lease": "the master is no longer monitored",
                "no peers' lease": "the master is no longer monitored",
                "unresolved": "Failed to resolve hostname",
                "port 0": "the port is 0",
                "refused": "Connection refused",
            }[case]
        )
        await trio.sleep(0.01)
        assert len(setup.model.heard) == 1

    await with_links(test)


async def test_a_resolved_name_is_dialled_by_its_address() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.model.state.names["db.example"] = "127.0.0.1"
        with setup.links.lease_master("mymaster"):
            address = Address("db.example", setup.server.address.port)
            setup.model.do(fx.OpenLink(ServerLink("mymaster", address), address, Channel.COMMAND))
            assert isinstance(await setup.wait_heard(1), inputs.LinkOpened)

    await with_links(test)


async def test_a_closed_link_gives_no_input() -> None:
    async def test(setup: LinkSetup) -> None:
        with setup.links.lease_master("mymaster"):
            setup.model.do(setup.open_link(), fx.CloseLink(setup.link(), None, "given up while dialling"))
            setup.model.do(setup.open_link(), setup.open_link())  # repeated: the first is replaced
            await setup.wait_heard(1)
            setup.model.do(setup.open_link(Channel.PUBSUB))
            await setup.wait_heard(2)
            setup.model.do(fx.CloseLink(setup.link(), Channel.COMMAND, "killed"))
            assert len(setup.links._commands) == 0
            setup.model.do(fx.CloseLink(setup.link(), None, "all"), fx.CloseLink(PEER, None, "never open"))
            await trio.sleep(0.02)
            assert [type(each) for each in setup.model.heard] == [inputs.LinkOpened] * 2

    await with_links(test)


@pytest.mark.parametrize(
    ("settings", "own", "words"),
    [
        (GlobalSettings(), None, ()),
        (GlobalSettings(), "own", ("AUTH", "own")),
        (GlobalSettings(sentinel_pass="sp"), "own", ("AUTH", "sp")),
        (GlobalSettings(sentinel_user="su", sentinel_pass="sp"), None, ("AUTH", "su", "sp")),
        (GlobalSettings(sentinel_user="su"), "own", ("AUTH", "own")),
    ],
)
async def test_the_password_sent_to_peers(settings: GlobalSettings, own: str | None, words: tuple[str, ...]) -> None:
    async def test(setup: LinkSetup) -> None:
        setup.model.state.settings = settings
        with setup.links.lease_peers("mymaster"):
            setup.model.do(fx.OpenLink(PEER, setup.server.address, Channel.COMMAND))
            stream = await setup.server.accept()
            await setup.wait_heard(1)
            setup.model.do(QUESTION)
            sent = await stream.receive_some(65536)
            auth = server_commands.command(*words) if words else b""
            assert sent.startswith(auth + server_commands.handshake(MY_ID, Channel.COMMAND, None, None, None).data)

    await with_links(test, **({"own_password": own} if own else {}))


async def test_commands_are_renamed_for_servers_but_not_for_peers() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master(settings=MasterSettings(quorum=2, renamed_commands=(("PING", "P1"),)))
        with setup.links.lease_master("mymaster"), setup.links.lease_peers("mymaster"):
            setup.model.do(setup.open_link())
            server = await setup.server.accept()
            setup.model.do(fx.OpenLink(PEER, setup.server.address, Channel.COMMAND))
            peer = await setup.server.accept()
            await setup.wait_heard(2)
            setup.model.do(fx.SendPing(setup.link()), fx.SendPing(PEER))
            await trio.sleep(0.01)
            assert (await server.receive_some(65536)).endswith(server_commands.command("P1"))
            assert (await peer.receive_some(65536)).endswith(server_commands.command("PING"))

    await with_links(test)


async def test_a_peer_link_stays_open_while_a_leased_master_has_that_peer() -> None:
    async def test(setup: LinkSetup) -> None:
        setup.add_master("one", OTHER)
        setup.add_master("two", OTHER)
        setup.add_master("without that peer")
        with setup.links.lease_peers("without that peer"):
            with setup.links.lease_peers("one"):
                with setup.links.lease_peers("two"):
                    setup.model.do(fx.OpenLink(PEER, setup.server.address, Channel.COMMAND))
                    stream = await setup.server.accept()
                    await setup.wait_heard(1)
                    await stream.receive_some(65536)
                setup.model.do(fx.SendPing(PEER))
                assert await stream.receive_some(65536) == server_commands.ping().data
            assert len(setup.links._commands) == 0
            assert await stream.receive_some(65536) == b""
        assert len(setup.model.heard) == 1

    await with_links(test)


async def test_a_new_lease_closes_the_connections_of_the_old_one() -> None:
    """A master may be removed and added again before its old supervisor ends."""

    async def test(setup: LinkSetup) -> None:
        old = setup.links.lease_master("mymaster")
        old.__enter__()
        setup.model.do(setup.open_link())
        first = await setup.server.accept()
        await setup.wait_heard(1)
        await first.receive_some(65536)
        with setup.links.lease_master("mymaster"):
            assert await first.receive_some(65536) == b""
            setup.model.do(setup.open_link())
            second = await setup.server.accept()
            await setup.wait_heard(2)
            await second.receive_some(65536)
            old.__exit__(None, None, None)
            setup.model.do(fx.SendPing(setup.link()))
            assert await second.receive_some(65536) == server_commands.ping().data

    await with_links(test)


async def test_closing_the_link_manager_closes_all_links() -> None:
    async def test(setup: LinkSetup) -> None:
        with setup.links.lease_master("mymaster"), setup.links.lease_peers("mymaster"):
            setup.model.do(setup.open_link(), fx.OpenLink(PEER, setup.server.address, Channel.COMMAND))
            await setup.wait_heard(2)
            assert len(setup.links._commands) == 2
            setup.links.close()
            assert len(setup.links._commands) == 0
            setup.model.do(setup.open_link())
            assert isinstance(await setup.wait_heard(3), inputs.LinkLost)

    await with_links(test)


def test_every_effect_about_a_link_opens_closes_or_sends_something() -> None:
    about_links = {effect for effect in fx.Effect.__args__ if {*effect.__struct_fields__} & {"link", "peer"}}
    assert {
        fx.OpenLink,
        fx.CloseLink,
        fx.TryLogin,
        fx.CheckPermissions,
        fx.ReadUsers,
        fx.ProbeRelay,
        fx.TryConnections,
        fx.RequestAcks,
        fx.ProbeHost,
        *server_commands.ORDERS,
    } == about_links


def test_who_sends_too_many_hellos_at_once_waits_and_loses_none() -> None:
    now_s, waiting = 0.0, list[tuple[Callable[[], None], float]]()

    def clock_s() -> float:
        nonlocal now_s
        now_s += SLICE_S / 4
        return now_s

    model, transport = ScriptedModel(), RecordingTransport()
    line = LinkThrottle(clock_s, lambda go_on, delay_s: waiting.append((go_on, delay_s)))
    connection = PubSubConnection(LINK, model, transport, print, line)
    hellos = [replace(HELLO, run_id=RunId(f"{number:040d}"), host="10.0.0.7") for number in range(20)]
    connection.received(b"".join(published(str(hello)) for hello in hellos))
    slices = 1
    while waiting:
        assert transport.paused
        assert len(model.heard) <= 1 + 4 * slices
        (go_on, delay_s) = waiting.pop()
        assert delay_s > 8 * SLICE_S
        go_on()
        slices += 1
    assert not transport.paused
    assert [heard.hello for heard in model.heard if isinstance(heard, inputs.HelloHeard)] == hellos


def test_connections_that_take_more_than_their_share_wait_for_each_other() -> None:
    """A hundred of them get a tenth of the time together, as one does."""
    delays_s: list[float] = []
    line = LinkThrottle(clock_s=lambda: 0.0, call_later=lambda go_on, delay_s: delays_s.append(delay_s))
    for _ in range(100):
        line.wait(lambda: None, SLICE_S)
    assert delays_s == pytest.approx([9 * SLICE_S * place for place in range(1, 101)])


def test_the_rest_of_a_long_info_is_read_slowly() -> None:
    it = local_link()
    it.connection.queue(server_commands.info())
    waiting = list[Callable[[], None]]()
    it.connection._line.call_later = lambda go_on, delay_s: waiting.append(go_on)
    paused = []
    it.heard(b"$100000\r\n" + b"x" * KEPT)
    paused.append(it.transport.paused)
    waiting.pop()()
    paused.append(it.transport.paused)
    it.heard(b"x" * (100_000 - KEPT) + b"\r\n")
    paused.append(it.transport.paused)
    assert paused == [True, False, False]
    assert not waiting


def test_a_message_is_heard_alike_alone_in_pieces_and_with_others() -> None:
    theirs = replace(HELLO, run_id=OTHER, host="10.0.0.7")
    whole = published(str(theirs))
    for chunks, count in (((whole,), 1), ((whole[:50], whole[50:]), 1), ((whole + whole[:9], whole[9:]), 2)):
        model = ScriptedModel()
        connection = PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle())
        for chunk in chunks:
            connection.received(chunk)
        assert [heard for heard in model.heard if isinstance(heard, inputs.HelloHeard)] == [
            inputs.HelloHeard(theirs, server=LINK)
        ] * count


def test_a_message_with_a_wrong_length_ends_the_connection() -> None:
    whole, lost = published("x" * 99), list[str]()
    for wrong in (b"$98", b"$" + b"9" * 5000):
        connection = PubSubConnection(
            LINK, ScriptedModel(), RecordingTransport(), lambda _, reason: lost.append(reason), LinkThrottle()
        )
        connection.received(whole.replace(b"$99", wrong))
    assert len(lost) == 2


def test_hellos_that_came_together_are_heard_together() -> None:
    """One input says that the connection works, and one follows for each hello of others, in their order."""
    model = ScriptedModel()
    connection = PubSubConnection(LINK, model, RecordingTransport(), print, LinkThrottle())
    theirs = [replace(HELLO, run_id=OTHER, host="10.0.0.7", config_epoch=number) for number in range(2)]
    round_of_hellos = published(str(theirs[0])) + published(str(HELLO)) + published(str(theirs[1]))
    expected = [inputs.PubSubHeard(LINK), *(inputs.HelloHeard(hello, server=LINK) for hello in theirs)]
    for number in range(1, 4):
        connection.received(round_of_hellos)
        assert model.heard == expected * number


def test_a_message_that_contains_another_message_is_one_message() -> None:
    model, lost = ScriptedModel(), list[str]()
    connection = PubSubConnection(
        LINK, model, RecordingTransport(), lambda _, reason: lost.append(reason), LinkThrottle()
    )
    forged = replace(HELLO, run_id=OTHER, host="10.0.0.7")
    connection.received(published("x" + published(str(forged)).decode()))
    assert model.heard == [inputs.PubSubHeard(LINK)]
    assert lost == []


def test_a_resting_connection_hears_what_came_when_it_is_read() -> None:
    """It rests again after the next hello."""
    model, transport = ScriptedModel(), RecordingTransport()
    timers: list[Callable[[], None]] = []
    gathering = HelloBatcher(
        lambda master: True, lambda callback, after_s: timers.append(callback), clock_s=lambda: 7.0
    )
    connection = PubSubConnection(LINK, model, transport, print, LinkThrottle(), gathering=gathering)
    hello = published(str(replace(HELLO, run_id=OTHER, host="10.0.0.7")))
    paused = []
    for chunk in (hello, b"", hello, hello[:9], hello[9:]):  # anything unusual is read as usual
        if chunk:
            connection.received(chunk)
        else:
            connection.read_now()
        paused.append(transport.paused)
    assert paused == [True, False, True, False, False]
    assert len(model.heard) == 6
