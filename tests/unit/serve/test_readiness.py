"""Ready means loaded and, for a replica, in sync."""

from __future__ import annotations

from functools import partial

import pytest
import trio

from trio_sentinel.client.access import Access
from trio_sentinel.model.values import Address
from trio_sentinel.serve.readiness import Readiness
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
