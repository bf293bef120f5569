"""Changes to the server's files before it starts: repairing its configuration, restoring a backup, and enabling or
disabling the append-only file."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio
from msgspec.structs import replace

from trio_sentinel.adapters.disk import SaveError, save_file
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve import compressed, data_files, duplicates
from trio_sentinel.serve.data_files import BACKUP_FILE, IGNORED_FILE, SIGNAL_FILE, exists, path_of
from trio_sentinel.serve.machine import read_files
from trio_sentinel.serve.rules import Standing
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import fields_of
from trio_sentinel.wire.replies import ErrorText

LOOK_S: Final = 2.0
AGAIN_S: Final = 0.2


def remove_duplicates(words: Sequence[str], log: Log) -> None:
    """Remove what CONFIG REWRITE has copied into the main file although it is declared elsewhere. If that fails, the
    server is started anyway, because Redis 6 accepts a user twice."""
    if (repair := duplicates.repair(words, read_files)) is None:
        return
    lines = ", ".join(map(str, repair.removed))
    why = "The server would not start, because an included file or the command line declares the same"
    try:
        save_file(repair.path, repair.content)
    except SaveError as error:
        log(Level.WARNING, f"Cannot change {repair.path}: {error.reason}. Remove these lines: {lines}. {why}")
    else:
        log(Level.NOTICE, f"Removed these lines from {repair.path}: {lines}. {why}")


def restore_backup(name: str, conf: ServerConf, standing: Standing | Address, log: Log) -> NotRestored | None:
    """Install the backup in the data directory, or else rename it and return why. `standing` is the master's address if
    another server is the master. Raises StartupError."""
    backup = path_of(conf, BACKUP_FILE)
    try:
        if (refusal := _reason_not_to_restore(name, conf, standing)) is not None:
            renamed = f"Renamed it to {data_files.reject_backup(conf).name}. The server keeps its present data"
            log(Level.WARNING, f"The restore of {backup} was NOT done: {refusal[1]}. {renamed}")
            return refusal[0]
        aside = data_files.install_backup(conf)
    except OSError as error:
        raise StartupError(f"Cannot restore {backup}: {error.strerror}. Fix that, or remove the file") from error
    log(Level.WARNING, f"Restored {backup}" + (f". The previous data is in {aside}" if aside else ""))
    return None


def _reason_not_to_restore(name: str, conf: ServerConf, standing: Standing | Address) -> tuple[NotRestored, str] | None:
    pause = f"'trio-sentinel pause {name} --for 1h'"
    if isinstance(standing, Address):
        return NotRestored.REPLICA, f"the master is {standing}. Run {pause}, and restore it there"
    if standing.replicas and not (standing.paused or standing.is_stock):
        return NotRestored.UNPAUSED, f"a replica would take over and overwrite it. First run {pause}"
    try:
        is_whole = data_files.has_whole_backup(conf)
    except OSError as error:
        return NotRestored.UNREADABLE, f"user {os.geteuid()} cannot read it: {error.strerror}"
    if data_files.is_compressed(path_of(conf, BACKUP_FILE)) and (conf.appendonly or not is_whole):
        cause = "cannot become an append-only file" if is_whole else "is incomplete or has another codec than LZ4"
        advice = _decompress(path_of(conf, IGNORED_FILE), BACKUP_FILE)
        return NotRestored.COMPRESSED, f"it is compressed, and {cause}. {advice}"
    return None if is_whole else (NotRestored.INCOMPLETE, NotRestored.INCOMPLETE.value)


def _decompress(path: Path, name: str) -> str:
    command = compressed.DECOMPRESS.format(shlex.quote(str(path)))
    return f"Run '{command}', and rename plain.rdb to {name}, readable by the server's user"


async def withdraw_restore_note(sentinels: Sentinels, conf: ServerConf) -> None:
    """Once the operator has removed the ignored backup, take the note about it out of the server's title."""
    while True:
        await trio.sleep(LOOK_S)
        if exists(conf, IGNORED_FILE) or exists(conf, BACKUP_FILE):  # renamed back, it still awaits its restart
            continue
        with suppress(NoAnswer):
            title = fields_of(await sentinels.tell(conf.here, "CONFIG", "GET", TITLE_SETTING)).get(TITLE_SETTING)
            if title is not None:
                title = replace(Title.parse(title), unrestored=None).render()
                await sentinels.tell(conf.here, "CONFIG", "SET", TITLE_SETTING, title)
            return


async def disable_aof(sentinels: Sentinels, conf: ServerConf, log: Log) -> bool:
    """Apply ``appendonly no`` to a server that was started with its append-only file, once it has loaded that. Returns
    whether it has obeyed."""
    while True:
        with suppress(NoAnswer):
            if (await sentinels.info(conf.here) or {}).get("loading") == "0":
                reply = await sentinels.tell(conf.here, "CONFIG", "SET", "appendonly", "no")
                if not isinstance(reply, ErrorText):
                    return True
                if not reply.text.startswith(("LOADING", "BUSY")):
                    log(Level.WARNING, f"The append-only file stays enabled until the next start: {reply.text}")
                    return False
        await trio.sleep(AGAIN_S)


async def prepare_files(conf: ServerConf, log: Log, *, is_master: bool) -> None:
    """Make sure that the server loads its newest data. Raises StartupError."""
    if data_files.needs_conversion(conf):
        if data_files.is_compressed(Path(conf.dump)):
            raise StartupError(
                f"appendonly is enabled, but the data is in {conf.dump}, which is compressed and cannot become an "
                f"append-only file. {_decompress(Path(conf.dump), conf.dump)}"
            )
        log(Level.NOTICE, f"appendonly is enabled, but the data is in {conf.dump}. Copying it to an append-only file")
        try:
            aside = await trio.to_thread.run_sync(data_files.convert_dump, conf)
        except OSError as error:
            raise StartupError(
                f"Cannot copy {conf.dump} to {conf.aof_file}: {error.strerror}. The server would start without that "
                "data. Fix the cause, or set 'appendonly no'"
            ) from error
        if aside is not None:
            log(Level.WARNING, f"Moved an append-only file that is older than the dump to {aside}")
    elif is_master and data_files.ignores_newer_aof(conf):
        log(Level.WARNING, "The append-only file has newer data than the dump, but 'appendonly no' ignores it")
    if not is_master:
        consume_signal_file(conf, log, is_master=False)
    data_files.note_start(conf)


def consume_signal_file(conf: ServerConf, log: Log, *, is_master: bool) -> None:
    """The signal file applies to one successful start only."""
    if not exists(conf, SIGNAL_FILE):
        return
    path = path_of(conf, SIGNAL_FILE)
    meaning = "the replicas will copy this server's data" if is_master else "ignored, as another server is the master"
    log(Level.WARNING, f"Found {path}: {meaning}")
    try:
        path.unlink()
    except OSError as error:
        log(Level.WARNING, f"Cannot remove {path}: {error.strerror}. Remove it, or it applies to the next start too")
