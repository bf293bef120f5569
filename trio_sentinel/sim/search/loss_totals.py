"""The sum of the data loss that the meter has measured in many runs."""

from __future__ import annotations

from collections import Counter

from attrs import Factory, define

from trio_sentinel.sim.meter.losses import CAME_BACK, LossClass
from trio_sentinel.sim.meter.promotions import Flaw
from trio_sentinel.sim.search.durability import was_reachable
from trio_sentinel.sim.search.report import NEEDS_OPERATOR, NO_MASTER, Report


@define(eq=False)
class LossTotals:
    """Runs and writes by the class of the loss, with the seeds that a developer may want to examine."""

    runs: int = 0
    acknowledged: int = 0
    runs_by_class: Counter[LossClass] = Factory(Counter)
    writes_by_class: Counter[LossClass] = Factory(Counter)
    avoidable_seeds: list[int] = Factory(list)
    seeds_by_cause: dict[str, list[int]] = Factory(dict)
    """The seeds with avoidable loss, by `Verdict.explanation`. A seed can have several causes."""
    writes_by_cause: Counter[str] = Factory(Counter)
    seeds_by_flaw: dict[Flaw, list[int]] = Factory(dict)
    came_back: Counter[int] = Factory(Counter)
    """By seed: lost writes that only dead or unreachable servers had, and one of these became reachable later."""
    foreign_seeds: list[int] = Factory(list)
    """The seeds in which a sentinel changed a server outside the deployment."""
    cut_short_seeds: list[int] = Factory(list)
    longest_split_brain: tuple[int, int] = (0, 0)
    """In ms, with the seed."""
    overwritten_seeds: list[int] = Factory(list)
    """The seeds in which a confirmed write was discarded while a reachable server had it ..."""
    overwritten_later_seeds: list[int] = Factory(list)
    """... and those in which no reachable server had one."""
    operator_seeds: list[int] = Factory(list)
    """The seeds that needed an operator after the repair."""
    salvaged: int = 0
    """Lost writes that a resynchronisation overwrote, and a salvage has."""
    not_salvaged: Counter[int] = Factory(Counter)
    """By seed: those that no salvage has."""
    virtual_ms: int = 0
    downtime_ms: int = 0

    def add(self, report: Report) -> None:
        """Add one run."""
        seed, lost = report.options.seed, report.lost_by_class
        self.runs += 1
        self.acknowledged += report.acknowledged
        self.runs_by_class.update(lost.keys())
        self.writes_by_class += lost
        self.longest_split_brain = max(self.longest_split_brain, (report.split_brain_ms, seed))
        self.virtual_ms += report.virtual_ms
        self.downtime_ms += report.downtime_ms
        if any(map(was_reachable, report.overwritten)):
            self.overwritten_seeds.append(seed)
        if not all(map(was_reachable, report.overwritten)):
            self.overwritten_later_seeds.append(seed)
        is_excused = (report.exemption or "").startswith(NEEDS_OPERATOR)
        if report.recovery_ms is None and (is_excused or report.coverage[NO_MASTER]):
            self.operator_seeds.append(seed)
        causes: Counter[str] = Counter()
        for loss in report.losses:
            self.salvaged += loss.salvaged
            if loss.not_salvaged:
                self.not_salvaged[seed] += loss.not_salvaged
            if loss.verdict is not None and loss.verdict.kind is LossClass.AVOIDABLE:
                causes[loss.verdict.explanation] += loss.count
            elif loss.verdict is not None and CAME_BACK in loss.verdict.remarks:
                self.came_back[seed] += loss.count
        self.writes_by_cause += causes
        for cause in causes:
            self.seeds_by_cause.setdefault(cause, []).append(seed)
        if causes:
            self.avoidable_seeds.append(seed)
        for flaw in {one.flaw for one in report.flawed_promotions}:
            self.seeds_by_flaw.setdefault(flaw, []).append(seed)
        if report.foreign_commands:
            self.foreign_seeds.append(seed)
        if report.cut_short:
            self.cut_short_seeds.append(seed)
