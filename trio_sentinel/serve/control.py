"""What `serve` claims about the append-only files of its server, and how a start, a check and an exit change that.

Pure: ``control_files.py`` stores the records, each in a file ``appendonly.aof.SUFFIX``, and the simulator keeps them in
memory. A claim that is missing makes the sentinels wait or warn. A false one can lose writes.

| suffix | claim | made | void |
|---|---|---|---|
| ``stopped`` | `serve` saw the last exit, so it was no power failure | at each exit | at the next start |
| ``cut`` | a power failure may have cut the file here | at a start without ``stopped`` | once the file ends elsewhere |
| ``clean`` | the files have all that was in memory | at a clean shutdown | at the next start, or if a file changes |
| ``in-sync`` | it was a replica with a link then | with ``clean`` | if a file changes |
| ``as-master`` | it was a master then | with ``clean`` | with ``clean`` |
| ``flushed`` | the files have every acknowledged write | by `checked` | without flushing, or with a new `identity` |
| ``extent`` | ... and so they are at least this new | by each `checked` | with ``flushed`` |

One more record, ``provenance``, has its rules in ``provenance.py``.

A start turns them into notes in the server's title:

| note | the files that this process has loaded | from |
|---|---|---|
| ``position=...,whole`` | were not cut by a power failure | ``stopped``, ``cut`` |
| ``stopped=clean`` | are those of a clean shutdown, and whole | ``clean`` |
| ``flushes=...,complete=1`` | have every write that the server has ever acknowledged | ``flushed``, ``extent`` |
"""

from __future__ import annotations

from typing import NamedTuple

from trio_sentinel.model.records.title import Title
from trio_sentinel.model.values import FileEnd, Flushing, Marker


class Extent(NamedTuple):
    """How far the files reach. A server only appends to its newest incremental file, or begins one with a higher
    number, and never changes a base file."""

    sequence: int
    name: str
    inode: int
    size: int
    """These four describe the newest incremental file."""
    base: str = ""
    base_stamp: tuple[int, int] = (0, 0)
    """Its inode and mtime."""
    manifest_times: tuple[int, int] | None = None
    """Its mtime and ctime, which reveal a copy that has kept the stamp of the base file. `serve` links that file, so
    its own ctime proves nothing. None if a hard link or a change of owner may explain a new ctime here too."""
    dump_stamp: tuple[int, int] | None = None
    """The inode and mtime of the dump. In a record: of the last one that was known to have no more than the files."""


class Control(NamedTuple):
    """The records of the table above. None stands for an absent one."""

    saw_exit: bool = False
    cut: bytes | None = None
    clean: bytes | None = None
    in_sync: bytes | None = None
    as_master: bytes | None = None
    """This and the two before are a `Files.fingerprint`."""
    flushed: bytes | None = None
    """A `Files.identity`."""
    extent: Extent | None = None
    """Release 0.4.0 keeps ``flushed`` without it. One from before a rollback is still a lower bound."""
    sizes_at_exit: str | None = None
    """The `Files.sizes` in ``stopped``."""


class Files(NamedTuple):
    """One look at the append-only files. None stands for what could not be examined."""

    is_enabled: bool = True
    """``appendonly``"""
    has_data: bool = False
    """Whether the server loads them, and not a dump or nothing."""
    fingerprint: bytes | None = None
    """Changes if a file is written, or replaced by a copy."""
    identity: bytes | None = None
    """Changes if their directory is replaced by a copy, and while a full resynchronisation is not stored."""
    sizes: str | None = None
    """Changes with the name or the size of any file."""
    extent: Extent | None = None
    unlisted: frozenset[str] = frozenset()
    """The files in the directory that the manifest does not name."""
    is_dump_newest: bool = False
    """Whether the dump got its name after the last write to the files."""


class Running(NamedTuple):
    """What a running server reports."""

    flushes: bool
    """Whether it flushes each write before it acknowledges it."""
    is_current: bool = False
    """Whether it is a master, or has a link to one."""
    is_settled: bool = False
    """Whether it appends to its files, and neither loads nor rewrites them."""
    is_loading: bool = False
    """It may cut its file then."""
    owes_rewrite: bool = False
    """Whether a rewrite has failed or has to wait."""
    is_syncing: bool = False
    """Whether it receives a snapshot."""
    stores_snapshots: bool = True
    """Whether it makes a snapshot its dump before it loads that (``repl-diskless-load disabled``)."""


class Exit(NamedTuple):
    """How a server has ended."""

    is_clean: bool = False
    """Whether it has shut down, with all its data on the disk."""
    is_in_sync: bool = False
    """Whether it was a replica with a link to its master."""
    is_master: bool = False


def inspected(control: Control, files: Files) -> Control:
    """The records before `starting`, and before `serve` itself cuts any file. ``flushed`` is void unless these
    are the files that the last process has left."""
    if control.flushed is None or files.extent is None:
        return _unflushed(control)
    extent = control.extent or files.extent._replace(size=0)  # its end may be torn
    is_unchanged = not control.saw_exit or control.sizes_at_exit in (None, files.sizes)
    if not (is_unchanged and _has_grown_from(extent, files)) or _may_lack_snapshot(control, extent, files):
        return _unflushed(control)
    found = files.extent
    return control._replace(extent=extent._replace(manifest_times=found.manifest_times, dump_stamp=found.dump_stamp))


def _may_lack_snapshot(control: Control, old: Extent, files: Files) -> bool:
    """Whether the server may have acknowledged a snapshot that is not in the files. A power failure can erase the
    temporary file that shows this in the `identity`. But the server has flushed the snapshot as its dump before it
    loaded it, and has not written to the files since. Its own dump looks the same, until the next check or write."""
    is_new = files.extent is not None and files.extent.dump_stamp != old.dump_stamp
    return is_new and files.is_dump_newest and not control.saw_exit


def _has_grown_from(old: Extent, files: Files) -> bool:
    """Whether a server can have made `files` out of `old`. The record may lag by any number of writes and rewrites."""
    new = files.extent
    assert new is not None
    was, now = old.manifest_times, new.manifest_times
    is_touched = was is not None and now is not None and was[0] == now[0] and was != now
    if is_touched or (old.base == new.base and old.base_stamp != new.base_stamp):
        return False
    if old.sequence == new.sequence:
        return old.inode == new.inode and old.size <= new.size
    # A server deletes a file before it drops it from the manifest. The manifest of another server does not name it.
    return old.sequence < new.sequence and old.name not in files.unlisted


def _unflushed(control: Control) -> Control:
    return control._replace(flushed=None, extent=None)


def starting(
    control: Control,
    files: Files,
    end: FileEnd | None,
    *,
    carried: Marker | None = None,
    flushes: bool = False,
    acknowledges_early: bool = False,
    is_restored: bool = False,
    now_s: int,
) -> tuple[Control, Title]:
    """The records to save before a server starts, and the notes for its title. `end` is None if the files were not
    counted. A clean shutdown does not make a file complete, because it may have been incomplete before.
    `acknowledges_early`: its settings do not suffice. Release 0.4.0 has kept ``flushed`` for such a server too."""
    position, cut = None, control.cut
    if end is not None:
        # A cut outlasts clean exits, until the server has written or replicated again.
        place = Title(position=FileEnd(end.marker, end.tail_bytes)).render().strip().encode()
        cut = cut if control.saw_exit else place
        position = end._replace(is_whole=place != cut, noted_at_s=now_s)
    elif files.is_enabled and not files.has_data:  # so the sentinels know from the first day that it will be counted
        position = FileEnd(None, 0, replicated_bytes=0)
    is_complete = files.is_enabled and _matches(control.flushed, files.identity) and not acknowledges_early
    notes = Title(
        position=position,
        carried=carried if position is not None and position.marker is None else None,
        flushing=Flushing(now_s, flushes and not acknowledges_early, is_complete) if flushes or is_complete else None,
        restored_start_s=now_s if is_restored else None,
    )
    after = control._replace(
        saw_exit=control.saw_exit and not files.is_enabled,  # ``data_files.py`` needs it while appendonly is off
        cut=cut,
        clean=None,
    )
    if not (flushes and is_complete):  # also without the directory: a new one may get the same inode number
        after = _unflushed(after)
    # A server can be stopped cleanly while it loads a backup.
    return after, notes.with_clean_start(now_s) if is_clean(control, files) and not is_restored else notes


def damaged(control: Control) -> Control:
    """The records once the files themselves show that they are not what their server had (``torn_tail.py``)."""
    return _unflushed(control)._replace(saw_exit=False, clean=None)


def checked(control: Control, files: Files, server: Running) -> Control:
    """The records while the server runs. `server` must be newer than `files`, so that it shows any rewrite in them,
    and has flushed all that they have.

    A file that was cut stays incomplete until its server has copied a master, or has become one. A rewrite that has
    failed or has to wait leaves no trace in the `identity`."""
    is_unnoticed = server.is_syncing and not server.stores_snapshots  # by `_may_lack_snapshot`
    if not server.flushes or server.owes_rewrite or is_unnoticed or control.flushed not in (None, files.identity):
        return _unflushed(control)
    is_flushed = control.flushed is not None or (server.is_current and server.is_settled)
    if not is_flushed or server.is_loading or files.extent is None:
        return control
    extent = files.extent
    if server.is_syncing or not server.is_settled:  # a new dump may be a snapshot
        extent = extent._replace(dump_stamp=None if control.extent is None else control.extent.dump_stamp)
    return control._replace(flushed=files.identity, extent=extent)


def exited(control: Control, files: Files, how: Exit) -> Control:
    """The records after `serve` has seen its server exit, and has flushed what that has left."""
    if not files.is_enabled:
        return control
    if control.extent is not None and files.extent is not None:  # a shutdown saves a dump, and ``stopped`` may be lost
        control = control._replace(extent=control.extent._replace(dump_stamp=files.extent.dump_stamp))
    left = files.fingerprint if how.is_clean else None
    return control._replace(
        saw_exit=True,
        sizes_at_exit=files.sizes,
        clean=left,
        in_sync=left if how.is_clean and how.is_in_sync else control.in_sync,
        as_master=left if how.is_master else None,
    )


def is_clean(control: Control, files: Files) -> bool:
    """Whether the files are as a clean shutdown left them."""
    return files.has_data and _matches(control.clean, files.fingerprint)


def was_in_sync(control: Control, files: Files) -> bool:
    """Whether the files are as a replica left them that was in sync."""
    return _matches(control.in_sync, files.fingerprint)


def was_master(control: Control, files: Files) -> bool:
    """Whether the last process was a master, and left all its data in the files."""
    return is_clean(control, files) and control.as_master == control.clean


def _matches(record: bytes | None, found: bytes | None) -> bool:
    return record is not None and record == found
