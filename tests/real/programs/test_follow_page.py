"""The programs in docs/follow.md follow a master that freezes, whoever the sentinels are."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from tests.lab.harness.lab import LOOPBACK, Kind, Lab, Monitor
from tests.lab.harness.processes import Child

pytestmark = pytest.mark.real

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "docs/follow.md"


def programs() -> list[str]:
    """The programs of the page."""
    return re.findall(r"^```python\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)


def run(program: str, path: Path, sentinels: list[int]) -> Child:
    """Start a program as a user does."""
    path.write_text(program)
    words = [sys.executable, str(path), *(f"{LOOPBACK}:{port}" for port in sentinels)]
    child = Child(path.stem, words, out_path=path.with_suffix(".out"), cwd=path.parent)
    child.spawn()
    return child


@pytest.mark.long
def test_clients_of_a_frozen_master_go_on_at_the_new_one(lab: Lab, tmp_path: Path) -> None:
    master, first, second = lab.trio_of_servers()
    sentinels = lab.quorum([Kind.OURS, Kind.OURS, Kind.VALKEY], Monitor(master.port))
    ports = [sentinel.port for sentinel in sentinels]
    *moving, confirming, reading = programs()
    running = [run(program, tmp_path / f"program{number}.py", ports) for number, program in enumerate(moving)]
    reader = run(reading, tmp_path / "reader.py", ports)
    writer = run(confirming, tmp_path / "writer.py", ports)
    try:
        for child in running:
            started = f"the master is {LOOPBACK}:{master.port}\n"
            lab.wait_until(lambda child=child, text=started: text in child.output(), f"{child.name} has started")  # type: ignore[misc]
        lab.wait_until(lambda: master.info("clients")["blocked_clients"] == 1, "the third program waits for a job")
        assert reader.wait_exit(60.0) == 0, reader.output()
        assert reader.output() == "a replica says b'hello'\n"
        assert (writer.wait_exit(60.0), writer.output()) == (0, "order 1 is confirmed\n")
        master.stop()
        for child in running:
            assert child.wait_exit(60.0) == 0, child.output()
    finally:
        for child in (*running, reader, writer):
            child.clean_up()
    for child in running:
        moved = [server for server in (first, second) if f"now {LOOPBACK}:{server.port}" in child.output()]
        assert [server.role for server in moved] == ["master"], child.output()
