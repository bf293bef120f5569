"""``trio-sentinel watch``: the status, live, even while sentinels go and come back."""

from __future__ import annotations

import argparse
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import TYPE_CHECKING

from trio_sentinel.cli.client import access
from trio_sentinel.cli.status import make_parser as make_parser
from trio_sentinel.cli.status import read

if TYPE_CHECKING:
    from collections.abc import Callable

    from rich.console import RenderableType

    from trio_sentinel.cli.client.groups import Target
    from trio_sentinel.client.access import Where
    from trio_sentinel.client.connection import NoAnswer
    from trio_sentinel.reports.cluster import ClusterReport

KEPT = 16
"""This many sentinels are remembered, to be asked when the first ones are gone."""


def watch(words: Sequence[str]) -> int:
    """Run the words after ``watch``; the exit status."""
    return access.ask_groups(_watch, read("watch", words), endless=True)


class _View:
    """The last status of one group, and the error if it is out of date."""

    def __init__(self, given: argparse.Namespace, target: Target) -> None:
        self.given, self.target = given, target
        self.login, self.places = target.login(), list(target.wheres)
        self.report: ClusterReport | None = None
        self.refused: NoAnswer | None = None

    async def refresh(self) -> None:
        from trio_sentinel.cli.client.cluster import look
        from trio_sentinel.client.connection import NoAnswer

        try:
            self.report = await look(self.places, self.login, master=self.given.master, others=not self.given.only)
        except NoAnswer as error:
            self.refused = error
            return
        self.refused = None
        if not self.given.only:
            self.places = _places(self.target.wheres, self.report)


async def _watch(given: argparse.Namespace, targets: Sequence[Target]) -> int:
    """Never ends by itself, except when no sentinel answers the first time."""
    import trio

    from trio_sentinel.cli.client.run import print_json
    from trio_sentinel.client.connection import at_once

    views = [_View(given, target) for target in targets]
    with nullcontext(_ignore) if given.json else _screen(given.plain) as update:
        while True:
            await at_once(_View.refresh, views)
            if views[0].refused is not None and not any(view.report for view in views):
                raise views[0].refused
            if not given.json:
                update(*_frame(views))
            for view in views if given.json else ():
                if view.refused is None:
                    print_json(view.report if len(views) == 1 else {"name": view.target.name, "result": view.report})
            await trio.sleep(given.interval)


def _frame(views: Sequence[_View]) -> tuple[RenderableType, RenderableType]:
    """The head and the body of the screen."""
    from rich.text import Text

    from trio_sentinel.cli.client.groups import heading
    from trio_sentinel.cli.screens import page
    from trio_sentinel.cli.screens.status import status_page

    if len(views) == 1 and (report := views[0].report) is not None:
        return _head(report, views[0].refused), status_page(report, everything=views[0].given.all)
    parts: list[RenderableType] = []
    for view in views:
        parts.append(heading(view.target.name))
        if view.refused is not None:
            parts.append(page.say(f"NO ANSWER  {view.refused.where}: {view.refused.reason.text}", page.BAD))
        elif view.report is not None:
            parts.append(status_page(view.report, everything=view.given.all))
        parts.append(Text())
    return Text.assemble((time.strftime("%H:%M:%S"), "bold"), ("  Ctrl-C to quit", page.QUIET)), page.pages(parts)


def _ignore(head: RenderableType, body: RenderableType) -> None:
    """Where programs read, there is no screen."""


def _places(wheres: Sequence[Where], report: ClusterReport) -> list[Where]:
    """The sentinels to ask next: first those that answered now, then those that were named, then the others."""
    from trio_sentinel.client.access import parse_where

    last = [report.sentinel.address] if report.sentinel.address else []
    silent = {one.address for one in report.asked if not one.answers}
    texts = [*last, *map(str, wheres), *(one.address for one in report.asked)]
    return [parse_where(text) for text in sorted(dict.fromkeys(texts), key=silent.__contains__)][:KEPT]


def _head(report: ClusterReport, refused: Exception | None) -> RenderableType:
    from rich.text import Text

    from trio_sentinel.cli.screens import page

    now = time.strftime("%H:%M:%S")
    if refused is None:
        head = Text.assemble((now, "bold"), f"  reported by {page.safe(report.sentinel.address)}")
        return head.append("  Ctrl-C to quit", style=page.QUIET)
    first = str(refused).partition("\n")[0]
    head = Text.assemble((f"{now}  NO ANSWER", page.BAD), f"  {page.safe(first)}")
    return head.append("\nThe status below is stale. Retrying.", style=page.POOR)


@contextmanager
def _screen(plain: bool) -> Iterator[Callable[[RenderableType, RenderableType], None]]:
    """Shows a head and a body: in place on a terminal, else below each other whenever the body has changed."""
    from rich.live import Live
    from rich.text import Text

    from trio_sentinel.cli.screens.page import open_console, pages, rendered, show

    console = open_console(plain=plain)
    last = ""

    def add(head: RenderableType, body: RenderableType) -> None:
        nonlocal last
        if (text := rendered(console, body)) != last:
            show(console, pages((head, Text(), body, Text())))
            last = text

    if not console.is_terminal:
        yield add
        return
    with Live(console=console, auto_refresh=False, screen=True) as live:
        yield lambda head, body: live.update(pages((head, Text(), body)), refresh=True)
