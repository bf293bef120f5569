"""The kernel of one simulated daemon: sockets with file descriptors, and a poller for them.

Both implement interfaces of the runtime. In a frozen process no poller wakes, and in a dead one no call works.
"""

from __future__ import annotations

import errno
import heapq
import socket
from collections import deque
from typing import Any, Final

import trio

from trio_sentinel.interfaces import Socket, Spare
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.sockets.poller import ENDED, READ, TROUBLE, WRITE
from trio_sentinel.sim.fast.network import Process
from trio_sentinel.sim.full.network import Endpoint, StreamNetwork

SPENT: Final = -1
"""The interest in the end of a connection that was reported already."""
FIRST_NUMBER: Final = 3


class Kernel:
    """`interfaces.Sockets` for one process. The lowest free file descriptor is used first, as in POSIX."""

    def __init__(self, network: StreamNetwork, process: Process) -> None:
        self.network = network
        self.process = process
        self.life = process.life
        self.open: dict[int, SomeSocket] = {}
        self.pollers: list[VirtualPoller] = []
        self._free: list[int] = []
        self._next = FIRST_NUMBER

    @property
    def dead(self) -> bool:
        return self.process.life != self.life

    def number(self, behind: SomeSocket) -> int:
        """Give an object the lowest free file descriptor."""
        if self._free:
            fd = heapq.heappop(self._free)
        else:
            fd, self._next = self._next, self._next + 1
        self.open[fd] = behind
        return fd

    def give_back(self, fd: int) -> None:
        """Free a file descriptor."""
        if self.open.pop(fd, None) is not None:
            heapq.heappush(self._free, fd)
            for poller in self.pollers:
                poller.lose(fd)

    def poke(self, fd: int) -> None:
        """Tell all pollers that the state of a file descriptor has changed."""
        for poller in self.pollers:
            poller.poke(fd)

    def freeze(self) -> None:
        """Let no poller return, not even because of a deadline."""
        for poller in self.pollers:
            poller.waiting.shield = True

    def thaw(self) -> None:
        """Tell all pollers that the process runs again, or has ended."""
        for poller in self.pollers:
            poller.wake()

    # ------------------------------------------------------------ interfaces.Sockets

    def stream(self, family: int) -> Socket:
        return VirtualSocket(self)

    def pair(self) -> tuple[Socket, Socket]:
        one, other = PairedSocket(self), PairedSocket(self)
        one.far, other.far = other, one
        return one, other

    def spare(self) -> Spare:
        return SomeSocket(self)

    def listen(self, address: Address) -> VirtualSocket:
        sock = VirtualSocket(self)
        sock.backlog = deque()
        sock.local = address
        self.network.listeners[address] = sock
        return sock

    def make_poller(self) -> VirtualPoller:
        """A poll set of this process."""
        poller = VirtualPoller(self)
        self.pollers.append(poller)
        return poller


class SomeSocket:
    """A file descriptor, and the calls of `interfaces.Socket` that have no effect in the simulation."""

    family: Any = socket.AF_INET

    def __init__(self, kernel: Kernel) -> None:
        self.kernel = kernel
        self.process: Process = kernel.process
        self.fd = kernel.number(self)

    def events(self) -> int:
        """The present READ, WRITE and TROUBLE bits."""
        return 0

    def fileno(self) -> int:
        return self.fd

    def changed(self) -> None:
        """The state of the socket has changed."""
        if self.fd >= 0:
            self.kernel.poke(self.fd)

    def setblocking(self, flag: bool, /) -> None:
        """See `interfaces.Socket`."""

    def setsockopt(self, level: int, option: int, value: int, /) -> None:
        """See `interfaces.Socket`."""

    def getsockopt(self, level: int, option: int, /) -> int:
        return 0

    def getsockname(self) -> Any:
        raise OSError(errno.ENOTSUP, "not here")

    def getpeername(self) -> Any:
        raise OSError(errno.ENOTCONN, "not connected")

    def bind(self, address: Any, /) -> None:
        """See `interfaces.Socket`."""

    def connect_ex(self, address: Any, /) -> int:
        return errno.ENOTSUP

    def accept(self) -> tuple[Any, Any]:
        raise OSError(errno.EINVAL, "does not listen")

    def close(self) -> None:
        if self.fd >= 0:
            self.kernel.give_back(self.fd)
            self.fd = -1


class PairedSocket(SomeSocket):
    """One of two that are connected within the process."""

    def __init__(self, kernel: Kernel) -> None:
        super().__init__(kernel)
        self.far: PairedSocket
        self.inbox = bytearray()

    def events(self) -> int:
        return WRITE | (READ if self.inbox else 0)

    def send(self, data: Any, /) -> int:
        self.far.inbox += data
        self.far.changed()
        return len(data)

    def recv(self, size: int, /) -> bytes:
        if not self.inbox:
            raise BlockingIOError(errno.EAGAIN, "nothing yet")
        data = bytes(self.inbox[:size])
        del self.inbox[:size]
        return data


class VirtualSocket(SomeSocket):
    """A TCP socket: new, listening, connecting or connected."""

    def __init__(self, kernel: Kernel, end: Endpoint | None = None) -> None:
        super().__init__(kernel)
        self.end = end
        self.backlog: deque[Endpoint] | None = None
        self.local: Address | None = None
        if end is not None:
            end.user = self

    def events(self) -> int:
        if self.backlog is not None:
            return READ if self.backlog else 0
        end = self.end
        if end is None:
            return WRITE | TROUBLE
        if end.broken:
            return READ | WRITE | TROUBLE | ENDED
        if not end.connected:
            return 0
        ended = READ | ENDED if end.ended else 0
        return ended | (READ if end.inbox else 0) | (WRITE if end.room else 0)

    # ------------------------------------------------------------ listening

    def accepted(self, end: Endpoint) -> None:
        """See `full/network.py`."""
        assert self.backlog is not None
        self.backlog.append(end)
        self.changed()

    def accept(self) -> tuple[Any, Any]:
        if not self.backlog or self.kernel.dead:
            raise BlockingIOError(errno.EAGAIN, "no connection is waiting")
        end = self.backlog.popleft()
        return VirtualSocket(self.kernel, end), (end.remote.host, end.remote.port)

    # ------------------------------------------------------------ connecting

    def connect_ex(self, address: Any, /) -> int:
        if not self.kernel.dead:
            host = self.process.address.host
            self.end = self.kernel.network.connect(self.process, host, Address(*address), self)
        return errno.EINPROGRESS

    def getsockopt(self, level: int, option: int, /) -> int:
        """See `interfaces.Socket`. The daemon asks only for SO_ERROR."""
        return self.end.broken if self.end is not None else 0

    def getsockname(self) -> Any:
        local = self.end.local if self.end is not None else self.local
        return ("0.0.0.0", 0) if local is None else (local.host, local.port)

    def getpeername(self) -> Any:
        if self.end is None or not self.end.connected or self.end.broken:
            raise OSError(errno.ENOTCONN, "Transport endpoint is not connected")
        return (self.end.remote.host, self.end.remote.port)

    # ------------------------------------------------------------ connected

    def send(self, data: Any, /) -> int:
        if self.kernel.dead:
            return len(data)
        if self.end is None:
            raise OSError(errno.EPIPE, "Broken pipe")
        if self.end.broken:
            raise OSError(self.end.broken, "Connection reset by peer")
        taken = self.end.send(bytes(data))
        if not taken:
            raise BlockingIOError(errno.EAGAIN, "no room")
        return taken

    def recv(self, size: int, /) -> bytes:
        end = self.end
        if self.kernel.dead or self.process.frozen:
            raise BlockingIOError(errno.EAGAIN, "dead or frozen")
        if end is None:
            raise OSError(errno.ENOTCONN, "Transport endpoint is not connected")
        if end.broken:
            raise OSError(end.broken, "Connection reset by peer")
        if not end.inbox and not end.ended:
            raise BlockingIOError(errno.EAGAIN, "nothing yet")
        if len(end.inbox) > 1 and self.kernel.network.must_split():
            size = min(size, 1 + self.kernel.network.world.random.randrange(len(end.inbox)))
        return end.read(size)

    def close(self) -> None:
        super().close()
        if self.kernel.dead:
            return
        if self.end is not None:
            self.end.close()
        if self.backlog is not None:
            if self.local is not None and self.kernel.network.listeners.get(self.local) is self:
                del self.kernel.network.listeners[self.local]
            for end in self.backlog:
                end.close()


class VirtualPoller:
    """A level-triggered poller like epoll. Sockets that are ready at the same time are returned in random order."""

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._watched: dict[int, int] = {}
        self._hot: dict[int, None] = {}
        self._event = trio.Event()
        self.waiting = trio.CancelScope()

    def watch(self, fd: int, interest: int, *, known: bool) -> None:
        if fd not in self._kernel.open:
            raise OSError(errno.EBADF, "Bad file descriptor")
        if known != (fd in self._watched):
            raise OSError(errno.ENOENT if known else errno.EEXIST, "known or not")
        self._watched[fd] = interest
        self.poke(fd)

    def watch_end(self, fd: int) -> None:
        self.watch(fd, ENDED, known=False)

    def forget(self, fd: int) -> None:
        del self._watched[fd]
        self._hot.pop(fd, None)

    def lose(self, fd: int) -> None:
        """Stop watching a file descriptor that was closed, as the kernel does."""
        self._watched.pop(fd, None)
        self._hot.pop(fd, None)

    def poke(self, fd: int) -> None:
        """The state of a file descriptor has changed."""
        if fd in self._watched and fd not in self._hot:
            self._hot[fd] = None
            if not self._kernel.process.frozen:
                self._event.set()

    def wake(self) -> None:
        """Wake up and check all file descriptors."""
        self._event.set()

    def ready(self, limit: int) -> list[tuple[int, int]]:
        found = []
        for fd in list(self._hot):
            if events := self._events(fd):
                found.append((fd, events))
            else:
                del self._hot[fd]
        if len(found) > 1:
            self._kernel.network.world.random.shuffle(found)
        for fd, _ in found[:limit]:
            if self._watched[fd] == ENDED:
                self._watched[fd] = SPENT
        return found[:limit]

    def _events(self, fd: int) -> int:
        interest = self._watched[fd]
        return 0 if interest == SPENT else self._kernel.open[fd].events() & (interest | TROUBLE)

    async def wait(self) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        while self._kernel.process.frozen or not self._any():
            self._event = trio.Event()
            self.waiting = trio.CancelScope(shield=self._kernel.process.frozen)
            with self.waiting:
                await self._event.wait()
        await trio.lowlevel.cancel_shielded_checkpoint()

    def _any(self) -> bool:
        for fd in list(self._hot):
            if self._events(fd):
                return True
            del self._hot[fd]
        return False

    def close(self) -> None:
        self._kernel.pollers.remove(self)
