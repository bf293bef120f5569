"""The connection over which the relay sends its barriers (``wire/barrier.py``), one at a time, and checks its server.

A barrier that times out or gets an error is repeated. Only the loss of the connection or of the master's role ends it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from attrs import Factory, define

from trio_sentinel.errors import ProtocolError
from trio_sentinel.interfaces import Transport
from trio_sentinel.runtime.sockets.transport import CLOSED_BY_PEER
from trio_sentinel.wire import barrier, resp
from trio_sentinel.wire.fields import fields_of
from trio_sentinel.wire.replies import ErrorReply, Reply, ReplyReader

NOT_MASTER: Final = "the server is not the master"
TOO_FEW: Final = "too few replicas confirm writes"
SLOW: Final = "the server is busy, or its replicas are slow to confirm writes"
SILENT: Final = "the server is not responding"
LATE_S: Final = 0.5
"""A fence that is not closing stays open for a second. This time and the interval of the checks must fit into that."""


@define(eq=False)
class Barriers:
    """A `Handler`. It is never reconnected, so all its barriers are answered by one process. After `on_failed`, it
    calls nothing more."""

    _transport: Transport
    _now_s: Callable[[], float]
    _on_ready: Callable[[], None]
    """Called once, when the first check has found a master."""
    _on_confirmed: Callable[[], None]
    _on_failed: Callable[[str], None]
    replicas: int = 0
    """W."""
    _replid: bytes | None = None
    _reader: ReplyReader = Factory(ReplyReader)
    _awaited: deque[tuple[int, Callable[..., None]]] = Factory(deque)
    """For each batch of commands: the number of its replies, and what handles them."""
    _replies: list[Reply] = Factory(list)
    _wait_ms: int = barrier.WAIT_MS
    _begun_at_s: float | None = None
    """Of the barrier that is not confirmed yet."""
    _checking_since_s: float | None = None
    _is_fence_closing: bool = False
    _barrier_error: str = ""
    _check_error: str = ""
    _is_to_repeat: bool = False
    _has_failed: bool = False

    @property
    def error(self) -> str:
        """The server's error for the last barrier or check."""
        return self._barrier_error or self._check_error

    def why_late(self) -> str:
        """Why a new request could not be confirmed soon; empty if it could."""
        overdue_s = self._now_s() - LATE_S
        if self.error:
            return f"the server refuses the barrier: {self.error}"
        if self._is_fence_closing:
            return TOO_FEW
        if self._begun_at_s is not None and self._begun_at_s < overdue_s:
            return SLOW
        return SILENT if self._checking_since_s is not None and self._checking_since_s < overdue_s else ""

    def _send(self, commands: bytes, replies: int, handler: Callable[..., None]) -> None:
        self._awaited.append((replies, handler))
        self._transport.send(commands)

    def log_in(self, auth: bytes) -> None:
        """Send this command before the first check."""
        self._send(auth, 1, self._logged_in)

    def _logged_in(self, reply: Reply) -> None:
        if error := _error_in(reply):
            self.lost(f"the server rejects the credentials: {error}")

    # ------------------------------------------------------------ checks

    def check(self) -> None:
        """Read W and the fence, and repeat a barrier that got an error. A check adds nothing to the replication stream,
        and keeps the server's ``timeout`` from closing the connection."""
        if self._checking_since_s is None:
            self._checking_since_s = self._now_s()
            self._send(barrier.CHECK, 2, self._checked)
        if self._is_to_repeat:
            self._send_barrier(barrier.WAIT_MS)

    def _checked(self, settings: Reply, info: Reply) -> None:
        self._checking_since_s, self._check_error = None, _error_in(settings, info)
        if not (isinstance(settings, list) and isinstance(info, bytes)):
            return
        is_first = self._replid is None
        self._replid = self._replid or barrier.replid_as_master(info)
        if self._is_same_master(info):
            self.replicas = barrier.confirmations(barrier.settings_in(settings))
            self._is_fence_closing = barrier.is_fence_closing(info, self.replicas)
            if is_first and self._is_fence_closing:
                self.lost(TOO_FEW)
            elif is_first:
                self._on_ready()

    def _is_same_master(self, info: bytes) -> bool:
        if self._replid is None or barrier.replid_as_master(info) != self._replid:
            self.lost(NOT_MASTER)
        return not self._has_failed

    # ------------------------------------------------------------ barriers

    def begin(self) -> None:
        """Send a barrier."""
        assert self._begun_at_s is None, "a confirmation must belong to one barrier"
        self._begun_at_s = self._now_s()
        self._send_barrier(barrier.WAIT_MS)

    def _send_barrier(self, wait_ms: int) -> None:
        self._wait_ms, self._is_to_repeat = wait_ms, False
        self._send(barrier.commands(self.replicas, wait_ms), 4, self._count)

    def _count(self, *replies: Reply) -> None:
        match replies:
            case [_, bytes(required)], bytes(info), int(), int(acknowledged) if required.isdigit():
                self._barrier_error, self.replicas = "", max(self.replicas, int(required))
                if not self._is_same_master(info):
                    return
                if acknowledged >= self.replicas:
                    self._begun_at_s = None
                    self._on_confirmed()
                elif barrier.is_fence_closing(info, self.replicas):
                    self._send_barrier(barrier.WAIT_MS)  # an operator may lift the fence
                else:  # each attempt awaits a newer offset, which a lagging replica would never reach in the same time
                    self._send_barrier(min(2 * self._wait_ms, barrier.LONGEST_WAIT_MS))
            case _:  # after an error, such as BUSY for SPUBLISH, the reply to WAIT proves nothing
                self._barrier_error = _error_in(*replies) or "ERR unknown setting min-replicas-to-write"
                self._is_to_repeat = True

    # ------------------------------------------------------------ Handler

    def received(self, data: bytes) -> None:
        """Handle each batch whose replies are complete."""
        try:
            self._replies += self._reader.feed(data)
        except ProtocolError as error:
            self.lost(f"protocol error: {error.text}")
        while self._awaited and len(self._replies) >= self._awaited[0][0] and not self._has_failed:
            count, handler = self._awaited.popleft()
            batch, self._replies = self._replies[:count], self._replies[count:]
            handler(*batch)

    def ended(self) -> None:
        """The sentinels disconnect a server's clients whenever they change its role."""
        self.lost(_error_in(*self._replies) or CLOSED_BY_PEER.lower())

    def drained(self) -> None:
        """Ignored: commands are small."""

    def lost(self, reason: str) -> None:
        """No further barrier can be confirmed."""
        if not self._has_failed:
            self._has_failed = True
            self._transport.close(flush=False)
            self._on_failed(reason)


def why_unready(settings: object, info: object) -> str:
    """How the first check of a connection would fail, by its decoded replies; empty if it might not."""
    if not (isinstance(settings, list) and isinstance(info, str)):
        return ""
    if barrier.replid_as_master(resp.encode(info)) is None:
        return NOT_MASTER
    return TOO_FEW if barrier.is_fence_closing(resp.encode(info), barrier.confirmations(fields_of(settings))) else ""


def _error_in(*replies: Reply) -> str:
    return next((one.text.decode(errors="replace")[:200] for one in replies if isinstance(one, ErrorReply)), "")
