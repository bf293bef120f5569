"""Changes to the server's files before it starts: repairing its configuration, and enabling or disabling the
append-only file."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio

from trio_sentinel.adapters.disk import SaveError, save_file
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.errors import StartupError
from trio_sentinel.files import sync
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve import compressed, data_files, duplicates
from trio_sentinel.serve.data_files import SIGNAL_FILE, exists, path_of
from trio_sentinel.serve.machine import read_files
from trio_sentinel.serve.sentinels import Sentinels
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.replies import ErrorText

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


def how_to_decompress(path: Path, name: str) -> str:
    """The advice for a compressed dump that is needed as the plain file `name`."""
    command = compressed.DECOMPRESS.format(shlex.quote(str(path)))
    return f"Run '{command}', and rename plain.rdb to {name}, readable by the server's user"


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
                f"append-only file. {how_to_decompress(Path(conf.dump), conf.dump)}"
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
    data_files.note_run_without_aof(conf)


def consume_signal_file(conf: ServerConf, log: Log, *, is_master: bool) -> None:
    """The signal file applies to one successful start only."""
    if not exists(conf, SIGNAL_FILE):
        return
    path = path_of(conf, SIGNAL_FILE)
    meaning = "the replicas will copy this server's data" if is_master else "ignored, as another server is the master"
    log(Level.WARNING, f"Found {path}: {meaning}")
    try:
        path.unlink()
        sync(path.parent)  # a power failure must not bring it back
    except OSError as error:
        log(Level.WARNING, f"Cannot remove {path}: {error.strerror}. Remove it, or it applies to the next start too")
