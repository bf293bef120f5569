"""What became of the mutants: each survivor as a small diff, a table by folder, and the same as JSON."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from pathlib import PurePath
from typing import Any, Final

from attrs import frozen

from .changes import Mutant, Place

OUTCOMES: Final = ("tests", "simulator", "survived", "equivalent", "error")
"""Caught by a test or by the simulator, by neither, known to change nothing, not tried because of an error of ours."""


@frozen
class Result:
    """What became of one."""

    mutant: Mutant
    outcome: str
    detail: str = ""
    """What caught it, or why nothing can."""
    tests: int = 0
    """How many tests concern it."""
    seeds: int = 0
    """How many seeds of the simulator."""
    seconds: float = 0.0


def diff(result: Result) -> str:
    """As in a patch, below one line that says where."""
    mutant = result.mutant
    where = f"{mutant.path}:{mutant.line} {mutant.place.function or '(module)'}: {mutant.kind}"
    note = f"  {result.detail}" if result.detail else ""
    lines = [f"-{line}" for line in mutant.before.splitlines()] + [f"+{line}" for line in mutant.after.splitlines()]
    return "\n".join([f"{where}; tried with {result.tests} tests, {result.seeds} seeds{note}", *lines])


def table(results: Iterable[Result], folders: Iterable[str]) -> str:
    """How many of each outcome in each of the `folders`."""
    found: dict[str, Counter[str]] = {folder: Counter() for folder in folders}
    for one in results:
        folder = next((f for f in found if PurePath(one.mutant.path).is_relative_to(f)), "elsewhere")
        found.setdefault(folder, Counter())[one.outcome] += 1
    width = max([len("all"), *map(len, found)])
    found["all"] = sum(found.values(), Counter())
    lines = [" ".join([f"{'':{width}}", f"{'mutants':>10}", *(f"{name:>10}" for name in OUTCOMES), f"{'caught':>7}"])]
    for folder, counts in found.items():
        judged = counts["tests"] + counts["simulator"] + counts["survived"]
        share = f"{100 * (judged - counts['survived']) / judged:.0f} %" if judged else "-"
        figures = [f"{counts.total():>10}", *(f"{counts[name]:>10}" for name in OUTCOMES)]
        lines.append(" ".join([f"{folder:{width}}", *figures, f"{share:>7}"]))
    return "\n".join(lines)


def from_json(one: dict[str, Any]) -> Result:
    """A result of an earlier report, for the table."""
    mutant = Mutant(
        path=one["file"],
        place=Place(function=one["function"]),
        kind=one["kind"],
        line=one["line"],
        start=0,
        end=0,
        text="",
        before=one["before"],
        after=one["after"],
    )
    return Result(mutant, one["outcome"], one["detail"], one["tests"], one["seeds"], one["seconds"])


def as_json(result: Result) -> dict[str, Any]:
    """For programs."""
    mutant = result.mutant
    return {
        "file": mutant.path,
        "line": mutant.line,
        "function": mutant.place.function,
        "kind": mutant.kind,
        "before": mutant.before,
        "after": mutant.after,
        "outcome": result.outcome,
        "detail": result.detail,
        "tests": result.tests,
        "seeds": result.seeds,
        "seconds": round(result.seconds, 2),
    }
