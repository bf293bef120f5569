"""Fetches reports from the monitoring loop for the HTTP server, which has a thread and a loop of its own.

Requests share one cache. What is missing there, or too old, is computed on the monitoring loop in short slices with
pauses between them. Only immutable values cross from one thread to the other.
"""

from __future__ import annotations

import math
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Any, Final

import trio
from attrs import define, field, frozen
from msgspec.structs import replace

from trio_sentinel.model.observe.support import Support
from trio_sentinel.reports.figures import MasterFigures, ProcessFigures
from trio_sentinel.reports.history import HistoryReport
from trio_sentinel.reports.status import MasterReport, StatusReport
from trio_sentinel.running import Running

type Source[T] = Callable[[str], T | None]
"""Computes a value for a master, on the monitoring loop. Returns None if the master is not monitored."""

MAX_AGE_S: Final = 1.0
BATCH: Final = 32
"""How many masters one call to the monitoring loop covers. Requests take turns with their batches."""
SUPPORT_AGE_S: Final = 0.1
"""No event marks the loss of the majority, so that is cached only briefly."""
SLICE_S: Final = 0.002
"""After this much CPU time, the other tasks of the monitoring loop run."""
REST: Final = 4
"""The pause after a slice is this many times as long as the slice: reports take at most a fifth of that loop."""
PATIENCE_S: Final = 10.0
"""How long a request waits for one batch, or for the history."""
HISTORY_CALLS: Final = 4
"""At most this many requests read the history at the same time."""
OVERVIEW: Final = ""
"""Takes the place of a master's name in the cache key of the `Overview`."""


class NoReport(Exception):
    """The monitoring loop has not answered in time."""


@frozen
class Overview:
    """Everything that is not about a single master."""

    status: StatusReport
    """Without its masters."""
    process: ProcessFigures
    names: Collection[str]


@define(eq=False)
class Reports:
    """What the HTTP server knows. Lives on its loop. The async methods raise `NoReport`."""

    _sentinel: Running
    _token: trio.lowlevel.TrioToken
    """That of the monitoring loop."""
    _cache: dict[Source[Any], dict[str, tuple[float, Any]]] = field(factory=dict, init=False)
    """By source and master: when the value was computed, and the value."""
    _changed_at_s: dict[str, float] = field(factory=dict, init=False)
    _names: Collection[str] = field(default=(), init=False)
    _fetching: trio.StrictFIFOLock = field(factory=trio.StrictFIFOLock, init=False)
    _history_calls: trio.CapacityLimiter = field(factory=lambda: trio.CapacityLimiter(HISTORY_CALLS), init=False)

    def invalidate(self, names: Iterable[str]) -> None:
        """Something happened to these masters: later requests need new values."""
        self._changed_at_s.update(dict.fromkeys((OVERVIEW, *names), time.monotonic()))

    async def overview(self) -> Overview:
        """Also drops the cached values of masters that were removed."""
        overview = (await self._get(self._overview, (OVERVIEW,)))[OVERVIEW]
        if overview.names is not self._names:
            self._names = overview.names
            tables: list[dict[str, Any]] = [self._changed_at_s, *self._cache.values()]
            for table in tables:
                for name in table.keys() - {OVERVIEW, *overview.names}:
                    del table[name]
        return overview

    async def status(self) -> StatusReport:
        """The status with all masters."""
        masters = tuple(await self.masters())
        return replace((await self.overview()).status, masters=masters)

    async def status_of(self, name: str) -> StatusReport | None:
        """The status with only one master; None if it is not monitored."""
        master, status = await self.master(name), (await self.overview()).status
        if master is None:
            return None
        strangers = tuple(one for one in status.strangers if one.master == name)
        orders = tuple(one for one in status.standing_orders if one.master in (None, name))
        return replace(status, masters=(master,), strangers=strangers, standing_orders=orders)

    async def master(self, name: str) -> MasterReport | None:
        """The report on one master; None if it is not monitored."""
        if name not in (await self.overview()).names:
            return None
        return (await self._get(self._sentinel.report, (name,))).get(name)

    async def support(self, name: str) -> Support | None:
        """How many sentinels name the same master as this one; None if it is not monitored."""
        if name not in (await self.overview()).names:
            return None
        support = (await self._get(self._sentinel.support, (name,), SUPPORT_AGE_S)).get(name)
        _, report = self._cache.get(self._sentinel.report, {}).get(name, (0, None))
        if support is not None and report is not None and report.config_epoch < support.config_epoch:
            self.invalidate((name,))  # the majority is for a new master, and the journal has not said so yet
        return support

    async def masters(self, max_age_s: float = MAX_AGE_S) -> list[MasterReport]:
        """The reports on all masters."""
        return list((await self._get(self._sentinel.report, (await self.overview()).names, max_age_s)).values())

    async def figures(self) -> dict[str, MasterFigures]:
        """The figures of all masters, by name. They cost a tenth of the reports."""
        return await self._get(self._sentinel.figures, (await self.overview()).names)

    async def history(self, master: str | None, after: int | None, limit: int) -> HistoryReport:
        """A page of the journal. It is not cached."""
        with trio.move_on_after(PATIENCE_S):
            async with self._history_calls:
                return await self._call(partial(self._sentinel.journal.history, master, after=after, limit=limit))
        raise NoReport

    async def _get[T](self, source: Source[T], names: Collection[str], max_age_s: float = MAX_AGE_S) -> dict[str, T]:
        """The values of those masters that are still monitored. A value computed after the request is never stale."""
        now_s, cached, changed_at_s = time.monotonic(), self._cache.setdefault(source, {}), self._changed_at_s

        def stale(candidates: Iterable[str]) -> list[str]:
            return [
                name
                for name in candidates
                if name not in cached
                or cached[name][0] < min(now_s, max(now_s - max_age_s, changed_at_s.get(name, -math.inf)))
            ]

        while missing := stale(names):
            for start in range(0, len(missing), BATCH):
                with trio.move_on_after(PATIENCE_S) as waiting:
                    async with self._fetching:
                        if batch := stale(missing[start : start + BATCH]):  # other requests may have fetched them
                            cached.update(await self._call(partial(_compute, source, batch)))
                if waiting.cancelled_caught:
                    raise NoReport
        return {name: value for name in names if (value := cached[name][1]) is not None}

    async def _call[T](self, function: Callable[[], Awaitable[T]]) -> T:
        """Await `function` on the monitoring loop. `trio.from_thread.run` blocks, so a worker thread calls it."""

        def call() -> T:
            try:
                return trio.from_thread.run(function, trio_token=self._token)
            except trio.RunFinishedError, trio.Cancelled:  # the other loop has ended
                raise NoReport from None

        return await trio.to_thread.run_sync(call, abandon_on_cancel=True)

    def _overview(self, _: str) -> Overview:
        it = self._sentinel
        status = StatusReport(sentinel=it.own_report(), strangers=it.strangers(), standing_orders=it.standing_orders())
        return Overview(status, it.process_figures(), dict.fromkeys(it.masters))


async def _compute[T](source: Source[T], names: Sequence[str]) -> dict[str, tuple[float, T | None]]:
    """Cache entries for these masters. Runs on the monitoring loop, and pauses after each slice."""
    values, began_s = {}, time.thread_time()
    for name in names:
        values[name] = time.monotonic(), source(name)
        if (took_s := time.thread_time() - began_s) > SLICE_S or name == names[-1]:
            await trio.sleep(REST * took_s)
            began_s = time.thread_time()
    return values
