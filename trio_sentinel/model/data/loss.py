"""Data loss as values: what a server has held, and what became of it (docs/durability.md)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple, TypeAlias, TypeVar

from msgspec import Struct

from trio_sentinel.model.data.ledger import Point
from trio_sentinel.model.structs import often_set
from trio_sentinel.model.values import Address, Epoch, Millis
from trio_sentinel.terminal import counted

Verdict: TypeAlias = Literal["none", "possible", "lost", "unknown"]
"""``possible``: the amount is known, and may be only hellos, PINGs, expiry and eviction."""
_Moment = TypeVar("_Moment")


def written(since: _Moment | None, until: _Moment | None, shown: Callable[[_Moment], str]) -> str:
    """When the lost writes were accepted, such as "after 12:00:05"; empty if neither bound is known."""
    if since is None:
        return "" if until is None else f"before {shown(until)}"
    return f"after {shown(since)}" if until is None else f"between {shown(since)} and {shown(until)}"


@often_set
class Holding(Struct, eq=False, kw_only=True):
    """The most that one server was seen to have under one replication ID."""

    offset: int
    process: str | None
    reached_at_ms: Millis
    """When it first reported this offset."""
    started_at_ms: Millis = 0
    """When the process started that first reported it."""
    left_at_ms: Millis | None = None
    """When it first reported another replication ID or process."""
    wrote: bool = False
    """Whether it was the master of this ID."""
    had_keys: bool = False
    restarted: bool = False
    """Whether another process has loaded it from a dump, which keeps the ID."""
    counted: bool = False
    """Whether `offset` covers all its writes. Not so after a restart, or for a master without a backlog."""
    final: bool = False
    """Whether it had stopped writing and replicating this ID when it reported `offset`."""
    changes: tuple[int, int] | None = None
    """As in `InfoReading`."""
    removed_keys: int = 0
    """Likewise."""
    no_writes_after: int | None = None
    """By `changes`, the stream after this offset has no write ..."""
    writes_after: int | None = None
    """... and the stream after this one has some."""
    announced: bool = False
    """Whether its loss was reported as unknown because the server is down."""


class Mark(NamedTuple):
    """Where a master with a replica was at one moment, and how many keys it had expired or evicted."""

    offset: int
    at_ms: Millis
    removed_keys: int


class SalvagePlan(Struct, frozen=True, kw_only=True):
    """What a salvage needs to know, as of the decision to demote the server."""

    process: str | None
    replid: str
    follows: Address | None
    """The server's run ID, its replication ID, and its master if it has one."""
    kept: tuple[Point, ...]
    """Up to which offset the master's timeline contains each replication ID."""
    to: Address
    to_process: str | None
    """The master and its run ID."""
    epochs: tuple[Epoch, Epoch]
    """The configuration epoch of that master, and that of this sentinel's last vote."""


class SalvageResult(Struct, frozen=True, kw_only=True):
    """How far a salvage has come."""

    point: Point | None = None
    """The server's dataset; None if it did not answer."""
    fenced: bool = False
    """Whether the server accepts no write after `point`."""
    path: str = ""
    commands: int | None = None
    """How many writes it has after the fork; None if they were not counted."""
    deletions: int = 0
    """How many of those are DEL, UNLINK or HDEL, which expiry and eviction also put into the stream."""
    problem: str = ""
    """Why nothing was saved."""


class Loss(Struct, frozen=True, kw_only=True):
    """What one server had that the master does not have."""

    verdict: Verdict
    replid: str
    """The replication ID under which it was written. Reports with the same ID are about the same writes."""
    epoch: Epoch | None = None
    """The last configuration epoch in which the master wrote that ID; None if it never did."""
    bytes: int | None = None
    """Of the replication stream; None if the two datasets cannot be compared."""
    exact: bool = False
    """False: `bytes` is a lower bound."""
    commands: int | None = None
    since_ms: Millis | None = None
    until_ms: Millis | None = None
    """The writes were accepted between these moments; None: not known."""
    pending: bool = False
    """The server is down. Another report follows if it is resynchronised."""
    why: str = ""
    """Why the amount is not known."""
    salvaged: str = ""
    """Where this sentinel has saved the writes ..."""
    not_salvaged: str = ""
    """... or why it could not."""

    @property
    def summary(self) -> str:
        """The verdict and the amount, for people."""
        stream = f"{self.bytes or 0:,} bytes of replication stream"
        if self.verdict == "none":
            return "none" + (f" (the {stream} that were discarded had no writes)" if self.bytes else "")
        if self.verdict == "possible" and self.commands:
            return f"at most {counted(self.commands, 'deletion')}, which may be only expiry or eviction"
        if self.verdict == "possible":
            return f"at most {stream}, which may be only hellos, PINGs and expiry"
        if self.verdict == "unknown":
            seen = f". It was {stream} ahead, which may be only hellos, PINGs and expiry" if self.bytes else ""
            return f"unknown: {self.why}{seen}"
        if not self.bytes:
            return f"an unknown amount was lost: {self.why}"
        if self.commands:
            stream += f" ({counted(self.commands, 'command')})"
        return f"{stream} lost" if self.exact else f"at least {stream} lost: {self.why}"
