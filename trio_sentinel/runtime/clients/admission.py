"""Accepts or rejects a new connection at the client port (protocol/commands.md 1.1)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.runtime.clients.accounts import names_in
from trio_sentinel.runtime.clients.acl_commands import note_unknown_certificate
from trio_sentinel.runtime.clients.registry import SessionContext, host_of
from trio_sentinel.runtime.clients.session import Session
from trio_sentinel.runtime.sockets.tls import TlsTransport
from trio_sentinel.wire import resp
from trio_sentinel.wire.discovery import Discovery


def admit(context: SessionContext, transport: Transport, discovery: Discovery | None = None) -> Handler:
    """Return the handler of a new connection: a session, or one that ignores everything after a rejection."""
    remote = transport.remote
    host = host_of(remote)
    refusal = context.refusal_of(remote, host)
    if refusal is None:
        session = Session(context, transport, host, discovery)
        if isinstance(transport, TlsTransport):
            _log_in_by_certificate(session, transport.peer_certificate)
        return session
    context.clients.rejected += 1
    transport.send(resp.error(refusal))
    transport.close(flush=True)
    return RejectedConnection()


def _log_in_by_certificate(session: Session, certificate: Mapping[str, Any]) -> None:
    """Log in the user named in a client certificate, when ``tls-auth-clients-user`` is set (V9)."""
    context = session.context
    names = names_in(certificate, context.directives.tls_auth_clients_user)
    user = context.acl.by_certificate(names)
    if user is not None:
        session.log_in(user)
    elif names:
        note_unknown_certificate(session, names[0])


class RejectedConnection:
    """The handler of a rejected connection, which is being closed."""

    def received(self, data: bytes) -> None:
        """Ignored."""

    def ended(self) -> None:
        """Ignored."""

    def drained(self) -> None:
        """Ignored."""

    def lost(self, reason: str) -> None:
        """Ignored."""
