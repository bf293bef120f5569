"""How a simulation shows itself: lines, tables and its progress."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from trio_sentinel import terminal
from trio_sentinel.terminal import plain_width, rich_console, tabulated, wrapped, wrapped_items

if TYPE_CHECKING:
    from rich.console import Console
    from rich.progress import Progress, TaskID

PROGRESS_S = 10.0
"""How often a line shows the progress where there is no progress bar."""
WORSE = {r"(?<= )never(?= |$)": "bold red", r"\S+ / (?!0$)[\d,]+$": "yellow"}
"""What a reader looks for in a table of incidents: no writes until an operator intervened, and writes that were
lost."""


def listed(header: Sequence[str], rows: Sequence[Sequence[str]], width: int) -> Iterator[str]:
    """A table as a list, for narrow screens: below the text of each row its figures, with their names."""
    for first, *figures in rows:
        yield from wrapped(first, width)
        yield from wrapped_items([" ".join(pair) for pair in zip(header[1:], figures, strict=True)], width, indent=6)


class Screen(terminal.Screen):
    """Text and tables, and a progress bar on a terminal."""

    def __init__(self, width: int | None = None, console: Console | None = None, bar: Progress | None = None) -> None:
        super().__init__(width, console)
        self._bar = bar
        self._task: TaskID | None = None
        self._shown_s = time.monotonic()

    def warn(self, text: str) -> None:
        """Show a text that asks the reader to do something."""
        for line in self.fitted(text, indent=4, first="  ! "):
            self.say(line, "yellow")

    def table(self, header: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """Show a table: text in the first column, figures in the others. It becomes a list where it is too wide."""
        lines = list(tabulated(header, rows))
        if self._is_terminal and max(map(len, lines)) > self.width:
            lines = list(listed(header, rows, self.width))
        for line in lines:
            self.say(line, marks=WORSE)

    def progress(self, done: int, total: int | None, text: str) -> None:
        """Show how much is done; ``total`` is None when the end is not known."""
        if self._bar is not None:
            if self._task is None:
                self._task = self._bar.add_task(text, total=total)
            self._bar.update(self._task, completed=done, description=text)
        elif (now_s := time.monotonic()) - self._shown_s >= PROGRESS_S:
            self._shown_s = now_s
            self.say(f"  ... {done:,}{'' if total is None else f' of {total:,}'} runs, {text}")


@contextlib.contextmanager
def open_screen(*, plain: bool) -> Iterator[Screen]:
    """A screen that fits the output: with colours on a terminal, unless it is to be `plain`."""
    width = plain_width()
    console = rich_console(plain=plain)
    if console is None:
        yield Screen(width)
        return
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

    columns = (BarColumn(20), MofNCompleteColumn(), TimeElapsedColumn(), TextColumn("{task.description}"))
    with Progress(*columns, console=console, transient=True) as bar:
        yield Screen(width, console, bar)
