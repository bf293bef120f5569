"""A report that a master has lost no write, or no confirmed write, is true."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from trio_sentinel.model.events import DataLossAssessed
from trio_sentinel.model.servers.data.file_starts import FLUSHED, STOPPED_CLEANLY
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties.broken import require

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster

PROPERTY: Final = "loss reports"


def end(cluster: Cluster) -> None:
    """Compare each such report with the writes of its replication ID that had been discarded by then, whichever server
    accepted them. Only a measured ``none`` is about one server: a replica can lose nothing while its master does."""
    meter = cluster.network.meter
    for recorded in cluster.event_log if meter is not None else ():
        event = recorded.event
        if meter is None or not isinstance(event, DataLossAssessed) or event.loss.confirmed != "kept":
            continue
        server, loss = Address(event.subject.host, event.subject.port), event.loss
        is_about_id = bool(loss.replid) and (loss.verdict != "none" or loss.why in (STOPPED_CLEANLY, FLUSHED))
        name = cluster.master_names.get(server, event.subject.master)  # a sentinel may monitor it under a second name
        lost = meter.given_up(name, None if is_about_id else server, loss.replid, by_ms=recorded.at_ms)
        denied = [write for write in lost if write.confirmed or loss.verdict == "none"]
        require(not denied, PROPERTY, f"{recorded.who} reports '{loss.summary}' of {server}, which lost {len(denied)}")
