"""Which commands of a replication stream are writes, and how they are replayed and shown."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable
from io import BytesIO
from itertools import pairwise

import pytest
from hypothesis import given as for_all
from hypothesis import strategies as st

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire.lexer import split_line
from trio_sentinel.wire.marker import KEY
from trio_sentinel.wire.replication_stream import (
    STEP_BYTES,
    WINDOW_BYTES,
    Count,
    Write,
    count,
    encoded,
    quoted,
    replay,
    running_counts,
    writes_in,
)


def stream(text: str) -> bytes:
    """Commands that are separated by commas."""
    return b"".join(encoded(tuple(line.encode().split())) for line in text.split(",") if line)


@pytest.mark.parametrize(
    ("given", "replayed"),
    [
        ("", ""),
        ("PING,SELECT 0,publish __sentinel__:hello x,REPLCONF GETACK *,MULTI,PUBLISH a b,EXEC", ""),
        ("SET a 1,SELECT 0,PUBLISH c x,SELECT 7,SET b 1,SELECT 2,DEL a", "SELECT 7,SET a 1,SET b 1,SELECT 2,DEL a"),
        ("multi,SELECT 1,INCR a,SELECT 2,INCR b,exec", "MULTI,SELECT 1,INCR a,SELECT 2,INCR b,EXEC"),
        ("INCR a,EXEC,INCR b,MULTI,INCR c", "SELECT 7,INCR a,INCR b"),
        (f"MULTI,SELECT 15,DEL {KEY},SET {KEY} x,EXEC,UNLINK {KEY}", ""),
        (f"SELECT 15,MULTI,DEL {KEY},SET {KEY} x,EXEC,DEL {KEY} a,SET a {KEY}", f"SELECT 15,DEL {KEY} a,SET a {KEY}"),
    ],
    ids=["empty", "no writes", "databases", "a transaction", "cut transactions", "a marker", "after a marker"],
)
def test_a_replay_has_the_writes_with_their_databases(given: str, replayed: str) -> None:
    assert b"".join(map(encoded, replay(writes_in(BytesIO(stream(given))), 7))) == stream(replayed)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ("SET a 1,DEL a,unlink b c,HDEL h f,DELEX a,HSET h DEL 1", Count(6, 3)),
        ("MULTI,SELECT 0,DEL a,UNLINK b,EXEC,PING", Count(2, 2)),
        (f"DEL {KEY},UNLINK {KEY},DEL {KEY} a,DEL {KEY}x", Count(2, 2)),
        ("DEL a,MULTI,DEL b,SET c 1", Count(1, 1)),
    ],
    ids=["alone", "in a transaction", "the marker", "a cut transaction"],
)
def test_deletions_are_counted_among_the_writes(given: str, expected: Count) -> None:
    assert count(BytesIO(stream(given))) == expected


SIZES = st.sampled_from([0, 9, 10, 99, 100, 999, 1000]) | st.integers(WINDOW_BYTES - 120, WINDOW_BYTES)
VALUES = SIZES.map(lambda size: (stream("DEL a,PING") * size)[:size])
NAMES = st.sampled_from([b"SET", b"del", b"PUBLISH", b"JSON.SET", b"ZREMRANGEBYSCORE"])


@for_all(st.lists(st.tuples(NAMES, st.just(KEY.encode()) | VALUES, VALUES), max_size=8))
def test_values_of_any_size_may_look_like_commands(commands: list[tuple[bytes, bytes, bytes]]) -> None:
    data = BytesIO(b"".join(map(encoded, commands)))
    writes = [words for words in commands if words[0] != b"PUBLISH" and words[:2] != (b"SET", KEY.encode())]
    assert count(data) == (len(writes), sum(words[0] == b"del" for words in writes))
    assert [write.words for write in writes_in(data)] == writes


def peak_bytes(work: Callable[[], object]) -> int:
    count(BytesIO(stream("PING")))  # compiles the regular expression
    tracemalloc.start()
    try:
        work()
        return tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("shape", ["a transaction", "a value", "a command"])
def test_counting_takes_constant_memory_and_short_steps(shape: str) -> None:
    data = {
        "a transaction": stream("MULTI") + stream("SET key value") * 50_000 + stream("EXEC"),
        "a value": encoded((b"SET", b"key", bytes(5_000_000))),
        "a command": encoded((b"DEL", *[b"key"] * 50_000)),
    }[shape]
    assert peak_bytes(lambda: count(BytesIO(data))) < 1_000_000
    file = BytesIO(data)
    ends = [0, *(file.tell() for _ in running_counts(file))]
    assert shape == "a value" or all(end - start < STEP_BYTES + 2 * WINDOW_BYTES for start, end in pairwise(ends))


def test_a_replay_does_not_hold_a_transaction_in_memory() -> None:
    data = BytesIO(stream("MULTI") + stream("SET key value") * 10_000 + stream("EXEC"))
    assert peak_bytes(lambda: sum(1 for _ in replay(writes_in(data), 0))) < 1_000_000


def test_quoting_takes_memory_in_proportion_to_its_result() -> None:
    value = b"\xff" * 100_000
    assert peak_bytes(lambda: quoted(value)) < 12 * len(value)


def test_a_stream_that_ends_inside_a_command_is_damaged() -> None:
    whole = stream("SET key value")
    for damaged in (*(whole[:end] for end in range(1, len(whole))), b"*0\r\n", b"*1\r\n$-1\r\n", b"*9999999999\r\n"):
        with pytest.raises(ProtocolError):
            list(writes_in(BytesIO(damaged)))


@pytest.mark.parametrize(
    ("command", "keys"),
    [
        ("SET a 1", "a"),
        ("mset a 1 b 2", "a b"),
        ("DEL a b", "a b"),
        ("XGROUP CREATE a g $", "a"),
        ("EVAL script 2 a b c", "a b"),
        ("FLUSHALL ASYNC", ""),
    ],
)
def test_the_keys_of_a_write(command: str, keys: str) -> None:
    assert Write(0, tuple(command.encode().split())).keys == tuple(keys.encode().split())


def test_any_word_is_shown_in_printable_ascii_and_read_back() -> None:
    for word in (b"", b"plain", b"a b", b"it's", bytes(range(1, 256)), *(bytes([one]) for one in range(1, 256))):
        text = quoted(word)
        assert text.isascii() and text.isprintable()
        assert list(split_line(text.encode())) == [word]
    assert quoted(b"\0") == '"\\x00"'  # the lexer of sentinel.conf would end the word there
