"""Removes the unfinished files of a killed rewrite or snapshot. Each can be as large as the data."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.data_files import data_dir
from trio_sentinel.serve.server_conf import ServerConf

QUIET_S: Final = 1.0
_UNFINISHED: Final = re.compile(r"temp-(?:rewriteaof-(?:bg-)?([0-9]+)\.aof|(?:[0-9]+\.)?([0-9]{1,7})\.rdb)")
"""A pid has at most seven digits, so a date in an operator's file name does not match."""


async def remove_leftovers(conf: ServerConf, log: Log) -> None:
    """Before a start. The names have only a pid, and other servers may share the directory, even from another
    container. So a file stays if its process has it open, if it still grows, or if it is empty, as while a replica
    waits for its snapshot."""
    with suppress(OSError):
        named = ((path, _UNFINISHED.fullmatch(path.name)) for path in data_dir(conf).iterdir())
        found = {path: path.stat() for path, match in named if match and not _is_open(path, match[1] or match[2])}
        if any(time.time() - status.st_mtime < QUIET_S for status in found.values()):
            await trio.sleep(QUIET_S)
        for path, before in found.items():
            with suppress(OSError):
                if before.st_size and path.stat().st_mtime_ns == before.st_mtime_ns:
                    path.unlink()
                    log(Level.NOTICE, f"Removed {path}, which a killed process had not finished")


def _is_open(path: Path, pid: str) -> bool:
    """True if that cannot be seen."""
    try:
        return any(one.resolve() == path.resolve() for one in Path("/proc", pid, "fd").iterdir())
    except FileNotFoundError:
        return not Path("/proc/self").exists()
    except OSError:
        return True
