"""When the servers that answer are enough to choose a master from (docs/durable-internals.md, "The rule").

A confirmed write is on W + 1 of the *holders*: the servers that may have a confirmed write which the others lack.
These functions know nothing of sentinels, so ``tests/unit/model/test_durable_rule.py`` checks them over all histories.
"""

from __future__ import annotations

import enum
from collections.abc import Collection


class Holder(enum.Enum):
    """What is known of one holder."""

    INTACT = "it answers, and has every write that it may have confirmed, in memory or in a flushed file"
    FROM_FILE = "it has restarted from a marked append-only file, which may lack its last second"
    DAMAGED = "it answers, and may have lost any amount of data"
    MISSING = "it does not answer"


def has_a_witness(holders: Collection[Holder], replicas: int) -> bool:
    """Whether each confirmed write is on an intact server: at most W holders are missing or may have lost data."""
    return sum(one is not Holder.INTACT for one in holders) <= replicas


def need_superseded(holders: Collection[Holder], replicas: int) -> bool:
    """Whether superseded servers count as holders again. Others have passed them only in memory, so that takes a
    witness, or the files of all holders."""
    return not has_a_witness(holders, replicas) and any(one in (Holder.MISSING, Holder.DAMAGED) for one in holders)


def risks_only_last_second(holders: Collection[Holder], replicas: int) -> bool:
    """Whether each confirmed write reached a server that answers with its memory or its file. A file can lack only its
    last second, and a running server is at least as good as its file."""
    return sum(one in (Holder.MISSING, Holder.DAMAGED) for one in holders) <= replicas


def may_choose(holders: Collection[Holder], replicas: int, *, waited: bool) -> bool:
    """Whether the highest position among the servers that answer wins. `waited`: for the missing ones."""
    all_answer = Holder.MISSING not in holders
    return has_a_witness(holders, replicas) or all_answer or (waited and risks_only_last_second(holders, replicas))
