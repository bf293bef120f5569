"""The reactor with real sockets on loopback: turns, back-pressure, half-closed connections, errors, and the end."""

from __future__ import annotations

import contextlib
import errno
import gc
import os
import resource
import socket
import ssl
import struct
from collections.abc import Callable, Iterator

import attrs
import pytest
import trio
import trio.testing

from tests.unit.runtime.sockets.running import open_reactor
from trio_sentinel.interfaces import Socket, Transport
from trio_sentinel.runtime.sockets import dialing
from trio_sentinel.runtime.sockets.poller import READ, WRITE, EpollPoller, SystemSockets
from trio_sentinel.runtime.sockets.reactor import DIALS_AT_ONCE, TURN_S, Reactor
from trio_sentinel.runtime.sockets.transport import CHUNK, HIGH_WATER, SocketTransport


@attrs.define(eq=False)
class Echo:
    """A handler that sends back what it receives, and records all calls."""

    transport: Transport
    heard: bytearray = attrs.Factory(bytearray)
    events: list[str] = attrs.Factory(list)
    on_data: Callable[[Echo, bytes], None] | None = None

    def received(self, data: bytes) -> None:
        self.heard += data
        if self.on_data is not None:
            self.on_data(self, data)
        else:
            self.transport.send(data)

    def ended(self) -> None:
        self.events.append("ended")
        self.transport.close()

    def drained(self) -> None:
        self.events.append("drained")

    def lost(self, reason: str) -> None:
        self.events.append(f"lost {reason}")


class LocalServer:
    """A listener on a free port, and the handlers of its connections."""

    def __init__(
        self, reactor: Reactor, on_data: Callable[[Echo, bytes], None] | None = None, *, urgent: bool = True
    ) -> None:
        sock = socket.create_server(("127.0.0.1", 0), backlog=200)
        self.address: tuple[str, int] = sock.getsockname()
        self.handlers: list[Echo] = []
        self.troubles: list[str] = []
        self._on_data = on_data
        self._urgent = urgent
        self.listening = reactor.listen(sock, self.accepted, on_trouble=self.troubles.append)

    def accepted(self, transport: Transport) -> Echo:
        transport.set_urgent(self._urgent)
        self.handlers.append(Echo(transport, on_data=self._on_data))
        return self.handlers[-1]

    async def connect(self) -> trio.SocketStream:
        client = socket.create_connection(self.address)
        _clients.append(client)
        return trio.SocketStream(trio.socket.from_stdlib_socket(client))


_clients: list[socket.socket] = []


@pytest.fixture(autouse=True)
def close_clients() -> Iterator[None]:
    yield
    while _clients:
        _clients.pop().close()


async def wait_until(true: Callable[[], bool]) -> None:
    with trio.fail_after(60):
        while not true():
            await trio.sleep(0.002)


async def read_exactly(stream: trio.SocketStream, size: int) -> bytes:
    data = bytearray()
    with trio.fail_after(60):
        while len(data) < size:
            more = await stream.receive_some(65536)
            assert more, f"end after {len(data)} of {size} bytes"
            data += more
    return bytes(data)


def test_a_poller_reports_only_what_was_asked_for() -> None:
    poller = EpollPoller()
    near, far = socket.socketpair()
    with near, far:
        far.send(b"x")  # so `near` is readable and writable
        for number, interest in enumerate((0, READ, 0, WRITE, READ | WRITE, 0)):
            poller.watch(near.fileno(), interest, known=number > 0)
            assert poller.ready(10) == ([(near.fileno(), interest)] if interest else [])
        poller.forget(near.fileno())
        poller.close()


async def test_every_client_gets_its_answer() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        streams = [await server.connect() for _ in range(150)]
        for number, stream in enumerate(streams):
            await stream.send_all(b"%d;" % number)
        for number, stream in enumerate(streams):
            assert await read_exactly(stream, len(b"%d;" % number)) == b"%d;" % number
        assert reactor.connections == 150
        for stream in streams:
            await stream.aclose()
        await wait_until(lambda: reactor.connections == 0)
        assert {event for handler in server.handlers for event in handler.events} == {"ended"}


async def test_addresses_are_shown_as_text() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        stream = await server.connect()
        await wait_until(lambda: bool(server.handlers))
        transport = server.handlers[0].transport
        assert transport.local == f"127.0.0.1:{server.address[1]}"
        assert transport.local_host == "127.0.0.1"
        assert transport.remote == f"127.0.0.1:{stream.socket.getsockname()[1]}"


async def test_unix_clients_are_known_by_the_path_of_the_listener(tmp_path: object) -> None:
    path = f"{tmp_path}/s"
    sock = socket.socket(socket.AF_UNIX)
    sock.bind(path)
    sock.listen()
    met: list[Echo] = []

    def accepted(transport: Transport) -> Echo:
        met.append(Echo(transport))
        return met[-1]

    async with open_reactor() as reactor:
        reactor.listen(sock, accepted)
        stream = await trio.open_unix_socket(path)
        await stream.send_all(b"hi")
        assert await read_exactly(stream, 2) == b"hi"
        assert (met[0].transport.remote, met[0].transport.local_host) == (f"{path}:0", "")
        await stream.aclose()


async def test_a_connection_with_many_unsent_bytes_is_not_read() -> None:
    """Unsent replies stop at the high water mark; all of them arrive once the client reads."""
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        hog = await server.connect()
        total = 24 * 1024 * 1024
        async with trio.open_nursery() as nursery:
            nursery.start_soon(hog.send_all, b"x" * total)
            await wait_until(lambda: bool(server.handlers) and server.handlers[0].transport.unsent > HIGH_WATER)
            await trio.sleep(0.05)
            heard = len(server.handlers[0].heard)
            assert server.handlers[0].transport.unsent <= HIGH_WATER + 16 * 1024
            other = await server.connect()
            await other.send_all(b"me too")
            assert await read_exactly(other, 6) == b"me too"
            assert len(server.handlers[0].heard) == heard
            assert len(await read_exactly(hog, total)) == total
        assert server.handlers[0].events.count("drained") >= 1
        assert server.handlers[0].transport.unsent == 0


async def test_a_turn_reads_a_connection_once() -> None:
    """So other clients wait for one chunk of a client that sends very much, not for all its data."""
    order: list[int] = []

    def note(handler: Echo, data: bytes) -> None:
        order.append(id(handler))

    reactor = Reactor()
    try:
        server = LocalServer(reactor, note)
        greedy, modest = await server.connect(), await server.connect()
        await trio.testing.wait_all_tasks_blocked()
        reactor.turn()
        for _ in range(8):
            await greedy.send_all(b"x" * 16384)
        await modest.send_all(b"x")
        await trio.sleep(0.02)
        reactor.turn()
        assert len(order) == 2
        assert len(set(order)) == 2
    finally:
        reactor.close_all()


async def test_half_closing_clients_still_get_their_replies() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        stream = await server.connect()
        await stream.send_all(b"last words")
        await stream.send_eof()
        assert await read_exactly(stream, 10) == b"last words"
        assert await stream.receive_some(1) == b""


async def test_closing_sends_what_is_unsent_first() -> None:
    size = 3 * 1024 * 1024

    def answer_and_close(handler: Echo, data: bytes) -> None:
        handler.transport.send(b"y" * size)
        handler.transport.close()
        handler.transport.send(b"never")

    async with open_reactor() as reactor:
        server = LocalServer(reactor, answer_and_close)
        stream = await server.connect()
        await stream.send_all(b"?")
        await wait_until(lambda: bool(server.handlers and server.handlers[0].heard))
        assert await read_exactly(stream, size) == b"y" * size
        assert await stream.receive_some(1) == b""
        await wait_until(lambda: reactor.connections == 0)
        assert server.handlers[0].events == []


async def test_a_closed_connection_does_not_linger_for_a_client_that_never_reads(
    autojump_clock: trio.testing.MockClock,
) -> None:
    reactor = Reactor()
    server = LocalServer(reactor, lambda handler, data: handler.transport.send(b"z" * 30_000_000))
    client = socket.create_connection(server.address)
    client.send(b"?")
    async with trio.open_nursery() as nursery:
        reactor.turn()
        while not (server.handlers and server.handlers[0].heard):
            reactor.turn()
        server.handlers[0].transport.close()
        assert reactor.connections == 1
        nursery.start_soon(reactor.run)
        await trio.sleep(11)
        assert reactor.connections == 0
        nursery.cancel_scope.cancel()
    client.close()


async def test_a_reset_is_reported_once_and_other_connections_stay_open() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        rude, kind = await server.connect(), await server.connect()
        await rude.send_all(b"a")
        assert await read_exactly(rude, 1) == b"a"
        rude.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        rude.socket.close()
        await wait_until(lambda: reactor.connections == 1)
        await kind.send_all(b"b")
        assert await read_exactly(kind, 1) == b"b"
        events = [handler.events for handler in server.handlers if handler.events]
        assert events == [["lost Connection reset by peer"]]


async def test_a_reset_is_noticed_while_reading_is_paused() -> None:
    """epoll always reports the error, so otherwise the reactor would run in a busy loop."""
    async with open_reactor() as reactor:
        server = LocalServer(reactor, lambda handler, data: handler.transport.pause())
        stream = await server.connect()
        await stream.send_all(b"a")
        await wait_until(lambda: bool(server.handlers and server.handlers[0].heard))
        stream.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        stream.socket.close()
        await wait_until(lambda: reactor.connections == 0)
        assert server.handlers[0].events == ["lost Connection reset by peer"]


async def test_resume_reads_again() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor, lambda handler, data: handler.transport.pause())
        stream = await server.connect()
        await stream.send_all(b"a")
        await wait_until(lambda: bool(server.handlers and server.handlers[0].heard))
        await stream.send_all(b"b")
        await trio.sleep(0.02)
        assert server.handlers[0].heard == b"a"
        server.handlers[0].transport.resume()
        await wait_until(lambda: server.handlers[0].heard == b"ab")


async def test_a_failing_send_is_reported_later_not_inside_send() -> None:
    """Otherwise a loop over subscribers would fail, because the handler removes one of them."""
    async with open_reactor() as reactor:
        server = LocalServer(reactor, lambda handler, data: handler.transport.pause())
        stream = await server.connect()
        await stream.send_all(b"a")
        await wait_until(lambda: bool(server.handlers and server.handlers[0].heard))
        handler = server.handlers[0]
        stream.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        stream.socket.close()
        handler.transport.send(b"1")
        handler.transport.send(b"2")
        assert handler.events == []
        await wait_until(lambda: len(handler.events) == 1)
        assert handler.events[0].startswith("lost ")


async def test_a_connection_that_is_lost_while_its_handler_is_made_is_told_to_the_handler() -> None:
    """The process at the other end has died since it was connected to."""
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()

        def made(transport: SocketTransport) -> Echo:
            transport._sock.shutdown(socket.SHUT_WR)
            transport.send(b"hello")
            return calls.made(transport)

        reactor.dial(server.address, made, on_failed=calls.failures.append)
        await wait_until(lambda: bool(calls.handlers and calls.handlers[0].events))
        assert calls.handlers[0].events == [f"lost {os.strerror(errno.EPIPE)}"]


async def test_sending_while_the_reactor_sleeps_needs_no_turn() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        stream = await server.connect()
        await wait_until(lambda: bool(server.handlers))
        await trio.testing.wait_all_tasks_blocked()
        server.handlers[0].transport.send(b"data")
        assert await read_exactly(stream, 4) == b"data"


async def test_deferred_callbacks_run_at_the_end_of_the_turn_and_wake_a_sleeping_reactor() -> None:
    story: list[str] = []

    def tell(handler: Echo, data: bytes) -> None:
        reactor.defer(first)
        story.append("heard")

    def first() -> None:
        story.append("first")
        reactor.defer(lambda: story.append("second"))

    async with open_reactor() as reactor:
        server = LocalServer(reactor, tell)
        stream = await server.connect()
        await stream.send_all(b"a")
        await wait_until(lambda: len(story) == 3)
        assert story == ["heard", "first", "second"]
        await trio.testing.wait_all_tasks_blocked()
        reactor.defer(lambda: story.append("woken"))
        assert story[-1] == "second"
        await wait_until(lambda: story[-1] == "woken")


async def test_a_reused_descriptor_does_not_inherit_an_event() -> None:
    """A handler closes another connection whose event still waits, and a new socket gets the same descriptor number."""
    reactor = Reactor()
    fresh: list[socket.socket] = []
    try:

        def swap(handler: Echo, data: bytes) -> None:
            for other in server.handlers:
                if other is not handler:
                    number = other.transport.fd  # type: ignore[attr-defined]
                    other.transport.close(flush=False)
                    near, far = socket.socketpair()
                    near.setblocking(False)
                    fresh.extend([near, far])
                    if near.fileno() == number:
                        reactor.adopt(near, "", lambda transport: Echo(transport, on_data=crash), None)

        def crash(handler: Echo, data: bytes) -> None:
            raise AssertionError("the new socket got the event of the old one")

        server = LocalServer(reactor, swap)
        one, two = socket.create_connection(server.address), socket.create_connection(server.address)
        reactor.turn()
        one.send(b"a")
        two.send(b"b")
        reactor.turn()
        assert fresh, "no handler ran"
        assert sorted(len(handler.heard) for handler in server.handlers) == [0, 1]
    finally:
        reactor.close_all()
        for sock in [*fresh, one, two]:
            sock.close()


async def test_accepting_is_bounded_per_turn() -> None:
    reactor = Reactor()
    try:
        server = LocalServer(reactor)
        clients = [socket.create_connection(server.address) for _ in range(100)]
        reactor.turn()
        assert len(server.handlers) == 64
        reactor.turn()
        assert len(server.handlers) == 100
    finally:
        reactor.close_all()
        for client in clients:
            client.close()


async def test_without_free_descriptors_clients_are_rejected_without_a_busy_loop() -> None:
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        clients = [socket.socket() for _ in range(3)]
        hoard: list[int] = []
        highest = max(int(name) for name in os.listdir("/proc/self/fd"))
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (highest + 8, before[1]))
            with pytest.raises(OSError, match="Too many open files"):
                while True:
                    hoard.append(os.open(os.devnull, os.O_RDONLY))
            for client in clients:
                client.connect(server.address)
            await wait_until(lambda: bool(server.troubles))
            turns = 0
            original = reactor.turn

            def counted() -> None:
                nonlocal turns
                turns += 1
                original()

            reactor.turn = counted  # type: ignore[method-assign]
            await trio.sleep(0.1)
            assert turns < 10
            assert server.troubles[0] == "Too many open files"
            for client in clients:
                client.settimeout(5)
                assert client.recv(1) == b""
        finally:
            for fd in hoard:
                os.close(fd)
            resource.setrlimit(resource.RLIMIT_NOFILE, before)
            for client in clients:
                client.close()
        stream = await server.connect()
        await stream.send_all(b"again")
        assert await read_exactly(stream, 5) == b"again"


async def test_without_a_spare_descriptor_the_listener_pauses() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        listening = server.listening
        assert listening._spare is not None
        listening._spare.close()
        listening._spare = None
        listening.paused = True
        reactor.watch(listening, 0)
        reactor.call_later(listening._unpause, 0.05)
        stream = await server.connect()
        await stream.send_all(b"hello")
        assert await read_exactly(stream, 5) == b"hello"
        assert listening._spare is not None


async def test_the_end_of_the_reactor_closes_everything() -> None:
    gc.collect()  # closes what earlier tests left open, so that it is not closed during this test
    fds = len(os.listdir("/proc/self/fd"))
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        streams = [await server.connect() for _ in range(20)]
        await wait_until(lambda: len(server.handlers) == 20)
    for stream in streams:
        assert await stream.receive_some(1) == b""
        await stream.aclose()
    with pytest.raises(OSError):
        await server.connect()
    assert [handler.events for handler in server.handlers] == [[]] * 20
    assert len(os.listdir("/proc/self/fd")) <= fds


def test_callbacks_for_a_closed_reactor_are_accepted_and_never_run() -> None:
    """The last users of a reactor may close their connections after it."""
    reactor = Reactor()
    reactor.close_all()
    reactor.defer(pytest.fail)
    reactor.call_after_round(pytest.fail)


async def test_closing_a_listener_keeps_its_connections() -> None:
    async with open_reactor() as reactor:
        server = LocalServer(reactor)
        stream = await server.connect()
        await wait_until(lambda: bool(server.handlers))
        server.listening.close()
        with pytest.raises(OSError):
            await server.connect()
        await stream.send_all(b"still")
        assert await read_exactly(stream, 5) == b"still"


# ---------------------------------------------------------------- dialing


class Calls:
    """Records which callback a dialing called."""

    def __init__(self) -> None:
        self.handlers: list[Echo] = []
        self.failures: list[str] = []

    def made(self, transport: Transport) -> Echo:
        self.handlers.append(Echo(transport, on_data=lambda handler, data: None))
        return self.handlers[-1]

    @property
    def called(self) -> bool:
        return bool(self.handlers or self.failures)


async def test_dialing_connects_and_talks() -> None:
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        dialing = reactor.dial(server.address, calls.made, on_failed=calls.failures.append)
        assert not calls.called
        await wait_until(lambda: calls.called)
        calls.handlers[0].transport.send(b"ping")
        await wait_until(lambda: calls.handlers[0].heard == b"ping")
        assert calls.handlers[0].transport.local_host == "127.0.0.1"
        dialing.close()
        calls.handlers[0].transport.send(b"pong")
        await wait_until(lambda: calls.handlers[0].heard == b"pingpong")


async def test_an_attempt_that_has_ended_is_found_without_a_turn_of_the_reactor() -> None:
    """On loopback a connection is made at once."""
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        reactor.dial(server.address, calls.made, on_failed=calls.failures.append).read_now()
        assert len(calls.handlers) == 1
        full = socket.create_server(("127.0.0.1", 0), backlog=0)
        with full, socket.create_connection(full.getsockname()), socket.socket() as second:
            second.setblocking(False)
            second.connect_ex(full.getsockname())
            waiting = reactor.dial(full.getsockname(), calls.made, on_failed=calls.failures.append)
            waiting.read_now()  # nobody accepts it
            assert (len(calls.handlers), calls.failures) == (1, [])
            waiting.close()


async def test_an_attempt_may_be_reported_as_ready_after_its_end_was_found() -> None:
    """The reactor had collected it already. With TLS the attempt goes on with its handshake then."""
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        tls = ssl.create_default_context()
        tls.check_hostname = False
        attempt = reactor.dial(server.address, calls.made, on_failed=calls.failures.append, tls=tls)
        attempt.read_now()
        attempt.on_ready(WRITE)
        assert not calls.called
        attempt.close()


async def test_an_answer_that_nobody_has_seen_yet_is_no_reason_for_another_attempt() -> None:
    """This process had no time to look."""
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        attempt = reactor.dial(server.address, calls.made, on_failed=calls.failures.append)
        assert attempt._sock is not None
        attempt._renew(attempt._sock, server.address, None)
        assert (len(calls.handlers), reactor.unanswered) == (1, set())


async def test_an_attempt_without_an_answer_is_made_again_with_another_socket(monkeypatch: pytest.MonkeyPatch) -> None:
    """The system repeats its packet ever more rarely, and would find a machine late that is back."""
    monkeypatch.setattr(dialing, "UNANSWERED_S", (0.01, 0.03))
    async with open_reactor() as reactor:
        calls, ports = Calls(), set[int]()
        full = socket.create_server(("127.0.0.1", 0), backlog=0)
        with full, socket.create_connection(full.getsockname()), socket.socket() as second:
            second.setblocking(False)
            second.connect_ex(full.getsockname())
            attempt = reactor.dial(full.getsockname(), calls.made, on_failed=calls.failures.append)

            def has_tried_often() -> bool:
                if attempt.fd >= 0:
                    with socket.socket(fileno=os.dup(attempt.fd)) as same:
                        ports.add(same.getsockname()[1])
                return len(ports) > 2

            await wait_until(has_tried_often)
            assert reactor.unanswered == {attempt}
            assert not calls.called
            full.setblocking(False)
            while not calls.called:
                with contextlib.suppress(BlockingIOError):
                    full.accept()[0].close()
                await trio.sleep(0.01)
            assert (len(calls.handlers), calls.failures, reactor.unanswered) == (1, [], set())


@pytest.mark.parametrize(
    ("host", "source", "reason"),
    [
        ("127.0.0.1", None, "Connection refused"),
        ("127.0.0.1", "203.0.113.77", "Can't bind socket: Cannot assign requested address"),
        ("not numeric", None, None),
    ],
)
async def test_a_failed_dialing_is_reported_later(host: str, source: str | None, reason: str | None) -> None:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
        async with open_reactor() as reactor:
            calls = Calls()
            attempt = reactor.dial((host, port), calls.made, on_failed=calls.failures.append, source_address=source)
            assert not calls.called
            await wait_until(lambda: calls.called)
            assert len(calls.failures) == 1
            assert attempt.refused is (reason == "Connection refused")
            assert reason in (None, calls.failures[0])


async def test_an_unknown_zone_causes_no_dns_request(monkeypatch: pytest.MonkeyPatch) -> None:
    """`connect` would look up ``fe80::1%zone`` as a host name, which may take seconds."""
    asked: list[int] = []

    def numeric_only(host: str, port: int, *, flags: int, **_: object) -> list[object]:
        asked.append(flags)
        raise socket.gaierror(socket.EAI_NONAME, "no such zone")

    monkeypatch.setattr(socket, "getaddrinfo", numeric_only)
    async with open_reactor() as reactor:
        calls = Calls()
        reactor.dial(("fe80::1%no-such-zone", 6379), calls.made, on_failed=calls.failures.append)
        await wait_until(lambda: calls.called)
        assert (asked, calls.failures) == ([socket.AI_NUMERICHOST], ["no such zone"])


async def test_several_connections_use_the_source_address() -> None:
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        for _ in range(2):
            reactor.dial(server.address, calls.made, on_failed=calls.failures.append, source_address="127.0.0.9")
        await wait_until(lambda: len(calls.handlers) + len(calls.failures) == 2)
        assert [handler.transport.local_host for handler in calls.handlers] == ["127.0.0.9"] * 2


async def test_a_closed_dialing_calls_no_callback() -> None:
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        reactor.dial(server.address, calls.made, on_failed=calls.failures.append).close()
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            reactor.dial(free.getsockname(), calls.made, on_failed=calls.failures.append).close()
        await trio.sleep(0.05)
        assert not calls.called


async def test_many_dialings_do_not_begin_in_one_turn() -> None:
    async with open_reactor() as reactor:
        server, calls = LocalServer(reactor), Calls()
        dialings = [reactor.dial(server.address, calls.made, on_failed=calls.failures.append) for _ in range(200)]
        begun = [dialing.fd >= 0 for dialing in dialings]
        assert begun == [True] * DIALS_AT_ONCE + [False] * (200 - DIALS_AT_ONCE)
        dialings[-1].close()
        await wait_until(lambda: len(calls.handlers) == 199)
        await trio.sleep(0.05)
        assert len(calls.handlers) == 199, "a dialing that was closed while it waited must not connect"
        assert not calls.failures


async def test_a_socket_connected_to_itself_counts_as_refused() -> None:
    """The system may choose the dialled port for our own end. Then the socket connects to itself, although no process
    listens on that port."""
    async with open_reactor() as reactor:
        calls = Calls()
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            address = probe.getsockname()
        dialing = reactor.dial(address, calls.made, on_failed=calls.failures.append)
        dialing.close()
        sock = socket.socket()
        sock.bind(address)
        sock.setblocking(False)
        sock.connect_ex(address)
        again = reactor.dial(address, calls.made, on_failed=calls.failures.append)
        again.close()
        again.closed = False
        again._make_handler, again._on_failed = calls.made, calls.failures.append
        again._sock = sock
        reactor.watch(again, 4)
        await wait_until(lambda: calls.called)
        assert calls.failures == ["Connection refused"]


class ResetSocket(socket.socket):
    """A socket that connects, but its other end is gone when it is first used."""

    def getpeername(self) -> object:
        raise OSError(errno.ENOTCONN, os.strerror(errno.ENOTCONN))


class ResetSockets(SystemSockets):
    """Makes them."""

    def stream(self, family: int) -> Socket:
        sock = ResetSocket(family, socket.SOCK_STREAM)
        sock.setblocking(False)
        return sock


async def test_a_connection_reset_before_its_first_use_counts_as_failed() -> None:
    reactor, calls = Reactor(sockets=ResetSockets()), Calls()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(reactor.run)
        server = LocalServer(reactor)
        reactor.dial(server.address, calls.made, on_failed=calls.failures.append)
        await wait_until(lambda: calls.called)
        assert calls.failures == [os.strerror(errno.ENOTCONN)]
        nursery.cancel_scope.cancel()


# ---------------------------------------------------------------- what is not urgent


async def test_what_is_not_urgent_waits_to_be_read_together() -> None:
    async with open_reactor(later=EpollPoller()) as reactor:
        patient, usual = LocalServer(reactor, urgent=False), LocalServer(reactor)
        streams = [await patient.connect() for _ in range(20)]
        hasty = await usual.connect()
        await wait_until(lambda: len(patient.handlers) + len(usual.handlers) == 21)
        for stream in (*streams, hasty):
            await stream.send_all(b"x")
        await wait_until(lambda: usual.handlers[0].heard)
        assert not any(handler.heard for handler in patient.handlers)
        patient.handlers[7].transport.set_urgent(True)
        await wait_until(lambda: patient.handlers[7].heard)
        assert sum(len(handler.heard) for handler in patient.handlers) == 1, "it is urgent now"
        reactor.read_waiting()
        assert [len(handler.heard) for handler in patient.handlers] == 20 * [1]


async def test_sockets_that_are_too_many_for_one_look_are_read_in_the_next_turns(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise the replies of thousands of servers would pile up: only some would be read at a time."""
    monkeypatch.setattr("trio_sentinel.runtime.sockets.reactor.EVENTS_PER_TURN", 4)
    async with open_reactor(later=EpollPoller()) as reactor:
        server = LocalServer(reactor, urgent=False)
        streams = [await server.connect() for _ in range(20)]
        await wait_until(lambda: len(server.handlers) == 20)
        for stream in streams:
            await stream.send_all(b"x")
        reactor.read_waiting()
        await wait_until(lambda: sum(len(handler.heard) for handler in server.handlers) == 20)


async def test_a_long_reply_is_read_to_its_end() -> None:
    """The reply to a PING may wait behind it."""
    async with open_reactor(later=EpollPoller()) as reactor:
        server = LocalServer(reactor, lambda echo, data: None, urgent=False)
        stream = await server.connect()
        await wait_until(lambda: server.handlers)
        await stream.send_all(bytes(5 * CHUNK + 1))
        reactor.read_waiting()
        await wait_until(lambda: len(server.handlers[0].heard) == 5 * CHUNK + 1)


async def test_urgent_connections_come_first_and_leave_time_for_the_others() -> None:
    """However much they bring: a server whose replies are never read would seem to be down."""
    clock = iter(range(10**9))
    order: list[str] = []
    reactor = Reactor(later=EpollPoller(), stopwatch_s=lambda: next(clock) * TURN_S * 0.3)
    patient = LocalServer(reactor, lambda echo, data: order.append("patient"), urgent=False)
    usual = LocalServer(reactor, lambda echo, data: order.append("urgent"))
    streams = [await server.connect() for server in 10 * (patient, usual)]
    while len(patient.handlers) + len(usual.handlers) < 20:
        reactor.turn()
    for stream in streams:
        await stream.send_all(b"x")
    reactor.more = True
    reactor.turn()
    assert order[0] == "urgent"
    assert order[-1] == "patient"
    while len(order) < 20:
        reactor.turn()
    reactor.close_all()


# ---------------------------------------------------------------- fairness


async def test_a_turn_ends_when_its_time_is_over_and_the_next_one_continues() -> None:
    """Every ready connection is served exactly once in a round, and other tasks run between the turns."""
    clock = iter(range(10**9))
    served: list[object] = []

    def note(echo: Echo, data: bytes) -> None:
        served.append(echo)
        echo.transport.send(data)

    reactor = Reactor(stopwatch_s=lambda: next(clock) * TURN_S * 0.4)
    server = LocalServer(reactor, note)
    streams = [await server.connect() for _ in range(20)]
    while len(server.handlers) < 20:
        reactor.turn()
    for stream in streams:
        await stream.send_all(b"x" * 20_000)  # more than one read
    turns = 0
    while len(served) < 40:
        before = len(served)
        reactor.turn()
        turns += 1
        assert len(served) - before <= 3, "one turn served too many"
    assert turns >= 13
    assert len(set(served[:20])) == len(set(served[20:])) == 20, "a connection was served twice in a round"
    reactor.close_all()


async def test_call_after_round_runs_after_all_ready_connections() -> None:
    clock = iter(range(10**9))
    reactor = Reactor(stopwatch_s=lambda: next(clock) * TURN_S * 0.6)  # a turn has time for two calls
    order: list[str] = []

    def note(echo: Echo, data: bytes) -> None:
        order.append(data.decode())
        if len(order) < 5:
            reactor.call_after_round(lambda: note(echo, b"more"))

    server = LocalServer(reactor, note)
    hog, other = await server.connect(), await server.connect()
    while len(server.handlers) < 2:
        reactor.turn()
    await hog.send_all(b"hog")
    reactor.turn()
    await other.send_all(b"other")
    while len(order) < 5:
        reactor.turn()
    assert order[:5] == ["hog", "more", "other", "more", "more"]
    reactor.close_all()


async def test_call_after_round_waits_for_connections_that_a_short_turn_did_not_reach() -> None:
    clock = iter(range(10**9))
    reactor = Reactor(stopwatch_s=lambda: next(clock) * TURN_S)  # each turn serves one connection
    order: list[str] = []
    server = LocalServer(reactor, lambda echo, data: order.append(data.decode()))
    streams = [await server.connect() for _ in range(3)]
    while len(server.handlers) < 3:
        reactor.turn()
    for stream in streams:
        await stream.send_all(b"served")
    reactor.call_after_round(lambda: order.append("after the round"))
    while len(order) < 4:
        reactor.turn()
    assert order == ["served"] * 3 + ["after the round"]
    reactor.close_all()


async def test_call_after_round_needs_no_ready_connection() -> None:
    async with open_reactor() as reactor:
        await trio.testing.wait_all_tasks_blocked()
        done = trio.Event()
        reactor.call_after_round(lambda: reactor.call_after_round(done.set))
        with trio.fail_after(60):
            await done.wait()
