"""Where a sentinel or server is, and how to log in there. Needs no Trio."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, TypeAlias

from msgspec import Struct

from trio_sentinel.errors import SentinelError
from trio_sentinel.model.structs import hiding
from trio_sentinel.model.values import Address, is_ip

if TYPE_CHECKING:
    import ssl  # slow to import

    from trio_sentinel.reports.certificates import CertificateReport

PORT: Final = 26379
LOCAL_HOST: Final = "127.0.0.1"
TIMEOUT_S: Final = 3.0
PASSWORD_VARIABLES: Final = ("TRIO_SENTINEL_PASSWORD", "REDISCLI_AUTH")

Where: TypeAlias = Address | str
"""A TCP address, or the path of a unix socket."""


class Unusable(SentinelError):
    """What was typed cannot be used; the text says what to write instead."""


class Access(Struct, frozen=True, kw_only=True):
    """How to connect and log in."""

    user: str | None = None
    password: str | None = None
    tls: ssl.SSLContext | None = None
    certificates: tuple[CertificateReport, ...] = ()
    """When the files in `tls` expire."""
    timeout_s: float = TIMEOUT_S

    __repr__ = hiding("password")


def parse_where(text: str) -> Where:
    """``HOST:PORT``, ``HOST``, ``PORT``, ``[IPv6]:PORT``, or the path of a unix socket. Raises Unusable."""
    if "/" in text:
        return text
    port = text.removeprefix(":")
    address = Address.read(f"{LOCAL_HOST}:{port}" if port.isdecimal() else text or LOCAL_HOST, PORT)
    if is_ip(text) and address is not None and not is_ip(address.host):
        return Address(text, PORT)  # what seemed to be a port is a part of an IPv6 address
    if address is None or address.port == 0:
        raise Unusable(f"{text}: write it as HOST:PORT")
    return address
