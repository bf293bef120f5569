"""``python -m tests.tools.bench.simulator``: how many virtual seconds the simulator runs in a second of CPU time.

It runs a healthy deployment of five sentinels and five servers with a client that writes. All properties are checked.
"""

from __future__ import annotations

import time

from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.runs import build
from trio_sentinel.sim.search.soaks import without_collector

WARM_UP_MS, MEASURED_MS = 60_000, 600_000


def main() -> None:
    """Measure with one PING a second for each server, as stock sends them, and with those of the daemon."""
    for pings_a_second in (0, PINGS_A_SECOND):
        pings = "PINGs as the daemon sends them" if pings_a_second else "one PING a second"
        healthy = Options(seed=1, sentinels=5, quorum=3, replicas=4, pings_a_second=pings_a_second)
        world = build(healthy).world
        world.run_for(WARM_UP_MS)
        with without_collector():
            began_s = time.process_time()
            world.run_for(MEASURED_MS)
            rate = MEASURED_MS / 1000 / (time.process_time() - began_s)
        print(f"{rate:.0f} virtual seconds per CPU second, {pings}")


if __name__ == "__main__":
    main()
