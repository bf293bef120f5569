"""Disks that are slow, fill up, or lose power. All but the first need root and a mount namespace of their own."""

from __future__ import annotations

import fcntl
import os
import shutil
import struct
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.lab.harness.waiting import wait_until

_LOOP_MAJOR, _EXT4_IOC_SHUTDOWN, _WITHOUT_JOURNAL = 7, 0x8004587D, struct.pack("I", 2)
CACHED_BYTES = 8 * 2**20
"""A file that loses more than this is not torn: it ends where the file system has left it."""


def compiler_missing() -> str | None:
    return None if shutil.which("cc") else "cc is not installed (Debian: apt-get install gcc libc6-dev)"


class SlowFsync:
    """Delays the fsyncs of the processes that run with `environment`. It keeps its files in `directory`."""

    def __init__(self, directory: Path) -> None:
        self._directory, library = directory, directory / "slow_fsync.so"
        source = Path(__file__).with_name("slow_fsync.c")
        subprocess.run(["cc", "-O", "-shared", "-fPIC", "-o", library, source], check=True)
        self.environment = {"LD_PRELOAD": str(library), "LAB_DISK": str(directory)}

    def slow_down(self, fsync_ms: float) -> None:
        """From now on, each fsync takes this much longer."""
        os.setxattr(self._directory, "trusted.fsync_ns", round(fsync_ms * 1e6).to_bytes(8, sys.byteorder))


class _Cached(NamedTuple):
    """A file as its writer last saw it."""

    about: os.stat_result
    end: bytes


class Volume:
    """An empty ext4 file system in the file `image`, mounted on `path`."""

    def __init__(self, path: Path, image: Path, megabytes: int = 768) -> None:
        self.path, self._image, self._megabytes = path, image, megabytes
        self._cached: dict[Path, _Cached] = {}
        self._format()

    def replace(self) -> None:
        """By an empty one. No process may be using it."""
        self._unmount()
        self._format()

    def fill(self, leave: int) -> None:
        """Another program takes all but `leave` bytes."""
        self._assert_mounted()
        with suppress(OSError), open(self.path / "filler", "ab") as file:
            size = file.tell()
            for step in (2**26, 2**20, 2**12):
                with suppress(OSError):
                    while shutil.disk_usage(self.path).free - step >= leave:
                        os.posix_fallocate(file.fileno(), size, step)
                        size += step
            os.fsync(file.fileno())

    def free(self) -> None:
        (self.path / "filler").unlink(missing_ok=True)
        subprocess.run(["sync", self.path], check=True)  # or a power failure could bring the file back

    def lose_power(self) -> None:
        """Neither the page cache nor the journal reaches the disk any more. Freeze its processes first."""
        self._assert_mounted()
        self._cached = {}
        for path in (one for one in self.path.rglob("*") if one.is_file() and one.name != "filler"):
            with suppress(OSError), path.open("rb") as file:
                about = os.fstat(file.fileno())
                count = min(about.st_size, CACHED_BYTES)
                self._cached[path] = _Cached(about, os.pread(file.fileno(), count, about.st_size - count))
        directory = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(directory, _EXT4_IOC_SHUTDOWN, _WITHOUT_JOURNAL)
        os.close(directory)

    def recover(self, tearing: Random | None) -> dict[str, tuple[int, int]]:
        """Mount it again, once its processes are dead. With `tearing`, each file ends at a random byte of what was
        appended without a flush, which ext4 rarely does by itself. Returns how many of those bytes each file has kept
        and lost."""
        self._unmount()
        self._mount()
        cuts = {}
        # Of the names of a file, the last is the one in a subdirectory: the server's own, and not a link of ``serve``.
        names = {cached.about.st_ino: path for path, cached in self._cached.items() if path.exists()}
        for path in names.values():
            before, end = self._cached[path]
            with suppress(OSError):  # the disk is full
                after = path.stat()
                if after.st_ino == before.st_ino and (unflushed := before.st_size - after.st_size) > 0:
                    is_prefix = unflushed <= len(end) and path.read_bytes().endswith(end[:-unflushed])
                    if kept := tearing.randint(0, unflushed) if tearing and is_prefix else 0:
                        _append(path, end[-unflushed:][:kept], before)
                    cuts[path.name] = (kept, unflushed - kept)
        return cuts

    def _format(self) -> None:
        self._image.unlink(missing_ok=True)
        words = ["mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-N", "4096", "-J", "size=8"]
        subprocess.run([*words, self._image, f"{self._megabytes}M"], check=True, stdout=subprocess.DEVNULL)
        self._mount()
        (self.path / "lost+found").rmdir()

    def _mount(self) -> None:
        subprocess.run(["mount", "-o", "loop,discard", self._image, self.path], check=True)

    def _unmount(self) -> None:
        words = ["umount", self.path]
        wait_until(lambda: not subprocess.run(words, capture_output=True, check=False).returncode, f"{words} works")

    def _assert_mounted(self) -> None:
        """The machine's own file system must never be filled or shut down."""
        assert self.path.is_mount() and os.major(self.path.stat().st_dev) == _LOOP_MAJOR, self.path


def _append(path: Path, data: bytes, written: os.stat_result) -> None:
    with path.open("ab", buffering=0) as file:
        file.write(data)
        os.utime(path, ns=(written.st_atime_ns, written.st_mtime_ns))
        os.fsync(file.fileno())
