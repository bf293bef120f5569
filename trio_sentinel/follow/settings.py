"""The settings and errors of `follow_master`."""

from __future__ import annotations

import ssl
from collections.abc import Iterable, Mapping
from typing import Final

from attrs import evolve, field, frozen

from trio_sentinel.arguments import AddressLike, is_pair, to_address
from trio_sentinel.errors import SentinelError
from trio_sentinel.follow.rules import Follower
from trio_sentinel.model.values import Address

SENTINEL_PORT: Final = 26379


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


def addresses(given: AddressLike | Iterable[AddressLike]) -> tuple[Address, ...]:
    """The sentinels that a program names, each once. Raises TypeError or ValueError."""
    found = tuple(dict.fromkeys(to_address("each sentinel", one, SENTINEL_PORT) for one in _listed(given)))
    if not found:
        raise ValueError("at least one sentinel is required")
    if any(one.port == 0 for one in found):
        raise ValueError("the port of a sentinel must not be 0: write it as 'HOST:PORT'")
    return found


def _listed(given: object) -> Iterable[object]:
    if isinstance(given, Mapping):  # without a default port, which would silently replace that of {host: port}
        return [to_address("each key of sentinels", key) for key in given]
    if isinstance(given, Iterable) and not (isinstance(given, str | bytes) or is_pair(given)):
        return [one for one in given if not isinstance(one, str) or one.strip()]  # as from "a:1, ".split(",")
    return [given]
