"""Reports of data loss, as `history` and `status` show them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from rich.console import RenderableType
from rich.padding import Padding
from rich.text import Text

from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.page import BAD, POOR, QUIET, moment, safe, say
from trio_sentinel.model.records.loss import written
from trio_sentinel.reports.history import DataLoss

STYLES: Final = {"lost": BAD, "possible": POOR, "unknown": POOR, "none": page.GOOD}


def loss_facts(loss: DataLoss) -> Iterator[tuple[str, str]]:
    """The rows about one loss: what, when, and where it was saved."""
    yield "data loss", loss.summary
    if loss.verdict != "none" and (period := written(loss.since, loss.until, moment)):
        yield "written", period
    if loss.salvaged:
        yield "salvaged", loss.salvaged + (f" at the sentinel {loss.salvaged_by}" if loss.salvaged_by else "")
    if loss.not_salvaged:
        yield "not salvaged", loss.not_salvaged
    if loss.where:
        yield "where", loss.where


def loss_lines(loss: DataLoss) -> Iterator[RenderableType]:
    """One loss, under its time and server."""
    yield Text.assemble(f"  {moment(loss.at)}  ", (safe(loss.master), "bold"), f"  {safe(loss.server)}")
    grid = page.columns(gap=2, style=QUIET, no_wrap=True)
    for name, text in loss_facts(loss):
        grid.add_row(name, say(text, STYLES[loss.verdict] if name == "data loss" else ""))
    yield Padding(grid, (0, 0, 0, 4))
