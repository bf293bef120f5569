"""Loads a backup into a temporary server, because only the server's own program and settings can prove it loadable.

That server keeps the real one's directory, to which the paths of modules, users and certificates may be relative. It
has other data files, listens only on a private Unix socket, and is detached, so it neither replicates nor expires keys.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections import deque
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from secrets import token_hex
from tempfile import gettempdir
from typing import Final

import trio

from trio_sentinel.client.access import Access
from trio_sentinel.serve.machine import ended_with, start_server
from trio_sentinel.serve.restore.progress import Progress
from trio_sentinel.serve.server_conf import DETACHED, ServerConf, with_options

_READY: Final = re.compile(r'(\* |")(R|The server is now r)eady to accept connections')
"""Unlike INFO, the log needs no credentials."""
_INITIALIZED: Final = "Server initialized"
_PREFIX: Final = re.compile(r"^\d+:[A-Z] .*? ([*#]) ")
QUOTED_LINES: Final = 4
"""An error in the configuration takes this many."""
_WATCHDOG: Final = "import os; os.read(0, 1); os.killpg(0, 9)"


async def why_unloadable(
    words: Sequence[str], stdin: bytes | None, staged: ServerConf, access: Access, progress: Progress
) -> str:
    """Why the server with these `words` cannot load the `staged` files; empty if it has. Its memory is free again on
    return. Raises OSError, and StartupError if its program cannot be run."""
    socket = _socket_path(staged)
    async with _open_process_group() as group:
        server = await start_server(with_options(words, _isolation(staged, socket)), stdin, captured_in=group)
        assert server.stdout is not None
        try:
            async with server.stdout, trio.open_nursery() as nursery:
                nursery.start_soon(progress.follow_load, str(socket), access)
                errors = await _read_until_ready(server.stdout)
                nursery.cancel_scope.cancel()
            return "" if errors is None else f'It exited with {ended_with(await server.wait())}: "{errors}"'
        finally:
            with suppress(ProcessLookupError):
                os.killpg(group, signal.SIGKILL)
            server.kill()  # in case it has left the group
            with trio.CancelScope(shield=True):
                await server.wait()
            with suppress(OSError):
                socket.unlink()


def _socket_path(conf: ServerConf) -> Path:
    """The data directory is the second choice: its path may be too long, or its file system may have no sockets."""
    name = f"restore-{token_hex(8)}.sock"
    try:
        return Path(gettempdir(), name)
    except FileNotFoundError:
        return Path(conf.dump).absolute().with_name(name)


def _isolation(staged: ServerConf, socket: Path) -> list[str]:
    settings = {
        "dbfilename": Path(staged.dump).name,
        "appendfilename": Path(staged.aof_file).name,
        "save": "",
        "auto-aof-rewrite-percentage": "0",
        **dict.fromkeys(("port", *staged.optional_ports), "0"),
        "unixsocket": str(socket),
        "unixsocketperm": "600",
        "daemonize": "no",
        "supervised": "no",
        "pidfile": "",
        "logfile": "",
        "loglevel": "notice",
        "syslog-enabled": "no",
    }
    options = [word for name, value in settings.items() for word in (f"--{name}", value)]
    return [*options, "--replicaof", DETACHED.host, str(DETACHED.port)]


@asynccontextmanager
async def _open_process_group() -> AsyncIterator[int]:
    """A process group that ends with `serve`, even after SIGKILL. Otherwise the temporary server would keep the memory
    that the real one needs."""
    command = [sys.executable, "-I", "-S", "-c", _WATCHDOG]
    watchdog = await trio.lowlevel.open_process(command, stdin=subprocess.PIPE, process_group=0)
    assert watchdog.stdin is not None
    try:
        yield watchdog.pid
    finally:
        with trio.CancelScope(shield=True):
            await watchdog.stdin.aclose()
            await watchdog.wait()


async def _read_until_ready(output: trio.abc.ReceiveStream) -> str | None:
    """None if the server has become ready. Otherwise the first warnings of its load, which a long crash report may
    follow, or else its last lines."""
    warnings, last = list[str](), deque[str](maxlen=QUOTED_LINES)
    rest, is_loading = b"", False
    async for received in output:
        *lines, rest = (rest + received).split(b"\n")
        for line in filter(None, (one.decode(errors="replace").strip() for one in lines)):
            if _READY.search(line):
                return None
            last.append(text := _PREFIX.sub("", line))
            is_warning = (prefix := _PREFIX.match(line)) is not None and prefix[1] == "#"
            is_about_host = text.startswith("WARNING")  # such as its memory overcommit
            if is_loading and is_warning and not is_about_host and len(warnings) < QUOTED_LINES:
                warnings.append(text)
            is_loading |= _INITIALIZED in line
    return " | ".join(warnings or last)
