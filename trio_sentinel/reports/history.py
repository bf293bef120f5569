"""The history documents: what happened, and each failover as one record.

As in `status.py`, the classes are the document. Times are aware datetimes in UTC.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any, Literal, TypeAlias

from msgspec import Meta, Struct, field

from trio_sentinel.model.data.loss import Verdict
from trio_sentinel.model.values import Origin

Moment: TypeAlias = Annotated[datetime, Meta(tz=True)]
"""A time without a zone is refused when a document is read: it could not be compared with others."""
FailoverResult: TypeAlias = Literal["switched", "given-up", "running", "unknown"]
"""``unknown``: this sentinel stopped before the end, or the end was lost."""


class JournalEntry(Struct, frozen=True, kw_only=True):
    """One event of one sentinel."""

    id: int
    """Grows with each entry of this sentinel, also across restarts, but not always by one."""
    at: Moment
    event: str
    """The channel on which clients read it, such as ``+switch-master``; without one, a name such as ``disk-failed``."""
    epoch: int = 0
    """The epoch of this sentinel then."""
    master: str | None = None
    text: str = ""
    """The line that the log has, with who ordered it."""
    fields: dict[str, Any] = field(default_factory=dict)
    """The other fields that a JSON log has (docs/logs.md)."""


class PhaseTime(Struct, frozen=True, kw_only=True):
    """How long one phase of a failover took."""

    name: str
    """``agreement``: until enough sentinels found the master down. ``pause``: until an operator's pause ended.
    ``waiting``: until an operator ordered it, or until an attempt could succeed again.
    ``election``: until one of them was the leader. ``selection``: until a replica was chosen. ``promotion``: until
    clients got its address. ``reconfiguration``: until the other replicas followed it."""
    ms: int


class FailoverRecord(Struct, frozen=True, kw_only=True):
    """One failover, as one sentinel saw it: the leader saw all of it, the others its result."""

    id: int
    """The id of the journal entry with which it began."""
    master: str
    started_at: Moment
    """When this sentinel found the master down, or the order of an operator came."""
    ended_at: Moment | None = None
    epoch: int
    mode: str = "automatic"
    """``automatic``, ``forced`` or ``coordinated``; ``unknown`` if another sentinel led it and this one did not see the
    master down."""
    cause: str = ""
    """Why it began, for people."""
    origin: Origin | None = None
    """Who ordered it, if it was a switchover."""
    failing_ms: int | None = None
    """For how long the master had given no good answer when it was found down. None: not known, or it was not down."""
    leader: str | None = None
    """The id of the sentinel that led it. If it was another one: the one that got this sentinel's vote, else the one
    that announced the new master."""
    old_address: str | None = None
    new_address: str | None = None
    result: FailoverResult
    given_up_because: str | None = None
    phases: tuple[PhaseTime, ...] = ()
    not_chosen: dict[str, str] = field(default_factory=dict)
    """Each other replica, and why it was not chosen."""
    lag_bytes: int | None = None
    """How much of what the old master had written at its last INFO the new one had not read when it was chosen. What
    was written after that INFO is not counted."""

    def gap(self) -> tuple[PhaseTime, ...]:
        """How long there was no master, in parts: ``detection`` until it was found down, and the phases until clients
        got the new address. Only the leader knows these; for the others the rest is one ``failover``. Empty unless the
        master was replaced."""
        if self.result != "switched" or self.ended_at is None or self.mode == "unknown":
            return ()
        silence = () if self.failing_ms is None else (PhaseTime(name="detection", ms=self.failing_ms),)
        names = [phase.name for phase in self.phases]
        if "promotion" in names:
            return (*silence, *self.phases[: names.index("promotion") + 1])
        whole_ms = round((self.ended_at - self.started_at).total_seconds() * 1000)
        rest_ms = max(0, whole_ms - sum(phase.ms for phase in self.phases))
        return (*silence, *self.phases, PhaseTime(name="failover", ms=rest_ms))


class DataLoss(Struct, frozen=True, kw_only=True):
    """What one server had that the master does not have."""

    master: str
    server: str
    at: Moment
    """When the sentinel found out."""
    verdict: Verdict
    """``lost``; ``none``; ``possible`` if the amount is small enough to be only hellos and PINGs; or ``unknown``."""
    summary: str
    """The verdict and the amount, for people."""
    replid: str
    """The replication ID under which it was written. Servers that lost part of the same ID lost the same writes."""
    epoch: int | None = None
    """The last configuration epoch in which the master wrote that ID."""
    bytes: int | None = None
    """Of the replication stream, including hellos and PINGs; None: not known."""
    exact: bool = False
    """False: `bytes` is a lower bound."""
    commands: int | None = None
    """How many write commands; known only if they were salvaged."""
    since: Moment | None = None
    until: Moment | None = None
    """The writes were accepted between these times; None: not known."""
    pending: bool = False
    """The server is down. Another report replaces this one if it is resynchronised."""
    salvaged: str | None = None
    """Where the writes were saved."""
    salvaged_by: str | None = None
    """The sentinel on whose host that is. Set where the reports of several sentinels are merged."""
    not_salvaged: str | None = None
    """Why they could not be saved."""


class HistoryReport(Struct, frozen=True, kw_only=True):
    """What one sentinel remembers, oldest first."""

    failovers: tuple[FailoverRecord, ...] = ()
    entries: tuple[JournalEntry, ...] = ()
    problem: str | None = None
    """Why the journal is not kept on disk now. Then this is only what happened since the start."""
    lost: int = 0
    """How many entries were lost since the start, because they could not be written."""
    data_losses: tuple[DataLoss, ...] = ()
