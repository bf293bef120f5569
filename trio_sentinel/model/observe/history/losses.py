"""Reports each loss once: drops a server's older holdings when ``servers/data/divergence.py`` has measured them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from trio_sentinel.model.events import DataLossAssessed
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.observe.history import proofs
from trio_sentinel.model.records.ledger import MAX_ENTRIES, NO_END, NO_REPLID, Point, ancestry
from trio_sentinel.model.records.loss import FileStart, Loss
from trio_sentinel.model.servers.data import divergence, file_starts
from trio_sentinel.model.servers.durable import confirmers, membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Role


def collect(s: Situation, master: Master, observed: ServerObservation) -> list[DataLossAssessed]:
    """The losses that are known after an INFO of this server, once the ledger is up to date. Reports that wait for a
    fact are retried with each INFO of the master."""
    return [
        DataLossAssessed(
            subject=s.state.subject_of_server(master, server),
            loss=replace(loss, uses_wait=s.lineage(master).uses_wait or _may_concern_wait(s, master, loss)),
            at_ms=s.now_ms,
        )
        for server, loss in _losses(s, master, observed)
    ]


def _may_concern_wait(s: Situation, master: Master, loss: Loss) -> bool:
    """A restart erases what a sentinel or a server knows about WAIT, and must not hide a doubt about durable writes."""
    return s.confirmations(master) > 0 and loss.suspected and loss.confirmed != "kept"


def _is_proven(s: Situation, master: Master, replids: Iterable[str]) -> bool:
    """Whether proven elections have ended all of these."""
    kept = ancestry(s.lineage(master).forks, Point(master.ledger.newest or NO_REPLID, NO_END))
    return all(proofs.covers(s, master, one, kept) for one in replids)


def _with_proof(s: Situation, master: Master, loss: Loss) -> Loss:
    is_kept = loss.confirmed == "unknown" and loss.suspected and _is_proven(s, master, [loss.replid])
    return replace(loss, confirmed="kept") if is_kept else loss


def _losses(s: Situation, master: Master, observed: ServerObservation) -> Iterator[tuple[Address, Loss]]:
    newest = divergence.newest_replid(s, master)
    if newest is None or observed.replid != newest or observed.loading or observed.foreign_reason:
        return
    leads = observed.is_configured_master and master.role is Role.MASTER
    servers = s.observations.masters[master.name].servers.values()
    for one in servers if leads or len(observed.holdings) > 1 else ():
        if one.file_start is not None and one.file_start.has_only_file and divergence.is_writer(one, newest):
            if any(file_starts.awaits_title(s, other) for other in servers):
                return
            if file_starts.is_complete(one.file_start) and not _knows_the_master(s, master):
                return
            for writer, loss in _close_file_start(s, master, one, one.file_start):
                yield from ((writer, _with_proof(s, master, its)) for its in _as_of_now(master, one, loss))
    for one in servers if leads else (observed,):
        for loss in _of_server(s, master, one, newest):
            yield one.address, loss


def _knows_the_master(s: Situation, master: Master) -> bool:
    """A file with all of its writes keeps none of them if the other sentinels have replaced that server meanwhile."""
    return master.failover is not None or membership.is_confirmed_by_peers(s, master)


def _close_file_start(
    s: Situation, master: Master, observed: ServerObservation, start: FileStart
) -> Iterator[tuple[Address, Loss]]:
    """The reports on the ledger's last entry, after this server has become the master with only its file. They end all
    others about that replication ID. So they also cover a failed master whose successor never got an entry."""
    from_files, replid = s.lineage(master).from_files, start.entry.replid
    start.has_only_file = False
    servers = s.observations.masters[master.name].servers.values()
    writers = (one.address for one in servers if one is not observed and divergence.is_writer(one, replid))
    starts = [start, *(replace(start, writer=one) for one in writers if one != start.writer)]
    has_all = [file_starts.has_all_data(s, master, observed, one) for one in starts]
    from_files[replid] = all(has_all)
    if len(from_files) > MAX_ENTRIES:
        del from_files[next(iter(from_files))]
    for one, is_kept in zip(starts, has_all, strict=True):
        if is_kept:
            yield one.writer, file_starts.nothing_lost(one)
        else:
            one.awaits_writer = one.writer != observed.address and file_starts.is_complete(one)
            yield one.writer, file_starts.may_be_cut(s, master, observed, one)


def _as_of_now(master: Master, started: ServerObservation, loss: Loss) -> Iterator[Loss]:
    """A file vouches for no successor of the server that has `started` from it. But what that file may lack must be
    reported in any case, because it ends all other reports about the last master."""
    promoted = None if master.failover is None else master.failover.promoted
    if loss.confirmed != "kept" or started.address == (promoted or master.address):
        yield loss
    elif loss.verdict != "none":
        yield replace(loss, confirmed="unknown")


def _of_server(s: Situation, master: Master, observed: ServerObservation, newest: str) -> Iterator[Loss]:
    """A server is reported when it has joined the master's replication ID, or as pending if it was the master and is
    down."""
    start = s.server(master).file_start
    if start is not None and file_starts.is_awaited_writer(start, observed):
        start.awaits_writer = False
        yield file_starts.nothing_lost(start)
    if observed.replid == newest and not (observed.loading or observed.foreign_reason):
        is_measurable = len(observed.holdings) > 1 and divergence.is_fork_known(s, master, newest)
        if is_measurable and not file_starts.awaits_title(s, observed):
            yield from _close_holdings(s, master, observed, newest, pending=False)
    elif newest not in observed.holdings and divergence.is_lost_master(s, master, observed):
        yield from _close_holdings(s, master, observed, newest, pending=True)


def _close_holdings(
    s: Situation, master: Master, observed: ServerObservation, newest: str, *, pending: bool
) -> Iterator[Loss]:
    """Report the older holdings of a server, unless the proof about confirmed writes is about to be complete."""
    kept = ancestry(s.lineage(master).forks, Point(newest, NO_END))
    has = divergence.with_complete_files(s, master, kept)
    old = divergence.diverged(s, master, observed, newest, has)
    loss = divergence.loss_of(s, master, observed, old, has, pending=pending) if old else None
    if loss is not None and divergence.is_worth_a_report(s, master, observed, old, loss):
        streams = [replid for replid, one in old.items() if one.file_of is None]
        origins = (divergence.written_under(s, master, observed, one) for one in old)
        is_proven: bool | None = loss.verdict == "none" or _is_proven(s, master, origins)
        is_proven = is_proven or (bool(streams) and confirmers.prove(s, master, streams, kept))
        if is_proven is None:
            return
        yield replace(loss, confirmed="kept" if is_proven else "unknown")
    elif not pending and (saved := file_starts.of_salvage(s, master, observed)) is not None:
        yield _with_proof(s, master, saved)
    if pending:
        for one in observed.holdings.values():
            one.announced = True
    else:
        observed.holdings = {replid: one for replid, one in observed.holdings.items() if replid == newest}
        observed.salvage, observed.salvage_failures = None, 0
