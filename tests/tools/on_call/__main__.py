"""``python -m tests.tools.on_call``: a simulated operator follows the next step of any sentinel, at any time.

The exit status is 1 if that caused a split brain or a loss that the step did not announce, or if it reached no master
although two hosts could have worked.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
from collections import Counter

from tests.tools.on_call.shift import Shift, of_seed
from trio_sentinel.sim.search.pool import in_parallel


def summary(shifts: list[Shift]) -> list[str]:
    possible = [one for one in shifts if one.was_possible]
    took_s = sorted(one.took_ms / 1000 for one in possible if one.took_ms)
    rescued = [one for one in shifts if one.followed["ELSE_RESCUE"] or one.followed["RESCUE"]]
    lines = [
        f"{len(shifts)} runs, {sum(bool(one.findings) for one in shifts)} with a finding",
        f"a master was possible in {len(possible)}, and reached in {sum(one.took_ms is not None for one in possible)}",
        f"{len(rescued)} had a rescue, which lost confirmed writes in {sum(bool(one.announced) for one in shifts)}",
    ]
    if took_s:
        lines.append(
            f"{len(took_s)} outages outlasted the faults: median {statistics.median(took_s)} s, most {took_s[-1]} s"
        )
    steps = Counter(name for one in shifts for name in one.followed)
    return [*lines, "runs with each step: " + ", ".join(f"{name} {count}" for name, count in steps.most_common())]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.on_call", description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="the first one (0)")
    parser.add_argument("--runs", type=int, default=100, help="(100)")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    words = parser.parse_args()
    shifts = []
    for shift in in_parallel(of_seed, range(words.seed, words.seed + words.runs), words.jobs):
        shifts.append(shift)
        for finding in shift.findings:
            print(f"seed {shift.seed}: {finding}", flush=True)
    print(*summary(shifts), sep="\n")
    return int(any(one.findings for one in shifts))


if __name__ == "__main__":
    sys.exit(main())
