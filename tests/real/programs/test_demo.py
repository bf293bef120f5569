"""The demo from its first line to its last, as a person without a terminal sees it."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

LIMIT_SECONDS = 120
COMMAND = [sys.executable, "-m", "trio_sentinel", "demo", "--plain", "--fast"]


@pytest.fixture
def tmp_path() -> Iterator[Path]:
    """A shorter one, because the path of a unix socket is limited."""
    with tempfile.TemporaryDirectory() as directory:
        yield Path(directory)


def processes_in(directory: Path) -> list[str]:
    """Command lines of running processes that name, or run in, something below `directory`."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                words = (entry / "cmdline").read_bytes().decode(errors="replace").replace("\0", " ")
                words += str((entry / "cwd").readlink())  # a server replaces its command line
            except OSError:
                continue
            if str(directory) in words:
                found.append(words)
    return found


def test_demo_shows_a_failover_and_leaves_nothing_behind(tmp_path: Path) -> None:
    place = {**os.environ, "TMPDIR": str(tmp_path)}
    done = subprocess.run(COMMAND, capture_output=True, text=True, timeout=LIMIT_SECONDS, env=place, check=False)
    said = done.stdout
    assert done.returncode == 0, said + done.stderr
    assert done.stderr == ""
    assert "\x1b" not in said, "no colours without a terminal"
    promoted = re.search(r"^  new master +(server-[bc])$", said, re.MULTILINE)
    assert promoted is not None, said
    assert re.search(rf"^  old master +a replica of {promoted[1]}$", said, re.MULTILINE), said
    assert re.search(r"^  all servers have the same data +yes$", said, re.MULTILINE), said
    assert re.search(r"^  writes unavailable +for [\d,]+ ms$", said, re.MULTILINE), said
    assert re.search(r"^  votes +.*for sentinel-[123]", said, re.MULTILINE), said
    assert len(re.findall(r"  \+switch-master$", said, re.MULTILINE)) == 3, "each sentinel told its clients"
    assert said.splitlines()[-1].startswith(f"OK: failover from server-a to {promoted[1]}, led by sentinel-")
    assert processes_in(tmp_path) == []
    assert list(tmp_path.iterdir()) == []


@pytest.mark.long
@pytest.mark.parametrize(("options", "children"), [((), 3), (("--dead-host",), 7)])
def test_interrupted_demo_ends_all_its_children(tmp_path: Path, options: tuple[str, ...], children: int) -> None:
    place = {**os.environ, "TMPDIR": str(tmp_path)}
    demo = subprocess.Popen(
        [*COMMAND, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=place
    )
    try:
        deadline = time.monotonic() + LIMIT_SECONDS
        while len(processes_in(tmp_path)) < children:
            assert demo.poll() is None and time.monotonic() < deadline, "the servers of the demo do not start"
            time.sleep(0.05)
        demo.send_signal(signal.SIGINT)
        said, _ = demo.communicate(timeout=30)
    finally:
        demo.kill()
    assert demo.returncode == 130, said
    assert "Traceback" not in said
    assert processes_in(tmp_path) == []
    assert list(tmp_path.iterdir()) == []


def summary_of(*options: str) -> dict[str, str]:
    done = subprocess.run([*COMMAND, *options], capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    return dict(re.findall(r"^  (\S.*?)  +(.+)$", done.stdout.partition("Summary")[2], re.MULTILINE))


@pytest.mark.long
@pytest.mark.slow
def test_demo_shows_a_split_brain_and_counts_its_lost_writes() -> None:
    found = summary_of("--partition")
    assert (found["old master fenced"], found["two writable masters"][:4]) == ("never", "for ")
    lost, acknowledged = map(int, found["acknowledged writes lost"].replace(",", "").split(" of "))
    assert 0 < lost < acknowledged


@pytest.mark.long
@pytest.mark.slow
def test_demo_shows_the_fence_of_durable_mode() -> None:
    found = summary_of("--partition", "--durable")
    assert found["old master fenced"].endswith("after the partition")
    assert found["two writable masters"] == "never"
    assert re.fullmatch(r"0 of [1-9][\d,]+", found["confirmed writes lost"])


@pytest.mark.long
@pytest.mark.slow
def test_demo_kills_the_master_in_durable_mode_too() -> None:
    assert summary_of("--durable")["all servers have the same data"] == "yes"


@pytest.mark.long
def test_demo_replaces_a_dead_host_without_losing_a_write_of_a_plain_client(tmp_path: Path, monkeypatch) -> None:
    """With this --down-after, only the silence of the host can cause the failover."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    found = summary_of("--dead-host", "--down-after", "600000")
    assert (found["acknowledged writes lost"], found["all servers have the same data"]) == ("0", "yes")
    assert found["old master"] == f"a replica of {found['new master']}"
    assert (processes_in(tmp_path), list(tmp_path.iterdir())) == ([], [])
