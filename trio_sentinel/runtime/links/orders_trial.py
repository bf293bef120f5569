"""Asks a server whether it would carry out the orders of a failover, and changes nothing there.

After MULTI a server looks at the name and the right of each command, and carries out none before EXEC. That never
comes: the connection ends. It is a separate connection, because a user without the right to EXEC would stay in the
transaction."""

from __future__ import annotations

from typing import Final

from trio_sentinel.errors import ProtocolError
from trio_sentinel.interfaces import Handler, Model, Transport
from trio_sentinel.model.inputs import OrdersTried
from trio_sentinel.model.observations import is_about, is_login_error
from trio_sentinel.model.values import ServerLink
from trio_sentinel.runtime.links.exchange import Dial
from trio_sentinel.wire import readings
from trio_sentinel.wire.orders import TRIED, Order, Renamed, commands
from trio_sentinel.wire.replies import ErrorReply, Reply, ReplyReader

BEGIN: Final = (("MULTI",), ("PING",), ("EXEC",), ("MULTI",), ("PING",))
"""A whole transaction, which does nothing, and the beginning of the one that never ends."""


class OrdersTrial:
    """One trial: the `Handler` of its connection. The model hears OrdersTried, or nothing if the server said neither
    yes nor no."""

    def __init__(self, link: ServerLink, model: Model, dial: Dial, login: Order, renamed: Renamed | None) -> None:
        """`login` are the first commands on each connection."""
        self._link = link
        self._model = model
        self._login = login
        self._renamed = renamed
        self._reader = ReplyReader()
        self._replies: list[Reply] = []
        self._awaited = len(login.expected) + len(BEGIN)
        self._ordered = False
        self._transport: Transport | None = None
        self.closed = False
        self._dialling = dial(self._connected, self.lost)

    def close(self) -> None:
        """End the connection, and the transaction with it."""
        if not self.closed:
            self.closed = True
            (self._transport or self._dialling).close()

    def _connected(self, transport: Transport) -> Handler:
        self._transport = transport
        transport.send(self._login.data + commands(self._renamed, *BEGIN))
        return self

    def received(self, data: bytes) -> None:
        """Give the orders when the transaction has begun, and tell the model when all were answered."""
        if self.closed:
            return
        try:
            self._replies += self._reader.feed(data)
        except ProtocolError:
            self.close()
            return
        if len(self._replies) < self._awaited:
            return
        if self._replies[-1] == b"QUEUED" and not self._ordered:
            assert self._transport is not None
            self._ordered = True
            self._awaited += len(TRIED)
            self._transport.send(commands(self._renamed, *TRIED))
        else:
            self.close()
            self._tell()

    def _tell(self) -> None:
        replies = self._replies[len(self._login.expected) :]
        denials = [readings.denial(reply) for reply in replies if isinstance(reply, ErrorReply)]
        master = self._model.state.masters.get(self._link.master)
        if master is None:
            return
        refused = tuple(dict.fromkeys(master.settings.with_usual_names(text) for text in denials if text is not None))
        if any(map(is_login_error, refused)) or not (refused or self._ordered):
            return
        if any(is_about(error, "multi") for error in refused):
            refused = ()  # it carries out each order by itself, so none can be tried
        self._model.hear(OrdersTried(self._link, refused))

    def ended(self) -> None:
        """The server closed the connection."""
        self.close()

    def drained(self) -> None:
        """See Handler."""

    def lost(self, reason: str) -> None:
        """The connection is gone, or there was none."""
        self.close()
