"""Data loss as values: what a server has held, and what became of it (docs/loss-reports.md)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Literal, NamedTuple, TypeAlias

from msgspec import Struct

from trio_sentinel.model.records.ledger import Entry, Ledger, Point
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.structs import often_set
from trio_sentinel.model.values import Address, Epoch, Millis
from trio_sentinel.terminal import counted

Verdict: TypeAlias = Literal["none", "possible", "lost", "unknown"]
"""``possible``: the amount is known, and may be only hellos, PINGs, expiry and eviction."""
Confirmed: TypeAlias = Literal["kept", "at-risk", "unknown"]
"""What became of the writes that WAIT had confirmed. ``at-risk``: a power failure may have cut them from a file."""
UNKNOWN_PREFIX: Final = "unknown-"
"""This and its epoch stand for the replication ID of a master that the sentinel has never reached."""
_AFTER_AMOUNT: Final[dict[Confirmed, str]] = {
    "kept": ". None of them was confirmed by WAIT",
    "at-risk": ". The last second may be missing",
    "unknown": "",
}


def written_in(ledger: Ledger, epoch: Epoch, *, is_durable: bool) -> str:
    """The replication ID of the master of `epoch`, or what stands for it. In durable mode, a master enters the ledger
    before it confirms a write. Until then, the last entry has them all."""
    is_recorded = bool(ledger.entries) if is_durable else ledger.has_reached(epoch)
    return ledger.entries[-1].replid if is_recorded else f"{UNKNOWN_PREFIX}{epoch}"


def written[Moment](since: Moment | None, until: Moment | None, shown: Callable[[Moment], str]) -> str:
    """When the lost writes were accepted, such as "after 12:00:05"; empty if neither bound is known."""
    if since is None:
        return "" if until is None else f"before {shown(until)}"
    return f"after {shown(since)}" if until is None else f"between {shown(since)} and {shown(until)}"


def summary_of(verdict: Verdict, confirmed: Confirmed, amount: str, *, uses_wait: bool = False) -> str:
    """A report for people. It begins with the confirmed writes only if clients are known to have any."""
    if verdict == "none":
        return amount
    if not uses_wait:
        return f"writes lost: {amount}{_AFTER_AMOUNT[confirmed]}"
    if confirmed == "kept":
        return f"no confirmed write was lost. Unconfirmed writes lost: {amount}"
    if confirmed == "at-risk":
        return f"the last second may be missing, including confirmed writes. Writes lost: {amount}"
    return f"confirmed writes may be affected. Writes lost: {amount}"


@often_set
class Holding(Struct, eq=False, kw_only=True):
    """The most that one server was seen to have under one replication ID."""

    offset: int
    run_id: str | None
    reached_at_ms: Millis
    """When it first reported this offset."""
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
    non_write_bytes: int | None = None
    """As in `Dataset`, when it reached `offset`."""
    announced: bool = False
    """Whether its loss was reported as unknown because the server is down."""
    failed: bool = False
    """Whether this sentinel saw it fail as the master, or was replacing it by force."""
    was_replicated: bool | None = None
    """Whether a replica was in sync then; None if none has reported."""
    file_of: str | None = None
    """If it has nothing under this ID but its append-only file: the ID under which that file was written."""
    is_intact: bool = False
    """Durable mode: whether it had every write that it may have confirmed."""


class FileStart(Struct, eq=False, kw_only=True):
    """A process that has started from an append-only file (``file_starts.py``)."""

    seen_at_ms: Millis
    replid: str | None = None
    """Its replication ID if it was first seen as a replica. A promotion changes that ID."""
    entry: Entry
    writer: Address
    """The ledger's newest entry then, and the master."""
    has_only_file: bool
    """Whether it has not replicated since, and has not been reported as the master."""
    has_rejoined: bool = False
    """Whether it has replicated the stream of `entry` again."""
    was_cut: bool = False
    """Whether the process before it had only a file that may have been cut."""
    is_asked: bool = False
    notes: Title | None = None
    """Those about this process in its first title; none if it refuses to report that."""
    awaits_writer: bool = False
    """Whether it was promoted after a clean stop, and the writer's file has not been compared with its own."""


class FileTail(NamedTuple):
    """The master's offset at its last INFO before a restart, and how much its append-only file has grown since."""

    offset: int
    size: int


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
    is_fork_estimated: bool = False
    """Whether the master's part of the server's stream is known only from the length of an append-only file."""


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
    """Why nothing was saved, or with a `path`, what is missing there."""


class Loss(Struct, frozen=True, kw_only=True):
    """What one server had that the master does not have."""

    verdict: Verdict
    confirmed: Confirmed = "unknown"
    uses_wait: bool = False
    """Whether clients of this master were seen to send WAIT, or it is durable and confirmed writes may be lost."""
    replid: str
    """The replication ID under which it was written. Reports with the same ID are about the same writes. Empty for a
    clean stop whose ID is not known. See also `UNKNOWN_PREFIX`."""
    epoch: Epoch | None = None
    """The last configuration epoch in which the master wrote that ID; None if it never did."""
    bytes: int | None = None
    """Of the replication stream; None if the amount is unknown."""
    exact: bool = False
    """False: `bytes` is a lower bound."""
    commands: int | None = None
    since_ms: Millis | None = None
    until_ms: Millis | None = None
    """The writes were accepted between these moments; None: not known."""
    pending: bool = False
    """The server is down. Another report follows if it is resynchronised."""
    suspected: bool = True
    """False if the server has exited, and the master has every write that it was seen to have; or for a restore."""
    why: str = ""
    """Why the amount is not known, or why nothing was lost."""
    salvaged: str = ""
    """Where this sentinel has saved the writes ..."""
    not_salvaged: str = ""
    """... or why it could not ..."""
    where: str = ""
    """... or else where they are now."""

    @property
    def amount(self) -> str:
        """How many writes were lost, for people. The stream has more than writes, so its length is an upper bound."""
        stream = f"{self.bytes or 0:,} bytes"
        if self.verdict == "none":
            return f"none: {self.why}" if self.why else "none"
        if self.verdict == "unknown":
            return f"unknown, because {self.why}"
        if self.verdict == "possible":
            return f"possibly none, at most {counted(self.commands, 'deletion') if self.commands else stream}"
        commands = counted(self.commands or 0, "command")
        return f"exactly {commands}" if self.exact else f"at least {commands}; {self.why}"

    @property
    def summary(self) -> str:
        """See `summary_of`."""
        return summary_of(self.verdict, self.confirmed, self.amount, uses_wait=self.uses_wait)
