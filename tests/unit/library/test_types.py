"""A program that installs the wheel gets types: its type checker finds misspelt names and wrong values."""

from __future__ import annotations

import importlib.util
import json
import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[3]
CONSUMER = Path(__file__).with_name("consumer")
WRONG = (CONSUMER / "wrong.txt").read_text().splitlines()
MISTAKES = {number for number, line in enumerate(WRONG, 1) if "  # " in line}

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The consumer's project, with the content of our wheel in ``site``."""
    directory = tmp_path_factory.mktemp("project")
    builder = "from hatchling.build import build_wheel; import sys; print(build_wheel(sys.argv[1]))"
    built = subprocess.run(
        [sys.executable, "-c", builder, str(directory)], cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert built.returncode == 0, built.stderr
    with zipfile.ZipFile(directory / built.stdout.split()[-1]) as wheel:
        wheel.extractall(directory / "site")
    for name in ("right", "wrong"):  # not .py here: our own checks would find the mistakes
        shutil.copy(CONSUMER / f"{name}.txt", directory / f"{name}.py")
    return directory


def found_by_mypy(project: Path) -> dict[str, set[int]]:
    # It says nothing about what installed packages import. Here ours is no installed one, and trio-util has no types.
    (project / "mypy.ini").write_text("[mypy]\nstrict = True\n[mypy-trio_util.*]\nignore_missing_imports = True\n")
    command = [sys.executable, "-m", "mypy", "--cache-dir", str(project / "cache"), "right.py", "wrong.py"]
    places = {**os.environ, "MYPYPATH": str(project / "site")}
    places.pop("PYTHONPATH", None)
    done = subprocess.run(command, cwd=project, env=places, capture_output=True, text=True, check=False)
    found: dict[str, set[int]] = {"right.py": set(), "wrong.py": set()}
    for name, line in re.findall(r"^([^:\n]+):(\d+): error", done.stdout, re.MULTILINE):
        found.setdefault(name, set()).add(int(line))
    assert "Found" in done.stdout, done.stdout + done.stderr
    return found


def found_by_pyright(project: Path) -> dict[str, set[int]]:
    settings = {
        "extraPaths": [str(project / "site")],
        "include": ["right.py", "wrong.py"],
        "typeCheckingMode": "strict",
        "reportUnusedExpression": False,
    }
    (project / "pyrightconfig.json").write_text(json.dumps(settings))
    command = [sys.executable, "-m", "basedpyright", "--outputjson", "--pythonpath", sys.executable]
    done = subprocess.run(command, cwd=project, capture_output=True, text=True, check=False)
    found: dict[str, set[int]] = {"right.py": set(), "wrong.py": set()}
    for problem in json.loads(done.stdout)["generalDiagnostics"]:
        if problem["severity"] == "error":
            found.setdefault(Path(problem["file"]).name, set()).add(problem["range"]["start"]["line"] + 1)
    return found


@pytest.mark.long
def test_mypy_finds_every_mistake_and_no_other(project: Path) -> None:
    assert found_by_mypy(project) == {"right.py": set(), "wrong.py": MISTAKES}


@pytest.mark.skipif(importlib.util.find_spec("basedpyright") is None, reason="basedpyright is not installed")
@pytest.mark.long
def test_pyright_finds_every_mistake_and_no_other(project: Path) -> None:
    assert found_by_pyright(project) == {"right.py": set(), "wrong.py": MISTAKES}
