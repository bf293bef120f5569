"""Records which replication offset belongs to which place in the append-only file, because the file has no offsets.

A salvage begins at the last checkpoint that the master has (``salvage.py``). Checkpoints are not flushed: if the newest
ones are lost, it only begins earlier.
"""

from __future__ import annotations

import os
import re
import zlib
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import msgspec
import trio

from trio_sentinel.serve.data_files import awaits_rewrite, checkpoints_file, log_paths
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import Fields, number

PERIOD_S: Final = 1.0
MAX_FILE_BYTES: Final = 128 * 1024
"""Then the checkpoints are thinned out ..."""
PRECISION: Final = 16
"""... until the gap between two is about this fraction of what was written since."""
CHECKED_BYTES: Final = 64
_KEYS: Final = re.compile(r"keys=([0-9]{1,19})")


class Checkpoint(NamedTuple):
    """The first `size` bytes of `file`, and all files before it, have no write after `offset` of `replid`."""

    file: str
    size: int
    checksum: int
    """Recognises a file that was replaced, or cut and written again."""
    replid: str
    offset: int
    pending: int
    """At most this many bytes after `size` precede `offset` too."""
    is_replicated: bool
    """Whether the server had a working link to its master, or to a replica."""
    keys: int = 0
    is_master: bool = False


def keys_in(info: Fields) -> int:
    """How many keys the server with this INFO has, in all databases."""
    lines = (str(line) for name, line in info.items() if name.startswith("db") and name[2:].isdecimal())
    return sum(int(found[1]) for found in map(_KEYS.match, lines) if found)


def read_checkpoints(conf: ServerConf) -> list[Checkpoint]:
    """Oldest first. Lines that a power failure has damaged are left out."""
    found, decoder = [], msgspec.json.Decoder(Checkpoint)
    with suppress(OSError):
        for line in checkpoints_file(conf).read_bytes().splitlines():
            with suppress(ValueError, msgspec.DecodeError):
                found.append(decoder.decode(line))
    return found


def places_of(checkpoints: Sequence[Checkpoint], paths: Sequence[Path]) -> dict[Checkpoint, int]:
    """Where the checkpoints are in the concatenation of `paths`, if they still are. Raises OSError."""
    places, before = {}, 0
    for path in paths:
        for one in checkpoints:
            if one.file == path.name and one.checksum == _checksum(path, one.size):
                places[one] = before + one.size
        before += path.stat().st_size
    return places


async def record_checkpoints(server: OwnServer) -> None:
    """Run until cancelled. The server is asked only when its file has grown."""
    await server.keep_connected(partial(_record_while_connected, server.conf), pause_s=PERIOD_S)


async def _record_while_connected(conf: ServerConf, session: Session) -> NoReturn:
    last = None
    while True:
        # The file is measured first, so that INFO covers all that it has.
        end = await trio.to_thread.run_sync(end_of_log, conf, abandon_on_cancel=True)
        if end not in (None, last) and (info := await session.info()) is not None:
            assert end is not None
            if await trio.to_thread.run_sync(record, conf, end, info, abandon_on_cancel=True):
                last = end
        await trio.sleep(PERIOD_S)


def end_of_log(conf: ServerConf) -> tuple[Path, int] | None:
    """The file to which the server appends, and its size. Raises OSError."""
    return next(((path, path.stat().st_size) for path in log_paths(conf)[-1:]), None)


def record(conf: ServerConf, end: tuple[Path, int], info: Fields) -> bool:
    """Add a checkpoint if the file has the data that `info` describes; returns whether it has. Raises OSError."""
    has_stream = info.get("repl_backlog_active") == "1" and info.get("aof_enabled") == "1"
    if not has_stream or "1" in (info.get("loading"), info.get("master_sync_in_progress")):
        return False
    (path, size), now = end, end_of_log(conf)
    if is_writing_first_file(conf, info) or now is None or now[0] != path or now[1] < size:
        return False
    replicas = (str(line) for name, line in info.items() if name.startswith("slave") and name[5:].isdecimal())
    has_replica = any("state=online" in line and {"lag=0", "lag=1"} & set(line.split(",")) for line in replicas)
    new = Checkpoint(
        file=path.name,
        size=size,
        checksum=_checksum(path, size),
        replid=str(info.get("master_replid")),
        offset=number(info, "master_repl_offset"),
        pending=now[1] - size + number(info, "aof_buffer_length"),
        is_replicated=has_replica if info.get("role") == "master" else info.get("master_link_status") == "up",
        keys=keys_in(info),
        is_master=info.get("role") == "master",
    )
    with checkpoints_file(conf).open("ab") as file:
        file.write(_lines([new]))
        is_full = file.tell() > MAX_FILE_BYTES
    if is_full:
        _thin_out(conf)
    return True


def is_writing_first_file(conf: ServerConf, info: Fields) -> bool:
    """Whether the server has no file with its present data yet, as after a full resynchronisation."""
    is_rewriting = "1" in (info.get("aof_rewrite_in_progress"), info.get("aof_rewrite_scheduled"))
    return is_rewriting and awaits_rewrite(conf)


def _thin_out(conf: ServerConf) -> None:
    places = list(places_of(read_checkpoints(conf), log_paths(conf)).items())
    kept = places[-1:]
    for (_, older), (one, place) in reversed(list(pairwise(places[:-1]))):
        if (kept[-1][1] - older) * PRECISION > places[-1][1] - kept[-1][1]:
            kept.append((one, place))
    draft = Path(f"{checkpoints_file(conf)}.tmp")
    draft.write_bytes(_lines([one for one, _ in (*places[:1], *reversed(kept))]))
    draft.replace(checkpoints_file(conf))


def _lines(checkpoints: Sequence[Checkpoint]) -> bytes:
    """Each begins with a line break, which ends a line that a full disk has cut."""
    return b"".join(b"\n" + msgspec.json.encode(one) for one in checkpoints)


def _checksum(path: Path, size: int) -> int:
    with path.open("rb") as file:
        start = file.seek(max(0, size - CHECKED_BYTES))
        return zlib.crc32(b"%d %b" % (os.fstat(file.fileno()).st_ino, file.read(size - start)))
