"""The README's table of figures, copied from docs/performance.md so that they cannot differ.

``make figures ARGS='--only size'`` measures what it shows, and any run rewrites it (``--only work`` is the shortest).
Figures in the README's sentences are typed.
"""

from __future__ import annotations

from tests.tools.figures.pages import blocks, with_block


def with_figures(readme: str, performance: str) -> str:
    """The README with the figures of that page."""
    faults, *_ = blocks(performance)["size"].split("\n\n")
    return with_block(readme, "faults", faults)
