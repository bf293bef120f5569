"""Connections of the HTTP port: limits, and the end."""

from __future__ import annotations

import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

import pytest
import trio

from trio_sentinel.web import server as module
from trio_sentinel.web.server import (
    CPU_BURST_S,
    CPU_SHARE,
    Application,
    Budget,
    Connection,
    Message,
    Receive,
    Send,
    Server,
)
from trio_sentinel.web.sockets import listen

REQUEST = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
HTTP2_PING = b"\0\0\x08\x06\0\0\0\0\0" + bytes(8)
LIMIT_S = 60


async def endless(scope: Message, receive: Receive, send: Send) -> None:
    """An answer that never ends."""
    await send({"type": "http.response.start", "status": 200, "headers": []})
    while True:
        await send({"type": "http.response.body", "body": bytes(65536), "more_body": True})


async def greet(scope: Message, receive: Receive, send: Send) -> None:
    """A short answer."""
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"2")]})
    await send({"type": "http.response.body", "body": b"hi"})


async def connect(server: Server) -> trio.SocketStream:
    host, port = server.listener.getsockname()
    return await trio.open_tcp_stream(host, port)


@asynccontextmanager
async def running(application: Application) -> AsyncIterator[Server]:
    """A server that is stopped when the block ends. All that must not take longer than `LIMIT_S`."""
    server = Server(listen("127.0.0.1", 0), application)
    with trio.fail_after(LIMIT_S):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(server.run)
            yield server
            server.stopping.set()


async def test_a_client_that_never_reads_does_not_hold_up_the_end() -> None:
    async with running(endless) as server:
        silent = await connect(server)
        await silent.send_all(REQUEST)
        assert await silent.receive_some(1)
        await trio.testing.wait_all_tasks_blocked(0.05)
    await silent.aclose()


async def test_a_client_that_never_reads_loses_its_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "SEND_S", 0.05)
    monkeypatch.setattr(module, "SWEEP_S", 0.05)
    async with running(endless) as server:
        silent = await connect(server)
        await silent.send_all(REQUEST)
        assert await silent.receive_some(1)
        while server.connections:
            await trio.sleep(0.01)
    await silent.aclose()


async def wait_for_password(scope: Message, receive: Receive, send: Send) -> None:
    """As for a wrong password, for longer than a test may take."""
    if scope["path"] == "/":
        await greet(scope, receive, send)
    else:
        await trio.sleep(10 * LIMIT_S)


@pytest.mark.parametrize("said", [b"", REQUEST.replace(b"/ ", b"/wrong ")], ids=["silent", "wrong password"])
async def test_a_newcomer_gets_the_place_of_a_stranger_when_all_are_taken(
    monkeypatch: pytest.MonkeyPatch, said: bytes
) -> None:
    """Otherwise a client that holds all of them makes probes fail, and the sentinel is restarted for it."""
    monkeypatch.setattr(module, "MAX_CONNECTIONS", 2)
    async with running(wait_for_password) as server:
        strangers = [await connect(server) for _ in range(6)]
        for stranger in strangers:
            await stranger.send_all(said)
        probe = await connect(server)
        await probe.send_all(REQUEST)
        assert (await probe.receive_some()).startswith(b"HTTP/1.1 200")
        assert server.connections <= 2
        with suppress(trio.BrokenResourceError):  # so it ends if nobody has read what it said
            assert await strangers[0].receive_some() == b""
    for stream in (probe, *strangers):
        await stream.aclose()


async def test_what_is_no_request_has_a_share_of_the_time_as_well(monkeypatch: pytest.MonkeyPatch) -> None:
    """Frames of HTTP/2 that ask nothing cost as much as requests."""
    waits = 0

    async def wait(budget: Budget) -> None:
        nonlocal waits
        waits += 1

    monkeypatch.setattr(Budget, "wait", wait)
    async with running(greet) as server:
        stranger = await connect(server)
        await stranger.send_all(HTTP2 + 1000 * HTTP2_PING)
        received = 0
        while received < 1000 * len(HTTP2_PING):
            received += len(await stranger.receive_some())
        assert waits > 1000 * len(HTTP2_PING) / module.CHUNK
    await stranger.aclose()


async def test_requests_wait_when_the_thread_has_used_its_share(autojump_clock: trio.testing.MockClock) -> None:
    used_s = 0.0
    budget = Budget(trio.current_time, lambda: used_s)
    began_s = trio.current_time()
    await budget.wait()
    assert trio.current_time() == began_s
    used_s = CPU_BURST_S + 2 * CPU_SHARE
    await budget.wait()
    assert trio.current_time() == pytest.approx(began_s + 2)


def test_a_port_that_is_taken_is_an_error() -> None:
    with listen("127.0.0.1", 0) as taken, pytest.raises(OSError, match="in use"):
        listen("127.0.0.1", taken.getsockname()[1])


async def test_a_probe_is_answered_while_all_other_requests_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "CPU_SHARE", 1e-9)
    monkeypatch.setattr(module, "CPU_BURST_S", 0)
    probe = REQUEST.replace(b"/ ", b"/liveness ")
    async with running(greet) as server:
        server.answer_probe = {probe: b"alive"}.get
        others = [await connect(server) for _ in range(2 * module.ACCEPTS)]
        for other in others:
            await other.send_all(REQUEST)
        client = await connect(server)
        await client.send_all(probe)
        assert await client.receive_some() == b"alive"
        for stream in (client, *others):
            await stream.aclose()


async def test_a_client_that_has_closed_tls_before_the_answer_is_no_bug() -> None:
    async def send(message: Message) -> None:
        raise ssl.SSLError("PROTOCOL_IS_SHUTDOWN")

    bugs: list[Exception] = []
    with listen("127.0.0.1", 0) as listener:
        await Server(listener, greet, report_bug=bugs.append)._wrapped(Connection(listener))(
            {"type": "http"}, None, send
        )
    assert not bugs
