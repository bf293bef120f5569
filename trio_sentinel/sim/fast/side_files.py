"""The directory of an append-only file as ``serve`` sees it, and the records that it keeps there.

This module supplies only what the real ``serve`` can observe. Every claim is made by ``serve/control.py``.
"""

from __future__ import annotations

from attrs import Factory, define

from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import FileEnd
from trio_sentinel.serve import control
from trio_sentinel.serve.control import Control, Exit, Files, Running
from trio_sentinel.sim.fast.persistence import Disk, Dump, Persistence
from trio_sentinel.sim.fast.stream import WRITE_BYTES


@define(eq=False)
class SideFiles:
    """Those of one server."""

    records: Control = Factory(Control)
    inode: int = 1
    """Of the directory. It changes when that is replaced."""
    resync_file_ms: int | None = None
    """When the temporary file of a full resynchronisation was created, if it exists."""

    def replace_directory(self) -> None:
        """An operator deletes the directory, or puts a copy in its place."""
        self.inode, self.resync_file_ms = self.inode + 1, None

    def start(self, disk: Disk, now_s: int, *, is_master: bool) -> Title:
        """The notes for a server that is about to load its file."""
        file = disk.file if disk.mode is Persistence.AOF else None
        self.records, notes = control.starting(
            self.records,
            self._look(disk, has_files=file is not None),
            None if file is None or is_master else end_of(file),
            carried=None if file is None else file.rewrite.carried,
            flushes=disk.flushes,
            now_s=now_s,
        )
        return notes

    def check(self, disk: Disk, *, is_current: bool, is_settled: bool) -> None:
        """What ``serve/flushing.py`` does once a second."""
        if disk.flushes or self.records.flushed is not None:
            server = Running(disk.flushes, is_current=is_current, is_settled=is_settled)
            self.records = control.checked(self.records, self._look(disk, has_files=True), server)

    def note_exit(self, disk: Disk, *, is_clean: bool = False) -> None:
        """``serve`` has seen its server exit."""
        files = self._look(disk, has_files=disk.file is not None)
        self.records = control.exited(self.records, files, Exit(is_clean=is_clean))

    def _look(self, disk: Disk, *, has_files: bool) -> Files:
        if not (has_files and disk.mode is Persistence.AOF):
            return Files(is_enabled=disk.mode is Persistence.AOF)
        return Files(
            has_data=True,
            fingerprint=b"%d %d" % (self.inode, disk.writes),
            identity=f"{self.inode} {self.resync_file_ms}".encode(),
        )


def end_of(file: Dump) -> FileEnd:
    """What ``serve/aof_tail.py`` counts. It cannot read a marker in the base file, even if no write has followed."""
    data, base = file.data, file.rewrite.data
    is_marked = data.marker is not None and base.markers < data.markers
    tail_bytes = (data.offset - (data.marked_at if is_marked else base.offset)) * WRITE_BYTES
    return FileEnd(data.marker if is_marked else None, tail_bytes, replicated_bytes=tail_bytes)
