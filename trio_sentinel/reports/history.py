"""The history documents: what happened, and each failover as one record.

As in `status.py`, the classes are the document. Times are aware datetimes in UTC.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Any, Literal, TypeAlias

from msgspec import Meta, Struct, field

from trio_sentinel.model.records.loss import Confirmed, Verdict
from trio_sentinel.model.values import Origin

Moment: TypeAlias = Annotated[datetime, Meta(tz=True)]
"""A time without a zone is refused when a document is read: it could not be compared with others."""
FailoverResult: TypeAlias = Literal["switched", "given-up", "running", "unknown"]
"""``switched`` includes a reinstated master. ``unknown``: this sentinel stopped before the end, or the end was lost."""


class JournalEntry(Struct, frozen=True, kw_only=True):
    """One event of one sentinel."""

    id: int
    """Increases across restarts, with gaps."""
    at: Moment
    event: str
    """The Pub/Sub channel, such as ``+switch-master``, or a name such as ``disk-failed``."""
    epoch: int = 0
    master: str | None = None
    text: str = ""
    """The log line, including who requested it."""
    fields: dict[str, Any] = field(default_factory=dict)
    """The other fields of the JSON log."""


class PhaseTime(Struct, frozen=True, kw_only=True):
    """The duration of one phase."""

    name: str
    """``agreement`` (reaching the quorum), ``pause``, ``waiting`` (for an operator or a viable attempt), ``election``,
    ``selection`` (of a replica), ``promotion`` or ``reconfiguration`` (of the other replicas)."""
    ms: int


class FailoverRecord(Struct, frozen=True, kw_only=True):
    """One failover. The leader sees all phases; other sentinels see only the result."""

    id: int
    """The ID of its first journal entry."""
    master: str
    started_at: Moment
    """When the master was marked as down, or the request arrived."""
    ended_at: Moment | None = None
    epoch: int
    mode: str = "automatic"
    """``automatic``, ``forced`` or ``coordinated``; ``unknown`` if another sentinel led it and this one saw no
    outage."""
    cause: str = ""
    origin: Origin | None = None
    """Who requested a switchover."""
    failing_ms: int | None = None
    """How long the master had been failing when it was marked as down, if known."""
    began_earlier: bool = False
    """This sentinel never saw the old master work, as after a restart of all hosts. The downtime is a lower bound."""
    offline_ms: int | None = None
    """In that case, how long this sentinel was stopped before; None unless it was stopped cleanly."""
    leader: str | None = None
    """The leader's ID. Other sentinels report the candidate they voted for, or else whoever announced the new
    master."""
    old_address: str | None = None
    new_address: str | None = None
    result: FailoverResult
    reinstated: bool = False
    """Durable mode: the old master had the best data and was elected again, so both addresses are the same."""
    given_up_because: str | None = None
    phases: tuple[PhaseTime, ...] = ()
    not_chosen: dict[str, str] = field(default_factory=dict)
    lag_bytes: int | None = None
    """The new master's replication lag when it was chosen. Writes after the old master's last INFO are not counted."""

    def gap(self) -> tuple[PhaseTime, ...]:
        """The downtime by phase, from ``detection`` until the new address was published. Non-leaders report the phases
        they did not see as ``failover``. Empty unless a master was promoted."""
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
    """Writes that one server had and the master lacks."""

    master: str
    server: str
    at: Moment
    """When the sentinel detected it."""
    verdict: Verdict
    """``lost``; ``none``; ``possible`` if it may be only hellos, PINGs, expiry and eviction; or ``unknown``."""
    summary: str
    """`amount` and `confirmed` as text. It begins with the latter if `uses_wait` is true."""
    confirmed: Confirmed = "unknown"
    """``kept`` if no write that ``WAIT`` confirmed was lost; ``at-risk`` if a power failure may have cut the last
    second; or ``unknown``."""
    uses_wait: bool = False
    """Whether a sentinel has seen that clients send ``WAIT``. Also true if a durable master may have lost a
    confirmed write."""
    amount: str = ""
    """How many writes were lost, as text."""
    replid: str
    """The replication ID under which it was written. Empty for a clean stop whose ID is not known, and ``unknown-N``
    for a master of epoch N that the sentinel has never reached."""
    epoch: int | None = None
    """The last configuration epoch in which the master wrote that ID."""
    bytes: int | None = None
    """Bytes of the replication stream, including hellos and PINGs; None if unknown."""
    exact: bool = False
    """If False, `bytes` is a lower bound."""
    commands: int | None = None
    """The number of write commands; known only if they were salvaged."""
    since: Moment | None = None
    until: Moment | None = None
    """The writes were accepted between `since` and `until`; None if unknown."""
    pending: bool = False
    """The server is down. Another report replaces this one if it is resynchronised."""
    suspected: bool = True
    """False if there is no sign of a loss, as after a clean reboot. ``status`` leaves those out."""
    salvaged: str | None = None
    """Where the writes were saved."""
    salvaged_by: str | None = None
    """The sentinel whose host has the salvaged writes. Set only in merged reports."""
    not_salvaged: str | None = None
    where: str | None = None
    """Where they are now, if no salvage was tried."""


class HistoryReport(Struct, frozen=True, kw_only=True):
    """One sentinel's history, oldest first."""

    failovers: tuple[FailoverRecord, ...] = ()
    entries: tuple[JournalEntry, ...] = ()
    problem: str | None = None
    """Why the journal cannot be saved. The history then begins at the last restart."""
    lost: int = 0
    """Entries that could not be written since startup."""
    data_losses: tuple[DataLoss, ...] = ()
