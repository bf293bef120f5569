"""Whether a quorum suits the sentinels. `explain`, `check` and `simulate` all ask here."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence

from trio_sentinel.model.majorities import majority, votes_needed
from trio_sentinel.model.reasons.reason import MAX_NAMED, Code, Reason, because
from trio_sentinel.model.reasons.wording import Phrase


class Fit(enum.Enum):
    """How a quorum compares with the number of sentinels."""

    TOO_HIGH = enum.auto()
    """They can never agree that the master is down."""
    ABOVE_MAJORITY = enum.auto()
    """Fewer of them may fail than an election would allow."""
    SINGLE = enum.auto()
    """One of several can have a healthy master replaced."""
    GOOD = enum.auto()


def fit(quorum: int, sentinels: int) -> Fit:
    """Judge a quorum for this many sentinels."""
    if quorum > sentinels:
        return Fit.TOO_HIGH
    if quorum > majority(sentinels):
        return Fit.ABOVE_MAJORITY
    return Fit.SINGLE if quorum == 1 and sentinels > 1 else Fit.GOOD


def differing(master: str, quorums: Mapping[str, str]) -> Reason | None:
    """Each sentinel goes by its own quorum, so a change on one leaves the others with the old one. `quorums` has that
    of each sentinel, by address."""
    found: dict[str, list[str]] = {}
    for address, quorum in sorted(quorums.items()):
        found.setdefault(quorum, []).append(address)
    groups = [Phrase.QUORUM_OF(quorum=one, sentinels=", ".join(found[one][:MAX_NAMED])) for one in sorted(found)]
    return because(Code.QUORUMS_DIFFER, quorums="; ".join(groups), master=master) if len(found) > 1 else None


def too_many_unable(quorum: int, *, voters: int, up: int, unable: Sequence[str]) -> Reason | None:
    """Whether those of the `up` sentinels that give no votes prevent an election. The others cannot see that."""
    usable, needed = up - len(unable), votes_needed(voters, quorum)
    if not unable or usable >= needed:
        return None
    return because(Code.VOTERS_UNABLE, usable=usable, voters=voters, needed=needed, unable=", ".join(unable))
