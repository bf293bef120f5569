"""The tests that docs/testing.md shows pass as a user runs them: in a directory of their own."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

PAGE = Path(__file__).resolve().parents[3] / "docs/testing.md"


@pytest.mark.long
def test_the_tests_of_the_page_pass(tmp_path: Path) -> None:
    shown = re.findall(r"^```python\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    for number, program in enumerate(shown):
        (tmp_path / f"test_{number}.py").write_text(program)
    command = [sys.executable, "-m", "pytest", "-q", "--strict-markers", "-p", "no:cacheprovider", "--timeout=120", "."]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    tests = sum(program.count("def test_") for program in shown)
    assert f"{tests + 1} passed" in done.stdout  # anyio runs its test on asyncio and on Trio
