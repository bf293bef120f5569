"""Half a minute of faults on three hosts: the first host is lost for a moment, two operators order a failover, and the
master is restarted with an old file. Time does not count here: `make hosts` judges that as well."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.lab.harness.hosts import hosts_missing
from tests.lab.harness.sentinels import REPOSITORY

pytestmark = [pytest.mark.real, pytest.mark.slow]

LIMIT_S = 280


def test_all_agree_after_random_faults_and_no_write_is_lost_that_a_replica_had(tmp_path: Path) -> None:
    missing = hosts_missing()
    if missing is not None:
        pytest.skip(f"left out: random faults on three hosts, because {missing}")
    words = [sys.executable, "-m", "tests.lab.hosts", "--seed", "204526", "--seconds", "14", "--patient"]
    words += ["--copy-delay", "15"]  # a busy machine has more time to promote a replica before it copies old data
    words += ["--timeline", str(tmp_path / "timeline.txt"), "--settle", "200"]
    done = subprocess.run(words, cwd=REPOSITORY, capture_output=True, text=True, timeout=LIMIT_S, check=False)
    story = tmp_path / "timeline.txt"
    assert done.returncode == 0, f"{done.stdout}{done.stderr}\n{story.read_text() if story.exists() else ''}"
