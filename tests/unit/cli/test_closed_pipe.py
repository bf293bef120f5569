"""A reader of the first line alone, as in ``trio-sentinel check FILE | head -n 1``, sees no traceback."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.long
@pytest.mark.parametrize("words", [("--help",), ("completion", "bash"), ("check", "FILE")])
def test_a_closed_pipe_ends_a_command_in_silence(tmp_path: Path, words: tuple[str, ...]) -> None:
    (conf := tmp_path / "sentinel.conf").write_text("port 14999\nbind 127.0.0.1\nsentinel monitor m 10.0.0.5 1 2\n")
    reader, writer = os.pipe()
    os.close(reader)
    command = [sys.executable, "-m", "trio_sentinel", *(str(conf) if word == "FILE" else word for word in words)]
    with open(writer, "wb") as out:
        done = subprocess.run(command, stdout=out, stderr=subprocess.PIPE, text=True, check=False, timeout=60)
    assert (done.returncode, done.stderr) == (141, "")
