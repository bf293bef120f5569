"""Makes the append-only file end with a whole transaction before a server loads it (docs/serve.md).

A server that finds a part of a command truncates its file there, but keeps the MULTI and the commands before it. The
next EXEC completes that half transaction in the file, and the following start applies it.

The files are parsed from their first byte, because a client's value can look like any command. Only what reaches the
end of the file unfinished is removed, which no server could apply. The server itself refuses other damage.

One kind of damage is the server's own. After a short write on a full disk, it truncates the file but keeps its position
in it. Its next write so leaves a hole of zeros between two transactions, and nothing is missing. Those become comments.
"""

from __future__ import annotations

import os
import re
import shutil
import time
from collections.abc import Callable
from functools import cache
from itertools import pairwise
from pathlib import Path
from tempfile import mkstemp
from typing import BinaryIO, Final, NamedTuple

import trio

from trio_sentinel.errors import StartupError
from trio_sentinel.files import is_file, sync
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.aof_commands import Damaged, Truncated, read_command
from trio_sentinel.serve.data_files import log_paths
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.replication_stream import Words

WINDOW_BYTES: Final = 64 * 1024
COMMENT_BYTES: Final = 128
"""It divides a sector, so a power failure leaves whole lines."""


class Scan(NamedTuple):
    """One file of commands."""

    path: Path
    size: int
    whole_bytes: int
    """Where its last whole transaction ends; its size if it has damage that is not just an unfinished end."""
    is_zeroed: bool = False
    """Whether the disk has stored its size, but not its last bytes."""
    half_at: int | None = None
    """Where a transaction begins that is unfinished, although a later process has written after it."""
    holes: tuple[range, ...] = ()
    """Zeros between two whole transactions."""


async def cut_torn_tail(conf: ServerConf, log: Log, *, copies_master: bool) -> None:
    """`copies_master`: the server starts as the replica of a master, whose data replaces its own. Raises
    StartupError."""
    try:
        scans = await trio.to_thread.run_sync(_scan_all, conf, abandon_on_cancel=True)
    except OSError:  # there are none, or the server reports the error
        return
    if (half := next((one for one in scans if one.half_at is not None), None)) is not None:
        # Removing it would be a guess: if an earlier start has applied it, the later writes depend on it.
        text = f"{half.path} has an unfinished transaction at byte {half.half_at}, followed by other writes"
        if not copies_master:
            raise StartupError(
                f"{text}. The server would apply a part of it, or discard those writes, so it starts only as a replica "
                "of another server. If no other server has the data, copy the directory, start the server without "
                "serve, check its data, and run BGREWRITEAOF"
            )
        log(Level.WARNING, f"{text}. The server's data may be wrong until it has copied the master")
    try:
        if half is not None or any(one.is_zeroed or one.holes for one in scans):  # before the evidence is removed
            await trio.to_thread.run_sync(_withdraw_claims, conf)
        for one in (one for one in scans if one.holes):
            log(Level.WARNING, await trio.to_thread.run_sync(fill_holes, one))
        if scans and scans[-1].whole_bytes < scans[-1].size and conf.loads_truncated:
            log(Level.WARNING, await trio.to_thread.run_sync(_cut, conf, scans[-1]))
    except OSError as error:
        raise StartupError(f"Cannot repair the end of {scans[-1].path}: {error.strerror}") from error


def _scan_all(conf: ServerConf) -> list[Scan]:
    """A server that flushes exits after a short write, and Redis 6 always appends. Their holes are the disk's."""
    paths = log_paths(conf) if conf.appendonly else []
    leaves_holes = not (conf.flushes or is_file(conf.aof_file))
    return [scan(path, trio.from_thread.check_cancelled, skips_holes=leaves_holes) for path in paths]


def scan(path: Path, checkpoint: Callable[[], None] = lambda: None, *, skips_holes: bool = False) -> Scan:
    """`checkpoint` may raise to end the work. Raises OSError."""
    with path.open("rb") as file:
        size = file.seek(0, os.SEEK_END)
        transactions, at, is_zeroed, holes = _Transactions(), 0, False, list[range]()
        try:
            while at < size:
                checkpoint()
                base = file.seek(at)
                window = file.read(WINDOW_BYTES)
                while at < base + len(window):
                    found = _plain_commands().match(window, at - base)
                    assert found is not None
                    if found["name"]:
                        words: Words = (found["name"],)
                        at, after = base + found.start("control"), base + found.end()
                    else:
                        at = base + found.end()
                        if skips_holes and transactions.open_at is None and (hole := _hole_at(file, at, size)):
                            holes.append(hole)
                            at = hole.stop
                            break
                        words, after = read_command(file, file.seek(at), size)
                    if holes and transactions.open_at is None and words and words[0].upper() == b"EXEC":
                        return Scan(path, size, size, half_at=transactions.half_at)  # the hole has swallowed a MULTI
                    transactions.apply(words, at, after)
                    at = after
        except Truncated:
            pass
        except Damaged:
            if not (is_zeroed := _ends_in_zeros(file, at, size)):
                return Scan(path, size, size, half_at=transactions.half_at)
    whole_bytes = at if transactions.open_at is None else transactions.open_at
    return Scan(path, size, whole_bytes, is_zeroed, transactions.half_at, tuple(holes))


def _hole_at(file: BinaryIO, at: int, end: int) -> range | None:
    """The zeros that begin at `at`, if a command follows them, and they have room for a comment."""
    stop = file.seek(at)
    chunk = file.read(1)
    while chunk and not (rest := chunk.lstrip(b"\0")):
        stop, chunk = stop + len(chunk), file.read(WINDOW_BYTES)
    if not chunk or not rest.startswith((b"*", b"#")):
        return None
    stop += len(chunk) - len(rest)
    return range(at, stop) if stop - at >= 2 and stop < end else None


class _Transactions:
    """Follows MULTI, EXEC and SELECT like the server, for which a second MULTI changes nothing."""

    def __init__(self) -> None:
        self.open_at: int | None = None
        self._nested_at: int | None = None
        self._body_at = 0
        self._selected: Words = ()
        self._has_reselected = False

    @property
    def half_at(self) -> int | None:
        """A later process shows by its own MULTI, or by its first write, which selects a database even if that is
        selected already. If it selects another one, its writes look like a part of the transaction."""
        return self.open_at if self._nested_at is None and self._has_reselected else self._nested_at

    def apply(self, words: Words, at: int, after: int) -> None:
        name = words[0].upper() if words else b""
        if name == b"EXEC":
            self.open_at = None
        elif name == b"MULTI" and self.open_at is None:
            self.open_at, self._body_at, self._has_reselected = at, after, False
        elif name == b"MULTI":
            self._nested_at = self.open_at
        elif name == b"SELECT":
            self._has_reselected |= words[1:] == self._selected and at > self._body_at
            self._selected = words[1:]


@cache
def _plain_commands() -> re.Pattern[bytes]:
    """Skips commands whose words have under 1000 bytes, up to a SELECT, or including a MULTI or EXEC. It is many times
    as fast as `read_command`, which gets all others, and the last one."""

    def word(digits: bytes) -> bytes:
        longer = range(10) if len(digits) < 3 and digits != b"0" else ()
        choices = [rb"\r\n.{%b}" % digits] if digits else []
        return b"(?:%b)" % b"|".join([*choices, *(b"%d%b" % (one, word(b"%b%d" % (digits, one))) for one in longer)])

    plain = rb"\*[1-9][0-9]*\r\n(?!\$[456]\r\n(?i:MULTI|EXEC|SELECT)\r)(?:\$%b\r\n)+(?=[*#])" % word(b"")
    return re.compile(rb"(?:%b)*(?P<control>\*1\r\n\$[45]\r\n(?P<name>MULTI|EXEC)\r\n)?" % plain, re.DOTALL)


def _ends_in_zeros(file: BinaryIO, at: int, end: int) -> bool:
    """Whether only the beginning of one command is between `at` and zeros that reach the end of the file."""
    kept = b""
    while end > at and not kept:
        start = file.seek(max(at, end - WINDOW_BYTES))
        kept = file.read(end - start).rstrip(b"\0")
        end = start + len(kept)
    try:
        read_command(file, file.seek(at), end)
    except (Truncated, Damaged) as error:
        return isinstance(error, Truncated)
    return False


def _withdraw_claims(conf: ServerConf) -> None:
    """Zeros were never acknowledged if the server flushed, but a failing disk leaves them too."""
    before = control_files.read(conf)
    control_files.save(conf, before, control.damaged(before))


def fill_holes(found: Scan) -> str:
    """Returns what to log. Raises OSError."""
    with found.path.open("r+b") as file:
        for hole in found.holes:
            first = hole.start + 2 + -(hole.start + 2) % COMMENT_BYTES
            edges = [hole.start, *range(first, hole.stop - 1, COMMENT_BYTES), hole.stop]
            file.seek(hole.start)
            file.writelines(b"#".ljust(stop - start - 1) + b"\n" for start, stop in pairwise(edges))
        file.flush()
        os.fsync(file.fileno())
    return (
        f"{found.path} had {sum(map(len, found.holes)):,} bytes of zeros between writes, first at byte "
        f"{found.holes[0].start}, as the server leaves them after a full disk. Replaced them with comments. If the "
        "disk was not full, it may have lost writes there"
    )


def _cut(conf: ServerConf, found: Scan) -> str:
    """Returns what to log. After a crash at any point, the next start repeats it. Raises OSError."""
    with found.path.open("r+b") as file:
        try:
            kept = f"They are kept in {_keep(conf, file, found.whole_bytes)}"
        except OSError as error:  # a full disk may be why the file is torn, and the server would discard them too
            kept = f"Cannot keep a copy of them: {error.strerror}"
        file.truncate(found.whole_bytes)
        os.fsync(file.fileno())
    cause = "zeros, as after a power failure" if found.is_zeroed else "an unfinished write"
    return f"{found.path} ended with {cause}. Removed its last {found.size - found.whole_bytes:,} bytes. {kept}"


def _keep(conf: ServerConf, file: BinaryIO, start: int) -> Path:
    beside = Path(conf.aof_file).absolute()
    prefix = f"{beside.name}.torn-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}-"
    descriptor, name = mkstemp(prefix=prefix, dir=beside.parent)
    try:
        with open(descriptor, "wb") as copy:
            file.seek(start)
            shutil.copyfileobj(file, copy)
        sync(name)
        sync(beside.parent)
    except OSError:
        Path(name).unlink()
        raise
    return Path(name)
