"""Records that a server has started from an append-only file, and that a master has restarted (docs/data.md)."""

from __future__ import annotations

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Dataset, Restart, ServerObservation
from trio_sentinel.model.records.loss import FileStart
from trio_sentinel.model.servers.data import divergence
from trio_sentinel.model.servers.data.file_starts import is_complete
from trio_sentinel.model.servers.data.ranking import WAIT_MS
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import InfoReading, Millis


def note_file_start(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note a restart, and whether the server has replicated since. Its dataset has just been noted."""
    data, before, start = observed.data, observed.earlier_data, observed.file_start
    if data is None or not master.ledger.entries:
        return
    if _is_new_process(master, data, before):
        start = observed.file_start = _begin(s, master, observed, reading, start)
    if start is not None and not data.as_master:
        start.has_rejoined |= start.entry.replid in (reading.replid, reading.replid2)
        was_linked = reading.master_link_down_ms != NEVER_SYNCED_MS  # perhaps only between two INFOs
        start.has_only_file &= not (was_linked or reading.replid in master.ledger.replids)
        if start.has_only_file and not (master.failover or _may_be_promoted_file(s.server(master))):
            start.writer = master.address  # this sentinel may learn late who the master was


def _is_new_process(master: Master, data: Dataset, before: Dataset | None) -> bool:
    if before is None:
        return (master.address, data.run_id, True) not in master.ledger.processes
    return before.run_id != data.run_id


def _may_be_promoted_file(observed: ServerObservation) -> bool:
    """Whether the master may have got its role only after its start from a file. Another has then written the files."""
    start = observed.file_start
    return start is not None and start.has_only_file and observed.replid != start.replid


def _begin(
    s: Situation, master: Master, observed: ServerObservation, reading: InfoReading, last: FileStart | None
) -> FileStart | None:
    data = observed.data
    if data is None or data.aof_bytes is None or data.empty:
        return None
    has_replicated = not {reading.replid, reading.replid2}.isdisjoint(master.ledger.replids)
    has_no_parent = reading.replid2 is None or reading.replid2_until <= 1  # promoted before it had a stream
    entry = master.ledger.entries[-1]
    was_reinstated = (
        master.config_epoch == entry.epoch + 1
        and observed.is_configured_master
        and divergence.is_writer(observed, entry.replid)
    )
    is_writer = master.config_epoch <= entry.epoch or was_reinstated  # else it may have been promoted since
    has_only_file = not has_replicated and (not data.as_master or (has_no_parent and is_writer))
    if not has_only_file and observed.earlier_data is None:
        return None
    return FileStart(
        seen_at_ms=s.now_ms,
        replid=None if data.as_master else reading.replid,
        entry=entry,
        writer=master.address,
        has_only_file=has_only_file,
        was_cut=last is not None and last.has_only_file and last.notes is not None and not is_complete(last),
    )


def note_master(s: Situation, master: Master, observed: ServerObservation, before: Dataset | None) -> None:
    """The master has reported its dataset; `before` is the last one from its address. If it has restarted, its trial
    begins, and the replicas are asked immediately."""
    data, pending = observed.data, observed.restart
    if data is None or not _is_new_process(master, data, before):
        return  # nearly always
    observed.restart = None
    if observed.replid in (None, master.ledger.newest) or not master.replicas:
        return
    started_at_ms = observed.started_at_ms or observed.run_id_changed_at_ms or 0
    serves_since_ms = max(started_at_ms, observed.loading_changed_at_ms)
    is_placed = data.point.replid in s.lineage(master).forks
    can_judge = s.now_ms - serves_since_ms <= WAIT_MS or (is_placed and before is not None)
    if (data.empty and not is_placed) or (can_judge and not _was_elected(s, master, started_at_ms)):
        had = before if pending is None else pending.had
        observed.restart = Restart(s.now_ms, serves_since_ms, had, data.changes)
        s.due_sooner += s.observations.masters[master.name].servers.values()


def _was_elected(s: Situation, master: Master, started_at_ms: Millis) -> bool:
    """Whether this process was chosen after the last entry of the ledger. Then the election has decided what counts."""
    timer, is_recorded = s.observations.masters[master.name], master.ledger.has_reached(master.config_epoch)
    return not is_recorded and started_at_ms <= max(timer.followed_at_ms, timer.since_ms)
