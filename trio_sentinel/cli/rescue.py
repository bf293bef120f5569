"""``trio-sentinel rescue NAME``: a master again where the sentinels may promote nobody."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where

ABOUT: Final = """\
Make the replica with the best data the master, where the sentinels may promote
none: all are too old, empty, or must never be the master."""
EPILOG: Final = f"""\
Data may be lost. --plan shows which replica it would be, and what is lost:
  {NAME} rescue mymaster --plan

Exit status: 0 there is a master (with --plan: there would be); 1 refused or
given up; 3 nobody could be asked, or the answer was lost.
"""
WITHIN_S = 30.0


def make_parser() -> access.Parser:
    """The options of ``rescue``."""
    parser = access.make_parser("rescue", ABOUT, epilog=EPILOG)
    add = parser.add_argument
    add("name", metavar="NAME", help="the name of the master, as in sentinel monitor")
    add("where", nargs="*", default=(), metavar="HOST:PORT", help=f"a sentinel ({access.USUAL}); any of them will do")
    add("--plan", action="store_true", help="change nothing: tell what would be done, and what would be lost")
    add("--reason", metavar="TEXT", default="", help="why; shown in the history and in messages")
    access.add_output(parser)
    access.add_login(parser)
    parser.set_defaults(within=WITHIN_S)
    return parser


def rescue(words: Sequence[str]) -> int:
    """Run the words after ``rescue``; the exit status."""
    return access.ask(_rescue, make_parser().read(words))


async def _rescue(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.screens.switchover import rescue_page
    from trio_sentinel.cli.switchover import move

    words = ["SENTINEL", "RESCUE", given.name, *(("REASON", given.reason) if given.reason else ())]
    return await move(given, [*words, "PLAN"] if given.plan else words, wheres, login, rescue_page)
