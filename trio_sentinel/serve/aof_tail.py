"""Counts the writes after the last position marker in a multi-part append-only file (docs/serve.md).

The files are searched backwards for the marker, and parsed from there like the server does when it loads them. They are
not mapped into memory, because a read error would then kill this process with SIGBUS.

The sentinels order servers by that count. So it must be equal for all servers at one place in the master's stream, and
grow with each transaction that changes data. A file is no copy of the stream: a server appends what has changed its own
memory. `_is_replicated` leaves out the difference. It cannot recognise the writes of a replica that is writable or
evicts keys itself, so ``doctor`` warns about those.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

import trio

from trio_sentinel.model.values import FileEnd, Position
from trio_sentinel.serve.data_files import incremental_paths
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire import marker
from trio_sentinel.wire.replication_stream import Words, is_marker_command

TIMEOUT_S: Final = 5.0
"""After this much CPU time, the server starts without a count. Waiting for the disk is free, because the server is
about to read the same bytes."""
CHUNK_BYTES: Final = 1024 * 1024
MAX_WORD: Final = 256
"""Longer arguments are skipped, and longer lines are damage."""
MAX_UNMARKED_BYTES: Final = 1024 * 1024
"""The count after the base file stops here. It is only a lower bound, and most such files never had a marker."""
MAX_CANDIDATES: Final = 8
"""What looks like the last marker may be in an unfinished transaction, or inside a client's value."""
STORED_READS: Final = frozenset({b"PFCOUNT"})
"""Reads that cache their result in the key. The server that answers one appends it to its file, even a replica."""
_SET_MARKER: Final = b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n" % (len(marker.KEY), marker.KEY.encode())
_CUT_LENGTH: Final = re.compile(rb"[0-9]{0,18}\r?")


class Tail(NamedTuple):
    """The end of an append-only file."""

    marker: Position | None
    """None if a rewrite has moved it into the base file."""
    size: int
    """Of the writes after the marker, or at least that much after the base file, in RESP."""
    replicated: int
    """The part of `size` that the file of every server with this data has."""

    @property
    def end(self) -> FileEnd:
        """As a note, which claims nothing more."""
        return FileEnd(self.marker, self.size, replicated_bytes=self.replicated)


class _Damaged(Exception):
    """These bytes are not what a server writes."""


class _Truncated(Exception):
    """The file ends inside a command."""


async def read_tail_in_time(conf: ServerConf, paths: Sequence[Path] = ()) -> Tail | None:
    """`read_tail` in a thread, within `TIMEOUT_S`."""
    return await trio.to_thread.run_sync(_read_tail_in_time, conf, paths, abandon_on_cancel=True)


def _read_tail_in_time(conf: ServerConf, paths: Sequence[Path]) -> Tail | None:
    deadline = time.thread_time() + TIMEOUT_S

    def checkpoint() -> None:
        trio.from_thread.check_cancelled()
        if time.thread_time() >= deadline:
            raise TimeoutError  # an OSError, so `read_tail` returns None

    return read_tail(conf, checkpoint, paths)


def read_tail(
    conf: ServerConf, checkpoint: Callable[[], None] = lambda: None, paths: Sequence[Path] = ()
) -> Tail | None:
    """None on any doubt. `checkpoint` may raise to end the work. `paths` replace the incremental files."""
    with suppress(OSError, _Damaged):
        paths, index = paths or incremental_paths(conf), None
        for index, start in islice(_candidates(paths, checkpoint), MAX_CANDIDATES):
            with suppress(_Damaged):
                return _count(paths[index:], start, checkpoint)
        if paths and index is None:
            return _count(paths, None, checkpoint)
    return None


def _candidates(paths: Sequence[Path], checkpoint: Callable[[], None]) -> Iterator[tuple[int, int]]:
    """The file and the offset of everything that looks like a SET of the marker, last first."""
    overlap = len(_SET_MARKER) - 1
    for index, path in reversed(list(enumerate(paths))):
        with path.open("rb") as file:
            for start in reversed(range(0, file.seek(0, os.SEEK_END), CHUNK_BYTES)):
                checkpoint()
                file.seek(start)
                chunk = file.read(CHUNK_BYTES + overlap)
                at = len(chunk)
                while (at := chunk.rfind(_SET_MARKER, 0, at + overlap)) >= 0:
                    yield index, start + at


def _count(paths: Sequence[Path], marker_at: int | None, checkpoint: Callable[[], None]) -> Tail | None:
    """Parse from a marker, which is always written in a transaction, or else from the start. Raises _Damaged, also if
    the marker has no EXEC."""
    position: Position | None = None
    total, replicated, in_transaction, start = 0, 0, marker_at is not None, marker_at or 0
    applied = None if in_transaction else Tail(None, 0, 0)
    for path in paths:
        is_last = path == paths[-1]
        for words, size in _commands(path, start, checkpoint, may_be_cut=is_last):
            name = words[0].upper()
            if name in (b"MULTI", b"EXEC"):
                if in_transaction == (name == b"MULTI"):
                    raise _Damaged
                in_transaction = not in_transaction
            elif is_marker_command(words):
                if name == b"SET":  # eviction deletes only the key, and the count goes on
                    position, total, replicated = marker.parse(words[2]), 0, 0
            elif name != b"SELECT":
                total += size
                replicated += size * _is_replicated(name)
            if not in_transaction:
                applied = Tail(position, total, replicated)
                if marker_at is None and total >= MAX_UNMARKED_BYTES:
                    return applied
        if in_transaction and not is_last:
            raise _Damaged
        start = 0
    if applied is None:
        raise _Damaged
    return None if applied.marker is None and marker_at is not None else applied


def _is_replicated(name: bytes) -> bool:
    """Whether a command in one server's file is also in that of every other server with the same data."""
    return name not in STORED_READS


def _commands(
    path: Path, start: int, checkpoint: Callable[[], None], *, may_be_cut: bool
) -> Iterator[tuple[Words, int]]:
    """The first words and the size of each complete command. Raises _Damaged."""
    with path.open("rb") as file:
        end = file.seek(0, os.SEEK_END)
        at = check_at = file.seek(start)
        try:
            while line := file.readline(MAX_WORD):
                if at >= check_at:
                    checkpoint()
                    check_at = at + CHUNK_BYTES
                if line.startswith(b"#") and (line.endswith(b"\n") or at + len(line) == end):  # an annotation
                    at += len(line)
                    continue
                words, after = _arguments(file, _length(line, b"*"), at + len(line), end)
                yield words, after - at
                at = after
        except _Truncated:
            if not may_be_cut:
                raise _Damaged from None


def _arguments(file: BinaryIO, count: int, at: int, end: int) -> tuple[Words, int]:
    """Up to four words of the command whose arguments begin at `at`, and where it ends. Long words are left empty."""
    words: list[bytes] = []
    for _ in range(count):
        line = file.readline(MAX_WORD)
        length = _length(line, b"$")
        at += len(line) + length + 2
        if at > end:
            raise _Truncated
        if length > MAX_WORD:
            file.seek(at - 2)
            length = 0
        word = file.read(length + 2)
        if word[length:] != b"\r\n":
            raise _Damaged
        if len(words) < 4:
            words.append(word[:length])
    if not words:
        raise _Damaged
    return tuple(words), at


def _length(line: bytes, kind: bytes) -> int:
    digits = line[1:-2]
    if line[:1] == kind and line[-2:] == b"\r\n" and digits.isdigit():
        return int(digits)
    raise _Truncated if not line or (line[:1] == kind and _CUT_LENGTH.fullmatch(line, 1)) else _Damaged
