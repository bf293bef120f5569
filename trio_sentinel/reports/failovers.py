"""Entries of a journal -> one record for each failover.

This is a pure function, so the running sentinel, a restarted one and the simulator make the same records.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime, timedelta
from typing import Any, Final, TypeAlias

from msgspec import Struct, field
from msgspec.structs import replace

from trio_sentinel.model.events import MASTER_IS_BACK
from trio_sentinel.model.values import Address, Origin, RunId
from trio_sentinel.reports.history import FailoverRecord, JournalEntry, PhaseTime

CAUSES: Final = {
    "forced": "requested by an operator",
    "coordinated": "switchover requested by an operator",
}
TURN_MS: Final = 1000
"""The wait for a sentinel's turn belongs to the election. A sentinel that begins later had a reason to wait."""
TOO_FEW_VOTES: Final = "too few sentinels voted for it"
"""Do not reword it: journals store it, and `merged` recognises a lost election by it."""
ABORTS: Final = {
    "-failover-abort-not-elected": TOO_FEW_VOTES,
    "-failover-abort-no-good-slave": "no replica could be promoted",
    "-failover-abort-slave-timeout": "the chosen replica did not become a master in time",
    "-failover-abort-master-timeout": "the master did not hand over in time",
    **dict.fromkeys(
        ("failover-aborted-by-operator", "+reset-master", "-monitor"), "it was cancelled by SENTINEL RESET or REMOVE"
    ),
}
"""The events that end an attempt, and why."""
STARTED, STOPPED = "sentinel-started", "sentinel-stopped"
NEWS: Final = timedelta(seconds=10)
"""A reinstated master keeps its address, so each sentinel learns separately that it is up, and that it was elected.
Both take at most this long."""
STARTUP: Final = timedelta(minutes=2)
"""An outage that a sentinel notices this soon after its start is reported with the time for which it was stopped."""


class _Progress(Struct):
    """What is known of one master while its entries are read."""

    down: JournalEntry | None = None
    agreed: JournalEntry | None = None
    released: JournalEntry | None = None
    """The end of a pause, if the master was down before that."""
    votes: dict[int, RunId] = field(default_factory=dict)
    """Whom this sentinel voted for, in the last epochs."""
    running: FailoverRecord | None = None
    phase_began: JournalEntry | None = None
    lost: FailoverRecord | None = None
    """The last attempt, if it was aborted because of another leader."""
    recovered: tuple[_Progress, JournalEntry] | None = None
    """The last outage from which the master came back, and the end of that."""
    reinstated_at: datetime | None = None
    """When the master was reinstated, while this sentinel still marks it as down."""
    is_late: bool = False
    """Whether the running attempt is about an outage that has ended. It gets no record unless it has an effect."""


def failovers(entries: Iterable[JournalEntry], my_id: RunId) -> tuple[FailoverRecord, ...]:
    """The failovers in `entries`, oldest first. `my_id` is the id of the sentinel whose journal it is."""
    reader = FailoverReader()
    records: dict[int, FailoverRecord] = {}
    for entry in entries:
        records |= {record.id: record for record in reader.read(entry, my_id)}
    return tuple(records.values())


class FailoverReader(Struct):
    """Reads a journal entry by entry."""

    _by_master: dict[str, _Progress] = field(default_factory=dict)
    _offline: dict[str, datetime] = field(default_factory=dict)
    """The last stop and start of the sentinel. The journal supplies the stop only once its file is open."""

    def read(self, entry: JournalEntry, my_id: RunId) -> tuple[FailoverRecord, ...]:
        """The records that are new or changed with this entry."""
        if entry.event in (STARTED, STOPPED):
            if entry.event == STARTED and self._has_restarted():
                del self._offline[STOPPED]  # that stop came before an earlier start
            self._offline[entry.event] = entry.at
        if entry.event == STARTED:
            running = [one.running for one in self._by_master.values() if one.running is not None and not one.is_late]
            self._by_master.clear()
            return tuple(map(interrupted, running))
        if entry.master is None or (rule := _RULES.get(entry.event)) is None:
            return ()
        progress = self._by_master.setdefault(entry.master, _Progress())
        record = rule(progress, entry, my_id)
        if entry.event == "-monitor":
            del self._by_master[entry.master]
        if record is None or (progress.is_late and record.result == "running"):
            return ()
        return (self.with_offline_time(record),)

    def with_offline_time(self, record: FailoverRecord) -> FailoverRecord:
        """The record, with the time for which the sentinel was stopped if the outage began before its last start."""
        if not (record.began_earlier and self._has_restarted()):
            return record
        started, stopped = self._offline[STARTED], self._offline[STOPPED]
        if not started <= record.started_at <= started + STARTUP:
            return record
        return replace(record, offline_ms=round((started - stopped).total_seconds() * 1000))

    def _has_restarted(self) -> bool:
        return len(self._offline) == 2 and self._offline[STOPPED] <= self._offline[STARTED]


def interrupted(record: FailoverRecord) -> FailoverRecord:
    """The record of a running failover when its sentinel ended: after the promotion the new address is saved, and the
    switch is certain."""
    switched = any(phase.name == "promotion" for phase in record.phases)
    return replace(record, result="switched" if switched else "unknown")


def _ms(since: JournalEntry, until: JournalEntry) -> int:
    """Never negative, even when the clock was set back."""
    return max(0, round((until.at - since.at).total_seconds() * 1000))


def _address(entry: JournalEntry, prefix: str = "") -> str:
    return str(Address(entry.fields[f"{prefix}host"], entry.fields[f"{prefix}port"]))


def _is_master(entry: JournalEntry) -> bool:
    return bool(entry.fields.get("instance_type") == "master")


# ---------------------------------------------------------------- rules


def _went_down(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    if _is_master(entry):
        progress.down = _unfinished_outage(progress, entry) or entry


def _unfinished_outage(progress: _Progress, down: JournalEntry) -> JournalEntry | None:
    """The start of the previous outage, if `down` continues it. ``-sdown`` only means that the server replies. An
    outage ends when it is reinstated, is seen working as the master, or stays up for long enough to be seen."""
    if progress.recovered is None:
        return None
    outage, reply = progress.recovered
    if outage.down is None or _before(down, "failing_ms") - reply.at > NEWS:
        return None
    worked_at = None if down.fields.get("never_worked") else _before(down, "worked_ago_ms")
    ends = filter(None, (worked_at, outage.reinstated_at, progress.reinstated_at))
    return None if any(at >= outage.down.at for at in ends) else outage.down


def _before(entry: JournalEntry, duration: str) -> datetime:
    """The time of the entry, minus the milliseconds in its field `duration`."""
    return entry.at - timedelta(milliseconds=entry.fields.get(duration, 0))


def _came_back(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    if _is_master(entry):
        progress.recovered = replace(progress, recovered=None), entry
        progress.down = progress.agreed = progress.reinstated_at = None


def _reset(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
    _came_back(progress, entry, my_id)
    return _aborted(progress, entry, my_id)


def _agreed_down(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    progress.agreed, progress.released = entry, None


def _no_longer_agreed(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    progress.agreed = progress.released = None


def _is_released(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    progress.released = entry


def _voted(progress: _Progress, entry: JournalEntry, my_id: RunId) -> None:
    progress.votes = {entry.fields["epoch"]: entry.fields["voted_for"]}


def _started(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord:
    mode, down, agreed = entry.fields["mode"], progress.down, progress.agreed
    phases: tuple[PhaseTime, ...] = ()
    cause = CAUSES.get(mode, "the master is down")
    if mode == "automatic" and agreed is not None:
        phases = (PhaseTime(name="agreement", ms=_ms(down or agreed, agreed)),)
        cause = _down_cause(agreed, down)
        progress.phase_began = agreed
        if (released := progress.released) is not None:
            phases = (*phases, PhaseTime(name="pause", ms=_ms(agreed, released)))
            progress.phase_began = released
        if (rest_ms := _ms(progress.phase_began, entry)) > TURN_MS:
            phases = (*phases, PhaseTime(name="waiting", ms=rest_ms))
            progress.phase_began = entry
    else:
        phases = () if down is None else (PhaseTime(name="waiting", ms=_ms(down, entry)),)
        progress.phase_began = entry
    origin = None
    if (known := entry.fields.get("origin")) is not None:
        origin = Origin(**known)
        drained = entry.fields.get("drained")
        cause = f"{drained} was drained {origin}" if drained else f"requested {origin}"
    progress.running = FailoverRecord(
        id=entry.id,
        master=entry.master or "",
        started_at=(down or agreed or entry).at,
        epoch=entry.fields["epoch"],
        mode=mode,
        cause=cause,
        origin=origin,
        **_failing(down),
        leader=my_id,
        old_address=_address(entry),
        result="running",
        phases=phases,
    )
    progress.agreed = progress.released = None  # a second attempt needs no new agreement
    reinstated_at, progress.lost = progress.reinstated_at, None
    progress.is_late = mode == "automatic" and reinstated_at is not None and entry.at - reinstated_at <= NEWS
    return progress.running


def _failing(down: JournalEntry | None) -> dict[str, Any]:
    """The fields of a record about the time before the master was marked as down."""
    fields = {} if down is None else down.fields
    return {"failing_ms": fields.get("failing_ms"), "began_earlier": fields.get("never_worked", False)}


def _down_cause(agreed: JournalEntry, down: JournalEntry | None) -> str:
    count, why = agreed.fields["sentinels_down"], "" if down is None else down.fields.get("why", "")
    text = f"{count} sentinel{'' if count == 1 else 's'} marked the master as down, quorum {agreed.fields['quorum']}"
    return f"{text}: {why}" if why else text


def _phase(name: str, more: Callable[[JournalEntry], dict[str, Any]] = lambda entry: {}) -> _Rule:
    """The entry ends the phase `name`; `more` are other fields of the record that it tells."""

    def rule(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
        if progress.running is None or progress.phase_began is None:
            return None
        phase = PhaseTime(name=name, ms=_ms(progress.phase_began, entry))
        progress.phase_began, progress.is_late = entry, progress.is_late and name == "election"
        progress.running = replace(progress.running, phases=(*progress.running.phases, phase), **more(entry))
        return progress.running

    return rule


def _selected(entry: JournalEntry) -> dict[str, Any]:
    return {"not_chosen": entry.fields.get("not_chosen", {}), "lag_bytes": entry.fields.get("lag_bytes")}


def _aborted(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
    record, progress.running = progress.running, None
    why = f": {entry.fields['why']}" if "why" in entry.fields else ""
    if record is None:
        return None
    record = replace(record, result="given-up", ended_at=entry.at, given_up_because=ABORTS[entry.event] + why)
    is_overtaken = entry.event == "-failover-abort-not-elected" or entry.fields.get("why") == MASTER_IS_BACK
    if is_overtaken and progress.is_late:
        return None
    progress.lost = record if is_overtaken and record.mode == "automatic" else None
    return record


def _reinstated(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
    record = _phase("promotion")(progress, entry, my_id)
    progress.running, progress.reinstated_at = None, entry.at
    return record and _kept(record, entry)


def _kept(record: FailoverRecord, end: JournalEntry) -> FailoverRecord:
    address = _address(end)
    return replace(
        record, result="switched", reinstated=True, ended_at=end.at, old_address=address, new_address=address
    )


def _overtaken_by(progress: _Progress, result: JournalEntry) -> FailoverRecord | None:
    """This sentinel's aborted attempt, if `result` ends the same failover: it has the same epoch, or followed soon."""
    lost = progress.lost
    if lost is None:
        return None
    is_same = lost.epoch == result.fields["config_epoch"] or result.at - (lost.ended_at or result.at) <= NEWS
    return replace(lost, given_up_because=None) if is_same else None


def _reinstated_elsewhere(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
    """The record replaces that of this sentinel's own attempt. If that is still running, it goes on as a late one."""
    outage, end, running = progress, entry, progress.running
    if progress.down is None and progress.recovered is not None and entry.at - progress.recovered[1].at <= NEWS:
        outage, end = progress.recovered
    if "reported_by" not in entry.fields or (
        outage.down is None and entry.fields["config_epoch"] not in progress.votes
    ):
        return None
    record = _kept(_led_elsewhere(outage, entry, None, my_id), end)
    mine = _overtaken_by(progress, entry)
    if running is not None and running.mode == "automatic" and not progress.is_late:
        mine, progress.running, progress.is_late = running, replace(running, id=entry.id), True
    progress.lost, progress.reinstated_at = None, entry.at
    beginning = ("id", "started_at", "mode", "cause", "failing_ms", "began_earlier")
    return record if mine is None else replace(record, **{name: getattr(mine, name) for name in beginning})


def _switched(progress: _Progress, entry: JournalEntry, my_id: RunId) -> FailoverRecord | None:
    record, progress.running = progress.running, None
    reported_by = entry.fields.get("reported_by")
    if record is None and reported_by is None:
        return None  # no replica was promoted: the file named a replica of the master
    if record is None and progress.down is not None:  # else the outage of the lost election is over
        record = _overtaken_by(progress, entry)
    if record is None or reported_by is not None:
        record = _led_elsewhere(progress, entry, record, my_id)
    progress.down = progress.agreed = progress.lost = progress.recovered = progress.reinstated_at = None
    return replace(
        record,
        result="switched",
        ended_at=entry.at,
        old_address=_address(entry, "old_"),
        new_address=_address(entry, "new_"),
    )


def _led_elsewhere(
    progress: _Progress, entry: JournalEntry, mine: FailoverRecord | None, my_id: RunId
) -> FailoverRecord:
    """What this sentinel learnt of the failover of another one. If it stood itself, both are one failover."""
    epoch = entry.fields["config_epoch"]
    candidate = progress.votes.get(epoch, my_id)
    leader = entry.fields.get("reported_by") if candidate == my_id else candidate
    if mine is not None:
        return replace(mine, epoch=epoch, leader=leader, phases=mine.phases[:1])
    agreed = progress.agreed
    first = progress.down or agreed or entry
    return FailoverRecord(
        id=first.id,
        master=entry.master or "",
        started_at=first.at,
        epoch=epoch,
        mode="unknown" if first is entry else "automatic",
        cause="reported by another sentinel" if agreed is None else _down_cause(agreed, progress.down),
        **_failing(progress.down),
        leader=leader,
        result="switched",
        phases=() if agreed is None else (PhaseTime(name="agreement", ms=_ms(first, agreed)),),
    )


_Rule: TypeAlias = Callable[[_Progress, JournalEntry, RunId], FailoverRecord | None]

_RULES: Final[dict[str, _Rule]] = {
    "+sdown": _went_down,
    "-sdown": _came_back,
    "+odown": _agreed_down,
    "-odown": _no_longer_agreed,
    "-failover-held": _is_released,
    "+vote-for-leader": _voted,
    "+try-failover": _started,
    "+elected-leader": _phase("election"),
    "+selected-slave": _phase("selection", _selected),
    "+promoted-slave": _phase("promotion", lambda entry: {"new_address": _address(entry)}),
    "+failover-end": _phase("reconfiguration"),
    "+failover-end-for-timeout": _phase("reconfiguration"),
    "+switch-master": _switched,
    "+reinstate-master": _reinstated,
    "config-epoch-adopted": _reinstated_elsewhere,
    **dict.fromkeys(ABORTS, _aborted),
    "+reset-master": _reset,
}
