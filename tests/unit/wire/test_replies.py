"""Replies are cut out of a stream whatever its chunks; what is no reply, or too much of one, ends the link."""

from __future__ import annotations

import hiredis
import pytest
from hypothesis import given
from hypothesis import strategies as st

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire.replies import (
    KEPT,
    KEPT_IN_ARRAY,
    MAX_ARRAY,
    MAX_BULK,
    MAX_DEPTH,
    MAX_ELEMENTS,
    MAX_LINE,
    CutString,
    ErrorReply,
    ErrorText,
    Reply,
    ReplyReader,
    as_map,
    client_reader,
)

line = st.binary(max_size=20).filter(lambda text: b"\r" not in text and b"\n" not in text)
scalar: st.SearchStrategy[Reply] = st.one_of(
    st.none(), st.integers(-(2**63), 2**63 - 1), st.binary(max_size=40), line.map(ErrorReply)
)
replies: st.SearchStrategy[Reply] = st.one_of(
    scalar, st.lists(scalar, max_size=5), st.lists(st.lists(scalar, max_size=2), max_size=2)
)


def encoded(reply: Reply) -> bytes:
    if reply is None:
        return b"$-1\r\n"
    if isinstance(reply, int):
        return b":%d\r\n" % reply
    if isinstance(reply, ErrorReply):
        return b"-%b\r\n" % reply.text
    if isinstance(reply, bytes):
        return b"$%d\r\n%b\r\n" % (len(reply), reply)
    return b"*%d\r\n" % len(reply) + b"".join(encoded(item) for item in reply)


@given(st.lists(replies, max_size=6), st.lists(st.integers(1, 30), min_size=1, max_size=10))
def test_replies_come_out_as_they_went_in_however_they_are_chunked(sent: list[Reply], sizes: list[int]) -> None:
    stream = b"".join(encoded(reply) for reply in sent)
    reader, got, at, turn = ReplyReader(), [], 0, 0
    while at < len(stream):
        size = sizes[turn % len(sizes)]
        got += reader.feed(stream[at : at + size])
        at, turn = at + size, turn + 1
    assert got == sent
    assert reader.idle


@given(st.binary(max_size=200), st.integers(1, 50))
def test_garbage_raises_nothing_but_a_protocol_error(data: bytes, size: int) -> None:
    reader = ReplyReader()
    try:
        for at in range(0, len(data), size):
            reader.feed(data[at : at + size])
    except ProtocolError:
        pass


_PARTS = [b"*2\r\n", b"$1\r\nx\r\n", b":5\r\n", b"+s\r\n", b"$-1\r\n", b"*-1\r\n"]


@given(st.lists(st.sampled_from(_PARTS), max_size=8).filter(lambda parts: parts.count(_PARTS[0]) <= MAX_DEPTH))
def test_what_hiredis_reads_is_read_alike(parts: list[bytes]) -> None:
    stream = b"".join(parts)
    judge = hiredis.Reader()
    judge.feed(stream)
    expected = []
    while (reply := judge.gets()) is not False:
        expected.append(reply)
    assert ReplyReader().feed(stream) == expected


def test_a_status_and_an_error_are_told_apart() -> None:
    assert ReplyReader().feed(b"+PONG\r\n-LOADING soon\r\n+\r\n") == [b"PONG", ErrorReply(b"LOADING soon"), b""]


def test_of_a_long_string_only_the_beginning_is_kept() -> None:
    text = bytes(range(256)) * 12_000
    reader = ReplyReader()
    assert reader.feed(b"$%d\r\n" % len(text)) == []
    for at in range(0, len(text), 16384):
        assert reader.feed(text[at : at + 16384]) == []
        assert not reader.idle
        assert len(reader._text or b"") <= KEPT
    cut, ok = reader.feed(b"\r\n+OK\r\n")
    assert isinstance(cut, CutString)
    assert (cut, cut.size, ok) == (text[:KEPT], len(text), b"OK")
    assert reader.idle


def test_a_string_is_kept_whole_where_there_is_room_for_it() -> None:
    text = b"x" * 100_000
    for size in (30_000, 200_000):
        stream, reader, got = encoded(text), ReplyReader(len(text)), list[Reply]()
        for at in range(0, len(stream), size):
            got += reader.feed(stream[at : at + size])
        assert got == [text]
        assert not isinstance(got[0], CutString)


def test_a_long_message_neither_ends_the_link_nor_takes_memory() -> None:
    reader = ReplyReader()
    stream = b"*3\r\n" + encoded(b"message") + encoded(b"hello") + encoded(b"x" * 1_000_000)
    got = [reply for at in range(0, len(stream), 16384) for reply in reader.feed(stream[at : at + 16384])]
    assert got == [[b"message", b"hello", b"x" * KEPT_IN_ARRAY]]


@pytest.mark.parametrize("item", [b"+" + b"x" * 60_000 + b"\r\n", b"-" + b"x" * 60_000 + b"\r\n"])
def test_what_an_unfinished_array_may_take_has_a_limit(item: bytes) -> None:
    reader = ReplyReader()
    reader.feed(b"*%d\r\n" % MAX_ELEMENTS)
    with pytest.raises(ProtocolError):
        for _ in range(MAX_ARRAY // 60_000 + 1):
            reader.feed(item)


def test_nothing_is_read_twice_however_small_the_pieces() -> None:
    """Elements of an unfinished array, and pieces of a long line, are looked at once."""
    reader = ReplyReader()
    reader.feed(b"*64\r\n" + b":1\r\n" * 63)
    before = reader._arrays
    assert before is not None
    first = before[0][0]
    for byte in b"$9999\r\n" + b"x" * 9999 + b"\r":
        assert reader.feed(bytes((byte,))) == []
        assert len(reader._rest) < 8
    assert reader.feed(b"\n") == [first]


def test_an_array_has_at_most_64_elements() -> None:
    assert ReplyReader().feed(b"*64\r\n" + b":1\r\n" * 64) == [[1] * 64]


@pytest.mark.parametrize(
    "data",
    [
        b"HTTP/1.1 400 Bad Request\r\n",
        b"!",
        b"%0\r\n",  # links speak RESP2
        b":12a\r\n",
        b":\r\n",
        b":99999999999999999999\r\n",
        b"$-2\r\n",
        b"$%d\r\n" % (MAX_BULK + 1),
        b"$1\r\nxyz",
        b"*65\r\n",
        b"*-2\r\n",
        b"*1\r\n" * (MAX_DEPTH + 1),
        b"+" + b"x" * MAX_LINE,
        b"\r\n",
    ],
)
def test_broken_rules_are_noticed_at_once(data: bytes) -> None:
    with pytest.raises(ProtocolError):
        ReplyReader().feed(data)


def test_the_limit_of_an_array_counts_only_what_is_kept_of_it() -> None:
    stream = (b"*1\r\n:1\r\n" * 70_000) + b"*2\r\n" + encoded(b"x" * MAX_ARRAY) * 2
    for size in (16384, len(stream)):
        reader = ReplyReader()
        got = [reply for at in range(0, len(stream), size) for reply in reader.feed(stream[at : at + size])]
        assert got[-2:] == [[1], [b"x" * KEPT_IN_ARRAY] * 2]


# ---------------------------------------------------------------- as clients read them

REPLY = (
    b"%4\r\n$4\r\nname\r\n=6\r\ntxt:mm\r\n+list\r\n*3\r\n:1\r\n_\r\n#t\r\n"
    b"$3\r\nset\r\n~1\r\n,1.5\r\n+empty\r\n*0\r\n-ERR no\r\n$-1\r\n"
)
VALUES: list[object] = [{"name": "mm", "list": [1, None, True], "set": [1.5], "empty": []}, ErrorText("ERR no"), None]


@pytest.mark.parametrize("chunk", [1, 2, 7, 1000])
def test_replies_may_come_in_any_pieces(chunk: int) -> None:
    reader, found = client_reader(), []
    for at in range(0, len(REPLY), chunk):
        found += reader.feed(REPLY[at : at + chunk])
    assert found == VALUES


@pytest.mark.parametrize(
    "data",
    [
        b"HTTP/1.1 400 Bad Request\r\n",
        b"x",
        b"\r\n",
        b":one\r\n",
        b"*99999999999\r\n",
        b"*9000000\r\n",
        b"$999999999\r\n",
        b"*1\r\n" * 100,
        b"%1\r\n*1\r\n:1\r\n:1\r\n",  # a list as a name
        b"+" + b"x" * MAX_LINE,
    ],
)
def test_what_is_no_reply_or_too_much_is_refused(data: bytes) -> None:
    with pytest.raises(ProtocolError):
        client_reader().feed(data)


def test_a_map_is_a_flat_list_in_resp2() -> None:
    assert as_map(["a", "1", "b", "2"]) == as_map({"a": "1", "b": "2"}) == {"a": "1", "b": "2"}
    with pytest.raises(ProtocolError):
        as_map(["a"])


@pytest.mark.parametrize("size", [1, 10_000])
@pytest.mark.parametrize("element", [b":1\r\n", b"_\r\n", b"$2\r\nxy\r\n", b"*1\r\n*0\r\n"])
def test_a_client_limits_the_bytes_of_each_reply(element: bytes, size: int) -> None:
    reply = b"*100\r\n" + element * 100

    def read(longest: int) -> list[Reply]:
        reader, stream = client_reader(longest), reply * 3
        return [one for at in range(0, len(stream), size) for one in reader.feed(stream[at : at + size])]

    assert len(read(len(reply))) == 3
    with pytest.raises(ProtocolError):
        read(len(reply) - 1)


def test_a_client_limits_the_values_of_all_arrays_in_a_reply() -> None:
    with pytest.raises(ProtocolError):
        client_reader().feed(b"*3000000\r\n" * 2)


def test_a_client_reads_bulk_errors_big_numbers_and_any_bytes() -> None:
    found = client_reader().feed(b"!3\r\nERR\r\n(" + b"9" * 30 + b"\r\n$1\r\n\xff\r\n%0\r\n")
    assert found == [ErrorText("ERR"), 10**30 - 1, "\udcff", {}]
