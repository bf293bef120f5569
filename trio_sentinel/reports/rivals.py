"""Sentinels that were asked about one master, but belong to different deployments of that name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.reports.status import MasterReport


def left_behind(reports: Mapping[str, MasterReport]) -> Iterator[tuple[str, Reason]]:
    """The sentinels that have returned to a majority of rebuilt hosts, which had begun anew. The two sides share no
    master, so they do not meet, and only a command that asks both can tell this from a partition."""
    for place, old in reports.items():
        if rivals := {at: one.address for at, one in sorted(reports.items()) if _has_replaced(one, old)}:
            sentinels, rival = listed([*rivals]), min(rivals.values())
            yield place, because(Code.NEW_DEPLOYMENT, sentinels=sentinels, rival=rival, address=old.address)


def _has_replaced(new: MasterReport, old: MasterReport) -> bool:
    """A sentinel that has only missed some failovers can find the master foreign too, but the others know it."""
    if old.reaches_majority or not (new.reaches_majority and is_majority(len(new.sentinels), len(old.sentinels))):
        return False
    are_strangers = {one.id for one in new.sentinels}.isdisjoint(one.id for one in old.sentinels)
    reasons = (why for one in old.replicas if one.address == new.address for why in one.reasons)
    return are_strangers and any(why.code == Code.FOREIGN_SERVER.code for why in reasons)
