"""``trio-sentinel forget``: remove a replica or sentinel that is gone for good from all sentinels."""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from trio_sentinel.cli.client import names, overrides
from trio_sentinel.client.access import Access, Where
from trio_sentinel.client.connection import Connection, NoAnswer, open_connection
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import StatusReport
from trio_sentinel.wire.fields import instances_of


class _Forget(overrides.Wording):
    def __init__(self, given: argparse.Namespace, where: Where, before: Sequence[OrderReport]) -> None:
        super().__init__(given, where, before)
        self.of_stock = f"They still list it. Send them SENTINEL RESET {given.name}"

    def check_plan(self, report: StatusReport) -> None:
        (master,) = report.masters
        replicas = [one.address for one in master.replicas if one.state == "down"]
        sentinels = [name for one in master.sentinels if one.state == "down" for name in (one.id, one.address)]
        if self.given.member not in (*replicas, *sentinels):
            reason = because(Code.NOT_DOWN, member=self.given.member, master=self.given.name, sentinel=self.where)
            raise NoAnswer(self.where, reason)

    def planned(self, override: str) -> str:
        return f"{self.given.name}: {self._member(override)} would be forgotten until it is back"

    async def done(self, known: OrderReport, connection: Connection) -> str:
        subject = f"{self.given.name}: {self._member(known.order)}"
        replicas = await connection.ask("SENTINEL", "REPLICAS", self.given.name)
        if any(one.get("name") == known.order.split()[1] for one in instances_of(replicas)):
            return f"{subject} is still listed, and will be forgotten when the master is healthy"
        return f"{subject} is forgotten until it is back"

    def ended(self) -> str:
        raise NoAnswer(self.where, because(Code.STILL_ANSWERS, member=self.given.member))

    def _member(self, override: str) -> str:
        """What was typed. If that has no port, the operator must see which process on the host was meant."""
        typed = str(self.given.member)
        if ":" in typed or not override or (meant := override.split()[1]) == typed:
            return typed
        return meant if ":" in meant else f"the sentinel {meant[:8]}"


async def forget(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    """Make all sentinels forget the member; the exit status."""
    where = await overrides.reach(wheres, login)
    async with open_connection(where, login) as connection:
        given.member = await names.member(connection, given.name, given.member)
    return await overrides.set_override(given, [where], login, _Forget)
