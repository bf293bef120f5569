"""One message for many clients over real sockets."""

from __future__ import annotations

import socket
from collections.abc import Iterator

import pytest

from tests.unit.runtime.clients.port import ClientPort
from trio_sentinel.runtime.clients.admission import admit
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.runtime.publisher import STEP
from trio_sentinel.runtime.sockets.reactor import Reactor

MESSAGE = b"*3\r\n$7\r\nmessage\r\n$4\r\n+set\r\n$%d\r\n%b\r\n"


class Crowd:
    """Subscribers with their ends of the connections."""

    def __init__(self) -> None:
        self.port = ClientPort()
        self.reactor = Reactor()
        self.sessions: list[Session] = []
        self.ends: list[socket.socket] = []

    def subscriber(self, *first: bytes) -> Session:
        """A new one, which has read all replies."""
        near, far = socket.socketpair()
        near.setblocking(False)
        far.setblocking(False)
        self.ends.append(far)
        self.reactor.adopt(near, "", self._admit, None)
        session = self.sessions[-1]
        for request in (*first, b"SUBSCRIBE +set\r\n"):
            session.received(request)
            far.recv(4096)
        return session

    def _admit(self, transport: object) -> Session:
        handler = admit(self.port.context, transport)  # type: ignore[arg-type]
        assert isinstance(handler, Session)
        self.sessions.append(handler)
        return handler

    def heard(self) -> list[bytes]:
        """What each has received since the last call."""
        found = []
        for end in self.ends:
            try:
                found.append(end.recv(2**20))
            except BlockingIOError:
                found.append(b"")
        return found


@pytest.fixture
def crowd() -> Iterator[Crowd]:
    crowd = Crowd()
    yield crowd
    crowd.reactor.close_all()
    for end in crowd.ends:
        end.close()


def test_everybody_gets_each_message_once_and_it_is_counted(crowd: Crowd) -> None:
    for _ in range(2 * STEP + 1):
        crowd.subscriber()
    crowd.subscriber(b"HELLO 3\r\n")
    clients, frame = crowd.port.context.clients, MESSAGE % (2, b"hi")
    before = clients.writes, clients.net_output, crowd.sessions[0].net_output
    crowd.port.tell("+set", "hi")
    assert crowd.heard() == [frame] * (2 * STEP + 1) + [b">" + frame[1:]]
    count = 2 * STEP + 2
    after = clients.writes, clients.net_output, crowd.sessions[0].net_output
    size = len(frame)
    assert [new - old for old, new in zip(before, after, strict=True)] == [count, count * size, size]


def test_who_does_not_read_is_closed_and_the_others_are_served(crowd: Crowd) -> None:
    crowd.port.context.output_limits["pubsub"] = [100_000, 0, 0]
    slow, gone, other = crowd.subscriber(), crowd.subscriber(), crowd.subscriber()
    crowd.ends[1].close()
    crowd.ends[1] = socket.socket()
    crowd.ends[1].setblocking(False)
    text = "x" * 50_000
    for _ in range(20):
        crowd.port.tell("+set", text)
        assert crowd.ends[2].recv(2**20) == MESSAGE % (len(text), text.encode())
    assert slow.gone
    assert gone.transport.closed  # type: ignore[attr-defined]
    assert not other.gone


def test_a_message_keeps_its_place_behind_what_was_not_read(crowd: Crowd) -> None:
    session = crowd.subscriber()
    texts = ["x" * 50_000 + str(number) for number in range(20)]
    for text in texts:
        crowd.port.tell("+set", text)
    assert session.transport.unsent
    got = b""
    while more := crowd.heard()[0]:
        got += more
        session.transport.on_ready(4)  # type: ignore[attr-defined]
    assert got == b"".join(MESSAGE % (len(text), text.encode()) for text in texts)
    assert not session.transport.unsent
