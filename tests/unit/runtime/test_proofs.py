"""Two sentinels prove themselves to each other: the connection of one, and the client port of the other."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable

import pytest
from attrs import Factory, define, field

from tests.unit.runtime.clients.port import MY_ID, Client, ClientPort
from tests.unit.runtime.links.test_link import HELLO, RecordingTransport, ScriptedModel
from trio_sentinel.errors import ConfigError
from trio_sentinel.model import effects as fx
from trio_sentinel.model.inputs import HelloAccepted, HelloHeard, OpinionAsked, OpinionHeard, PingAnswered
from trio_sentinel.model.values import Address, PeerLink, Proof, RunId
from trio_sentinel.runtime.links.link import Connection
from trio_sentinel.runtime.links.link_throttle import LinkThrottle
from trio_sentinel.runtime.links.peers import FORGED, PeerConnection, Prover
from trio_sentinel.wire import server_commands
from trio_sentinel.wire.conf.peers import peer_proofs
from trio_sentinel.wire.proofs import Keys, read_keys, without_proofs

MIB = 1024 * 1024
OLD, NEW, OTHER = b"o" * 32, b"n" * 32, b"x" * 32
HERE = Address("127.0.0.1", 26379)
QUESTION = fx.AskPeer(PeerLink(MY_ID), "mymaster", Address("127.0.0.1", 6379), "127.0.0.1", 4, HELLO.run_id)


@define(eq=False)
class Pair:
    """A sentinel that dials, and the port of another one. `relay` may change what goes there."""

    mine: tuple[bytes, ...] = (OLD,)
    theirs: tuple[bytes, ...] = (OLD,)
    password: bytes | None = None
    dialled: Address = HERE
    relay: Callable[[bytes], bytes] = lambda data: data
    model: ScriptedModel = Factory(ScriptedModel)
    transport: RecordingTransport = Factory(RecordingTransport)
    lost: list[str] = Factory(list)
    port: ClientPort = field(init=False)
    client: Client = field(init=False)
    connection: PeerConnection = field(init=False)

    def __attrs_post_init__(self) -> None:
        self.port = ClientPort(password=self.password)
        self.port.context.keys = Keys(self.theirs)
        self.port.model.state.own_port = HERE.port
        self.port.model.monitor("mymaster")
        self.client = self.port.client()
        prover = Prover(Keys(self.mine), lambda size: b"r" * size)
        self.connection = PeerConnection(
            PeerLink(MY_ID),
            self.model,
            self.transport,
            self._lose,
            LinkThrottle(),
            prover.call(HELLO.run_id, self.dialled, self.dialled.host),
            lambda connection: None,
        )
        self.carry()

    def _lose(self, connection: Connection, reason: str) -> None:
        self.lost.append(reason)

    def carry(self) -> None:
        """Bring what was sent to the port, and its replies back."""
        self.connection.flush()
        data = b"".join(self.transport.writes)
        self.transport.writes.clear()
        self.connection.received(self.client.say(self.relay(data)))

    def send(self, *orders_: server_commands.Order) -> None:
        for order in orders_:
            self.connection.queue(order)
        self.carry()


HELLO_ORDER = server_commands.say_hello(fx.SayHello(PeerLink(MY_ID), HELLO), "127.0.0.1")


@pytest.mark.parametrize("password", [None, b"geheim"])
def test_two_sentinels_prove_themselves_to_each_other(password: bytes | None) -> None:
    pair = Pair(password=password)
    assert pair.connection.signer is not None
    pair.send(server_commands.ping(), HELLO_ORDER, server_commands.ask(QUESTION), HELLO_ORDER, server_commands.ping())
    (first, _) = (heard for heard in pair.port.model.heard if isinstance(heard, HelloHeard))
    assert (first.hello.run_id, first.proof) == (HELLO.run_id, Proof.LIVE)
    assert [(one.candidate, one.sender) for one in pair.port.model.asked if isinstance(one, OpinionAsked)] == [
        (HELLO.run_id, HELLO.run_id)
    ]
    assert [heard.text for heard in pair.model.heard if isinstance(heard, PingAnswered)] == ["PONG", "PONG"]
    kinds = [type(heard) for heard in pair.model.heard]
    assert kinds.count(HelloAccepted) == 2
    assert kinds.count(OpinionHeard) == 1
    assert not pair.lost


def test_a_sentinel_that_has_proven_itself_stays_when_users_change() -> None:
    pair = Pair(password=b"geheim")
    pair.send(HELLO_ORDER)
    admin = pair.port.client()
    assert admin.do("AUTH", "geheim") == b"+OK\r\n"
    assert admin.do("ACL", "SETUSER", "bob", "on", "nopass") == b"+OK\r\n"
    assert pair.client.is_open()


@pytest.mark.parametrize(
    ("mine", "theirs", "proven"),
    [((OLD,), (NEW, OLD), True), ((NEW, OLD), (OLD,), True), ((NEW,), (OLD, NEW), True), ((OTHER,), (OLD, NEW), False)],
)
def test_one_common_secret_is_enough(mine: tuple[bytes, ...], theirs: tuple[bytes, ...], proven: bool) -> None:
    assert (Pair(mine, theirs).connection.signer is not None) == proven


def test_a_relay_cannot_show_the_proof_of_another_sentinel_as_its_own() -> None:
    """Somebody at 10.6.6.6 says that it is a sentinel, and passes everything on to a real one."""
    pair = Pair(dialled=Address("10.6.6.6", HERE.port))
    assert pair.connection.signer is None
    assert "an address that it does not announce" in pair.connection.refusal, "an operator must know why"
    assert Pair(dialled=Address(HERE.host, 1)).connection.signer is None


def test_what_is_changed_or_repeated_on_the_way_closes_the_connection() -> None:
    for relay in (lambda data: data.replace(b"mymaster", b"ourmaste"), lambda data: data + data):
        pair = Pair()
        pair.relay = relay
        pair.send(HELLO_ORDER)
        assert not pair.client.is_open()
        assert len([heard for heard in pair.port.model.heard if isinstance(heard, HelloHeard)]) <= 1


def test_a_changed_reply_closes_the_connection() -> None:
    pair = Pair()
    pair.connection.queue(server_commands.ask(QUESTION))
    pair.connection.flush()
    reply = pair.client.say(b"".join(pair.transport.writes))
    pair.connection.received(reply.replace(b"\r\n:1\r\n", b"\r\n:0\r\n").replace(b"\r\n:4\r\n", b"\r\n:5\r\n"))
    assert pair.lost == [FORGED]
    assert not any(isinstance(heard, OpinionHeard) for heard in pair.model.heard)


def test_a_recorded_conversation_is_worth_nothing_later() -> None:
    pair, said = Pair(), list[bytes]()

    def record(data: bytes) -> bytes:
        said.append(data)
        return data

    pair.relay = record
    pair.send(HELLO_ORDER)
    later = Pair()
    later.port.context.random_bytes = lambda size: b"s" * size
    again = later.port.client()
    for data in said:
        again.say(data)
    assert not later.port.model.hellos


def test_a_signed_hello_is_read_with_either_secret() -> None:
    text = b"127.0.0.1,26379," + b"a" * 40 + b",1,m,127.0.0.1,6379,1"
    signed = text + Keys((NEW, OLD)).signatures(text)
    for secret, heard in ((OLD, text), (NEW, text), (OTHER, None)):
        assert Keys((secret,)).signed_hello(signed) == heard
    assert Keys((OLD,)).signed_hello(text) is None
    assert Keys((OLD,)).signed_hello(signed.replace(b",1,m", b",9,m")) is None


def test_a_secret_is_checked_and_never_shown() -> None:
    with pytest.raises(ConfigError, match="openssl rand"):
        read_keys(b"geheim\n", path="x")
    with pytest.raises(ConfigError, match="at most 2"):
        read_keys(b"\n".join([OLD, NEW, OTHER]), path="x")
    proofs = peer_proofs(OLD, require=True, admit=["1" * 40, "redis.example:26379", "[::1]:1"])
    assert OLD.decode() not in repr(proofs)
    assert proofs.rules.admitted_ids == {RunId("1" * 40)}
    assert proofs.rules.admitted_addresses == (Address("redis.example", 26379), Address("::1", 1))
    with pytest.raises(ConfigError, match="expected a sentinel ID or HOST:PORT"):
        peer_proofs(OLD, admit=["redis"])


def test_a_comment_is_no_secret() -> None:
    """Everybody may know it, and sentinels with a secret are believed."""
    header = b"# Written by the configuration management. Do not edit this file.\n"
    assert read_keys(header + OLD + b"\n", path="x") == Keys((OLD,))
    with pytest.raises(ConfigError, match="only comments"):
        read_keys(header, path="x")


@pytest.mark.parametrize(
    "written",
    [b"%b", b"\xef\xbb\xbf%b\n", b'"%b"\n', b"'%b'\r\n", b"  %b\t\n\n", b"# old\n%b\n# end", b"%b\n%b\n"],
)
def test_a_secret_is_the_same_however_it_is_written(written: bytes) -> None:
    assert read_keys(written.replace(b"%b", OLD), path="x") == Keys((OLD,))


def test_a_secret_may_be_a_phrase() -> None:
    phrase = b"eleven grey herons, no. 7, wait = for the evening train"
    assert read_keys(phrase + b"\n", path="x") == Keys((phrase,))


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        (OLD + b" # new", "x, line 2: the secret must be on a line of its own. Comments need a line of their own"),
        (b"secret = " + OLD, "x, line 2: the secret must be on a line of its own"),
        ("“".encode() + OLD, r"x, line 2: the secret begins with a left double quotation mark \(U\+201C\)"),
        (OLD + b"\xc2\xa0", r"x, line 2: the secret ends with a no-break space \(U\+00A0\)"),
    ],
)
def test_what_is_more_than_a_secret_is_refused(line: bytes, problem: str) -> None:
    with pytest.raises(ConfigError, match=problem) as caught:
        read_keys(b"#\n" + line + b"\n", path="x")
    assert OLD.decode() not in str(caught.value)


def test_long_messages_of_strangers_are_not_kept() -> None:
    """Anybody who may publish on a server sends them, and what was checked is remembered."""
    keys = Keys((OLD,))
    tracemalloc.start()
    try:
        for number in range(1000):
            assert keys.signed_hello(b"%d" % number + bytes(9000) + b"," * 8) is None
        kept, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert kept < MIB


def test_a_hello_with_another_secret_still_names_its_sender() -> None:
    """So that `explain` can say who lacks the secret. It counts as one without a proof."""
    text = b"127.0.0.1,26379," + b"a" * 40 + b",1,m,127.0.0.1,6379,1"
    assert without_proofs(text + Keys((NEW, OTHER)).signatures(text)) == text
    assert without_proofs(text) == text
    assert without_proofs(text + b"," * 9) == text + b"," * 9
