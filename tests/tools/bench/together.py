"""``python -m tests.tools.bench.together [--masters 1,10,100]``: the CPU of sentinels at rest, all programs at the same
time.

So they can be compared on a machine that other programs use, too. Three sentinels of each program watch masters with a
replica each, or with `--replicas`, and no client is there.
"""

from __future__ import annotations

import argparse
import statistics
import time
from contextlib import ExitStack

from tests.tools.bench.fleet import farm, three_sentinels
from tests.tools.bench.harness import compile_all, cpu_s, sandbox, sides

SETTLE_S = 20.0
"""The first save, and the first INFO of everybody."""
PERIOD_S = 10.0
"""In this time every server is asked for INFO once."""


def main() -> None:
    """Print a table: medians, in percent of a core."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--masters", default="1,10,100")
    parser.add_argument("--replicas", type=int, default=1, help="of each master")
    parser.add_argument("--periods", type=int, default=6, help=f"of {PERIOD_S:.0f} s")
    parser.add_argument("--side", action="append", default=[], help="one more: 'name=command with {conf}'")
    parser.add_argument("--without", nargs="+", default=[], help="leave these sides out")
    words = parser.parse_args()
    competitors = sides(words.side, words.without)
    compile_all()
    with ExitStack() as running:
        found: dict[tuple[int, str], list[float]] = {}
        pids: dict[tuple[int, str], list[int]] = {}
        for masters in map(int, words.masters.split(",")):
            for side in competitors:
                here = running.enter_context(sandbox())
                fakes = running.enter_context(farm(here, masters, words.replicas))
                children = three_sentinels(here, side, masters, fakes.port)
                found[masters, side.name] = []
                pids[masters, side.name] = [child.pid for child in children.values()]
        time.sleep(SETTLE_S)
        for _ in range(words.periods):
            before, began = {one: sum(map(cpu_s, them)) for one, them in pids.items()}, time.monotonic()
            time.sleep(PERIOD_S)
            took_s = time.monotonic() - began
            for one, them in pids.items():
                found[one].append(100 * (sum(map(cpu_s, them)) - before[one]) / took_s / len(them))
    names = [side.name for side in competitors]
    print("| masters | " + " | ".join(names) + " |\n" + "|---" * (1 + len(names)) + "|")
    for masters in dict.fromkeys(masters for masters, _ in found):
        print(
            f"| {masters:,} | " + " | ".join(f"{statistics.median(found[masters, name]):.2f}" for name in names) + " |"
        )


if __name__ == "__main__":
    main()
