"""``trio-sentinel pause`` and ``resume``: no master is replaced while people work on it."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.wire.standing_requests import ALL, length_ms

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where

EPILOG: Final = """\
The sentinels go on to watch, to tell clients where the master is, and to vote.
An operator can still order a failover. One command is enough for all sentinels.
Exit status: 0 it is so; 1 some sentinels do not know it, and could act against
it; 3 it was not done.
"""
OF_STOCK: Final = "They get no votes from the others, so they cannot act against it"


def make_parser(command: str = "pause") -> access.Parser:
    """The options of ``pause``, and those of ``resume``."""
    pauses = command == "pause"
    about = "Keep all sentinels from replacing a master by themselves, for a while."
    parser = access.make_parser(
        command, about if pauses else "End a pause.", epilog=EPILOG if pauses else EPILOG[EPILOG.index("Exit") :]
    )
    add = parser.add_argument
    add("name", nargs="?", metavar="NAME", help="the name of the master, as in sentinel monitor")
    add("where", nargs="*", default=(), metavar="HOST:PORT", help=f"a sentinel ({access.USUAL})")
    add("--all", action="store_true", help="all masters, and not one")
    if pauses:
        add("--for", dest="length", metavar="TIME", type=_length, required=True, help="how long: 90s, 30m, 2h or 1d")
    add("--reason", metavar="TEXT", default="", help="why, for all who wonder")
    add("--plan", action="store_true", help="tell what would be so, and do nothing")
    access.add_output(parser)
    access.add_login(parser)
    return parser


def _length(text: str) -> str:
    if not length_ms(text) or text.isdecimal():  # people who write 30 may mean minutes
        raise argparse.ArgumentTypeError("write a time such as 90s, 30m or 2h")
    return text


def pause(words: Sequence[str]) -> int:
    """Run the words after ``pause``; the exit status."""
    return _run("pause", words)


def resume(words: Sequence[str]) -> int:
    """Run the words after ``resume``; the exit status."""
    return _run("resume", words)


def _run(command: str, words: Sequence[str]) -> int:
    parser = make_parser(command)
    given = parser.read(words)
    if given.name == ALL:
        given.all, given.name = True, None
    if given.all and given.name is not None:
        if not access.is_where(given.name):
            parser.error(f"Either {given.name} or --all")
        given.where, given.name = [given.name, *given.where], None
    if given.name is None and not given.all:
        parser.error(f"Name the master: {parser.prog} mymaster, or write --all")
    return access.ask(_pause if command == "pause" else _resume, given)


async def _pause(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client import ordering
    from trio_sentinel.cli.client.cluster import look
    from trio_sentinel.cli.client.run import under_way
    from trio_sentinel.client.connection import open_connection

    where = await ordering.reach(wheres, login)
    words = ("PAUSE", ALL if given.name is None else given.name, given.length)
    if given.plan:
        await ordering.check(where, login, *words, reason=given.reason)
        text = f"{_masters(given)} would be paused for {given.length}: no sentinel would replace a master by itself"
        report = await look([where], login, master=given.name, others=False)
        problems = await ordering.foresee(report, login, OF_STOCK, binds=True)
        return ordering.show(given, ordering.Ordered(plan=True, text=text, problems=problems))
    async with open_connection(where, login) as connection:
        with under_way(where, f"See whether it is paused: {NAME} status"):
            text = await ordering.order(connection, *words, reason=given.reason)
            known = await ordering.wait_until_known(connection, text)
    if known is None:
        return ordering.show(given, ordering.Ordered(text="Somebody has ended the pause already"))
    now = datetime.now(UTC)
    until = now + (known.until - known.given_at)  # the clock there may be wrong
    day = "" if until.date() == now.date() else f"{until:%Y-%m-%d} "
    text = f"{_masters(given)} paused until {day}{until:%H:%M:%S} UTC: no sentinel replaces a master by itself"
    problems = await ordering.problems_of(known, login, OF_STOCK)
    return ordering.show(given, ordering.Ordered(text=text, orders=(known,), problems=problems))


async def _resume(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client import ordering
    from trio_sentinel.cli.client.cluster import require_master
    from trio_sentinel.client.connection import open_connection

    async with open_connection(await ordering.reach(wheres, login), login) as connection:
        if given.name is not None:
            await require_master(connection, given.name)
        pauses = [one for one in await ordering.ask_orders(connection) if one.kind == "pause"]
        found = [one for one in pauses if given.name in (None, one.master)]
        if given.plan or not found:
            text = f"{_masters(given)} {'a dead master would be replaced again' if found else 'not paused'}"
            left = [one for one in pauses if one.master is None and one not in found]
        else:
            for one in found:
                await ordering.order(connection, "RESUME", one.master or ALL, reason=given.reason)
            text = f"{_masters(given)} no longer paused: a dead master is replaced again"
            left = [one for one in await ordering.ask_orders(connection) if one.kind == "pause"]
            left = [one for one in left if given.name is None or one.master in (None, given.name)]
    if left:
        text = f"{_masters(given)} still paused by an order for all masters. To end that: trio-sentinel resume --all"
    done = ordering.Ordered(plan=given.plan, text=text, orders=tuple(left or (found if given.plan else ())))
    return max(ordering.show(given, done), access.WARNING if left else access.GOOD)


def _masters(given: argparse.Namespace) -> str:
    return "All masters:" if given.name is None else f"{given.name}:"
