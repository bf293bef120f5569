"""Large replies and TLS handshakes in the relay's tunnels, over real sockets. Each test confirms its own barriers."""

from __future__ import annotations

import math
import random
import socket
from collections.abc import Callable
from contextlib import suppress

import pytest
import trio
from attrs import define

from trio_sentinel.runtime.sockets.transport import CHUNK
from trio_sentinel.serve.relay import handshakes
from trio_sentinel.serve.relay import tunnels as module
from trio_sentinel.serve.relay.eager_reactor import EagerReactor
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.tunnels import TOTAL_BYTES, TUNNEL_BYTES, Tunnels

CLIENTS = 4
CHANGE_CIPHER = b"\x14\x03\x03\x00\x01\x01"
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


@define
class Rig:
    """A relay before a server that echoes, and records each request."""

    reactor: EagerReactor
    tunnels: Tunnels
    port: int
    requests: list[bytes]
    barriers: list[None]
    streams: list[trio.SocketStream]

    async def connect(self, request: bytes) -> trio.SocketStream:
        self.streams.append(stream := await trio.open_tcp_stream("127.0.0.1", self.port))
        if request:
            count = self.tunnels.counters.connections
            await stream.send_all(request)
            await until(lambda: self.tunnels.counters.connections > count)
        return stream

    async def confirm_until(self, condition: Callable[[], object]) -> None:
        while not condition():
            if self.barriers:
                self.barriers.pop()
                self.reactor.defer(self.tunnels.confirmed)
            await trio.sleep(0.001)

    async def assert_stays_at(self, count: int) -> None:
        await until(lambda: len(self.requests) >= count)
        self.tunnels.hold_requests(holds=self.tunnels.holds_requests)  # as at each check
        await trio.sleep(0.05)
        assert len(self.requests) == count


@pytest.fixture
async def rig(nursery, monkeypatch):
    async def echo(stream: trio.SocketStream) -> None:
        with suppress(trio.BrokenResourceError):
            async for request in stream:
                rig.requests.append(request)
                await stream.send_all(request)

    monkeypatch.setattr(handshakes, "AT_ONCE", 2)
    monkeypatch.setattr(handshakes, "ANSWER_S", math.inf)
    reactor, listener = EagerReactor(), socket.create_server(("127.0.0.1", 0))
    (server,) = await trio.open_tcp_listeners(0, host="127.0.0.1")
    tunnels = Tunnels(reactor, server.socket.getsockname()[1], Counters(), bytes, print)
    rig = Rig(reactor, tunnels, listener.getsockname()[1], [], [], [])
    reactor.listen(listener, tunnels.accept, on_trouble=print)
    await nursery.start(reactor.run)
    nursery.start_soon(trio.serve_listeners, echo, [server])
    tunnels.open(lambda: rig.barriers.append(None))
    await rig.confirm_until(lambda: tunnels.is_admitting)
    yield rig
    for stream in rig.streams:
        stream.socket.close()


def hello(number: int) -> bytes:
    return b"\x16\x03\x01\x00\x01%d" % number


async def test_handshakes_await_a_barrier_and_go_newest_first_while_other_clients_pass(rig) -> None:
    for number in range(5):
        await rig.connect(hello(number))
    await rig.assert_stays_at(2)
    await rig.connect(b"PING\r\n")
    await rig.assert_stays_at(3)
    await rig.confirm_until(lambda: len(rig.requests) == 6)
    assert rig.requests[2] == b"PING\r\n" and rig.requests[3] in (hello(3), hello(4))


async def test_a_client_that_was_silent_at_first_queues_too(rig, monkeypatch) -> None:
    monkeypatch.setattr(module, "FIRST_BYTES_S", 0)
    streams = [await rig.connect(b"") for _ in range(3)]
    await until(lambda: rig.tunnels.counters.clients == 3)
    for number, stream in enumerate(streams):
        await stream.send_all(hello(number))
    await rig.assert_stays_at(2)
    await rig.confirm_until(lambda: len(rig.requests) == 3)


async def test_the_second_hello_after_a_retry_request_queues_too(rig) -> None:
    streams = [await rig.connect(hello(number)) for number in range(3)]
    await rig.confirm_until(lambda: len(rig.requests) == 3 and not rig.tunnels.handshakes.begun)
    for number, stream in enumerate(streams):
        await stream.send_all(CHANGE_CIPHER + hello(number))
    await rig.assert_stays_at(5)
    await rig.confirm_until(lambda: len(rig.requests) == 6)


async def test_an_incomplete_hello_takes_no_turn(rig) -> None:
    streams = [await rig.connect(b"") for _ in range(3)]
    for stream in streams:
        await stream.send_all(hello(0)[:4])
    await rig.connect(hello(1))
    await rig.assert_stays_at(1)
    await streams[0].send_all(hello(0)[4:])
    await rig.assert_stays_at(2)
    assert rig.requests == [hello(1), hello(0)]


@pytest.mark.parametrize(
    ("data", "flight"),
    [
        (b"PING\r\n", (False, True)),
        (hello(0) * 2, (True, False)),
        (CHANGE_CIPHER, (False, False)),
        (CHANGE_CIPHER + b"\x17\x03", (False, True)),
        (hello(0) + CHANGE_CIPHER + b"\x17", (True, True)),
        *((hello(0) + hello(1)[:length], None) for length in range(1, 6)),
        (b"\x16\x03\x01\xff\xff".ljust(handshakes.FLIGHT_BYTES), (True, True)),
    ],
    ids=lambda one: repr(one)[:40],
)
def test_a_flight_ends_with_a_whole_record_or_with_other_bytes(data: bytes, flight) -> None:
    assert handshakes.read_flight(data) == flight


async def test_a_handshake_whose_client_has_left_costs_the_server_nothing(rig) -> None:
    streams = [await rig.connect(hello(number)) for number in range(6)]
    for stream in streams[3:]:
        await stream.aclose()
    await rig.confirm_until(lambda: hello(2) in rig.requests)
    assert (len(rig.requests), rig.tunnels.counters.clients) == (3, 3)


async def test_unanswered_handshakes_make_room_but_not_while_requests_are_held(rig, monkeypatch) -> None:
    streams = [await rig.connect(hello(number)) for number in range(3)]
    await rig.assert_stays_at(2)
    monkeypatch.setattr(handshakes, "ANSWER_S", 0)
    rig.tunnels.hold_requests(holds=True)
    await rig.assert_stays_at(2)
    assert rig.tunnels.handshakes.queued, "or all would go to the server together afterwards"
    rig.tunnels.hold_requests(holds=False)
    await until(lambda: len(rig.requests) == len(streams))
