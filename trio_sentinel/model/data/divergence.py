"""What a server had that its master does not have, and so loses when it is resynchronised (docs/durability.md).

A resynchronisation erases its own traces, and another sentinel or the server itself may start it. So every INFO updates
the server's `Holding` of its replication ID. When the server reports the master's ID, its older holdings are compared
with the master's timeline, reported, and dropped.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.data import positions, writes
from trio_sentinel.model.data.ledger import MAX_ENTRIES, NO_END, NO_REPLID, Entry, Point, ancestry
from trio_sentinel.model.data.loss import Holding, Loss, Mark, SalvageResult, Verdict
from trio_sentinel.model.events import DataLossAssessed, Event
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import InfoReading, Role

MAX_MARKS: Final = 6
"""The times of this many offsets are remembered for each replication ID."""
NO_STREAM: Final = 1
"""The offset of a replica that has started from an append-only file."""
GONE_MS: Final = 2000
"""A server without a connection for this long is down. A demotion closes connections for a moment."""

IS_DOWN: Final = "the server has not come back"
RESTARTED: Final = "the server restarted, and its in-memory data is unknown"
RESTARTED_EMPTY: Final = "the master restarted without any data"
UNPLACED: Final = "its data cannot be compared with the master's"
FROM_FILE: Final = "the new master has only its append-only file, which can lack the last second before a power failure"
UNSEEN: Final = "this sentinel did not see its last offset"


# ---------------------------------------------------------------- what INFO reports


def note(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Update the holdings of a server of ours, whose dataset has just been noted."""
    data, holdings = observed.data, observed.holdings
    if data is None or reading.replid is None:
        return
    held = holdings.get(reading.replid)
    if held is None or held.process != data.process or held.left_at_ms is not None:
        held = _begin(s, observed, reading.replid, reading)
    offset = data.point.offset
    if offset < held.offset:
        return  # it restarted from an older file, or has begun a full resynchronisation
    writes.note_counters(held, offset, reading)
    if offset > held.offset:
        held.offset, held.reached_at_ms = offset, s.now_ms
    held.had_keys = held.had_keys or not data.empty
    if data.as_master:
        held.wrote, held.final = True, False
        held.counted = held.counted or bool(reading.replicas) or reading.replid2 is not None  # it has a backlog
        if min(reading.heard_ago_ms or (0,)) <= positions.MAX_LAG_MS and reading.replicas:
            _mark(s, master, reading.replid, Mark(offset, observed.info_asked_at_ms, reading.removed_keys))
    elif reading.master_link_up:
        held.counted, held.final = held.counted or not held.wrote, False
        held.restarted = held.restarted and held.wrote
    else:
        held.counted = held.counted or (reading.replid2 is not None and not held.restarted)
        held.final = held.wrote or s.follows(observed, master.current_address)


def _begin(s: Situation, observed: ServerObservation, replid: str, reading: InfoReading) -> Holding:
    """The server reports another replication ID, or is another process."""
    holdings = observed.holdings
    for one in holdings.values():
        one.left_at_ms = one.left_at_ms or s.now_ms
    parent = holdings.get(reading.replid2 or "")
    is_promoted = reading.role is Role.MASTER  # a replica without a stream has reported offset 1, and forks at 0
    if parent is not None and parent.process == reading.run_id and reading.replid2_until + is_promoted > parent.offset:
        parent.offset, parent.final = reading.replid2_until - 1, True  # a promotion or a partial resynchronisation
        parent.reached_at_ms, parent.no_writes_after = s.now_ms, None
    new = Holding(offset=0, process=reading.run_id, reached_at_ms=s.now_ms, started_at_ms=observed.started_at_ms or 0)
    held = holdings.setdefault(replid, new)
    if held.process != reading.run_id:
        held.process, held.changes, held.counted = reading.run_id, None, held.counted and held.final
        held.restarted = True
    held.left_at_ms = None
    if len(holdings) > MAX_ENTRIES:
        del holdings[next(one for one in holdings if one != replid)]
    return held


def _mark(s: Situation, master: Master, replid: str, mark: Mark) -> None:
    """A later fork is near one of the last marks."""
    marks = s.lineage(master).marks
    marks[replid] = (*marks.get(replid, ())[1 - MAX_MARKS :], mark)
    if len(marks) > MAX_ENTRIES:
        del marks[next(iter(marks))]


# ---------------------------------------------------------------- the reports


def assess(s: Situation, master: Master, observed: ServerObservation) -> Iterator[Event]:
    """The losses that are known after an INFO of this server, once the ledger is up to date."""
    newest = master.ledger.newest
    if newest is None or observed.replid != newest or observed.loading or observed.foreign:
        return
    if len(observed.holdings) > 1 and _is_fork_known(s, master, newest):
        loss = _loss(s, master, observed, newest, pending=False)
        observed.holdings = {replid: one for replid, one in observed.holdings.items() if replid == newest}
        observed.salvage, observed.salvage_failures = None, 0
        if loss is not None:
            yield _event(s, master, observed, loss)
    if observed.is_master and master.role is Role.MASTER:
        for other in s.observations.masters[master.name].servers.values():
            if newest not in other.holdings and _is_lost_master(s, master, other):
                for one in other.holdings.values():
                    one.announced = True
                if (loss := _loss(s, master, other, newest, pending=True)) is not None:
                    yield _event(s, master, other, loss)


def _is_fork_known(s: Situation, master: Master, replid: str) -> bool:
    """Whether the writer of a replication ID has reported it. Replicas may report too early a fork, or none."""
    servers = s.observations.masters[master.name].servers.values()
    return any(held.wrote for one in servers if (held := one.holdings.get(replid)) is not None)


def _is_lost_master(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replaced master is down, and that has not been reported."""
    holdings = observed.holdings.values()
    if observed.is_master or not any(one.wrote for one in holdings) or any(one.announced for one in holdings):
        return False
    closed_ms = 0 if observed.command.open else s.now_ms - (observed.command.lost_at_ms or s.now_ms)
    return closed_ms > GONE_MS or master.replicas[observed.address].s_down


def _event(s: Situation, master: Master, observed: ServerObservation, loss: Loss) -> Event:
    state = s.state
    subject = (
        state.subject_of_master(master) if observed.is_master else state.subject_of_replica(master, observed.address)
    )
    return DataLossAssessed(subject=subject, loss=loss, at_ms=s.now_ms)


def of_file(s: Situation, master: Master, promoted: ServerObservation) -> Event:
    """The report of a leader in durable mode that has nothing better to promote than a server's file."""
    newest = master.ledger.entries[-1] if master.ledger.entries else Entry(NO_REPLID, master.config_epoch)
    return _event(s, master, promoted, Loss(verdict="unknown", replid=newest.replid, epoch=newest.epoch, why=FROM_FILE))


def diverged_bytes(s: Situation, master: Master, kept: dict[str, int], points: list[Point]) -> int | None:
    """How much of the stream these datasets have beyond `kept`, the ancestry of the master's data. None if none of them
    has anything in common with it."""
    forks, ends = s.lineage(master).forks, dict[str, int]()
    for has in (ancestry(forks, point) for point in points):
        if not has.keys().isdisjoint(kept):
            ends |= {replid: max(end, ends.get(replid, 0)) for replid, end in has.items()}
    starts = {replid: kept.get(replid, forks[replid].base if replid in forks else 0) for replid in ends}
    return sum(max(0, end - starts[replid]) for replid, end in ends.items()) if ends else None


def _loss(s: Situation, master: Master, observed: ServerObservation, newest: str, *, pending: bool) -> Loss | None:
    """What the older holdings of a server have beyond the timeline. None if that is not worth a report: a former master
    always gets one, a replica only if it was ahead."""
    kept = ancestry(s.lineage(master).forks, Point(newest, NO_END))
    was_master = any(one.wrote for one in observed.holdings.values())
    old = {
        replid: one
        for replid, one in observed.holdings.items()
        if replid != newest
        and (was_master or one.offset > NO_STREAM)  # else its file may have grown under a newer ID, unseen
        and (
            (one.wrote and (one.had_keys or replid in master.ledger.replids))
            or diverged_bytes(s, master, kept, [Point(replid, one.offset)])
        )
    }
    if not old:
        return None
    size = diverged_bytes(s, master, kept, [Point(replid, one.offset) for replid, one in old.items()])
    restarted = any(one.restarted or one.process != observed.process for one in old.values())
    if observed.is_master and not (size or restarted):
        return None  # it has only changed its ID
    replid, first = next(iter(old.items()))
    placed = all(diverged_bytes(s, master, kept, [Point(one, 0)]) is not None for one in old)
    salvage = observed.salvage or SalvageResult()
    final = {replid for replid, one in old.items() if one.final or (salvage.fenced and one.process == observed.process)}
    exact = placed and len(final) == len(old) and all(one.counted for one in old.values())
    marks = s.lineage(master).marks.get(replid, ()) if replid in kept else ()
    mark = max((one for one in marks if one.offset <= kept[replid]), default=None)
    verdict = _verdict(s, master, old, kept, size, mark, salvage, exact=exact)
    why = IS_DOWN if pending else UNPLACED if not placed else RESTARTED if restarted else UNSEEN
    if size is None and restarted and first.had_keys and _started_empty(observed):
        verdict, why = "lost", RESTARTED_EMPTY
    ends = [one.reached_at_ms if replid in final else one.left_at_ms for replid, one in old.items()]
    return Loss(
        verdict=verdict,
        replid=replid,
        epoch=next((entry.epoch for entry in master.ledger.entries if entry.replid == replid), None),
        bytes=size,
        exact=exact,
        commands=salvage.commands,
        since_ms=None if verdict == "none" or mark is None else mark.at_ms,
        until_ms=None if verdict == "none" or None in ends else max(filter(None, ends), default=None),
        pending=pending,
        why="" if exact else why,
        salvaged=salvage.path,
        not_salvaged="" if verdict == "none" else salvage.problem,
    )


def _started_empty(observed: ServerObservation) -> bool:
    data = observed.data
    return observed.is_master and data is not None and (data.empty or data.had_no_file)


def _verdict(
    s: Situation,
    master: Master,
    old: dict[str, Holding],
    kept: dict[str, int],
    size: int | None,
    mark: Mark | None,
    salvage: SalvageResult,
    *,
    exact: bool,
) -> Verdict:
    """A salvage has counted the writes, but cannot tell a client's deletion from expiry."""
    removed_keys = sum(one.removed_keys for one in old.values()) - (0 if mark is None else mark.removed_keys)
    if (salvage.commands or 0) > (salvage.deletions if removed_keys else 0):
        return "lost"
    if salvage.commands == 0 and exact:
        return "none"
    if size is None:
        return "unknown"
    began_ms = min(one.started_at_ms for one in old.values()) if mark is None else mark.at_ms
    length_ms = max(one.reached_at_ms for one in old.values()) - began_ms + s.state.timing.publish_period_ms
    found = writes.beyond(s, master, old, kept, size=size, length_ms=length_ms, removed_keys=max(0, removed_keys))
    if found.at_least and not salvage.commands:
        return "lost"
    return "unknown" if not exact else "possible" if found.at_most else "none"
