"""A short conversation with a server or sentinel, over a connection of its own, for a task that reads top to bottom:

    with trio.move_on_after(2), contextlib.suppress(ConversationError):
        async with links.connect(link) as server:
            await server.send(("PING",), ("INFO",))
            pong, info = await server.replies(2)

1. The link reactor serves the socket, so TLS, ``bind-source-addr`` and the simulator work as they do for links.
2. Entering the block starts to connect and does not wait, so several connections can be opened in parallel. Leaving it
   closes the socket.
3. A cancelled task sends nothing and gets no reply, even one that has arrived. A cancelled read loses no data.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Self, TypeAlias

import trio

from trio_sentinel.errors import ProtocolError
from trio_sentinel.interfaces import Handler, Model, Transport
from trio_sentinel.model.values import ServerLink
from trio_sentinel.runtime.sockets.dialing import Dialing, MakeHandler
from trio_sentinel.runtime.sockets.transport import CHUNK, CLOSED_BY_PEER
from trio_sentinel.wire.replies import Limits, Reply, ReplyReader
from trio_sentinel.wire.server_commands import Order, Renamed, commands

MAX_UNREAD: Final = CHUNK
"""The socket is not read while this many bytes wait for the task."""
LINES_PER_CHECKPOINT: Final = 512
"""Other tasks run after this many lines were parsed, however many have arrived."""
NO_LOGIN: Final = Order(b"", ())
ROUND_TRIPS: Final = 5
"""Of a short conversation: for TCP, TLS, the login, and two batches of commands."""
LEAST_REPLY_S: Final = 1.0

Dial: TypeAlias = Callable[[MakeHandler, Callable[[str], None]], Dialing]
"""Starts to connect. Calls its first argument with the connection, or its second with the reason for the failure."""


def deadline_s(model: Model, link: ServerLink) -> float:
    """How long a short conversation may take. A server that is not down has ``down-after-milliseconds`` per reply."""
    master = model.state.masters.get(link.master)
    return ROUND_TRIPS * max(LEAST_REPLY_S, 0 if master is None else master.settings.down_after_ms / 1000)


class ConversationError(Exception):
    """The connection could not be opened, was lost, or delivered something that is not RESP."""


class _Inbox:
    """The `Handler` of a conversation: stores what the reactor reports, and wakes the task."""

    def __init__(self) -> None:
        self.transport: Transport | None = None
        self.unread = bytearray()
        self.paused = False
        self.failure: str | None = None
        self.changed: Final = trio.lowlevel.ParkingLot()

    def connected(self, transport: Transport) -> Handler:
        self.transport = transport
        self.changed.unpark_all()
        return self

    def received(self, data: bytes) -> None:
        self.unread += data
        if len(self.unread) >= MAX_UNREAD and self.transport is not None:
            self.paused = True
            self.transport.pause()
        self.changed.unpark_all()

    def resume(self) -> None:
        if self.paused and self.transport is not None:
            self.paused = False
            self.transport.resume()

    def ended(self) -> None:
        self.lost(CLOSED_BY_PEER)

    def drained(self) -> None:
        """Ignored: commands are small."""

    def lost(self, reason: str) -> None:
        self.failure = self.failure or reason
        self.changed.unpark_all()


class Conversation:
    """One connection, open inside ``async with``. Every method that waits can raise `ConversationError`.

    `login` is sent with the first commands. Its replies are skipped, as on a link: if it failed, the next replies say
    so. `renamed` gives the names that commands have on this server.
    """

    def __init__(self, dial: Dial, login: Order = NO_LOGIN, renamed: Renamed | None = None) -> None:
        self._dial = dial
        self._login = login.data
        self._login_replies = len(login.expected)
        self._renamed = renamed
        self._inbox = _Inbox()
        self._reader = ReplyReader()
        self._lines = 0

    async def __aenter__(self) -> Self:
        await trio.lowlevel.checkpoint_if_cancelled()
        self._dialing = self._dial(self._inbox.connected, self._inbox.lost)
        return self

    async def __aexit__(self, *failure: object) -> None:
        self._dialing.close()
        if self._inbox.transport is not None:
            self._inbox.transport.close()

    @property
    def local_host(self) -> str:
        """The IP of our end; empty until the connection is open."""
        return "" if self._inbox.transport is None else self._inbox.transport.local_host

    @property
    def has_connected(self) -> bool:
        """Whether the connection is or was open."""
        return self._inbox.transport is not None

    def accept(self, limits: Limits) -> None:
        """Read replies with other limits than those of a link. Call it before the first command is sent."""
        self._reader = ReplyReader(limits=limits)

    def raise_if_lost(self) -> None:
        """Raise `ConversationError` if the connection has failed. For a connection that is not being read."""
        if self._inbox.failure is not None:
            raise ConversationError(self._inbox.failure)

    async def send(self, *lines: tuple[str, ...]) -> None:
        """Send commands in one write. Once the connection is open, no other task runs before this returns."""
        await self.send_bytes(commands(self._renamed, *lines))

    async def send_bytes(self, data: bytes) -> None:
        """Like `send`, for commands that are already encoded."""
        while self._inbox.transport is None:
            await self._wait()
        await trio.lowlevel.checkpoint_if_cancelled()
        self.raise_if_lost()
        self._inbox.transport.send(self._login + data)
        self._login = b""

    async def reply(self) -> Reply:
        """The next reply. The bytes after it stay unparsed, for the next call or for `receive_bytes`."""
        while True:
            self._lines += 1
            if self._lines % LINES_PER_CHECKPOINT == 0:
                await trio.lowlevel.checkpoint()
            unread = await self._unread()
            size = unread.find(b"\n") + 1 or len(unread)  # a reply can only end where a line does
            try:
                replies = self._reader.feed(bytes(unread[:size]))
            except ProtocolError as error:
                raise ConversationError(f"Protocol error: {error.text}") from error
            del unread[:size]
            if replies and self._login_replies:
                self._login_replies -= 1
            elif replies:
                return replies[0]

    async def replies(self, count: int) -> list[Reply]:
        """The next `count` replies."""
        return [await self.reply() for _ in range(count)]

    async def receive_bytes(self) -> bytes:
        """At least one of the raw bytes that follow the last reply, such as the replication stream after PSYNC."""
        unread = await self._unread()
        data = bytes(unread)
        unread.clear()
        return data

    async def _unread(self) -> bytearray:
        """The buffer, as soon as it is not empty. What arrived before the connection was lost is still delivered."""
        while not self._inbox.unread:
            self._inbox.resume()
            await self._wait()
        await trio.lowlevel.checkpoint_if_cancelled()
        return self._inbox.unread

    async def _wait(self) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        self.raise_if_lost()
        await self._inbox.changed.park()
