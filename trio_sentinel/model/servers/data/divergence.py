"""What a server had that its master does not have, and so loses when it is resynchronised (docs/loss-reports.md).

A resynchronisation erases its own traces, and another sentinel or the server itself may start it. So every INFO updates
the server's `Holding` of its replication ID. When the server reports the master's ID, its older holdings are compared
with the master's timeline, reported, and dropped.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.records.ledger import NO_END, Fork, Point, ancestry
from trio_sentinel.model.records.loss import UNKNOWN_PREFIX, Holding, Loss, Mark, SalvageResult, Verdict
from trio_sentinel.model.servers.data import file_starts
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Epoch, Millis

NO_STREAM: Final = 1
"""The offset of a replica that has started from an append-only file."""
GONE_MS: Final = 2000
"""A server without a connection for this long is down. A demotion closes connections for a moment."""

IS_DOWN: Final = "the server has not come back"
RESTARTED: Final = "the server restarted, so its last offset is not known"
RESTARTED_EMPTY: Final = "the master restarted without any of its data"
UNPLACED: Final = "its data cannot be compared with the master's"
UNSEEN: Final = "this sentinel did not see its last offset"

ON_ITS_DISK: Final = "on that server, if it has kept them"
IN_ITS_FILES: Final = "overwritten, unless serve has salvaged them on {host}. Run trio-sentinel salvage there"
NO_SALVAGE: Final = "overwritten, because salvage is not enabled"
OVERWRITTEN: Final = "overwritten, unless another sentinel has salvaged them"


def newest_replid(s: Situation, master: Master) -> str | None:
    """The replication ID that the master writes. In durable mode the ledger has it only after W replicas have attached,
    and after a rescue there may be none for a long time."""
    ledger, observed = master.ledger, s.server(master)
    is_rescued = s.lineage(master).rescued_in == master.config_epoch and master.failover is None
    is_promoted = observed.data is not None and observed.data.as_master and observed.restart is None
    if s.confirmations(master) and is_rescued and is_promoted and not ledger.has_reached(master.config_epoch):
        return observed.replid
    return ledger.newest


def is_worth_a_report(
    s: Situation, master: Master, observed: ServerObservation, old: dict[str, Holding], loss: Loss
) -> bool:
    """Without evidence of a loss, a restart of the master from a file has its own report. And a master that was stopped
    after it was replaced, without having failed, is reported by the leader, which has seen the handover."""
    if loss.verdict == "lost" or loss.salvaged or loss.why == RESTARTED_EMPTY:
        return True
    reported, start = {*s.lineage(master).from_files}, observed.file_start
    if start is not None and start.entry.replid in reported and file_starts.is_restored(start):
        # That report is about all data of earlier processes, whichever replication IDs they had.
        reported |= {replid for replid, one in old.items() if one.run_id != observed.data_run_id}
    if reported >= old.keys():
        return False
    is_planned = not observed.is_configured_master and not any(one.failed for one in old.values())
    return not (
        loss.verdict == "unknown" and is_planned and (loss.pending or file_starts.is_clean(observed.file_start))
    )


def is_writer(observed: ServerObservation, replid: str) -> bool:
    """Whether this server was the master of a replication ID."""
    return replid in observed.holdings and observed.holdings[replid].wrote


def is_fork_known(s: Situation, master: Master, replid: str) -> bool:
    """Whether the writer of a replication ID has reported it. Replicas may report too early a fork, or none."""
    return any(is_writer(one, replid) for one in s.observations.masters[master.name].servers.values())


def is_lost_master(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replaced master is down, and that has not been reported. Its silence before the switch counts, because
    what this sentinel knows of it would not survive a restart."""
    holdings = observed.holdings.values()
    is_unreported = any(one.wrote for one in holdings) and not any(one.announced for one in holdings)
    if observed.is_configured_master or not is_unreported:
        return False
    closed_ms = 0 if observed.command.open else s.now_ms - (observed.command.lost_at_ms or 0)
    is_silent = s.now_ms - observed.last_ok_at_ms + observed.uncounted_silence_ms > master.settings.down_after_ms
    is_down = master.replicas[observed.address].s_down or (is_silent and any(one.failed for one in holdings))
    return closed_ms > GONE_MS or is_down


def diverged_bytes(s: Situation, master: Master, kept: dict[str, int], points: list[Point]) -> int | None:
    """How much of the stream these datasets have beyond `kept`, the ancestry of the master's data. None if none of them
    has anything in common with it."""
    forks, ends = s.lineage(master).forks, dict[str, int]()
    for has in (ancestry(forks, point) for point in points):
        if not has.keys().isdisjoint(kept):
            ends |= {replid: max(end, ends.get(replid, 0)) for replid, end in has.items()}
    starts = {replid: kept.get(replid, forks[replid].base if replid in forks else 0) for replid in ends}
    return sum(max(0, end - starts[replid]) for replid, end in ends.items()) if ends else None


def estimated_forks(s: Situation, master: Master, kept: dict[str, int], points: list[Point]) -> set[str]:
    """The replication IDs with which the timeline leaves the ancestry of these datasets through an append-only file."""
    forks = s.lineage(master).forks
    return {
        replid
        for has in (ancestry(forks, point) for point in points)
        for replid, fork in _file_forks(s, master, kept).items()
        if fork.parent in has and replid not in has
    }


def with_complete_files(s: Situation, master: Master, kept: dict[str, int]) -> dict[str, int]:
    """A file that is known to be complete has all of its replication ID, wherever its end was estimated."""
    parents = (fork.parent for fork in _file_forks(s, master, kept).values())
    return kept | {replid: NO_END for replid in parents if s.lineage(master).from_files.get(replid)}


def _file_forks(s: Situation, master: Master, kept: dict[str, int]) -> dict[str, Fork]:
    return {replid: one for replid, one in s.lineage(master).forks.items() if replid in kept and one.at != one.base}


def written_under(s: Situation, master: Master, observed: ServerObservation, replid: str) -> str:
    """The replication ID under which the data of a holding was written. A salvage promotes a replica in order to read
    it, which gives the same data another ID. If the master has all of the parent ID, that replica has no more."""
    held, lineage = observed.holdings[replid], s.lineage(master)
    if held.file_of is not None:
        return file_starts.written_under(master, observed, held)
    fork = lineage.forks.get(replid)
    if fork is None or replid in master.ledger.replids or held.offset > fork.base:
        return replid
    return fork.parent if lineage.from_files.get(fork.parent) else replid


def diverged(
    s: Situation, master: Master, observed: ServerObservation, newest: str, kept: dict[str, int]
) -> dict[str, Holding]:
    """The older holdings that may have more than the timeline: those of a former master, and those of a replica that
    was ahead. Where the timeline goes through a file, its fork is an estimate, like the position of any file."""
    was_master, from_files = any(one.wrote for one in observed.holdings.values()), s.lineage(master).from_files

    def is_measurable(replid: str, one: Holding) -> bool:
        is_complete = from_files.get(written_under(s, master, observed, replid))
        return is_complete is None or not (is_complete or one.file_of or one.run_id != observed.data_run_id)

    return {
        replid: one
        for replid, one in observed.holdings.items()
        if replid != newest
        and is_measurable(replid, one)
        and (was_master or one.offset > NO_STREAM)  # else its file may have grown under a newer ID, unseen
        and (
            (one.wrote and (one.had_keys or replid in master.ledger.replids or replid.startswith(UNKNOWN_PREFIX)))
            or diverged_bytes(s, master, kept, [Point(replid, one.offset)])
        )
    }


class _Tail(Struct, frozen=True, kw_only=True):
    """The older holdings of one server, measured against the master's timeline."""

    host: str
    holdings: dict[str, Holding]
    size: int | None
    """The bytes beyond the timeline; None if no holding has anything in common with it."""
    is_placed: bool
    """Whether each holding has something in common with the timeline."""
    is_estimated: bool
    """Whether the timeline leaves one of them through an append-only file, so that the fork is only an estimate."""
    has_restarted: bool
    is_exact: bool
    """Whether `size` is all that the server had. Otherwise it is a lower bound."""
    mark: Mark | None
    """The last known place of the old master before the fork."""
    until_ms: Millis | None
    """When the server had stopped writing, if that is known for each holding."""
    salvage: SalvageResult


def loss_of(
    s: Situation,
    master: Master,
    observed: ServerObservation,
    old: dict[str, Holding],
    kept: dict[str, int],
    *,
    pending: bool,
) -> Loss | None:
    """What these holdings of a server have beyond the timeline. The report claims no more than was observed."""
    tail = _measure(s, master, observed, old, kept)
    if not (tail.size or tail.has_restarted) and is_writer(observed, newest_replid(s, master) or ""):
        return None  # it has only changed its ID
    if _has_lost_everything(observed, tail):
        return _described(s, master, tail, "unknown", RESTARTED_EMPTY, pending=pending)
    loss = _described(s, master, tail, _verdict(tail), _why_inexact(tail, pending), pending=pending)
    forks = (s.lineage(master).forks.get(replid) for replid in old if replid not in kept)
    has_longer_file = diverged_bytes(s, master, kept, [Point(*fork[:2]) for fork in forks if fork is not None])
    is_suspected = loss.verdict == "lost" or pending or bool(has_longer_file) or not _looks_clean(observed, tail, kept)
    return replace(loss, suspected=is_suspected)


def _looks_clean(observed: ServerObservation, tail: _Tail, kept: dict[str, int]) -> bool:
    """Whether a server exited, the timeline has all that it had reported, and it has counted no write since."""
    if not observed.is_configured_master and any(one.was_replicated is False for one in tail.holdings.values()):
        return False
    are_kept = [one.offset <= kept[replid] for replid, one in tail.holdings.items() if replid in kept]
    new = [one for replid, one in tail.holdings.items() if replid not in kept]
    is_idle = all(one.writes_after is None and (observed.file_start or not (one.changes or (0, 1))[1]) for one in new)
    return bool(observed.had_exited) and is_idle and all(are_kept) and tail.has_restarted == bool(are_kept)


def _measure(
    s: Situation, master: Master, observed: ServerObservation, old: dict[str, Holding], kept: dict[str, int]
) -> _Tail:
    """A holding is final if the server had stopped writing when it last reported it, or was fenced by a salvage."""
    salvage, run_id, first = observed.salvage or SalvageResult(), observed.data_run_id, next(iter(old))
    final = {replid for replid, one in old.items() if one.final or (salvage.fenced and one.run_id == run_id)}
    is_placed = all(diverged_bytes(s, master, kept, [Point(replid, 0)]) is not None for replid in old)
    is_complete = len(final) == len(old) and all(one.counted for one in old.values())
    is_same_process = all(one.run_id == run_id for one in old.values())
    marks = s.lineage(master).marks.get(first, ()) if first in kept else ()
    ends = [one.reached_at_ms if replid in final else one.left_at_ms for replid, one in old.items()]
    points = [Point(replid, one.offset) for replid, one in old.items()]
    estimated = estimated_forks(s, master, kept, points)
    return _Tail(
        host=observed.address.host,
        holdings=old,
        size=diverged_bytes(s, master, kept, points),
        is_placed=is_placed,
        is_estimated=bool(estimated),
        has_restarted=not is_same_process or any(one.restarted for one in old.values()),
        is_exact=is_placed and is_complete and not estimated,
        mark=max((one for one in marks if one.offset <= kept[first]), default=None),
        until_ms=None if None in ends else max(filter(None, ends), default=None),
        salvage=salvage,
    )


def _has_lost_everything(observed: ServerObservation, tail: _Tail) -> bool:
    """A master that had keys and restarts without data has lost writes, although no offsets can be compared."""
    data, had_keys = observed.data, next(iter(tail.holdings.values())).had_keys
    started_empty = observed.is_configured_master and data is not None and (data.empty or data.had_no_file)
    return tail.size is None and tail.has_restarted and had_keys and started_empty


def _why_inexact(tail: _Tail, is_down: bool) -> str:
    if is_down:
        return IS_DOWN
    if tail.is_placed and tail.has_restarted:
        return RESTARTED
    return UNSEEN if tail.is_placed and not tail.is_estimated else UNPLACED


def _described(s: Situation, master: Master, tail: _Tail, verdict: Verdict, why: str, *, pending: bool) -> Loss:
    """The report has only the fields that its verdict supports: no amount if it is unknown, no times without a loss."""
    replid, salvage = next(iter(tail.holdings)), tail.salvage
    loss = Loss(
        verdict=verdict,
        replid=replid,
        epoch=_last_epoch(master, replid),
        bytes=None if verdict == "unknown" else tail.size,
        exact=tail.is_exact,
        commands=None if salvage.commands and tail.is_estimated else salvage.commands,
        pending=pending,
        why="" if tail.is_exact and verdict != "unknown" else why,
        salvaged=salvage.path,
    )
    if verdict == "none":
        return loss
    return replace(
        loss,
        since_ms=None if tail.mark is None else tail.mark.at_ms,
        until_ms=None if verdict == "unknown" else tail.until_ms,
        not_salvaged=salvage.problem,
        where="" if salvage.path or salvage.problem else _where(s, pending, tail),
    )


def _last_epoch(master: Master, replid: str) -> Epoch | None:
    if replid.startswith(UNKNOWN_PREFIX):
        return int(replid.removeprefix(UNKNOWN_PREFIX))
    return next((entry.epoch for entry in master.ledger.entries if entry.replid == replid), None)


def _where(s: Situation, is_down: bool, tail: _Tail) -> str:
    if is_down or tail.has_restarted:
        return ON_ITS_DISK if is_down else IN_ITS_FILES.format(host=tail.host)
    return NO_SALVAGE if s.state.extras.salvage is None else OVERWRITTEN


def _verdict(tail: _Tail) -> Verdict:
    """Only a salvage counts writes: the stream has much else, so its length is just an upper limit. Even a salvage
    cannot tell a client's deletion from expiry, and it begins too early if the fork is an estimate."""
    salvage, mark = tail.salvage, tail.mark
    removed_keys = sum(one.removed_keys for one in tail.holdings.values()) - (0 if mark is None else mark.removed_keys)
    if (salvage.commands or 0) > (salvage.deletions if removed_keys else 0) and not tail.is_estimated:
        return "lost"
    if not tail.is_exact:
        return "unknown"
    return "none" if salvage.commands == 0 or not tail.size else "possible"
