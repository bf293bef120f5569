"""Run many seeds in several processes, and add up their reports."""

from __future__ import annotations

import gc
import itertools
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from importlib.util import find_spec
from typing import TypeAlias

from attrs import Factory, define, evolve, frozen

from trio_sentinel.arguments import checked
from trio_sentinel.deprecated import OldFields
from trio_sentinel.errors import StartupError
from trio_sentinel.model.conversion import Seed
from trio_sentinel.sim.search.loss_totals import LossTotals
from trio_sentinel.sim.search.options import Options, Profile, draw, with_appendfsync
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.sim.search.report import Report, past_findings
from trio_sentinel.sim.search.runs import Run, run_catching, run_options
from trio_sentinel.sim.search.shrinking import shrink
from trio_sentinel.terminal import counted

COVERAGE_GOALS: tuple[str, ...] = (
    "TILT",
    "two candidates in one epoch",
    "a candidate votes for another",
    "a forced leader and another leader in one epoch",
    "a switch in TILT",
    "abort in WaitingForVotes",
    "abort in SendingPromotion",
    "abort in WaitingForPromotion",
    "crash during a save",
    "crash after a save, before its completion is reported",
    "power failure during a save",
    "a power failure reverts a file",
    "a save that failed after its rename",
    "crash before AnswerOpinion",
    "crash before Promote",
    "crash after Promote",
    "crash after the event LeaderElected",
    "crash after the event PromotionSeen",
    "SIMULATE-FAILURE",
    "TILT during a failover",
    "RESET or REMOVE during a failover",
    "two failovers of one sentinel at once",
    "an election that no candidate can still win",
    "an attempt right after a start",
    "a failover times out",
    "a vote is refused because it cannot be saved",
    "a save fails during a failover",
    "a newer configuration reaches a leader that reconfigures replicas",
    "a peer is evicted from its address",
    "the chosen replica goes down",
    "the old master comes back during a failover",
    "death of a leader or candidate in WaitingForPromotion",
    "death of a leader or candidate in ReconfiguringReplicas",
    "a stock sentinel leads with votes of another epoch (Q1)",
    "a stock sentinel adopts an epoch without its address (Q5)",
)
"""States that a search of LONG_RUN seeds must reach: one that misses some of them tests too little."""
SURE_FULL_COVERAGE: tuple[str, ...] = (
    "TILT",
    "two candidates in one epoch",
    "abort in WaitingForVotes",
    "crash during a save",
    "a clean shutdown",
    "a subscriber receives a switch",
)
"""States that LONG_FULL_RUN seeds of the full simulation must reach, in addition to each attack. One seed in eighteen
or more reached them."""
LONG_RUN = 2000
LONG_FULL_RUN = 500
SHRUNK = 3
"""For how many findings a shorter run is searched, each of another kind."""
SHRINK_S = 20.0
"""How long each of these searches may take."""
PROGRESS_S = 10.0
COLLECT_EVERY = 20
"""After how many runs Python looks for garbage."""
_RUNS = itertools.count(1)


@define(eq=False)
class Totals(OldFields):
    """The aggregate of many reports."""

    runs: int = 0
    virtual_ms: int = 0
    cpu_s: float = 0.0
    real_s: float = 0.0
    """How long the search has taken so far."""
    events: int = 0
    failovers: int = 0
    false_failovers: int = 0
    acknowledged: int = 0
    lost: int = 0
    gaps: Counter[int] = Factory(Counter)
    """For each length in tenths of a second: how many runs had their longest time without writes of that length."""
    worst_gap: tuple[int, int] = (0, 0)
    """The longest time without writes of all runs, in ms, and the seed of that run."""
    findings: list[Report] = Factory(list)
    coverage: Counter[str] = Factory(Counter)
    losses: dict[str, LossTotals] = Factory(dict)
    """The measured data loss, by the profile of the runs."""
    judged: Counter[str] = Factory(Counter)
    """How often each property was judged."""
    abstained: Counter[tuple[str, str]] = Factory(Counter)
    """How often a check abstained, by property and reason."""
    excused: Counter[str] = Factory(Counter)
    """In how many runs a check abstained, by reason."""
    confirmed_loss_seeds: list[int] = Factory(list)
    """The runs in durable mode that lost confirmed writes, with or without an excuse."""

    def add(self, report: Report) -> None:
        """Add one report."""
        self.runs += 1
        self.virtual_ms += report.virtual_ms
        self.cpu_s += report.cpu_s
        self.events += report.events
        self.failovers += report.failovers
        self.false_failovers += report.false_failovers
        self.acknowledged += report.acknowledged
        self.lost += report.lost
        self.gaps[report.longest_gap_ms // 100] += 1
        self.worst_gap = max(self.worst_gap, (report.longest_gap_ms, report.options.seed))
        self.coverage += report.coverage
        self.losses.setdefault(report.options.profile, LossTotals()).add(report)
        for number, times in report.judgements.judged.items():
            self.judged[str(number)] += times
        for (number, why), times in report.judgements.abstained.items():
            self.abstained[str(number), why] += times
        self.excused.update(sorted({why for _, why in report.judgements.abstained}))
        if report.options.durable and report.overwritten:
            self.confirmed_loss_seeds.append(report.options.seed)
        if report.broken is not None:
            self.findings.append(report)

    @property
    def without_writes(self) -> str:
        """The longest time without an acknowledged write, in the median run and in the worst one."""
        ordered = sorted(self.gaps.items())
        passed = itertools.accumulate(runs for _, runs in ordered)
        middle = next((gap for (gap, _), past in zip(ordered, passed, strict=True) if 2 * past >= self.runs), 0)
        worst_ms, seed = self.worst_gap
        worst = worst_ms // 100  # cut to tenths, as the others are
        return f"median {middle / 10:.1f} s, worst {worst / 10:.1f} s (seed {seed})"

    @property
    def progress(self) -> str:
        """Some words about the search so far, short enough to fit next to a progress bar."""
        speed = self.virtual_ms / 1000 / max(self.real_s, 0.001)
        findings = counted(len(self.findings), "finding")
        return f"{speed:,.0f} virtual s per s, {findings}"

    def not_covered(self, wanted: Iterable[str] = COVERAGE_GOALS) -> list[str]:
        """Those of the `wanted` states that no run reached."""
        return [name for name in wanted if not self.coverage[name]]


@frozen
class Simulation:
    """The fast or the full simulation, with its coverage targets."""

    draw: Callable[[int], Options]
    run: Run
    wanted: tuple[str, ...]
    """The interesting states that its runs can reach."""
    sure: tuple[str, ...] = ()
    """Those that `long_run` seeds must reach. Otherwise something is wrong with the simulation itself."""
    long_run: int = LONG_RUN

    def demanded(self, runs: int) -> tuple[str, ...]:
        """The states that this many runs must have reached."""
        return self.sure if runs >= self.long_run else ()

    def with_profile(self, profile: Profile) -> Simulation:
        """The same simulation, in which every seed has this profile."""
        return evolve(self, draw=partial(self.draw, profile=profile), sure=())  # type: ignore[call-arg]

    def with_half_defaults(self) -> Simulation:
        """The same simulation, in which every even seed has the profile "defaults"."""
        halves = self.with_profile("defaults").draw, self.draw
        return evolve(self, draw=partial(_draw_in_turn, halves), long_run=2 * self.long_run)

    def with_appendfsync(self, appendfsync: str) -> Simulation:
        """The same simulation, in which the durable set-up has this setting."""
        return evolve(self, draw=partial(_draw_with_appendfsync, self.draw, appendfsync))


def _draw_in_turn(draws: Sequence[Callable[[int], Options]], seed: int) -> Options:
    return draws[seed % len(draws)](seed)


def _draw_with_appendfsync(draw: Callable[[int], Options], appendfsync: str, seed: int) -> Options:
    return with_appendfsync(draw(seed), appendfsync)


FAST_SIMULATION = Simulation(draw, run_options, COVERAGE_GOALS, COVERAGE_GOALS)


def full_simulation() -> Simulation:
    """The simulation of whole daemons. It imports Trio. Raises StartupError without the extra ``simulate``."""
    if find_spec("hiredis") is None:
        raise StartupError("the full simulation needs the hiredis package: pip install 'trio-sentinel[simulate]'")
    from trio_sentinel.sim.search import full_runs

    return Simulation(
        draw=full_runs.draw_full,
        run=full_runs.run_full_options,
        wanted=full_runs.COVERAGE_GOALS,
        sure=(*SURE_FULL_COVERAGE, *(name for name in full_runs.COVERAGE_GOALS if name.startswith("attacker "))),
        long_run=LONG_FULL_RUN,
    )


def run_quietly(simulation: Simulation, seed: int) -> Report:
    """Run one seed to its end, also after a broken property. The report comes without its events, because sending them
    between processes takes long."""
    began_s = time.process_time()
    with without_collector(), past_findings():
        report = run_catching(simulation.run, simulation.draw(seed))
    report.cpu_s = time.process_time() - began_s
    report.event_log, report.notes, report.moves = [], [], []
    return report


@contextmanager
def without_collector() -> Iterator[None]:
    """Turn Python's garbage collector off during a run, because it would take a tenth of the time and find hardly
    anything. It runs here instead, after every COLLECT_EVERY runs."""
    gc.disable()
    try:
        yield
    finally:
        gc.enable()
        if next(_RUNS) % COLLECT_EVERY == 0:
            gc.collect()


OnReport: TypeAlias = Callable[[Totals, Report], None]


@checked
def soak(
    seeds: Iterable[Seed],
    *,
    simulation: Simulation = FAST_SIMULATION,
    jobs: int = 1,
    seconds: float | None = None,
    on_report: OnReport | None = None,
    totals: Totals | None = None,
) -> Totals:
    """Run `seeds` in `jobs` processes for at most `seconds`, and total the finished runs.

    Args:
        on_report: called after each run; by default it prints findings and progress.
        totals: updated in place, so it survives an interrupt.
    """
    totals = Totals() if totals is None else totals
    show = _printer() if on_report is None else on_report
    began_s = time.monotonic()
    for report in in_parallel(partial(run_quietly, simulation), seeds, jobs, seconds=seconds):
        totals.add(report)
        totals.real_s = time.monotonic() - began_s
        show(totals, report)
    if on_report is None:
        _print_progress(totals)
    return totals


def _printer() -> OnReport:
    """Prints each finding immediately, and the progress now and then."""
    printed_s = 0.0

    def show(totals: Totals, report: Report) -> None:
        nonlocal printed_s
        if report.broken is not None:
            print(report.line, flush=True)
        if totals.real_s - printed_s >= PROGRESS_S:
            printed_s = totals.real_s
            _print_progress(totals)

    return show


def _print_progress(totals: Totals) -> None:
    print(f"{counted(totals.runs, 'seed')} in {totals.real_s:.0f} s: {totals.progress}", flush=True)


def shorten_findings(
    simulation: Simulation, findings: Iterable[Report], *, seconds: float | None = None
) -> Iterator[tuple[Report, Report]]:
    """Look for shorter runs in which the same properties break, for the first finding of each kind, SHRUNK of them at
    most. Yields both reports. Each search takes `seconds` at most (default: SHRINK_S)."""
    kinds: dict[str | None, Report] = {}
    for report in findings:
        kinds.setdefault(report.number, report)
    for report in itertools.islice(kinds.values(), SHRUNK):
        yield report, shrink(report, seconds=SHRINK_S if seconds is None else seconds, run=simulation.run)
