"""Signals right after the start."""

from __future__ import annotations

import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest

pytestmark = pytest.mark.real

LIMIT_S = 120


def test_from_its_first_answer_on_sigterm_ends_a_sentinel_in_order(tmp_path: Path) -> None:
    (tmp_path / "sentinel.conf").write_text(f"port 0\nunixsocket {tmp_path}/s\n")
    command = [sys.executable, "-m", "trio_sentinel", str(tmp_path / "sentinel.conf")]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process, socket.socket(socket.AF_UNIX) as client:
        try:
            while client.connect_ex(f"{tmp_path}/s"):
                assert process.poll() is None
                time.sleep(0.002)
            client.settimeout(LIMIT_S)
            client.sendall(b"PING\r\n")
            assert client.recv(100) == b"+PONG\r\n"
            process.terminate()
            assert process.wait(LIMIT_S) == 0
        finally:
            process.kill()
