"""What several sentinels remember, merged into one history: each of them saw the same failover."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from itertools import accumulate, groupby
from operator import itemgetter
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from trio_sentinel.reports.failovers import TOO_FEW_VOTES
from trio_sentinel.reports.history import DataLoss, FailoverRecord, HistoryReport, JournalEntry, PhaseTime
from trio_sentinel.reports.losses import best_losses, located

SAME: Final = timedelta(seconds=30)
"""Two sentinels may notice the same thing this far apart; their clocks are usually closer."""
DIFFERS: Final = re.compile(r" #.*|(?<=[\d\]]):\d+(?=\))")
"""What differs where several sentinels saw the same: the votes so far, and the port from which a request came."""
_BEST: Final = ("switched", "given-up", "running", "unknown")


@frozen(kw_only=True)
class SentinelHistory:
    """What one sentinel remembers."""

    address: str
    id: str
    report: HistoryReport


@frozen(kw_only=True)
class SeenFailover:
    """A failover, as its leader saw it if that one could be asked."""

    failover: FailoverRecord
    sentinels: tuple[str, ...]
    """The addresses of those that remember it."""
    leader_address: str | None = None
    elections: tuple[FailoverRecord, ...] = ()
    """Those just before it in which no sentinel got enough votes: two had asked for them at the same time."""


@frozen(kw_only=True)
class SeenEntry:
    """An event, with the first time at which a sentinel saw it."""

    entry: JournalEntry
    sentinels: tuple[str, ...]


@frozen(kw_only=True)
class MergedHistory:
    """One history, oldest first."""

    failovers: tuple[SeenFailover, ...] = ()
    entries: tuple[SeenEntry, ...] = ()
    gaps: tuple[str, ...] = ()
    """What some of the sentinels cannot tell, and why."""
    data_losses: tuple[DataLoss, ...] = ()
    """Each as the best informed sentinel reports it."""


def gaps_of(address: str, report: HistoryReport) -> Iterator[str]:
    """What a sentinel cannot tell."""
    if report.problem is not None:
        yield f"{address} has no history from before its last start. Its journal is unavailable: {report.problem}"
    if report.lost:
        yield f"{address} has lost {report.lost:,} journal entries that could not be written"


def merged(histories: Sequence[SentinelHistory], *, since: datetime | None = None) -> MergedHistory:
    """The history that `histories` tell together, from `since` on."""
    failovers = _joined(_failovers(histories))
    losses = best_losses(located(loss, one.address) for one in histories for loss in one.report.data_losses)
    return MergedHistory(
        failovers=tuple(one for one in failovers if since is None or one.failover.started_at >= since),
        entries=tuple(one for one in _entries(histories) if since is None or one.entry.at >= since),
        gaps=tuple(gap for one in histories for gap in gaps_of(one.address, one.report)),
        data_losses=tuple(one for one in losses if since is None or one.at >= since),
    )


def _failovers(histories: Sequence[SentinelHistory]) -> Iterable[SeenFailover]:
    """One for each master and epoch: an epoch has one leader."""
    found: dict[tuple[str, int], list[tuple[SentinelHistory, FailoverRecord]]] = {}
    for history in histories:
        for record in history.report.failovers:
            found.setdefault((record.master, record.epoch), []).append((history, record))
    addresses = {history.id: history.address for history in histories}
    seen = []
    for told in found.values():
        # The leader knows the phases; of the others, the one that knows how it ended.
        told.sort(key=lambda one: (_BEST.index(one[1].result), one[1].leader != one[0].id, -len(one[1].phases)))
        best = told[0][1]
        seen.append(
            SeenFailover(
                failover=_completed(best, [record for _, record in told[1:]]),
                sentinels=tuple(dict.fromkeys(history.address for history, _ in told)),
                leader_address=addresses.get(best.leader or ""),
            )
        )
    return seen


def _joined(found: Iterable[SeenFailover]) -> Iterable[SeenFailover]:
    """An election without a winner belongs to the failover that soon followed it. Oldest first."""
    joined: list[SeenFailover] = []
    for one in sorted(found, key=lambda one: (one.failover.master, one.failover.epoch)):
        elections: list[FailoverRecord] = []
        while joined and one.failover.result != "given-up":
            if not _is_followed_by(joined[-1].failover, elections[0] if elections else one.failover):
                break
            elections.insert(0, joined.pop().failover)
        joined.append(evolve(one, elections=tuple(elections)))
    by_master = [list(some) for _, some in groupby(joined, key=lambda one: one.failover.master)]
    times = [at for some in by_master for at in _in_order([one.failover.started_at for one in some])]
    return [one for _, one in sorted(zip(times, joined, strict=True), key=itemgetter(0))]


def _is_followed_by(lost: FailoverRecord, later: FailoverRecord) -> bool:
    return (
        lost.master == later.master
        and lost.given_up_because == TOO_FEW_VOTES
        and later.started_at - (lost.ended_at or lost.started_at) <= SAME
    )


def _completed(best: FailoverRecord, others: Iterable[FailoverRecord]) -> FailoverRecord:
    """What the best record does not know, another may."""
    for other in others:
        missing = {
            name: getattr(other, name)
            for name in ("leader", "old_address", "new_address", "ended_at")
            if getattr(best, name) is None and getattr(other, name) is not None
        }
        best = replace(best, **missing)
        best = _backdated(best, other)
    return best


def _backdated(record: FailoverRecord, other: FailoverRecord) -> FailoverRecord:
    """`record` with the part of the outage that its sentinel missed, and that `other` covers. A sentinel that saw the
    master work has missed nothing: one that lost the master sooner was partitioned from it."""
    if not (record.began_earlier and record.gap()):
        return record
    own_ms, other_ms = record.failing_ms or 0, other.failing_ms or 0
    # Clock skew can inflate the first difference, and late news of the result the second.
    missed_ms = min(
        (record.started_at - other.started_at) // timedelta(milliseconds=1) + other_ms - own_ms,
        sum(part.ms for part in other.gap()) - sum(part.ms for part in record.gap()),
    )
    if missed_ms <= 0:
        return record
    failing_ms = min(other_ms, own_ms + missed_ms)
    sooner_ms = own_ms + missed_ms - failing_ms
    phases = {"agreement": sooner_ms}
    for phase in record.phases:
        phases[phase.name] = phases.get(phase.name, 0) + phase.ms
    return replace(
        record,
        started_at=record.started_at - timedelta(milliseconds=sooner_ms),
        failing_ms=failing_ms,
        began_earlier=other.began_earlier,
        offline_ms=other.offline_ms,
        phases=tuple(PhaseTime(name=name, ms=ms) for name, ms in phases.items()),
    )


def _in_order(times: Sequence[datetime]) -> list[datetime]:
    """The times of one sentinel, so that none is later than the next one: its clock was ahead, and was set back."""
    return [*accumulate(reversed(times), min)][::-1]


def _entries(histories: Sequence[SentinelHistory]) -> Iterable[SeenEntry]:
    """Each event once, though several sentinels saw it at about the same time."""
    told = [
        (at, entry, history.address)
        for history in histories
        for at, entry in zip(
            _in_order([entry.at for entry in history.report.entries]), history.report.entries, strict=True
        )
    ]
    told.sort(key=lambda one: one[0])
    seen: list[SeenEntry] = []
    last: dict[tuple[str, str], int] = {}
    for _, entry, address in told:
        key = entry.event, DIFFERS.sub("", entry.text)
        at = last.get(key)
        if at is not None and entry.at - seen[at].entry.at <= SAME and address not in seen[at].sentinels:
            seen[at] = evolve(seen[at], sentinels=(*seen[at].sentinels, address))
        else:
            last[key] = len(seen)
            seen.append(SeenEntry(entry=entry, sentinels=(address,)))
    return seen
