"""Turn off each rule that Redis Sentinel lacks, and count the paired days on which it saves or costs writes or time."""

from __future__ import annotations

import argparse
from functools import partial

from tests.tools.audit.own_days import DAYS, own_gain
from tests.tools.audit.rules import RULES
from tests.tools.audit.trial import gains_of_seed
from trio_sentinel.sim.cli.arguments import span
from trio_sentinel.sim.search.pool import in_parallel

COLUMNS = ("rule", "decides", "saves writes", "costs writes", "saves time", "costs time", "saved on its own day")


def _row(name, days):
    found = [day[name] for day in days if name in day]
    counts = (sum(sign * gain[kind] > 0 for gain in found) for kind in (0, 1) for sign in (1, -1))
    own = zip(own_gain(name), ("of writes", "of downtime"), strict=True) if name in DAYS else ()
    return name, len(found), *counts, ", ".join(f"{ms / 1000:.0f} s {what}" for ms, what in own if ms) or "-"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=span, default="1..500", metavar="A..B")
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--rules", nargs="+", choices=RULES, default=[*RULES], metavar="RULE")
    args = parser.parse_args()
    first, last = args.seeds
    days = list(in_parallel(partial(gains_of_seed, args.rules), range(first, last + 1), args.jobs))
    for row in (COLUMNS, ["---"] * len(COLUMNS), *(_row(name, days) for name in args.rules)):
        print(f"| {' | '.join(map(str, row))} |")


if __name__ == "__main__":
    main()
