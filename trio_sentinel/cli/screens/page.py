"""A page of text, with colours where the terminal has them, at any width."""

from __future__ import annotations

import io
import sys
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, Final, TypeAlias

from rich.console import Console, Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from trio_sentinel.model.reasons.reason import Reason
from trio_sentinel.model.reasons.reason import size as size_in_words
from trio_sentinel.terminal import printable

PIPE_WIDTH: Final = 160
"""The width where no terminal is: an address is never broken there."""
LONGEST: Final = 600
GOOD: Final = "green"
POOR: Final = "yellow"
BAD: Final = "bold red"
QUIET: Final = "dim"

UNKNOWN: Final = "?"

Cell: TypeAlias = str | Text


def safe(text: object) -> str:
    """A text from outside without anything that a terminal obeys, and not endless."""
    shown = str(text)
    if len(shown) > LONGEST:
        shown = shown[: LONGEST - 3] + "..."
    return printable(shown)


def say(text: object, style: str = "") -> Text:
    """A text with a style."""
    return Text(safe(text), style=style)


def open_console(*, plain: bool) -> Console:
    """Standard output. Without a terminal there are no colours, and long lines."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")
    return Console(
        highlight=False,
        markup=False,
        emoji=False,
        color_system=None if plain else "auto",
        width=None if sys.stdout.isatty() else PIPE_WIDTH,
    )


def show(console: Console, page: RenderableType) -> None:
    """Print a page."""
    console.file.write(rendered(console, page))
    console.file.flush()


def rendered(console: Console, page: RenderableType) -> str:
    """A page as text. No line ends with spaces, which only get in the way of a copy."""
    with console.capture() as capture:
        console.print(page)
    return "".join(f"{line.rstrip()}\n" for line in capture.get().splitlines())


def text_of(parts: Iterable[RenderableType]) -> str:
    """What a page says, without its lines and colours."""
    console = Console(file=io.StringIO(), width=10_000, color_system=None)
    with console.capture() as capture:
        console.print(Group(*parts))
    return capture.get()


def table(header: Sequence[str], rows: Iterable[Sequence[Cell]], *, right: Iterable[int] = ()) -> RenderableType:
    """Columns without lines between them, and without those of which nothing is known. Long texts go on in the next
    line."""
    numbers = set(right)
    lines = [[cell if isinstance(cell, Text) else Text(safe(cell)) for cell in row] for row in rows]
    empty = {number for number in numbers if all(line[number].plain in ("", UNKNOWN) for line in lines)}
    grid = Table(box=None, padding=(0, 2, 0, 0), pad_edge=False, header_style=QUIET, show_edge=False)
    for number, name in enumerate(header):
        if number in empty:
            continue
        last = number + 1 == len(header)
        grid.add_column(name, justify="right" if number in numbers else "left", no_wrap=not last, overflow="fold")
    for line in lines:
        grid.add_row(*(cell for number, cell in enumerate(line) if number not in empty))
    return Padding(grid, (0, 0, 0, 2))


def indented(text: RenderableType) -> RenderableType:
    """A sentence below a heading."""
    return Padding(text, (0, 0, 0, 2))


def columns(*, gap: int, **first: Any) -> Table:
    """Two columns without a header: the first one as `first` says, and one whose long texts go on in the next line."""
    grid = Table.grid(padding=(0, gap, 0, 0))
    grid.add_column(**first)
    grid.add_column(overflow="fold")
    return grid


def reasons(found: Iterable[Reason], style: str = POOR, *, hints: bool = True) -> RenderableType:
    """Each reason, with its hint below it."""
    grid = columns(gap=1, width=1)
    for reason in found:
        grid.add_row(Text("-", style=style), say(sentence(reason.text)))
        if reason.hint and hints:
            grid.add_row("", say(sentence(reason.hint), QUIET))
    return Padding(grid, (0, 0, 0, 4))


def steps(found: Iterable[str]) -> RenderableType:
    """What a plan does, one after the other."""
    grid = columns(gap=1)
    for number, step in enumerate(found, 1):
        grid.add_row(f"{number}.", say(sentence(step)))
    return Padding(grid, (0, 0, 0, 2))


def marked(mark: str, style: str, text: str, hint: str) -> RenderableType:
    """A line that begins with a word of its own colour, with a hint below it."""
    grid = columns(gap=1, width=7)
    grid.add_row(Text(mark, style=style), say(text))
    if hint:
        grid.add_row("", say(hint, QUIET))
    return grid


def sentence(text: str) -> str:
    """With its full stop."""
    return text if not text or text[-1] in ".!?:" else f"{text}."


def pages(parts: Iterable[RenderableType]) -> Group:
    """One below the other."""
    return Group(*parts)


def moment(at: datetime) -> str:
    """A time where the reader is."""
    return at.astimezone().strftime("%Y-%m-%d %H:%M:%S")


def size(number: int | None) -> str:
    """Bytes as people read them."""
    return UNKNOWN if number is None else size_in_words(number)


def length(ms: int) -> str:
    """A time as people read it."""
    if ms < 1000:
        return f"{ms} ms"
    if ms < 60_000:
        return f"{ms / 1000:.1f} s"
    minutes, seconds = divmod(ms // 1000, 60)
    if minutes < 60:
        return f"{minutes} min {seconds} s"
    hours, minutes = divmod(minutes, 60)
    return f"{hours} h {minutes} min" if hours < 48 else f"{hours // 24} days"
