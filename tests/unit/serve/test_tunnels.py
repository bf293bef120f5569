"""Large replies in the relay's tunnels, over real sockets. The test confirms the barriers itself."""

from __future__ import annotations

import random
import socket
from collections.abc import Callable

import pytest
import trio

from trio_sentinel.runtime.sockets.transport import CHUNK
from trio_sentinel.serve.relay import tunnels as module
from trio_sentinel.serve.relay.eager_reactor import EagerReactor
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.tunnels import TOTAL_BYTES, TUNNEL_BYTES, Tunnels

CLIENTS = 4
REPLY = random.Random(0).randbytes(1_000_000)


async def until(condition: Callable[[], object]) -> None:
    while not condition():
        await trio.sleep(0.001)


async def answer(stream: trio.SocketStream) -> None:
    async with stream:
        await stream.receive_some()
        await stream.send_all(REPLY)


async def fetch(port: int, received: bytearray, half_closes: bool) -> None:
    async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
        await stream.send_all(b"GET large\r\n")
        if half_closes:  # as `nc -N` does
            await stream.send_eof()
        async for data in stream:
            received += data


@pytest.mark.parametrize("total_bytes", [TOTAL_BYTES, TUNNEL_BYTES + CHUNK])
async def test_each_part_of_a_large_reply_awaits_a_later_barrier_within_the_limits(monkeypatch, total_bytes) -> None:
    monkeypatch.setattr(module, "TOTAL_BYTES", total_bytes)
    reactor, counters, received = EagerReactor(), Counters(), [bytearray() for _ in range(CLIENTS)]
    (server,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    tunnels, barriers, confirmed = Tunnels(reactor, server.socket.getsockname()[1], counters, bytes, print), [], 0
    listener = socket.create_server(("127.0.0.1", 0))
    listener.setblocking(False)
    reactor.listen(listener, tunnels.accept, on_trouble=print)
    async with trio.open_nursery() as nursery:
        await nursery.start(reactor.run)
        nursery.start_soon(trio.serve_listeners, answer, [server])
        for index, one in enumerate(received):
            nursery.start_soon(fetch, listener.getsockname()[1], one, index == 0)
        tunnels.open(lambda: barriers.append(sum(one._held for one in tunnels._open)))
        while confirmed < CLIENTS * len(REPLY):
            await until(lambda confirmed=confirmed: barriers and sum(map(len, received)) >= confirmed)
            await trio.sleep(0.002)
            assert sum(map(len, received)) == confirmed
            assert counters.buffered_bytes <= min(total_bytes, CLIENTS * TUNNEL_BYTES) + CLIENTS * CHUNK
            confirmed += barriers.pop()
            reactor.defer(tunnels.confirmed)
        await until(lambda: sum(map(len, received)) == confirmed and not counters.clients)
        nursery.cancel_scope.cancel()
    assert received == [REPLY] * CLIENTS
    assert counters.buffered_bytes == 0
