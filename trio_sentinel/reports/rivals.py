"""Sentinels that were asked about one master, but do not form one quorum: each may have a master of its own."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations
from typing import NamedTuple

from msgspec.structs import replace

from trio_sentinel.model.diagnosis import causes
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.model.reasons.wording import Phrase
from trio_sentinel.reports.status import MasterReport, SentinelReport, diagnosed, has_working_master


class View(NamedTuple):
    """What one sentinel has reported."""

    id: str
    address: str
    report: MasterReport

    def state_of(self, other: View) -> str | None:
        """None if it does not know that sentinel."""
        return next((one.state for one in self.report.sentinels if one.id == other.id), None)


def with_rivals(master: MasterReport, views: Sequence[View]) -> MasterReport:
    """`master` with all sentinels of `views`. Two of them that reach each other settle on one master within moments, so
    only the others can show a split brain."""
    known = {one.id for one in master.sentinels}
    more = (_row(one, master) for one in views if one.id not in known)
    master = replace(master, sentinels=(*master.sentinels, *more))
    serving = sorted((one for one in views if has_working_master(one.report)), key=lambda one: one.address)
    states = {
        one.state_of(other) for one, other in permutations(serving, 2) if one.report.address != other.report.address
    }
    if states <= {"ok"}:
        return master
    by_master: dict[str, list[str]] = {}
    for one in serving:
        by_master.setdefault(one.report.address, []).append(one.address)
    masters = [Phrase.MASTER_OF(address=address, sentinels=listed(its)) for address, its in by_master.items()]
    # A rescue makes one side forget the other. They meet again all the same, if that one still knows it.
    row = Code.SPLIT_BRAIN if states <= {None, "ok"} else Code.PARTITIONED_MASTERS
    cause = because(row, count=len(masters), masters=listed(masters, "; "), master=master.name)
    master = replace(master, problems=(cause, *master.problems), degraded=True)
    root = next((one for one in master.problems if "rival" in one.fields), cause)  # `left_behind` knows why
    return diagnosed(master, replace(causes.from_hint(root), outage=True))


def _row(view: View, master: MasterReport) -> SentinelReport:
    named = view.report.address
    return SentinelReport(
        id=view.id, address=view.address, state="ok", agrees=named == master.address, master_address=named
    )


def left_behind(reports: Mapping[str, MasterReport]) -> Iterator[tuple[str, Reason]]:
    """The sentinels that have returned to a majority of rebuilt hosts, which had begun anew. The two sides share no
    master, so they do not meet, and only a command that asks both can tell this from a partition."""
    for place, old in reports.items():
        if rivals := {at: one.address for at, one in sorted(reports.items()) if _has_replaced(one, old)}:
            sentinels, rival = listed([*rivals]), min(rivals.values())
            yield (
                place,
                because(Code.NEW_DEPLOYMENT, sentinels=sentinels, rival=rival, address=old.address, master=old.name),
            )


def _has_replaced(new: MasterReport, old: MasterReport) -> bool:
    """A sentinel that has only missed some failovers can find the master foreign too, but the others know it."""
    if old.reaches_majority or not (new.reaches_majority and is_majority(len(new.sentinels), len(old.sentinels))):
        return False
    are_strangers = {one.id for one in new.sentinels}.isdisjoint(one.id for one in old.sentinels)
    reasons = (why for one in old.replicas if one.address == new.address for why in one.reasons)
    return are_strangers and any(why.code == Code.FOREIGN_SERVER.code for why in reasons)
