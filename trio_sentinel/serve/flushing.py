"""Keeps the evidence that the append-only file has every write that its server has acknowledged.

That holds while the server flushes before each reply, except between a full resynchronisation and the end of the
rewrite that follows. A record next to the file outlives a power failure (``control.py``).
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.profile import Version, read_profile
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import Flushing, Level
from trio_sentinel.serve import control, control_files
from trio_sentinel.serve.control import Files, Running
from trio_sentinel.serve.own_server import OwnServer, Session
from trio_sentinel.serve.server_conf import FLUSHING, ServerConf, arguments
from trio_sentinel.wire import resp
from trio_sentinel.wire.fields import Fields, fields_of
from trio_sentinel.wire.replies import ErrorText

PERIOD_S: Final = 1.0
"""CONFIG SET is noticed within this time ..."""
OFF_PERIOD_S: Final = 10.0
"""... or this one if the server does not flush, so that nothing depends on it."""
DISKLESS_LOAD: Final = "repl-diskless-load"
CANNOT_RECORD: Final = "Cannot record that the server flushes, so a failover may wait for all hosts"
VERSION_S: Final = 10.0
_VERSION: Final = re.compile(rb"(\w+) server v=([0-9]{1,4})\.([0-9]{1,4})\.([0-9]{1,4})")


async def will_acknowledge_early(words: Sequence[str], conf: ServerConf, log: Log) -> bool:
    """Whether I/O threads may defeat the flushing of the server with these `words`. The program is asked, because the
    server can acknowledge a write before it has answered `serve`. If it names no version, the first check decides."""
    if not conf.flushes or conf.io_threads <= 1:
        return False
    output = b""
    with trio.move_on_after(VERSION_S), suppress(OSError):
        command = [words[-len(arguments(words)) - 1], "--version"]
        done = await trio.run_process(command, capture_stdout=True, stderr=subprocess.DEVNULL, check=False)
        output = done.stdout
    if (found := _VERSION.match(output)) is None:
        return True
    version = Version(found[1].decode(), (int(found[2]), int(found[3])), int(found[4]))
    if version.has_early_threads:
        text = f"With io-threads {conf.io_threads}, {version} can acknowledge a write before it has flushed it"
        log(Level.WARNING, f"{text}, so a power failure can lose confirmed writes. Set io-threads 1")
    return version.has_early_threads


async def watch_flushing(server: OwnServer) -> None:
    """Keep the record and the note up to date, until cancelled."""

    async def talk(session: Session) -> float:
        about = await session.ask("INFO", "server")  # its version and its threads do not change
        if isinstance(about, ErrorText) and about.text.startswith("BUSY"):
            return PERIOD_S
        is_trusted = isinstance(about, str) and not read_profile(resp.encode(about)).acknowledges_early
        try:
            while await _check(session, server, is_trusted=is_trusted):  # noqa: ASYNC110
                await trio.sleep(PERIOD_S)
        except OSError as error:
            if server.conf.flushes:
                server.warn(CANNOT_RECORD, error)
        return OFF_PERIOD_S

    await server.keep_connected(talk, pause_s=PERIOD_S, problem=CANNOT_RECORD if server.conf.flushes else "")


async def _check(session: Session, server: OwnServer, *, is_trusted: bool) -> bool:
    """Returns whether the server may be flushing. Redis 6 rejects the query, and never counts. Raises OSError."""
    conf, reply = server.conf, await session.ask("CONFIG", "GET", *FLUSHING, DISKLESS_LOAD)
    if isinstance(reply, ErrorText) and reply.text.startswith("BUSY"):
        return True
    is_on = is_trusted and not isinstance(reply, ErrorText) and FLUSHING.items() <= fields_of(reply).items()
    if not is_on:
        await trio.to_thread.run_sync(_record, conf, Files(), Running(flushes=False))

    def noted(title: Title) -> Title:
        note = title.flushing or Flushing(server.started_at_s)
        return title if note.is_on == is_on else replace(title, flushing=note._replace(is_on=is_on))

    await session.change_title(noted)
    if is_on and (files := await trio.to_thread.run_sync(control_files.look, conf)).identity is not None:
        if (info := await session.info("persistence", "replication")) is not None:
            await trio.to_thread.run_sync(_record, conf, files, _running(info, fields_of(reply)))
    return is_on


def _running(info: Fields, settings: Fields) -> Running:
    state = (info.get("aof_enabled"), info.get("aof_rewrite_in_progress"), info.get("loading"))
    return Running(
        flushes=True,
        is_current=info.get("role") == "master" or info.get("master_link_status") == "up",
        is_settled=state == ("1", "0", "0"),
        is_loading=info.get("loading") != "0",
        is_syncing=info.get("master_sync_in_progress") == "1",
        stores_snapshots=settings.get(DISKLESS_LOAD, "disabled") == "disabled",
        owes_rewrite=info.get("aof_rewrite_scheduled") == "1",
    )


def _record(conf: ServerConf, files: Files, server: Running) -> None:
    before = control_files.read(conf)
    control_files.save(conf, before, control.checked(before, files, server))
