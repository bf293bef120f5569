"""Plays a day with all rules, and again without each rule that has made a decision on it."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import NamedTuple

import pytest
from attrs import evolve

from tests.tools.audit.rules import RULES, Rule
from trio_sentinel.model.situation import Situation
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Day
from trio_sentinel.sim.days.side import Outcome, Side
from trio_sentinel.sim.days.verdict import MARGIN_MS, length_ms, lost_more_ms
from trio_sentinel.sim.search.report import past_findings
from trio_sentinel.sim.search.soaks import without_collector

LONGEST_MS = 150_000
"""An outage is measured for this long after the last fault or repair."""


class Gain(NamedTuple):
    """What a rule has saved on one day. A cost is negative."""

    writes_ms: int
    time_ms: int


@contextmanager
def _filtered(rules: Iterable[Rule], choose: Callable) -> Iterator[None]:
    """Pass the result of each rule's function through `choose`, wherever that function was imported."""

    def wrapped(rule, function):
        is_generator = inspect.isgeneratorfunction(rule.function)

        def call(*args, **options):
            found = list(function(*args, **options)) if is_generator else function(*args, **options)
            chosen = choose(rule, found, rule.without(found, *args, **options))
            return iter(chosen) if is_generator else chosen

        return call

    replacements = {}
    for rule in rules:
        replacements[rule.function] = wrapped(rule, replacements.get(rule.function, rule.function))
    owners = [
        Situation,
        *(
            module
            for name, module in sys.modules.items()
            if name.startswith(("trio_sentinel.model", "trio_sentinel.sim.fast"))
        ),
    ]
    with pytest.MonkeyPatch.context() as patch:
        for owner in owners:
            for name, value in [*vars(owner).items()]:
                if not name.startswith("__") and (new := _replaced(value, replacements)) is not value:
                    patch.setattr(owner, name, new)
        yield


def _replaced(value, replacements):
    """The engine keeps its rules in tables."""
    if inspect.isfunction(value):
        return replacements.get(value, value)
    items = value.values() if type(value) is dict else value if type(value) is tuple else ()
    if not any(inspect.isfunction(one) and one in replacements for one in items):
        return value
    new = tuple(replacements.get(one, one) for one in items)
    return dict(zip(value, new, strict=True)) if type(value) is dict else new


def _play(day: Day) -> Outcome:
    with past_findings():
        return Side(day, "default").play(lambda side: side.is_settled or side.is_idle or side.quiet_ms > LONGEST_MS)


def _gain(name: str, day: Day, with_rule: Outcome) -> Gain:
    with _filtered([RULES[name]], lambda rule, found, without: without):
        without_rule = _play(day)
    if not (without_rule.report.broken or "property").startswith("property"):
        print(f"day {day.options.seed} is left out for {name}: {without_rule.report.broken}", file=sys.stderr)
        return Gain(0, 0)
    until_ms = max(with_rule.ended_at_ms, without_rule.ended_at_ms)
    time_ms = length_ms(without_rule.outages(until_ms)) - length_ms(with_rule.outages(until_ms))
    writes_ms = lost_more_ms(without_rule, with_rule) - lost_more_ms(with_rule, without_rule)
    return Gain(writes_ms, time_ms if abs(time_ms) > MARGIN_MS else 0)


def gains(day: Day, names: Iterable[str]) -> dict[str, Gain]:
    """For each rule that has made a decision. A gain or cost counts if it repeats with other random numbers."""
    deciding = set()

    def note(rule, found, without):
        if found != without:
            deciding.add(rule)
        return found

    with _filtered([RULES[name] for name in names], note):
        first = _play(day)
    found = {name: _gain(name, day, first) for name in names if RULES[name] in deciding}
    if doubtful := [name for name, gain in found.items() if any(gain)]:
        second = _play(varied := evolve(day, variant=1))
        for name in doubtful:
            pairs = zip(found[name], _gain(name, varied, second), strict=True)
            found[name] = Gain(*(one if one * again > 0 else 0 for one, again in pairs))
    return found


def gains_of_seed(names: Iterable[str], seed: int) -> dict[str, Gain]:
    """The same for a paired day, with a line on stderr for each gain or cost."""
    with without_collector():
        found = gains(day_of(seed, "default"), names)
    for name, gain in found.items():
        if any(gain):
            print(f"day {seed}, {name}: {gain}", file=sys.stderr, flush=True)
    return found
