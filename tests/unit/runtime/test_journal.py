"""The journal of a running sentinel: what is in it, how it is followed, and what happens when the disk fails."""

from __future__ import annotations

import math
import threading
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import trio
from attrs import Factory, define, field
from msgspec.structs import replace
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.reports.test_failover_endings import DOWN, REINSTATED, attempt
from tests.unit.runtime.clients.port import Client, RecordingTransport, parsed
from tests.unit.runtime.test_assembly import assembled
from tests.unit.wire.test_log_fields import failover
from tests.unit.wire.test_notifications import subject
from trio_sentinel.interfaces import OpenedJournal
from trio_sentinel.model.events import CameBack, DataLossAssessed, WentDown
from trio_sentinel.model.inputs import FormerMasters
from trio_sentinel.model.records.loss import Loss
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.reports.failovers import STARTED, STOPPED
from trio_sentinel.reports.history import FailoverRecord, HistoryReport, JournalEntry
from trio_sentinel.reports.journal import RECHECKED, degraded_masters
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.runtime import journal as runtime_journal
from trio_sentinel.runtime import optional_services
from trio_sentinel.runtime.clients.admission import admit
from trio_sentinel.runtime.clock import TrioClock
from trio_sentinel.runtime.journal import Journal
from trio_sentinel.runtime.optional_services import OptionalServices
from trio_sentinel.wire import documents
from trio_sentinel.wire.notifications import notifications_of


async def test_the_journal_has_changes_by_clients_and_not_what_was_in_the_file(mock_clock: MockClock) -> None:
    parts = assembled()
    async with parts.service.run(parts.start):
        mock_clock.jump(1)
        client = Client(transport := RecordingTransport(), admit(parts.context, transport))
        client.do("SENTINEL", "MONITOR", "other", "127.0.0.1", "2", "1")
        await wait_all_tasks_blocked()
        told = await parts.journal.history()
        assert [entry.event for entry in told.entries] == ["sentinel-started", "+monitor"]
        assert [entry.master for entry in told.entries] == [None, "other"]
        assert told.entries[0].id < told.entries[1].id


async def test_a_reader_gets_each_entry_once_and_waits_for_the_next(mock_clock: MockClock) -> None:
    parts = assembled()
    async with parts.service.run(parts.start):
        await wait_all_tasks_blocked()
        (started,) = (await parts.journal.history()).entries
        assert await parts.journal.wait_entries(started.id - 1) == (started,)
        got = []

        async def follow() -> None:
            got.append(await parts.journal.wait_entries(started.id))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(follow)
            await wait_all_tasks_blocked()
            assert got == []
            client = Client(transport := RecordingTransport(), admit(parts.context, transport))
            client.do("SENTINEL", "RESET", "m")
        assert [entry.event for entry in got[0]] == ["+reset-master"]


async def test_a_client_reads_the_history_of_one_master(mock_clock: MockClock) -> None:
    parts = assembled()
    async with parts.service.run(parts.start):
        mock_clock.jump(1)
        client = Client(transport := RecordingTransport(), admit(parts.context, transport))
        client.do("HELLO", "3")  # an older protocol does not say that the origin of an order is a map
        client.do("SENTINEL", "MONITOR", "other", "127.0.0.1", "2", "1")
        client.do("SENTINEL", "REMOVE", "other")
        await wait_all_tasks_blocked()
        transport.take()

        async def ask(*words: str) -> Any:
            refused = client.do("SENTINEL", "HISTORY", *words)
            await wait_all_tasks_blocked()
            return parsed(refused + transport.take())

        report = documents.read(HistoryReport, await ask("other"))
        assert report == await parts.journal.history("other")
        assert [entry.event for entry in report.entries] == ["sentinel-started", "+monitor", "-monitor"]
        last = report.entries[-1]
        assert documents.read(HistoryReport, await ask("LIMIT", "1")).entries == (last,)
        assert documents.read(HistoryReport, await ask("other", "AFTER", str(last.id))).entries == ()
        assert str(await ask("nobody")) == "ERR No such master with that name"
        assert "SENTINEL HISTORY takes AFTER id and LIMIT count" in str(await ask("SINCE", "1"))


async def test_explain_has_the_last_failover_out_of_the_journal(mock_clock: MockClock) -> None:
    parts = assembled()
    async with parts.service.run(parts.start):
        mock_clock.jump(1)
        client = Client(transport := RecordingTransport(), admit(parts.context, transport))
        client.do("SENTINEL", "MONITOR", "mymaster", "127.0.0.1", "2", "1")
        await wait_all_tasks_blocked()
        transport.take()
        for event in failover():
            parts.journal.hear(event, notifications_of(event))
        (record,) = (await parts.journal.history("mymaster")).failovers
        told = documents.read(StatusReport, client.read("SENTINEL", "EXPLAIN", "mymaster"))
        assert told.masters[0].last_failover == record
        assert record.result == "switched"


# ---------------------------------------------------------------- with a store


@define
class FakeStore:
    """Keeps everything in memory, and fails when it is told to."""

    path: str = "/the/journal"
    kept: dict[int, JournalEntry] = Factory(dict)
    records: dict[int, FailoverRecord] = Factory(dict)
    error: str | None = None
    hangs: threading.Event | None = None
    closed: threading.Event = Factory(threading.Event)

    def open(self) -> OpenedJournal:
        running = tuple(record for record in self.records.values() if record.result == "running")
        return OpenedJournal(last_id=max(self.kept, default=0), running=running)

    def write(self, entries: Sequence[JournalEntry], records: Sequence[FailoverRecord]) -> None:
        if self.hangs is not None:
            self.hangs.wait(60)
        if self.error is not None:
            raise OSError(5, self.error)
        self.kept |= {entry.id: entry for entry in entries}
        self.records |= {record.id: record for record in records}

    def entries(self, master: str | None, after: int | None, limit: int) -> list[JournalEntry]:
        return list(self.kept.values())

    def failovers(self, master: str | None, limit: int) -> list[FailoverRecord]:
        return list(self.records.values())

    def data_losses(self, master: str | None, limit: int) -> list[JournalEntry]:
        return [entry for entry in self.kept.values() if entry.event == "data-loss"]

    def entries_named(self, events: Sequence[str]) -> list[JournalEntry]:
        return [entry for entry in self.kept.values() if entry.event in events]

    def close(self) -> None:
        self.closed.set()


def found_down(port: int) -> WentDown:
    at = Address("127.0.0.1", port)
    return WentDown(subject=subject(at=at), address=at, run_id=None, at_ms=0)


@define
class Recorder:
    """A journal with its store and its log."""

    store: FakeStore = Factory(FakeStore)
    lines: list[str] = Factory(list)
    restarts: bool = False
    services: OptionalServices = field(init=False)
    journal: Journal = field(init=False)

    def __attrs_post_init__(self) -> None:
        state = SentinelState(my_id=RunId("a" * 40))

        def log(level: object, line: str) -> None:
            self.lines.append(line)

        self.services = OptionalServices(log, lambda failed: None, restarts=self.restarts)
        self.journal = Journal(state, TrioClock(), log, lambda: self.store, self.services)

    def hear(self, port: int) -> None:
        event = found_down(port)
        self.journal.hear(event, notifications_of(event))

    async def wait_kept(self, count: int) -> None:
        while len(self.store.kept) < count:
            await trio.sleep(0.01)


@pytest.fixture
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Threads need real time, so the waits are short."""
    monkeypatch.setattr(runtime_journal, "JOIN_S", 0.01)
    monkeypatch.setattr(runtime_journal, "RETRY_S", 0.01)


@asynccontextmanager
async def running(recorder: Recorder) -> AsyncIterator[None]:
    async with trio.open_nursery() as nursery:
        await nursery.start(recorder.journal.serve)
        yield
        nursery.cancel_scope.cancel()


async def test_while_the_disk_fails_entries_wait_in_memory_and_are_written_later(quick: None) -> None:
    one = Recorder()
    one.store.error = "No space left on device"
    async with running(one):
        one.hear(1)
        while not one.lines:
            await trio.sleep(0.01)
        assert one.lines[0].startswith("The journal is kept in memory only: No space left on device. ")
        report = await one.journal.history()
        assert report.problem == "No space left on device"
        assert [entry.fields["port"] for entry in report.entries] == [1]
        one.store.error = None
        await one.wait_kept(2)
        assert one.lines[1:] == ["The journal is writable again: nothing was lost"]
        report = await one.journal.history()
        assert report.problem is None
        assert [entry.event for entry in report.entries] == ["+sdown", "journal-written-again"]


async def test_a_disk_that_does_not_answer_holds_up_nobody(quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime_journal, "READ_S", 0.05)
    one = Recorder()
    one.store.hangs = threading.Event()
    try:
        async with running(one):
            one.hear(1)
            await trio.sleep(0.05)
            one.hear(2)
            report = await one.journal.history()
            assert report.problem == "the disk is not responding"
            assert [entry.fields["port"] for entry in report.entries] == [1, 2]
            one.store.hangs.set()
            await one.wait_kept(2)
    finally:
        one.store.hangs.set()


async def test_a_file_that_is_written_beyond_the_end_is_closed_afterwards(
    quick: None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runtime_journal, "LAST_WRITE_S", 0.05)
    one = Recorder()
    one.store.hangs = threading.Event()
    async with running(one):
        one.hear(1)
        await trio.sleep(0.1)
    assert not one.store.closed.is_set()
    one.store.hangs.set()
    assert await trio.to_thread.run_sync(one.store.closed.wait, 60)


@pytest.mark.parametrize("still_fails", [False, True])
async def test_a_journal_that_awaits_its_restart_is_saved_at_a_stop(quick: None, monkeypatch, still_fails) -> None:
    monkeypatch.setattr(optional_services, "FIRST_DELAY_S", 3600)
    monkeypatch.setattr(runtime_journal, "LAST_WRITE_S", 60)
    one = Recorder(restarts=True)
    async with running(one):
        one.hear(1)
        await one.wait_kept(1)
        one.services.fail(runtime_journal.JOURNAL, ValueError("a bug"))
        while not one.lines:
            await trio.sleep(0.01)
        one.hear(2)
        if still_fails:
            monkeypatch.setattr(FakeStore, "write", lambda *_: 1 / 0)
    kept = [entry.event for entry in one.store.kept.values()]
    assert kept == (["+sdown"] if still_fails else ["+sdown", "+sdown", STOPPED])
    assert one.store.closed.is_set()
    assert ("ZeroDivisionError" in one.lines[-1]) == still_fails


async def test_what_is_lost_is_counted(quick: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime_journal, "RECENT", 10)
    one = Recorder()
    one.store.error = "broken"
    async with running(one):
        for port in range(1, 16):
            one.hear(port)
        assert (await one.journal.history()).lost == 5
        one.store.error = None
        while len(one.lines) < 2:
            await trio.sleep(0.01)
        assert one.lines[1] == "The journal is writable again: 5 entries were lost"


async def test_a_removed_journal_begins_again_with_what_is_in_memory(quick: None) -> None:
    one = Recorder()
    async with running(one):
        one.hear(1)
        await one.wait_kept(1)
        one.store.kept.clear()
        one.store.error = "gone"
        one.hear(2)
        while len(one.lines) < 2:
            await trio.sleep(0.01)
        one.store.error = None
        await one.wait_kept(4)
        events = [entry.event for entry in one.store.kept.values()]
        assert events == ["+sdown", "+sdown", "journal-removed", "journal-written-again"]


async def test_ids_grow_when_the_clock_was_set_back_between_two_starts(quick: None) -> None:
    one = Recorder()
    async with running(one):
        one.hear(1)
    *_, old = one.store.kept
    later = 10**15
    one.store.kept = {later: replace(one.store.kept[old], id=later)}
    after = Recorder(one.store)
    after.hear(2)
    async with running(after):
        await after.wait_kept(2)
        assert [entry.fields["port"] for entry in await after.journal.wait_entries(later)] == [2]


async def test_a_failover_that_was_running_at_the_end_has_a_result_after_the_restart(quick: None) -> None:
    at = datetime(2026, 12, 17, tzinfo=UTC)
    one = Recorder()
    one.store.records[7] = FailoverRecord(id=7, master="m", started_at=at, epoch=1, result="running")
    async with running(one):
        one.hear(1)
        await one.wait_kept(1)
        (record,) = (await one.journal.history()).failovers
        assert record.result == "unknown"


async def test_reports_that_nothing_was_lost_do_not_evict_a_loss() -> None:
    journal, about = Recorder().journal, subject()
    for loss in (Loss(verdict="lost", replid="cut"), *(Loss(verdict="none", replid=str(n)) for n in range(9))):
        event = DataLossAssessed(subject=about, loss=loss, at_ms=0)
        journal.hear(event, notifications_of(event))
    assert [one.replid for one in journal.data_losses(about.master)] == ["cut", *"45678"]


async def test_a_failover_that_ends_before_the_file_is_open_gets_the_time_of_the_stop(quick: None) -> None:
    one = Recorder()
    stopped_at = datetime.fromtimestamp(TrioClock().wall_ms() / 1000, UTC) - timedelta(seconds=23)
    one.store.kept[1] = JournalEntry(id=1, at=stopped_at, event=STOPPED)
    one.journal._note(STARTED, "sentinel started")
    for event in (DOWN, attempt(1), REINSTATED):
        one.journal.hear(event, notifications_of(event))
    async with running(one):
        await one.wait_kept(2)
    (record,) = one.store.records.values()
    assert record.offline_ms == pytest.approx(23_000, abs=2000)


@pytest.mark.parametrize(("last", "was_killed"), [(None, False), (STOPPED, False), (STARTED, True)])
async def test_the_last_entry_shows_whether_the_sentinel_was_killed(quick: None, last: str, was_killed: bool) -> None:
    one, remembered = Recorder(), []
    one.journal.on_remembered = remembered.append
    if last is not None:
        one.store.kept[1] = JournalEntry(id=1, at=datetime(2026, 12, 17, tzinfo=UTC), event=last)
    async with running(one):
        one.hear(1)
        while not remembered:
            await trio.sleep(0.01)
    assert remembered[0].was_killed is was_killed


async def remembered_after(*events) -> FormerMasters:
    """What the next process finds in a journal with these events."""
    first, remembered = Recorder(), []
    async with running(first):
        for event in events:
            first.journal.hear(event, notifications_of(event))
        await first.wait_kept(len(events))
    second = Recorder(first.store)
    second.journal.on_remembered = remembered.append
    async with running(second):
        second.hear(2)
        while not remembered:
            await trio.sleep(0.01)
    return remembered[0]


async def test_a_server_that_was_down_at_the_end_is_remembered(quick: None) -> None:
    down = found_down(1)
    back = CameBack(subject=down.subject, address=down.address, run_id=None)
    assert (await remembered_after(down)).degraded == {"mymaster"}
    assert (await remembered_after(down, back)).degraded == set()


async def test_the_loss_reports_of_an_earlier_process_are_remembered(quick: None) -> None:
    about = subject()
    event = DataLossAssessed(subject=about, loss=Loss(verdict="unknown", replid="old"), at_ms=0)
    assert (await remembered_after(event)).reported == {(about.master, (about.host, about.port), "old")}


@pytest.mark.parametrize(
    ("events", "is_degraded"),
    [
        (["+sdown", STARTED, STARTED], True),
        (["+sdown", STARTED, RECHECKED], False),
        (["+sdown", STARTED, "+sdown", RECHECKED], True),
        (["+sdown", STARTED, "+sdown", "-sdown"], False),
    ],
)
def test_a_mark_outlives_a_start_until_it_is_rechecked(events: list[str], is_degraded: bool) -> None:
    at = datetime(2026, 12, 17, tzinfo=UTC)
    entries = [JournalEntry(id=1, at=at, event=one, master="m" if "sdown" in one else None) for one in events]
    assert bool(degraded_masters(entries)) is is_degraded


async def test_the_recheck_is_recorded_only_after_a_start_with_a_server_down(quick: None) -> None:
    store = FakeStore()
    for kept in (1, 4):
        one = Recorder(store)
        async with running(one):
            one.hear(1)
            await one.wait_kept(kept)
    assert [entry.event for entry in store.kept.values()] == ["+sdown", STOPPED, "+sdown", RECHECKED, STOPPED]


async def test_a_loss_report_does_not_wait_for_a_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(runtime_journal, "JOIN_S", math.inf)
    async with running(recorder := Recorder()):
        recorder.hear(1)
        await wait_all_tasks_blocked()
        assert not recorder.store.kept
        event = DataLossAssessed(subject=subject(), loss=Loss(verdict="unknown", replid="old"), at_ms=0)
        recorder.journal.hear(event, notifications_of(event))
        with trio.fail_after(60):
            await recorder.wait_kept(2)
