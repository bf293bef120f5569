"""What the sentinels of a fast simulation would have in their journals."""

from __future__ import annotations

from trio_sentinel.reports.failovers import failovers
from trio_sentinel.reports.history import FailoverRecord, JournalEntry
from trio_sentinel.reports.journal import entry_of
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.wire.notifications import notifications_of


def journal(cluster: Cluster, sentinel: SimSentinel) -> list[JournalEntry]:
    """The entries of one sentinel."""
    entries = [
        entry_of(one.event, notifications_of(one.event), number=number, wall_ms=one.at_ms, epoch=0)
        for number, one in enumerate(cluster.event_log)
        if one.who == sentinel.name
    ]
    return [entry for entry in entries if entry is not None]


def records(cluster: Cluster) -> dict[str, tuple[FailoverRecord, ...]]:
    """By the id of each sentinel: the failovers in its journal."""
    ids = {sentinel.engine.state.my_id: sentinel for sentinel in cluster.sentinels.values()}
    return {my_id: failovers(journal(cluster, sentinel), my_id) for my_id, sentinel in ids.items()}
