"""Servers that have started from an append-only file, and what a master lacks that has nothing else
(docs/loss-reports.md).

Such a file has no replication offset, so nothing can be measured. What is known comes from ``serve``, which notes in
the server's process title whether the file is flushed or as a clean shutdown left it, and at which position it ends.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.records.ledger import NO_REPLID
from trio_sentinel.model.records.loss import FileStart, Holding, Loss
from trio_sentinel.model.records.profile import Profile
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import FileEnd, Marker

TITLE_MS: Final = 3000
"""A report waits this long for a server's title."""

STOPPED_CLEANLY: Final = "it was stopped cleanly"
FLUSHED: Final = "it had flushed every write before acknowledging it"
OF_A_FLUSHED_REPLICA: Final = "a restarted replica was promoted, and the old master may have had later writes"
MAY_BE_CUT: Final = "the master has only its append-only file, and no clean shutdown is known, as after a power failure"
CRASHED: Final = "the master crashed. Its append-only file has all writes, unless a slow fsync had delayed some"
OF_A_REPLICA: Final = (
    "a replica was promoted with only its append-only file. If it was lagging, the loss can be much more than a second"
)
RESTORED: Final = "an operator restored a backup, which replaced all data"
SET_ASIDE: Final = "serve has moved any previous files to replaced-TIME/ in the data directory (see its log)"
UNCOMPARED: Final = "its append-only file cannot be compared with the master's"
IN_FILES: Final = "nowhere, unless another server's file had them. Run trio-sentinel salvage on each host"


def is_clean(start: FileStart | None) -> bool:
    """Whether a server is known to have started with the files of a clean shutdown."""
    return start is not None and not start.was_cut and _notes(start).clean_start_s is not None


def is_complete(start: FileStart | None) -> bool:
    """Whether a server is known to have started with all the data that it had acknowledged."""
    note = None if start is None else _notes(start).flushing
    return is_clean(start) or (note is not None and note.is_file_complete)


def is_restored(start: FileStart) -> bool:
    """Whether a server is known to have started from a backup."""
    return _notes(start).restored_start_s is not None


def have_replicated_bytes(counts: Iterable[FileEnd | Marker | None]) -> bool:
    """Whether these files can be compared by what came from the master. Otherwise their whole tails are compared: an
    earlier ``serve`` reports only that larger number, and its lagging server must not win by it."""
    return all(one is None or one.tail_bytes is None or one.replicated_bytes is not None for one in counts)


def may_lose_marker(master: Profile, profiles: Collection[Profile], titles: Collection[str]) -> bool:
    """Whether the master may evict the marker, and nothing would read it from the files. ``serve`` does, from Redis 7
    on, and leaves a note in the title of each replica."""
    is_unserved = len(titles) > 1 and not any(Title.parse(one).is_from_serve for one in titles)
    has_files = any(one.appendonly for one in profiles)
    return master.evicts_new_keys and ((has_files and is_unserved) or any(one.has_one_aof for one in profiles))


def awaits_title(s: Situation, observed: ServerObservation) -> bool:
    """Whether a restarted server is about to report its title, or the journal to show how it has stopped."""
    start = observed.file_start
    return start is not None and None in (start.notes, observed.had_exited) and s.now_ms - start.seen_at_ms < TITLE_MS


def has_all_data(s: Situation, master: Master, observed: ServerObservation, start: FileStart) -> bool:
    """Whether the file that this server started from is known to have everything that the last master had."""
    if start.writer == observed.address:
        return is_complete(start)
    writer = s.observations.masters[master.name].servers.get(start.writer)
    return writer is not None and _is_same_file(start, writer.file_start)


def may_be_cut(s: Situation, master: Master, observed: ServerObservation, start: FileStart) -> Loss:
    """The report on the last master, after this server has become the master with a file that may lack writes."""
    own = start.writer == observed.address
    if is_restored(start):
        loss = Loss(verdict="unknown", replid=start.entry.replid, epoch=start.entry.epoch, where=SET_ASIDE)
        return replace(loss, why=RESTORED, suspected=False)
    if is_complete(start) and not is_clean(start):
        is_kept = _covers_a_witness(s, master, start)
        loss = Loss(verdict="unknown", replid=start.entry.replid, epoch=start.entry.epoch, where=IN_FILES)
        return replace(loss, confirmed="kept" if is_kept else "unknown", why=OF_A_FLUSHED_REPLICA)
    end = _notes(start).position
    has_crashed = own and end is not None and end.is_whole and not start.was_cut
    return Loss(
        verdict="unknown",
        confirmed="unknown" if start.awaits_writer or has_crashed else "at-risk",
        replid=start.entry.replid,
        epoch=start.entry.epoch,
        why=CRASHED if has_crashed else MAY_BE_CUT if own else OF_A_REPLICA,
        suspected=has_crashed or start.was_cut or not (own and observed.had_exited),
        where=IN_FILES,
    )


def _covers_a_witness(s: Situation, master: Master, start: FileStart) -> bool:
    """Whether all but W servers have come back with complete files that are no longer than this one. That rests on
    their notes alone, so it holds after a rescue too."""
    servers = s.observations.masters[master.name].servers.values()
    starts = (one.file_start for one in servers if one.command.open and one.file_start is not None)
    complete = (one for one in starts if is_complete(one) and not one.has_rejoined and one.entry == start.entry)
    end, *ends = _ends(start, *complete)
    covered = sum(its is not None and end is not None and its <= end for its in ends)
    return not master.ledger.readers and 0 < s.confirmations(master) >= len(servers) - covered


def ends_in(start: FileStart | None, replid: str) -> bool:
    """Whether a server has only a file, which was last written under this replication ID."""
    if start is None or not start.has_only_file or start.entry.replid != replid:
        return False
    (end,) = _ends(start)
    return end is not None and end[0] == start.entry.epoch


def written_under(master: Master, observed: ServerObservation, held: Holding) -> str:
    """The replication ID under which the file of a holding was last written. A server that returns late has missed the
    newest entries of the ledger, and only its marker shows that."""
    assert held.file_of is not None
    if (start := observed.file_start) is None or held.run_id != observed.data_run_id:
        return held.file_of
    end, carried = _notes(start).position, _notes(start).carried
    marker = (end and end.marker) or (carried and carried.position)
    if not marker or marker.epoch >= start.entry.epoch:
        return held.file_of
    return next((one.replid for one in reversed(master.ledger.entries) if one.epoch == marker.epoch), held.file_of)


def is_awaited_writer(start: FileStart, returned: ServerObservation) -> bool:
    """Whether the last master is back after a replica's file was promoted, and has the same file."""
    return start.awaits_writer and returned.address == start.writer and _is_same_file(start, returned.file_start)


def of_salvage(s: Situation, master: Master, observed: ServerObservation) -> Loss | None:
    """Where a file was salvaged that may have had more than the master's. It could not be compared with that."""
    cut = (written_under(master, observed, one) for one in observed.holdings.values() if one.file_of is not None)
    replid = next((one for one in cut if s.lineage(master).from_files.get(one) is False), None)
    if replid is None or observed.salvage is None or not observed.salvage.path:
        return None
    return Loss(verdict="unknown", replid=replid, why=UNCOMPARED, salvaged=observed.salvage.path)


def _is_same_file(start: FileStart, other: FileStart | None) -> bool:
    if other is None or not (is_complete(start) and is_complete(other)):
        return False
    end, other_end = _ends(start, other)
    return end is not None and end == other_end


def _notes(start: FileStart) -> Title:
    return start.notes or Title()


def _ends(*starts: FileStart) -> list[tuple[int, int, int] | None]:
    """The epoch and offset of each file's last marker, and the bytes after it. Notes of every release have these."""
    ends = [_notes(one).position for one in starts]
    if have_replicated_bytes(ends):
        ends = [one and one._replace(tail_bytes=one.replicated_bytes or 0) for one in ends]
    return [(one.marker.epoch, one.marker.offset, one.tail_bytes) if one and one.marker else None for one in ends]


def nothing_lost(start: FileStart) -> Loss:
    """A clean stop vouches only for the last process. This sentinel may have missed a power failure and a whole process
    since its newest entry, so the report names that entry only if the file ends in its epoch."""
    entry, (end,) = start.entry, _ends(start)
    replid, epoch = (entry.replid, entry.epoch) if end and end[0] == entry.epoch else (NO_REPLID, None)
    why = STOPPED_CLEANLY if is_clean(start) else FLUSHED
    return Loss(verdict="none", confirmed="kept", replid=replid, epoch=epoch, exact=True, why=why)
