"""Which runs of a search have failed, and how many were excused from a check: as text, and as JSON."""

from __future__ import annotations

import json
from collections.abc import Iterable

from trio_sentinel.sim.cli.screen import Screen
from trio_sentinel.sim.search.soaks import Totals
from trio_sentinel.sim.search.triage import STOPPING, group_of, grouped


def show_excuses(totals: Totals, screen: Screen) -> None:
    """A run counts once for each of its reasons."""
    if totals.excused:
        screen.title("Runs excused from a check, by reason (and property)")
    for why, runs in totals.excused.most_common():
        text = f"{why} ({', '.join(_properties(totals, why))})"
        for line in screen.fitted(text, indent=10, first=f"  {runs:>6,}  "):
            screen.say(line)


def show_groups(findings: Iterable[tuple[str, int]], screen: Screen) -> None:
    """`findings` are groups with a seed each. Only those that stop a release are shown with their seeds."""
    groups = grouped(findings)
    for title, stops in (("Findings that stop a release", True), ("Other findings, by group", False)):
        if chosen := {group: seeds for group, seeds in groups.items() if (group in STOPPING) == stops}:
            screen.title(title)
        for group, seeds in chosen.items():
            text = f"{group}: {' '.join(map(str, seeds))}" if stops else group
            for line in screen.fitted(text, indent=10, first=f"  {len(seeds):>6,}  "):
                screen.say(line)


def as_json(totals: Totals) -> str:
    """The result of a search."""
    findings = sorted(totals.findings, key=lambda one: one.options.seed)
    result = {
        "runs": totals.runs,
        "findings": [
            {"seed": one.options.seed, "profile": one.options.profile, "property": one.number, "text": one.broken}
            for one in findings
        ],
        "groups": [
            {"group": group, "stops_release": group in STOPPING, "seeds": seeds}
            for group, seeds in grouped((group_of(one), one.options.seed) for one in findings).items()
        ],
        "excused": [
            {"reason": why, "properties": _properties(totals, why), "runs": runs}
            for why, runs in totals.excused.most_common()
        ],
        "acknowledged_writes": totals.acknowledged,
        "lost_writes": totals.lost,
        "seeds_that_lost_confirmed_writes": sorted(totals.confirmed_loss_seeds),
    }
    return json.dumps(result, indent=2)


def _properties(totals: Totals, why: str) -> list[str]:
    return sorted((number for number, its in totals.abstained if its == why), key=lambda number: number.zfill(3))
