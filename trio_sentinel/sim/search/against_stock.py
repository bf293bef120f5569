"""Runs a seed twice, with our sentinels only and with stock ones only, and compares the data loss.

Both runs have the same faults at the same times, because each fault has its own random numbers. Once the sentinels have
chosen different masters, a fault that is aimed at the master hits different servers. So one seed shows a case to
examine, and only the totals show which side is better.
"""

from __future__ import annotations

from typing import Final

from attrs import Factory, define, evolve

from trio_sentinel.sim.meter.losses import LossClass
from trio_sentinel.sim.search.loss_totals import LossTotals
from trio_sentinel.sim.search.options import MEMBERS, NAME_FAULTS, OURS, Options, draw_without_serve
from trio_sentinel.sim.search.report import Report
from trio_sentinel.sim.search.soaks import Simulation, run_quietly

NOT_FOR_STOCK: Final = frozenset(
    {
        *NAME_FAULTS,
        *(f"operator {what}" for what in ("switchover", "pause", "forget", "drain", "rescue", "stop", "interferes")),
        "stranger",
        "first file",
        "address of others",
        "address of others, unseen",
    }
)
"""Faults that cannot happen to simulated stock sentinels. Both runs leave them out."""
STOCK: Final = tuple(member for member in MEMBERS if member != OURS)


def pair(options: Options) -> tuple[Options, Options]:
    """The options of the run with our sentinels, and of the one with stock sentinels and without ``serve``. A seed
    of the profile "init" runs with one of the other profiles."""
    if options.is_recommended:
        options = draw_without_serve(options.seed)
    weights = tuple(weight for weight in options.weights if weight[0] not in NOT_FOR_STOCK)
    ours = evolve(options, weights=weights, named=False, members=())
    return ours, evolve(ours, serve=False, members=(STOCK[options.seed % len(STOCK)],) * options.sentinels)


def run_pair(simulation: Simulation, seed: int) -> tuple[Report, Report]:
    """The reports of both runs of a seed."""
    ours, stock = pair(simulation.draw(seed))
    return (
        run_quietly(evolve(simulation, draw=lambda _: ours), seed),
        run_quietly(evolve(simulation, draw=lambda _: stock), seed),
    )


@define(eq=False)
class Comparison:
    """The sum of many pairs of runs."""

    runs: int = 0
    ours: dict[str, LossTotals] = Factory(dict)
    """By profile."""
    stock: dict[str, LossTotals] = Factory(dict)
    worse: list[int] = Factory(list)
    """The seeds in which only our sentinels have avoidable loss, or only they change a foreign server."""
    excess: list[tuple[int, int]] = Factory(list)
    """How many more writes of any class our sentinels lose than stock, with the seed, where they lose more."""

    def add(self, ours: Report, stock: Report) -> None:
        """Add both runs of one seed."""
        self.runs += 1
        for totals, report in ((self.ours, ours), (self.stock, stock)):
            totals.setdefault(report.options.profile, LossTotals()).add(report)
        if _harm(ours) - _harm(stock):
            self.worse.append(ours.options.seed)
        if ours.lost > stock.lost:
            self.excess.append((ours.lost - stock.lost, ours.options.seed))


def _harm(report: Report) -> set[str]:
    found = {"avoidable": report.lost_by_class[LossClass.AVOIDABLE], "foreign": report.foreign_commands}
    return {name for name, happened in found.items() if happened}
