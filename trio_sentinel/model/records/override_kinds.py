"""Overrides: what an operator wants of all sentinels together, until when.

A kind of order is a class here, and a rule that asks ``overrides.py`` for it. All else is common to all kinds:
`decide/overrides.py` takes, ends and merges them, `observe/probes/overrides.py` tells them to the other sentinels, and
the file of each sentinel keeps them.

1. There is one order for each `what`. Of two, the later one holds (`StandingOrder.rank`): so sentinels that heard the
   same orders end with the same ones, in whatever sequence they came.
2. Every override expires. One that was revoked stays known, as one that is `over`, until no sentinel can have the
   old one any more.
"""

from __future__ import annotations

import enum
from typing import ClassVar, Final, TypeAlias

from msgspec import UNSET, Struct, UnsetType

from trio_sentinel.model.values import Address, Millis, Origin, RunId

MAX_ORDERS: Final = 100
"""At most this many are known at the same time, with those that are over."""
MIN_LENGTH_MS: Final = 1000
LONG_PAUSE_MS: Final = 86_400_000
"""A pause of this length gets a warning: a script may have meant milliseconds."""
MAX_LENGTH_MS: Final = 30 * 86_400_000
"""No order holds for longer, whatever clocks say."""
REMEMBERED_MS: Final = 86_400_000
"""How long it is remembered, at least, that an override was revoked."""
MOST_AHEAD_MS: Final = 2**41
"""An order that seems to be given later than this from now, 70 years, was made up. Clocks without a battery begin in
1970."""


class Pause(Struct, frozen=True, kw_only=True, tag="pause"):
    """No sentinel replaces this master, or any master, unless an operator orders it."""

    master: str | None = None
    """None: all masters."""

    def __str__(self) -> str:
        return f"pause {'all masters' if self.master is None else self.master}"


class Forget(Struct, frozen=True, kw_only=True, tag="forget"):
    """One replica or sentinel of a master is gone for good. No sentinel monitors it until it is really back."""

    master: str
    replica: Address | None = None
    sentinel: RunId | None = None

    def __str__(self) -> str:
        return f"forget {self.replica or self.sentinel} of {self.master}"


class Drain(Struct, frozen=True, kw_only=True, tag="drain"):
    """A machine is about to stop: masters leave it, and no server there is promoted until it has been restarted."""

    master: ClassVar[None] = None
    host: str
    port: int = 0
    """Of the only server that is meant; 0: all servers of the machine."""

    @property
    def machine(self) -> str:
        """The host, with the port if one server is meant."""
        return str(Address(self.host, self.port)) if self.port else self.host

    def __str__(self) -> str:
        return f"drain {self.machine}"


class DiskFault(enum.StrEnum):
    """The reasons with which ``serve`` drains its own server. Sentinels of all versions store and show the text."""

    FULL = "its data disk is full"
    READ_ONLY = "its data disk is read-only"


class Unconfirmed(Struct, frozen=True, kw_only=True, tag="unconfirmed"):
    """A durable master accepts writes without confirmation, until it has W replicas again."""

    master: str

    def __str__(self) -> str:
        return f"unconfirmed writes to {self.master}"


What: TypeAlias = Pause | Forget | Drain | Unconfirmed
"""All kinds. Two orders of which this is equal are about the same thing: one replaces the other."""


class StandingOrder(Struct, frozen=True, kw_only=True):
    """One order. Times are those of wall clocks, in ms since 1970."""

    what: What
    given_at_ms: Millis
    """When it was given; later than any order that it replaces, whatever the clocks say."""
    by: RunId
    """The sentinel that got it."""
    until_ms: Millis
    length_ms: Millis
    """How long it was to hold when it was given."""
    origin: Origin = Origin()
    over: bool = False
    """It was taken back. `origin` says by whom."""
    place: Address | UnsetType = UNSET
    """Where a forgotten sentinel was. Its replacement may come to the same address, with another ID."""

    @property
    def rank(self) -> tuple[Millis, RunId]:
        """Of two orders about the same thing, the one with the higher rank holds."""
        return self.given_at_ms, self.by


class Known(Struct, frozen=True):
    """An override as this sentinel has it."""

    order: StandingOrder
    since_ms: Millis
    """When it was heard first, on the monotonic clock."""
    ends_at_ms: Millis
    """When it ends, on the monotonic clock: at `until_ms`, and never later than `length_ms` after it was heard first.
    So a wall clock that is wrong makes no order eternal."""
