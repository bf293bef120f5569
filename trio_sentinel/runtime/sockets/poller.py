"""Finds the sockets that are ready, with epoll, and makes the system's sockets.

A poll set is itself a file descriptor that Trio can wait for, so one task can wait for thousands of sockets.
"""

from __future__ import annotations

import io
import os
import select
import socket
from typing import Final, Protocol

import trio

from trio_sentinel.interfaces import Socket, Spare

READ: Final = 1  # EPOLLIN
WRITE: Final = 4  # EPOLLOUT
TROUBLE: Final = 8 | 16  # EPOLLERR | EPOLLHUP: always reported
ENDED: Final = 0x2000  # EPOLLRDHUP: the other side has closed its sending half
ONCE: Final = 1 << 30  # EPOLLONESHOT


class Poller(Protocol):
    """A set of file descriptors, each with the events to report. The simulator has its own."""

    def watch(self, fd: int, interest: int, *, known: bool) -> None:
        """Report `interest` (READ and WRITE bits) for `fd`; `known` when `fd` is in the set already."""

    def watch_end(self, fd: int) -> None:
        """Report once when the other side closes the connection `fd`, which is not in the set, and nothing else."""

    def forget(self, fd: int) -> None:
        """Remove `fd` from the set."""

    def ready(self, limit: int) -> list[tuple[int, int]]:
        """Ready descriptors and their events (READ, WRITE, TROUBLE bits), at most `limit`. Does not wait."""

    async def wait(self) -> None:
        """Wait until a descriptor is ready. A checkpoint."""

    def close(self) -> None:
        """Close the set."""


class EpollPoller:
    """`Poller` with epoll. Trio waits for the descriptor of the epoll set."""

    def __init__(self) -> None:
        self._epoll = select.epoll()

    def watch(self, fd: int, interest: int, *, known: bool) -> None:
        if known:
            self._epoll.modify(fd, interest)
        else:
            self._epoll.register(fd, interest)

    def watch_end(self, fd: int) -> None:
        self._epoll.register(fd, ENDED | ONCE)

    def forget(self, fd: int) -> None:
        self._epoll.unregister(fd)

    def ready(self, limit: int) -> list[tuple[int, int]]:
        return self._epoll.poll(0, limit)

    def block(self, timeout_s: float, limit: int) -> list[tuple[int, int]]:
        """Like `ready`, but blocks the thread until there are any, or for this long."""
        return self._epoll.poll(timeout_s, limit)

    async def wait(self) -> None:
        await trio.lowlevel.wait_readable(self._epoll.fileno())

    def close(self) -> None:
        self._epoll.close()


class SystemSockets:
    """`interfaces.Sockets` of the system."""

    def stream(self, family: int) -> Socket:
        sock = socket.socket(family, socket.SOCK_STREAM | getattr(socket, "SOCK_NONBLOCK", 0))
        sock.setblocking(False)
        return sock

    def pair(self) -> tuple[Socket, Socket]:
        near, far = socket.socketpair()
        near.setblocking(False)
        far.setblocking(False)
        return near, far

    def spare(self) -> Spare:
        return io.FileIO(os.devnull)
