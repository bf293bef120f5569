"""``python -m tests.tools.hashes``: the hashes of many seeds, one per line.

A refactoring must not change them: save the output before it, and compare it with the output after each commit.
"""

from __future__ import annotations

import argparse
import os

from trio_sentinel.sim.search.full_runs import run_full
from trio_sentinel.sim.search.options import PROFILES, draw
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.sim.search.runs import run_options

FULL = "full"


def line_of(task: tuple[str, int]) -> str:
    kind, seed = task
    report = run_full(seed) if kind == FULL else run_options(draw(seed, kind))
    return f"{kind} {seed} {report.event_hash}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fast", type=int, default=200, help="seeds of each profile of the fast simulation")
    parser.add_argument("--full", type=int, default=50, help="seeds of the full simulation")
    parser.add_argument("--jobs", type=int, default=os.cpu_count())
    given = parser.parse_args()
    tasks = [(FULL, seed) for seed in range(1, given.full + 1)]
    tasks += [(profile, seed) for profile in PROFILES for seed in range(1, given.fast + 1)]
    print(*sorted(in_parallel(line_of, tasks, given.jobs)), sep="\n")


if __name__ == "__main__":
    main()
