"""A connection that speaks RESP2, on whose sockets the host from which they come may be chosen."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Iterator
from contextlib import contextmanager

import hiredis
import trio

from tests.tools.bench.harness import packed

_CLONE_NEWNET = 0x40000000
_LIBC = ctypes.CDLL(None, use_errno=True)

LOST = (OSError, trio.TooSlowError, trio.ClosedResourceError, hiredis.HiredisError)
"""What a question may raise when there is no answer, or an error instead of one."""


@contextmanager
def inside(namespace: str) -> Iterator[None]:
    """Sockets that are made inside the block belong to the host with this network namespace. Nothing may await here."""
    with open("/proc/self/ns/net") as home, open(f"/run/netns/{namespace}") as there:
        _enter(there.fileno())
        try:
            yield
        finally:
            _enter(home.fileno())


def _enter(namespace: int) -> None:
    if _LIBC.setns(namespace, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Connection:
    """Use it in a `with` block, and under a timeout of yours."""

    def __init__(self, sock):
        self._sock = sock
        self._reader = hiredis.Reader()

    @classmethod
    async def over_unix(cls, path):
        """To a process of this machine, whatever became of the network."""
        return await cls._open(trio.socket.socket(trio.socket.AF_UNIX), str(path))

    @classmethod
    async def over_tcp(cls, namespace, address, port):
        """From the host with this network namespace."""
        with inside(namespace):
            sock = trio.socket.socket()
        return await cls._open(sock, (address, port))

    @classmethod
    async def _open(cls, sock, where):
        try:
            await sock.connect(where)
        except BaseException:
            sock.close()
            raise
        return cls(sock)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._sock.close()

    async def ask(self, *requests):
        """Send some requests together. The answers; an error among them is raised."""
        data = memoryview(b"".join(packed(*request) for request in requests))
        while data:
            data = data[await self._sock.send(data) :]
        answers = [await self._read() for _ in requests]
        for answer in answers:
            for part in (answer, *(answer if isinstance(answer, list) else ())):  # EXEC has a list of answers
                if isinstance(part, hiredis.ReplyError):
                    raise part
        return answers

    async def _read(self):
        while (answer := self._reader.gets()) is False:
            data = await self._sock.recv(65536)
            if not data:
                raise ConnectionResetError("closed by the other end")
            self._reader.feed(data)
        return answer
