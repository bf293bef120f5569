"""Sorts findings into groups, of which three stop a release (docs/simulator.md)."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from trio_sentinel.sim.search.report import Report

LOSS: Final = "a loss or a stale read that a guarantee excludes"
OUTAGE: Final = "a default set-up stays without a master"
WORSE_DATA: Final = "a day repeatedly loses more data than with Redis Sentinel"
STOPPING: Final = (LOSS, OUTAGE, WORSE_DATA)

_OF_DATA: Final = frozenset({"38", "46", "48"})
_OF_A_MASTER: Final = frozenset({"29", "35"})
_DEFAULT_PROFILES: Final = ("defaults", "init", "available")
"""The others draw their settings, or change the detection."""


def group_of(report: Report, *, is_default: bool = False) -> str:
    """The group of a failed run. A harmless first finding must not hide a later loss, so all of them count.
    `is_default`: whether it has a default set-up, whatever its profile."""
    broken = {report.number, *map(str, report.judgements.broken)}
    if broken & _OF_DATA:
        return LOSS
    if broken & _OF_A_MASTER and (is_default or report.options.profile in _DEFAULT_PROFILES):
        return OUTAGE
    return (report.broken or "").partition(":")[0]


def grouped(findings: Iterable[tuple[str, int]]) -> dict[str, list[int]]:
    """The seeds of each group. The groups that stop a release come first."""
    groups: dict[str, list[int]] = {}
    for group, seed in sorted(findings, key=lambda one: (one[0] not in STOPPING, one)):
        groups.setdefault(group, []).append(seed)
    return groups
