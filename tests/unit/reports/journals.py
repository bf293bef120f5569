"""What the sentinels of a fast simulation would have in their journals."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from trio_sentinel.reports.failovers import failovers
from trio_sentinel.reports.history import FailoverRecord, HistoryReport, JournalEntry
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.reports.losses import best_losses, loss_in
from trio_sentinel.reports.merged import MergedHistory, SentinelHistory, merged
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.wire.notifications import notifications_of


def journal(cluster: Cluster, sentinel: SimSentinel) -> list[JournalEntry]:
    """The entries of one sentinel."""
    return entries_of(cluster.event_log, sentinel.name)


def entries_of(log: Iterable[Any], who: str) -> list[JournalEntry]:
    """The same from the event log of a run."""
    entries = [
        entry_of(one.event, notifications_of(one.event), number=number, wall_ms=one.at_ms, epoch=0)
        for number, one in enumerate(log)
        if one.who == who
    ]
    return [entry for entry in entries if entry is not None]


def records(cluster: Cluster) -> dict[str, tuple[FailoverRecord, ...]]:
    """By the id of each sentinel: the failovers in its journal."""
    ids = {sentinel.engine.state.my_id: sentinel for sentinel in cluster.sentinels.values()}
    return {my_id: failovers(journal(cluster, sentinel), my_id) for my_id, sentinel in ids.items()}


def merged_history(cluster: Cluster) -> MergedHistory:
    """What `history` shows."""
    histories = []
    for one in cluster.each_up():
        entries, my_id = tuple(journal(cluster, one)), one.engine.state.my_id
        losses = best_losses(filter(None, map(loss_in, entries)))
        report = HistoryReport(failovers=failovers(entries, my_id), entries=entries, data_losses=losses)
        histories.append(SentinelHistory(address=one.name, id=my_id, report=report))
    return merged(histories)
