"""``trio-sentinel status`` and ``watch``: masters, replicas and sentinels, and whether a failover would work now."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where
    from trio_sentinel.reports.cluster import ClusterReport

EPILOG: Final = """\
Exit status: 0 healthy; 1 the masters are up, but degraded, or a
certificate expires soon; 2 a master is down, or refuses writes or connections;
3 no sentinel could be queried. The other sentinels are discovered through the
first one, and queried with the same credentials. With a profile, all its
groups are shown.
"""


def make_parser(command: str = "status") -> access.Parser:
    """The options of ``status``, and those of ``watch``."""
    live = command != "status"
    about = "Show masters, replicas and sentinels, where they disagree, and whether a\nfailover would work now"
    about += ", refreshing until Ctrl-C." if live else "."
    parser = access.make_parser(command, about, epilog="" if live else EPILOG)
    add = parser.add_argument
    add(
        "where",
        nargs="*",
        default=(),
        metavar="HOST:PORT",
        help=f"a sentinel, or the path of its socket ({access.DEFAULT_SENTINELS})",
    )
    add("--master", metavar="NAME", help="only this master (or give its name as the first argument)")
    add("--all", action="store_true", help="show every master in full, however many there are")
    add("--only", action="store_true", help="query only the given sentinels; do not discover others")
    if live:
        add("--interval", metavar="S", type=access.seconds, default=1.0, help="refresh interval (default: 1)")
    access.add_output(parser)
    access.add_login(parser)
    if live:
        parser.set_defaults(timeout=1.0)
    return parser


def status(words: Sequence[str]) -> int:
    """Run the words after ``status``; the exit status."""
    return access.ask(_status, read("status", words))


def read(command: str, words: Sequence[str]) -> argparse.Namespace:
    """The meaning of the words after ``status`` or ``watch``. A first word that is no host name is a master."""
    from trio_sentinel.adapters.lookup import asking_until

    given = make_parser(command).read(words)
    first = given.where[0] if given.where and given.master is None else ""
    is_name = first and not (access.is_where(first) or first.isdecimal())
    given.is_guessed = is_name and asking_until(given.timeout)(first) is None
    if given.is_guessed:
        given.master, *given.where = given.where
    return given


async def _look(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> ClusterReport:
    """If the first word is no master either, it was a sentinel whose name does not resolve; a profile's login
    must not be tried there. Raises NoAnswer."""
    from trio_sentinel.cli.client.cluster import look
    from trio_sentinel.client.access import parse_where
    from trio_sentinel.client.connection import NoAnswer

    try:
        return await look(wheres, login, master=given.master, others=not given.only)
    except NoAnswer as error:
        if not given.is_guessed or given.uses_profile or (error.reason.code == "unknown-master" and not given.where):
            raise
    return await look([parse_where(one) for one in (given.master, *given.where)], login, others=not given.only)


async def _status(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client.run import tell
    from trio_sentinel.cli.screens.certificates import due
    from trio_sentinel.cli.screens.status import status_page, worst

    report = await _look(given, wheres, login)
    tell(given, report, lambda: status_page(report, everything=given.all))
    return max(worst(report), access.WARNING if due(report) else access.GOOD)
