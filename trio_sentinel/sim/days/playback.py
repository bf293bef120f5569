"""Plays a saved day with several sets of random numbers, and judges it by its requirements."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import reduce
from typing import Final

from attrs import evolve, frozen

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.sim.days.saved import SavedDay
from trio_sentinel.sim.days.side import Outcome, Side
from trio_sentinel.sim.days.verdict import Harm, judge, play_ours, play_stock, repeated
from trio_sentinel.sim.search.report import past_findings
from trio_sentinel.sim.search.soaks import without_collector
from trio_sentinel.terminal import counted

AFTERMATH_MS: Final = 30_000
"""A server that has returned can be overwritten or promoted this long after writes have resumed."""


@frozen
class Played:
    """One variant of a day."""

    outcome: Outcome
    failure: str | None
    """The property or requirement that it broke."""
    harms: frozenset[Harm] = frozenset()
    """How it was worse than with stock. One variant can be so by chance."""


def play(saved: SavedDay, variant: int) -> Played:
    """Play it with one set of random numbers."""
    day, set_up = evolve(saved.day, variant=variant), saved.set_up
    with without_collector(), past_findings():
        if "no worse than Redis Sentinel" in saved.requires:
            stock = play_stock(day, set_up)
            verdict = judge(set_up, ours := play_ours(day, set_up, stock), stock)
            return Played(ours, verdict.broken or next(_unmet(saved, ours), None), verdict.harms)
        ours = Side(day, set_up).play(lambda side: side.quiet_ms >= AFTERMATH_MS and side.is_settled)
        return Played(ours, ours.report.broken or next(_unmet(saved, ours), None))


def _unmet(saved: SavedDay, outcome: Outcome) -> Iterator[str]:
    if "writable" in saved.requires and not outcome.is_writable:
        yield "no master accepts writes at the end"
    losses = outcome.report.losses if outcome.is_writable else outcome.report.overwritten
    if "no confirmed loss" in saved.requires and (lost := sum(one.confirmed for one in losses)):
        yield f"{counted(lost, 'confirmed write')} lost"
    if "no failover" in saved.requires and outcome.promoted_at_ms != NEVER_MS:
        yield "a replica was promoted"


def failures(variants: Sequence[Played]) -> list[str]:
    """One for each variant that fails. A harm counts only if all of them have it."""
    worse = in_words(reduce(repeated, (one.harms for one in variants)))
    return [text for one in variants if (text := one.failure or worse)]


def in_words(harms: frozenset[Harm]) -> str:
    """Empty if there are none."""
    return "worse than Redis Sentinel: " + "; ".join(one.value for one in Harm if one in harms) if harms else ""
