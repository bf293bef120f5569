"""``trio-sentinel simulate``: search many seeds for bugs, show one run, or simulate incidents in a deployment."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Sequence
from functools import partial

from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.sim.cli.arguments import (
    CANNOT,
    carried_out,
    count,
    jobs,
    positive,
    replayed,
    seconds,
    span,
    whole,
)
from trio_sentinel.sim.cli.days import search_days, show_day
from trio_sentinel.sim.cli.plans import DEFAULT_LATENCY_MS, DEFAULT_RUNS, try_deployment
from trio_sentinel.sim.cli.schedules import DEFAULT_VARIANTS, play_schedule, save_schedule
from trio_sentinel.sim.cli.screen import open_screen
from trio_sentinel.sim.cli.seeds import (
    DEFAULT_SECONDS,
    compare_seeds,
    search_as_json,
    search_seeds,
    show_both_runs,
    show_run,
)
from trio_sentinel.sim.days.day import SET_UPS
from trio_sentinel.sim.search.options import APPENDFSYNC, PROFILES
from trio_sentinel.sim.search.soaks import FAST_SIMULATION, full_simulation

NAME = "trio-sentinel simulate"


def main(argv: Sequence[str] | None = None) -> int:
    """Do what the arguments after ``simulate`` say and return the exit status.

    0: nothing was found; 1: a property is broken; 2: the arguments or the configuration cannot be used; 130:
    interrupted; 141: the output pipe is closed. Raises SystemExit for ``--help`` and for unknown arguments.
    """
    args = _parsed(sys.argv[1:] if argv is None else argv)
    return carried_out(partial(_run, args), name=NAME)


def _run(args: argparse.Namespace) -> int:
    try:
        with open_screen(plain=args.plain or args.json) as screen:
            if args.config is not None:
                return try_deployment(args, screen)
            if args.schedule is not None:
                return play_schedule(args, screen)
            if args.save is not None:
                return save_schedule(args, screen)
            if args.paired_days is not None:
                return (search_days if args.seed is None else show_day)(args, screen)
            simulation = full_simulation() if args.full else FAST_SIMULATION
            if args.profile is not None:
                simulation = simulation.with_profile(args.profile)
            if args.half_defaults:
                simulation = simulation.with_half_defaults()
            if args.appendfsync is not None:
                simulation = simulation.with_appendfsync(args.appendfsync)
            if args.against_stock:
                return (compare_seeds if args.seed is None else show_both_runs)(simulation, args, screen)
            if args.replay is not None:
                return show_run(simulation, replayed(args.replay), args, screen)
            if args.seed is not None:
                return show_run(simulation, simulation.draw(args.seed), args, screen)
            return search_as_json(simulation, args) if args.json else search_seeds(simulation, args, screen)
    except ConfigError as error:
        print(f"{NAME}: {args.config}: {error}", file=sys.stderr)
    except (StartupError, ValueError) as error:
        print(f"{NAME}: {error}", file=sys.stderr)
    return CANNOT


# ---------------------------------------------------------------- arguments

MODES = ("config", "seed", "replay", "schedule")
"""Arguments that choose something other than a search. One of them may be given."""
ONLY_WITH: dict[str, tuple[str, ...]] = {
    **dict.fromkeys(
        ("master", "replicas", "sentinels", "zones", "latency", "zone_latency", "min_replicas"), ("config",)
    ),
    **dict.fromkeys(("last", "details"), ("seed", "replay", "schedule")),
    "save": ("seed", "replay"),
    "variants": ("schedule",),
}
NOT_WITH: dict[str, tuple[str, ...]] = {
    **dict.fromkeys(("seconds", "runs", "seeds", "first"), ("seed", "replay", "schedule")),
    **dict.fromkeys(("no_shrink", "coverage", "json"), MODES),
    **dict.fromkeys(("profile", "half_defaults", "against_stock", "paired_days"), ("config", "replay", "schedule")),
    "full": ("config", "schedule"),
}


def _parsed(argv: Sequence[str]) -> argparse.Namespace:
    """The arguments. One that would have no effect is refused: a user who forgets --config does not want a search."""
    parser = make_parser()
    args = parser.parse_args(argv)
    given = {name for name, value in vars(args).items() if value is not None and value is not False}  # 0 is a value
    modes = [mode for mode in MODES if mode in given]
    if len(modes) > 1:
        parser.error(f"argument --{modes[1]}: not allowed with --{modes[0]}")
    for name, wanted in ONLY_WITH.items():
        if name in given and not set(modes) & set(wanted):
            parser.error(f"argument {_option(name)}: requires {' or '.join(map(_option, wanted))}")
    for name, unwanted in NOT_WITH.items():
        if name in given and set(modes) & set(unwanted):
            parser.error(f"argument {_option(name)}: not allowed with {_option(modes[0])}")
    for option in ("full", "coverage"):
        if {"against_stock", option} <= given:
            parser.error(f"argument --against-stock: not allowed with --{option}")
    for option in ("full", "coverage", "profile", "against_stock", "no_shrink"):
        if {"paired_days", option} <= given:
            parser.error(f"argument --paired-days: not allowed with {_option(option)}")
    for option in ("coverage", "against_stock", "paired_days"):
        if {"json", option} <= given:
            parser.error(f"argument --json: not allowed with {_option(option)}")
    for option in ("full", "against_stock", "last", "details"):
        if {"save", option} <= given:
            parser.error(f"argument --save: not allowed with {_option(option)}")
    for option in ("full", "profile", "against_stock", "paired_days", "save"):
        if {"half_defaults", option} <= given:
            parser.error(f"argument --half-defaults: not allowed with {_option(option)}")
    if "save" in given and len(set(args.paired_days or ())) > 1:
        parser.error("argument --save: give --paired-days only one set-up")
    of_init = ("init", "relay", "available", "defaults")
    for option, profiles in (("full", ("serve", *of_init)), ("against_stock", of_init)):
        if args.profile in profiles and option in given:
            parser.error(f"argument {_option(option)}: not allowed with --profile {args.profile}")
    if "appendfsync" in given and args.profile not in ("init", "relay") and "durable" not in (args.paired_days or ()):
        parser.error("argument --appendfsync: requires --profile init, --profile relay or --paired-days durable")
    if {"runs", "seeds"} <= given:
        parser.error("argument --runs: not allowed with --seeds")
    if args.zones is not None and not args.zones.isdecimal():
        for option in ("replicas", "sentinels"):
            if option in given:
                parser.error(
                    f"argument --{option}: not allowed with --zones {args.zones}, which already lists the {option}"
                )
    return args


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"


def make_parser() -> argparse.ArgumentParser:
    """The options of ``simulate``."""
    parser = argparse.ArgumentParser(
        prog=NAME,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        description=f"""\
Simulate sentinels and Redis or Valkey servers while hosts, disks and
networks fail. Nothing real is started or changed, and hours pass in seconds.

  {NAME}                 search for bugs in trio-sentinel
  {NAME} --seed 47       show one simulated run
  {NAME} --config sentinel.conf --zones ms,rs,rs
      measure downtime and data loss in your own deployment""",
        epilog="Exit status: 0 no bug found, 1 bug found, 2 invalid arguments or file,\n130 interrupted.",
    )
    parser.add_argument(
        "--jobs", type=jobs, default=os.cpu_count() or 1, metavar="N", help="processes to use (default: one per CPU)"
    )
    parser.add_argument("--plain", action="store_true", help="disable colours and the progress bar")
    parser.add_argument(
        "--full",
        action="store_true",
        help="simulate whole daemons, with connections and files: slower, but closer to reality; needs the extra "
        "trio-sentinel[simulate]",
    )
    _add_search(parser.add_argument_group("search for bugs (without --seed, --replay, --schedule and --config)"))
    _add_run(parser.add_argument_group("show one run"))
    _add_deployment(parser.add_argument_group("simulate your own deployment"))
    return parser


def _add_search(group: argparse._ArgumentGroup) -> None:
    add = group.add_argument
    add(
        "--seconds",
        type=seconds,
        metavar="S",
        help=f"stop after S seconds (default: {DEFAULT_SECONDS:.0f}, or when all runs are done); with --jobs 1, the "
        "current run finishes first; also with --config",
    )
    add(
        "--runs",
        type=positive,
        metavar="N",
        help=f"simulate N random deployments; with --config: simulate each incident N times (default: {DEFAULT_RUNS})",
    )
    add("--seeds", type=span, metavar="A..B", help="use the seeds A to B instead of random ones; also with --config")
    add("--first", type=whole, metavar="SEED", help=argparse.SUPPRESS)  # an old way to say --seeds A..B
    add(
        "--profile",
        choices=PROFILES,
        help="faults of all kinds, server faults in quick succession, the same under serve, either in durable mode, "
        "host faults in the durable set-up, those behind the relay with host_after and without the wait for the fence, "
        "host faults in the available set-up, or the durable set-up exactly as init writes it (default: each seed "
        "picks mixed, servers or init); also with --seed",
    )
    add("--half-defaults", action="store_true", help="give every even seed the profile defaults; also with --seed")
    add(
        "--appendfsync",
        choices=tuple(APPENDFSYNC),
        help="the servers' setting in the profiles init and relay, and on durable paired days (default: always); "
        "also with --seed",
    )
    add(
        "--against-stock",
        action="store_true",
        help="run each seed with trio-sentinel and with Redis Sentinel, and compare the data loss; also with --seed",
    )
    add(
        "--paired-days",
        nargs="+",
        choices=SET_UPS,
        metavar="SETUP",
        help="run days with slow disks, full servers and hosts that stay dead, with Redis Sentinel and with "
        "trio-sentinel, and compare downtime and data loss; SETUP is default, serve, available or durable; "
        "also with --seed",
    )
    add("--json", action="store_true", help="print the failed seeds and the number of excused runs as JSON")
    add("--no-shrink", action="store_true", help="do not shrink a failing run to a shorter one")
    add(
        "--coverage",
        action="store_true",
        help="show how often each interesting state was reached and each property was checked; exit status 1 when a "
        "long search missed a state",
    )


def _add_run(group: argparse._ArgumentGroup) -> None:
    add = group.add_argument
    add("--seed", type=whole, metavar="SEED", help="show the run for this seed")
    add("--replay", metavar="OPTIONS", help="replay the run with these options, as printed for a bug")
    add("--save", metavar="FILE", help="with --seed or --replay: write the faults to a new schedule file, and play it")
    add("--schedule", metavar="FILE", help="play this schedule of faults with several sets of random numbers")
    add(
        "--variants",
        type=span,
        metavar="A..B",
        help="the sets of random numbers for --schedule (default: {}..{}); a single one shows its events".format(
            *DEFAULT_VARIANTS
        ),
    )
    add("--last", type=count, metavar="N", help="show the last N events only")
    add("--details", action="store_true", help="show every event with all its fields")


def _add_deployment(group: argparse._ArgumentGroup) -> None:
    add = group.add_argument
    add(
        "--config",
        metavar="FILE",
        help="your sentinel.conf; quorum, timeouts and the number of replicas and sentinels are read from it",
    )
    add("--master", metavar="NAME", help="the master to simulate (default: the first in the file)")
    add("--replicas", type=count, metavar="N", help="number of replicas (default: as in the file, or 2)")
    add("--sentinels", type=positive, metavar="N", help="number of sentinels (default: as in the file, or 3)")
    add(
        "--zones",
        metavar="N|LIST",
        help="number of zones (default: 1), or a list of what runs in each zone: m is the master, r a replica, "
        "s a sentinel. ms,rs,rs is three zones with a server and a sentinel each",
    )
    low, high = DEFAULT_LATENCY_MS
    add("--latency", type=span, metavar="A..B", help=f"one-way network latency in ms (default: {low}..{high})")
    add("--zone-latency", type=count, metavar="MS", help="additional latency between zones in ms (default: 0)")
    add("--min-replicas", type=count, metavar="N", help="min-replicas-to-write in redis.conf (default: 0)")
