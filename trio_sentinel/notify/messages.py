"""What a message is, and the sentences in it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, Literal, TypeAlias

from attrs import asdict, evolve, frozen

from trio_sentinel.model.reasons.reason import Code, length
from trio_sentinel.model.records.loss import written
from trio_sentinel.model.servers.data.divergence import RESTARTED_EMPTY
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry
from trio_sentinel.reports.status import MasterReport
from trio_sentinel.terminal import printable

MessageLevel: TypeAlias = Literal["info", "warning", "failure"]
URGENCY: Final[tuple[MessageLevel, ...]] = ("failure", "warning", "info")
MAX_LINES: Final = 20
LOSS_TITLES: Final[dict[str, tuple[MessageLevel, str]]] = {
    "lost": ("failure", "writes were lost"),
    "emptied": ("failure", "the data was lost in a restart"),
    "possible": ("warning", "writes may have been lost"),
    "unknown": ("warning", "unknown data loss"),
    "at-risk": ("warning", "the last second of writes may have been lost"),
    "none": ("info", "no writes were lost"),
}


@frozen(kw_only=True)
class Notice:
    """What one message could tell, or a part of one."""

    level: MessageLevel
    title: str
    text: str
    master: str | None = None
    failover: FailoverRecord | None = None
    data_loss: DataLoss | None = None


@frozen(kw_only=True)
class Message(Notice):
    """One message, as a webhook gets it."""

    id: str
    """The same for each attempt to deliver it."""
    at: datetime
    sentinel: str
    """The id of the sentinel that tells it."""


def message_of(notices: Sequence[Notice], *, my_id: str, at: datetime) -> Message:
    """One message for all `notices`: masters that fail together make one, not hundreds."""
    told = notices[0]
    if len(notices) > 1:
        notices = sorted(notices, key=_is_aborted)  # what has changed matters more than what has not
        lines = [notice.title for notice in notices[:MAX_LINES]]
        if len(notices) > MAX_LINES:
            lines.append(f"and {len(notices) - MAX_LINES} more: trio-sentinel history")
        switched = {one.master for one in notices if one.failover is not None and not _is_aborted(one)}
        current = [one for one in notices if not (_is_aborted(one) and one.master in switched)]
        worst = min(current, key=lambda notice: URGENCY.index(notice.level))  # a locked phone shows only the title
        title = f"{worst.title}, and {len(notices) - 1} more"
        told = Notice(level=worst.level, title=title, text="\n".join(lines))
    known = f"{my_id[:12]}-{int(at.timestamp() * 1000)}"  # another one after a restart, too
    told = evolve(told, title=printable(told.title), text="\n".join(map(printable, told.text.split("\n"))))
    return Message(id=known, at=at, sentinel=my_id, **asdict(told, recurse=False))


def _is_aborted(notice: Notice) -> bool:
    return notice.failover is not None and notice.failover.result != "switched"


def told_failover(record: FailoverRecord, leader: str, now: MasterReport | None = None) -> Notice:
    """A failover that is over; `leader` is the address of the sentinel that led it, and `now` the master's status."""
    is_harmless = now is not None and now.down_ms is None and now.address == record.old_address
    cause = record.given_up_because or "its sentinel stopped"
    if record.reinstated:
        title = f"{record.master}: the master {record.new_address} was reinstated"
    elif record.result == "switched":
        title = f"{record.master}: the master changed from {record.old_address} to {record.new_address}"
    else:
        what = "switchover" if record.mode == "coordinated" else "failover"
        outcome = f"; {record.old_address} is still the master" if is_harmless else f": {cause}"
        title = f"{record.master}: a {what} was aborted{outcome}"
    lines = [f"Cause: {record.cause}. Started at {_clock(record.started_at)}, epoch {record.epoch}"]
    if record.result != "switched":
        lines.append(f"Aborted because {cause}")
    if parts := record.gap():
        what = "There was no master for" if parts[0].name == "detection" else "It took"
        what += " at least" if record.began_earlier else ""
        told = ", ".join(f"{one.name} {length(one.ms)}" for one in parts)
        lines.append(f"{what} {length(sum(one.ms for one in parts))}: {told}")
    if record.lag_bytes and record.mode != "coordinated":
        lines.append(f"The new master was at least {record.lag_bytes} bytes behind the old one: these writes are lost")
    if record.result == "switched" and record.mode != "coordinated" and not record.reinstated:
        lines.append(f"Data loss: unknown until {record.old_address} is resynchronised")
    lines += [f"Not chosen: {address}. {reason}" for address, reason in list(record.not_chosen.items())[:MAX_LINES]]
    lines.append(f"Led by sentinel {leader}")
    level: MessageLevel = "warning" if record.result == "switched" or is_harmless else "failure"
    return Notice(level=level, title=title, text="\n".join(lines), master=record.master, failover=record)


def told_loss(loss: DataLoss, sentinel: str) -> Notice:
    """What a server lost; `sentinel` is the address of this one."""
    lines = [f"Data loss: {loss.summary}"]
    if period := written(loss.since, loss.until, _clock):
        lines.append(f"Written {period}")
    if loss.salvaged:
        lines.append(f"Salvaged to {loss.salvaged} on sentinel {sentinel}. Inspect it there with trio-sentinel salvage")
    if loss.not_salvaged:
        lines.append(f"Not salvaged: {loss.not_salvaged}")
    if loss.where:
        lines.append(f"Where: {loss.where}")
    kind = "at-risk" if loss.confirmed == "at-risk" else loss.verdict
    level, what = LOSS_TITLES["emptied" if RESTARTED_EMPTY in loss.amount else kind]
    title = f"{loss.master}: {what} on {loss.server}"
    return Notice(level=level, title=title, text="\n".join(lines), master=loss.master, data_loss=loss)


def told_down(name: str, since: datetime, report: MasterReport) -> Notice:
    """A master that is down, and was not replaced."""
    lines = [f"Down since {_clock(since)}"]
    if (found := report.diagnosis) is not None:
        lines += [f"Cause: {found.cause.text}", f"Next step: {found.step}", found.command]
        lines += [found.fallback, found.fallback_command, found.last_resort, found.last_resort_command]
        lines += [one.text for one in found.details]
    return Notice(
        level="failure",
        title=f"{name}: the master {report.address} is down, and was not replaced",
        text="\n".join(filter(None, lines)),
        master=name,
    )


def told_loading(name: str, since: datetime, report: MasterReport) -> Iterator[Notice]:
    """A master that was restarted, if it still loads its data: it counts as up, and serves no client."""
    for reason in report.problems:
        if reason.code == Code.LOADING.value:
            title = f"{name}: the master {report.address} is loading its data, so reads and writes fail"
            text = f"Restarted at {_clock(since)}\n{reason.text}. {reason.hint}"
            yield Notice(level="failure", title=title, text=text, master=name)


def told_back(name: str) -> Notice:
    """The end of what `told_down` told."""
    return Notice(level="info", title=f"{name}: the master is up again", text="It was not replaced.", master=name)


def told_change(entry: JournalEntry, where: str) -> Notice:
    """What a person changed at the sentinel `where`."""
    return Notice(level="info", title=f"Sentinel {where}: {entry.text}", text=entry.text, master=entry.master)


def _clock(at: datetime) -> str:
    return at.strftime("%H:%M:%S UTC")
