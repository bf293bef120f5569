"""The lab's disk loses what a real one may, and its judge recognises false loss reports."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.disks.disk import Disk, build_shim, compiler_missing
from tests.lab.disks.power import false_reports
from tests.lab.harness.machines import hosts_missing

WRITER = """
import os
for name, flush in (("temporary", os.fsync), ("appended", os.fdatasync), ("unsynced", id), ("old", id)):
    with open(name, "ab", buffering=0) as file:
        file.write(b"first"), flush(file), file.write(b"second")
os.rename("temporary", "renamed")
"""


def test_a_power_failure_cuts_each_file_at_its_last_fsync(tmp_path: Path) -> None:
    if missing := compiler_missing() or hosts_missing():
        pytest.skip(missing)
    (root := tmp_path / "disk").mkdir()
    (root / "old").write_text("installed")
    disk = Disk(root, build_shim(tmp_path), can_lose_power=True)
    subprocess.run([sys.executable, "-c", WRITER], cwd=root, env=disk.environment, check=True)
    disk.lose_power()
    files = {file.name: file.read_text() for file in root.iterdir()}
    assert files == {"renamed": "first", "appended": "first", "unsynced": "", "old": "installed"}


@pytest.mark.parametrize(
    ("fields", "lost", "unanswered", "is_false"),
    [
        ({"confirmed": "kept"}, 0, 3, False),
        ({"confirmed": "kept"}, 1, 3, True),
        ({"verdict": "none"}, 1, 0, True),
        ({"confirmed": "at-risk"}, 1, 0, False),
        ({"verdict": "lost"}, 0, 0, True),
        ({"verdict": "lost", "commands": 3}, 1, 2, False),
        ({"verdict": "lost", "commands": 4}, 1, 2, True),
        ({"verdict": "lost", "bytes": 10**6}, 1, 2, True),
    ],
)
def test_a_report_may_neither_deny_nor_invent_a_loss(fields: dict, lost: int, unanswered: int, is_false: bool) -> None:
    report = {"verdict": "unknown", "confirmed": "unknown", "commands": None, "bytes": None} | fields
    assert bool(false_reports([report], lost, unanswered, 30)) is is_false
