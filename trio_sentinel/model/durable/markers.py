"""The position of a server by its marker (``wire/marker.py``), where a restart has lost its replication offset.

Each promotion writes a marker with its epoch before a client can write, and the master gets a new one with each hello
while its data changes. A file is a prefix of one master's stream, so the higher position has all the data of the lower.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.durable import fence, membership
from trio_sentinel.model.effects import WriteMarker
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch, Position

UNMARKED: Final = Position(-1, 0)
"""Data from before the first marker, or from just after FLUSHALL."""


def are_needed(s: Situation, master: Master) -> bool:
    """Whether any server has an append-only file. A dump has its own position."""
    datasets = (s.server(master, one).data for one in membership.members(master))
    return any(data is not None and data.aof_bytes is not None for data in datasets)


def for_promotion(s: Situation, master: Master, address: Address, epoch: Epoch) -> WriteMarker:
    """The marker of a server that has just become the master, and has no replica yet."""
    fenced = fence.is_set(s, master, s.server(master, address))
    return WriteMarker(master.link(address), epoch, s.confirmations(master) if fenced else 0)


def is_from_file(master: Master, observed: ServerObservation) -> bool:
    """Whether a server has started from an append-only file, and has not been in a master's stream since."""
    data = observed.data
    if data is None or data.aof_bytes is None or data.empty or observed.durability.intact:
        return False
    has_replicated = not data.as_master and observed.master_link_down_ms != NEVER_SYNCED_MS
    return not has_replicated and {observed.replid, observed.replid2}.isdisjoint(master.ledger.replids)


def is_read(observed: ServerObservation) -> bool:
    """Whether a server has answered the request for its marker, under its present replication ID."""
    read = observed.durability.marker_read_at
    return read is not None and observed.data is not None and read.replid == observed.data.point.replid


def position(master: Master, observed: ServerObservation) -> Position | None:
    """The marker's epoch, with the server's own offset if it has one; None if the marker cannot be read."""
    marker, point = observed.durability.marker, observed.point
    if marker is None or point is None or not is_read(observed):
        return None
    return marker if is_from_file(master, observed) else Position(marker.epoch, point.offset)
