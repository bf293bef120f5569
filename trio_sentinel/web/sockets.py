"""The listening socket of the HTTP port."""

from __future__ import annotations

import errno
import socket
from typing import Any, Final, cast

BACKLOG: Final = 4096
"""Clients that find no place in this queue try again after a second, then after two more, and so on."""
UNREAD: Final = 128 * 1024
"""The kernel keeps this many bytes for a client that does not read, and may use twice as much memory for them. Accepted
connections inherit this."""


def listen(host: str, port: int) -> socket.socket:
    """A listening socket at the first address of `host` that works. ``::`` stands for all addresses of both IP
    families, or of IPv4 where the kernel has no IPv6. Raises OSError."""
    try:
        return _listen(host, port)
    except OSError as error:
        if host != "::" or error.errno not in (errno.EAFNOSUPPORT, errno.EADDRNOTAVAIL):
            raise
        return _listen("0.0.0.0", port)


def _listen(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_UNSPEC
    found = socket.getaddrinfo(host, port, family, socket.SOCK_STREAM, 0, socket.AI_PASSIVE)
    for number, (kind, _, protocol, _, address) in enumerate(found, 1):
        sock = socket.socket(kind, socket.SOCK_STREAM, protocol)
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, UNREAD)
            if host == "::":
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            sock.bind(cast("Any", address))
            sock.listen(BACKLOG)
        except OSError:
            sock.close()
            if number == len(found):
                raise
        else:
            sock.setblocking(False)
            return sock
    raise OSError(errno.EADDRNOTAVAIL, f"{host} has no address")
