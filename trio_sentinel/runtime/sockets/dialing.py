"""A connection that is being opened, up to the end of the TLS handshake."""

from __future__ import annotations

import errno
import os
import socket
import ssl
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from trio_sentinel.interfaces import Handler, Socket, Transport
from trio_sentinel.runtime.sockets.poller import WRITE
from trio_sentinel.runtime.sockets.tls import TlsTransport
from trio_sentinel.runtime.sockets.transport import reason_of

if TYPE_CHECKING:  # a cycle of types only: the reactor creates these objects, and passes itself to them
    from trio_sentinel.runtime.sockets.reactor import Reactor

MakeHandler: TypeAlias = Callable[[Transport], Handler]

UNANSWERED_S: Final = (1.0, 3.0)
"""How long a socket waits for an answer before another one takes its place, in turn. The system repeats its packet ever
more rarely, and would find a machine that is back up to eight seconds late. The longer time is for slow networks."""
RENEWED_A_SECOND: Final = 100
"""At most about this many sockets are renewed each second, however many attempts are unanswered."""

CANNOT_BIND: Final = "Can't bind socket"
"""The first words of the reason when ``bind-source-addr`` cannot be used; the text is stock's."""


class Dialing:
    """A connection that is being opened. `close` ends the attempt; after the connection is open, it does nothing.

    The callbacks refer to their owner, and the owner refers to this object. So it drops the callbacks as soon as one
    was called: otherwise thousands of reference cycles would wait for the garbage collector.
    """

    __slots__ = (
        "_attempts",
        "_make_handler",
        "_on_failed",
        "_reactor",
        "_sock",
        "_tls",
        "_tunnel",
        "closed",
        "refused",
    )

    def __init__(
        self,
        reactor: Reactor,
        make_handler: MakeHandler,
        on_failed: Callable[[str], None],
        tls: ssl.SSLContext | None,
    ) -> None:
        self._reactor = reactor
        self._make_handler: MakeHandler | None = make_handler
        self._on_failed: Callable[[str], None] | None = on_failed
        self._tls = tls
        self._sock: Socket | None = None
        self._tunnel: TlsTransport | None = None
        self._attempts = 0
        self.closed = False
        self.refused = False
        """Whether the attempt has failed because nothing listens there."""

    @property
    def fd(self) -> int:
        """The descriptor; -1 when there is none."""
        return -1 if self._sock is None else self._sock.fileno()

    def begin(self, address: tuple[str, int], source_address: str | None) -> None:
        """Start to connect, unless `close` was called meanwhile. Errors are reported later, through `on_failed`."""
        if self.closed:
            return
        try:
            family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
            sock = self._reactor.sockets.stream(family)
        except OSError as error:
            self._fail_later(reason_of(error))
            return
        self._sock = sock
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if source_address:
                try:
                    sock.bind((source_address, 0))
                except OSError as error:
                    self._fail_later(f"{CANNOT_BIND}: {reason_of(error)}")
                    return
            code = sock.connect_ex(_numeric(address))
        except OSError as error:  # not a numeric host
            self._fail_later(reason_of(error))
            return
        if code not in (0, errno.EINPROGRESS):
            self.refused = code == errno.ECONNREFUSED
            self._fail_later(os.strerror(code))
            return
        self._reactor.watch(self, WRITE)
        wait_s = max(UNANSWERED_S[self._attempts % len(UNANSWERED_S)], len(self._reactor.unanswered) / RENEWED_A_SECOND)
        self._attempts += 1
        self._reactor.call_later(lambda: self._renew(sock, address, source_address), wait_s)

    def _renew(self, sock: Socket, address: tuple[str, int], source_address: str | None) -> None:
        """Try again with another socket, if this one has had no answer. On a busy machine there may be an answer that
        was not noticed yet: connections would be made again and again."""
        if self._sock is sock:
            self.read_now()
        if self._sock is sock:
            self._reactor.unanswered.add(self)
            self._reactor.forget(self)
            self._sock = None
            sock.close()
            self.begin(address, source_address)

    def read_now(self) -> None:
        """See whether the attempt has ended, before its silence is judged."""
        sock = self._sock
        if sock is None or sock.fileno() < 0:
            return
        if (code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)) == 0:
            try:
                sock.getpeername()
            except OSError:
                return  # it has not
        self._ended(sock, code)

    def on_ready(self, events: int) -> None:
        """The socket is connected, or the attempt failed."""
        sock = self._sock
        if sock is not None:  # else `read_now` has found that already, and a handshake goes on
            self._ended(sock, sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))

    def _ended(self, sock: Socket, code: int) -> None:
        if code:
            self.refused = code == errno.ECONNREFUSED
            self._fail(os.strerror(code))
            return
        try:
            met_itself = sock.getsockname() == sock.getpeername()
        except OSError as error:
            self._fail(reason_of(error))
            return
        if met_itself:  # no process listens on that port, and the system chose the same port for our end
            self.refused = True
            self._fail(os.strerror(errno.ECONNREFUSED))
            return
        self._reactor.forget(self)
        self._sock = None
        make_handler = self._make_handler
        assert make_handler is not None
        if self._tls is None:
            self._done()
        self._tunnel = self._reactor.adopt(
            sock, None, make_handler, self._tls, server_side=False, on_ready=self._done, on_failed=self._fail
        )

    def _done(self) -> None:
        self.closed = True
        self._reactor.unanswered.discard(self)
        self._make_handler = self._on_failed = self._tunnel = None

    def _fail(self, reason: str) -> None:
        on_failed = self._on_failed
        if not self.closed:
            self.close()
            assert on_failed is not None
            on_failed(reason)

    def _fail_later(self, reason: str) -> None:
        if self._sock is not None:
            self._sock.close()
            self._sock = None
        self._reactor.defer(lambda: self._fail(reason))

    def close(self) -> None:
        """End the attempt. `on_failed` is not called."""
        if self.closed:
            return
        tunnel = self._tunnel
        self._done()
        if self._sock is not None:
            self._reactor.forget(self)
            self._sock.close()
            self._sock = None
        if tunnel is not None:
            tunnel.close(flush=False)

    abort = close


def _numeric(address: tuple[str, int]) -> Any:
    """`address` in the form for which `connect` makes no DNS request. When the zone of ``fe80::1%zone`` is unknown, the
    system would take it for a host name, and the lookup may take seconds. Raises OSError."""
    if "%" not in address[0]:
        return address
    return socket.getaddrinfo(*address, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)[0][4]
