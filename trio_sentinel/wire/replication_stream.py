"""A piece of a replication stream -> the writes in it, and commands that replay them.

The piece begins at a fork, so its first writes have no SELECT before them. It also has the sentinels' hellos, other
Pub/Sub messages, PING, REPLCONF and the position marker, which are not client writes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from mmap import mmap
from typing import Final, NamedTuple, TypeAlias

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire import marker

Words: TypeAlias = tuple[bytes, ...]

NO_WRITES: Final = frozenset({b"PING", b"PUBLISH", b"SPUBLISH", b"REPLCONF"})
_MARKER_KEY: Final = marker.KEY.encode()
_MARKER_COMMANDS: Final = frozenset({(b"SET", 3), (b"DEL", 2), (b"UNLINK", 2)})
"""Names and numbers of words. Eviction may use UNLINK."""
_ARRAY: Final = re.compile(rb"\*([1-9][0-9]{0,9})\r\n")
_BULK: Final = re.compile(rb"\$([0-9]{1,12})\r\n")
_KEYS: Final[dict[bytes, slice]] = {
    **dict.fromkeys(b"DEL UNLINK".split(), slice(1, None)),
    **dict.fromkeys(b"MSET MSETNX".split(), slice(1, None, 2)),
    **dict.fromkeys(b"RENAME RENAMENX COPY SMOVE LMOVE RPOPLPUSH".split(), slice(1, 3)),
    **dict.fromkeys(b"BITOP XGROUP".split(), slice(2, 3)),
    **dict.fromkeys(b"FLUSHALL FLUSHDB SWAPDB FUNCTION SCRIPT".split(), slice(0)),
}
"""Which words are keys, where that is not just the first argument."""


class Write(NamedTuple):
    """One write command."""

    database: int | None
    """None before the first SELECT."""
    words: Words

    @property
    def keys(self) -> Words:
        """The keys that it names. For the command of a module, this assumes the first argument."""
        name, words = self.words[0].upper(), self.words
        if name in (b"EVAL", b"EVALSHA") and len(words) > 2 and _is_number(words[2]):  # before Redis 7
            return words[3 : 3 + int(words[2])]
        return words[_KEYS.get(name, slice(1, 2))]


def transactions(stream: bytes | mmap) -> Iterator[list[Write]]:
    """The writes, grouped as they were applied atomically. Raises ProtocolError where the stream is damaged."""
    database: int | None = None
    open_writes: list[Write] | None = None
    for words in _commands(stream):
        name = words[0].upper()
        if name == b"SELECT" and len(words) == 2 and _is_number(words[1]):
            database = int(words[1])
        elif name == b"MULTI":
            open_writes = []
        elif name == b"EXEC":
            if open_writes:
                yield open_writes
            open_writes = None
        elif name not in NO_WRITES and not is_marker_command(words):
            if open_writes is None:
                yield [Write(database, words)]
            else:
                open_writes.append(Write(database, words))


def is_marker_command(words: Words) -> bool:
    """Whether it sets or deletes the position marker, and nothing else."""
    return len(words) > 1 and words[1] == _MARKER_KEY and (words[0].upper(), len(words)) in _MARKER_COMMANDS


def _is_number(word: bytes) -> bool:
    return word.isdigit() and len(word) < 10


def _commands(stream: bytes | mmap) -> Iterator[Words]:
    at = 0
    while at < len(stream):
        if (array := _ARRAY.match(stream, at)) is None:
            raise ProtocolError(f"expected a command at byte {at}")
        at, words = array.end(), []
        for _ in range(int(array[1])):
            bulk = _BULK.match(stream, at)
            end = at if bulk is None else bulk.end() + int(bulk[1])
            if bulk is None or stream[end : end + 2] != b"\r\n":
                raise ProtocolError(f"malformed argument at byte {at}")
            words.append(stream[bulk.end() : end])
            at = end + 2
        yield tuple(words)


def replay(groups: Iterable[list[Write]], first_database: int) -> Iterator[Words]:
    """The commands that repeat these writes. Those without a database go to `first_database`."""
    selected = None
    for writes in groups:
        if len(writes) > 1:
            yield (b"MULTI",)
        for write in writes:
            database = first_database if write.database is None else write.database
            if database != selected:
                selected = database
                yield b"SELECT", b"%d" % database
            yield write.words
        if len(writes) > 1:
            yield (b"EXEC",)


def encoded(words: Words) -> bytes:
    """A command in RESP, as ``redis-cli --pipe`` reads it."""
    return b"*%d\r\n" % len(words) + b"".join([b"$%d\r\n%b\r\n" % (len(word), word) for word in words])


_PLAIN: Final = re.compile(rb"[!#-&(-\[\]-~]+")
_SPECIAL: Final = re.compile(rb"[^ !#-\[\]-~]")
_ESCAPES: Final = {b"\\": b"\\\\", b'"': b'\\"', b"\n": b"\\n", b"\r": b"\\r", b"\t": b"\\t"}


def quoted(word: bytes) -> str:
    """A word in printable ASCII, with the quotes and escapes that ``redis-cli`` reads."""
    if _PLAIN.fullmatch(word):
        return word.decode("ascii")
    return '"' + _SPECIAL.sub(lambda found: _ESCAPES.get(found[0], b"\\x%02x" % found[0][0]), word).decode() + '"'
