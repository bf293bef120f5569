"""The examples in docs/simulate.md and docs/simulator.md can be run."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from trio_sentinel.sim.cli.command import _parsed
from trio_sentinel.sim.search.options import parse

DOCS = Path(__file__).parents[3] / "docs"
PAGES = ("simulate.md", "simulator.md")


def _commands(page: str) -> list[tuple[str, str]]:
    """The commands of a page, from examples and from tables."""
    text = (DOCS / page).read_text()
    return re.findall(r"^ {4,}(trio-sentinel simulate.*)$|`(trio-sentinel simulate[^`]+)`", text, re.MULTILINE)


@pytest.mark.parametrize("page", PAGES)
def test_every_command_of_a_page_is_accepted(page: str) -> None:
    commands = ["".join(found) for found in _commands(page)]
    assert len(commands) >= 3
    for command in commands:
        args = _parsed(shlex.split(command, comments=True)[2:])
        if args.replay is not None:
            parse(args.replay)


@pytest.mark.long
@pytest.mark.slow
def test_the_program_of_the_page_prints_warnings_and_recommendations(capsys: pytest.CaptureFixture[str]) -> None:
    (program,) = re.findall(r"^```python\n(.*?)^```$", (DOCS / "simulate.md").read_text(), re.DOTALL | re.MULTILINE)
    exec(compile(program.replace("runs=3", "runs=1"), "simulate.md", "exec"), {})
    out = capsys.readouterr().out
    assert "min-replicas-to-write is not set" in out
    assert "writes were lost" in out
