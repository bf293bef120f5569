"""One client connection: the order of replies, limits, publish and subscribe, the cache, and when it closes."""

from __future__ import annotations

import itertools
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.runtime.clients.port import MY_ID, Client, ClientPort, parsed, request
from trio_sentinel.model.inputs import OpinionAsked, Request, ResetAsked
from trio_sentinel.runtime.clients.admission import RejectedConnection
from trio_sentinel.runtime.clients.known_answers import MAX_KNOWN
from trio_sentinel.runtime.clients.registry import SWEEPS_PER_SECOND
from trio_sentinel.runtime.clients.session import MAX_SLOTS, PAUSE_READING_ABOVE, SHARE_S, Session
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.info import SPOKEN_VERSION

ID = "c" * 40
PONG = b"+PONG\r\n"


def vote(epoch: int) -> bytes:
    return request("SENTINEL", "is-master-down-by-addr", "127.0.0.1", "6379", str(epoch), ID)


# ---------------------------------------------------------------- order and sending


def test_one_send_for_one_chunk() -> None:
    client = ClientPort().client()
    client.handler.received(request("PING") * 50)
    assert client.transport.sends == [PONG * 50]


def test_input_may_come_byte_by_byte() -> None:
    client = ClientPort().client()
    data = b"PING\r\n" + request("PING", "x")
    assert b"".join(client.say(data[at : at + 1]) for at in range(len(data))) == PONG + b"$1\r\nx\r\n"


SCRIPT = (
    request("PING")
    + b"ping inline\r\n"
    + request("CLIENT", "SETNAME", "n")
    + request("HELLO", "3")
    + request("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m1")
    + vote(3)
    + request("SUBSCRIBE", "a", "b")
    + request("SENTINEL", "SET", "m1", "quorum", "x")
    + b"nonsense 'a b' c\r\n"
    + request("CLIENT", "REPLY", "SKIP")
    + request("PING")
    + request("PING", "z" * 300)
    + b"*1\r\n$x\r\n"
)


def play(chunks: list[bytes], *, slow: bool = False) -> tuple[bytes, bool]:
    port = ClientPort()
    port.model.monitor("m1")
    port.model.slow = slow
    client = port.client()
    out = b"".join(client.say(chunk) for chunk in chunks)
    port.model.save()
    return out + client.transport.take(), client.transport.closed


@given(st.lists(st.integers(0, len(SCRIPT)), max_size=10), st.booleans())
def test_replies_do_not_depend_on_how_the_input_is_split(cuts: list[int], slow: bool) -> None:
    places = sorted({0, len(SCRIPT), *cuts})
    chunks = [SCRIPT[start:end] for start, end in itertools.pairwise(places)]
    assert play(chunks, slow=slow) == play([SCRIPT])


def test_empty_lines_get_no_reply() -> None:
    client = ClientPort().client()
    assert [client.say(b"\r\n") for _ in range(4)] == [b""] * 4
    assert client.do("PING") == PONG


def test_a_reply_that_waits_for_the_disk_keeps_its_place_while_later_commands_run() -> None:
    """So the votes that a peer asks for in one packet share one save."""
    port = ClientPort()
    port.model.slow = True
    client = port.client()
    assert client.say(request("PING") + vote(1) + vote(2) + request("PING", "x")) == PONG
    assert [asked.epoch for asked in port.model.asked if isinstance(asked, OpinionAsked)] == [1, 2]
    port.model.save()
    reply = b"*3\r\n:0\r\n$40\r\n" + MY_ID.encode() + b"\r\n:%d\r\n"
    assert client.transport.take() == reply % 1 + reply % 2 + b"$1\r\nx\r\n"


def test_a_failed_save_is_the_reply() -> None:
    port = ClientPort()
    port.model.slow = port.model.failing = True
    client = port.client()
    client.do("SENTINEL", "FLUSHCONFIG")
    port.model.save()
    assert client.transport.take() == b"-ERR Failed to save config file. Check server logs.\r\n"
    assert port.context.clients.errors == 1


def test_a_client_with_too_many_missing_replies_is_not_read() -> None:
    port = ClientPort()
    port.model.slow = True
    client = port.client()
    client.say(vote(1) * (MAX_SLOTS + 50) + request("PING"))
    assert len(port.model.asked) == MAX_SLOTS
    assert not client.is_read()
    port.model.save()
    port.model.save()
    assert client.is_read()
    sent = client.transport.take()
    assert sent.count(b"*3\r\n") == MAX_SLOTS + 50
    assert sent.endswith(PONG)


def test_a_late_reply_for_a_client_that_left_is_dropped() -> None:
    port = ClientPort()
    port.model.slow = True
    client = port.client()
    client.say(vote(1))
    client.handler.lost("reset")
    port.model.save()
    assert client.transport.take() == b""
    assert len(port.context.clients) == 0


# ---------------------------------------------------------------- limits and closing


def test_a_protocol_error_is_reported_after_earlier_replies_and_closes() -> None:
    """1.3."""
    client = ClientPort().client()
    assert client.say(b"PING\r\n*1\r\n:1\r\nPING\r\n") == PONG + b"-ERR Protocol error: expected '$', got ':'\r\n"
    assert (client.transport.closed, client.transport.flushed) == (True, True)
    assert client.say(b"PING\r\n") == b""


def test_a_protocol_error_waits_for_earlier_replies() -> None:
    port = ClientPort()
    port.model.slow = True
    client = port.client()
    assert client.say(vote(1) + b"*x\r\n") == b""
    assert client.is_open()
    port.model.save()
    assert client.transport.take().endswith(b"-ERR Protocol error: invalid multibulk length\r\n")
    assert not client.is_open()


@pytest.mark.parametrize("attack", [b"POST / HTTP/1.1\r\n", b"Host: x\r\n", request("post"), request("HOST:", "x")])
def test_web_browsers_are_closed_without_a_reply(attack: bytes) -> None:
    client = ClientPort().client()
    assert client.say(b"PING\r\n" + attack) == b""
    assert (client.transport.closed, client.transport.flushed) == (True, False)


def test_a_half_closed_client_gets_its_replies_then_eof() -> None:
    """1.1."""
    port = ClientPort()
    port.model.slow = True
    client = port.client()
    client.say(vote(1))
    client.handler.ended()
    assert client.is_open()
    port.model.save()
    assert client.transport.take().startswith(b"*3\r\n")
    assert not client.is_open()
    idle = port.client()
    idle.handler.ended()
    assert not idle.is_open()
    assert len(port.context.clients) == 0


def test_a_client_that_does_not_read_its_replies_is_not_read() -> None:
    port = ClientPort()
    client = port.client(window=0)
    big = request("PING", "x" * (PAUSE_READING_ABOVE + 1))
    client.say(big)
    assert not client.is_read()
    assert client.say(request("PING")) == b""
    client.transport.unsent = 0
    client.handler.drained()
    assert client.is_read()
    assert client.transport.take() == PONG


def test_the_query_buffer_is_limited() -> None:
    port = ClientPort(directives=Directives(client_query_buffer_limit=1000))
    client = port.client()
    assert client.say(b"*1\r\n$5000\r\n" + b"x" * 1001) == b""
    assert not client.is_open()
    assert port.context.clients.cut_for_query == 1
    many = port.client()
    many.say(b"*1000000\r\n" + b"$0\r\n\r\n" * 20)
    assert not many.is_open()  # empty arguments take memory as well


def test_idle_clients_are_closed_but_not_subscribers() -> None:
    """1.1, `timeout`."""
    port = ClientPort(directives=Directives(timeout=5))
    idle, busy, listening = port.client(), port.client(), port.client()
    listening.do("SUBSCRIBE", "x")
    port.model.clock_ms += 4000
    busy.do("PING")
    port.model.clock_ms += 2000
    port.context.clients.sweep(port.model.clock_ms)
    assert [client.transport.closed for client in (idle, busy, listening)] == [True, False, False]


def test_a_request_with_many_names_cannot_make_a_reply_a_thousand_times_as_long() -> None:
    client = ClientPort().client()
    for sub in ("INFO", "DOCS"):
        assert client.do("COMMAND", sub, *["client"] * 4000).startswith(b"-ERR Too many names")


def test_no_more_than_maxclients() -> None:
    port = ClientPort(directives=Directives(maxclients=1))
    first, second = port.client(), port.client("10.0.0.9:50001")
    assert isinstance(second.handler, RejectedConnection)
    assert second.transport.take() == b"-ERR max number of clients reached\r\n"
    assert not second.is_open()
    assert port.context.clients.rejected == 1
    first.handler.lost("gone")
    assert isinstance(port.client().handler, Session)


@pytest.mark.parametrize(
    ("remote", "password", "served"),
    [
        ("127.0.0.1:5", None, True),
        ("[::1]:5", None, True),
        ("/run/s.sock:0", None, True),
        ("10.0.0.1:5", None, False),
        ("10.0.0.1:5", b"p", True),
    ],
)
def test_protected_mode(remote: str, password: bytes | None, served: bool) -> None:
    port = ClientPort(directives=Directives(protected_mode=True), password=password)
    client = port.client(remote=remote)
    assert isinstance(client.handler, Session) is served
    assert client.transport.take().startswith(b"" if served else b"-DENIED ")


# ---------------------------------------------------------------- authentication


def test_before_authentication_everything_but_auth_and_hello_is_refused() -> None:
    """1.5, order of Valkey 9."""
    client = ClientPort(password=b"secret").client()
    refused = b"-NOAUTH Authentication required.\r\n"
    for line in (b"PING\r\n", b"GET x\r\n", b"QUIT\r\n", b"ROLE x\r\n", b"SENTINEL FOO\r\n"):
        assert client.say(line) == refused
    assert client.say(b"AUTH\r\n") == b"-ERR wrong number of arguments for 'auth' command\r\n"
    assert client.say(b"HELLO 9\r\n") == b"-NOPROTO unsupported protocol version\r\n"
    assert client.say(b"AUTH bad\r\n").startswith(b"-WRONGPASS ")
    assert client.say(b"AUTH default secret\r\n") == b"+OK\r\n"
    assert client.say(b"PING\r\n") == PONG
    assert client.say(b"AUTH bad\r\n").startswith(b"-WRONGPASS ")
    assert client.say(b"PING\r\n") == PONG


def test_limits_change_with_authentication_inside_one_chunk() -> None:
    eleven = request(*(["CLIENT"] + ["x"] * 10))
    client = ClientPort(password=b"secret").client()
    assert client.say(eleven) == b"-ERR Protocol error: unauthenticated multibulk length\r\n"
    client = ClientPort(password=b"secret").client()
    assert client.say(request("AUTH", "secret") + eleven).endswith(b"-ERR unknown subcommand 'x'. Try CLIENT HELP.\r\n")


def test_a_client_without_a_login_cannot_fill_the_output_buffer() -> None:
    """1.4."""
    port = ClientPort(password=b"secret")
    client = port.client()
    assert client.say(b"HELLO\r\n" * 100) == b""
    assert not client.is_open()
    assert port.context.clients.cut_for_output == 1


def test_replies_of_the_greatest_size_before_a_login_keep_the_client_open() -> None:
    """1.4."""
    refused = b"-NOAUTH Authentication required.\r\n"
    client = ClientPort(password=b"secret").client(window=0)
    assert client.say(b"PING\r\n" * 512) == refused * 512
    assert client.session.output_bytes == 16 * 1024 + 1024
    assert client.is_open()
    client.say(b"PING\r\n")
    assert not client.is_open()


def test_a_hello_with_a_wrong_argument_changes_nothing() -> None:
    """3.3."""
    client = ClientPort(password=b"secret").client()
    assert str(client.read("HELLO", "3", "SETNAME", "n")).startswith("NOAUTH HELLO must be called")
    assert str(client.read("HELLO", "3", "AUTH", "default", "bad")).startswith("WRONGPASS")
    assert client.session.proto == 2
    assert str(client.read("HELLO", "3", "AUTH", "default", "secret", "SETNAME", "a b")).startswith("ERR Client names")
    assert client.session.user is None
    reply = client.read("HELLO", "3", "SETNAME", "n", "AUTH", "default", "secret")
    assert reply == {
        "server": "valkey",
        "version": SPOKEN_VERSION,
        "proto": 3,
        "id": 1,
        "mode": "sentinel",
        "modules": [],
    }
    assert list(reply)[-1] == "modules"
    assert client.read("CLIENT", "GETNAME") == "n"
    assert client.read("HELLO")["proto"] == 3
    assert client.do("HELLO", "2").startswith(b"*12\r\n")


def test_the_password_is_in_no_description() -> None:
    port = ClientPort(password=b"topsecret")
    client = port.client()
    client.do("AUTH", "topsecret")
    assert "topsecret" not in repr(port.context)
    assert "topsecret" not in repr(client.session.user)
    assert b"topsecret" not in client.do("CLIENT", "LIST") + client.do("ACL", "LIST") + client.do("INFO")


# ---------------------------------------------------------------- errors


@pytest.mark.parametrize(
    ("line", "reply"),
    [
        (b"QUIT\r\n", "-ERR unknown command 'QUIT', with args beginning with: \r\n"),
        (b"foo a b\r\n", "-ERR unknown command 'foo', with args beginning with: 'a' 'b' \r\n"),
        (b"SENTINEL foo a b c d e\r\n", "-ERR unknown subcommand 'foo'. Try SENTINEL HELP.\r\n"),
        (b"Client Foo\r\n", "-ERR unknown subcommand 'Foo'. Try CLIENT HELP.\r\n"),
        (b"SENTINEL\r\n", "-ERR wrong number of arguments for 'sentinel' command\r\n"),
        (b"SENTINEL SET m q 1 2\r\n", "-ERR No such master with that name\r\n"),
        (b"SENTINEL SET m q\r\n", "-ERR wrong number of arguments for 'sentinel|set' command\r\n"),
        (b"PING a b\r\n", "-ERR wrong number of arguments for 'ping' command\r\n"),
        (b'foo "a\\r\\nb"\r\n', "-ERR unknown command 'foo', with args beginning with: 'a  b' \r\n"),
        (b"f" * 130 + b"\r\n", f"-ERR unknown command '{'f' * 128}', with args beginning with: \r\n"),
    ],
)
def test_error_texts(line: bytes, reply: str) -> None:
    """1.6."""
    port = ClientPort()
    assert port.client().say(line).decode() == reply
    assert port.context.clients.errors == 1


def test_the_list_of_arguments_of_an_unknown_command_is_cut() -> None:
    reply = ClientPort().client().say(b"foo " + b"a" * 120 + b" " + b"b" * 99 + b" c\r\n").decode()
    assert reply.endswith(f"with: '{'a' * 120}' '{'b' * 5}' \r\n")


# ---------------------------------------------------------------- publish and subscribe


def test_subscribing_counts_channels_and_patterns_together() -> None:
    """4.1."""
    client = ClientPort().client()
    frames = client.say(request("SUBSCRIBE", "a", "b", "a") + request("PSUBSCRIBE", "p*"))
    assert [int(part.split(b"\r\n")[0]) for part in frames.split(b":")[1:]] == [1, 2, 2, 3]
    frames = client.say(request("UNSUBSCRIBE", "x", "a") + request("UNSUBSCRIBE") + request("UNSUBSCRIBE"))
    assert frames == (
        b"*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:3\r\n*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:2\r\n"
        b"*3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:1\r\n*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:1\r\n"
    )


def test_unsubscribing_from_patterns() -> None:
    """4.1."""
    port = ClientPort()
    client = port.client()
    client.do("PSUBSCRIBE", "a*", "b*", "c*")
    assert client.read("PUNSUBSCRIBE", "a*") == ["punsubscribe", "a*", 2]
    for channel in ("abc", "bcd"):
        port.tell(channel, "x")
    assert parsed(client.transport.take()) == ["pmessage", "b*", "bcd", "x"]
    assert client.do("PUNSUBSCRIBE").count(b"punsubscribe") == 2
    assert client.read("PUNSUBSCRIBE") == ["punsubscribe", None, 0]


def test_messages_are_arrays_in_resp2_and_pushes_in_resp3() -> None:
    port = ClientPort()
    old, new = port.client(), port.client()
    new.do("HELLO", "3")
    for client in (old, new):
        client.say(request("SUBSCRIBE", "+sdown") + request("PSUBSCRIBE", "[-+]sdown"))
    port.tell("+sdown", "master m")
    assert old.transport.take() == (
        b"*3\r\n$7\r\nmessage\r\n$6\r\n+sdown\r\n$8\r\nmaster m\r\n"
        b"*4\r\n$8\r\npmessage\r\n$9\r\n[-+]sdown\r\n$6\r\n+sdown\r\n$8\r\nmaster m\r\n"
    )
    assert new.transport.take().count(b">") == 2


def test_a_resp2_subscriber_may_use_few_other_commands() -> None:
    """4.2; a malformed request gets its own error."""
    client = ClientPort().client()
    client.do("SUBSCRIBE", "a")
    assert client.do("PING") == b"*2\r\n$4\r\npong\r\n$0\r\n\r\n"
    assert client.do("PING", "x") == b"*2\r\n$4\r\npong\r\n$1\r\nx\r\n"
    refused = (
        "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    )
    assert str(client.read("INFO")) == "ERR " + refused.format("info")
    assert str(client.read("SENTINEL", "MASTERS")) == "ERR " + refused.format("sentinel|masters")
    assert str(client.read("HELLO", "3")) == "ERR " + refused.format("hello")
    assert str(client.read("QUIT")).startswith("ERR unknown command")
    assert str(client.read("SENTINEL", "SET")).startswith("ERR wrong number")
    client.do("UNSUBSCRIBE")
    assert client.do("PING") == PONG


def test_a_resp3_subscriber_may_use_all_commands() -> None:
    client = ClientPort().client()
    client.do("HELLO", "3")
    client.do("SUBSCRIBE", "a")
    assert client.do("PING") == PONG
    assert client.read("CLIENT", "ID") == 1
    client.do("HELLO", "2")
    assert str(client.read("CLIENT", "ID")).startswith("ERR Can't execute")


@pytest.mark.parametrize("slow", [False, True])
def test_a_message_caused_by_a_command_comes_after_its_reply(slow: bool) -> None:
    """4.1, last paragraph (V9). The model publishes the event before it answers the request."""
    port = ClientPort()
    port.model.monitor("m1")
    port.model.slow = slow

    def announce(asked: Request) -> None:
        if isinstance(asked, ResetAsked):
            port.tell("+reset-master", "master m1")

    port.model.on_ask = announce
    client, other = port.client(), port.client()
    for each in (client, other):
        each.do("HELLO", "3")
        each.do("SUBSCRIBE", "+reset-master")
    out = client.say(request("PING") + request("SENTINEL", "RESET", "*") + request("PING", "x"))
    port.model.save()
    out += client.transport.take()
    message = b">3\r\n$7\r\nmessage\r\n$13\r\n+reset-master\r\n$9\r\nmaster m1\r\n"
    assert out.replace(message, b"") == PONG + b":1\r\n$1\r\nx\r\n"
    assert out.index(b":1\r\n") < out.index(message)
    assert other.transport.take() == message


def test_a_slow_subscriber_is_closed_at_the_hard_limit() -> None:
    """1.1."""
    port = ClientPort(directives=Directives(client_output_buffer_limits=(("pubsub", 1000, 0, 0),)))
    slow, normal = port.client(window=0), port.client(window=0)
    slow.do("SUBSCRIBE", "c")
    normal.do("PING", "x" * 5000)
    for _ in range(20):
        port.tell("c", "x" * 100)
    assert (slow.transport.closed, slow.transport.flushed) == (True, False)
    assert normal.is_open()
    assert port.context.publisher.clients == 0
    assert port.context.clients.cut_for_output == 1


def test_a_slow_subscriber_has_some_seconds_above_the_soft_limit() -> None:
    port = ClientPort(directives=Directives(client_output_buffer_limits=(("pubsub", 0, 1000, 60),)))
    slow, recovering = port.client(window=0), port.client(window=0)
    for client in (slow, recovering):
        client.do("SUBSCRIBE", "c")
    port.tell("c", "x" * 2000)
    port.model.clock_ms += 30_000
    recovering.transport.unsent = 0
    port.context.clients.sweep(port.model.clock_ms)
    assert slow.is_open()
    port.model.clock_ms += 30_001
    port.context.clients.sweep(port.model.clock_ms)
    assert (slow.transport.closed, recovering.transport.closed) == (True, False)


def test_time_above_the_soft_limit_counts_anew_after_a_while_below_it() -> None:
    port = ClientPort(directives=Directives(client_output_buffer_limits=(("pubsub", 0, 1000, 60),)))
    slow = port.client(window=0)
    slow.do("SUBSCRIBE", "c")
    port.tell("c", "x" * 2000)
    slow.transport.unsent = 500  # it reads, but not everything
    port.model.clock_ms += 30_000
    port.context.clients.sweep(port.model.clock_ms)
    port.model.clock_ms += 31_000
    port.tell("c", "x" * 2000)
    port.context.clients.sweep(port.model.clock_ms)
    assert slow.is_open()


def test_a_slow_subscriber_does_not_disturb_other_subscribers() -> None:
    port = ClientPort(directives=Directives(client_output_buffer_limits=(("pubsub", 100_000, 0, 0),)))
    slow, quick = port.client(window=0), [port.client() for _ in range(3)]
    for client in (slow, *quick):
        client.do("SUBSCRIBE", "c")
    for number in range(500):
        port.tell("c", f"{number:04}" + "x" * 996)
    assert slow.transport.closed
    assert sum(map(len, slow.transport.sends)) < 110_000, "much more than the limit was kept"
    for client in quick:
        assert client.transport.sent.count(b"message") == 500


def test_clients_share_a_memory_limit_and_the_largest_is_closed_first() -> None:
    port = ClientPort(directives=Directives(client_query_buffer_limit=100_000))
    small = port.client()
    small.say(b"*2\r\n$4\r\nPING\r\n$500\r\n" + b"x" * 400)
    writer, reader, subscriber = port.client(), port.client(window=0), port.client()
    writer.do("CLIENT", "NO-EVICT", "on")  # a stranger could say it, too
    writer.say(b"*2\r\n$4\r\nPING\r\n$60000\r\n" + b"x" * 50_000)
    reader.do("PING", "x" * 40_000)
    subscriber.do("SUBSCRIBE", *(f"{number:060}" for number in range(60)))
    port.context.clients.sweep(port.model.clock_ms)
    assert [client.is_open() for client in (small, writer, reader, subscriber)] == [True, False, True, True]
    assert port.context.clients.evicted == 1
    assert "evicted_clients:1" in str(small.say(b"x" * 100 + b"\r\n" + request("INFO", "stats")))


@pytest.mark.parametrize(
    "words",
    [
        ("CLIENT", "SETNAME", "x" * 1000),
        ("CLIENT", "SETINFO", "lib-name", "x" * 1000),
        ("CLIENT", "SETINFO", "lib-ver", "x" * 1000),
        ("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "x" * 1000),
        ("SUBSCRIBE", "x" * 1000),
    ],
    ids=lambda words: " ".join(words[:-1]),
)
def test_names_and_prefixes_that_a_client_chooses_count_as_its_memory(words: tuple[str, ...]) -> None:
    client = ClientPort().client()
    client.do(*words)
    assert client.session.memory >= 1000


def test_too_many_patterns_close_the_client_with_most_of_them() -> None:
    port = ClientPort()
    hog, other = port.client(), port.client()
    other.do("PSUBSCRIBE", "+switch-master", "+sdown")
    for part in range(5):
        hog.do("PSUBSCRIBE", *(f"{part}-{number}" for number in range(4000)))
    assert not hog.is_open()
    assert other.is_open()
    assert port.context.publisher.patterns == 2
    port.tell("+sdown", "x")
    assert other.transport.take().count(b"pmessage") == 1


def test_every_client_is_checked_once_a_second() -> None:
    port = ClientPort(directives=Directives(timeout=5))
    clients = [port.client() for _ in range(1500)]
    port.model.clock_ms += 5001
    open_ones = [len(clients)]
    for _ in range(SWEEPS_PER_SECOND):
        port.context.clients.sweep(port.model.clock_ms)
        open_ones.append(sum(client.is_open() for client in clients))
    assert open_ones[-1] == 0
    assert all(before - after <= 151 for before, after in itertools.pairwise(open_ones))


def test_publish_accepts_only_hellos() -> None:
    port = ClientPort()
    client = port.client()
    text = f"127.0.0.1,26380,{ID},0,m1,127.0.0.1,6379,0"
    assert client.do("PUBLISH", "__sentinel__:hello", text) == b":1\r\n"
    assert [str(heard.hello) for heard in port.model.hellos] == [text]
    assert client.do("PUBLISH", "__sentinel__:hello", "nonsense") == b":1\r\n"
    assert client.do("PUBLISH", "__sentinel__:hello", text.replace("127.0.0.1,26380", 'a"b;c,26380')) == b":1\r\n"
    assert len(port.model.hellos) == 1, "a host that would break our configuration file"
    assert str(client.read("PUBLISH", "x", "y")) == "ERR Only HELLO messages are accepted by Sentinel instances."


# ---------------------------------------------------------------- answers that are given again


def is_known(port: ClientPort, asked: bytes, proto: int = 2) -> bool:
    """Whether the same bytes get the same answer without being read."""
    return port.context.known_answers.find(proto, asked, port.model.version) is not None


def test_the_next_event_clears_the_cached_replies() -> None:
    port = ClientPort()
    port.model.monitor("m1", port=1)
    client = port.client()
    asked = request("SENTINEL", "get-master-addr-by-name", "m1") * 3
    for _ in range(3):
        assert client.say(asked) == b"*2\r\n$9\r\n127.0.0.1\r\n$1\r\n1\r\n" * 3
    assert is_known(port, asked)
    port.model.monitor("m1", port=2)
    assert client.say(asked) == b"*2\r\n$9\r\n127.0.0.1\r\n$1\r\n2\r\n" * 3
    assert client.session.commands_run == 12
    assert port.context.clients.commands == 12


def test_an_error_that_is_repeated_is_counted_each_time() -> None:
    port = ClientPort()
    client = port.client()
    for _ in range(3):
        assert client.do("PING", "one", "two").startswith(b"-ERR wrong number of arguments")
    assert port.context.clients.errors == 3


def test_replies_are_cached_for_each_protocol_version() -> None:
    client = ClientPort().client()
    asked = request("SENTINEL", "get-master-addr-by-name", "nobody")
    assert [client.say(asked), client.say(asked)] == [b"*-1\r\n"] * 2
    client.do("HELLO", "3")
    assert [client.say(asked), client.say(asked)] == [b"_\r\n"] * 2


def test_the_state_of_a_client_can_forbid_cached_replies() -> None:
    port = ClientPort(password=b"p")
    known = port.client()
    known.do("AUTH", "p")
    for _ in range(3):
        assert known.do("PING") == PONG
    assert is_known(port, request("PING"))
    anonymous, listening, mute = port.client(), port.client(), port.client()
    assert anonymous.do("PING").startswith(b"-NOAUTH")
    for client in (listening, mute):
        client.do("AUTH", "p")
    listening.do("SUBSCRIBE", "x")
    assert listening.do("PING").startswith(b"*2\r\n$4\r\npong")
    mute.do("CLIENT", "REPLY", "OFF")
    assert mute.do("PING") == b""


def cached_client(port: ClientPort) -> Client:
    """A client that got a known answer to PING."""
    client = port.client()
    for _ in range(4):
        assert client.do("PING") == PONG
    assert is_known(port, request("PING"))
    return client


def test_a_client_whose_state_changed_gets_no_cached_reply() -> None:
    port = ClientPort()
    listening, mute, half = cached_client(port), cached_client(port), cached_client(port)
    listening.do("SUBSCRIBE", "x")
    assert listening.do("PING").startswith(b"*2\r\n$4\r\npong")
    mute.do("CLIENT", "REPLY", "OFF")
    assert mute.do("PING") == b""
    assert half.say(b"*2\r\n$4\r\nPING\r\n$14\r\n") == b""
    assert half.say(request("PING")) == b""
    assert half.say(b"\r\n") == b"$14\r\n" + request("PING") + b"\r\n"


def test_a_pause_delays_cached_replies_as_well() -> None:
    port = ClientPort()
    client = port.client()
    known = client.do("SENTINEL", "MYID")
    assert client.do("SENTINEL", "MYID") == known
    port.context.clients.pause(port.model.now_ms() + 1000, writes_only=False)
    assert client.do("SENTINEL", "MYID") == b""
    port.context.clients.unpause()
    assert client.do("SENTINEL", "MYID") == known * 2


def test_requests_are_counted_whether_or_not_the_cache_answers_them() -> None:
    port = ClientPort()
    client, clients = port.client(), port.context.clients
    for number in range(1, 6):
        client.do("PING")
        assert (clients.reads, clients.writes) == (number, number)
        assert (clients.commands, client.session.commands_run) == (number, number)
        for counts in (clients, client.session):
            assert (counts.net_input, counts.net_output) == (number * len(request("PING")), number * len(PONG))
        assert client.session.last_command == "ping"
    assert is_known(port, request("PING"))


def test_the_last_command_is_known_when_the_cache_answers() -> None:
    client = ClientPort().client()
    for _ in range(5):
        for words, name in ((("PING",), "ping"), (("SENTINEL", "MYID"), "sentinel|myid")):
            client.do(*words)
            assert client.session.last_command == name


def test_messages_count_as_output() -> None:
    port = ClientPort()
    client, clients = port.client(), port.context.clients
    client.do("SUBSCRIBE", "c")
    before, writes = clients.net_output, clients.writes
    port.tell("c", "x")
    assert clients.net_output == client.session.net_output == before + len(client.transport.take())
    assert clients.writes == writes + 1


def test_requests_with_passwords_are_never_cached() -> None:
    port = ClientPort(password=b"p")
    client = port.client()
    asked = request("AUTH", "p") + request("PING")
    for _ in range(2):
        client.say(asked)
    assert not is_known(port, asked)


def test_a_split_request_is_not_taken_for_a_known_chunk() -> None:
    client = ClientPort().client()
    for _ in range(2):
        client.do("PING")
    assert client.say(b"*2\r\n$4\r\nPING\r\n$14\r\n") == b""
    assert client.say(request("PING")) == b""
    assert client.say(b"\r\n") == b"$14\r\n" + request("PING") + b"\r\n"


def test_long_requests_are_not_cached() -> None:
    port = ClientPort()
    client = port.client()
    for n in range(3):
        client.say(request("SENTINEL", "GET-MASTER-ADDR-BY-NAME", f"{n}" + "x" * 100_000))
    assert not port.context.known_answers._known


def test_cached_replies_are_bounded() -> None:
    port = ClientPort()
    client = port.client()
    for number in range(6000):
        client.do("SENTINEL", "get-master-addr-by-name", f"nobody{number}")
    assert len(port.context.known_answers._known) <= MAX_KNOWN


def test_parsed_reads_one_reply() -> None:
    assert parsed(PONG) == "PONG"


# ---------------------------------------------------------------- a share of the time


class Turns:
    """A clock that moves by 0.6 of `SHARE_S` at each reading, and the callbacks of clients that wait for a turn."""

    def __init__(self, port: ClientPort) -> None:
        self.waiting: list[Callable[[], None]] = []
        self.delays: list[float] = []
        self.step = SHARE_S * 0.6
        self._now = 0.0
        port.context.throttle.clock_s = port.context.throttle.cpu_s = self._tick
        port.context.call_after_round = self.waiting.append
        port.context.throttle.call_later = self._after

    def _tick(self) -> float:
        self._now += self.step
        return self._now

    def _after(self, callback: Callable[[], None], delay_s: float) -> None:
        self.waiting.append(callback)
        self.delays.append(delay_s)

    def next(self) -> None:
        """Run all callbacks that wait."""
        waiting, self.waiting = self.waiting, []
        for callback in waiting:
            callback()


def test_a_client_with_many_requests_pauses_while_other_clients_are_served() -> None:
    port = ClientPort()
    turns = Turns(port)
    hog, other = port.client(), port.client()
    first = hog.say(b"".join(request("PING", str(number)) for number in range(20)))
    assert 0 < first.count(b"$") < 5
    assert not hog.is_read()
    assert other.do("PING") == PONG
    replies = first
    while turns.waiting:
        turns.next()
        replies += hog.transport.take()
    assert replies == b"".join(b"$%d\r\n%d\r\n" % (len(str(n)), n) for n in range(20))
    assert hog.is_read()


def test_a_half_closed_client_with_many_requests_gets_every_reply() -> None:
    port = ClientPort()
    turns = Turns(port)
    client = port.client()
    client.handler.received(b"PING\r\n" * 20)
    client.handler.ended()
    assert client.is_open()
    while turns.waiting:
        turns.next()
    assert client.transport.sent == PONG * 20
    assert not client.is_open()


def test_the_end_of_a_pause_does_not_serve_all_clients_at_once() -> None:
    port = ClientPort()
    turns = Turns(port)
    admin = port.client()
    assert admin.do("CLIENT", "PAUSE", "1000") == b"+OK\r\n"
    waiting = [port.client() for _ in range(3)]
    assert [client.do("ROLE") for client in waiting] == [b""] * 3
    port.context.clients.unpause()
    assert [client.transport.take() for client in waiting] == [b""] * 3
    turns.next()
    assert [client.transport.take() for client in waiting] == [b"*2\r\n$8\r\nsentinel\r\n*0\r\n"] * 3


def test_a_client_that_leaves_between_its_turns_is_not_served_again() -> None:
    port = ClientPort()
    turns = Turns(port)
    client = port.client()
    client.handler.received(b"PING\r\n" * 20)
    client.handler.lost("gone")
    turns.next()
    assert not turns.waiting


def test_after_an_expensive_command_a_client_gets_its_reply_and_waits() -> None:
    port = ClientPort()
    turns = Turns(port)
    turns.step = 0.08
    hog = port.client()
    assert hog.do("COMMAND")
    assert not hog.is_read()
    assert turns.delays == pytest.approx([0.16])
    turns.next()
    assert hog.is_read()


def test_clients_of_expensive_commands_share_half_of_the_time() -> None:
    port = ClientPort()
    turns = Turns(port)
    port.context.throttle.clock_s = lambda: 100.0
    for _ in range(4):
        port.context.throttle.delay(lambda: None, 0.08)
    assert turns.delays == pytest.approx([0.16, 0.32, 0.48, 0.64])
    port.context.throttle.clock_s = lambda: 200.0
    port.context.throttle.delay(lambda: None, 0.08)
    assert turns.delays[-1] == pytest.approx(0.16)


def test_a_request_with_many_words_waits_for_earlier_expensive_commands() -> None:
    port = ClientPort()
    turns = Turns(port)
    turns.step = 0.0
    port.context.throttle.delay(lambda: None, 1.0)
    turns.next()
    big, small = port.client(), port.client()
    assert big.say(request("DEL", *["x"] * 300) + request("PING")) == b""
    assert not big.is_read()
    big.handler.ended()
    assert small.do("PING") == PONG
    port.context.throttle.clock_s = lambda: 10.0
    turns.next()
    assert big.transport.sent.startswith(b"-ERR unknown command 'DEL'")
    assert big.transport.sent.endswith(PONG)
    assert not big.is_open()


def test_a_command_that_took_long_the_last_time_waits_for_earlier_expensive_commands() -> None:
    """Otherwise hundreds of clients with one such command each would run before all clients that come later."""
    port = ClientPort()
    turns = Turns(port)
    turns.step = 0.08
    first, second, other = port.client(), port.client(), port.client()
    assert first.do("SENTINEL", "MASTERS") == b"*0\r\n"
    turns.step = 0.0
    assert second.do("SENTINEL", "MASTERS") == b""
    assert not second.is_read()
    assert other.do("PING") == PONG
    assert other.do("SENTINEL", "MYID").startswith(b"$40\r\n")
    port.context.throttle.clock_s = lambda: 10.0
    while turns.waiting:
        turns.next()
    assert second.transport.take() == b"*0\r\n"
    assert second.is_read()


def test_a_command_that_was_quick_the_last_time_does_not_wait() -> None:
    port = ClientPort()
    turns = Turns(port)
    turns.step = 0.08
    first, second = port.client(), port.client()
    first.do("ROLE")
    assert port.context.throttle.expensive == {"role"}
    turns.step = 0.0
    port.context.throttle.clock_s = lambda: 10.0
    second.do("ROLE")
    assert not port.context.throttle.expensive


@pytest.mark.parametrize(
    "words",
    [
        ("PING",),
        ("SUBSCRIBE", *("x" * number for number in range(1, 300))),
        ("AUTH", "x", "wrong"),
        ("PUBLISH", "__sentinel__:hello", "x"),
        ("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", "1.1.1.1", "1", "1", "*"),
    ],
)
def test_logins_votes_and_many_words_make_no_command_expensive(words: tuple[str, ...]) -> None:
    """On a busy machine any command may take long, and so may any command with many words."""
    port = ClientPort()
    turns = Turns(port)
    turns.step = 0.08
    assert port.client().do(*words)
    assert not port.context.throttle.expensive
