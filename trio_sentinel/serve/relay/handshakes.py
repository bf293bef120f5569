"""Lets the server work on only a few TLS handshakes at a time.

A server does all handshakes that have arrived before it serves any client. After a failover there can be thousands.
They would delay the sentinels' pings until the server is replaced in turn, and then all clients would connect again.

A handshake counts until a barrier has confirmed its first reply, which shows that the server has served its other
clients since. The reply alone does not: the server would find the next connection before it leaves its accept loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

import trio
from attrs import Factory, define

CHANGE_CIPHER, HANDSHAKE = 0x14, 0x16
"""Types of TLS records. No command begins with these bytes."""
HEADER_BYTES: Final = 5
FLIGHT_BYTES: Final = 16 * 1024
"""The end of a longer one is not awaited."""
AT_ONCE: Final = 32
"""Each takes the server 1 to 10 ms, depending on the key exchange."""
ANSWER_S: Final = 0.5
"""After this time a handshake no longer counts, because the server may be waiting for more of it."""


class Flight(NamedTuple):
    """Whole records that a client has sent together."""

    has_handshake: bool
    is_last: bool
    """Whether other bytes follow them. From then on, nothing is parsed."""


def read_flight(data: bytes) -> Flight | None:
    """None if the last record is incomplete. A server would do no work for it, and it must not take another's turn.

    The first flight is not always the expensive one: the key exchange is in the second after a HelloRetryRequest, and
    with TLS 1.2."""
    at, has_handshake = 0, False
    while at < len(data) and data[at] in (CHANGE_CIPHER, HANDSHAKE):
        has_handshake |= data[at] == HANDSHAKE
        at += HEADER_BYTES + int.from_bytes(data[at + 3 : at + HEADER_BYTES])
    if at > len(data) and len(data) < FLIGHT_BYTES:
        return None
    return Flight(has_handshake, is_last=at != len(data))


@define(eq=False)
class Handshakes[Client]:
    """The clients that have got no reply to their handshakes yet."""

    queued: dict[Client, None] = Factory(dict)
    """In the order of their arrival."""
    begun: dict[Client, float] = Factory(dict)
    """With the time at which each has left the queue."""

    def begin(self) -> Iterator[Client]:
        """Those that may go to the server now, the newest first. If clients time out and retry, the oldest is always
        about to do that, so none would get through. The order is free, because none is connected yet."""
        while self.queued and len(self.begun) < AT_ONCE:
            client, _ = self.queued.popitem()
            self.begun[client] = trio.current_time()
            yield client

    def end(self, client: Client) -> bool:
        """It is answered or closed. Returns whether another one may begin."""
        self.queued.pop(client, None)
        return self.begun.pop(client, None) is not None and bool(self.queued)

    def expire(self) -> None:
        """To be called several times a second."""
        since_s = trio.current_time() - ANSWER_S
        self.begun = {client: at_s for client, at_s in self.begun.items() if at_s > since_s}
