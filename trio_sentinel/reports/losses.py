"""Entries of the journal -> reports of data loss, and the best one where several are about the same writes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.records.loss import UNKNOWN_PREFIX, Confirmed, summary_of
from trio_sentinel.model.values import Address
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry

DATA_LOSS: Final = "data-loss"
"""The event of these entries."""


def loss_in(entry: JournalEntry) -> DataLoss | None:
    """The report in an entry; None for any other event."""
    if entry.event != DATA_LOSS or entry.master is None:
        return None
    fields = entry.fields

    def moment(name: str) -> datetime | None:
        return entry.at - timedelta(milliseconds=fields[name]) if name in fields else None

    return DataLoss(
        master=entry.master,
        server=str(Address(fields["host"], fields["port"])),
        at=entry.at,
        verdict=fields["verdict"],
        summary=fields["summary"],
        confirmed=fields.get("confirmed", "unknown"),
        uses_wait=fields.get("uses_wait", False),
        amount=fields.get("amount", ""),
        replid=fields["replid"],
        epoch=fields.get("config_epoch"),
        bytes=fields.get("lost_bytes"),
        exact=fields["exact"],
        commands=fields.get("lost_commands"),
        since=moment("since_ms_ago"),
        until=moment("until_ms_ago"),
        pending=fields["pending"],
        suspected=fields.get("suspected", True),
        salvaged=fields.get("salvaged"),
        not_salvaged=fields.get("not_salvaged"),
        where=fields.get("where"),
    )


def located(loss: DataLoss, sentinel: str) -> DataLoss:
    """A report of the sentinel at this address, for readers who get those of others too."""
    return replace(loss, salvaged_by=sentinel) if loss.salvaged else loss


def best_losses(losses: Iterable[DataLoss]) -> tuple[DataLoss, ...]:
    """One report for each server and replication ID, oldest first: the best informed of all sentinels and times. A
    report without the ID joins another one about the same server and epoch."""
    groups: dict[tuple[str, str, str], list[DataLoss]] = {}
    reports = list(losses)
    identified = (one for one in reports if not one.replid.startswith(UNKNOWN_PREFIX))
    replids = {(one.master, one.server, f"{UNKNOWN_PREFIX}{one.epoch}"): one.replid for one in identified}
    for loss in reports:
        replid = replids.get((loss.master, loss.server, loss.replid), loss.replid)
        groups.setdefault((loss.master, loss.server, replid), []).append(replace(loss, replid=replid))
    return tuple(sorted(map(_best, groups.values()), key=lambda loss: loss.at))


def is_alarming(loss: DataLoss) -> bool:
    """Whether there is any sign that writes were lost."""
    return loss.verdict != "none" and loss.suspected


def last_losses(losses: Sequence[DataLoss], limit: int) -> tuple[DataLoss, ...]:
    """The last `limit` reports of each kind, so that ``none`` never evicts a loss. It is kept because it may replace
    another sentinel's ``unknown``."""
    harmless = [one for one in losses if not is_alarming(one)][-limit:]
    others = [one for one in losses if is_alarming(one)][-limit:]
    return tuple([one for one in losses if one in harmless or one in others])


def _best(reports: list[DataLoss]) -> DataLoss:
    """A clean stop does not undo a power failure, so ``none`` never replaces ``at-risk``."""
    if any(one.confirmed == "at-risk" for one in reports):
        reports = [one for one in reports if one.verdict != "none"]
    best = max(reports, key=_knowledge)
    saved = next((one for one in (best, *reports) if one.salvaged), None)
    failed = next((one.not_salvaged for one in (best, *reports) if one.not_salvaged), None)
    told = {one.confirmed for one in reports}
    confirmed: Confirmed = "kept" if "kept" in told and "at-risk" not in told else best.confirmed
    uses_wait = any(one.uses_wait for one in reports)
    return replace(
        best,
        confirmed=confirmed,
        uses_wait=uses_wait,
        suspected=best.suspected or any(one.suspected and not one.pending for one in reports),
        summary=summary_of(best.verdict, confirmed, best.amount, uses_wait=uses_wait) if best.amount else best.summary,
        where=None if saved or failed else best.where,
        since=None if best.verdict == "none" else max(filter(None, (one.since for one in reports)), default=None),
        salvaged=saved and saved.salvaged,
        salvaged_by=saved and saved.salvaged_by,
        not_salvaged=saved.not_salvaged if saved else failed,
    )


def _knowledge(loss: DataLoss) -> tuple[int, ...]:
    """A salvage has counted the writes. The length of a stream includes Pub/Sub messages."""
    certain, is_counted = loss.verdict in ("lost", "none"), loss.commands is not None
    is_cut = loss.confirmed == "at-risk"
    kind = is_counted and loss.exact, loss.exact and certain, is_counted, certain, is_cut, loss.exact
    return *kind, loss.bytes or 0, not loss.pending


def loss_of(
    record: FailoverRecord, losses: Sequence[DataLoss], records: Iterable[FailoverRecord] = ()
) -> DataLoss | None:
    """The report on the master that a failover replaced. A report that fits several of `records` belongs to one: the
    first if it is about a restart from a file, or else the first that moved the master."""
    loss = _fitting(record, losses)
    if loss is None:
        return None
    is_restart = loss.confirmed == "at-risk" or loss.verdict == "none"
    rivals = (one for one in (record, *records) if _fitting(one, (loss,)) and _fitting(one, losses) == loss)
    return loss if min(rivals, key=lambda one: (one.reinstated and not is_restart, one.epoch)) is record else None


def _fitting(record: FailoverRecord, losses: Iterable[DataLoss]) -> DataLoss | None:
    found = [
        loss
        for loss in losses
        if record.result == "switched"
        and (loss.master, loss.server) == (record.master, record.old_address)
        and loss.epoch is not None
        and loss.epoch < record.epoch
        and loss.at >= record.started_at
    ]
    return max(found, key=lambda loss: loss.epoch or 0, default=None)
