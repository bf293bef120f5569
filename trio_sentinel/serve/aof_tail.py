"""Counts the writes after the last position marker in a multi-part append-only file (docs/serve.md).

The files are searched backwards for the marker, and parsed from there like the server does when it loads them. They are
not mapped into memory, because a read error would then kill this process with SIGBUS.

The sentinels order servers by that count. So it must be equal for all servers at one place in the master's stream, and
grow with each transaction that changes data. A file is no copy of the stream: a server appends what has changed its own
memory. `_Transaction` leaves out the difference, which ``tests/real/test_counts.py`` checks for every command. It
cannot recognise the writes of a replica that is writable or evicts keys itself, so ``doctor`` warns about those.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

import trio

from trio_sentinel.model.values import FileEnd, Position
from trio_sentinel.serve.aof_commands import Damaged, Truncated, read_command
from trio_sentinel.serve.data_files import incremental_paths
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire import marker
from trio_sentinel.wire.replication_stream import Words, encoded, is_marker_command

TIMEOUT_S: Final = 5.0
"""After this much CPU time, the server starts without a count. Waiting for the disk is free, because the server is
about to read the same bytes."""
CHUNK_BYTES: Final = 1024 * 1024
MAX_UNMARKED_BYTES: Final = 1024 * 1024
"""The count after the base file stops here. It is only a lower bound, and most such files never had a marker."""
MAX_CANDIDATES: Final = 8
"""What looks like the last marker may be in an unfinished transaction, or inside a client's value."""
STORED_READS: Final = frozenset({b"PFCOUNT"})
"""Reads that cache their result in the key. The server that answers one appends it to its file, even a replica."""
REMOVALS: Final = frozenset({b"DEL", b"UNLINK", b"HDEL", b"HPEXPIREAT"})
"""A master may store these for more than exists, and a replica drops or shortens them. For example, Valkey follows the
HDEL of a hash's last expired field with an UNLINK."""
LEAST_REMOVAL_BYTES: Final = len(encoded((b"DEL", b"")))
_SET_MARKER: Final = b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n" % (len(marker.KEY), marker.KEY.encode())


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
    with suppress(OSError, Damaged):
        paths, index = paths or incremental_paths(conf), None
        for index, start in islice(_candidates(paths, checkpoint), MAX_CANDIDATES):
            with suppress(Damaged):
                return _count(paths[index:], start, checkpoint)
        if paths and index is None:
            return _count(paths, None, checkpoint)
    return None


def has_only_reads(path: Path, start: int) -> bool:
    """Whether everything after `start` comes from the server's own clients, and so nothing from a master."""
    with suppress(OSError, Damaged):
        names = (words[0].upper() for words, _ in _commands(path, start, lambda: None, may_be_cut=True))
        return all(name in STORED_READS or name in (b"SELECT", b"MULTI", b"EXEC") for name in names)
    return False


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
    """Parse from a marker, which is always written in a transaction, or else from the start. Raises Damaged, also if
    the marker has no EXEC."""
    position: Position | None = None
    total, replicated, in_transaction, start = 0, 0, marker_at is not None, marker_at or 0
    applied, transaction = None if in_transaction else Tail(None, 0, 0), _Transaction()
    for path in paths:
        is_last = path == paths[-1]
        for words, size in _commands(path, start, checkpoint, may_be_cut=is_last):
            name = words[0].upper()
            if name in (b"MULTI", b"EXEC"):
                if in_transaction == (name == b"MULTI"):
                    raise Damaged
                in_transaction = not in_transaction
            elif is_marker_command(words):
                if name == b"SET":  # eviction deletes only the key, and the count goes on
                    position, total, replicated, transaction = marker.parse(words[2]), 0, 0, _Transaction()
            elif name != b"SELECT":
                total += size
                transaction.add(name, size)
            if not in_transaction:
                replicated += transaction.end()
                applied = Tail(position, total, replicated)
                if marker_at is None and total >= MAX_UNMARKED_BYTES:
                    return applied
        if in_transaction and not is_last:
            raise Damaged
        start = 0
    if applied is None:
        raise Damaged
    return None if applied.marker is None and marker_at is not None else applied


class _Transaction:
    """The bytes of a transaction, or of a single command, that are in the file of every server that has applied it.

    `REMOVALS` add nothing to other writes, because no file has only a part of a transaction. Alone they count as the
    shortest one, so that a file which lacks a deletion never ties with one that has it."""

    def __init__(self) -> None:
        self._written = self._least = 0

    def add(self, name: bytes, size: int) -> None:
        if name in REMOVALS:
            self._least = LEAST_REMOVAL_BYTES
        elif name not in STORED_READS:
            self._written += size

    def end(self) -> int:
        count, self._written, self._least = self._written or self._least, 0, 0
        return count


def _commands(
    path: Path, start: int, checkpoint: Callable[[], None], *, may_be_cut: bool
) -> Iterator[tuple[Words, int]]:
    """The first words and the size of each complete command. Raises Damaged."""
    with path.open("rb") as file:
        end = file.seek(0, os.SEEK_END)
        at = check_at = file.seek(start)
        try:
            while at < end:
                if at >= check_at:
                    checkpoint()
                    check_at = at + CHUNK_BYTES
                words, after = read_command(file, at, end)
                if words:
                    yield words, after - at
                at = after
        except Truncated:
            if not may_be_cut:
                raise Damaged from None
