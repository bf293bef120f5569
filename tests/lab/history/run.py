"""Faults on real hosts, while clients on every host write and send WAIT. Prints what was lost, and for how long two
masters were writable, on each side: durable mode, the default mode, and stock sentinels.

Bad in durable mode: a confirmed write is lost, or two masters are writable. A master that wakes up partitioned may be
writable for four seconds. Behind the relay, clients send no WAIT: every acknowledged write counts as confirmed. A
stale read is bad too, and so is a job that is lost or repeated without a change of master. Bad in both modes: the
deployment does not recover after a round, or a switchover wrongly says that no acknowledged write was lost.
"""

from __future__ import annotations

import argparse
import os
import random
from collections import defaultdict
from concurrent.futures import ProcessPoolExecutor, as_completed
from pathlib import Path

from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.history.deployment import Task, check
from tests.lab.history.faults import KINDS
from tests.lab.history.outcome import Outcome, findings, table
from tests.lab.history.setups import SETUPS, Side


def add_options(parser: argparse.ArgumentParser) -> None:
    sides = [side.value for side in Side]
    parser.add_argument("--seed", type=int, help="of the faults (default: any)")
    parser.add_argument("--rounds", type=int, default=20, help="in each deployment (default %(default)s)")
    parser.add_argument("--sides", nargs="+", choices=sides, default=sides[:3], help="(default: the first three)")
    parser.add_argument("--setups", nargs="+", choices=SETUPS, metavar="NAME", help=f"of {', '.join(SETUPS)}")
    parser.add_argument("--faults", nargs="+", choices=KINDS, metavar="NAME", default=[], help=f"of {', '.join(KINDS)}")
    parser.add_argument("--jobs", type=int, default=4, help="deployments at a time (default %(default)s)")
    parser.add_argument("--recovery", type=float, default=90.0, help="seconds to recover (default %(default)s)")
    parser.add_argument("--patient", action="store_true", help="for busy machines: the four seconds do not count")
    parser.add_argument("--logs", type=Path, default=Path("build/history"), help="(default %(default)s)")


def run(options: argparse.Namespace) -> int:
    """1 for a bad verdict."""
    seed = random.SystemRandom().randrange(10_000) if options.seed is None else options.seed
    names = options.setups or [name for name in SETUPS if _is_installed(name)]
    how = (seed, options.rounds, tuple(options.faults), options.recovery, options.directory, options.logs.absolute())
    tasks = [Task(name, Side(side), *how) for side in options.sides for name in names]
    print(f"seed {seed}: {len(tasks)} deployments with {options.rounds} rounds each", flush=True)
    outcomes: dict[Side, list[Outcome]] = defaultdict(list)
    bad = False
    # A process has one network. Linux shares the CPU between sessions, so one deployment's start does not stall others.
    with ProcessPoolExecutor(options.jobs, initializer=os.setsid, max_tasks_per_child=1) as pool:
        running = {pool.submit(check, task): task for task in tasks}
        for done in as_completed(running):
            task = running[done]
            if error := done.exception():
                found = [(True, f"the check failed: {error.__cause__ or error}")]
            else:
                outcomes[task.side].append(done.result())
                found = [*findings(done.result(), task.side, timed=not options.patient)]
            print(task, *(f"  {'WRONG: ' * wrong}{text}" for wrong, text in found), sep="\n", flush=True)
            bad |= any(wrong for wrong, _ in found)
    if outcomes:
        print(table({side: outcomes[side] for side in Side if side in outcomes}))
    print(f"verdict: {'bad' if bad else 'good'}; timelines and logs are in {options.logs}")
    return int(bad)


def _is_installed(name: str) -> bool:
    missing = SETUPS[name].flavour is Flavour.REDIS70 and redis7_missing()
    if missing:
        print(f"left out: {name}, because {missing}")
    return not missing
