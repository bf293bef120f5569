"""``trio-sentinel ping``: whether a sentinel answers. For health checks where there is no redis-cli."""

from __future__ import annotations

import socket
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.selection import select
from trio_sentinel.client.access import Unusable, parse_where
from trio_sentinel.client.profile import Group
from trio_sentinel.model.values import is_loopback

if TYPE_CHECKING:
    import ssl

MAX_ANSWER: Final = 1024
ABOUT: Final = """\
Send PING to a sentinel, and print the reply. Use it for health checks where
redis-cli is not installed."""
EPILOG: Final = """\
Exit status: 0 it responds; 1 it does not. An authentication error counts as a
response, so no password is needed.
"""


def make_parser() -> access.Parser:
    """The options of ``ping``."""
    parser = access.make_parser("ping", ABOUT, epilog=EPILOG)
    parser.refused = 1
    parser.add_argument(
        "where", nargs="?", metavar="HOST:PORT", help="the sentinel, or the path of its socket (default: this host's)"
    )
    access.add_connection(parser)
    return parser


def ping(words: Sequence[str]) -> int:
    """Run the words after ``ping``; the exit status."""
    given = make_parser().read(words)
    where = given.where or str(access.USUAL)
    try:
        groups = select(given, [parse_where(where)] if given.where else [], is_service=True).groups
        group = groups[0] if groups else None
        if groups and not given.where:
            where, group = _local_sentinel(groups)
        with _connected(where, access.tls_of(access.tls_options(given, group)), given.timeout) as sock:
            sock.sendall(b"PING\r\n")
            answer = _first_line(sock, given.timeout)
    except Unusable as error:
        print(error, file=sys.stderr)
        return 1
    except OSError as error:
        print(f"{where}: {getattr(error, 'verify_message', None) or error.strerror or error}", file=sys.stderr)
        return 1
    line, end, _ = answer.partition(b"\r\n")
    text = line.decode("ascii", "backslashreplace")
    if text[:1] not in ("+", "-") or not end or not text.isprintable():  # a terminal obeys control characters
        print(f"{where}: unexpected reply for a sentinel: {text!r}", file=sys.stderr)
        if given.tls is False and not answer:
            print("If this is a tls-port, add --tls", file=sys.stderr)
        return 1
    print(text[1:])
    return 0


def _local_sentinel(groups: Sequence[Group]) -> tuple[str, Group | None]:
    """The first sentinel of the profile on this host: a health check must not pass because another host is well."""
    for group in groups:
        for where in group.addresses:
            if isinstance(where, str):
                return where, group
            family = socket.AF_INET6 if ":" in where.host else socket.AF_INET
            with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as sock:
                sock.connect(where)  # sends nothing, and picks the source address
                if sock.getsockname()[0] == sock.getpeername()[0] or is_loopback(sock.getpeername()[0]):
                    return str(where), group
    return str(access.USUAL), None


def _first_line(sock: socket.socket, timeout_s: float) -> bytes:
    """What the other side sends up to the first line end, or all that came if there is none. Raises OSError."""
    answer = b""
    until_s = time.monotonic() + timeout_s
    while b"\r\n" not in answer and len(answer) < MAX_ANSWER:
        sock.settimeout(max(until_s - time.monotonic(), 0.001))
        received = sock.recv(MAX_ANSWER)
        if not received:
            break
        answer += received
    return answer


def _connected(text: str, tls: ssl.SSLContext | None, timeout_s: float) -> socket.socket:
    """A connection to HOST:PORT, or to a path. Raises OSError or Unusable."""
    where = parse_where(text)
    if isinstance(where, str):
        sock = socket.socket(socket.AF_UNIX)
        sock.settimeout(timeout_s)
        try:
            sock.connect(where)
        except OSError:
            sock.close()
            raise
        return sock
    sock = socket.create_connection(where, timeout_s)
    return sock if tls is None else tls.wrap_socket(sock, server_hostname=where.host)  # closes it when that fails
