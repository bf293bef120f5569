"""``trio-sentinel forget``: a replica or sentinel that is gone for good leaves all lists."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from trio_sentinel.cli.client import overrides
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import NoAnswer
from trio_sentinel.model.diagnosis.reasons import Code, because
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import StatusReport


class _Forget(overrides.Wording):
    def __init__(self, given: argparse.Namespace, where: Where) -> None:
        super().__init__(given, where)
        self.of_stock = f"They keep it in their lists. There: SENTINEL RESET {given.name}"

    def check_plan(self, report: StatusReport) -> None:
        (master,) = report.masters
        replicas = [one.address for one in master.replicas if one.state == "down"]
        sentinels = [name for one in master.sentinels if one.state == "down" for name in (one.id, one.address)]
        if self.given.member not in (*replicas, *sentinels):
            reason = because(Code.NOT_DOWN, member=self.given.member, master=self.given.name, sentinel=self.where)
            raise NoAnswer(self.where, reason)

    def planned(self, override: str) -> str:
        return f"{self.given.name}: {self.given.member} would be forgotten until it is back"

    def done(self, known: OrderReport) -> str:
        return f"{self.given.name}: {self.given.member} is forgotten until it is back"

    def ended(self) -> str:
        raise NoAnswer(self.where, because(Code.STILL_ANSWERS, member=self.given.member))


async def forget(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Make all sentinels forget it; the exit status."""
    return await overrides.set_override(given, wheres, login, _Forget)
