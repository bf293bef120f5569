"""A disk whose fsyncs take a chosen time, and which loses what was not flushed when the power fails.

Only the length of a file goes back. A rename, a deletion or an overwrite in place is kept even without an fsync.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

SYNCED, FSYNC_NS = "trusted.synced", "trusted.fsync_ns"


def compiler_missing() -> str | None:
    return None if shutil.which("cc") else "cc is not installed (Debian: apt-get install gcc libc6-dev)"


def build_shim(directory: Path) -> Path:
    shim = directory / "shim.so"
    subprocess.run(["cc", "-O", "-shared", "-fPIC", "-o", shim, Path(__file__).with_name("shim.c")], check=True)
    return shim


class Disk:
    """The files below `root`, for processes that run with `environment`. Those that exist count as flushed."""

    def __init__(self, root: Path, shim: Path, *, can_lose_power: bool = False) -> None:
        self.root = root
        self.environment = {"LD_PRELOAD": str(shim), "LAB_DISK": str(root)}
        if can_lose_power:
            self.environment["LAB_DISK_RECORDS"] = "yes"
            for file in self._files():
                _set(file, SYNCED, file.stat().st_size)

    def slow_down(self, fsync_ms: float) -> None:
        """From now on, each fsync takes at least this long."""
        _set(self.root, FSYNC_NS, round(fsync_ms * 1e6))

    def lose_power(self) -> dict[str, int]:
        """Cut each file at its last fsync, once its writers are dead. Returns the bytes that each has lost."""
        lost = {}
        for file in self._files():
            size = file.stat().st_size
            synced = int.from_bytes(os.getxattr(file, SYNCED), sys.byteorder) if SYNCED in os.listxattr(file) else 0
            if synced < size:
                os.truncate(file, synced)
                lost[str(file.relative_to(self.root))] = size - synced
        return lost

    def _files(self) -> list[Path]:
        return [path for path in self.root.rglob("*") if path.is_file() and not path.is_symlink()]


def _set(path: Path, name: str, number: int) -> None:
    os.setxattr(path, name, number.to_bytes(8, sys.byteorder))
