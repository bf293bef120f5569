"""``trio-sentinel drain`` and ``return``: masters leave a machine before it stops."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.model.diagnosis.refusals import Refusal

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where
    from trio_sentinel.client.connection import Connection
    from trio_sentinel.reports.standing import OrderReport

ABOUT: Final = """\
Move masters away from a machine, and return when it may stop. No write is lost.
Nobody there is promoted until it has been started again."""
EPILOG: Final = f"""\
Exit status: 0 no master is there any more (with --plan: none would be); 1 one
still is, and the text says why; 3 it was not done.

In a preStop hook, or as ExecStop of a service:
  {NAME} drain 10.0.0.1 10.0.0.2:26379 10.0.0.3:26379 --timeout 20
"""
WITHIN_S: Final = 20.0
NOT_ORDERED: Final = Refusal.NOT_ORDERED.text
OF_STOCK: Final = "They may promote a server there all the same, with the votes of the others"


def make_parser(command: str = "drain") -> access.Parser:
    """The options of ``drain``, and those of ``return``."""
    drains = command == "drain"
    about = ABOUT if drains else "A machine does not stop after all, or is ready again: servers there may be promoted."
    parser = access.make_parser(command, about, epilog=EPILOG if drains else "")
    add = parser.add_argument
    add("machine", metavar="HOST", help="the address of the machine, or of one server there: HOST:PORT")
    add(
        "where",
        nargs="*",
        default=(),
        metavar="HOST:PORT",
        help=f"sentinels; the first that answers is asked ({access.USUAL})",
    )
    add("--reason", metavar="TEXT", default="", help="why; shown in the history and the status")
    if drains:
        add("--plan", action="store_true", help="change nothing: tell which masters would move")
        patience = "how long to wait (default: 20)"
        add("--timeout", dest="within", metavar="S", type=access.seconds, default=WITHIN_S, help=patience)
    access.add_output(parser)
    access.add_login(parser, timeout=not drains)
    return parser


def drain(words: Sequence[str]) -> int:
    """Run the words after ``drain``; the exit status."""
    return access.ask(_drain, make_parser().read(words))


def return_(words: Sequence[str]) -> int:
    """Run the words after ``return``; the exit status."""
    return access.ask(_return, make_parser("return").read(words))


async def _drain(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client import names, ordering
    from trio_sentinel.cli.client.run import LOST, under_way
    from trio_sentinel.client.connection import NoAnswer, open_connection

    where = await ordering.reach(wheres, login)
    async with open_connection(where, login) as connection:
        given.machine = await names.machine(connection, given.machine)
    if given.plan:
        return await _foresee(given, where, login)
    back = f"To take the order back: {NAME} return {given.machine}"
    try:
        async with open_connection(where, login, endless=True) as connection:
            with under_way(where, f"{given.machine} stays drained: masters leave it, and none moves there. {back}"):
                known = await _order(connection, given)
    except NoAnswer as error:
        others = wheres[wheres.index(where) + 1 :]
        if error.reason.code != LOST or not others:
            raise
        return await _drain(given, others, login)
    if known is None:
        text = f"{given.machine} is drained no longer: somebody took the order back, or it was started again"
        return max(ordering.show(given, ordering.Ordered(text=text)), access.WARNING)
    if known.awaits:
        text = f"{given.machine} must not stop yet. {back}"
        done = ordering.Ordered(text=text, orders=(known,), problems=known.awaits)
        return max(ordering.show(given, done), access.WARNING)
    problems = await ordering.problems_of(known, login, OF_STOCK)
    text = f"{given.machine} may stop: no master is there, and none will be until it has been started again"
    return ordering.show(given, ordering.Ordered(text=text, orders=(known,), problems=problems))


async def _order(connection: Connection, given: argparse.Namespace) -> OrderReport | None:
    """Give the order, and wait until the machine may stop, or the time is over. The order, unless it is over already.
    Raises NoAnswer."""
    from trio_sentinel.cli.client import ordering
    from trio_sentinel.client.connection import NoAnswer
    from trio_sentinel.wire.standing_requests import machine

    words = ("DRAIN", given.machine, "TIMEOUT", str(round(given.within * 1000)))
    try:
        await ordering.order(connection, *words, reason=given.reason, wait_s=given.within)
    except NoAnswer as error:
        if not error.reason.text.startswith("GIVENUP"):
            raise
    text = str(machine(given.machine))
    return next((one for one in await ordering.ask_orders(connection) if one.order == text), None)


async def _foresee(given: argparse.Namespace, where: Where, login: Access) -> int:
    """Tell what a sentinel would do; the exit status is that of the order itself."""
    from trio_sentinel.cli.client import ordering
    from trio_sentinel.cli.client.cluster import look
    from trio_sentinel.client.connection import open_connection
    from trio_sentinel.reports.standing import DrainPlan
    from trio_sentinel.wire import documents

    await ordering.check(where, login, "DRAIN", given.machine, reason=given.reason)
    async with open_connection(where, login) as connection:
        plan = documents.read(DrainPlan, await ordering.ask(connection, "DRAIN", given.machine, "PLAN"))
    others = await ordering.foresee(await look([where], login, others=False), login, OF_STOCK)
    text = f"{given.machine}: masters that would move: {', '.join(plan.moving) or 'none'}"
    done = ordering.Ordered(plan=True, text=text, problems=(*plan.staying, *others))
    return max(ordering.show(given, done), access.WARNING if plan.staying else access.GOOD)


async def _return(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client import names, ordering
    from trio_sentinel.client.connection import NoAnswer, open_connection

    async with open_connection(await ordering.reach(wheres, login), login) as connection:
        machine = await names.machine(connection, given.machine)
        try:
            order = await ordering.order(connection, "RETURN", machine, reason=given.reason)
        except NoAnswer as error:
            if error.reason.text != NOT_ORDERED:
                raise
            orders = await ordering.ask_orders(connection)
            drained = ", ".join(one.order.partition(" ")[2] for one in orders if one.kind == "drain")
            text = f"{machine} was not drained, or was started again" + (f". Drained are: {drained}" if drained else "")
            return ordering.show(given, ordering.Ordered(text=text))
    machine = order.partition(" ")[2]
    return ordering.show(given, ordering.Ordered(text=f"{machine} is back: servers there may be promoted"))
