"""The generated blocks of a page: what stands between ``<!-- figures: NAME -->`` and ``<!-- end -->``."""

from __future__ import annotations

import re
import statistics
from collections.abc import Iterable, Sequence
from typing import Final

from tests.lab.harness.processes import REPOSITORY

PERFORMANCE, README = REPOSITORY / "docs" / "performance.md", REPOSITORY / "README.md"
_BLOCK: Final = re.compile(r"(<!-- figures: (?P<name>[\w-]+) -->\n)(?P<text>.*?)(<!-- end -->)", re.DOTALL)


def blocks(page: str) -> dict[str, str]:
    """The text of each, by name."""
    return {found["name"]: found["text"].strip() for found in _BLOCK.finditer(page)}


def with_block(page: str, name: str, text: str) -> str:
    """`page` with a new text for the block of this name, if it has one."""
    return _BLOCK.sub(lambda found: f"{found[1]}\n{text}\n\n{found[4]}" if found["name"] == name else found[0], page)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """In Markdown."""
    first, *others = (f"| {' | '.join(row)} |" for row in (head, *rows))
    return "\n".join([first, "|---" * len(head) + "|", *others])


def spread(values: Sequence[float]) -> str:
    """The median, and the range."""
    median, least, most = map(rounded, (statistics.median(values), min(values), max(values)))
    return median if least == most else f"{median} ({least} to {most})"


def rounded(value: float) -> str:
    """To three significant digits."""
    return f"{float(f'{value:.3g}'):,.10g}"
