"""Brings what the sentinel knows from its event loop to that of the HTTP server.

1. A request computes nothing on the loop that monitors. It asks for reports that are not older than it needs; the
   `Collector` makes the missing ones in slices, and requests that come meanwhile share them.
2. Each loop has a thread of its own. What goes from one to the other never changes.
3. Requests wait as long as reports come: with thousands of masters on a busy machine, all of them take a while. When
   the loop that monitors is held up, they raise `NoReport`.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterable, Mapping
from itertools import islice
from typing import Any, Final, Literal, TypeAlias

import trio
from attrs import define, field, frozen
from msgspec.structs import replace
from trio_util import AsyncBool, RepeatedEvent

from trio_sentinel.reports.figures import MasterFigures, ProcessFigures
from trio_sentinel.reports.status import MasterReport, OwnReport, StatusReport
from trio_sentinel.running import Running

SLICE_S: Final = 0.002
"""After this much CPU time, the other tasks on the loop that monitors have their turn."""
REST: Final = 4
"""The pause after a slice is this many times as long as the slice: reports take at most a fifth of that loop."""
PATIENCE_S: Final = 10.0
"""How long a request waits while no report comes."""
LONGEST_WAIT_S: Final = 120.0
"""How long it waits at all: the reports that come may be for others."""


class NoReport(Exception):
    """The loop that monitors has not answered in time."""


Kind: TypeAlias = Literal["report", "figures"]
"""What can be asked about a master: a `MasterReport` with all that is known, or `MasterFigures`, which cost a tenth."""
Key: TypeAlias = tuple[Kind, str]


@frozen(kw_only=True)
class Row:
    """What was found about one master, and when on the monotonic clock; None if it is not monitored."""

    value: Any
    at_s: float


@frozen(kw_only=True)
class Delivery:
    """What one slice of the collector made."""

    frame: StatusReport
    """The status without its masters."""
    process: ProcessFigures
    names: tuple[str, ...]
    """All masters."""
    rows: Mapping[Key, Row]
    at_s: float


@define(eq=False)
class Collector:
    """Makes reports on the loop that monitors."""

    sentinel: Running
    deliver: Callable[[Delivery], None]
    _wanted: dict[Key, None] = field(factory=dict, init=False)
    _asked: AsyncBool = field(factory=AsyncBool, init=False)

    def ask(self, kind: Kind, names: Iterable[str] | None) -> None:
        """Look at these masters soon; None: at all."""
        self._wanted.update(dict.fromkeys((kind, name) for name in (self.sentinel.masters if names is None else names)))
        self._asked.value = True

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            await self._asked.wait_value(True)
            began_s = time.thread_time()
            self.deliver(self._slice(began_s + SLICE_S))
            self._asked.value = bool(self._wanted)
            await trio.sleep(REST * (time.thread_time() - began_s))

    def _slice(self, until_s: float) -> Delivery:
        sentinel, at_s = self.sentinel, time.monotonic()
        look: dict[Kind, Callable[[str], object]] = {"report": sentinel.report, "figures": sentinel.figures}
        rows: dict[Key, Row] = {}
        while self._wanted:
            (kind, name), _ = self._wanted.popitem()
            rows[kind, name] = Row(value=look[kind](name), at_s=at_s)
            if time.thread_time() > until_s:
                break
        return Delivery(
            frame=StatusReport(
                sentinel=sentinel.own_report(),
                strangers=sentinel.strangers(),
                standing_orders=sentinel.standing_orders(),
            ),
            process=sentinel.process_figures(),
            names=tuple(sentinel.masters),
            rows=rows,
            at_s=at_s,
        )


@define(eq=False)
class Reports:
    """What the HTTP server knows. Lives on its loop."""

    ask: Callable[[Kind, Iterable[str] | None], None]
    """Reaches `Collector.ask`."""
    names: tuple[str, ...] = field(default=(), init=False)
    _process: ProcessFigures | None = field(default=None, init=False)
    _frame: StatusReport = field(default=StatusReport(sentinel=OwnReport(id="")), init=False)
    _heard_at_s: float = field(default=-math.inf, init=False)
    _rows: dict[Key, Row] = field(factory=dict, init=False)
    _changed_at_s: dict[str, float] = field(factory=dict, init=False)
    _news: RepeatedEvent = field(factory=RepeatedEvent, init=False)

    def receive(self, delivery: Delivery) -> None:
        """Called for each delivery of the collector."""
        if delivery.names != self.names:
            self.names = delivery.names
            kept = frozenset(delivery.names)
            self._rows = {key: row for key, row in self._rows.items() if key[1] in kept}
            self._changed_at_s = {name: at_s for name, at_s in self._changed_at_s.items() if name in kept}
        self._frame, self._process, self._heard_at_s = delivery.frame, delivery.process, delivery.at_s
        self._rows.update({key: row for key, row in delivery.rows.items() if row.value is not None})
        self._news.set()

    def forget(self, names: Iterable[str]) -> None:
        """Something happened to these masters: what was known is old."""
        self._changed_at_s.update(dict.fromkeys(names, time.monotonic()))

    async def status(self, max_age_s: float = 1.0) -> StatusReport:
        """All masters. Raises NoReport."""
        masters = tuple(await self.reports(max_age_s))
        return replace(self._frame, masters=masters)

    async def status_of(self, name: str) -> StatusReport | None:
        """The same with only one master; None if it is not monitored. Raises NoReport."""
        master = await self.master(name)
        if master is None:
            return None
        strangers = tuple(one for one in self._frame.strangers if one.master == name)
        orders = tuple(one for one in self._frame.standing_orders if one.master in (None, name))
        return replace(self._frame, masters=(master,), strangers=strangers, standing_orders=orders)

    async def reports(self, max_age_s: float) -> list[MasterReport]:
        """The reports on all masters, in the order of `names`. Raises NoReport."""
        return await self._all("report", max_age_s)

    async def figures(self, max_age_s: float = 1.0) -> list[MasterFigures]:
        """The figures of all masters, in the order of `names`. Raises NoReport."""
        return await self._all("figures", max_age_s)

    async def process(self, max_age_s: float = 1.0) -> ProcessFigures:
        """The figures that are not of one master. Raises NoReport."""
        since_s = time.monotonic() - max_age_s
        await self._until(lambda: self._heard_at_s >= since_s, "figures", ())
        assert self._process is not None
        return self._process

    async def master(self, name: str, max_age_s: float = 1.0) -> MasterReport | None:
        """One master; None if it is not monitored. Raises NoReport."""
        now_s = time.monotonic()
        key: Key = ("report", name)

        def is_known() -> bool:
            if name in self.names:
                return self._is_new(key, now_s, max_age_s)
            return self._heard_at_s >= self._oldest_s(name, now_s, max_age_s)

        await self._until(is_known, "report", (name,))
        row = self._rows.get(key)
        return None if row is None else row.value

    async def _all(self, kind: Kind, max_age_s: float) -> list[Any]:
        now_s = time.monotonic()
        old = self._old(kind, now_s, max_age_s) if self.names else None
        await self._until(lambda: self._heard_at_s >= now_s - max_age_s, kind, old)
        if old := self._old(kind, now_s, max_age_s):
            await self._until(lambda: not self._old(kind, now_s, max_age_s, at_most=1), kind, old)
        return [self._rows[kind, name].value for name in self.names]

    def _old(self, kind: Kind, now_s: float, max_age_s: float, at_most: int | None = None) -> list[str]:
        """Masters about which more must be asked. Most are new enough, and looked at no further."""
        rows, since_s, changed = self._rows, now_s - max_age_s, self._changed_at_s
        old = (
            name
            for name in self.names
            if (row := rows.get((kind, name))) is None
            or row.at_s < since_s
            or (name in changed and not self._is_new((kind, name), now_s, max_age_s))
        )
        return list(islice(old, at_most))

    def _is_new(self, key: Key, now_s: float, max_age_s: float) -> bool:
        row = self._rows.get(key)
        return row is not None and row.at_s >= self._oldest_s(key[1], now_s, max_age_s)

    def _oldest_s(self, name: str, now_s: float, max_age_s: float) -> float:
        """From when on a request of `now_s` can use what is known of a master: always what was found since."""
        return min(now_s, max(now_s - max_age_s, self._changed_at_s.get(name, -math.inf)))

    async def _until(self, found: Callable[[], bool], kind: Kind, names: Iterable[str] | None) -> None:
        if found():
            return
        self.ask(kind, names)
        with trio.move_on_after(LONGEST_WAIT_S):
            while await self._hears_news():
                if found():
                    return
        raise NoReport

    async def _hears_news(self) -> bool:
        with trio.move_on_after(PATIENCE_S):
            await self._news.wait()
            return True
        return False
