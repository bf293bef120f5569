"""The parts of ``status`` and ``explain`` about operators: the cause, the next step, and active overrides."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.cli.screens import page
from trio_sentinel.model.diagnosis.steps import AND
from trio_sentinel.model.reasons.reason import Code, Reason, because, length
from trio_sentinel.model.records.override_kinds import LONG_PAUSE_MS, DiskFault
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import MasterReport

LABEL_WIDTH: Final = len("Next step:")


def diagnosis(report: ClusterReport, master: MasterReport, *, named: bool = False) -> Iterator[RenderableType]:
    """The cause and the next step, with each command on a line of its own."""
    if (found := master.diagnosis) is None:
        return
    cause = f"{master.name}: {found.cause.text}" if named else found.cause.text
    yield _labelled("Cause:", page.sentence(cause), page.BAD if found.is_incident else page.POOR)
    where = sentinel_for(report, master)
    for label, text, command, style in (
        ("Next step:", found.step, found.command, "bold"),
        ("", found.fallback, found.fallback_command, page.QUIET),
        ("", found.last_resort, found.last_resort_command, page.QUIET),
    ):
        if text:
            yield _labelled(label, f"{text}:" if command else page.sentence(text), style)
        if command:  # never in a column, because a copy must not have line breaks
            line = AND.join(_addressed(one, where) for one in command.split(AND))
            yield Text(" " * 6 + page.safe(line), style=style)


def _labelled(label: str, text: str, style: str) -> RenderableType:
    grid = page.columns(gap=1, width=LABEL_WIDTH)
    grid.add_row(Text(label, style="bold"), page.say(text, style))
    return page.indented(grid)


def sentinel_for(report: ClusterReport, master: MasterReport) -> str:
    """Where commands about `master` go: the sentinel whose rules have given the advice, or one with a majority. Empty
    if the commands go there by default."""
    others = report.majority_at | report.diagnosed_at
    return others.get(master.name, "" if report.where == str(access.USUAL) else report.where)


def _addressed(command: str, where: str) -> str:
    """The command for the sentinel at `where`."""
    is_implied = not where or not command.startswith(f"{NAME} ")
    return command if is_implied else f"{command} {shlex.quote(where)}"


def overrides(active: Sequence[OrderReport]) -> Iterator[RenderableType]:
    """Pauses and drains: who set each one, why, and until when."""
    if found := [_described(one) for one in active if one.kind in ("pause", "drain")]:
        yield Text()
        yield Text("  Active overrides:", style=page.POOR)
        yield page.reasons(found)


def _described(one: OrderReport) -> Reason:
    name = one.order.partition(" ")[2] if one.kind == "drain" else one.master or "--all"
    row = Code.ACTIVE_DRAIN if one.kind == "drain" else Code.ACTIVE_PAUSE
    if one.kind == "drain" and one.origin.reason in DiskFault:
        row = Code.DISK_DRAIN
    length_ms = round((one.until - one.given_at).total_seconds() * 1000)
    if one.kind == "pause" and length_ms >= LONG_PAUSE_MS:
        row = Code.LONG_PAUSE
    until = f"{one.until:%Y-%m-%d %H:%M:%S} UTC"
    return because(row, override=one.order, until=until, origin=one.origin, name=name, length=length(length_ms))
