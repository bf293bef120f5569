"""Records the most that each server has had under each replication ID, for the loss reports (``losses.py``)."""

from __future__ import annotations

from collections.abc import Container
from typing import Final

from trio_sentinel.model.inputs import SalvageEnded
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.observe.history import datasets
from trio_sentinel.model.records.ledger import MAX_ENTRIES
from trio_sentinel.model.records.loss import Holding, Mark, written_in
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master
from trio_sentinel.model.values import Address, InfoReading, Role

MAX_MARKS: Final = 6
"""The times of this many offsets are remembered for each replication ID."""
MARKER_CHANGES: Final = 2
"""The script that writes the position marker deletes the key and sets it."""
UNSAVED_MS: Final = 2000
"""A process that is no older has not saved yet, so its count of changes covers its whole life."""


def note(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Update the holdings of a server of ours, whose dataset has just been noted."""
    data, holdings = observed.data, observed.holdings
    if data is None or reading.replid is None:
        return
    if master.ledger.is_empty and reading.replid != master.ledger.newest and imports.copies_outside_server(s, master):
        holdings.pop(master.ledger.newest or "", None)  # an import has replaced data without keys, which is no loss
    _note_failure(s, master, observed)
    if data.as_master:
        _recall_replaced_master(s, master, observed)
    held = holdings.get(reading.replid)
    if held is None or held.run_id != data.run_id or held.left_at_ms is not None:
        held = _begin(s, master, observed, reading.replid, reading)
        held.file_of = _file_of(s, master, observed, reading)
    elif data.point.offset > held.offset:
        held.file_of = None
    offset = data.point.offset
    if offset < held.offset:
        return  # it restarted from an older file, or has begun a full resynchronisation
    _note_counters(s, master, held, offset, reading)
    if offset > held.offset:
        held.offset, held.reached_at_ms, held.non_write_bytes = offset, s.now_ms, data.non_write_bytes
    held.had_keys = held.had_keys or not data.empty
    # A replica that is promoted straight from its dump has a parent ID but no backlog, so its offset stands still.
    has_backlog = reading.replid2 is not None and reading.backlog_from is not None
    if data.as_master:
        held.wrote, held.final = True, False
        held.counted = held.counted or bool(reading.replicas) or has_backlog
        if min(reading.heard_ago_ms or (0,)) <= positions.MAX_LAG_MS and reading.replicas:
            _mark(s, master, reading.replid, Mark(offset, observed.info_asked_at_ms, reading.removed_keys))
    elif reading.master_link_up:
        held.counted, held.final = held.counted or not held.wrote, False
        held.restarted = held.restarted and held.wrote
    else:
        held.counted = held.counted or (
            reading.replid2 is not None and not held.restarted and (has_backlog or not held.wrote)
        )
        held.final = held.wrote or s.follows(observed, master.current_address)


def _file_of(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> str | None:
    """See `Holding.file_of`. A promotion, also that of a salvage, gives the same file another ID."""
    start, parent = observed.file_start, observed.holdings.get(reading.replid2 or "")
    if start is None or not start.has_only_file or (reading.role is Role.MASTER and reading.replid2 is None):
        return None
    fork = s.lineage(master).forks.get(reading.replid or "") if reading.replid2 is None else None
    return parent.file_of if parent is not None else start.entry.replid if fork is None else fork.parent


def _note_failure(s: Situation, master: Master, observed: ServerObservation) -> None:
    """Note whether the master is being replaced for another reason than a switchover."""
    running, at_master = master.failover, s.server(master)
    has_failed = master.s_down or (running is not None and running.mode is not FailoverMode.COORDINATED)
    if has_failed or (observed.is_configured_master and master.role is Role.MASTER):
        for held in at_master.holdings.values():
            held.failed = has_failed or (held.failed and held.left_at_ms is not None)
            if not held.failed:
                held.was_replicated = None
            elif (replica := master.replicas.get(observed.address)) and observed.data and not observed.data.as_master:
                held.was_replicated = held.was_replicated or positions.is_in_sync(s, master, replica)


def _recall_replaced_master(s: Situation, master: Master, promoted: ServerObservation) -> None:
    """Every sentinel may have started after the master failed, and the leader may have lost its state too. But every
    failover has a leader, so that one recalls the old master: from its ledger, or else without a replication ID.
    This waits for the promotion, because ``evidence.py`` must judge a master only by what it has reported."""
    running, at_master, ledger = master.failover, s.server(master), master.ledger
    if running is None or running.is_switchover or running.promoted != promoted.address or promoted is at_master:
        return
    if ledger.has_reached(running.epoch) or imports.copies_outside_server(s, master):
        return  # the ledger already describes the new master, or the data was that of an import's source
    replid = written_in(ledger, master.config_epoch, is_durable=s.confirmations(master) > 0)
    is_recorded = replid == ledger.newest
    is_known = replid in at_master.holdings if is_recorded else any(one.wrote for one in at_master.holdings.values())
    has_rejoined = promoted.replid in at_master.holdings  # then its report is made, and has dropped that holding
    if not (is_known or has_rejoined):
        run_id = next((one.run_id for one in ledger.processes if one.address == master.address), None)
        held = Holding(offset=ledger.head, run_id=run_id, reached_at_ms=s.now_ms, wrote=True, failed=True)
        held.was_replicated = is_recorded and promoted.address not in dict(ledger.out_of_sync)
        at_master.holdings = {replid: held} | at_master.holdings  # the oldest comes first


def recall_failed_masters(s: Situation, master: Master, reported: Container[tuple[str, Address, str]]) -> None:
    """A power failure can erase a report that the journal has not flushed. Then only the ledger knows that it is due.
    One that the journal has is not repeated, because this process knows less than the one that made it."""
    for address, replid in master.ledger.failed:
        if address in master.replicas and (master.name, address, replid) not in reported:
            observed = s.server(master, address)
            held = Holding(offset=0, run_id=None, reached_at_ms=s.now_ms, wrote=True, failed=True)
            observed.holdings = {replid: held} | observed.holdings  # the oldest comes first


def _begin(s: Situation, master: Master, observed: ServerObservation, replid: str, reading: InfoReading) -> Holding:
    """The server reports another replication ID, or is another process."""
    holdings = observed.holdings
    for one in holdings.values():
        one.left_at_ms = one.left_at_ms or s.now_ms
    parent = holdings.get(reading.replid2 or "")
    changes = None
    is_promoted = reading.role is Role.MASTER  # a replica without a stream has reported offset 1, and forks at 0
    if parent is not None and parent.run_id == reading.run_id and reading.replid2_until + is_promoted > parent.offset:
        changes = parent.changes if is_promoted and _was_idle(s, master, parent, reading) else None
        parent.offset, parent.final = reading.replid2_until - 1, True  # a promotion or a partial resynchronisation
        parent.reached_at_ms, parent.no_writes_after = s.now_ms, None
    new = Holding(offset=0, run_id=reading.run_id, reached_at_ms=s.now_ms)
    if parent is not None and changes is not None:  # whatever it has counted since then, it has written itself
        new.offset, new.changes, new.no_writes_after = parent.offset, changes, parent.offset
    held = holdings.setdefault(replid, new)
    if held.run_id != reading.run_id:
        held.run_id, held.changes, held.counted = reading.run_id, None, held.counted and held.final
        held.restarted = True
    held.left_at_ms = None
    if len(holdings) > MAX_ENTRIES:
        del holdings[next(one for one in holdings if one != replid)]
    return held


def _was_idle(s: Situation, master: Master, parent: Holding, reading: InfoReading) -> bool:
    """Whether a promoted server has replicated no change between its last INFO as a replica and its promotion."""
    fork, servers = reading.replid2_until - 1, s.observations.masters[master.name].servers.values()
    others = (held for one in servers if (held := one.holdings.get(reading.replid2 or "")) and not held.removed_keys)
    idle = ((one.no_writes_after, one.offset) for one in others if one.no_writes_after is not None)
    return fork == parent.offset or any(since <= parent.offset and fork <= until for since, until in idle)


def _mark(s: Situation, master: Master, replid: str, mark: Mark) -> None:
    """A later fork is near one of the last marks."""
    marks = s.lineage(master).marks
    marks[replid] = (*marks.get(replid, ())[1 - MAX_MARKS :], mark)
    if len(marks) > MAX_ENTRIES:
        del marks[next(iter(marks))]


def _note_counters(s: Situation, master: Master, held: Holding, offset: int, reading: InfoReading) -> None:
    """While a server's count of changes stays the same, it applies no write. A save resets that count. Expiry moves it
    on a replica, and not on a master. The position marker moves it too, but only once without a client's write."""
    before, changes = held.changes, reading.changes
    held.changes, held.removed_keys = changes, reading.removed_keys
    if changes is None or changes != before:
        held.no_writes_after = None if changes is None else offset
    is_new = reading.role is Role.MASTER and reading.uptime_ms is not None and reading.uptime_ms <= UNSAVED_MS
    if is_new and changes is not None and changes[1] == 0 and not held.offset:
        held.no_writes_after = max(0, reading.replid2_until - 1)
    if changes is not None and before is not None and changes[0] == before[0] and changes[1] > before[1]:
        if changes[1] - before[1] != MARKER_CHANGES or not datasets.is_marked(s, master):
            held.writes_after = held.offset


def salvage_ended(s: Situation, heard: SalvageEnded) -> None:
    """Keep the result for the report of the loss."""
    observed, result = s.observations.servers.get(heard.link), heard.result
    if observed is None:
        return
    observed.salvage_failures += heard.unreachable
    if result.path or observed.salvage is None or not observed.salvage.path:
        observed.salvage = result
    held = None if result.point is None else observed.holdings.get(result.point.replid)
    if held is not None and result.point is not None and held.run_id == observed.run_id:
        if result.point.offset > held.offset:
            held.offset, held.reached_at_ms, held.no_writes_after = result.point.offset, s.now_ms, None
        held.had_keys = held.had_keys or bool(result.path)
        held.counted = held.counted or (result.commands is not None and not held.restarted)  # it has a backlog
