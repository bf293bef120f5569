"""The position of a server by its marker (``wire/marker.py``), for when a restart has lost a replication offset.

Each promotion writes a marker with its epoch before a client can write, and the master gets a new one with each hello
while its data changes, and after each rewrite of a file. All copies are prefixes of one master's stream. So the last
marker of a copy, and the bytes of that stream's writes after it, order files and running servers alike. What is not
known exactly is a range.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from trio_sentinel.model.effects import WriteMarker
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.records.ledger import NO_END, NOTHING
from trio_sentinel.model.servers.data import flushing
from trio_sentinel.model.servers.data.file_starts import have_replicated_bytes
from trio_sentinel.model.servers.durable import detach_address, fence, membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch, FileEnd, Marker, MarkerReading, Millis, Position

MARKER_BYTES: Final = 137
"""A marker's own transaction adds at least this much to the stream of a master that has a backlog."""
MEASURE_MS: Final = 3000
"""How long ``serve`` gets for the count of a running server. A slow fsync keeps writes from its file for up to 2 s."""


class Range(NamedTuple):
    """The lowest and the highest position that a server may have: the rank of a marker, then the bytes of writes after
    it. Of two servers whose ranges overlap, either may have more."""

    low: tuple[int, ...]
    high: tuple[int, ...]

    @property
    def is_bounded(self) -> bool:
        return self.high[-1] != NO_END

    @property
    def bytes(self) -> int | None:
        return self.high[-1] - self.low[-1] if self.is_bounded and self.low[:-1] == self.high[:-1] else None


UNKNOWN: Final = Range((NOTHING,), (NO_END,))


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
    if data is None or data.aof_bytes is None or observed.durability.intact:
        return False
    if data.empty and not _may_be_emptied(observed, has_appended=data.aof_bytes > data.aof_base_bytes):
        return False
    return not has_replicated(observed) and {observed.replid, observed.replid2}.isdisjoint(master.ledger.replids)


def _may_be_emptied(observed: ServerObservation, *, has_appended: bool) -> bool:
    """Whether an empty file may end with a FLUSHALL, which is a write too. A new disk has never had a marker."""
    if not is_read(observed):
        return has_appended or (flushing.is_on(observed) and detach_address.is_detached(observed))
    is_marked = _at_start(observed, observed.durability.marker) is not None
    return is_marked and (has_appended or flushing.has_flushed_file(observed))


def has_replicated(observed: ServerObservation) -> bool:
    """Whether a replica has had a link to a master since its start."""
    data = observed.data
    return data is not None and not data.as_master and observed.master_link_down_ms != NEVER_SYNCED_MS


def is_read(observed: ServerObservation) -> bool:
    """Whether a server has answered the request for its marker: for exactly its data once it is detached."""
    read, point = observed.durability.marker_read_at, observed.point
    if read is None or point is None:
        return False
    if detach_address.is_detached(observed):  # only then does ``serve`` count
        return read == point and observed.durability.marker_detached_at_ms is not None
    return read.replid == point.replid


def is_current(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server's marker is from an epoch in which a file that lacks only its last second can end."""
    marker = marker_of(master, observed)
    return marker is not None and is_read(observed) and marker.position.epoch >= _oldest_current_epoch(s, master)


def _oldest_current_epoch(s: Situation, master: Master) -> Epoch:
    """The epoch of the last master that had W replicas. If that master's own file was cut before its second marker, the
    promotion was in the last moments before a power failure, and another file may end just before it."""
    entries, at_master = master.ledger.entries, s.server(master)
    if not entries:
        return 0
    newest, earlier = entries[-1], [one.epoch for one in entries if one.epoch < entries[-1].epoch]
    own = marker_of(master, at_master) if is_from_file(master, at_master) and is_read(at_master) else None
    if own is None or own.is_whole or not earlier or newest.fork is None:
        return newest.epoch
    is_of_promotion = own.position.epoch == newest.epoch and own.position.offset <= newest.fork.base
    return earlier[-1] if is_of_promotion else newest.epoch


def marker_of(master: Master, observed: ServerObservation) -> Marker | None:
    """The last marker of a server, from the best source; None if it is unknown. That is its file, as ``serve`` has read
    it. The key can be evicted or flushed, and some servers skip its transaction when they load the file."""
    reading = observed.durability.marker
    if is_from_file(master, observed):
        return _at_start(observed, reading)
    return _applied(observed, reading) or (reading.key and Marker(reading.key))


def _at_start(observed: ServerObservation, reading: MarkerReading) -> Marker | None:
    key, end = reading.key, reading.at_start
    if end is None:
        return key and Marker(key)
    if end.marker is None:  # it is in the base file, so the key has it
        # Unless that was deleted. The carried count would outlast a deleted directory, but the flushed record does not.
        if key is None and reading.carried and flushing.has_flushed_file(observed):
            key = reading.carried.position
        before = reading.carried.tail_bytes if reading.carried and reading.carried.position == key else None
        return key and _counted(key, end, before or 0)
    if key is not None and key[:2] == end.marker[:2]:
        return _counted(key, end)
    if key is not None and key[:2] > end.marker[:2]:  # CONFIG REWRITE has saved the note of an earlier start
        return Marker(key)
    if end.noted_at_s is not None:
        return _counted(end.marker, end)
    return None  # a note of 0.2.0 may be about another process


def _counted(position: Position, end: FileEnd, carried_bytes: int = 0) -> Marker:
    replicated_bytes = None if end.replicated_bytes is None else carried_bytes + end.replicated_bytes
    return Marker(position, carried_bytes + end.tail_bytes, end.is_whole, end.marker is None, replicated_bytes)


def _applied(observed: ServerObservation, reading: MarkerReading) -> Marker | None:
    """The count for exactly the data that a running server has now."""
    applied, data = reading.applied, observed.data
    if applied is None or data is None or not applied.is_about(data.run_id, data.point.offset):
        return None
    # After a full resynchronisation, the file has the old data until its rewrite ends.
    is_own_file = not data.aof_rewriting if reading.key is None else reading.key == applied.marker
    counted = Marker(applied.marker, applied.tail_bytes, replicated_bytes=applied.replicated_bytes)
    return counted if is_own_file else None


def ranges_of(master: Master, servers: Iterable[ServerObservation]) -> dict[ServerObservation, Range]:
    """Between which positions the data of each server ends."""
    found = {one: marker_of(master, one) for one in servers}
    if have_replicated_bytes(found.values()):
        found = {one: its and its._replace(tail_bytes=its.replicated_bytes) for one, its in found.items()}
    seen = [one.position for one in found.values() if one is not None and _is_of_newest_stream(master, one.position)]
    return {
        one: _by_offset(master, one, seen) if its is None else _range(master, one, its) for one, its in found.items()
    }


def _is_of_newest_stream(master: Master, position: Position) -> bool:
    """Whether a marker's offset counts as those of the newest replication ID do. A restore resets them."""
    entries = [one for one in master.ledger.entries if one.epoch == position.epoch]
    is_continuous = all(one.fork is not None and one.fork.at == one.fork.base for one in entries[1:])
    return bool(entries) and entries[-1].replid == master.ledger.newest and is_continuous


def _by_offset(master: Master, observed: ServerObservation, seen: Sequence[Position]) -> Range:
    """A running server may have evicted its marker. Its offset still shows which of the others' markers it has had."""
    point = observed.point
    if not seen or point is None or point.replid != master.ledger.newest:
        return UNKNOWN
    if passed := [one for one in seen if one.offset + MARKER_BYTES <= point.offset]:
        return _range(master, observed, Marker(max(passed, key=lambda one: one.rank)))
    return Range(UNKNOWN.low, min(one.rank for one in seen))


def _range(master: Master, observed: ServerObservation, marker: Marker) -> Range:
    least, most = marker.tail_bytes or 0, NO_END
    if marker.tail_bytes is not None and not marker.is_rewritten:
        most = least
    elif not is_from_file(master, observed) and observed.point is not None:
        # Its offset also counts hellos, PINGs and WAIT, so any part of this may be writes.
        streamed = observed.point.offset - marker.position.offset
        most = streamed if streamed >= 0 else NO_END
    assert least <= most
    return Range((*marker.position.rank, least), (*marker.position.rank, most))


def measured_until_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """Until when ``serve`` may yet count the writes of a running server that was detached; 0 if it has, or cannot."""
    known, data = observed.durability, observed.data
    if known.marker_detached_at_ms is None or data is None or data.aof_bytes is None:
        return 0
    if is_from_file(master, observed) or _applied(observed, known.marker) is not None:
        return 0
    return known.marker_detached_at_ms + s.limit_ms(master, MEASURE_MS)
