"""What three sentinels need when nothing happens, after everything was started at once in random order."""

from __future__ import annotations

import itertools
import random
import time

from tests.lab.harness.processes import Child
from tests.tools.bench.failovers import acquainted
from tests.tools.bench.harness import LOOPBACK, Side, connect_when_up, cpu_s, sandbox, wait_for

MASTERS = 3
REPLICAS = 2
SENTINELS = 3
LONGEST_GAP_S = 0.5
"""Between two starts."""
SETTLING_S = 5.0
"""Saves and connections that are still under way when everybody is known."""
IDLE_S = 30.0


def idle(side: Side, number: int) -> dict[str, float]:
    """The CPU of each sentinel. The order of the starts is the same for all sides."""
    rng = random.Random(number)
    with sandbox() as here:
        groups = [[here.ports.claim() for _ in range(1 + REPLICAS)] for _ in range(MASTERS)]
        lines = []
        for index, (master, *_) in enumerate(groups):
            lines.append(f"sentinel monitor m{index} {LOOPBACK} {master} 2")
            lines.append(f"sentinel down-after-milliseconds m{index} 5000")
        servers = {port: None if port == ports[0] else ports[0] for ports in groups for port in ports}
        sentinels: dict[int, Child | None] = {here.ports.claim(): None for _ in range(SENTINELS)}
        order = [*servers, *sentinels]
        rng.shuffle(order)
        for port in order:
            if port in servers:
                here.spawn_server(port, servers[port])
            else:
                sentinels[port] = here.spawn_sentinel(side.argv, port, lines)
            time.sleep(rng.uniform(0.0, LONGEST_GAP_S))
        began = time.monotonic()
        asks = [connect_when_up(port) for port in sentinels]

        def at_rest() -> bool:
            pairs = itertools.product(asks, range(MASTERS))
            return all(acquainted(ask, REPLICAS, SENTINELS - 1, f"m{index}") for ask, index in pairs)

        rest = wait_for(at_rest, "everybody is acquainted", 120.0, 0.1)
        for ask in asks:
            ask.close()
        time.sleep(SETTLING_S)
        children = [child for child in sentinels.values() if child is not None]
        before, at = [cpu_s(child.pid) for child in children], time.monotonic()
        time.sleep(IDLE_S)
        took_s = time.monotonic() - at
        used = [cpu_s(child.pid) - earlier for child, earlier in zip(children, before, strict=True)]
        figures = {f"CPU of sentinel {n}, % of a core": 100 * each / took_s for n, each in enumerate(used, 1)}
        return {"last start to everybody known, s": rest - began, **figures}
