"""The report of a run: what was broken, the figures, and the accepted writes that were lost."""

from __future__ import annotations

import hashlib
import traceback
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path

from attrs import Factory, define, frozen

from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, RecordedEvent, Writer
from trio_sentinel.sim.old_fields import OldFields
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.options import Options

PACKAGE = Path(__file__).parents[2]
NEEDS_OPERATOR = "needs an operator: "
"""How the reason begins when only an operator could make a run recover."""
NOT_RECOVERED = "no recovery, because of a stock sentinel"
NO_FINAL_FAILOVER = "no final failover, because of a stock sentinel"


@frozen(kw_only=True)
class Loss(OldFields):
    """Acknowledged writes that one server accepted during one time as a master, and that the last master does not
    have."""

    name: str
    count: int
    first_ms: int
    last_ms: int
    others: int
    """How many writes another server accepted in the same time. Then sentinels reported more than one master."""
    accepted_by: Address | None
    """None where the client does not know."""
    missed_by: Address
    """The last master."""

    def text(self, short: Callable[[Address], str] = str) -> str:
        """One line, with `short` names of servers."""
        first, last = ((at_ms - 1_000_000) / 1000 for at_ms in (self.first_ms, self.last_ms))
        span = f"at {first:.3f} s" if self.count == 1 else f"between {first:.3f} and {last:.3f} s"
        others = f" ({self.others} more went elsewhere meanwhile)" if self.others else ""
        writes = "1 write" if self.count == 1 else f"{self.count} writes"
        by = "" if self.accepted_by is None else f", accepted by {short(self.accepted_by)}"
        end = f", not held by {short(self.missed_by)} at the end"
        if self.accepted_by == self.missed_by:
            end = ", which lost them itself"
        return f"lost: {writes} to {self.name} {span}{others}{by}{end}"


@define(eq=False, kw_only=True)
class Report(OldFields):
    """The result of one run. ``broken`` is None when every property held."""

    options: Options
    broken: str | None = None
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
    """The lost writes, grouped by the server that accepted them."""
    longest_gap_ms: int = 0
    """The longest time in which no write to one of the masters was acknowledged, even when it lasts to the end."""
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
            f"{self.lost} of {self.acknowledged} writes lost, {self.longest_gap_ms} ms at most without writes, "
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


def found(error: BaseException, report: Report, cluster: Cluster) -> None:
    """Write a finding into the report."""
    report.broken = in_words(error)
    cluster.note(report.broken)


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
    for name, writer in cluster.writers.items():
        report.acknowledged += len(writer.writes)
        report.longest_gap_ms = max(report.longest_gap_ms, writer.gap_ms)
        agreed = next(iter(cluster.sentinels.values())).master(name)
        holder = None if agreed is None else cluster.servers.get(agreed.address)
        if holder is not None:
            report.losses += _losses(writer, holder)
    report.lost = sum(loss.count for loss in report.losses)


def _losses(writer: Writer, holder: FakeServer) -> Iterator[Loss]:
    lost = [write for write in writer.writes if not holder.has(write)]
    for branch in dict.fromkeys(write.branch for write in lost):
        here = [write for write in lost if write.branch == branch]
        meanwhile = [write for write in writer.writes if here[0].at_ms <= write.at_ms <= here[-1].at_ms]
        yield Loss(
            name=writer.name,
            count=len(here),
            first_ms=here[0].at_ms,
            last_ms=here[-1].at_ms,
            others=len(meanwhile) - len(here),
            accepted_by=writer.accepted_by.get(branch),
            missed_by=holder.address,
        )
