"""TLS over sockets and in memory: handshakes, certificates, closing, pauses, large replies."""

from __future__ import annotations

import socket
import ssl
import weakref
from collections.abc import Callable

import attrs
import pytest
import trio
import trio.testing
import trustme

from tests.unit.runtime.sockets.running import open_reactor
from trio_sentinel.interfaces import Transport
from trio_sentinel.runtime.sockets.reactor import Reactor
from trio_sentinel.runtime.sockets.tls import TlsTransport
from trio_sentinel.runtime.sockets.transport import SocketTransport


@attrs.define(eq=False)
class RecordingHandler:
    """Records what one side receives, and the other calls."""

    transport: Transport
    heard: bytearray = attrs.Factory(bytearray)
    events: list[str] = attrs.Factory(list)
    answer: Callable[[bytes], bytes] = lambda data: b""
    pauses: bool = False
    rests: bool = False

    def received(self, data: bytes) -> None:
        self.heard += data
        if self.pauses:
            self.transport.pause()
        if self.rests:
            self.transport.rest()
        reply = self.answer(data)
        if reply:
            self.transport.send(reply)

    def ended(self) -> None:
        self.events.append("ended")

    def drained(self) -> None:
        self.events.append("drained")

    def lost(self, reason: str) -> None:
        self.events.append(f"lost {reason}")


@attrs.frozen
class Certificates:
    """A certificate authority, a context for a server that requires certificates, and one for a client that has one."""

    authority: trustme.CA
    server: ssl.SSLContext
    client: ssl.SSLContext


@pytest.fixture(scope="module")
def certificates() -> Certificates:
    authority = trustme.CA()
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(server)
    authority.configure_trust(server)
    server.verify_mode = ssl.CERT_REQUIRED
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = False
    authority.configure_trust(client)
    authority.issue_cert("client.example").configure_cert(client)
    return Certificates(authority, server, client)


async def wait_until(true: Callable[[], bool]) -> None:
    with trio.fail_after(60):
        while not true():
            await trio.sleep(0.002)


class TlsConnection:
    """A TLS listener, and a connection to it."""

    def __init__(self, reactor: Reactor, certificates: Certificates, *, client: ssl.SSLContext | None = None) -> None:
        sock = socket.create_server(("127.0.0.1", 0))
        self.address: tuple[str, int] = sock.getsockname()
        self.servers: list[RecordingHandler] = []
        self.clients: list[RecordingHandler] = []
        self.failures: list[str] = []
        reactor.listen(sock, self._accepted, certificates.server)
        self.dialing = reactor.dial(
            self.address,
            self._connected,
            on_failed=self.failures.append,
            tls=certificates.client if client is None else client,
        )

    def _accepted(self, transport: Transport) -> RecordingHandler:
        self.servers.append(RecordingHandler(transport))
        return self.servers[-1]

    def _connected(self, transport: Transport) -> RecordingHandler:
        self.clients.append(RecordingHandler(transport))
        return self.clients[-1]

    async def both_handlers(self) -> tuple[RecordingHandler, RecordingHandler]:
        await wait_until(lambda: bool(self.servers and self.clients))
        return self.servers[0], self.clients[0]


async def test_both_sides_exchange_data_and_close(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        connection = TlsConnection(reactor, certificates)
        server, client = await connection.both_handlers()
        client.transport.send(b"PING\r\n")
        await wait_until(lambda: server.heard == b"PING\r\n")
        server.transport.send(b"+PONG\r\n")
        await wait_until(lambda: client.heard == b"+PONG\r\n")
        assert client.transport.local_host == "127.0.0.1"
        assert server.transport.remote == client.transport.local
        connection.dialing.close()  # does nothing after the connection is open
        client.transport.close()
        await wait_until(lambda: server.events == ["ended"])
        server.transport.close()
        await wait_until(lambda: reactor.connections == 0)
        assert client.events == []


@pytest.mark.parametrize("is_silent", [False, True])
async def test_a_silent_host_is_noticed_through_tls(certificates: Certificates, monkeypatch, is_silent: bool) -> None:
    monkeypatch.setattr(SocketTransport, "is_unacknowledged", lambda _: is_silent)
    async with open_reactor() as reactor:
        _, client = await TlsConnection(reactor, certificates).both_handlers()
        assert client.transport.is_unacknowledged() is is_silent


async def test_the_name_in_a_client_certificate_can_be_read(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        server, _ = await TlsConnection(reactor, certificates).both_handlers()
        assert isinstance(server.transport, TlsTransport)
        assert ("DNS", "client.example") in server.transport.peer_certificate["subjectAltName"]


async def test_large_replies_arrive_whole_and_in_order(certificates: Certificates) -> None:
    size = 5_000_000
    async with open_reactor() as reactor:
        server, client = await TlsConnection(reactor, certificates).both_handlers()
        text = bytes(range(256)) * (size // 256)
        server.answer = lambda data: text
        client.transport.send(b"?")
        await wait_until(lambda: len(client.heard) == len(text))
        assert client.heard == text
        assert server.events == ["drained"]
        assert server.transport.unsent == 0


async def test_decrypted_data_waits_during_a_pause(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        server, client = await TlsConnection(reactor, certificates).both_handlers()
        server.pauses = True
        for _ in range(3):
            client.transport.send(b"x" * 16384)  # three records, more than one of them read at a time
        for turn in range(1, 4):
            await wait_until(lambda turn=turn: len(server.heard) == turn * 16384)  # type: ignore[misc]
            await trio.sleep(0.01)
            assert len(server.heard) == turn * 16384
            server.transport.resume()


async def test_a_client_without_a_certificate_is_rejected(certificates: Certificates) -> None:
    """With TLS 1.3 the client takes itself for connected until it gets the alert."""
    bare = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    bare.check_hostname = False
    certificates.authority.configure_trust(bare)
    async with open_reactor() as reactor:
        connection = TlsConnection(reactor, certificates, client=bare)
        await wait_until(lambda: bool(connection.failures) or any(client.events for client in connection.clients))
        failures = connection.failures + [event for client in connection.clients for event in client.events]
        assert "certificate required" in failures[0]
        assert connection.servers == []
        await wait_until(lambda: reactor.connections == 0)


async def test_a_server_with_an_unknown_authority_is_refused(certificates: Certificates) -> None:
    other_authority = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    other_authority.check_hostname = False
    trustme.CA().configure_trust(other_authority)
    async with open_reactor() as reactor:
        connection = TlsConnection(reactor, certificates, client=other_authority)
        await wait_until(lambda: bool(connection.failures))
        assert connection.failures[0].startswith("TLS: self")  # the rest depends on OpenSSL
        assert connection.servers == connection.clients == []


async def test_unencrypted_data_on_a_tls_port_closes_the_connection(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        connection = TlsConnection(reactor, certificates)
        await connection.both_handlers()
        stream = await trio.open_tcp_stream(*connection.address)
        await stream.send_all(b"PING\r\n")
        with trio.fail_after(60):
            received = b"".join([part async for part in stream])
        assert b"PONG" not in received
        assert len(connection.servers) == 1
        await stream.aclose()


async def test_dialing_a_server_without_tls_fails(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        with socket.create_server(("127.0.0.1", 0)) as plain:
            connection = TlsConnection(reactor, certificates)
            failures: list[str] = []
            reactor.dial(plain.getsockname(), connection._connected, on_failed=failures.append, tls=certificates.client)
            near, _ = await trio.to_thread.run_sync(plain.accept)
            near.sendall(b"-ERR Protocol error\r\n")
            await wait_until(lambda: bool(failures))
            near.close()


async def test_a_dialing_can_be_closed_during_the_handshake(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        with socket.create_server(("127.0.0.1", 0)) as silent:
            failures: list[str] = []
            dialing = reactor.dial(
                silent.getsockname(), RecordingHandler, on_failed=failures.append, tls=certificates.client
            )
            await wait_until(lambda: reactor.connections == 1)
            dialing.close()
            assert reactor.connections == 0
            assert failures == []


async def test_a_handshake_has_a_deadline(certificates: Certificates, autojump_clock: trio.testing.MockClock) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        failures: list[str] = []
        reactor = Reactor()
        reactor.dial(silent.getsockname(), RecordingHandler, on_failed=failures.append, tls=certificates.client)
        while not reactor.connections:
            reactor.turn()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(reactor.run)
            await trio.sleep(30)
            nursery.cancel_scope.cancel()
        assert failures == ["TLS handshake timed out"]


async def test_connections_in_a_handshake_count_for_the_limit(certificates: Certificates) -> None:
    """Otherwise clients that connect to the TLS port and send nothing could use up all file descriptors."""
    served: list[RecordingHandler] = []

    def accepted(transport: Transport) -> RecordingHandler:
        served.append(RecordingHandler(transport))
        return served[-1]

    async with open_reactor() as reactor:
        sock = socket.create_server(("127.0.0.1", 0), backlog=50)
        reactor.listen(sock, accepted, certificates.server, has_room=lambda: reactor.connections < 3)
        silent = [socket.create_connection(sock.getsockname()) for _ in range(10)]
        await wait_until(lambda: reactor.connections == 3)
        for client in silent:
            client.setblocking(False)
        await wait_until(lambda: sum(_is_closed(client) for client in silent) == 7)
        for client in silent:
            client.close()
        await wait_until(lambda: reactor.connections == 0)
        assert not served


def _is_closed(client: socket.socket) -> bool:
    try:
        return client.recv(1) == b""
    except BlockingIOError:
        return False
    except OSError:
        return True


async def test_the_oldest_unfinished_handshake_makes_room_for_another(certificates: Certificates) -> None:
    async with open_reactor() as reactor:
        connection = TlsConnection(reactor, certificates)
        await connection.both_handlers()
        silent = [socket.create_connection(connection.address) for _ in range(3)]
        await wait_until(lambda: reactor.connections == 5)
        assert reactor.end_oldest_handshake()
        assert reactor.end_oldest_handshake()
        assert reactor.connections == 3
        assert [sock.recv(1) for sock in silent[:2]] == [b"", b""]
        silent[2].setblocking(False)
        with pytest.raises(BlockingIOError):
            silent[2].recv(1)
        assert reactor.end_oldest_handshake()
        assert not reactor.end_oldest_handshake(), "finished handshakes are left alone"
        for sock in silent:
            sock.close()


async def test_a_closed_handshake_is_freed_at_once(certificates: Certificates) -> None:
    reactor = Reactor()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        dialing = reactor.dial(silent.getsockname(), RecordingHandler, on_failed=print, tls=certificates.client)
        while dialing._tunnel is None:
            reactor.turn()
        tunnel = weakref.ref(dialing._tunnel)
        dialing.close()
        del dialing
        assert tunnel() is None, "kept until its deadline"
    reactor.close_all()


# ---------------------------------------------------------------- in memory


class FakeTransport:
    """A `Transport` that keeps what is sent, for the test to deliver."""

    def __init__(self) -> None:
        self.sent = bytearray()
        self.closed = False
        self.remote = self.local = "x:0"
        self.local_host = "x"
        self.unsent = 0
        self.paused = False

    def send(self, data: bytes) -> None:
        if not self.closed:
            self.sent += data

    def pause(self) -> None:
        self.paused = True

    def resume(self) -> None:
        self.paused = False

    rest = pause

    def read_now(self) -> bool:
        self.paused = False
        return False

    def set_urgent(self, urgent: bool) -> None:
        self.urgent = urgent

    def close(self, *, flush: bool = True) -> None:
        self.closed = True


class MemoryConnection:
    """A TLS client and a TLS server without sockets. The test carries the bytes between them."""

    def __init__(self, certificates: Certificates) -> None:
        self.transports = FakeTransport(), FakeTransport()
        self.handlers: dict[int, RecordingHandler] = {}
        self.failures: list[str] = []
        self.deferred: list[Callable[[], None]] = []
        self.ends = tuple(
            TlsTransport(
                self.transports[number],
                certificates.server if number else certificates.client,
                server_side=bool(number),
                defer=self.deferred.append,
                on_ready=lambda transport, number=number: self._ready(number, transport),  # type: ignore[misc]
                on_failed=self.failures.append,
            )
            for number in (0, 1)
        )
        self.ends[0].begin()

    def _ready(self, number: int, transport: Transport) -> RecordingHandler:
        self.handlers[number] = RecordingHandler(transport)
        return self.handlers[number]

    def pass_bytes(self, size: int) -> None:
        """Deliver all bytes, in pieces of `size`, until neither side sends more."""
        while any(transport.sent for transport in self.transports):
            for number in (0, 1):
                data = bytes(self.transports[number].sent[:size])
                del self.transports[number].sent[:size]
                if data:
                    self.ends[1 - number].received(data)


@pytest.mark.parametrize("size", [1, 7, 100_000])
def test_a_handshake_works_however_its_bytes_are_split(certificates: Certificates, size: int) -> None:
    connection = MemoryConnection(certificates)
    connection.pass_bytes(size)
    assert set(connection.handlers) == {0, 1}
    connection.ends[0].send(b"hello")
    connection.ends[1].send(b"world")
    connection.pass_bytes(size)
    assert connection.handlers[1].heard == b"hello"
    assert connection.handlers[0].heard == b"world"


def test_a_resting_connection_hears_all_records_that_came(certificates: Certificates) -> None:
    """Servers send each hello in a record of its own. Those that stayed here would wait for the next reading, behind
    which more come than are read."""
    connection = MemoryConnection(certificates)
    connection.pass_bytes(1000)
    connection.handlers[0].rests = True
    for _ in range(3):
        connection.ends[1].send(b"hello")
    connection.pass_bytes(1000)
    assert connection.handlers[0].heard == 3 * b"hello"
    assert connection.transports[0].paused
    connection.ends[0].read_now()
    assert not connection.transports[0].paused


def test_data_can_be_sent_after_the_close_alert_of_the_other_side(certificates: Certificates) -> None:
    connection = MemoryConnection(certificates)
    connection.pass_bytes(1000)
    with pytest.raises(ssl.SSLWantReadError):
        connection.ends[0]._tls.unwrap()
    connection.ends[0]._push()
    connection.pass_bytes(1000)
    assert connection.handlers[1].events == ["ended"]
    connection.ends[1].ended()
    assert connection.handlers[1].events == ["ended"]
    connection.ends[1].send(b"late answer")
    assert connection.transports[1].sent


def test_a_connection_closed_without_an_alert_ends_too(certificates: Certificates) -> None:
    connection = MemoryConnection(certificates)
    connection.pass_bytes(1000)
    connection.ends[0].ended()
    assert connection.handlers[0].events == ["ended"]


def test_invalid_data_after_the_handshake_closes_the_connection(certificates: Certificates) -> None:
    connection = MemoryConnection(certificates)
    connection.pass_bytes(1000)
    connection.ends[0].received(b"\x17\x03\x03\x00\x20" + b"z" * 32)
    assert len(connection.handlers[0].events) == 1
    assert connection.handlers[0].events[0].startswith("lost ")
    assert connection.transports[0].closed
    connection.ends[0].send(b"nothing")
    connection.ends[0].received(b"nothing")


def test_a_handshake_that_is_sent_in_parts_goes_on(certificates: Certificates) -> None:
    connection = MemoryConnection(certificates)
    connection.ends[1].drained()
    connection.pass_bytes(1000)
    assert set(connection.handlers) == {0, 1}
    connection.ends[1].drained()
    assert connection.handlers[1].events == ["drained"]


def test_a_connection_lost_during_the_handshake_fails_once(certificates: Certificates) -> None:
    connection = MemoryConnection(certificates)
    connection.ends[0].ended()
    connection.ends[0].lost("again")
    connection.ends[0].overdue()
    assert connection.failures == ["Server closed the connection"]
