"""The connections of the HTTP port: anycorn speaks HTTP on each of them, this module accepts, counts and ends them.

anycorn shields what it sends from cancellation, so a client that stops reading would hold up the end of the program.
Here each connection can be shut down from outside, which ends such a send immediately.
"""

from __future__ import annotations

import errno
import socket
import ssl
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, MutableMapping
from contextlib import suppress
from typing import Any, Final, TypeAlias

import anyio
import trio
from anycorn.config import Config
from anycorn.events import Closed, RawData
from anycorn.tcp_server import TCPServer
from anycorn.typing import ConnectionState
from anycorn.worker_context import WorkerContext
from anyio.abc import SocketStream
from anyio.streams.tls import TLSAttribute, TLSStream
from attrs import Factory, define, field
from trio_util import RepeatedEvent

Message: TypeAlias = MutableMapping[str, Any]
Receive: TypeAlias = Callable[[], Awaitable[Message]]
Send: TypeAlias = Callable[[Message], Awaitable[None]]
Application: TypeAlias = Callable[[Message, Receive, Send], Awaitable[None]]

CERTIFICATE: Final = "trio_sentinel.certificate"
"""The key in the scope of a request for the client's verified certificate, as `ssl` shows it; None without one."""
MAX_CONNECTIONS: Final = 512
"""File descriptors are for servers and peers first. When all are taken, a newcomer gets the place of another one."""
CHUNK: Final = 4096
"""This many bytes are read at a time. Their cost is counted before more are read."""
MAX_HEADERS: Final = 16 * 1024
HEADERS_S: Final = 5.0
"""How long a connection may be without a complete request."""
SEND_S: Final = 20.0
"""How long a client may take to read what was sent before its connection ends."""
GRACE_S: Final = 0.3
"""How long running requests may take when the server stops."""
SWEEP_S: Final = 1.0
CPU_SHARE: Final = 0.4
CPU_BURST_S: Final = 0.5
"""The thread may use this share of a core, and this much more for a moment; then requests wait. The loop that monitors
cannot run while this thread does."""
ACCEPTS: Final = 64
REST: Final = 1.5
REST_S: Final = 0.02
"""After ACCEPTS new connections, the server rests for REST times as long as they took, but at most for REST_S. New
connections do not wait for earlier requests: a probe may be among them."""
NO_DESCRIPTORS: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})


def _config() -> Config:
    config = Config()
    config.errorlog = None  # errors go to the log of the sentinel
    config.h11_max_incomplete_size = config.h2_max_header_list_size = MAX_HEADERS
    config.h2_max_concurrent_streams = 8
    config.keep_alive_timeout = HEADERS_S
    config.include_server_header = False
    return config


@define(eq=False)
class Budget:
    """The CPU time of this thread."""

    clock_s: Callable[[], float] = time.monotonic
    used_s: Callable[[], float] = time.thread_time
    _left_s: float = field(default=CPU_BURST_S, init=False)
    _seen_s: tuple[float, float] = field(
        default=Factory(lambda self: (self.clock_s(), self.used_s()), takes_self=True), init=False
    )
    """Both clocks at the last look."""
    _turn: trio.StrictFIFOLock = field(factory=trio.StrictFIFOLock, init=False)

    async def wait(self) -> None:
        """Wait while too much was used. Tasks wait one after the other: if all went on together, they would use up
        the next seconds, too."""
        async with self._turn:
            while (left_s := self._count()) < 0:  # noqa: ASYNC110 - a clock sets no event
                await trio.sleep(-left_s / CPU_SHARE)

    def is_used_up(self) -> bool:
        """Whether a request has to wait now."""
        return self._turn.locked()

    def _count(self) -> float:
        before, self._seen_s = self._seen_s, (self.clock_s(), self.used_s())
        passed_s, used_s = self._seen_s[0] - before[0], self._seen_s[1] - before[1]
        self._left_s = min(CPU_BURST_S, self._left_s + passed_s * CPU_SHARE - used_s)
        return self._left_s


class _Tls(TLSStream):
    """A connection with TLS that does not show its client's chain of certificates. anycorn asks for it although nothing
    needs it, and fails where the client has none."""

    @property
    def extra_attributes(self) -> Mapping[Any, Callable[[], Any]]:
        shown = dict(super().extra_attributes)
        del shown[TLSAttribute.ssl_object]
        return shown


class _Http(TCPServer):
    """anycorn's side of one connection."""

    def __init__(self, budget: Budget, first: bytes, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._budget = budget
        self._first = first
        """What was read already."""

    async def _read_data(self) -> None:
        """Read until the client is gone. Bytes that never become a request have to wait for the budget, too."""
        data = self._first
        with suppress(anyio.ClosedResourceError, anyio.BrokenResourceError, anyio.EndOfStream, ssl.SSLZeroReturnError):
            while data:
                await self.protocol.handle(RawData(data))
                data = await self.stream.receive(CHUNK)
                await self._budget.wait()
        await self.protocol.handle(Closed())
        await self.context.terminated.set()  # else the task stays until the idle timeout, though the client is gone


@define(eq=False)
class Connection:
    """One accepted connection."""

    sock: socket.socket
    host: str = ""
    """Where it comes from."""
    first: bytes = b""
    """What was read when it was accepted."""
    scope: trio.CancelScope = field(factory=trio.CancelScope)
    """The scope of the task that serves it."""
    sends_since_s: float | None = None
    """When the current send began."""
    certificate: Mapping[str, Any] | None = None
    is_over: bool = False
    requests: int = 0
    """How many are being answered."""

    @property
    def sends_for_s(self) -> float:
        """How long the client has not read what was sent."""
        return 0.0 if self.sends_since_s is None else time.monotonic() - self.sends_since_s

    def shut_down(self) -> None:
        """End it now; tasks that send or receive on it get an error."""
        self.is_over = True
        with suppress(OSError):
            self.sock.shutdown(socket.SHUT_RDWR)
        self.scope.cancel()


@define(eq=False)
class Server:
    """Serves one listening socket until it is stopped. Lives on a loop of its own."""

    listener: socket.socket
    application: Application
    tls: Callable[[], ssl.SSLContext | None] | None = None
    """What new connections use now; certificates may be renewed."""
    report_bug: Callable[[Exception], None] = lambda error: None
    answer_probe: Callable[[bytes], bytes | None] = lambda request: None
    """The whole answer to a request that asks whether the sentinel lives; None for all others."""
    stopping: trio.Event = field(factory=trio.Event, init=False)
    """Set when the server stops; endless answers then end."""
    _connections: dict[Connection, None] = field(factory=dict, init=False)
    """The oldest one comes first."""
    _hosts: Counter[str] = field(factory=Counter, init=False)
    """How many connections each host has."""
    _budget: Budget = field(factory=Budget, init=False)
    _one_ended: RepeatedEvent = field(factory=RepeatedEvent, init=False)
    _config: Config = field(factory=_config, init=False)

    @property
    def connections(self) -> int:
        """How many there are."""
        return len(self._connections)

    async def run(self) -> None:
        """Serve until `stopping` is set."""
        with self.listener:
            async with trio.open_nursery() as connections:
                async with trio.open_nursery() as accepting:
                    accepting.start_soon(self._accept, connections)
                    accepting.start_soon(self._sweep)
                    await self.stopping.wait()
                    accepting.cancel_scope.cancel()
                self._end(lambda connection: not connection.requests)
                with trio.move_on_after(GRACE_S):
                    while self._connections:
                        await self._one_ended.wait()
                self._end(lambda connection: True)
                connections.cancel_scope.cancel()

    def _end(self, which: Callable[[Connection], bool]) -> None:
        for connection in self._connections:
            if which(connection):
                connection.shut_down()

    async def _accept(self, connections: trio.Nursery) -> None:
        while True:
            await trio.lowlevel.wait_readable(self.listener)
            began_s = time.thread_time()
            for _ in range(ACCEPTS):
                try:
                    sock, (host, *_) = self.listener.accept()
                except BlockingIOError:
                    break
                except OSError as error:
                    if error.errno in NO_DESCRIPTORS:
                        await trio.sleep(SWEEP_S)
                    continue
                first = self._first_bytes(sock)
                if first is None or self._is_too_much(host, first):
                    sock.close()
                    continue
                if len(self._connections) >= MAX_CONNECTIONS:
                    self._make_room()
                connection = Connection(sock, host, first)
                self._connections[connection] = None
                self._hosts[host] += 1
                connections.start_soon(self._serve, connection)
            await trio.sleep(min(REST * (time.thread_time() - began_s), REST_S))

    def _first_bytes(self, sock: socket.socket) -> bytes | None:
        """What a newcomer has sent already; None if nothing is left to do, as for a probe, which is answered now."""
        sock.setblocking(False)
        if self.tls is not None:
            return b""
        try:
            first = sock.recv(CHUNK)
            if first and (answer := self.answer_probe(first)) is not None:
                sock.send(answer)
                return None
        except BlockingIOError:
            return b""
        except OSError:
            return None
        return first or None

    def _is_too_much(self, host: str, first: bytes) -> bool:
        """Whether a request is one of a flood: its host has half of the places, and requests wait for their time."""
        return bool(first) and self._hosts[host] > MAX_CONNECTIONS / 2 and self._budget.is_used_up()

    def _make_room(self) -> None:
        """End a connection of the host that has most of them, if possible one without a request. A client that takes
        all places must not keep out the probes that decide whether this sentinel is restarted."""
        busiest = max(self._hosts, key=self._hosts.__getitem__)
        theirs = [connection for connection in self._connections if connection.host == busiest]
        one = next((connection for connection in theirs if not connection.requests), theirs[0])
        one.shut_down()
        self._forget(one)

    def _forget(self, connection: Connection) -> None:
        """Its place is free."""
        if connection in self._connections:
            del self._connections[connection]
            self._hosts[connection.host] -= 1
            if not self._hosts[connection.host]:
                del self._hosts[connection.host]

    async def _serve(self, connection: Connection) -> None:
        try:
            with connection.scope:
                await self._speak(connection)
        finally:
            self._forget(connection)
            self._one_ended.set()
            connection.sock.close()

    async def _speak(self, connection: Connection) -> None:
        try:
            if first := connection.first:
                await self._budget.wait()
            stream: Any = await SocketStream.from_socket(connection.sock)
            if self.tls is not None:
                with trio.fail_after(HEADERS_S):
                    stream = await _Tls.wrap(stream, ssl_context=self.tls(), server_side=True)
                connection.certificate = stream.extra(TLSAttribute.peer_certificate, None)
            if not first:
                with trio.fail_after(HEADERS_S):
                    first = await stream.receive(CHUNK)
                    if (answer := self.answer_probe(first)) is not None:
                        await stream.send(answer)
                        return
                await self._budget.wait()
            state = ConnectionState({})
            application = self._wrapped(connection)
            await _Http(self._budget, first, application, self._config, WorkerContext(None), state, stream).run()
        except* Exception:
            pass  # it is gone, or sent what anycorn cannot read; errors of the application are reported below

    def _wrapped(self, connection: Connection) -> Any:
        """The application, as anycorn calls it."""

        async def timed(send: Send, message: Message) -> None:
            if connection.is_over:
                raise ConnectionAbortedError  # anycorn would ignore what is sent, and an endless answer never end
            connection.sends_since_s = time.monotonic()
            try:
                await send(message)
            except ssl.SSLError as error:  # the client has closed TLS, as HAProxy does with a check that it gives up
                raise ConnectionAbortedError from error
            connection.sends_since_s = None

        async def call(scope: Message, receive: Receive, send: Send, *threads: object) -> None:
            if scope["type"] != "http":
                await send({"type": "websocket.close"})
                return
            scope[CERTIFICATE] = connection.certificate
            connection.requests += 1
            try:
                await self._budget.wait()
                await self.application(scope, receive, lambda message: timed(send, message))
            except ConnectionAbortedError:
                pass
            except Exception as error:
                self.report_bug(error)
            finally:
                connection.requests -= 1
                if self.stopping.is_set():
                    connection.shut_down()

        return call

    async def _sweep(self) -> None:
        """End connections whose clients do not read."""
        while True:
            await trio.sleep(SWEEP_S)
            self._end(lambda connection: connection.sends_for_s > SEND_S)
