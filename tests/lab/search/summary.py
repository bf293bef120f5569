"""What a day has exercised and found, and the tables of a whole search."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from statistics import mean, median

from msgspec import Struct, field

from tests.lab.search.oracle import Finding
from tests.lab.search.schedule import EMERGENCIES, FAULTS, KINDS, SETUPS, Day
from tests.lab.search.timeline import EFFECTS
from tests.tools.figures.pages import table

TOTALS = (
    "rounds",
    "acknowledged writes",
    "acknowledged writes lost",
    "confirmed writes",
    "confirmed writes lost",
    "reads that saw the last confirmed write",
    "rounds that lost confirmed writes",
    "rounds under the durable guarantee",
    "of those, with a report that doubts confirmed writes",
    "rounds with a minority away for long",
    "rounds with two writable masters",
    "rounds without recovery",
    "of those, after most hosts had lost a disk",
)


class Outcome(Struct, kw_only=True):
    """Each mapping has counts."""

    day: Day
    findings: list[Finding] = field(default_factory=list)
    excuses: list[str] = field(default_factory=list)
    """Harm that a stated exception covers. Details follow a colon or are in parentheses."""
    totals: dict[str, int] = field(default_factory=Counter)
    steps: dict[str, int] = field(default_factory=Counter)
    effective_steps: dict[str, int] = field(default_factory=Counter)
    events: dict[str, int] = field(default_factory=Counter)
    """The log lines at which steps have begun."""
    effects: dict[str, int] = field(default_factory=Counter)
    commands: dict[str, int] = field(default_factory=Counter)
    """All that the server lists, and how often it has accepted each."""
    outages_s: list[float] = field(default_factory=list)
    """The time without surviving writes in each busy round."""


def summarise(outcomes: Sequence[Outcome]) -> str:
    steps, effective = _sum(one.steps for one in outcomes), _sum(one.effective_steps for one in outcomes)
    effects = _sum([dict.fromkeys(EFFECTS, 0), *(one.effects for one in outcomes)])
    events, commands = _sum(one.events for one in outcomes), _sum(one.commands for one in outcomes)
    days = Counter(name for one in outcomes for name in (one.day.server, f"{len(one.day.fsync_ms)} hosts"))
    rows = [(kind, steps[kind], effective[kind]) for kind in KINDS if kind not in EMERGENCIES or steps[kind]]
    rows.append(("all faults", sum(steps[kind] for kind in FAULTS), sum(effective[kind] for kind in FAULTS)))
    unused = sorted(name for name, count in commands.items() if not count)
    excuses = Counter(re.split(r":| \(", excuse)[0] for one in outcomes for excuse in one.excuses)
    paragraphs = (
        _by_setup(outcomes),
        table(("step", "played", "took effect"), ([*map(str, row)] for row in rows)),
        table(("effect", "times"), ((name, str(count)) for name, count in effects.items())),
        f"Days: {_counted(sorted(days.items()))}.",
        f"{events.total()} steps began at {len(events)} kinds of log lines: {_counted(events.most_common(12))}.",
        f"The servers accepted {len(commands) - len(unused)} of their {len(commands)} commands for keys.",
        f"Never accepted: {' '.join(unused[:30]) or 'none'}{' ...' * (len(unused) > 30)}",
        f"Excused: {_counted(excuses.most_common())}.",
    )
    return "\n\n".join(paragraphs)


def _by_setup(outcomes: Sequence[Outcome]) -> str:
    columns = {}
    for setup in reversed(SETUPS):
        if some := [one for one in outcomes if one.day.setup == setup]:
            totals, outages_s = _sum(one.totals for one in some), [s for one in some for s in one.outages_s]
            times = ", ".join(f"{figure(outages_s):.1f} s" for figure in (median, mean, max) if outages_s)
            columns[setup] = [*(f"{totals[name]:,}" for name in TOTALS), times]
    names = (*TOTALS, "time without writes in a busy round: median, mean, worst")
    return table(("", *columns), zip(names, *columns.values(), strict=True))


def _sum(counts: Iterable[Mapping[str, int]]) -> Counter[str]:
    total: Counter[str] = Counter()
    for one in counts:
        total.update(one)
    return total


def _counted(pairs: Iterable[tuple[str, int]]) -> str:
    return ", ".join(f"{name} ({count})" for name, count in pairs) or "none"
