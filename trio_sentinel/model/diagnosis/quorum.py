"""Whether a quorum suits a number of sentinels. `explain`, `check` and `simulate` all ask here."""

from __future__ import annotations

import enum


class Fit(enum.Enum):
    """How a quorum compares with the number of sentinels."""

    TOO_HIGH = enum.auto()
    """They can never agree that the master is down."""
    ABOVE_MAJORITY = enum.auto()
    """Fewer of them may fail than an election would allow."""
    SINGLE = enum.auto()
    """One of several can have a healthy master replaced."""
    GOOD = enum.auto()


def majority(sentinels: int) -> int:
    """More than half of them."""
    return sentinels // 2 + 1


def fit(quorum: int, sentinels: int) -> Fit:
    """Judge a quorum for this many sentinels."""
    if quorum > sentinels:
        return Fit.TOO_HIGH
    if quorum > majority(sentinels):
        return Fit.ABOVE_MAJORITY
    return Fit.SINGLE if quorum == 1 and sentinels > 1 else Fit.GOOD
