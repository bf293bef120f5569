"""Days that the search has found."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import redis7_missing

pytestmark = [pytest.mark.real, pytest.mark.long]


@pytest.mark.parametrize("setup", ["durable", "available"])
def test_two_rebuilt_hosts_copy_the_one_that_has_booted_first(setup: str, tmp_path: Path) -> None:
    if missing := redis7_missing():
        pytest.skip(missing)
    day = Path(__file__).with_name("schedules") / "data-boots-before-two-rebuilt-hosts.json"
    command = [sys.executable, "-m", "tests.lab", "search", "--replay", day, "--setup", setup, "--logs", tmp_path]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False)
    if done.stderr.startswith("The search cannot run"):
        pytest.skip(done.stderr.strip())
    if done.returncode:
        pytest.fail(done.stdout + done.stderr)
    assert "it needs an operator" not in done.stdout
