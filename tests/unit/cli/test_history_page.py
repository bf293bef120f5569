"""What `trio-sentinel history` says of the time without a master: its parts add up."""

from __future__ import annotations

import io
from datetime import UTC, datetime, timedelta

from msgspec.structs import replace
from rich.console import Console, Group, RenderableType

from trio_sentinel.cli.screens.history import event_line, failover_lines, history_page
from trio_sentinel.cli.screens.page import moment, rendered
from trio_sentinel.reports.history import FailoverRecord, JournalEntry, PhaseTime
from trio_sentinel.reports.merged import MergedHistory, SeenEntry

BEGAN = datetime(2026, 12, 17, 13, 34, 19, tzinfo=UTC)
TOOK = {"waiting": 127, "election": 11, "selection": 2, "promotion": 32, "reconfiguration": 104}
SECOND = FailoverRecord(
    id=2,
    master="mymaster",
    started_at=BEGAN,
    ended_at=BEGAN + timedelta(milliseconds=276),
    epoch=2,
    result="switched",
    phases=tuple(PhaseTime(name=name, ms=ms) for name, ms in TOOK.items()),
    failing_ms=5001,
)
FIRST = replace(SECOND, id=1, epoch=1, result="given-up", phases=())


def page(record: FailoverRecord, *elections: FailoverRecord) -> str:
    return shown(Group(*failover_lines(record, {}, elections)))


def shown(page: RenderableType) -> str:
    console = Console(file=io.StringIO(), width=200)
    console.print(page)
    assert isinstance(console.file, io.StringIO)
    return " ".join(console.file.getvalue().split())


def test_silence_and_earlier_attempts_count() -> None:
    parts = "detection 5.0 s, waiting 127 ms, election 11 ms, selection 2 ms, promotion 32 ms"
    assert f"no master 5.2 s: {parts} then 104 ms until the other replicas followed" in page(SECOND, FIRST)


def test_times_in_the_future_are_told_with_the_sentinel_whose_clock_was_ahead() -> None:
    now = datetime.now(UTC)
    entries = tuple(
        SeenEntry(entry=JournalEntry(id=1, at=now + timedelta(days=days), event="+sdown"), sentinels=(name,))
        for days, name in ((0, "10.0.0.1:26379"), (1, "10.0.0.2:26379"))
    )
    text = shown(history_page(MergedHistory(entries=entries), 2, (), limit=20))
    assert "The clock of 10.0.0.2:26379 was ahead:" in text


def test_what_comes_again_and_again_has_two_lines() -> None:
    """Two sentinels with one id change their address every second, and nobody would see anything else."""
    minute = timedelta(minutes=1)
    times = [(0, "+sdown"), (1, "+tilt"), (3, "+sdown"), (9, "+sdown"), (30, "+sdown")]
    entries = tuple(
        SeenEntry(entry=JournalEntry(id=at, at=BEGAN + at * minute, event=event, text=event), sentinels=("a",))
        for at, event in times
    )
    text = shown(history_page(MergedHistory(entries=entries), 1, (), limit=20))
    events = text.partition("Other events")[2]
    assert events.split(" a")[:4] == [
        f" {moment(BEGAN)} +sdown",
        f" {moment(BEGAN + minute)} +tilt",
        f" {moment(BEGAN + 9 * minute)} +sdown, 2 times since {moment(BEGAN + 3 * minute)}",
        f" {moment(BEGAN + 30 * minute)} +sdown",
    ]


def test_what_a_sentinel_cannot_tell_is_said() -> None:
    assert "Its journal: gone. No failover." in shown(
        history_page(MergedHistory(gaps=("Its journal: gone",)), 1, (), limit=1)
    )


def test_who_changed_what_is_told() -> None:
    fields = {"instance_type": "master", "host": "10.0.0.1", "port": 6379, "option": "quorum", "value": "3", "was": "2"}
    fields |= {"origin": {"user": "ops", "name": "alice@ops1", "address": "10.0.0.9:5"}}
    entry = SeenEntry(entry=JournalEntry(id=1, at=BEGAN, event="+set", fields=fields), sentinels=("a",))
    text = shown(history_page(MergedHistory(entries=(entry,)), 1, (), limit=20))
    assert "(option quorum, value 3, was 2, by alice@ops1 (user ops, 10.0.0.9:5))" in text


def test_nobody_was_without_a_master_in_a_planned_failover() -> None:
    text = page(replace(SECOND, mode="coordinated", phases=SECOND.phases[1:], failing_ms=None))
    assert "took 45 ms: election 11 ms" in text
    assert "no master" not in text


def test_times_of_events_stand_alone_in_their_column() -> None:
    entry = JournalEntry(id=1, at=BEGAN, event="+sentinel", text="+sentinel sentinel " + 40 * "a" + " 10.0.0.1 26379")
    first, *others = rendered(Console(file=io.StringIO(), width=80), event_line(entry, None)).splitlines()
    assert first[25:].startswith("+sentinel")
    assert others
    assert all(line.startswith(" " * 25) for line in others)
