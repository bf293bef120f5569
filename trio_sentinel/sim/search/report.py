"""The report of a run: what was broken, the figures, and the accepted writes that were lost."""

from __future__ import annotations

import hashlib
import traceback
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from heapq import merge
from itertools import pairwise
from pathlib import Path

from attrs import Factory, define

from trio_sentinel.deprecated import OldFields
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, RecordedEvent
from trio_sentinel.sim.meter.losses import Loss, LossClass
from trio_sentinel.sim.meter.promotions import FlawedPromotion
from trio_sentinel.sim.properties.broken import Broken, Judgements, judging
from trio_sentinel.sim.search.durability import overwritten
from trio_sentinel.sim.search.options import Options

PACKAGE = Path(__file__).parents[2]
NEEDS_OPERATOR = "needs an operator: "
"""How the reason begins when only an operator could make a run recover."""
NO_MASTER = "no server accepts writes, although all hosts are back"
OUTAGE_MS = 1000
"""Shorter gaps between two writes do not count as downtime."""
NOT_RECOVERED = "no recovery, because of a stock sentinel"
NO_FINAL_FAILOVER = "no final failover, because of a stock sentinel"


@define(eq=False, kw_only=True)
class Report(OldFields):
    """The result of one run. ``broken`` is None when every property held."""

    options: Options
    broken: str | None = None
    broken_at_ms: int | None = None
    """The virtual time of that finding."""
    cut_short: bool = False
    """Whether an error ended the run before the repair, so that later losses are missing."""
    event_hash: str = ""
    virtual_ms: int = 0
    cpu_s: float = 0.0
    """The CPU time, when it was measured."""
    events: int = 0
    steps: int = 0
    recovery_ms: int | None = None
    """How long after the repair all sentinels agreed on one master that every server follows."""
    final_failover_ms: int | None = None
    """How long the final failover took: from the death of every master until all sentinels report another one."""
    coverage: Counter[str] = Factory(Counter)
    acknowledged: int = 0
    lost: int = 0
    losses: list[Loss] = Factory(list)
    """The lost writes, grouped by the server that accepted them and by the cause."""
    flawed_promotions: list[FlawedPromotion] = Factory(list)
    foreign_commands: Counter[str] = Factory(Counter)
    """Commands of sentinels that changed a server outside the deployment."""
    split_brain_ms: int = 0
    """The longest time for which a replaced master was reachable and accepted writes, next to its successor."""
    judgements: Judgements = Factory(Judgements)
    """How often each property was judged, and how often its check abstained."""
    longest_gap_ms: int = 0
    """The longest time in which no write to one of the masters was acknowledged, even when it lasts to the end."""
    downtime_ms: int = 0
    """The sum of all such times of at least a second."""
    overwritten: list[Loss] = Factory(list)
    """Those of `losses` with confirmed writes."""
    false_failovers: int = 0
    failovers: int = 0
    event_log: list[RecordedEvent] = Factory(list)
    notes: list[tuple[int, str]] = Factory(list)
    moves: list[tuple[int, Address, Address | None]] = Factory(list)
    """At which time which server began to follow which master. None: it became a master."""
    faults: list[int] = Factory(list)
    """Numbers of the faults that happened."""

    @property
    def number(self) -> str | None:
        """Which property is broken: its number, or the kind of the error."""
        if self.broken is None:
            return None
        head = self.broken.partition(":")[0]
        return head.removeprefix("property ")

    @property
    def lost_by_class(self) -> Counter[LossClass]:
        """How many writes were lost in each class."""
        lost: Counter[LossClass] = Counter()
        for loss in self.losses:
            if loss.verdict is not None:
                lost[loss.verdict.kind] += loss.count
        return lost

    @property
    def exemption(self) -> str | None:
        """Why the run did not have to recover: it needed an operator, or there was a stock sentinel. None when it had
        to."""
        return next(iter(exemptions(self.coverage)), None)

    @property
    def line(self) -> str:
        """The result in one line."""
        verdict = self.broken or "ok"
        return (
            f"seed {self.options.seed}: {verdict} | {self.virtual_ms // 1000} s, {self.events} events, "
            f"{self.failovers} failovers ({self.false_failovers} false), "
            f"{self.lost} of {self.acknowledged} writes lost, longest downtime {self.longest_gap_ms} ms, "
            f"{self._end}, hash {self.event_hash}"
        )

    @property
    def _end(self) -> str:
        recovery = "no recovery" if self.recovery_ms is None else f"recovered after {self.recovery_ms} ms"
        failover = (
            "no final failover" if self.final_failover_ms is None else f"final failover in {self.final_failover_ms} ms"
        )
        return f"{recovery}, {failover}" + ("" if self.exemption is None else f" ({self.exemption})")


def exemptions(coverage: Counter[str]) -> dict[str, int]:
    """How many runs did not have to recover, for each reason."""
    return {
        name: n
        for name, n in sorted(coverage.items())
        if name.startswith(NEEDS_OPERATOR) or name in (NOT_RECOVERED, NO_FINAL_FAILOVER)
    }


_CONTINUES: ContextVar[bool] = ContextVar("continues", default=False)


@contextmanager
def past_findings() -> Iterator[None]:
    """Runs within the block continue after a broken property, so that all their data loss is measured."""
    token = _CONTINUES.set(True)
    try:
        yield
    finally:
        _CONTINUES.reset(token)


@contextmanager
def checking(report: Report, cluster: Cluster) -> Iterator[None]:
    """Count the checks within the block in `report`."""
    if _CONTINUES.get():
        report.judgements.on_broken = lambda error: _note_first(error, report, cluster)
    try:
        with judging(report.judgements):
            yield
    finally:
        report.judgements.on_broken = None  # reports are sent between processes


def found(error: BaseException, report: Report, cluster: Cluster) -> None:
    """Write the error that has ended a run into its report."""
    report.cut_short = not cluster.is_repaired
    _note_first(error, report, cluster)


def _note_first(error: BaseException, report: Report, cluster: Cluster) -> None:
    """Only the first finding counts, because it may have caused the later ones."""
    if report.broken is None:
        report.broken, report.broken_at_ms = in_words(error), cluster.world.now_ms - 1_000_000


def in_words(error: BaseException) -> str:
    """A finding in one line: the broken property, or the error and its place."""
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    if isinstance(error, Broken):
        return str(error)
    return f"{type(error).__name__}: {' '.join(str(error).split()) or 'no message'} ({_place(error)})"


def _place(error: BaseException) -> str:
    """The last line of this package in the traceback. It says more than the line of a library that raised the error."""
    frames = traceback.extract_tb(error.__traceback__)
    ours = [frame for frame in frames if Path(frame.filename).is_relative_to(PACKAGE)]
    if not ours:
        return f"{Path(frames[-1].filename).name}:{frames[-1].lineno}" if frames else "nowhere"
    return f"{Path(ours[-1].filename).relative_to(PACKAGE.parent).as_posix()}:{ours[-1].lineno}"


def fill(report: Report, cluster: Cluster) -> None:
    """Write the figures of a run into its report."""
    digest = hashlib.blake2b(cluster.checker.hash.digest(), digest_size=16)
    for address, server in cluster.servers.items():
        digest.update(f"{address} {server.master} {server.offset} {server.branch}\n".encode())
    report.event_hash = digest.hexdigest()
    report.virtual_ms = cluster.world.now_ms - 1_000_000
    report.events, report.steps = len(cluster.event_log), cluster.world.steps
    report.coverage, report.event_log = cluster.coverage, cluster.event_log
    report.notes, report.faults = cluster.notes, cluster.faults
    for address, server in cluster.servers.items():
        report.moves += ((at_ms, address, master) for at_ms, master in server.history)
    report.failovers, report.false_failovers = cluster.switches(), cluster.false_failovers
    for writer in cluster.writers.values():
        report.acknowledged += len(writer.writes)
        report.longest_gap_ms = max(report.longest_gap_ms, writer.gap_ms)
        times = (1_000_000, *merge((one.at_ms for one in writer.writes), writer.rested_at_ms), cluster.world.now_ms)
        report.downtime_ms += sum(end - begin for begin, end in pairwise(times) if end - begin >= OUTAGE_MS)
    if (meter := cluster.network.meter) is not None:
        report.losses, report.foreign_commands = meter.losses(), meter.foreign_commands
        report.split_brain_ms, report.flawed_promotions = meter.split_brain_ms, meter.flawed_promotions()
        report.overwritten = overwritten(report.losses, cluster.world.now_ms if report.recovery_ms is None else None)
    report.lost = sum(loss.count for loss in report.losses)
