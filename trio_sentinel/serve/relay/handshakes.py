"""Lets the server work on only a few TLS handshakes at a time.

A server does all handshakes that have arrived before it serves any client. After a failover there can be thousands.
They would delay the sentinels' pings until the server is replaced in turn, and then all clients would connect again.

A handshake counts until a barrier has confirmed its first reply, which shows that the server has served its other
clients since. The reply alone does not: the server would find the next connection before it leaves its accept loop.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import trio
from attrs import Factory, define

FIRST_BYTE: Final = b"\x16"
"""Of a TLS client. No command begins with it."""
AT_ONCE: Final = 32
"""Each takes the server 1 to 10 ms, depending on the key exchange."""
ANSWER_S: Final = 0.5
"""After this time a handshake no longer counts, because its client may never send the rest of its first message."""


@define(eq=False)
class Handshakes[Client]:
    """The clients that have got no reply to their handshakes yet."""

    queued: dict[Client, None] = Factory(dict)
    """In the order of their arrival."""
    begun: dict[Client, float] = Factory(dict)
    """With the time at which each has left the queue."""

    def begin(self) -> Iterator[Client]:
        """Those that may go to the server now, the newest first. If clients time out and retry, the oldest is always
        about to do that, so none would get through. The order is free, because none has sent a command."""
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
