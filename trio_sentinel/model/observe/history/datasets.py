"""Records each server's dataset, and where its replication ID forks from an older one (docs/data.md)."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Dataset, ServerObservation
from trio_sentinel.model.records.ledger import NO_REPLID, Fork, Point, note_fork
from trio_sentinel.model.records.loss import FileTail
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.data.writes import DELETION_BYTES, hello_bytes
from trio_sentinel.model.servers.durable import markers
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import InfoReading, Role

MAX_FORKS: Final = 4096
"""At most this many forks of one master are remembered."""


def note(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note the dataset of a server of ours that has finished loading, and where its replication ID forks."""
    offset = reading.written_offset if reading.role is Role.MASTER else reading.repl_offset
    data = Dataset(
        point=Point(reading.replid or NO_REPLID, offset or 0),
        run_id=reading.run_id,
        as_master=reading.role is Role.MASTER,
        empty=reading.keys == 0,
        is_promoted=_is_promoted(reading),
        keys=reading.keys or 0,
        expiring_keys=reading.expiring_keys,
        loaded_keys=reading.loaded_keys,
        changes=reading.changes,
        removed_keys=reading.removed_keys,
        aof_bytes=None if reading.aof_bytes is None else reading.aof_bytes + reading.aof_pending_bytes,
        aof_base_bytes=reading.aof_base_bytes,
        aof_rewriting=reading.aof_rewriting,
        at_ms=s.now_ms,
    )
    if observed.is_configured_master or not (data.as_master or reading.master_link_down_ms == NEVER_SYNCED_MS):
        observed.missed_ms = min(observed.missed_ms, max(0, reading.master_link_down_ms))
    if reading.master_link_up:
        observed.disconnect_point = None
    elif observed.is_configured_master and data.as_master and reading.replid == master.ledger.newest:
        heard = positions.following_replicas(s, master, reading)
        unsynced, last = positions.unsynced_replicas(s, master, reading), observed.data or data
        has_written = last.run_id == data.run_id and (data.changes is None or last.changes != data.changes)
        for replica in (s.server(master, address) for address in master.replicas):
            if replica.address in heard and replica.address not in unsynced:
                replica.missed_ms = 0
            elif has_written:
                since_ms = max(last.at_ms, s.now_ms - s.state.timing.info_period_ms)
                replica.missed_ms += positions.absent_ms(replica, since_ms, s.now_ms)
            replica.disconnect_point = None if replica.address in heard else replica.disconnect_point or data.point
        for address in master.ledger.returning:  # it may have caught up since the last INFO
            if address in master.replicas and address not in (*heard, *unsynced):
                s.server(master, address).disconnect_point = data.point
    if data.aof_bytes is not None and not observed.is_configured_master:
        data = replace(data, non_write_bytes=_non_write_bytes(s.server(master), observed.data, data))
    forks, replid = s.lineage(master).forks, reading.replid
    if replid is not None and reading.replid2 is not None:
        note_fork(forks, replid, reading.replid2, reading.replid2_until)
    elif replid is not None and replid not in forks:
        if (fork := _unreported_fork(s, master, observed, data, reading.backlog_from)) is not None:
            forks[replid] = fork
    if len(forks) > MAX_FORKS:
        oldest = next(iter(forks))
        del forks[oldest]
        s.lineage(master).file_tails.pop(oldest, None)
    observed.data = data
    # Only the newest entry counts: after an interrupted import, an older one is the source's replication ID.
    is_of_master = (observed.is_configured_master and data.as_master) or replid == master.ledger.newest
    if is_of_master and (reading.keys is None or reading.keys > int(is_marked(s, master))):
        s.lineage(master).keys_seen_at_ms = s.now_ms


def is_marked(s: Situation, master: Master) -> bool:
    """Whether the sentinels write a key themselves: the position marker."""
    is_wanted = s.confirmations(master) > 0 and markers.are_needed(s, master)
    return is_wanted and not s.server(master).durability.marker_error


def _is_promoted(reading: InfoReading) -> bool:
    """A start from a dump creates the backlog at the fork. Only the keys that expire then can push its beginning on."""
    fork, begins = reading.replid2_until - 1, reading.backlog_from
    is_from_dump = begins is not None and fork <= begins <= fork + reading.removed_keys * DELETION_BYTES
    return reading.replid2 is not None and not is_from_dump


def _non_write_bytes(at_master: ServerObservation, before: Dataset | None, data: Dataset) -> int | None:
    """The new `Dataset.non_write_bytes`. The sum restarts with the interval in which the master last reported, so
    it covers at least the time that the growth of the master's file is compared over."""
    grown = positions.file_growth(before, data.aof_bytes)
    if before is None or grown is None or (before.run_id, before.point.replid) != (data.run_id, data.point.replid):
        return None
    last = at_master.data if at_master.restart is None else at_master.restart.had
    earlier = before.non_write_bytes if last is not None and last.at_ms < before.at_ms else 0
    return None if earlier is None else earlier + max(0, data.point.offset - before.point.offset - grown)


def _unreported_fork(
    s: Situation, master: Master, observed: ServerObservation, data: Dataset, backlog_from: int | None
) -> Fork | None:
    """The fork of a replication ID for which the server names no parent.

    - A running master changes its ID when it creates or frees its backlog. Its data stay the same. If it is demoted,
      it keeps that ID until its first link.
    - A server that starts from an append-only file has what it had at its last INFO, and what the file has grown by.
      A shorter file is an older one, or was rewritten: then nothing is known. Durable mode takes only this lower bound.
      Its stream begins with its backlog, and not at 0: Redis 8 restores the offset.
    """
    before, (replid, offset) = observed.data, data.point
    if replid in master.ledger.replids or (before is not None and before.point.replid == replid):
        return None
    has_copied = not data.as_master and observed.master_link_down_ms != NEVER_SYNCED_MS
    if before is not None and before.run_id == data.run_id:
        is_own_id = before.as_master and not has_copied and before.point.replid != NO_REPLID
        return Fork(*before.point, before.point.offset) if is_own_id else None
    if data.aof_bytes is None or data.empty or has_copied:
        return None
    base = backlog_from if data.as_master and backlog_from is not None else offset
    if before is None:  # this sentinel was restarted too. A master needs better proof than the ledger's lower bound
        recorded = (
            None if observed.is_configured_master or s.confirmations(master) else _recorded_point(master, observed)
        )
        return None if recorded is None else Fork(*recorded, base)
    if (grown := positions.file_growth(before, data.aof_bytes)) is None or positions.is_rewritten(before, data):
        return None
    if observed.is_configured_master:
        s.lineage(master).file_tails[replid] = FileTail(before.point.offset, grown)
        if grown and not s.confirmations(master):  # hellos are in the stream, and not in the file
            grown += hello_bytes(s, master, (observed.command.lost_at_ms or s.now_ms) - before.at_ms)
    return Fork(before.point.replid, before.point.offset + grown, base)


def _recorded_point(master: Master, observed: ServerObservation) -> Point | None:
    """What a replica has at least, by the ledger."""
    ledger = master.ledger
    in_sync = None if ledger.newest is None else Point(ledger.newest, ledger.head)
    return dict(ledger.out_of_sync).get(observed.address, in_sync)
