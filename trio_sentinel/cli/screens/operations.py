"""The parts of ``status`` and ``explain`` about operators: their active overrides, and their next step in an outage."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.cli.screens import page
from trio_sentinel.model.diagnosis.outage import AND
from trio_sentinel.model.diagnosis.reasons import Code, Reason, because
from trio_sentinel.reports.cluster import ClusterReport
from trio_sentinel.reports.standing import OrderReport
from trio_sentinel.reports.status import MasterReport


def next_step(report: ClusterReport, master: MasterReport, *, named: bool = False) -> Iterator[RenderableType]:
    """What ends the outage of `master`, with the command on a line of its own."""
    if not master.next_step:
        return
    text = f"{master.name}: {master.next_step}" if named else master.next_step
    yield page.indented(page.say(text + (":" if master.next_command else "."), "bold"))
    if master.next_command:
        commands = [_addressed(one, sentinel_for(report, master)) for one in master.next_command.split(AND)]
        yield page.say(f"    {AND.join(commands)}", "bold")


def sentinel_for(report: ClusterReport, master: MasterReport) -> str:
    """Where commands about `master` go: the sentinel that this page is from, unless only another has a majority.
    Empty if the commands go there by default."""
    return report.majority_at.get(master.name, "" if report.where == str(access.USUAL) else report.where)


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
    return because(row, override=one.order, until=f"{one.until:%Y-%m-%d %H:%M:%S} UTC", origin=one.origin, name=name)
