"""Which commands of a replication stream are writes, and how they are replayed and shown."""

from __future__ import annotations

import pytest

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire.lexer import split_line
from trio_sentinel.wire.marker import KEY
from trio_sentinel.wire.replication_stream import Write, encoded, quoted, replay, transactions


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
    assert b"".join(map(encoded, replay(transactions(stream(given)), 7))) == stream(replayed)


def test_a_stream_that_ends_inside_a_command_is_damaged() -> None:
    whole = stream("SET key value")
    for damaged in (*(whole[:end] for end in range(1, len(whole))), b"*0\r\n", b"*1\r\n$-1\r\n", b"*9999999999\r\n"):
        with pytest.raises(ProtocolError):
            list(transactions(damaged))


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
