"""A network of socket pairs that look like TCP connections. They deliver within the call that sends, which loopback
does not promise, so a virtual clock never jumps past bytes in flight."""

from __future__ import annotations

import errno
import select
import socket
from contextlib import suppress
from types import SimpleNamespace

import trio

from trio_sentinel.runtime.sockets.poller import SystemSockets
from trio_sentinel.wire import resp

TCP_ESTABLISHED, TCP_CLOSE_WAIT = 1, 8


def without_threads(monkeypatch) -> None:
    """A virtual clock would jump while a thread works."""

    async def run_sync(function, *arguments, **_):
        await trio.lowlevel.checkpoint()
        return function(*arguments)

    monkeypatch.setattr(trio.to_thread, "run_sync", run_sync)
    monkeypatch.setattr(trio.from_thread, "check_cancelled", lambda: None)


def send_fin(sock: socket.socket) -> None:
    """What `close` does in TCP. On a socket pair, `close` acts like a reset."""
    with suppress(OSError):
        sock.shutdown(socket.SHUT_WR)


def is_ended_by_peer(sock: socket.socket) -> bool:
    """Even behind unread bytes."""
    poll = select.poll()
    poll.register(sock, select.POLLRDHUP)
    return bool(poll.poll(0))


class Process:
    """A server or a sentinel."""

    def __init__(self) -> None:
        self.sessions: list[SimpleNamespace] = []
        self.commands: list[str] = []
        self.errors: dict[str, str] = {}
        """The error for each command that begins with the key."""
        self.is_frozen = False

    async def answer(self, session: SimpleNamespace, *words: str) -> bytes:
        raise NotImplementedError

    def kill_clients(self) -> None:
        for session in self.sessions:
            session.scope.cancel()

    async def serve(self, sock: socket.socket) -> None:
        reader, stream = resp.RequestReader(2**30), trio.SocketStream(trio.socket.from_stdlib_socket(sock))
        with trio.CancelScope() as scope, suppress(trio.BrokenResourceError, trio.ClosedResourceError):
            self.sessions.append(session := SimpleNamespace(stream=stream, scope=scope))
            async for data in stream:
                reader.feed(data)
                while self.is_frozen:
                    await trio.sleep(0.1)
                while (request := reader.next(False)) is not None:
                    words = [*map(resp.decode, request)]
                    self.commands.append(command := " ".join(words))
                    assert len(self.commands) < 5000, "a busy loop, in which the virtual clock would never advance"
                    error = next((text for start, text in self.errors.items() if command.startswith(start)), "")
                    await stream.send_all(resp.error(error) if error else await self.answer(session, *words))
        self.sessions.remove(session)
        send_fin(sock)


class Socket(socket.socket):
    """The end that a reactor gets. `far` is the other one."""

    family = socket.AF_INET

    def __init__(self, network: Network, host: str) -> None:
        near, self.far = network.pair()
        super().__init__(fileno=near.detach())
        self.setblocking(False)
        self._network, self._host, self.backlog = network, host, []

    def connect_ex(self, address):
        return 0 if self._network.connect(address, self.far) else errno.ECONNREFUSED

    def accept(self):
        self.recv(1)  # one byte announces each client
        return self.backlog.pop(0)

    def getsockname(self):
        return self._host, 50_000

    def setsockopt(self, *option):
        pass

    def getsockopt(self, level, *option):
        if level != socket.IPPROTO_TCP:
            return super().getsockopt(level, *option)
        return bytes([TCP_CLOSE_WAIT if is_ended_by_peer(self) else TCP_ESTABLISHED])


class Network(SystemSockets):
    """Takes the place of `trio.open_tcp_stream`, and of a reactor's `Sockets`."""

    def __init__(self, nursery: trio.Nursery, monkeypatch, processes: dict) -> None:
        self.processes, self._nursery, self._sockets = processes, nursery, []
        monkeypatch.setattr(trio, "open_tcp_stream", self._open_stream)
        without_threads(monkeypatch)
        nursery.start_soon(self._close_at_the_end)

    async def _close_at_the_end(self) -> None:
        try:
            await trio.sleep_forever()
        finally:
            for sock in self._sockets:
                sock.close()

    def pair(self):
        self._sockets += (pair := super().pair())
        for sock in pair:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 * 1024)  # the default differs between machines
        return pair

    def stream(self, family: int) -> Socket:
        return Socket(self, "127.0.0.1")

    def connect(self, address: tuple[str, int], far: socket.socket) -> bool:
        if address in self.processes:
            self._nursery.start_soon(self.processes[address].serve, far)
        return address in self.processes

    async def _open_stream(self, host: str, port: int) -> trio.SocketStream:
        await trio.lowlevel.checkpoint()
        near, far = self.pair()
        if not self.connect((host, port), far):
            raise ConnectionRefusedError
        return trio.SocketStream(trio.socket.from_stdlib_socket(near))
