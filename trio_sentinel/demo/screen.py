"""How the demo shows itself: text, events, and on a terminal a panel with the current state of all processes."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, TypeAlias

from attrs import frozen

from trio_sentinel import terminal
from trio_sentinel.demo.event_texts import EventText, Importance

if TYPE_CHECKING:
    from rich.console import RenderableType
    from rich.live import Live

SPARKS = "▁▂▃▄▅▆▇█"
STYLES = {Importance.MINOR: "dim", Importance.NORMAL: "", Importance.MAJOR: "bold"}
COLOURS = {"sentinel-1": "cyan", "sentinel-2": "magenta", "sentinel-3": "blue"}
MARKS = {**COLOURS, r"^ *\+\S+ s|[+-]\S+$": "dim not bold"}
"""In a line about an event: the names of sentinels, its time, and the name of the event."""
ROLE_STYLES = {"master": "bold green", "replica": "green", "killed": "bold red"}


@frozen(kw_only=True)
class Status:
    """The current state of all processes, for the panel."""

    title: str
    servers: tuple[tuple[str, str, str], ...]
    """Name, address and role."""
    sentinels: tuple[tuple[str, str, str], ...]
    """Name, address, and the master that it reports."""
    acknowledged: int
    rates: tuple[int, ...]
    """Acknowledged writes in each of the last tenths of a second."""
    failing_ms: int | None
    """How long writes have failed. None while they succeed."""


EventLine: TypeAlias = tuple[int, str, EventText, str]
"""ms since the fault, the sentinel, the text, and the name of the event."""


def clock(after_ms: int) -> str:
    """A time since the fault, as ``+1.234 s``."""
    return f"{after_ms / 1000:+.3f} s"


def bars(rates: tuple[int, ...]) -> str:
    """A row of bars. The highest of `rates` has the highest bar, and 0 is a dot."""
    top = max(max(rates, default=0), 1)
    return "".join(SPARKS[min(rate * len(SPARKS) // (top + 1), len(SPARKS) - 1)] if rate else "·" for rate in rates)


class Screen(terminal.Screen):
    """Text, and on a terminal a panel below it."""

    def __init__(self, width: int | None, live: Live | None = None) -> None:
        super().__init__(width, None if live is None else live.console)
        self._live = live

    def events(self, lines: list[EventLine]) -> None:
        """Show events of sentinels. Called from a thread."""
        for after_ms, sentinel, event, channel in lines:
            first = f"{clock(after_ms):>9}  {sentinel:<10}  "
            for line in self.fitted(f"{event.text}  {channel}", indent=len(first), first=first):
                self.say(line, STYLES[event.importance], MARKS)

    def show(self, now: Status) -> None:
        """Show the current state of all processes, where there is a panel."""
        if self._live is not None:
            self._live.update(_panel(now))


def _panel(now: Status) -> RenderableType:
    from rich.panel import Panel
    from rich.table import Table
    from rich.text import Text

    grid = Table.grid(padding=(0, 2))
    grid.add_column(no_wrap=True)
    grid.add_column(no_wrap=True)
    grid.add_column(no_wrap=True, width=20)
    grid.add_column(no_wrap=True)
    grid.add_column(no_wrap=True)
    for server, sentinel in zip(now.servers, now.sentinels, strict=True):
        role = Text(server[2], style=ROLE_STYLES.get(server[2], "yellow"))
        view = Text(f"→ {sentinel[2]}", style="dim" if sentinel[2] == "…" else "")
        grid.add_row(server[0], Text(server[1], style="dim"), role, Text(sentinel[0], style=COLOURS[sentinel[0]]), view)
    writes = Text(bars(now.rates), style="red" if now.failing_ms is not None else "green")
    if now.failing_ms is not None:
        writes.append(f"  writes failing for {now.failing_ms / 1000:.1f} s", style="bold red")
    else:
        writes.append(f"  {now.acknowledged:,} writes acknowledged", style="green")
    outer = Table.grid()
    outer.add_row(grid)
    outer.add_row(writes)
    return Panel(outer, title=now.title, title_align="left", border_style="yellow", expand=False)


@contextlib.contextmanager
def open_screen(*, plain: bool) -> Iterator[Screen]:
    """A screen that fits the output: with colours on a terminal, unless it is to be `plain`."""
    width = terminal.plain_width()
    console = terminal.rich_console(plain=plain)
    if console is None:
        yield Screen(width)
        return
    from rich.live import Live

    with Live(console=console, refresh_per_second=10, transient=True) as live:
        yield Screen(width, live)
