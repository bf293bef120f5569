"""What the commands for people show: lines of text, and colours on a terminal that can show them."""

from __future__ import annotations

import io
import re
import shutil
import sys
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.console import Console

FILE_WIDTH = 120
"""The width of lines that go to a file or a pipe."""
LEAST_WIDTH = 24
UNBREAKABLE = "\0"
"""Takes the place of a space at which no line may end."""


class Screen:
    """Lines of text, with colours on a terminal. The simulator and the demo add what they need."""

    def __init__(self, width: int | None = None, console: Console | None = None) -> None:
        """`width` is that of the terminal; None for a file or a pipe. `console` has the colours, if there are any."""
        self.width = width or FILE_WIDTH
        self._is_terminal = width is not None
        self._console = console

    def title(self, text: str) -> None:
        """Show the title of a new part."""
        self.say(f"\n== {text}", "bold yellow")

    def say(self, text: str, style: str = "", marks: Mapping[str, str] | None = None) -> None:
        """Show one line as it is, so that a command in it can be copied. `marks`: styles of what fits a pattern."""
        text = plain_lines(text)
        if self._console is None:
            print(text, flush=True)
            return
        from rich.text import Text

        line = Text(text, style=style)
        for pattern, other in (marks or {}).items():
            line.highlight_regex(pattern, other)
        self._console.print(line, soft_wrap=True)

    def fitted(self, text: str, *, indent: int = 0, first: str = "") -> list[str]:
        """The lines of a text on a terminal. In a file it is one."""
        return wrapped(text, self.width, indent=indent, first=first) if self._is_terminal else [first + text]

    def note(self, text: str) -> None:
        """Show some sentences, wrapped to the width."""
        for line in wrapped(text, self.width, indent=0):
            self.say(line)

    def facts(self, rows: Sequence[tuple[str, str]]) -> None:
        """Show names in one column and what they stand for in another."""
        column = max(len(name) for name, _ in rows) + 4
        for name, text in rows:
            first = f"  {name:<{column - 2}}"
            for line in self.fitted(text, indent=column, first=first):
                self.say(line)

    def verdict(self, good: bool, text: str) -> None:
        """Show the result of the command. Lines after the first one are shown as they are."""
        first, *others = f"{'OK' if good else 'FAILED'}: {text}".splitlines()
        for line in ("", *self.fitted(first), *others):
            self.say(line, "bold green" if good else "bold red")


def rich_console(*, plain: bool) -> Console | None:
    """A console of rich, or None where text without colours is better.

    That is so when the user wants it `plain`, and when the output is no terminal or cannot show every letter.
    """
    if plain or not sys.stdout.isatty() or not sys.stdout.encoding.lower().startswith("utf"):
        return None
    from rich.console import Console

    return Console(highlight=False)


def plain_width() -> int | None:
    """The width for a Screen on stdout. Letters that stdout cannot show are written as escapes from now on."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # a name in a configuration may be any bytes
    return shutil.get_terminal_size().columns if sys.stdout.isatty() else None


# ---------------------------------------------------------------- text


def printable(text: str) -> str:
    """`text` with backslash escapes for control characters, invisible ones, and bytes that are not UTF-8."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else _escaped(char) for char in text)


def plain_lines(text: str) -> str:
    """`printable` for text that has a layout: line breaks and tabs stay."""
    return re.sub("[^\t\n]+", lambda found: printable(found[0]), text)


def plain_json(text: str) -> str:
    """The same JSON document, with an escape for each character that `printable` would escape."""
    return re.sub("[^\t\n -~]+", _escaped_in_json, text)


def _escaped_in_json(found: re.Match[str]) -> str:
    if found[0].isprintable():
        return found[0]
    return "".join(char if char.isprintable() else _code_units(char) for char in found[0])


def _code_units(char: str) -> str:
    return "\\u" + char.encode("utf-16-be", "surrogatepass").hex(" ", 2).replace(" ", "\\u")


def _escaped(char: str) -> str:
    code = ord(char)
    if 0xDC80 <= code <= 0xDCFF:  # a byte that is not UTF-8
        return f"\\x{code - 0xDC00:02x}"
    return char.encode("unicode_escape").decode("ascii")


def counted(number: int, what: str) -> str:
    """A number with what it counts: ``1 run``, ``2,000 runs``."""
    plural = "es" if what.endswith("s") else "s"
    return f"{number:,} {what}{'' if number == 1 else plural}"


def wrapped(text: str, width: int, *, indent: int = 2, first: str = "") -> list[str]:
    """The lines of a text, indented; the first line may begin with something else."""
    margin = " " * indent
    return textwrap.wrap(
        text, max(width, LEAST_WIDTH), initial_indent=first or margin, subsequent_indent=margin, break_on_hyphens=False
    )


def wrapped_items(items: Sequence[str], width: int, *, indent: int = 2, first: str = "") -> list[str]:
    """The lines of a list with commas. No line ends inside an item."""
    text = ", ".join(item.replace(" ", UNBREAKABLE) for item in items)
    return [line.replace(UNBREAKABLE, " ") for line in wrapped(text, width, indent=indent, first=first)]


def tabulated(header: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    """The lines of a table: text in the first column, figures in the others."""
    widths = [max(len(row[n]) for row in (header, *rows)) for n in range(len(header))]
    for row in (header, *rows):
        first, *others = row
        cells = [f"{first:<{widths[0]}}", *(f"{cell:>{widths[n + 1]}}" for n, cell in enumerate(others))]
        yield f"  {'  '.join(cells)}"


def print_error(text: str) -> None:
    """Write to standard error, wrapped between words if that is a terminal."""
    lines = plain_lines(text).splitlines()
    if sys.stderr.isatty():
        width = shutil.get_terminal_size().columns
        lines = [part for line in lines for part in wrapped(line, width, indent=0)]
    print(*lines, sep="\n", file=sys.stderr)
