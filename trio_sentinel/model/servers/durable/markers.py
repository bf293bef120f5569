"""The position of a server by its marker (``wire/marker.py``), where a restart has lost its replication offset.

Each promotion writes a marker with its epoch before a client can write, and the master gets a new one with each hello
while its data changes. A file is a prefix of one master's stream, so the higher position has all the data of the lower.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from trio_sentinel.model.effects import WriteMarker
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.servers.durable import detach_address, fence, membership, streams
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch, Marker

MARKER_BYTES: Final = 137
"""A marker's own transaction adds at least this much to the stream."""


def are_needed(s: Situation, master: Master) -> bool:
    """Whether any server has an append-only file. A dump has its own position."""
    datasets = (s.server(master, one).data for one in membership.members(master))
    return any(data is not None and data.aof_bytes is not None for data in datasets)


def for_promotion(s: Situation, master: Master, address: Address, epoch: Epoch) -> WriteMarker:
    """The marker of a server that has just become the master, and has no replica yet."""
    fenced = fence.is_set(s, master, s.server(master, address))
    return WriteMarker(master.link(address), epoch, is_promoted=True, fence=s.confirmations(master) if fenced else 0)


def is_from_file(master: Master, observed: ServerObservation) -> bool:
    """Whether a server has started from an append-only file, and has not been in a master's stream since."""
    data = observed.data
    if data is None or data.aof_bytes is None or data.empty or observed.durability.intact:
        return False
    has_replicated = not data.as_master and observed.master_link_down_ms != NEVER_SYNCED_MS
    return not has_replicated and {observed.replid, observed.replid2}.isdisjoint(master.ledger.replids)


def is_read(observed: ServerObservation) -> bool:
    """Whether a server has answered the request for its marker: for exactly its data once it is detached."""
    read, point = observed.durability.marker_read_at, observed.point
    if read is None or point is None:
        return False
    return read == point if detach_address.is_detached(observed) else read.replid == point.replid


def is_current(master: Master, observed: ServerObservation) -> bool:
    """Whether a server has a marker from the epoch of the last master that had W replicas, or a later one."""
    marker, entries = observed.durability.marker, master.ledger.entries
    return marker is not None and is_read(observed) and (not entries or marker.position.epoch >= entries[-1].epoch)


def highest(s: Situation, master: Master, servers: Sequence[ServerObservation], unknown: int) -> list[Address] | None:
    """The servers with the highest position; None if one has no marker. A higher marker proves that a server has all
    the data of a lower one. With the same marker, the writes after it decide."""
    found = {one: marker for one in servers if (marker := one.durability.marker) is not None}
    if len(found) < len(servers):
        return None
    top = max(marker.position.rank for marker in found.values())
    equal = {one: marker for one, marker in found.items() if marker.position.rank == top}
    files = {one: _length(master, one, marker) for one, marker in equal.items() if is_from_file(master, one)}
    running = [one for one in equal if one not in files]
    longest = [one for one, length in files.items() if length == max(files.values())]
    if running and not (longest and _is_ahead(equal[longest[0]], longest[0].is_configured_master, running)):
        return streams.covering(s, master, running, running, unknown)
    return [one.address for one in longest]


def _length(master: Master, observed: ServerObservation, marker: Marker) -> tuple[bool, int, bool]:
    """Orders files with the same marker by their counts, and then the master's first. If the master's count is not
    exact, the others may have counted older writes: then it wins if its file is whole, or the markers have stopped."""
    is_exact = marker.tail_bytes is not None and not marker.is_rewritten
    is_first = not is_exact and (marker.is_whole or not is_current(master, observed))
    return observed.is_configured_master and is_first, marker.tail_bytes or 0, observed.is_configured_master


def _is_ahead(file: Marker, is_master: bool, running: Sequence[ServerObservation]) -> bool:
    """Whether a file has all the data of running servers with the same marker. Their offsets include hellos and PINGs,
    so a count can prove that only if they lack more than those. The master's whole file needs no count."""
    at_least = file.position.offset + MARKER_BYTES + (file.tail_bytes or 0)
    is_longer = all(one.point is not None and one.point.offset < at_least for one in running)
    return is_longer or (is_master and file.is_whole)
