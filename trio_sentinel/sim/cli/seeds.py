"""Runs of random deployments: many to search for bugs, or one with all its events."""

from __future__ import annotations

import argparse
import itertools
import random
import shlex
from collections.abc import Iterable, Sequence
from functools import partial

from trio_sentinel.sim.cli.arguments import INTERRUPTED, ctrl_c_from_trio
from trio_sentinel.sim.cli.excuses import as_json, show_excuses, show_groups
from trio_sentinel.sim.cli.losses import show_comparison, show_losses
from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.cli.timelines import timeline
from trio_sentinel.sim.search.against_stock import Comparison, pair, run_pair
from trio_sentinel.sim.search.options import DURABLE_PROFILES, Options
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.sim.search.report import Report, exemptions, past_findings
from trio_sentinel.sim.search.runs import run_catching
from trio_sentinel.sim.search.shrinking import shortened
from trio_sentinel.sim.search.soaks import Simulation, Totals, shorten_findings, soak
from trio_sentinel.sim.search.triage import group_of
from trio_sentinel.terminal import counted

FOUND = 1
"""The exit status when a property was broken."""
DEFAULT_SECONDS = 30.0


# ---------------------------------------------------------------- one run


def show_run(simulation: Simulation, options: Options, args: argparse.Namespace, screen: Screen) -> int:
    """Show the events of one run and its result. Returns the exit status."""
    with past_findings():
        report = run_catching(simulation.run, options)
    screen.title(f"Seed {options.seed}: a random deployment with random faults")
    screen.note("Each column is one process. Rows marked *** are injected faults and other external changes.")
    screen.say("")
    for line in timeline(report, width=screen.width, last=args.last, details=args.details):
        screen.say(line, marks={r"\*\*\* .*": "yellow"})
    screen.title("Result")
    screen.facts(list(_results(report)))
    screen.verdict(report.broken is None, f"seed {options.seed}: {report.broken or 'every property held'}")
    return FOUND if report.broken is not None else 0


def show_both_runs(simulation: Simulation, args: argparse.Namespace, screen: Screen) -> int:
    """Show the two runs that ``--against-stock`` compares for one seed. Findings do not change the exit status."""
    for options in pair(simulation.draw(args.seed)):
        show_run(simulation, options, args, screen)
    return 0


def _results(report: Report) -> Iterable[tuple[str, str]]:
    healthy = f", {report.false_failovers} of a healthy master" if report.false_failovers else ""
    yield "virtual time", f"{report.virtual_ms / 1000:.1f} s, {counted(report.events, 'event')}"
    yield "failovers", f"{report.failovers}{healthy}"
    yield "writes", f"{report.acknowledged:,} acknowledged, {report.lost:,} lost"
    for kind, writes in report.lost_by_class.items():
        yield "lost", f"{writes:,}, {kind.value}"
    if report.split_brain_ms:
        yield "longest reachable split brain", f"{report.split_brain_ms / 1000:.1f} s"
    yield "longest downtime", f"{report.longest_gap_ms / 1000:.1f} s"
    if report.recovery_ms is not None:
        yield "recovery after the last fault", f"{report.recovery_ms / 1000:.1f} s"
    if report.final_failover_ms is not None:
        yield "final failover", f"{report.final_failover_ms / 1000:.1f} s"
    if report.exemption is not None:
        yield "not recovered", report.exemption
    yield "event hash", report.event_hash


# ---------------------------------------------------------------- many seeds


def search_seeds(simulation: Simulation, args: argparse.Namespace, screen: Screen) -> int:
    """Run seeds until all are done or the time is over, and show what was found. Returns the exit status."""
    seeds, first, number = chosen_seeds(args)
    limit_s = time_limit_s(args, number)
    lasting = "" if limit_s is None else f" for {limit_s:.0f} s"
    screen.note(
        f"Simulating random deployments with random faults{lasting}, in {counted(args.jobs, 'process')}, from seed "
        f"{first}. Each deployment must recover once the faults end."
    )

    def show(totals: Totals, report: Report) -> None:
        if report.broken is not None:
            screen.warn(f"seed {report.options.seed}: {report.broken}")
            screen.say(f"    {_seed_command(args)} --seed {report.options.seed}")
        screen.progress(totals.runs, number, totals.progress)

    totals, interrupted = Totals(), False
    try:
        with ctrl_c_from_trio():
            soak(seeds, simulation=simulation, jobs=args.jobs, seconds=limit_s, on_report=show, totals=totals)
            if totals.findings and not args.no_shrink:
                _show_shorter_runs(simulation, totals, args, screen)
    except KeyboardInterrupt:
        interrupted = True
        screen.warn(f"interrupted after {counted(totals.runs, 'run')}")
    missed = _show_coverage(simulation, totals, screen) if args.coverage else []
    if args.coverage:
        _show_judgements(totals, screen)
    if totals.runs:
        if args.profile is not None or args.coverage:
            show_losses(totals.losses, screen)
            show_excuses(totals, screen)
        show_totals(totals, screen, missed)
    elif not interrupted:
        screen.warn("time limit reached before any run finished: increase --seconds")
    if interrupted:
        return INTERRUPTED
    return FOUND if totals.findings or missed else 0


def search_as_json(simulation: Simulation, args: argparse.Namespace) -> int:
    """Like `search_seeds`, but print only the result, also after an interrupt."""
    seeds, _, number = chosen_seeds(args)
    totals, limit_s = Totals(), time_limit_s(args, number)
    try:
        soak(seeds, simulation=simulation, jobs=args.jobs, seconds=limit_s, on_report=lambda *_: None, totals=totals)
    finally:
        print(as_json(totals))
    return FOUND if totals.findings else 0


def compare_seeds(simulation: Simulation, args: argparse.Namespace, screen: Screen) -> int:
    """Run each seed with our sentinels and with stock ones, and compare the data loss. Returns the exit status, which
    is that of a search with our sentinels."""
    seeds, first, number = chosen_seeds(args)
    screen.note(f"Simulating each seed from {first} twice: with trio-sentinel, and with Redis Sentinel.")
    comparison, status = Comparison(), 0
    try:
        for ours, stock in in_parallel(
            partial(run_pair, simulation), seeds, args.jobs, seconds=time_limit_s(args, number)
        ):
            comparison.add(ours, stock)
            if ours.broken is not None:
                status = FOUND
                screen.warn(f"seed {ours.options.seed}: {ours.broken}")
            screen.progress(
                comparison.runs, number, f"{counted(len(comparison.worse), 'seed')} worse than Redis Sentinel"
            )
    except KeyboardInterrupt:
        status = INTERRUPTED
        screen.warn(f"interrupted after {counted(comparison.runs, 'seed')}")
    show_comparison(comparison, screen)
    screen.note("To see both runs of a seed:")
    screen.say(f"    {_seed_command(args)} --against-stock --seed SEED")
    return status


def time_limit_s(args: argparse.Namespace, number: int | None) -> float | None:
    """How long a search of `number` seeds may take."""
    return DEFAULT_SECONDS if args.seconds is None and number is None else args.seconds


def chosen_seeds(args: argparse.Namespace) -> tuple[Iterable[int], int, int | None]:
    """The seeds, the first of them, and how many there are; None for endless ones."""
    if args.seeds is not None:
        first, last = args.seeds
        return range(first, last + 1), first, last + 1 - first
    first = random.SystemRandom().randrange(10**9) if args.first is None else args.first
    if args.runs is not None:
        return range(first, first + args.runs), first, args.runs
    return itertools.count(first), first, None


def _command(args: argparse.Namespace) -> str:
    return "trio-sentinel simulate" + (" --full" if args.full else "")


def _seed_command(args: argparse.Namespace) -> str:
    chosen = {"profile": args.profile, "appendfsync": args.appendfsync}
    command = _command(args) + (" --half-defaults" if args.half_defaults else "")
    return command + "".join(f" --{name} {value}" for name, value in chosen.items() if value is not None)


def _show_shorter_runs(simulation: Simulation, totals: Totals, args: argparse.Namespace, screen: Screen) -> None:
    screen.title("Shorter runs that reproduce the bug")
    for report, shorter in shorten_findings(simulation, totals.findings):
        screen.say(f"seed {report.options.seed}: {shorter.broken} ({shortened(report, shorter)})")
        screen.say(f"    {_command(args)} --replay {shlex.quote(shorter.options.text)}")


def _show_coverage(simulation: Simulation, totals: Totals, screen: Screen) -> list[str]:
    """Show how often each state was reached. Returns those that this many runs should have reached and did not."""
    screen.title("State coverage")
    for name, times in sorted(totals.coverage.items()):
        screen.say(f"{times:>10,}  {name}")
    for name in totals.not_covered(simulation.wanted):
        screen.say(f"{'never':>10}  {name}")
    return totals.not_covered(simulation.demanded(totals.runs))


def _show_judgements(totals: Totals, screen: Screen) -> None:
    """Show how often each property was judged, and how often and why its check abstained."""
    screen.title("How often each property was checked")
    screen.say(f"  {'property':<14}{'checked':>12}{'skipped':>12}")
    numbers = {*totals.judged, *(number for number, _ in totals.abstained)}
    for number in sorted(numbers, key=lambda number: number.zfill(3)):
        reasons = [(why, times) for (one, why), times in totals.abstained.most_common() if one == number]
        screen.say(f"  {number:<14}{totals.judged[number]:>12,}{sum(times for _, times in reasons):>12,}")
        for why, times in reasons:
            screen.say(f"  {times:>38,}  {why}")


def _durable_runs(totals: Totals) -> Iterable[tuple[str, str]]:
    if runs := sum(its.runs for profile, its in totals.losses.items() if profile in DURABLE_PROFILES):
        yield "in durable mode", f"{len(totals.confirmed_loss_seeds):,} of {counted(runs, 'run')} lost confirmed writes"


def show_totals(totals: Totals, screen: Screen, missed: Sequence[str] = ()) -> None:
    """Show the sum of all runs, and whether every property held. `missed` are states that had to be reached."""
    faults = sum(times for name, times in totals.coverage.items() if name.startswith("fault "))
    cpu = f" ({totals.virtual_ms / 1000 / totals.cpu_s:,.0f} virtual s per CPU s)" if totals.cpu_s else ""
    healthy = f", {totals.false_failovers:,} of a master that was still running" if totals.false_failovers else ""
    screen.title("Result")
    screen.facts(
        [
            ("runs", f"{totals.runs:,} in {totals.real_s:.0f} s"),
            ("virtual time", f"{totals.virtual_ms / 1000:,.0f} s{cpu}"),
            ("faults", f"{faults:,}"),
            ("failovers", f"{totals.failovers:,}{healthy}"),
            ("writes", f"{totals.acknowledged:,} acknowledged, {totals.lost:,} lost"),
            *_durable_runs(totals),
            ("longest downtime", totals.without_writes),
        ]
    )
    screen.say("")
    screen.note(
        "These runs have a fault every few seconds, so the figures do not predict production. A run fails if it "
        "violates a property: a guarantee such as one leader per election, or recovery once the faults end. Outside "
        "durable mode, replication is asynchronous, so lost writes violate none. Nor does replacing a running master "
        "that faults hid from the sentinels. --coverage shows every loss and every excused check."
    )
    not_recovered = exemptions(totals.coverage)
    if not_recovered:
        screen.say("")
        screen.note("Runs that did not recover automatically. Recovery is not guaranteed in these cases:")
        for reason, runs in not_recovered.items():
            screen.say(f"  {runs:>6,}  {reason}")
    every = counted(totals.runs, "run")
    if totals.findings:
        show_groups(((group_of(one), one.options.seed) for one in totals.findings), screen)
        screen.say("")
        screen.note(f"Failed seeds: {' '.join(map(str, sorted(one.options.seed for one in totals.findings)))}")
        screen.verdict(False, f"a property was violated in {len(totals.findings):,} of {every}")
    elif missed:
        screen.verdict(False, f"required states not reached in {every}: {', '.join(missed)}")
    elif not_recovered:
        screen.verdict(True, f"every property held in {every}; {sum(not_recovered.values()):,} did not recover (above)")
    else:
        screen.verdict(True, f"every property held in {every}")
