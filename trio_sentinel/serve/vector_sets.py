"""Lets Redis 8 load an append-only file that has ``VADD ... CAS``.

The server stores that command as it came. Replaying it blocks the client that loads the file, which fails an assertion
at every start. One setting prevents that. Other servers reject it, and it also moves searches to the main thread, so it
is added only where both the program and the files call for it.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import trio

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.data_files import log_paths
from trio_sentinel.serve.server_conf import ServerConf, arguments

SETTING: Final = "vset-force-single-threaded-execution"
CHUNK_BYTES: Final = 1024 * 1024
_OVERLAP_BYTES: Final = len(SETTING)
_COMMAND: Final = (rb"\$4\r\n(?i:VADD)\r\n", rb"\$3\r\n(?i:CAS)\r\n")


async def options_for_loading(words: Sequence[str], conf: ServerConf, log: Log) -> list[str]:
    """What the server with these `words` needs on its command line to load its files."""
    if not (conf.appendonly and await trio.to_thread.run_sync(_is_needed, words, conf, abandon_on_cancel=True)):
        return []
    log(Level.NOTICE, f"The append-only file seems to have VADD with CAS, which needs '{SETTING} yes'. Setting that")
    return [f"--{SETTING}", "yes"]


def _is_needed(words: Sequence[str], conf: ServerConf) -> bool:
    """A version does not show whether the program was built with vector sets, but its strings do."""
    with suppress(OSError):
        program = shutil.which(words[-len(arguments(words)) - 1])
        if program is not None and _contains(Path(program), SETTING.encode()):
            return any(all(_contains(path, word) for word in _COMMAND) for path in log_paths(conf))
    return False


def _contains(path: Path, pattern: bytes) -> bool:
    with path.open("rb") as file:
        window = b""
        while chunk := file.read(CHUNK_BYTES):
            trio.from_thread.check_cancelled()
            if re.search(pattern, window := window[-_OVERLAP_BYTES:] + chunk):
                return True
    return False
