"""Everything that is measured, in the order of the table."""

from __future__ import annotations

import os
from collections.abc import Callable

from attrs import frozen

from tests.tools.bench import failovers, fleet, idle, little_cpu, port
from tests.tools.bench.harness import Side


@frozen
class Measure:
    """One measurement: `take` gives the figures of one sample; the figure's unit is in its name, else milliseconds."""

    name: str
    take: Callable[[Side, int], dict[str, float]]
    samples: int = 7
    large: bool = False
    """Left out of a quick run."""
    left_out: tuple[str, ...] = ()
    """Sides that cannot do this."""

    def able(self, side: Side) -> bool:
        """Whether this side takes part."""
        return side.name not in self.left_out


def given(take: Callable[..., dict[str, float]], *sizes: float, **how: bool) -> Callable[[Side, int], dict[str, float]]:
    """A measurement with these arguments, whatever the number of the sample."""
    return lambda side, _: take(side, *sizes, **how)


STOCK = ("valkey", "redis7")
AS_ROOT = (
    Measure("one master, a twentieth of a core", given(little_cpu.container, 5), samples=3),
    Measure("one master, a tenth of a core", given(little_cpu.container, 10), samples=3),
    Measure("one master, a seventh of a core", given(little_cpu.container, 15), samples=3),
    Measure("1,000 masters, a seventh of a core", given(little_cpu.start, 1000, 15), samples=1, large=True),
    Measure("1,000 masters, a twentieth of a core", given(little_cpu.start, 1000, 5), samples=1, large=True),
)
"""They need quotas, which only root can set."""
MEASURES = (
    Measure("kill", failovers.crash_kill),
    Measure("stop", failovers.crash_stop),
    Measure("process gone", failovers.process_gone, samples=20, left_out=STOCK),
    Measure("process gone, Redis 7.0", failovers.process_gone_redis7, samples=20, left_out=STOCK),
    Measure("manual", failovers.manual),
    Measure("coordinated", failovers.coordinated, left_out=("redis7",)),
    Measure("kills in a row", failovers.kills_in_a_row, samples=1, large=True, left_out=STOCK),
    Measure("handovers in a row", failovers.handovers_in_a_row, samples=1, large=True, left_out=STOCK),
    Measure("throughput", port.throughput),
    Measure("short clients", port.short_clients),
    Measure("storm", given(port.storm, 2000)),
    Measure("fan-out to 1,000", given(port.fan_out, 1000)),
    Measure("fan-out", given(port.fan_out, 2000)),
    Measure("storm of 10,000", given(port.storm, 10_000), samples=3, large=True),
    Measure("fan-out to 5,000", given(port.fan_out, 5000), samples=3, large=True),
    Measure("start", port.startup),
    Measure("idle", idle.idle, samples=3),
    Measure("10 masters", given(fleet.discovery, 10), samples=3),
    Measure("100 masters", given(fleet.discovery, 100), samples=3),
    Measure("1,000 masters", given(fleet.discovery, 1000), samples=3, large=True),
    Measure("steady, 10 masters", given(fleet.steady, 10), samples=5),
    Measure("steady, 100 masters", given(fleet.steady, 100), samples=5),
    Measure("steady, 1,000 masters", given(fleet.steady, 1000), samples=5, large=True),
    Measure("steady, 1,000 replicas of one", given(fleet.steady, 1, 1000), samples=3, large=True),
    *(AS_ROOT if os.geteuid() == 0 else ()),
    Measure("20 of 200 die", given(fleet.mass_failure, 200, 20), samples=3),
    Measure("100 of 1,000 die", given(fleet.mass_failure, 1000, 100), samples=3, large=True),
    Measure("100 of 1,000 die, busy cores", given(fleet.mass_failure, 1000, 100, busy=True), samples=3, large=True),
)
