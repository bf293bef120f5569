"""``trio-sentinel events``: what sentinels remember and publish, line by line, with times."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from trio_sentinel.cli.client import access
from trio_sentinel.cli.client.access import GOOD, UNKNOWN

if TYPE_CHECKING:
    from trio_sentinel.cli.client.groups import Target
    from trio_sentinel.client.access import Access, Where
    from trio_sentinel.client.connection import Connection
    from trio_sentinel.reports.history import JournalEntry

EPILOG: Final = """\
Without --follow it shows recorded events; redis-sentinel and valkey-sentinel
record none. Exit status: 0 on success; 3 if the query failed.
"""
RETRY_S: Final = 1.0


def make_parser() -> access.Parser:
    """The options of ``events``."""
    parser = access.make_parser("events", "Show the events of sentinels, oldest first.", epilog=EPILOG)
    parser.add_argument(
        "where", nargs="*", metavar="HOST:PORT", help=f"one or more sentinels ({access.DEFAULT_SENTINELS})"
    )
    parser.add_argument("-f", "--follow", action="store_true", help="stream new events until Ctrl-C")
    parser.add_argument("-n", "--limit", type=int, default=20, metavar="N", help="the last N events (default: 20)")
    access.add_output(parser)
    access.add_login(parser)
    return parser


def events(words: Sequence[str]) -> int:
    """Run the words after ``events``; the exit status."""
    return access.ask_groups(_events, make_parser().read(words), endless=True)


async def _sources(given: argparse.Namespace, targets: Sequence[Target]) -> dict[Where, Access]:
    """The sentinels that were typed, or one of each group. Raises NoAnswer if no group answers."""
    from trio_sentinel.cli.client.groups import first_answer
    from trio_sentinel.cli.client.run import refuse
    from trio_sentinel.client.connection import NoAnswer

    if given.where or not targets[0].name:
        return dict.fromkeys(targets[0].wheres, targets[0].login())
    found = {}
    for target in targets:
        try:
            found[(await first_answer(target))[0]] = target.login()
        except NoAnswer as error:
            if target is targets[-1] and not found:
                raise
            refuse(error, as_json=False)
    return found


async def _events(given: argparse.Namespace, targets: Sequence[Target]) -> int:
    import trio

    from trio_sentinel.cli.client.history import ask_history
    from trio_sentinel.reports.merged import SeenEntry, gaps_of

    wheres = await _sources(given, targets)
    output = _Output(given, several=len(wheres) > 1 or len(targets) > 1)
    remembered = [
        (where, await ask_history(where, login, limit=max(given.limit, 1))) for where, login in wheres.items()
    ]
    found = [
        SeenEntry(entry=entry, sentinels=(str(where),))
        for where, history in remembered
        if history is not None
        for entry in history.entries
    ]
    for gap in [gap for where, history in remembered if history for gap in gaps_of(str(where), history)]:
        output.note(f"{gap}.")
    found.sort(key=lambda seen: seen.entry.at)
    for seen in found[-given.limit :] if given.limit > 0 else []:
        output.show(seen.sentinels[0], seen.entry)
    if not given.follow:
        silent = [str(where) for where, history in remembered if history is None]
        if silent:
            print(f"{', '.join(silent)}: no recorded events. Use --follow to see new ones.", file=sys.stderr)
        return UNKNOWN if len(silent) == len(wheres) or len(wheres) < len(targets) else GOOD
    async with trio.open_nursery() as nursery:
        for where, login in wheres.items():
            nursery.start_soon(_follow, where, login, output)
    return GOOD


async def _follow(where: Where, login: Access, output: _Output) -> None:
    """Show what is published, even after the sentinel was restarted."""
    import trio

    from trio_sentinel.client.connection import NoAnswer, denial, open_connection
    from trio_sentinel.model.reasons.reason import Code, because
    from trio_sentinel.wire.replies import ErrorText

    lost = False
    while True:
        try:
            async with open_connection(where, login, resp3=False, endless=True) as connection:
                reply = await connection.ask("PSUBSCRIBE", "*")
                if isinstance(reply, ErrorText):
                    raise NoAnswer(where, denial(reply) or because(Code.REFUSED_COMMAND, error=reply.text))
                output.note(f"{where}: following its events until Ctrl-C")
                lost = False
                await _listen(connection, output)
        except NoAnswer as error:
            if not lost:
                output.note(f"{error}\nRetrying until it responds. Events in the meantime are not shown.")
            lost = True
        await trio.sleep(RETRY_S)


async def _listen(connection: Connection, output: _Output) -> None:
    from trio_sentinel.reports.history import JournalEntry

    while True:
        message = await connection.hear()
        if isinstance(message, list) and len(message) == 4 and message[0] == "pmessage":
            _, _, channel, text = map(str, message)
            now = datetime.now(UTC)
            entry = JournalEntry(id=0, at=now, event=channel, master=master_of(text), text=f"{channel} {text}")
            output.show(str(connection.where), entry)


def master_of(payload: str) -> str | None:
    """The master that a published event is about: ``master NAME ...``, or ``... @ NAME HOST PORT``."""
    words = payload.split(" ")
    if "@" in words[:-1]:
        return words[words.index("@") + 1]
    return words[1] if words[0] == "master" and len(words) > 1 else None


class _Output:
    """Lines for people or programs."""

    def __init__(self, given: argparse.Namespace, *, several: bool) -> None:
        from trio_sentinel.cli.screens.page import open_console

        self._json = given.json
        self._several = several
        self._console = open_console(plain=given.plain)

    def show(self, sentinel: str, entry: JournalEntry) -> None:
        from trio_sentinel.cli.client.run import print_json
        from trio_sentinel.cli.screens.history import event_line
        from trio_sentinel.cli.screens.page import show

        if self._json:
            print_json({"sentinel": sentinel, "event": entry})
        else:
            show(self._console, event_line(entry, sentinel if self._several else None))

    def note(self, text: str) -> None:
        from trio_sentinel.cli.screens.page import safe

        print("\n".join(map(safe, text.splitlines())), file=sys.stderr, flush=True)
