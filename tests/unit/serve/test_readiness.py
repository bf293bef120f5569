"""Ready means loaded and, for a replica, in sync."""

from __future__ import annotations

from functools import partial

import pytest
import trio
from trio.testing import memory_stream_pair

from tests.unit.serve.fake_network import Network, Process
from trio_sentinel.client.access import Access
from trio_sentinel.model.values import Address
from trio_sentinel.serve.readiness import FRESH_S, MAX_REQUEST, Readiness
from trio_sentinel.wire.resp import bulk


async def _listen(nursery: trio.Nursery, handler) -> int:
    listeners = await nursery.start(partial(trio.serve_tcp, handler, 0, host="127.0.0.1"))
    return listeners[0].socket.getsockname()[1]


@pytest.mark.parametrize(
    ("info", "status", "text"),
    [
        ("role:master loading:0", 200, "Ready"),
        ("role:slave loading:0 master_link_status:up", 200, "Ready"),
        ("role:master loading:1", 503, "loading"),
        ("role:slave loading:0 async_loading:1", 503, "loading"),
        ("role:slave master_link_status:down master_sync_in_progress:1", 503, "full synchronisation"),
        ("role:slave master_link_status:down", 503, "no link"),
        (None, 503, "is not responding"),
    ],
)
async def test_a_probe_gets_the_state_of_the_server(
    nursery: trio.Nursery, info: str | None, status: int, text: str
) -> None:
    async def server(stream: trio.SocketStream) -> None:
        await stream.receive_some()
        if info is not None:
            await stream.send_all(bulk(info.replace(" ", "\r\n").encode()))

    address = Address("127.0.0.1", await _listen(nursery, server))
    port = await _listen(nursery, Readiness(address, Access(user=None, password=None, tls=None, timeout_s=60)).answer)
    async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
        await stream.send_all(b"GET / HTTP/1.1\r\nHost: pod\r\n\r\n")
        answer = b"".join([part async for part in stream]).decode()
    assert answer.startswith(f"HTTP/1.1 {status} ")
    assert text in answer.partition("\r\n\r\n")[2]


class Master(Process):
    async def answer(self, session, *words):
        return bulk("role:master\r\nloading:0\r\n")


async def fetch(readiness: Readiness, request: bytes = b"GET / HTTP/1.1\r\n\r\n") -> bytes:
    client, server = memory_stream_pair()
    await client.send_all(request)
    await client.send_eof()
    async with server:
        await readiness.answer(server)
    return await client.receive_some()


async def test_readiness_is_cached_only_for_a_moment(nursery, monkeypatch, autojump_clock) -> None:
    address, master = Address("127.0.0.1", 6379), Master()
    Network(nursery, monkeypatch, {address: master})
    readiness = Readiness(address, Access(), lambda: "clients 1")
    assert (await fetch(readiness)).endswith(b"Ready\n")
    master.errors["INFO"] = "NOPERM"
    assert (await fetch(readiness)).startswith(b"HTTP/1.1 200")
    await trio.sleep(FRESH_S)
    assert (await fetch(readiness)).startswith(b"HTTP/1.1 503")
    assert (await fetch(readiness, b"GET /metrics HTTP/1.1\r\n\r\n")).endswith(b"clients 1")


@pytest.mark.parametrize("sent", [b"GET /", b"x" * MAX_REQUEST + b"\r\n\r\n"], ids=["cut off", "too long"])
async def test_a_broken_request_gets_no_answer(sent: bytes, nursery, monkeypatch, autojump_clock) -> None:
    Network(nursery, monkeypatch, {})
    assert await fetch(Readiness(Address("127.0.0.1", 6379), Access()), sent) == b""
