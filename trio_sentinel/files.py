"""Reads small files whose names come from users, who may name a dump, a device or an abandoned pipe by mistake. Also
flushes files to the disk."""

from __future__ import annotations

import errno
import os
import select
import stat
from typing import BinaryIO, Final

MAX_BYTES: Final = 32 << 20
"""A thousand masters need less than 1 MiB."""
WRITER_S: Final = 2.0
"""How long a named pipe may be without a writer."""


def read_small(path: str | os.PathLike[str]) -> bytes:
    """The content of a file, or of a pipe such as ``<(command)``. Raises OSError, whose `strerror` is one sentence."""
    with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
        about = os.fstat(file.fileno())
        _refuse_size(about.st_size)
        first = _wait_for_writer(file.fileno()) if stat.S_ISFIFO(about.st_mode) else b""
        os.set_blocking(file.fileno(), True)
        return first + read_stream(file)


def read_stream(file: BinaryIO) -> bytes:
    """The rest of an open file, such as standard input. Raises OSError if it is too long."""
    content = bytearray()
    while part := file.read(1 << 16):
        content += part
        if len(content) > MAX_BYTES:
            raise _too_large("It has more")
    return bytes(content)


def check_small(path: str) -> None:
    """For a file that OpenSSL reads, which has no limit. Raises OSError for a device, a pipe or a huge file; a missing
    file is left to the reader."""
    try:
        about = os.stat(path)  # noqa: PTH116 - pathlib is slow to import
    except OSError:
        return
    if not (stat.S_ISREG(about.st_mode) or stat.S_ISDIR(about.st_mode)):
        raise OSError(errno.EINVAL, "It is not a regular file", path)
    _refuse_size(about.st_size)


def exists(path: str | os.PathLike[str]) -> bool:
    """Raises OSError if that cannot be known. ``Path.exists`` would call a file on a failing disk missing."""
    return _mode(path) is not None


def is_file(path: str | os.PathLike[str]) -> bool:
    """Like `exists`, for a regular file."""
    return stat.S_ISREG(_mode(path) or 0)


def _mode(path: str | os.PathLike[str]) -> int | None:
    try:
        return os.stat(path).st_mode  # noqa: PTH116
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP):
            return None
        raise


def sync(path: str | os.PathLike[str]) -> None:
    """Flush a file, or the entries of a directory, to the disk. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _wait_for_writer(descriptor: int) -> bytes:
    """Returns what it had to read to find out. A pipe without a writer reads as empty, and is never ready."""
    try:
        first = os.read(descriptor, 1)
        if not first:
            poll = select.poll()
            poll.register(descriptor, select.POLLIN)
            if not poll.poll(WRITER_S * 1000) and not (first := os.read(descriptor, 1)):
                raise OSError(errno.ENXIO, "It is a named pipe, and no process writes to it")
    except BlockingIOError:  # there is a writer, and it is slow
        return b""
    return first


def _refuse_size(size: int) -> None:
    if size > MAX_BYTES:
        raise _too_large(f"It has {size:,} bytes, more")


def _too_large(has: str) -> OSError:
    return OSError(errno.EFBIG, f"{has} than the limit of {MAX_BYTES >> 20} MiB for a configuration file")
