"""docs/parity.md lists the commands, directives and INFO fields that some programs lack; running ones confirm it."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from tests.lab.harness.sentinels import Kind
from tests.lab.harness.servers import redis7_missing
from tests.real.parity.servers import Rival
from tests.real.parity.wires import Items, Value, Wire, encoded
from trio_sentinel.wire.conf import directives

PAGE = Path(__file__).resolve().parents[3] / "docs" / "parity.md"
ALONE, WITH_VALKEY = 1, 2
"""Columns of the table: what only trio-sentinel knows, and what Valkey knows as well but Redis 7.0 does not."""


def named(row: str, column: int) -> set[str]:
    """The names in one cell of the table."""
    _, _, table = PAGE.read_text().partition("\n## Commands and fields by implementation\n")
    (line,) = [line for line in table.partition("\n## ")[0].splitlines() if line.startswith(f"| {row} |")]
    cell = line.split(" | ")[column]
    return {name.lower().replace("sentinel ", "sentinel|").replace(" ", "|") for name in re.findall(r"`([^`]+)`", cell)}


def _ask(rival: Rival, *words: bytes) -> list[str]:
    """The texts in the reply."""
    wire = Wire(rival.port)
    (reply,) = wire.ask(encoded(words), at_least=1, timeout_s=5.0)
    wire.end()
    parts = reply.items if isinstance(reply, Items) else (reply,)
    return [part.text for part in parts if isinstance(part, Value)]


def _commands(rival: Rival) -> set[str]:
    return set(_ask(rival, b"COMMAND", b"LIST"))


def _fields(rival: Rival) -> set[str]:
    (text,) = _ask(rival, b"INFO")
    return set(re.findall(r"^(\w+):", text, re.MULTILINE))


@pytest.mark.parametrize(("row", "known"), [("commands", _commands), ("`INFO` fields", _fields)])
def test_the_page_names_what_the_programs_know(
    rivals: Mapping[Kind, Rival], row: str, known: Callable[[Rival], set[str]]
) -> None:
    ours = known(rivals[Kind.OURS])
    alone = ours - known(rivals[Kind.VALKEY]) - {"redis_mode"}  # the page tells of this one in words
    optional = {"problem0", "sentinel_crash_after_milliseconds", "sentinel_host_after_milliseconds"}
    assert alone == named(row, ALONE) - optional
    if Kind.REDIS7 in rivals:
        assert ours - alone - known(rivals[Kind.REDIS7]) == named(row, WITH_VALKEY)


def _knows(kind: Kind, line: str, directory: Path) -> bool:
    """Whether a program knows the directive of a line, which has no valid value."""
    conf = directory / "sentinel.conf"
    conf.write_text(f"{line}\n")
    done = subprocess.run(kind.command(conf), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert "FATAL CONFIG FILE ERROR" in done.stderr
    return "Bad directive" not in done.stderr


@pytest.mark.long
@pytest.mark.parametrize("kind", [Kind.VALKEY, Kind.REDIS7])
def test_the_page_names_the_directives_that_redis_refuses(kind: Kind, tmp_path: Path) -> None:
    if kind is Kind.REDIS7 and redis7_missing() is not None:
        pytest.skip(redis7_missing())
    unknown = {name for name in directives.KINDS if not _knows(kind, name, tmp_path)}
    newer = {name for name in named("directives", WITH_VALKEY) if "|" not in name}
    assert unknown == (newer if kind is Kind.REDIS7 else set())
