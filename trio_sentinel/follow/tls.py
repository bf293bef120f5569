"""The TLS context of every client in this package: commands, `serve`, `follow_master` and the sentinel's links."""

from __future__ import annotations

import ssl


def client_context(
    *, cafile: str | None = None, capath: str | None = None, check_hostname: bool = False
) -> ssl.SSLContext:
    """A context that trusts these certificate authorities, or the system's if none is given. Raises OSError.

    It accepts the certificates that Redis and Valkey accept. ``ssl.create_default_context`` rejects a CA without key
    usage, which is what ``openssl req -x509`` creates.
    """
    context = ssl.create_default_context(cafile=cafile, capath=capath)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.check_hostname = check_hostname
    return context
