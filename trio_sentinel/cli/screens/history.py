"""What happened: failovers with their reasons and times, and the other events."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from attrs import frozen
from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from trio_sentinel.cli.client.history import NoHistory
from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.losses import loss_facts, loss_lines
from trio_sentinel.cli.screens.page import BAD, POOR, QUIET, moment, safe, say
from trio_sentinel.model.values import Address, Origin
from trio_sentinel.reports.history import DataLoss, FailoverRecord, JournalEntry
from trio_sentinel.reports.losses import DATA_LOSS, loss_of
from trio_sentinel.reports.merged import DIFFERS, MergedHistory, SeenEntry
from trio_sentinel.terminal import counted

SHORTENED: Final = (
    "instance_type",
    "name",
    "host",
    "port",
    "election_in_ms",
    "failing_ms",
    "never_worked",
    "worked_ago_ms",
)
ALARMS: Final = ("+sdown", "+odown", "+tilt", "-failover-abort", "disk-failed")
STEPS: Final = (
    "+new-epoch",
    "+try-failover",
    "+vote-for-leader",
    "+elected-leader",
    "+failover-",
    "-failover-",
    "+selected-slave",
    "+promoted-slave",
    "+slave-reconf-",
    "-slave-reconf-",
    "+config-update-from",
    "+switch-master",
    "+reinstate-master",
    "config-epoch-adopted",
    "+role-change",
    "-role-change",
    DATA_LOSS,
)
"""Events that are part of a failover are shown there."""
AHEAD: Final = timedelta(minutes=1)
"""A clock that is further ahead than this is reported."""
REST: Final = timedelta(minutes=10)
"""An event that is repeated after more than this time is shown again."""
ENDS: Final = ("-sdown", "-odown", "-tilt", "+switch-master", "+failover-end", "disk-recovered")


def history_page(history: MergedHistory, asked: int, silent: Sequence[NoHistory], *, limit: int) -> RenderableType:
    """Failovers first, then everything else, each oldest first as in a log."""
    return page.pages(_parts(history, asked, silent, limit))


def _parts(history: MergedHistory, asked: int, silent: Sequence[NoHistory], limit: int) -> Iterator[RenderableType]:
    zone = datetime.now().astimezone().strftime("%Z")
    if asked:
        yield Text(f"History from {counted(asked, 'sentinel')}. Times are {safe(zone)}.", style=QUIET)
    for one in silent:
        yield say(f"{one.address} is not included: {one.reason.text}.", POOR)
    yield from (say(page.sentence(gap), POOR) for gap in history.gaps)
    if not asked:
        yield from (say(hint) for hint in dict.fromkeys(one.reason.hint for one in silent))
        return
    failovers = history.failovers[-limit:]
    yield Text()
    yield Text("Failovers" if failovers else "No failover.", style="bold")
    records = [seen.failover for seen in history.failovers]
    shown = [loss_of(seen.failover, history.data_losses, records) for seen in failovers]
    for seen, its in zip(failovers, shown, strict=True):
        addresses = {seen.failover.leader or "": seen.leader_address or ""}
        yield from failover_lines(seen.failover, addresses, seen.elections, () if its is None else (its,))
    if losses := [one for one in history.data_losses if one not in shown and one.verdict != "none"][-limit:]:
        yield Text()
        yield Text("Other data loss" if any(shown) else "Data loss", style="bold")
        for loss in losses:
            yield from loss_lines(loss)
    yield from _wrong_clocks(history)
    others = _repeated([seen for seen in history.entries if not seen.entry.event.startswith(STEPS)])
    if others:
        yield Text()
        more = f"  (the last {limit} of {len(others):,}; --limit N)" if len(others) > limit else ""
        yield Text.assemble(("Other events", "bold"), (more, QUIET))
        yield _events(others[-limit:])


@frozen
class _Row:
    """An event. If it has come before without a longer rest: how often since then, without the first time."""

    seen: SeenEntry
    times: int
    since: datetime


def _repeated(entries: Iterable[SeenEntry]) -> list[_Row]:
    """A repeated event has two lines, for the first and the last time. Otherwise it would hide everything
    else."""
    rows: dict[int, _Row] = {}
    last: dict[tuple[str, str], int] = {}
    for number, seen in enumerate(entries):
        key, row = (seen.entry.event, DIFFERS.sub("", seen.entry.text)), _Row(seen, 0, seen.entry.at)
        known = rows.get(last.get(key, -1))
        if known is not None and seen.entry.at - known.seen.entry.at <= REST:
            row = _Row(seen, known.times + 1, known.since if known.times else seen.entry.at)
            if known.times:
                del rows[last[key]]
        rows[number], last[key] = row, number
    return list(rows.values())


def _wrong_clocks(history: MergedHistory) -> Iterator[RenderableType]:
    """The sentinels whose entries are in the future, and are therefore listed after later events."""
    limit = datetime.now(UTC) + AHEAD
    found = sorted({name for seen in history.entries if seen.entry.at > limit for name in seen.sentinels})
    if found:
        yield Text()
        yield say(f"The clock of {', '.join(found)} was ahead: some timestamps below are in the future.", POOR)


def failover_lines(
    record: FailoverRecord,
    addresses: Mapping[str, str],
    elections: Sequence[FailoverRecord] = (),
    losses: Sequence[DataLoss] = (),
) -> Iterator[RenderableType]:
    """One failover. `addresses` are those of the sentinels, by id; `elections` those that no sentinel won before it."""
    began = moment(_began(record, elections))
    yield Text.assemble(f"  {began}  ", (safe(record.master), "bold"), "  ", _result(record))
    grid = page.columns(gap=2, style=QUIET, no_wrap=True)
    for name, text in (*_facts(record, addresses, elections), *_data_loss(record, losses)):
        if text:
            grid.add_row(name, say(text))
    yield Padding(grid, (0, 0, 0, 4))


def _began(record: FailoverRecord, elections: Sequence[FailoverRecord]) -> datetime:
    return min(one.started_at for one in (record, *elections))


def _result(record: FailoverRecord) -> Text:
    if record.reinstated:
        return say(f"{record.new_address} reinstated", page.GOOD)
    if record.result == "switched":
        return say(f"{record.old_address or '?'} -> {record.new_address or '?'}", page.GOOD)
    words = {"given-up": "ABORTED", "running": "RUNNING", "unknown": "outcome unknown"}
    return say(words[record.result], BAD if record.result == "given-up" else POOR)


def _facts(
    record: FailoverRecord, addresses: Mapping[str, str], elections: Sequence[FailoverRecord]
) -> Iterator[tuple[str, str]]:
    yield "why", (*elections, record)[0].cause
    yield "aborted", record.given_up_because or ""
    leader = addresses.get(record.leader or "") or "an unknown sentinel"
    if leader == "an unknown sentinel" and record.leader:
        leader = f"the sentinel with ID {safe(record.leader)[:8]}"
    mode = "" if record.mode in ("automatic", "unknown") else f" ({record.mode})"
    yield "led by", f"{leader} in epoch {record.epoch}{mode}"
    if elections:
        epochs = " and ".join(str(one.epoch) for one in elections)
        yield "votes", f"no leader was elected in epoch {epochs}; retried"
    yield from _times(record)
    yield "not chosen", "; ".join(f"{address}: {why}" for address, why in record.not_chosen.items())
    if record.lag_bytes:
        yield "possibly lost", f"{page.size(record.lag_bytes)} that the new master had not read"


def _data_loss(record: FailoverRecord, losses: Sequence[DataLoss]) -> Iterator[tuple[str, str]]:
    if (loss := loss_of(record, losses)) is not None:
        yield from loss_facts(loss)
    elif record.result == "switched" and record.mode != "coordinated" and not record.reinstated:
        yield "data loss", "unknown: no sentinel has compared the old master with the new one"


def _times(record: FailoverRecord) -> Iterator[tuple[str, str]]:
    """How long no server accepted writes, and then until full recovery."""
    if parts := record.gap():
        whole = page.length(sum(part.ms for part in parts))
        name = "no master" if parts[0].name == "detection" else "took"
        whole = f"at least {whole}" if record.began_earlier else whole
        yield name, f"{whole}: {', '.join(f'{part.name} {page.length(part.ms)}' for part in parts)}"
        if record.offline_ms is not None:
            yield "before that", f"the sentinel itself was stopped for {page.length(record.offline_ms)}"
        elif record.began_earlier:
            yield "not included", "any time during which no sentinel ran"
    for phase in record.phases:
        if phase.name == "reconfiguration":
            yield "then", f"{page.length(phase.ms)} until the other replicas followed"


def _events(rows: Sequence[_Row]) -> RenderableType:
    grid = page.columns(gap=2, no_wrap=True)
    grid.add_column(no_wrap=True, justify="right", style=QUIET)
    several = len({row.seen.entry.master for row in rows} - {None}) > 1
    for row in rows:
        seen = row.seen
        who = seen.sentinels[0] if len(seen.sentinels) == 1 else counted(len(seen.sentinels), "sentinel")
        what = _coloured(seen.entry, _brief(seen.entry, several=several))
        if row.times > 1:
            what.append(f", {row.times:,} times since {moment(row.since)}")
        grid.add_row(moment(seen.entry.at), what, say(who))
    return Padding(grid, (0, 0, 0, 2))


def _brief(entry: JournalEntry, *, several: bool = True) -> str:
    """An event without its needless parts: the protocol names most things twice. `several` masters are told
    apart by their names."""
    fields = entry.fields
    kind, host, port = (fields.get(name) for name in ("instance_type", "host", "port"))
    if entry.event == "sentinel-started":
        return f"sentinel started (id {str(fields.get('run_id', ''))[:8]})"
    if kind is None or host is None or not isinstance(port, int):
        return entry.text or entry.event
    about = [entry.event, str(Address(str(host), port))]
    if entry.event not in ("+slave", "+sentinel"):
        about.insert(1, str(kind))
    if several and entry.master is not None:
        about.append(f"of {entry.master}")
    details = [_detail(name, value) for name, value in fields.items() if name not in SHORTENED]
    return " ".join((*about, f"({', '.join(details)})")) if details else " ".join(about)


def _detail(name: str, value: object) -> str:
    if name == "why":
        return str(value)
    if name == "sentinels_down":
        return f"reported by {value}"
    if name == "origin" and isinstance(value, Mapping):
        known = {part: str(value.get(part, "")) for part in Origin.__struct_fields__}
        return str(Origin(**known))
    return f"{name.replace('_', ' ')} {str(value)[:8] if name == 'run_id' else value}"


def _coloured(entry: JournalEntry, shown: str) -> Text:
    style = BAD if entry.event.startswith(ALARMS) else page.GOOD if entry.event.startswith(ENDS) else ""
    text = Text(safe(shown))
    if shown.startswith(entry.event):
        text.stylize(style, 0, len(entry.event))
    return text


def event_line(entry: JournalEntry, sentinel: str | None) -> RenderableType:
    """One event on a line of its own. A long one goes on below its text, so that the times stand alone."""
    line = Text(entry.at.astimezone().strftime("%Y-%m-%d %H:%M:%S.%f")[:-3], style=QUIET)
    if sentinel is not None:
        line.append(f"  {safe(sentinel)}", style="")
    grid = page.columns(gap=2, no_wrap=True)
    grid.add_row(line, _coloured(entry, entry.text or entry.event))
    return grid
