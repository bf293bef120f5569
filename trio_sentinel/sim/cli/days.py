"""``--paired-days``: many days with their classes of findings and delays, or both timelines of one day."""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Iterable, Sequence
from functools import partial
from statistics import median
from typing import Final

from trio_sentinel.sim.cli.arguments import INTERRUPTED
from trio_sentinel.sim.cli.excuses import show_groups
from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.cli.seeds import FOUND, chosen_seeds, time_limit_s
from trio_sentinel.sim.cli.timelines import timeline
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Day, SetUp
from trio_sentinel.sim.days.side import Outcome
from trio_sentinel.sim.days.verdict import (
    LOSS_MS,
    MARGIN_MS,
    SPLIT_BRAIN,
    VARIANTS,
    Harm,
    Protection,
    Verdict,
    judge,
    judge_day,
    judge_seed,
    play_ours,
    play_stock,
)
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.terminal import counted

EXAMPLES: Final = 3
"""How many kinds of faults are shown for a class, and how many seeds for each."""
MARGIN: Final = f"more than {MARGIN_MS // 1000} s"


def _has_failed(verdict: Verdict) -> bool:
    return verdict.group is not None


def _text(verdict: Verdict) -> str:
    if verdict.is_finding:
        also = "" if verdict.broken is None else f"; {verdict.broken}"
        cause = SPLIT_BRAIN if verdict.has_split_brain else verdict.cause
        return f"only Redis Sentinel is writable again after {verdict.faults}: {cause}{also}"
    if Harm.LOSS in verdict.repeated and verdict.broken is None:
        return f"only Redis Sentinel keeps the writes of {_seconds(verdict.lost_ms)}"
    return verdict.broken or "no finding"


# ---------------------------------------------------------------- one day


def show_day(args: argparse.Namespace, screen: Screen) -> int:
    """Show both sides of one day in each set-up. Returns the exit status."""
    status = 0
    for set_up in dict.fromkeys(args.paired_days):
        day = day_of(args.seed, set_up, args.appendfsync)
        stock = play_stock(day, set_up)
        ours = play_ours(day, set_up, stock)
        screen.title(f"Day {args.seed}")
        screen.facts(list(_facts(day)))
        for title, outcome in (("Redis Sentinel", stock), (f"trio-sentinel, set-up {set_up}", ours)):
            screen.title(f"With {title}")
            for line in timeline(outcome.report, width=screen.width, last=args.last, details=args.details):
                screen.say(line, marks={r"\*\*\* .*": "yellow"})
            screen.note(f"No writes: {_outages(outcome)}")
        verdict = judge(set_up, ours, stock)
        if verdict.harms:
            verdict = judge_day(day, set_up)
        screen.title("Result")
        facts = [("without writes", f"{_seconds(verdict.ours_ms)}; with Redis Sentinel {_seconds(verdict.stock_ms)}")]
        facts.append(("lost writes", f"{len(ours.gone_at_ms):,}; with Redis Sentinel {len(stock.gone_at_ms):,}"))
        screen.facts(facts + ([("slower because", _class(verdict))] if verdict.is_slower else []))
        screen.verdict(not _has_failed(verdict), f"day {args.seed}: {_text(verdict)}")
        status = FOUND if _has_failed(verdict) else status
    return status


def _facts(day: Day) -> Iterable[tuple[str, str]]:
    options, hardware = day.options, day.hardware
    server = "Valkey" if options.valkey else "Redis"
    yield "servers", f"{1 + options.replicas} of {server}, persistence {options.persistence[0]}"
    yield "down-after-milliseconds", str(options.down_after_ms)
    yield "failover-timeout", str(options.failover_timeout_ms)
    yield "data", f"{hardware.data_bytes / 1e6:,.0f} MB, loaded in {_seconds(hardware.load_ms)}"
    yield "fsync", f"{hardware.fsync_ms} ms{', also for the sentinels' if day.shares_disk else ''}"
    if day.output_buffer_writes is not None:
        yield "replica output buffer", f"{day.output_buffer_writes} writes"
    if day.expiring_keys:
        yield "expiring keys", str(day.expiring_keys)
    if not day.has_volumes:
        yield "files", "lost at each restart"
    if day.follows_only_events:
        yield "client", "follows only +switch-master"
    for fault in day.faults:
        yield "fault", f"after {_seconds(fault.after_ms)}: {fault.text}"


def _outages(outcome: Outcome) -> str:
    spans = [
        f"from {_seconds(begin - 1_000_000)} to {_seconds(end - 1_000_000)}"
        for begin, end in outcome.outages(outcome.ended_at_ms)
    ]
    return (", ".join(spans) or "never") + ("" if outcome.is_writable else ", which is the end")


def _seconds(length_ms: float) -> str:
    return f"{length_ms / 1000:,.1f} s"


# ---------------------------------------------------------------- many days


def search_days(args: argparse.Namespace, screen: Screen) -> int:
    """Judge the days of many seeds in each set-up. Returns the exit status."""
    seeds, first, number = chosen_seeds(args)
    verdicts: dict[SetUp, list[Verdict]] = {set_up: [] for set_up in args.paired_days}
    screen.note(f"Simulating each day from seed {first} with Redis Sentinel and with trio-sentinel.")
    days = failed = status = 0
    try:
        judging = partial(judge_seed, tuple(verdicts), appendfsync=args.appendfsync)
        for found in in_parallel(judging, seeds, args.jobs, seconds=time_limit_s(args, number)):
            days, failed = days + 1, failed + any(map(_has_failed, found))
            for verdict in found:
                verdicts[verdict.set_up].append(verdict)
                if _has_failed(verdict):
                    screen.warn(f"seed {verdict.seed}, set-up {verdict.set_up}: {_text(verdict)}")
            screen.progress(days, number, counted(failed, "finding"))
    except KeyboardInterrupt:
        status = INTERRUPTED
        screen.warn(f"interrupted after {counted(days, 'day')}")
    if not days:
        screen.warn("no day has finished")
        return status
    for set_up, its in verdicts.items():
        screen.title(f"Set-up {set_up}")
        screen.facts(list(_totals(its)))
        screen.say("")
        screen.note(f"Days that are worse with each of {VARIANTS} sets of random numbers:")
        screen.facts(list(_harms(its)))
        _show_classes("Findings", [one for one in its if one.is_finding], screen)
        _show_classes("Other slower days", [one for one in its if one.is_slower and not one.is_finding], screen)
        show_groups(((one.group, one.seed) for one in its if one.group), screen)
    screen.say("")
    screen.note("To see both sides of a day:")
    setting = "" if args.appendfsync is None else f" --appendfsync {args.appendfsync}"
    screen.say(f"    trio-sentinel simulate --paired-days SETUP{setting} --seed SEED")
    screen.verdict(not failed, f"{f'a finding on {failed:,} of' if failed else 'no finding on'} {counted(days, 'day')}")
    return status or (FOUND if failed else 0)


def _share(verdicts: Sequence[Verdict], days: int) -> str:
    return f"{days:,} ({100 * days / len(verdicts):.1f} %)"


def _harms(verdicts: Sequence[Verdict]) -> Iterable[tuple[str, str]]:
    for harm in Harm:
        seeds = [str(one.seed) for one in verdicts if harm in one.repeated]
        yield harm.value, _share(verdicts, len(seeds)) + (f", such as {seeds[0]}" if seeds else "")


def _totals(verdicts: Sequence[Verdict]) -> Iterable[tuple[str, str]]:
    share = partial(_share, verdicts)
    judged = [one for one in verdicts if one.is_stock_writable]
    slower = [one for one in verdicts if one.is_slower]
    both = [one for one in judged if one.is_writable and max(one.ours_ms, one.stock_ms)]
    yield "days", f"{len(verdicts):,}"
    yield "judged: Redis Sentinel ends writable", share(len(judged))
    yield "of those, after an outage", share(sum(one.stock_ms > 0 for one in judged))
    yield "findings", f"{sum(one.is_finding for one in verdicts):,}"
    yield "protective waits to the end", f"{sum(not (one.is_writable or one.is_finding) for one in judged):,}"
    yield "only trio-sentinel ends writable", f"{sum(one.is_writable > one.is_stock_writable for one in verdicts):,}"
    yield "broken properties", f"{sum(one.broken is not None for one in verdicts):,}"
    yield f"{MARGIN} slower", share(len(slower))
    for protection in Protection:
        yield f"of those, protecting {protection.value}", share(sum(one.protection is protection for one in slower))
    yield "of those, protecting nothing", share(sum(one.protection is None for one in slower))
    yield f"{MARGIN} faster", share(sum(one.is_faster for one in verdicts))
    yield f"saved over {LOSS_MS // 1000} s of writes", share(sum(one.saved_ms > LOSS_MS for one in verdicts))
    yield f"lost over {LOSS_MS // 1000} s of writes", share(sum(one.lost_ms > LOSS_MS for one in verdicts))
    if both:
        ours_ms, stock_ms = median(one.ours_ms for one in both), median(one.stock_ms for one in both)
        yield "median outage if both recover", f"{_seconds(ours_ms)}; Redis Sentinel {_seconds(stock_ms)}"


def _class(verdict: Verdict) -> str:
    return verdict.cause + ("" if verdict.protection is None else f"; protects {verdict.protection.value}")


def _show_classes(title: str, verdicts: Sequence[Verdict], screen: Screen) -> None:
    if verdicts:
        screen.say("")
        screen.note(f"{title}, by what the sentinels waited for, and by the last faults:")
    for name, days in Counter(map(_class, verdicts)).most_common():
        its = [one for one in verdicts if _class(one) == name]
        excess_ms = median(one.ours_ms - one.stock_ms for one in its)
        _say(f"{name}: median {_seconds(excess_ms)} slower", f"  {days:>5,}  ", screen)
        for faults, times in Counter(one.faults for one in its).most_common(EXAMPLES):
            seeds = [str(one.seed) for one in its if one.faults == faults][:EXAMPLES]
            _say(f"{faults}: seed {', '.join(seeds)}", f"  {times:>12,}  ", screen)


def _say(text: str, first: str, screen: Screen) -> None:
    for line in screen.fitted(text, indent=len(first), first=first):
        screen.say(line)
