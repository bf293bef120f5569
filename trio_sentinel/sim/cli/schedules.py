"""``--save`` and ``--schedule``: write the faults of a run to a file, and play such a file."""

from __future__ import annotations

import argparse
import shlex
import textwrap
from pathlib import Path
from typing import Final

from attrs import evolve

from trio_sentinel.sim.cli.arguments import replayed, require_limits
from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.cli.seeds import FOUND
from trio_sentinel.sim.cli.timelines import timeline
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.playback import Played, failures, in_words, play
from trio_sentinel.sim.days.recording import record
from trio_sentinel.sim.days.saved import OPTIONS, SavedDay, as_text, parse
from trio_sentinel.sim.days.verdict import Harm, length_ms
from trio_sentinel.sim.search.options import draw, with_appendfsync
from trio_sentinel.sim.search.runs import run_catching, run_options
from trio_sentinel.terminal import counted
from trio_sentinel.wire.toml_files import Invalid

DEFAULT_VARIANTS: Final = (0, 4)


def save_schedule(args: argparse.Namespace, screen: Screen) -> int:
    """Save a paired day or the run of a profile, and play the file. Returns the exit status of that."""
    if Path(args.save).exists():
        raise ValueError(f"{args.save} exists already: remove it, or choose another name")
    saved, failure, left_out = _of_profile(args) if args.paired_days is None else _of_day(args)
    facts = [("original run", failure or "holds"), ("left out", ", ".join(left_out) or "nothing")]
    if not saved.day.faults:
        raise ValueError(f"this run has no fault that a schedule can express; left out: {facts[1][1]}")
    comments = (line for name, text in facts for line in textwrap.wrap(f"{name.capitalize()}: {text}.", 118))
    try:
        Path(args.save).write_text(as_text(saved, comments), encoding="utf-8")
    except OSError as error:
        raise ValueError(f"cannot write {args.save}: {error.strerror}") from None
    screen.title(f"Saved {counted(len(saved.day.faults), 'fault')} in {args.save}")
    screen.facts(facts)
    status = _play(args.save, args, screen)
    if failure and not status:
        screen.warn("the schedule does not reproduce the failure: try more --variants, or edit its times")
    return status


def _of_day(args: argparse.Namespace) -> tuple[SavedDay, str | None, list[str]]:
    set_up = args.paired_days[0]
    day = day_of(args.seed, set_up, args.appendfsync)
    saved = SavedDay(day=day, set_up=set_up, requires=("no worse than Redis Sentinel",))
    first = play(saved, 0)
    if Harm.NO_MASTER in first.harms:  # a finding need not repeat
        saved = evolve(saved, requires=("writable", *saved.requires))
    return saved, first.failure or in_words(first.harms), []


def _of_profile(args: argparse.Namespace) -> tuple[SavedDay, str | None, list[str]]:
    options = draw(args.seed, args.profile) if args.replay is None else replayed(args.replay)
    if args.appendfsync is not None:
        options = with_appendfsync(options, args.appendfsync)
    saved, left_out = record(options)
    return saved, run_catching(run_options, options).broken, left_out


def play_schedule(args: argparse.Namespace, screen: Screen) -> int:
    """Play each variant of a file. Returns the exit status."""
    return _play(args.schedule, args, screen)


def _load(path: str) -> SavedDay:
    try:
        saved = parse(Path(path).read_bytes())
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    except Invalid as error:
        raise ValueError(f"{path}: {error}") from None
    require_limits(saved.day.options, OPTIONS, f"{path}: options.")
    return saved


def _play(path: str, args: argparse.Namespace, screen: Screen) -> int:
    saved, (first, last) = _load(path), args.variants or DEFAULT_VARIANTS
    shows_events = first == last or args.details or args.last is not None
    screen.title(f"Schedule {path}")
    screen.facts([("set-up", saved.set_up), ("requires", ", ".join(("every safety property", *saved.requires)))])
    screen.say("")
    variants = []
    for variant in range(first, last + 1):
        variants.append(played := play(saved, variant))
        if shows_events:
            for line in timeline(played.outcome.report, width=screen.width, last=args.last, details=args.details):
                screen.say(line, marks={r"\*\*\* .*": "yellow"})
        screen.facts([(f"variant {variant}", _result(played))])
    if not shows_events:
        screen.say("")
        screen.note("To see the events of one variant:")
        screen.say(f"    trio-sentinel simulate --schedule {shlex.quote(path)} --variants N")
    failed, every = len(failures(variants)), counted(len(variants), "variant")
    screen.verdict(not failed, f"the schedule {f'fails in {failed} of' if failed else 'holds in'} {every}")
    return FOUND if failed else 0


def _result(played: Played) -> str:
    outcome = played.outcome
    downtime_s = length_ms(outcome.outages(outcome.ended_at_ms)) / 1000
    waiting = f"; {counted(outcome.faults_left, 'fault')} never hit" if outcome.faults_left else ""
    return f"{played.failure or in_words(played.harms) or 'holds'}; {downtime_s:.1f} s without writes{waiting}"
