"""``trio-sentinel forget``: a replica or sentinel that is gone for good leaves all lists."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from trio_sentinel.cli.client import ordering
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.model.diagnosis.reasons import Reason
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import StatusReport


class _Forget(ordering.Wording):
    def __init__(self, given: argparse.Namespace, where: Where) -> None:
        super().__init__(given, where)
        self.of_stock = f"They keep it in their lists. There: SENTINEL RESET {given.name}"

    def check_plan(self, report: StatusReport) -> None:
        (master,) = report.masters
        replicas = [one.address for one in master.replicas if one.state == "down"]
        sentinels = [name for one in master.sentinels if one.state == "down" for name in (one.id, one.address)]
        if self.given.member not in (*replicas, *sentinels):
            text = f"{self.given.member} is no replica or sentinel of {self.given.name} that is down"
            hint = f"See: trio-sentinel status {self.where}"
            raise NoAnswer(self.where, Reason(code="not-down", text=text, hint=hint))

    def planned(self, override: str) -> str:
        return f"{self.given.name}: {self.given.member} would be forgotten until it is back"

    def done(self, known: OrderReport) -> str:
        return f"{self.given.name}: {self.given.member} is forgotten until it is back"

    def ended(self) -> str:
        text = f"{self.given.member} answers one of the other sentinels, so nobody forgets it"
        raise NoAnswer(self.where, Reason(code="answers", text=text, hint="Stop it first"))


async def forget(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Make all sentinels forget it; the exit status."""
    return await ordering.set_override(given, wheres, login, _Forget)
