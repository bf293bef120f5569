"""``trio-sentinel forget``: a replica or sentinel that is gone for good leaves all lists."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where
    from trio_sentinel.reports.status import StatusReport

EPILOG: Final = """\
It must be down. If it comes back, it is found again by itself. One command is
enough for all sentinels; redis-sentinel and valkey-sentinel need SENTINEL RESET.
Exit status: 0 it is forgotten; 1 some sentinels do not know that; 3 it was not
done.
"""


def make_parser() -> access.Parser:
    """The options of ``forget``."""
    parser = access.make_parser("forget", "Make all sentinels forget a dead replica or sentinel.", epilog=EPILOG)
    add = parser.add_argument
    add("name", metavar="NAME", help="the name of the master, as in sentinel monitor")
    add("member", metavar="MEMBER", help="the address of a replica or sentinel, HOST:PORT, or the id of a sentinel")
    add("where", nargs="*", default=(), metavar="HOST:PORT", help=f"the sentinel that gets the order ({access.USUAL})")
    add("--reason", metavar="TEXT", default="", help="why; shown in the history and the status")
    add("--plan", action="store_true", help="change nothing: tell what would be done, or why it cannot be")
    access.add_output(parser)
    access.add_login(parser)
    return parser


def forget(words: Sequence[str]) -> int:
    """Run the words after ``forget``; the exit status."""
    return access.ask(_forget, make_parser().read(words))


async def _forget(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client import ordering
    from trio_sentinel.cli.client.cluster import look
    from trio_sentinel.client.connection import NoAnswer, open_connection
    from trio_sentinel.model.diagnosis.reasons import Reason

    where = await ordering.reach(wheres, login)
    of_stock = f"They keep it in their lists. There: SENTINEL RESET {given.name}"
    words = ("FORGET", given.name, given.member, "EVERYWHERE")
    if given.plan:
        report = await look([where], login, master=given.name, others=False)
        if not _may_be_forgotten(report, given.member):
            text = f"{given.member} is no replica or sentinel of {given.name} that is down"
            raise NoAnswer(where, Reason(code="not-down", text=text, hint=f"See: trio-sentinel status {where}"))
        await ordering.check(where, login, *words, reason=given.reason)
        text = f"{given.name}: {given.member} would be forgotten until it is back"
        problems = await ordering.foresee(report, login, of_stock)
        return ordering.show(given, ordering.Ordered(plan=True, text=text, problems=problems))
    async with open_connection(where, login) as connection:
        text = await ordering.order(connection, *words, reason=given.reason)
        known = await ordering.wait_until_known(connection, text)
    if known is None:
        text = f"{given.member} answers one of the other sentinels, so nobody forgets it"
        raise NoAnswer(where, Reason(code="answers", text=text, hint="Stop it first"))
    problems = await ordering.problems_of(known, login, of_stock)
    text = f"{given.name}: {given.member} is forgotten until it is back"
    return ordering.show(given, ordering.Ordered(text=text, orders=(known,), problems=problems))


def _may_be_forgotten(report: StatusReport, member: str) -> bool:
    (master,) = report.masters
    replicas = [one.address for one in master.replicas if one.state == "down"]
    sentinels = [name for one in master.sentinels if one.state == "down" for name in (one.id, one.address)]
    return member in (*replicas, *sentinels)
