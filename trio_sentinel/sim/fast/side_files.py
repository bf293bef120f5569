"""The directory of an append-only file as ``serve`` sees it, and the records that it keeps there.

This module supplies only what the real ``serve`` can observe. Every claim is made by ``serve/control.py``.
"""

from __future__ import annotations

from attrs import Factory, define

from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import FileEnd
from trio_sentinel.serve import control
from trio_sentinel.serve.control import Control, Exit, Extent, Files, Running
from trio_sentinel.sim.fast.persistence import Disk, Dump, Persistence
from trio_sentinel.sim.fast.stream import WRITE_BYTES


@define(eq=False)
class SideFiles:
    """Those of one server."""

    records: Control = Factory(Control)
    inode: int = 1
    """Of the directory. It changes when that is replaced."""
    copies: int = 0
    """How often an operator has copied files into it, which gives the base file new times."""
    resync_file_ms: int | None = None
    """When the temporary file of a full resynchronisation was created, if it exists."""
    snapshots: int = 0
    """How many the server has received, and made its dump. Its own dumps are not simulated."""
    is_dump_newest: bool = False

    def replace_directory(self) -> None:
        """An operator deletes the directory, or puts a copy in its place."""
        self.inode, self.resync_file_ms = self.inode + 1, None

    def receive_snapshot(self) -> None:
        """The server flushes it as its dump, before it loads it."""
        self.snapshots, self.is_dump_newest = self.snapshots + 1, True

    def start(self, disk: Disk, now_s: int, *, is_master: bool) -> Title:
        """The notes for a server that is about to load its file."""
        file = disk.file if disk.mode is Persistence.AOF else None
        files = self.look(disk, file)
        self.records, notes = control.starting(
            control.inspected(self.records, files),
            files,
            None if file is None or is_master else end_of(file),
            carried=None if file is None else file.rewrite.carried,
            flushes=disk.flushes,
            now_s=now_s,
        )
        return notes

    def check(self, disk: Disk, file: Dump, *, is_current: bool, is_settled: bool, is_loading: bool) -> None:
        """What ``serve/flushing.py`` does once a second. `file` has what the server has written by now."""
        if disk.flushes or self.records.flushed is not None:
            server = Running(disk.flushes, is_current=is_current, is_settled=is_settled, is_loading=is_loading)
            self.records = control.checked(self.records, self.look(disk, file), server)

    def note_exit(self, disk: Disk, *, is_clean: bool = False) -> None:
        """``serve`` has seen its server exit."""
        files = self.look(disk, disk.file)
        self.records = control.exited(self.records, files, Exit(is_clean=is_clean))

    def look(self, disk: Disk, file: Dump | None) -> Files:
        """As ``serve/control_files.py`` does."""
        if file is None or disk.mode is not Persistence.AOF:
            return Files(is_enabled=disk.mode is Persistence.AOF)
        sequence, size = file.rewrite.sequence, (file.data.commands - file.rewrite.data.commands) * WRITE_BYTES
        dump = (0, self.snapshots)
        return Files(
            has_data=True,
            fingerprint=b"%d %d" % (self.inode, disk.writes),
            identity=f"{self.inode} {self.resync_file_ms}".encode(),
            sizes=f"{sequence} {size}",
            extent=Extent(sequence, f"{sequence}.incr", 0, size, f"{sequence}.base", (0, self.copies), None, dump),
            is_dump_newest=self.is_dump_newest,
        )


def end_of(file: Dump) -> FileEnd:
    """What ``serve/aof_tail.py`` counts. It cannot read a marker in the base file, even if no write has followed."""
    data, base = file.data, file.rewrite.data
    is_marked = data.marker is not None and base.markers < data.markers
    tail_bytes = (data.offset - (data.marked_at if is_marked else base.offset)) * WRITE_BYTES
    return FileEnd(data.marker if is_marked else None, tail_bytes, replicated_bytes=tail_bytes)
