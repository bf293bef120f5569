"""Under a service that kills whoever calls chown, as Debian's for redis-sentinel does."""

from __future__ import annotations

import os
import platform
import subprocess
import sys
from pathlib import Path

import pytest

FORBID = """
import ctypes, struct, sys
load, equal, give = 0x20, 0x15, 0x06
numbers = (92, 93, 94, 260)  # chown, fchown, lchown, fchownat
steps = [(load, 0, 0, 0)] + [(equal, len(numbers) - at, 0, number) for at, number in enumerate(numbers)]
steps += [(give, 0, 0, 0x7FFF0000), (give, 0, 0, 0x80000000)]  # allow; kill the process
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
libc = ctypes.CDLL(None)
assert libc.prctl(38, 1, 0, 0, 0) == 0  # from now on nobody gains rights
assert libc.prctl(22, 2, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
"""
SAVE = """
from trio_sentinel.adapters.disk import save_file
save_file(sys.argv[1], b"new")
"""
JOURNAL = """
from trio_sentinel.adapters.journal_file import JournalFile
try:
    JournalFile(path=sys.argv[1] + ".journal", max_bytes=2**20, max_age_ms=10**9).open()
except OSError as error:
    print(error.strerror)
"""

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the numbers of the calls are those of x86-64")


def forbidden(program: str, path: Path) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-c", FORBID + program, str(path)]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_the_calls_are_forbidden(tmp_path: Path) -> None:
    assert forbidden("import os; os.chown(sys.argv[1], -1, -1)", tmp_path).returncode == -31


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give the file to another user")
def test_a_file_of_another_user_is_saved(tmp_path: Path) -> None:
    (path := tmp_path / "sentinel.conf").write_bytes(b"old")
    os.chown(path, 65534, 65534)
    done = forbidden(SAVE, path)
    assert (done.returncode, done.stderr) == (0, "")
    assert (path.read_bytes(), path.stat().st_uid, path.stat().st_gid) == (b"new", 65534, 65534)


def test_the_journal_does_not_end_the_process(tmp_path: Path) -> None:
    """SQLite calls chown as root, and only then."""
    done = forbidden(JOURNAL, tmp_path / "sentinel.conf")
    assert (done.returncode, done.stderr, "the service forbids" in done.stdout) == (0, "", os.geteuid() == 0)
