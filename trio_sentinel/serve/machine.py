"""The host that `serve` runs on: configuration files, addresses, and the server's process."""

from __future__ import annotations

import glob
import io
import os
import signal
import socket
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.adapters.lookup import ask_system_for_all
from trio_sentinel.errors import StartupError
from trio_sentinel.files import read_small
from trio_sentinel.model.values import Address
from trio_sentinel.serve.server_conf import ServerConf

CONNECT_S: Final = 1.0
CANNOT_START: Final = 127
"""The status with which a shell says that there is no such program."""


def read_files(pattern: str) -> Sequence[bytes]:
    """The contents of a file, or of those that a pattern finds. What cannot be read is left out: the server will say
    why it cannot."""
    found = []
    paths = sorted(glob.glob(pattern)) if glob.has_magic(pattern) else [pattern]  # noqa: PTH207 - may be absolute
    for path in paths:
        with suppress(OSError):
            found.append(read_small(path))
    return found


async def is_here(address: Address, conf: ServerConf) -> bool:
    """Whether `address` is that of the server with this configuration."""
    if address.port not in conf.ports:
        return False
    if conf.announced_host and address.host.lower() == conf.announced_host.lower():
        return True
    return await trio.to_thread.run_sync(is_local, address.host, abandon_on_cancel=True)


def is_local(host: str) -> bool:
    """Whether a host name or address leads to this machine. The system would choose the address itself as the source of
    packets to it; none is sent."""
    for address in ask_system_for_all(host):
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as sock:
            sock.connect((address, 9))
            if sock.getsockname()[0] == address:
                return True
    return False


async def is_taken(address: Address) -> bool:
    """Whether a process listens there already."""
    with trio.move_on_after(CONNECT_S), suppress(OSError):
        async with await trio.open_tcp_stream(address.host, address.port):
            return True
    return False


async def read_stdin() -> bytes:
    """All of standard input."""
    received = b""
    while more := await trio.to_thread.run_sync(os.read, 0, io.DEFAULT_BUFFER_SIZE, abandon_on_cancel=True):
        received += more
    return received


async def start_server(words: Sequence[str], stdin: bytes | None = None, *, captured_in: int = 0) -> trio.Process:
    """Start the server with the standard streams of this process, and in a process group of its own: Ctrl-C in a
    terminal must not end it before it has handed over. With `captured_in`, it joins that group instead, and its output
    goes to a pipe. Raises StartupError."""
    try:
        server = await trio.lowlevel.open_process(
            list(words),
            process_group=captured_in,
            stdin=None if stdin is None else subprocess.PIPE,
            stdout=subprocess.PIPE if captured_in else None,
            stderr=subprocess.STDOUT if captured_in else None,
        )
    except OSError as error:
        raise StartupError(f"Cannot start {words[0]}: {error.strerror}") from error
    if server.stdin is not None:
        with suppress(trio.BrokenResourceError):  # it has exited, which the caller reports
            async with server.stdin:
                await server.stdin.send_all(stdin or b"")
    return server


def status_of(code: int) -> int:
    """The exit status that shows how a process ended: its own, or that of a shell for the signal that ended it."""
    return code if code >= 0 else 128 - code


def ended_with(code: int) -> str:
    """How a process ended, for people."""
    if code >= 0:
        return f"status {code}"
    return next((one.name for one in signal.Signals if one == -code), f"signal {-code}")  # real-time ones have no name


def is_first_process() -> bool:
    """Whether this is the first process of a container, which must reap what is left behind."""
    return os.getpid() == 1
