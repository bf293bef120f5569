"""A switchover: what it would do, or what came of it."""

from __future__ import annotations

from collections.abc import Iterator

from rich.console import RenderableType
from rich.text import Text

from trio_sentinel.cli.screens import page
from trio_sentinel.cli.screens.page import BAD, GOOD, POOR, say
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.reports.rescue import OVERWRITTEN
from trio_sentinel.reports.switchover import SwitchoverReport


def switchover_page(report: SwitchoverReport) -> RenderableType:
    """The whole page."""
    return page.pages(tuple(_lines(report)))


def _lines(report: SwitchoverReport) -> Iterator[RenderableType]:
    name, old, new = report.master, report.old_address, report.new_address
    match report.result:
        case "moved":
            yield say(f"{name}: the master changed from {old} to {new}.", GOOD)
            if report.risks:
                yield say(f"Writes were paused for {report.paused_ms} ms. Data may have been lost on {new}:", BAD)
                yield page.reasons(report.risks, BAD, hints=False)
            else:
                yield say(f"Writes were paused for {report.paused_ms} ms, and no acknowledged write was lost.")
            if report.warnings:
                yield page.reasons(report.warnings, BAD)
            if not report.replicas_follow:
                yield say(f"Some replicas do not replicate from it yet: trio-sentinel status {name}")
        case "unchanged":
            yield say(f"{name}: {new} is already the master.", GOOD)
        case "possible":
            yield from _plan(report)
        case "refused":
            yield say(f"{name}: a switchover is not possible now. Nothing was changed.", BAD)
            yield page.reasons(report.reasons)
        case "given-up":
            yield say(f"{name}: the switchover failed.", BAD)
            yield page.reasons(report.reasons)


def _plan(report: SwitchoverReport) -> Iterator[RenderableType]:
    has_warnings = any(one.code != Code.NOT_COMPARED.code for one in report.warnings)
    but, style = (", but may lose data:", BAD) if report.risks else (", but:", POOR) if has_warnings else (".", GOOD)
    yield say(f"{report.master}: {report.new_address} can take over from {report.old_address}{but}", style)
    if report.risks:
        yield page.reasons(report.risks, BAD)
    if report.warnings:
        yield page.reasons(report.warnings, POOR)
    yield page.steps(report.steps)


def rescue_page(report: SwitchoverReport, *, command: str = "") -> RenderableType:
    """The page about a rescue. `command` executes a plan."""
    name, new = report.master, report.new_address
    match report.result:
        case "moved":
            return page.pages((say(f"{name}: the master is now {new}.", GOOD), say(page.sentence(OVERWRITTEN))))
        case "unchanged":
            return say(f"{name}: {new} is the master.", GOOD)
        case "given-up":
            return page.pages((say(f"{name}: the rescue failed.", BAD), page.reasons(report.reasons)))
        case "possible":
            verb = "stay" if new == report.old_address else "become"
            best = say(f"{name}: {new} has the best data, and can {verb} the master.", GOOD)
            go = (say("If those hosts are off, run:"), Text(" " * 6 + page.safe(command), "bold")) if command else ()
            return page.pages((best, page.steps(report.steps), *go))
        case _:
            return page.pages((say(f"{name}: nothing was changed.", BAD), page.reasons(report.reasons)))
