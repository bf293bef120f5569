"""``trio-sentinel switchover NAME``: hand a master over without losing a write, and tell what came of it."""

from __future__ import annotations

import argparse
import re
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.client.access import Unusable, parse_where
from trio_sentinel.model.values import Address

if TYPE_CHECKING:
    from rich.console import RenderableType

    from trio_sentinel.client.access import Access, Where
    from trio_sentinel.client.connection import Connection
    from trio_sentinel.reports.switchover import SwitchoverReport

ABOUT: Final = """\
Make a replica the master, without losing a write. The master holds its writers
back until the replica has everything, and hands over. If that does not succeed
in time, everything is as before."""
EPILOG: Final = f"""\
Exit status: 0 the wanted server is the master (with --plan: it would be);
1 refused or given up: the old master goes on; 3 nobody could be asked, or the
answer was lost: {NAME} history shows what came of it.

Examples:
  {NAME} switchover mymaster
  {NAME} switchover mymaster --to 10.0.0.2:6379 --reason "new kernel"
"""
DONE, REFUSED = 0, 1
WITHIN_S: Final = 10.0
MORE_S: Final = 10.0
"""The answer may come this much later than the new master: it waits for the other replicas."""
LOOK_AGAIN_S: Final = 2.0
WHAT_HOLDS: Final = f"The order may still be carried out. See who is the master: {NAME} status"


def make_parser() -> access.Parser:
    """The options of ``switchover``."""
    parser = access.make_parser("switchover", ABOUT, epilog=EPILOG)
    add = parser.add_argument
    add("name", metavar="NAME", help="the name of the master, as in sentinel monitor")
    add("where", nargs="*", default=(), metavar="HOST:PORT", help=f"a sentinel ({access.USUAL}); any of them will do")
    add("--to", metavar="HOST:PORT", help="the replica that takes over (default: the best one)")
    add("--plan", action="store_true", help="change nothing: tell what would be done, or why it cannot be")
    patience = "give up after this time (default: 10)"
    add("--timeout", dest="within", metavar="S", type=access.seconds, default=WITHIN_S, help=patience)
    add("--reason", metavar="TEXT", default="", help="why; shown in the history and in messages")
    access.add_output(parser)
    access.add_login(parser, timeout=False)
    return parser


def switchover(words: Sequence[str]) -> int:
    """Run the words after ``switchover``; the exit status."""
    return access.ask(_switchover, make_parser().read(words))


async def _switchover(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.screens.switchover import switchover_page

    return await move(given, _words(given), wheres, login, switchover_page)


async def move(
    given: argparse.Namespace,
    words: Sequence[str],
    wheres: Sequence[Where],
    login: Access,
    page_of: Callable[[SwitchoverReport], RenderableType],
) -> int:
    """Give the order, and tell what came of it; the exit status. Raises NoAnswer."""
    from trio_sentinel.cli.client.run import tell

    report = await _order(given, words, wheres, login)
    tell(given, report, lambda: page_of(report))
    return REFUSED if report.result in ("refused", "given-up") else DONE


async def _order(
    given: argparse.Namespace, words: Sequence[str], wheres: Sequence[Where], login: Access
) -> SwitchoverReport:
    """Give the order to the first sentinel that answers. Raises NoAnswer."""
    import trio

    from trio_sentinel.cli.client.ordering import who
    from trio_sentinel.cli.client.run import under_way
    from trio_sentinel.client.connection import NoAnswer, open_connection

    for where in wheres:
        ordered = False
        try:
            async with open_connection(where, login, endless=True) as connection:
                await connection.ask("CLIENT", "SETNAME", who())
                ordered = True
                end = trio.current_time() + given.within
                while True:
                    with under_way(where, "" if given.plan else WHAT_HOLDS):
                        reply = await connection.ask_and_wait(words, given.within + MORE_S)
                    report = _read(given.name, reply, connection)
                    if _is_not_found_yet(report) and (by_address := await _by_address(words)) is not None:
                        words = by_address
                        continue
                    if not _is_not_found_yet(report) or trio.current_time() >= end:
                        return await _with_names(report, connection)
                    await trio.sleep(LOOK_AGAIN_S)
        except NoAnswer:
            if ordered or where == wheres[-1]:
                raise
    raise AssertionError("there is always a sentinel to ask")


def _is_not_found_yet(report: SwitchoverReport) -> bool:
    """Whether the replica is unknown to this sentinel. Others may have found a new one already, and `status` shows what
    they know."""
    return any(" is no replica of " in reason.text for reason in report.reasons)


async def _by_address(words: Sequence[str]) -> Sequence[str] | None:
    """The order with the address of the replica; None if it was not given by name."""
    from trio_sentinel.cli.client.names import other_names

    at = words.index("TO") + 1
    found = await other_names(Address(words[at], int(words[at + 1])))
    return [*words[:at], found[0].host, *words[at + 1 :]] if found else None


async def _with_names(report: SwitchoverReport, connection: Connection) -> SwitchoverReport:
    """The names that the sentinel knows, if the order was about another one."""
    from msgspec.structs import replace

    from trio_sentinel.cli.client.cluster import require_master
    from trio_sentinel.client.connection import NoAnswer

    if any("No such master" in reason.text for reason in report.reasons):
        try:
            await require_master(connection, report.master)
        except NoAnswer as error:
            return replace(report, reasons=(error.reason,))
    return report


def _words(given: argparse.Namespace) -> tuple[str, ...]:
    words = ["SENTINEL", "SWITCHOVER", given.name, "TIMEOUT", str(round(given.within * 1000))]
    if given.to is not None:
        to = parse_where(given.to)
        if isinstance(to, str) or ":" not in given.to:
            raise Unusable(f"{given.to}: write it as HOST:PORT")
        words += ["TO", to.host, str(to.port)]
    if given.reason:
        words += ["REASON", given.reason]
    return (*words, "PLAN") if given.plan else tuple(words)


def _read(name: str, reply: Any, connection: Connection) -> SwitchoverReport:
    """The document in a reply, or what an error means. Raises NoAnswer."""
    from trio_sentinel.client.connection import SERVER, NoAnswer, denial
    from trio_sentinel.model.diagnosis.reasons import Reason
    from trio_sentinel.reports.switchover import SwitchoverReport
    from trio_sentinel.wire import documents
    from trio_sentinel.wire.replies import ErrorText

    if not isinstance(reply, ErrorText):
        return documents.read(SwitchoverReport, reply)
    if (denied := denial(reply)) is not None:
        if denied is SERVER:  # people forget --to
            hint = f"To make it the master: {NAME} switchover {name} --to {connection.where}"
            denied = Reason(code=SERVER.code, text=SERVER.text, hint=hint)
        raise NoAnswer(connection.where, denied)
    code, _, text = reply.text.partition(" ")
    if re.search("unknown.*sub-?command", reply.text, re.IGNORECASE):
        text = f"This sentinel is not {NAME}, or is older"
        hint = f"Name one that runs {NAME}: HOST:PORT. The votes of the others count as well"
        raise NoAnswer(connection.where, Reason(code="stock", text=text, hint=hint))
    reason = Reason(code=code.lower(), text=text)
    return SwitchoverReport(master=name, result="given-up" if code == "GIVENUP" else "refused", reasons=(reason,))
