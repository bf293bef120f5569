"""Carries the count of writes after the last marker (``aof_tail.py``) across a rewrite of the append-only file.

A rewrite deletes the incremental file with that marker, perhaps a moment before a power failure. A hard link keeps the
file until it is counted, which is within a second or at the next start.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import trio

from trio_sentinel.files import exists, sync
from trio_sentinel.model.values import Marker
from trio_sentinel.serve.aof_tail import TIMEOUT_S, read_tail_in_time
from trio_sentinel.serve.data_files import carried_files, incremental_paths
from trio_sentinel.serve.server_conf import ServerConf

PERIOD_S: Final = 1.0


async def carried_count(conf: ServerConf) -> Marker | None:
    """The last marker of an earlier incremental file, and a lower bound of the writes after it in that file."""
    await _finish(conf)
    with suppress(OSError, msgspec.DecodeError):
        return msgspec.json.decode(carried_files(conf)[1].read_bytes(), type=Marker)
    return None


async def follow_rewrites(conf: ServerConf) -> None:
    """Run until cancelled. No link stays behind, since it would keep a deleted file from freeing its space."""
    try:
        while True:
            await trio.sleep(PERIOD_S)
            await _follow(conf)
    finally:
        await _finish(conf)


async def _finish(conf: ServerConf) -> None:
    link, _ = carried_files(conf)
    with suppress(OSError):
        if exists(link):
            with trio.move_on_after(TIMEOUT_S, shield=True):
                await _follow(conf)
            link.unlink()


async def _follow(conf: ServerConf) -> None:
    # RuntimeError and MemoryError: no thread can start. That must not end `serve`
    with suppress(OSError, RuntimeError, MemoryError):
        if (newest := await trio.to_thread.run_sync(_unlinked, conf)) is not None:
            tail = await read_tail_in_time(conf, carried_files(conf)[:1])
            count = None if tail is None or tail.marker is None else Marker(tail.marker, tail.replicated)
            await trio.to_thread.run_sync(_move_link, conf, newest, count)


def _unlinked(conf: ServerConf) -> Path | None:
    """The file to which the server appends, unless it has the link."""
    link, _ = carried_files(conf)
    return next((one for one in incremental_paths(conf)[-1:] if not (exists(link) and link.samefile(one))), None)


def _move_link(conf: ServerConf, newest: Path, count: Marker | None) -> None:
    link, counted = carried_files(conf)
    if count is not None:
        with suppress(OSError):  # a full disk needs the space all the more
            counted.write_bytes(msgspec.json.encode(count[:4]))  # earlier releases reject more fields
            sync(counted)
    link.unlink(missing_ok=True)
    link.hardlink_to(newest)
