"""What a power failure leaves of the journal, on a real file system."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.processes import REPOSITORY

pytestmark = pytest.mark.real

PROGRAM = """
import sys
from datetime import UTC, datetime
from pathlib import Path

from tests.lab.harness.disks import Volume
from trio_sentinel.adapters.journal_file import JournalFile
from trio_sentinel.reports.history import JournalEntry

(folder := Path(sys.argv[1], "volume")).mkdir()
volume = Volume(folder, Path(sys.argv[1], "image"), megabytes=64)
journal = JournalFile(path=str(folder / "journal"), max_bytes=2**20, max_age_ms=2**30)
journal.open()
for number, event in enumerate(("+switch-master", "data-loss", "+slave"), 1):
    journal.write([JournalEntry(id=number, at=datetime.now(UTC), event=event, text="")], [])
volume.lose_power()
journal.close()
volume.recover(None)
journal.open()
print(*(entry.event for entry in journal.entries(None, None, 9)))
"""


@pytest.mark.skipif(os.geteuid() != 0 or not Path("/dev/loop-control").exists(), reason="needs root and loop devices")
def test_a_loss_report_and_what_came_before_survive(tmp_path: Path) -> None:
    command = ["unshare", "--mount", sys.executable, "-c", PROGRAM, tmp_path]
    done = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=False)
    if "Operation not permitted" in done.stderr:
        pytest.skip("this machine allows no mounts")
    assert done.stdout.split()[:2] == ["+switch-master", "data-loss"], done.stderr
