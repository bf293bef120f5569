"""The connection over which the relay sends its barriers (``wire/barrier.py``), one at a time."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from attrs import Factory, define

from trio_sentinel.errors import ProtocolError
from trio_sentinel.interfaces import Transport
from trio_sentinel.runtime.sockets.transport import CLOSED_BY_PEER
from trio_sentinel.wire import barrier
from trio_sentinel.wire.replies import ErrorReply, Reply, ReplyReader

NOT_MASTER: Final = "the server is not the master"
TOO_FEW: Final = "too few replicas confirm writes"
PING: Final = b"PING\r\n"


@define(eq=False)
class Barriers:
    """A `Handler`. It is never reconnected, so all its barriers are answered by one process. After `on_failed`, it
    calls nothing more."""

    _transport: Transport
    _replid: bytes
    """The master's replication ID before the first client was connected."""
    replicas: int
    _on_confirmed: Callable[[], None]
    _on_failed: Callable[[str], None]
    _reader: ReplyReader = Factory(ReplyReader)
    _awaited: list[Callable[[Reply], None]] = Factory(list)
    """What handles each outstanding reply."""
    _needed: int = 0
    """W for the barrier in flight."""
    _timeouts: int = 0
    _has_failed: bool = False

    def log_in(self, auth: bytes) -> None:
        """Send this command before the first barrier."""
        self._send(auth, self._ignore)

    def begin(self) -> None:
        """Send a barrier."""
        self._needed, self._timeouts = self.replicas, 0
        self._send(barrier.commands(self.replicas), self._read_w, self._check_master, self._ignore, self._count)

    def keep_alive(self) -> None:
        """Keep the server's ``timeout`` from closing the connection. PING adds nothing to the replication stream."""
        if not self._awaited:
            self._send(PING, self._ignore)

    def _send(self, commands: bytes, *handlers: Callable[[Reply], None]) -> None:
        self._awaited += handlers
        self._transport.send(commands)

    def _ignore(self, reply: Reply) -> None:
        """Any reply but an error will do."""

    def _read_w(self, setting: Reply) -> None:
        match setting:
            case [_, bytes(value)] if value.isdigit():
                self.replicas = self._needed = max(self._needed, int(value))
            case _:
                self.lost("the server does not tell how many replicas must confirm a write")

    def _check_master(self, info: Reply) -> None:
        if not isinstance(info, bytes) or barrier.replid_as_master(info) != self._replid:
            self.lost(NOT_MASTER)
        elif barrier.is_fence_closed(info, self._needed):
            self.lost(TOO_FEW)

    def _count(self, acknowledged: Reply) -> None:
        if isinstance(acknowledged, int) and acknowledged >= self._needed:
            self._on_confirmed()
        elif self._timeouts + 1 < barrier.WAITS:
            self._timeouts += 1
            self._send(barrier.wait(self._needed), self._count)
        else:
            self.lost(TOO_FEW)

    # ------------------------------------------------------------ Handler

    def received(self, data: bytes) -> None:
        """After an error, such as a denied SPUBLISH, the reply to WAIT would prove nothing."""
        try:
            for reply in self._reader.feed(data):
                if isinstance(reply, ErrorReply):
                    self.lost(f"the server refuses the barrier: {reply.text.decode(errors='replace')[:200]}")
                elif not self._has_failed:
                    self._awaited.pop(0)(reply)
        except ProtocolError as error:
            self.lost(f"protocol error: {error.text}")

    def ended(self) -> None:
        """The sentinels disconnect a server's clients whenever they change its role."""
        self.lost(CLOSED_BY_PEER.lower())

    def drained(self) -> None:
        """Ignored: commands are small."""

    def lost(self, reason: str) -> None:
        """No further barrier can be confirmed."""
        if not self._has_failed:
            self._has_failed = True
            self._transport.close(flush=False)
            self._on_failed(reason)
