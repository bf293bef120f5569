"""``trio-sentinel explain NAME``: why a failover of one master would work now or not, and what to do about it."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where

EPILOG: Final = """\
Exit status: 0 a failover would work; 1 a failover is blocked, or the deployment is
degraded; 2 the master is down, or refuses writes or connections; 3 no sentinel
could be queried.
"""


def make_parser() -> access.Parser:
    """The options of ``explain``."""
    about = "Show what blocks a failover, and how to fix it."
    parser = access.make_parser("explain", about, epilog=EPILOG)
    parser.add_argument("name", metavar="NAME", help="the name of the master, as in sentinel monitor")
    parser.add_argument("where", nargs="*", metavar="HOST:PORT", help=f"a sentinel ({access.DEFAULT_SENTINELS})")
    parser.add_argument("--only", action="store_true", help="query only the given sentinels; do not discover others")
    access.add_output(parser)
    access.add_login(parser)
    return parser


def explain(words: Sequence[str]) -> int:
    """Run the words after ``explain``; the exit status."""
    return access.ask(_explain, make_parser().read(words))


async def _explain(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client.cluster import look
    from trio_sentinel.cli.client.run import tell
    from trio_sentinel.cli.screens.explain import explain_page
    from trio_sentinel.cli.screens.status import worst

    report = await look(wheres, login, master=given.name, others=not given.only)
    tell(given, report, lambda: explain_page(report))
    return worst(report)
