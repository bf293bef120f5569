"""Keeps the evidence that the append-only file has every write that its server has acknowledged.

That holds while the server flushes before each reply, except between a full resynchronisation and the end of the
rewrite that follows. A record next to the file outlives a power failure, and becomes a note in the next process title.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.files import sync
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import Flushing
from trio_sentinel.serve.data_files import flushed_file, incremental_paths, resync_file
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.server_conf import FLUSHING, ServerConf
from trio_sentinel.wire.fields import Fields, fields_of
from trio_sentinel.wire.replies import ErrorText

PERIOD_S: Final = 1.0
"""CONFIG SET is noticed within this time ..."""
OFF_PERIOD_S: Final = 10.0
"""... or this one if the server does not flush, so that nothing depends on it."""
CANNOT_RECORD: Final = "Cannot record that the server flushes, so a failover may wait for all hosts"


def flushing_note(conf: ServerConf, now_s: int) -> Flushing | None:
    """The note for a server that is about to load its files; None if it neither has flushed nor will. A clean shutdown
    proves nothing, because the file may have been incomplete before it."""
    is_complete = False
    with suppress(OSError):
        is_complete = conf.appendonly and flushed_file(conf).read_bytes() == _identity(conf)
    if not (conf.flushes and is_complete):  # also without the directory: a new one may get the same inode number
        with suppress(OSError):
            _withdraw(conf)
    return Flushing(now_s, conf.flushes, is_complete) if conf.flushes or is_complete else None


def _identity(conf: ServerConf) -> bytes:
    """Changes if the directory is copied, and while a full resynchronisation is not stored. The server creates the
    `resync_file` before it acknowledges anything, and leaves it behind if it is killed. Raises OSError."""
    described = [Path(conf.aof_dir).stat().st_ino]
    with suppress(FileNotFoundError):
        described.append(resync_file(conf).stat().st_mtime_ns)
    return repr(described).encode()


async def watch_flushing(server: OwnServer) -> None:
    """Keep the record and the note up to date, until cancelled."""

    async def talk(session: Session) -> float:
        try:
            while await _check(session, server):  # noqa: ASYNC110
                await trio.sleep(PERIOD_S)
        except OSError as error:
            if server.conf.flushes:
                server.warn(CANNOT_RECORD, error)
        return OFF_PERIOD_S

    await server.keep_connected(talk, pause_s=PERIOD_S, problem=CANNOT_RECORD if server.conf.flushes else "")


async def _check(session: Session, server: OwnServer) -> bool:
    """Returns whether the server may be flushing. Redis 6 rejects the query, and never counts. Raises OSError."""
    conf, reply = server.conf, await session.ask("CONFIG", "GET", *FLUSHING)
    if isinstance(reply, ErrorText) and reply.text.startswith("BUSY"):
        return True
    is_on = not isinstance(reply, ErrorText) and FLUSHING.items() <= fields_of(reply).items()
    if not is_on:
        await trio.to_thread.run_sync(_withdraw, conf)

    def noted(title: Title) -> Title:
        note = title.flushing or Flushing(server.started_at_s)
        return title if note.is_on == is_on else replace(title, flushing=note._replace(is_on=is_on))

    await session.change_title(noted)
    if is_on:
        with suppress(FileNotFoundError):  # it has no files yet
            identity = await trio.to_thread.run_sync(_identity, conf)  # first, so that INFO shows any rewrite in it
            if (info := await session.info("persistence", "replication")) is not None:
                await trio.to_thread.run_sync(_record, conf, identity, info)
    return is_on


def _record(conf: ServerConf, identity: bytes, info: Fields) -> None:
    """A file that was cut stays incomplete until its server has copied a master, or has become one. A rewrite that has
    failed or has to wait has no `resync_file`, so the record is not left to `_identity` alone."""
    path, is_current = flushed_file(conf), info.get("role") == "master" or info.get("master_link_status") == "up"
    is_settled = (info.get("aof_enabled"), info.get("aof_rewrite_in_progress"), info.get("loading")) == ("1", "0", "0")
    if info.get("aof_rewrite_scheduled") == "1" or (path.exists() and path.read_bytes() != identity):
        _withdraw(conf)
    elif is_current and is_settled and not path.exists():
        _grant(conf, identity)


def _grant(conf: ServerConf, identity: bytes) -> None:
    for written in incremental_paths(conf):  # CONFIG SET does not flush earlier writes
        sync(written)
    flushed_file(conf).write_bytes(identity)
    sync(flushed_file(conf))
    sync(flushed_file(conf).parent)


def _withdraw(conf: ServerConf) -> None:
    with suppress(FileNotFoundError):
        flushed_file(conf).unlink()
        sync(flushed_file(conf).parent)
