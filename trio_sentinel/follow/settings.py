"""The settings and errors of `follow_master`."""

from __future__ import annotations

import re
import ssl
from collections.abc import Iterable
from typing import Final, TypeAlias

from attrs import evolve, field, frozen

from trio_sentinel.errors import SentinelError
from trio_sentinel.follow.rules import Follower
from trio_sentinel.model.values import Address

SENTINEL_PORT: Final = 26379
Where: TypeAlias = str | tuple[str, int]
"""``"HOST:PORT"``, ``"HOST"``, ``"[IPv6]:PORT"``, or a host and a port."""


class NoMaster(SentinelError):
    """No master was found in time. The message has each sentinel's answer."""


class NoReplica(SentinelError):
    """No replica is usable. The message has the reason for each."""


class FollowerClosed(SentinelError, RuntimeError):
    """The follower was used after its block, or after `close`."""


@frozen
class Login:
    """How to connect and log in."""

    user: str | None = None
    password: str | None = field(default=None, repr=False)
    tls: ssl.SSLContext | None = None


@frozen(kw_only=True)
class Settings:
    """Whom to follow, and how. Times are seconds."""

    name: str
    sentinels: tuple[Address, ...]
    server_login: Login
    sentinel_login: Login
    timeout: float
    ask_every: float
    answer_timeout: float
    db: int | None = None
    """The number of the database, when a URL tells it."""

    @property
    def key(self) -> Settings:
        """The same for all followers that can share what they hear."""
        return evolve(self, sentinels=tuple(sorted(self.sentinels)), timeout=0.0, db=None)

    def follower(self) -> Follower:
        """New rules, which know nothing yet."""
        return Follower(self.sentinels, ask_every=self.ask_every, timeout=self.answer_timeout)

    def closed(self) -> FollowerClosed:
        """The error for using a follower after its end."""
        return FollowerClosed(f"follow_master({self.name!r}) is closed: use it inside its block, or before close()")


def addresses(given: Iterable[Where]) -> tuple[Address, ...]:
    """The sentinels that a program names, each once. Raises ValueError."""
    if isinstance(given, str):
        raise ValueError(f"the sentinels must be a list: [{quoted(given)}]")
    found = tuple(dict.fromkeys(map(_address, given)))
    if not found:
        raise ValueError("at least one sentinel is required")
    return found


def _address(given: Where) -> Address:
    if not isinstance(given, str):
        return Address(*given)
    address = Address.read(given, SENTINEL_PORT)
    if address is None or address.port == 0 or "@" in given:
        raise ValueError(f"{quoted(given)}: write a sentinel as 'HOST:PORT'")
    return address


def quoted(text: str) -> str:
    """An argument for an error message. A misplaced URL or login may have a password, and is not shown."""
    return "'...'" if re.search("://|:.*@|password=", text) else repr(text)
