"""Sentinels that were asked about one master, but belong to different deployments of that name."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from trio_sentinel.model.diagnosis import causes
from trio_sentinel.model.reasons.reason import Code, because, listed
from trio_sentinel.reports.status import MasterReport


def with_new_deployment(best: MasterReport, reports: Mapping[str, MasterReport]) -> MasterReport | None:
    """`best` with that cause, if a majority of rebuilt hosts has begun anew on servers that it finds foreign. The two
    sides share no master, so they never meet, and only a command that asks both can tell this from a partition."""
    foreign = {one.address for one in best.replicas if any(why.code == Code.FOREIGN_SERVER.code for why in one.reasons)}
    rivals = {at: one.address for at, one in sorted(reports.items()) if one.address in foreign and one.reaches_majority}
    if best.reaches_majority or not rivals:
        return None
    cause = because(Code.NEW_DEPLOYMENT, sentinels=listed([*rivals]), rival=min(rivals.values()), address=best.address)
    found = replace(causes.from_hint(cause), outage=True)
    return replace(best, problems=(cause, *best.problems), degraded=True, diagnosis=found)
