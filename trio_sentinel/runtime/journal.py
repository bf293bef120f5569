"""The journal: a timestamped record of this sentinel's decisions.

1. `hear` only puts an entry into memory, so nothing here delays a decision.
2. One task writes the entries to the store, in batches, in a thread. While the store fails, the newest `RECENT`
   entries wait in memory; what is lost beyond that is counted and reported.
3. The first id after a start is the time in milliseconds. So ids grow, even when the file was deleted.
"""

from __future__ import annotations

import operator
import threading
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Final, Protocol

import trio
from msgspec.structs import replace
from trio_util import AsyncBool, AsyncValue

from trio_sentinel.interfaces import Clock, Log, OpenedJournal
from trio_sentinel.model.events import Event, MasterMonitored
from trio_sentinel.model.inputs import FormerMasters
from trio_sentinel.model.servers.data.power_failures import RECHECK_PERIODS
from trio_sentinel.model.state import SentinelState
from trio_sentinel.model.values import Address, Level
from trio_sentinel.reports.failovers import STOPPED, FailoverReader, interrupted
from trio_sentinel.reports.history import DataLoss, FailoverRecord, HistoryReport, JournalEntry
from trio_sentinel.reports.journal import DOWN_EVENTS, RECHECKED, degraded_masters, entry_of
from trio_sentinel.reports.losses import DATA_LOSS, best_losses, last_losses, loss_in
from trio_sentinel.runtime.optional_services import OptionalServices
from trio_sentinel.wire.notifications import Notifications

JOURNAL: Final = "journal"
"""The name of this optional service."""
RECENT: Final = 8192
"""How many entries are kept in memory, and as many records of failovers."""
MAX_LIMIT: Final = 1000
"""At most this many entries are in one answer."""
LOSSES_IN_STATUS: Final = 5
"""How many reports of data loss the status of one master has, and as many with the verdict ``none``."""
JOIN_S: Final = 1.0
"""How long entries wait, so that one write serves many. A loss report ends the wait."""
RETRY_S: Final = 10.0
READ_S: Final = 2.0
"""If the disk takes longer for an answer, the answer has only what is in memory."""
LAST_WRITE_S: Final = 1.0
"""How long the last write may take when the sentinel is stopped."""
OFF: Final = "it is disabled"
SILENT: Final = "the disk is not responding"
REMEDY: Final = "Failovers are not affected. To move or disable the journal, set [journal] in sentinel.toml"


class JournalStore(Protocol):
    """Where the journal is kept. Its methods are called in a thread, one at a time, and raise OSError; after that,
    `open` is called again."""

    @property
    def path(self) -> str:
        """Its name, for people."""

    def open(self) -> OpenedJournal:
        """Begin."""

    def write(self, entries: Sequence[JournalEntry], records: Sequence[FailoverRecord]) -> None:
        """Keep them; records with a known id replace the old ones."""

    def entries(self, master: str | None, after: int | None, limit: int) -> list[JournalEntry]:
        """The first entries with an id above `after`, or the last ones; oldest first."""

    def failovers(self, master: str | None, limit: int) -> list[FailoverRecord]:
        """The last ones, oldest first."""

    def data_losses(self, master: str | None, limit: int) -> list[JournalEntry]:
        """The last entries about data loss, oldest first."""

    def entries_named(self, events: Sequence[str]) -> list[JournalEntry]:
        """All entries of these events, oldest first."""

    def close(self) -> None:
        """End."""


class Journal:
    """What happened, newest last. Without a store only what happened since the start."""

    def __init__(
        self,
        state: SentinelState,
        clock: Clock,
        log: Log,
        make_store: Callable[[], JournalStore] | None,
        services: OptionalServices,
    ) -> None:
        self._services = services
        self._state = state
        self._clock = clock
        self._log = log
        self._make_store = make_store
        self._store: JournalStore | None = None
        self._is_open = False
        self.started_ms = 0
        """When the sentinel started, on the monotonic clock."""
        self._reader = FailoverReader()
        self._recent: deque[JournalEntry] = deque(maxlen=RECENT)
        self._records: dict[int, FailoverRecord] = {}
        self._changed: dict[int, FailoverRecord] = {}  # records that are not in the store yet
        self._latest: dict[str, FailoverRecord] = {}  # by the name of the master
        self._losses: dict[str, tuple[DataLoss, ...]] = {}  # likewise
        self._last = AsyncValue(clock.wall_ms())
        """The id of the newest entry."""
        self._saved = 0
        self._lost = 0
        self._was_open = False
        self._problem: str | None = OFF if make_store is None else None
        self._unsaved = AsyncBool()
        self._has_unsaved_loss = AsyncBool()
        self._one = trio.CapacityLimiter(1)
        self._lock = threading.Lock()
        self._saving = trio.Lock()
        self._tasks: trio.Nursery
        self.on_remembered: Callable[[FormerMasters], None] = lambda remembered: None
        """Called once, with the masters of before the start."""

    # ------------------------------------------------------------ recording

    def hear(self, event: Event, notifications: Notifications) -> None:
        if type(event) is MasterMonitored and event.at_ms == self.started_ms:
            return  # it was in the file, like every other master
        wall_ms, epoch = self._clock.wall_ms(), self._state.current_epoch
        entry = entry_of(event, notifications, number=self._last.value + 1, wall_ms=wall_ms, epoch=epoch)
        if entry is not None:
            self._add(entry)

    def _add(self, entry: JournalEntry) -> None:
        if len(self._recent) == RECENT and self._recent[0].id > self._saved and self._make_store is not None:
            self._lost += 1
        self._recent.append(entry)
        self._keep(self._reader.read(entry, self._state.my_id))
        self._keep_loss(entry)
        self._has_unsaved_loss.value |= entry.event == DATA_LOSS
        self._unsaved.value = True
        self._last.value = entry.id

    def _keep(self, records: Iterable[FailoverRecord]) -> None:
        for record in records:
            known = self._latest.pop(record.master, record)
            self._latest[record.master] = record if record.id >= known.id else known
            if len(self._latest) > RECENT:
                del self._latest[next(iter(self._latest))]
            for kept in (self._records, self._changed):
                kept[record.id] = record
                if len(kept) > RECENT:
                    del kept[next(iter(kept))]

    def _keep_loss(self, entry: JournalEntry) -> None:
        if (loss := loss_in(entry)) is not None:
            known = best_losses((*self._losses.pop(loss.master, ()), loss))
            self._losses[loss.master] = last_losses(known, LOSSES_IN_STATUS)
            if len(self._losses) > RECENT:
                del self._losses[next(iter(self._losses))]

    def _tell(self, event: str, text: str) -> None:
        """Say in the log and in the journal what happened to the journal."""
        self._log(Level.WARNING, text)
        self._note(event, text)

    def _note(self, event: str, text: str) -> None:
        at = datetime.fromtimestamp(self._clock.wall_ms() / 1000, UTC)
        self._add(JournalEntry(id=self._last.value + 1, at=at, event=event, epoch=self._state.current_epoch, text=text))

    # ------------------------------------------------------------ the store

    async def serve(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Write what is new and answer `ask`, until cancelled."""
        async with trio.open_nursery() as self._tasks:
            task_status.started()
            if self._make_store is None:
                await self._services.run(JOURNAL, trio.sleep_forever)
            try:
                await self._services.run(JOURNAL, self._write_all)
            except* trio.Cancelled:
                self._note(STOPPED, "sentinel stopped")
                raise
            finally:
                await self._save_and_close()

    async def _write_all(self) -> None:
        """One run of the optional service. Its end is not the sentinel's: an exception ends it too."""
        try:
            while True:
                await self._unsaved.wait_value(True)
                with trio.move_on_after(JOIN_S):
                    await self._has_unsaved_loss.wait_value(True)
                self._unsaved.value = self._has_unsaved_loss.value = False
                if not await self._save():
                    await trio.sleep(RETRY_S)
                    self._unsaved.value = True
        finally:
            self._unsaved.value = self._has_unsaved_loss.value = True  # a restart saves immediately

    async def _save_and_close(self) -> None:
        """The service may be awaiting its restart, so its exception may come again. That must not fail the stop."""
        with trio.move_on_after(LAST_WRITE_S, shield=True) as end:
            with self._services.last_attempt(JOURNAL):
                await self._save()
            if self._store is not None:
                self._is_open = False
                with self._services.last_attempt(JOURNAL):
                    await self._in_thread(self._store.close)
        if end.cancelled_caught and self._store is not None:
            # The disk is slow: the file is closed when the thread that still writes has ended.
            threading.Thread(target=self._alone, args=(self._store.close,), daemon=True).start()

    async def _in_thread[T](self, work: Callable[[], T]) -> T:
        """One call after the other. A disk that does not answer holds the thread, not its caller."""
        return await trio.to_thread.run_sync(self._alone, work, abandon_on_cancel=True, limiter=self._one)

    def _alone[T](self, work: Callable[[], T]) -> T:
        with self._lock:
            return work()

    async def _save(self) -> bool:
        """Bring the store up to date; False when that fails."""
        async with self._saving:
            try:
                try:
                    await self._write()
                except OSError:  # perhaps another file is there now
                    self._is_open = False
                    await self._write()
            except OSError as error:
                self._is_open = False
                reason = error.strerror or str(error)
                if self._problem is None:
                    self._log(Level.WARNING, f"The journal is kept in memory only: {reason}. {REMEDY}")
                self._problem = reason
                return False
            except Exception:
                self._is_open = False  # a transaction may be open
                raise
            if self._problem is not None:
                self._problem = None
                lost = f"{self._lost} entries were lost" if self._lost else "nothing was lost"
                self._tell("journal-written-again", f"The journal is writable again: {lost}")
            return True

    async def _write(self) -> None:
        if self._store is None:
            assert self._make_store is not None
            self._store = await self._in_thread(self._make_store)
        if not self._is_open:
            is_first = not self._was_open
            self._begin(await self._in_thread(self._store.open), self._store.path)
            self._is_open = True
            if is_first:
                await self._remember(self._store)
        entries = [entry for entry in self._recent if entry.id > self._saved]
        records = dict(self._changed)
        if entries or records:
            await self._in_thread(partial(self._store.write, entries, tuple(records.values())))
        if entries:
            self._saved = entries[-1].id
        self._changed = {key: record for key, record in self._changed.items() if records.get(key) is not record}

    async def _remember(self, store: JournalStore) -> None:
        """Tell who was a master before: such a server may come back as one. And recall the last stop and losses."""
        last = await self._in_thread(partial(store.entries, None, None, 1))
        was_killed = bool(last) and last[-1].event != STOPPED
        if last and not was_killed:
            self._reader.read(last[-1], self._state.my_id)
            self._keep([*map(self._reader.with_offline_time, self._records.values())])  # they may have ended by now
        for entry in await self._in_thread(partial(store.data_losses, None, MAX_LIMIT)):
            self._keep_loss(entry)
        records = await self._in_thread(partial(store.failovers, None, MAX_LIMIT))
        old = {(record.master, record.old_address) for record in records if record.old_address is not None}
        masters = tuple((name, address) for name, text in sorted(old) if (address := Address.read(text)))
        degraded = await self._in_thread(lambda: degraded_masters(store.entries_named(DOWN_EVENTS)))
        losses = (one for known in self._losses.values() for one in known)
        reported = frozenset((one.master, at, one.replid) for one in losses if (at := Address.read(one.server)))
        self.on_remembered(FormerMasters(masters, was_killed, degraded, is_new=not last, reported=reported))
        if degraded:
            self._tasks.start_soon(self._note_recheck, name="recheck")

    async def _note_recheck(self) -> None:
        """Record when each server that is still silent has been marked as down again."""
        down_after_ms = max((one.settings.down_after_ms for one in self._state.masters.values()), default=0)
        await trio.sleep(RECHECK_PERIODS * down_after_ms / 1000)
        self._note(RECHECKED, "the servers that were down before the start have been checked again")

    def _begin(self, found: OpenedJournal, path: str) -> None:
        before, self._saved = self._saved, found.last_id
        if not self._was_open:
            self._was_open = True
            if self._recent and found.last_id >= self._recent[0].id:  # the clock was set back since
                self._renumber(found.last_id)
            self._keep(map(interrupted, found.running))
            if found.is_new:
                self._log(
                    Level.NOTICE, f"The journal is in {path}: it records this sentinel's decisions for SENTINEL HISTORY"
                )
        if found.damage is not None:
            self._tell("journal-damaged", found.damage)
        elif found.last_id < before:
            self._tell("journal-removed", f"The journal {path} was removed. A new one was created")
        if found.last_id < before:
            self._changed = dict(self._records)  # the new file gets all that is in memory

    def _renumber(self, last_id: int) -> None:
        """Give higher ids to what happened before the store was open."""
        early = list(self._recent)
        self._recent.clear()
        self._records.clear()
        self._changed.clear()
        self._reader = FailoverReader()
        self._last.value = last_id
        for entry in early:
            self._add(replace(entry, id=self._last.value + 1))

    # ------------------------------------------------------------ reading

    @property
    def last_id(self) -> int:
        """Later entries have greater ids."""
        return int(self._last.value)

    def last_failover(self, master: str) -> FailoverRecord | None:
        """The last failover of a master since the start, or one that was interrupted by it."""
        return self._latest.get(master)

    def data_losses(self, master: str) -> tuple[DataLoss, ...]:
        """The last reports of data loss of a master, oldest first."""
        return self._losses.get(master, ())

    async def history(self, master: str | None = None, *, after: int | None = None, limit: int = 100) -> HistoryReport:
        """The last `limit` failovers and the last `limit` entries; with `after`, the first ones with a greater id."""
        return await self._read(lambda report: report, master, after, limit)

    def ask[T](
        self, encode: Callable[[HistoryReport], T], master: str | None, after: int | None, limit: int
    ) -> Callable[[Callable[[T], None]], None]:
        """The history for callers that cannot await: what this returns gets a callback for the answer."""

        def begin(then: Callable[[T], None]) -> None:
            async def answer() -> None:
                then(await self._read(encode, master, after, limit))

            self._tasks.start_soon(answer, name="history")

        return begin

    async def _read[T](
        self, encode: Callable[[HistoryReport], T], master: str | None, after: int | None, limit: int
    ) -> T:
        """The history as `encode` writes it. Both are done in the thread, because it may take long."""
        limit = min(limit, MAX_LIMIT)
        recent, records = tuple(self._recent), tuple(self._records.values())

        def compose(store: JournalStore | None, problem: str | None) -> T:
            entries = {entry.id: entry for entry in recent if master is None or entry.master in (master, None)}
            failovers = {record.id: record for record in records if master is None or record.master == master}
            about_loss = list(entries.values())
            if store is not None:
                about_loss += store.data_losses(master, limit)
                entries = {entry.id: entry for entry in store.entries(master, after, limit)} | entries
                failovers = {record.id: record for record in store.failovers(master, limit)} | failovers
            told = [entries[key] for key in sorted(entries) if after is None or key > after]
            return encode(
                HistoryReport(
                    failovers=tuple([failovers[key] for key in sorted(failovers)][-limit:]),
                    entries=tuple(told[-limit:] if after is None else told[:limit]),
                    problem=problem,
                    lost=self._lost,
                    data_losses=best_losses(filter(None, map(loss_in, about_loss)))[-limit:],
                )
            )

        problem = self._problem
        if problem is None:
            problem = SILENT
            with trio.move_on_after(READ_S):
                try:
                    if self._is_open or await self._save():
                        return await self._in_thread(partial(compose, self._store, None))
                except OSError:
                    self._is_open = False
                    self._unsaved.value = True
                except Exception as error:
                    self._services.fail(JOURNAL, error)
                    problem = f"reading it failed with {type(error).__name__}"
            problem = self._problem or problem
        await trio.lowlevel.checkpoint()
        return compose(None, problem)

    async def wait_entries(self, after: int | None = None) -> tuple[JournalEntry, ...]:
        """The first entries with an id above `after`, at least one; without `after`, the next that comes."""
        seen = self._last.value if after is None else min(after, self._last.value)
        while True:
            last = await self._last.wait_value(partial(operator.lt, seen))
            if self._recent and self._recent[0].id <= seen + 1:
                new = tuple([entry for entry in self._recent if entry.id > seen][:MAX_LIMIT])
            else:
                new = (await self.history(after=seen, limit=MAX_LIMIT)).entries
            if new:
                return new
            seen = last
