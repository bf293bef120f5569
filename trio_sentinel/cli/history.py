"""``trio-sentinel history``: failovers and what else happened, as all sentinels remember it together."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.access import GOOD, UNKNOWN
from trio_sentinel.model.values import is_ip
from trio_sentinel.wire.operator.value_types import length_ms

if TYPE_CHECKING:
    from trio_sentinel.client.access import Access, Where

EPILOG: Final = """\
Exit status: 0 on success; 3 if no sentinel could be queried or has a history.
redis-sentinel and valkey-sentinel keep no history.
"""
MANY: Final = 5000
"""At most this many entries are asked for."""
LONGEST: Final = timedelta(days=36_500)
"""Before the year 1 there is no date."""


def make_parser() -> access.Parser:
    """The options of ``history``."""
    about = "Show failovers with their causes and timings, and other events, merged from\nall sentinels."
    parser = access.make_parser("history", about, epilog=EPILOG)
    add = parser.add_argument
    add(
        "words",
        nargs="*",
        metavar="NAME | HOST:PORT",
        help=f"only this master; a sentinel ({access.DEFAULT_SENTINELS})",
    )
    add("--since", type=_length, metavar="TIME", help="only the last TIME, such as 30m, 12h or 7d")
    add("-n", "--limit", type=int, default=20, metavar="N", help="at most N failovers and N events (default: 20)")
    add("--only", action="store_true", help="query only the given sentinels; do not discover others")
    access.add_output(parser)
    access.add_login(parser)
    return parser


def _length(text: str) -> timedelta:
    ms = length_ms(text)
    if ms is None:
        raise argparse.ArgumentTypeError("expected a duration such as 30m, 1h30m or 7d")
    return min(timedelta(milliseconds=ms), LONGEST)


def history(words: Sequence[str]) -> int:
    """Run the words after ``history``; the exit status."""
    parser = make_parser()
    given = parser.read(words)
    given.where = [word for word in given.words if access.is_where(word) or is_ip(word)]
    names = [word for word in given.words if word not in given.where]
    if len(names) > 1:
        parser.error(f"Specify one master, not {' and '.join(names)}. An address is written as HOST:PORT")
    given.master = names[0] if names else None
    return access.ask(_history, given)


async def _history(given: argparse.Namespace, wheres: Sequence[Where], login: Access) -> int:
    from trio_sentinel.cli.client.history import ask_everybody
    from trio_sentinel.cli.client.run import tell
    from trio_sentinel.cli.screens.history import history_page
    from trio_sentinel.reports.merged import merged

    asked_for = MANY if given.since is not None else max(5 * given.limit, 100)  # most entries are steps of failovers
    histories, silent = await ask_everybody(
        wheres, login, given.master, others=not given.only, limit=min(asked_for, MANY)
    )
    since = None if given.since is None else datetime.now(UTC) - given.since
    whole = merged(histories, since=since)
    most = max(given.limit, 1)
    found = {"failovers": whole.failovers[-most:], "entries": whole.entries[-most:]}
    document = {**found, "silent": silent, "gaps": whole.gaps, "data_losses": whole.data_losses[-most:]}
    tell(given, document, lambda: history_page(whole, len(histories), silent, limit=most))
    return GOOD if histories else UNKNOWN
