"""A piece of a replication stream -> the writes in it, and commands that replay them.

The piece begins at a fork, so its first writes have no SELECT before them. It also has the sentinels' hellos, other
Pub/Sub messages, PING, REPLCONF and the position marker, which are not client writes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import cache, lru_cache
from io import SEEK_CUR, SEEK_END
from itertools import chain, groupby, islice
from typing import BinaryIO, Final, Literal, NamedTuple, TypeAlias

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire import marker

Words: TypeAlias = tuple[bytes, ...]
_Kind: TypeAlias = Literal["write", "deletion", "multi", "exec", "select", "no write"]

_KINDS: Final[dict[bytes, _Kind]] = {
    **dict.fromkeys(b"PING PUBLISH SPUBLISH REPLCONF".split(), "no write"),
    **dict.fromkeys(b"DEL UNLINK HDEL".split(), "deletion"),
    b"MULTI": "multi",
    b"EXEC": "exec",
    b"SELECT": "select",
}
"""Any other command is a write. The deletions of expiry and eviction look exactly like those of a client."""
STEP_BYTES: Final = 256 * 1024
"""Counting this much takes a few milliseconds."""
WINDOW_BYTES: Final = 4096
_MARKER_KEY: Final = marker.KEY.encode()
_MARKER_COMMANDS: Final = frozenset({(b"SET", 3), (b"DEL", 2), (b"UNLINK", 2)})
"""Names and numbers of words. Eviction may use UNLINK."""
_ARRAY: Final = re.compile(rb"\*([1-9][0-9]{0,9})\r\n")
_BULK: Final = re.compile(rb"\$([0-9]{1,12})\r\n")
_ANNOTATION: Final = re.compile(rb"#[!-~]{1,100}\r\n")
_BEGINNING: Final = re.compile(rb"(?:#TS:[0-9]{1,19}\r\n)?\*[1-9][0-9]{0,9}\r\n\$[0-9]{1,2}\r\n[A-Za-z_]")
_MULTI_OR_EXEC: Final = re.compile(rb"\*1\r\n\$(?:5\r\nMULTI|4\r\n(EXEC))\r\n", re.IGNORECASE)
_SELECT: Final = b"*2\r\n$6\r\nSELECT\r\n"
_DATABASE: Final = re.compile(rb"\$[1-9]\r\n([0-9]{1,9})\r\n")
_MAX_HEADER: Final = 16
_MAX_HEAD: Final = 128
_HEAD: Final = re.compile(
    rb"\*[1-9][0-9]{0,9}\r\n(?:\$[0-9]\r\n[A-Za-z]{1,9}\r\n(?:\$%d\r\n%b\r\n)?)?"
    % (len(_MARKER_KEY), re.escape(_MARKER_KEY))
)
"""What decides the kind of a command: its number of words, its name if short, and its key if that is the marker."""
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
    transaction: int = 0
    """Writes with the same number were applied atomically."""

    @property
    def is_deletion(self) -> bool:
        """Whether expiry or eviction may have caused it."""
        return _KINDS.get(self.words[0].upper()) == "deletion"

    @property
    def is_flush(self) -> bool:
        """Whether it erases or replaces data that it does not name: a whole database, or all functions."""
        name = self.words[0].upper()
        if name == b"FUNCTION":
            return b"FLUSH" in map(bytes.upper, self.words[1::2])  # also the policy of FUNCTION RESTORE
        return name in (b"FLUSHALL", b"FLUSHDB", b"SWAPDB")

    @property
    def keys(self) -> Words:
        """The keys that it names. For the command of a module, this assumes the first argument."""
        name, words = self.words[0].upper(), self.words
        if name in (b"EVAL", b"EVALSHA") and len(words) > 2 and _is_number(words[2]):  # before Redis 7
            return words[3 : 3 + int(words[2])]
        return words[_KEYS.get(name, slice(1, 2))]


class Count(NamedTuple):
    """How many writes a stream has, and how many of those are deletions."""

    writes: int = 0
    deletions: int = 0


def running_counts(stream: BinaryIO, start: int = 0) -> Iterator[Count]:
    """Count in constant memory and in short steps. The last count is that of the whole stream, without a transaction
    that does not end. Raises ProtocolError for a damaged word; only `writes_in` notices a missing one."""
    writes = deletions = 0
    before_transaction: Count | None = None
    stream.seek(start)
    while stream.read(1):
        step_end = stream.seek(-1, SEEK_CUR) + STEP_BYTES
        for kind in map(_kind_of_head, chain.from_iterable(_heads(stream, step_end))):
            if kind == "write":
                writes += 1
            elif kind == "deletion":
                writes, deletions = writes + 1, deletions + 1
            elif kind == "multi":
                before_transaction = Count(writes, deletions)
            elif kind == "exec":
                before_transaction = None
        yield Count(writes, deletions) if before_transaction is None else before_transaction


def count(stream: BinaryIO, start: int = 0) -> Count:
    """The last of the `running_counts`, which never decrease."""
    return max(running_counts(stream, start), default=Count())


def writes_in(stream: BinaryIO, start: int = 0) -> Iterator[Write]:
    """The writes that `count` counts, one in memory at a time. Raises ProtocolError for damage."""
    total = count(stream, start).writes
    stream.seek(start)
    database, transaction, is_open = None, 0, False
    while total:
        words = tuple([_word(stream) for _ in range(_number(stream, _ARRAY, "expected a command"))])
        kind = _kind(words, len(words))
        if kind == "select" and len(words) == 2 and _is_number(words[1]):
            database = int(words[1])
        elif kind in ("multi", "exec"):
            is_open = kind == "multi"
        elif kind in ("write", "deletion"):
            total -= 1
            yield Write(database, words, transaction)
        transaction += not is_open


def writes_in_log(log: BinaryIO) -> Iterator[Write]:
    """The writes in the tail of an append-only file, which has annotations, and may end with a part of a command or of
    a transaction, or with zeros. Raises ProtocolError for other damage."""
    size, database, transaction, is_open = log.seek(0, SEEK_END), None, 0, False
    waiting: list[Write] = []
    log.seek(0)
    while words := _command_in_log(log, size):
        kind = _kind(words, len(words))
        if kind == "select" and len(words) == 2 and _is_number(words[1]):
            database = int(words[1])
        elif kind in ("multi", "exec"):
            is_open = kind == "multi"
        elif kind in ("write", "deletion"):
            waiting.append(Write(database, words, transaction))
        if not is_open:
            yield from waiting
            waiting, transaction = [], transaction + 1


def _command_in_log(log: BinaryIO, size: int) -> Words:
    """Empty at the end."""
    while (first := log.read(1)) == b"#":
        log.readline()
    log.seek(-len(first), SEEK_CUR)
    try:
        return tuple([_word(log, most=size) for _ in range(_number(log, _ARRAY, "expected a command"))])
    except ProtocolError:
        if any(chunk.strip(b"\0") for chunk in iter(lambda: log.read(STEP_BYTES), b"")):
            raise
        return ()


def first_command(data: bytes) -> int | None:
    """Where the first command begins in bytes from the middle of a stream. What looks like one inside a value is
    recognised at the end of that value, and the rest of a transaction is skipped, if `data` reaches so far."""
    at = 0
    while found := _BEGINNING.search(data, at):
        if (damaged_at := _damage(data, found.start())) is None:
            return _outside_transaction(data, found.start())
        at = max(damaged_at, found.end())
    return None


def leading_fragment(data: bytes) -> int:
    """How many bytes precede the `first_command`; 0 if `data` begins like a command, so that later damage shows."""
    return 0 if _ARRAY.match(data) else first_command(data) or 0


def _outside_transaction(data: bytes, at: int) -> int:
    """`at`, or the end of the transaction that is open there. A replay of its rest would apply half of it."""
    for found in _MULTI_OR_EXEC.finditer(data, at):
        if _damage(data, found.start()) is None:
            return found.end() if found[1] else at
    return at


def last_select(data: bytes) -> int | None:
    """The database of the last SELECT in such bytes."""
    at = len(data)
    while (at := data.rfind(_SELECT, 0, at)) >= 0:
        if (found := _DATABASE.match(data, at + len(_SELECT))) and _damage(data, at) is None:
            return int(found[1])
    return None


def _damage(data: bytes, at: int) -> int | None:
    """Where `data` stops being commands; None if it only ends."""
    end = len(data.rstrip(b"\0"))
    while at < end:
        if header := _ANNOTATION.match(data, at):
            at = header.end()
            continue
        header = _ARRAY.match(data, at)
        length, at = (int(header[1]), header.end()) if header else (0, at)
        for _ in range(length):
            if (header := _BULK.match(data, at)) is None:
                break
            at = header.end() + int(header[1]) + 2
            if at <= end and data[at - 2 : at] != b"\r\n":
                return header.start()
        if header is None:
            return at if data.find(b"\n", at, end) >= 0 or end - at > _MAX_HEADER else None
    return None


def is_marker_command(words: Words, length: int | None = None) -> bool:
    """Whether it sets or deletes the position marker, and nothing else. With `length`, two words are enough."""
    return words[1:2] == (_MARKER_KEY,) and (words[0].upper(), length or len(words)) in _MARKER_COMMANDS


def _kind(first_words: Words, length: int) -> _Kind:
    return "no write" if is_marker_command(first_words, length) else _KINDS.get(first_words[0].upper(), "write")


@lru_cache(maxsize=256)
def _kind_of_head(head: bytes) -> _Kind:
    length, *first_words = head.split()[::2]
    return _kind(tuple(first_words), int(length[1:])) if first_words else "write"


def _is_number(word: bytes) -> bool:
    return word.isdigit() and len(word) < 10


def _heads(stream: BinaryIO, until: int) -> Iterator[list[bytes]]:
    """The heads of the commands up to about byte `until`, in batches. A regular expression takes most of a window,
    which is several times faster than a loop. The head or word at which it stops is read from the stream."""
    while stream.tell() < until and (window := stream.read(WINDOW_BYTES)):
        found = _short_pieces().findall(window)
        yield [head for head, _ in found if head]
        if rest := found[-1][1]:
            start = stream.seek(-len(rest), SEEK_CUR)
            if rest.startswith(b"*") and (head := _HEAD.match(stream.read(_MAX_HEAD))):
                stream.seek(start + head.end())
                yield [head[0]]
            else:
                stream.seek(start)
                _word(stream, skip=True)


@cache
def _short_pieces() -> re.Pattern[bytes]:
    """Matches a head that cannot be truncated, if there is one, and words below 1,000 bytes; otherwise all the rest."""

    def sized(size: int) -> bytes:
        """What follows the digits of `size`: that many bytes, or one more digit."""
        longer = [b"%d%b" % (digit, sized(10 * size + digit)) for digit in range(10) if size < 100]
        return b"(?:%b)" % b"|".join([rb"\r\n.{%d}" % size, *longer])

    word = rb"\$(?:0\r\n|%b)\r\n" % b"|".join(b"%d%b" % (digit, sized(digit)) for digit in range(1, 10))
    return re.compile(rb"(?=.{%d})(%b)?(?:%b)*|(.+)" % (_MAX_HEAD, _HEAD.pattern, word), re.DOTALL)


def _word(stream: BinaryIO, *, skip: bool = False, most: int | None = None) -> bytes:
    size, word = _number(stream, _BULK, "malformed argument"), b""
    if skip:
        stream.seek(size, SEEK_CUR)
    else:
        word = stream.read(size if most is None else min(size, most))
    if stream.read(2) != b"\r\n":
        raise ProtocolError(f"malformed argument before byte {stream.tell()}")
    return word


def _number(stream: BinaryIO, header: re.Pattern[bytes], problem: str) -> int:
    line = stream.readline(_MAX_HEADER)
    if (found := header.fullmatch(line)) is None:
        raise ProtocolError(f"{problem} at byte {stream.tell() - len(line)}")
    return int(found[1])


def replay(writes: Iterable[Write], first_database: int) -> Iterator[Words]:
    """The commands that repeat these writes. Those without a database go to `first_database`."""
    selected = None
    for _, together in groupby(writes, lambda write: write.transaction):
        first = list(islice(together, 2))
        if len(first) > 1:
            yield (b"MULTI",)
        for write in chain(first, together):
            database = first_database if write.database is None else write.database
            if database != selected:
                selected = database
                yield b"SELECT", b"%d" % database
            yield write.words
        if len(first) > 1:
            yield (b"EXEC",)


def only_once(commands: Iterable[Words], key: bytes) -> Iterator[Words]:
    """A `replay` as one transaction that sets `key` in database 0, and does nothing if that key exists.

    A pipe cannot read replies, so the server decides: SET XX touches only an existing key, and WATCH then cancels the
    transaction. The key is replicated with the writes, so a failover keeps or loses both."""
    select, mark = (b"SELECT", b"0"), (b"SET", key, b"1")
    yield from (select, (b"WATCH", key), (*mark, b"XX"), (b"MULTI",))
    yield mark  # a server that has just refused SET XX refuses this too, and aborts the transaction
    yield from (one for one in commands if one not in ((b"MULTI",), (b"EXEC",)))
    yield from (select, mark, (b"EXEC",))  # a flush may have removed the key


def encoded(words: Words) -> bytes:
    """A command in RESP, as ``redis-cli --pipe`` reads it."""
    return b"*%d\r\n" % len(words) + b"".join([b"$%d\r\n%b\r\n" % (len(word), word) for word in words])


_PLAIN: Final = re.compile(rb"[!#-&(-\[\]-~]+")
_ESCAPES: Final = {byte: chr(byte) if 0x20 <= byte < 0x7F else f"\\x{byte:02x}" for byte in range(256)} | str.maketrans(
    {"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r", "\t": "\\t"}
)


def quoted(word: bytes) -> str:
    """A word in printable ASCII, with the quotes and escapes that ``redis-cli`` reads."""
    if _PLAIN.fullmatch(word):
        return word.decode("ascii")
    return f'"{word.decode("latin-1").translate(_ESCAPES)}"'
