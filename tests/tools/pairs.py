"""``python -m tests.tools.pairs``: one simulated run for each pair of faults, in which these two happen all the time.

A run of `trio-sentinel simulate` has some twenty kinds of faults, so two particular ones seldom meet within the same
second. The exit status is 1 when a property was broken.
"""

from __future__ import annotations

import argparse
import itertools
import os
import random
import sys
from collections.abc import Iterator

import attrs

from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.options import FAILOVER_MAKERS, NAME_FAULTS, Options, draw_without_serve
from trio_sentinel.sim.search.pool import in_parallel
from trio_sentinel.sim.search.runs import run_options
from trio_sentinel.sim.search.soaks import without_collector

TOO_SLOW = "zone cut off"
"""It takes minutes."""


def options_of(seed: int, pair: tuple[str, str]) -> Options:
    """Three of our sentinels and one master, with the times of `seed`. A third fault leads to failovers."""
    rng, drawn = random.Random(f"pair {seed}"), draw_without_serve(seed)
    weights = {rng.choice(sorted(FAILOVER_MAKERS)): 3} | dict.fromkeys(pair, 5)
    return attrs.evolve(
        drawn,
        weights=tuple(weights.items()),
        masters=1,
        replicas=rng.choice((2, 2, 3)),
        sentinels=3,
        members=(),
        quorum=rng.choice((1, 2, 2, 2)),
        clock_ppm=drawn.clock_ppm[:3],
        named=any(name in NAME_FAULTS for name in pair),
        pause_ms=rng.choice((300, 700)),
        faults_ms=20_000,
        stable_ms=2000,
        write_ms=250,
        pings_a_second=0,
    )


def all_options(first_seed: int) -> Iterator[Options]:
    """A run for each pair, with seeds from `first_seed` on."""
    pairs = itertools.combinations((name for name in FAULT_ACTIONS if name != TOO_SLOW), 2)
    return (options_of(seed, pair) for seed, pair in enumerate(pairs, first_seed))


def finding(options: Options) -> str | None:
    """What is broken in a run, and the command that shows it."""
    with without_collector():
        broken = run_options(options).broken
    return None if broken is None else f"{broken}\n    trio-sentinel simulate --replay '{options.text}'"


def main() -> int:
    """Do what the command line says; returns the exit status."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.pairs", description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="of the first pair (0)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    words = parser.parse_args()
    runs, found = list(all_options(words.seed)), 0
    for text in filter(None, in_parallel(finding, runs, words.jobs)):
        found += 1
        print(text, flush=True)
    print(f"{found} of {len(runs):,} runs broke a property")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
