"""Reads and writes the records of ``control.py``. Earlier releases read the same files, so their bytes are fixed.

Only ``data_files.py`` also touches some: it keeps the content of ``stopped`` for its rules about ``appendonly no``, and
deletes records together with the files that they describe.
"""

from __future__ import annotations

import errno
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from trio_sentinel.errors import StartupError
from trio_sentinel.files import exists, sync
from trio_sentinel.model.records.provenance import UNRECORDED, Provenance
from trio_sentinel.serve import aof_tail, control, data_files
from trio_sentinel.serve.control import Control, Exit, Extent, Files
from trio_sentinel.serve.provenance import Former, of_files
from trio_sentinel.serve.saved import HEAD_BYTES
from trio_sentinel.serve.server_conf import ServerConf

EXTENT_BYTES: Final = 512
"""The record is overwritten in place, within one sector, so a power failure leaves the old one or the new one."""


def read(conf: ServerConf) -> Control:
    """A record that cannot be read is empty: it claims nothing, and can still be withdrawn."""
    return Control(
        saw_exit=bool(_content(data_files.stop_file(conf))),
        cut=_content(_path(conf, "cut")),
        clean=_content(_path(conf, "clean")),
        in_sync=_content(_path(conf, "in-sync")),
        as_master=_content(_path(conf, "as-master")),
        flushed=_content(data_files.flushed_file(conf)),
        extent=_read_extent(conf),
        sizes_at_exit=data_files.sizes_at_stop(conf),
    )


def look(conf: ServerConf) -> Files:
    """The append-only files as they are now."""
    files = Files(is_enabled=conf.appendonly)
    with suppress(OSError):
        files = files._replace(identity=_identity(conf))
    with suppress(OSError):
        files = files._replace(has_data=data_files.uses_aof(conf), fingerprint=_fingerprint(conf))
    with suppress(OSError):
        listed = data_files.listed_files(conf)
        unlisted = {path.name for path in data_files.aof_files(conf)} - {one.path.name for one in listed}
        extent = _extent(conf, listed)
        files = files._replace(sizes=data_files.aof_sizes(conf), extent=extent, unlisted=frozenset(unlisted))
        if files.extent is not None:
            dump, written_ns = Path(conf.dump).stat(), max(_written_ns(one.path) for one in listed)
            extent = files.extent._replace(dump_stamp=(dump.st_ino, dump.st_mtime_ns))
            files = files._replace(extent=extent, is_dump_newest=dump.st_ctime_ns >= written_ns)
    return files


def save(conf: ServerConf, before: Control, after: Control) -> None:
    """Store what has changed. Raises OSError if ``flushed`` or ``extent`` cannot be changed, after all else is done.

    A record that vouches for the files must not come back after a power failure, so its removal is flushed. The records
    of an exit are not: without them, the next start only claims less."""
    if before.clean is not None and after.clean is None:
        with suppress(OSError):
            _withdraw(_path(conf, "clean"))
    if before.saw_exit != after.saw_exit:
        with suppress(OSError):
            data_files.write_stop(conf) if after.saw_exit else _withdraw(data_files.stop_file(conf))
    for suffix, old, new in (
        ("cut", before.cut, after.cut),
        ("as-master", before.as_master, after.as_master),
        ("clean", before.clean, after.clean),
        ("in-sync", before.in_sync, after.in_sync),
    ):
        if old != new:
            with suppress(OSError):
                _path(conf, suffix).unlink(missing_ok=True) if new is None else _path(conf, suffix).write_bytes(new)
    if before.flushed is not None and after.flushed is None:
        _withdraw(data_files.flushed_file(conf))
    if before.flushed is None and after.flushed is not None:
        _sync_data(conf)  # CONFIG SET does not flush earlier writes
    if before.extent != after.extent:
        _withdraw(data_files.extent_file(conf)) if after.extent is None else _write_extent(conf, after.extent)
    if after.flushed is not None and after.flushed != before.flushed:
        _grant(conf, after.flushed)


def inspect(conf: ServerConf) -> None:
    """A start is about to change the files. Raises StartupError if a false claim would stay."""
    before = read(conf)
    after = control.inspected(before, look(conf))
    try:
        save(conf, before, after)
    except OSError as error:
        if after.flushed is None and read(conf).flushed is not None:
            raise StartupError(f"Cannot remove {data_files.flushed_file(conf)}: {error.strerror}") from error


def note_exit(conf: ServerConf, how: Exit) -> None:
    """The server has exited."""
    before = read(conf)._replace(saw_exit=False)  # the record of an earlier exit describes other files
    if before.flushed is not None:
        with suppress(OSError):  # what the records say must outlast a power failure that follows
            sync(conf.aof_dir)
            _sync_data(conf)
    with suppress(OSError):
        save(conf, before, control.exited(before, look(conf), how))
    with suppress(OSError):
        _path(conf, "provenance-stop").unlink(missing_ok=True)
        _path(conf, "provenance-stop").hardlink_to(data_files.stop_file(conf))


def take_provenance(conf: ServerConf) -> Provenance | None:
    """`read_provenance` before a start. After a rollback, an earlier release runs the server without keeping that
    record. But it replaces ``stopped``, so a link to that of the last exit shows whether the record is stale."""
    link = _path(conf, "provenance-stop")
    with suppress(OSError):
        if _content(link) not in (None, _content(data_files.stop_file(conf))) and read_provenance(conf) != UNRECORDED:
            save_provenance(conf, None)
        _withdraw(link)
    stored, former = _provenance_record(conf)
    if former is not None:
        has_only_reads = aof_tail.has_only_reads(data_files.manifest_file(conf).with_name(former.name), former.size)
        stored = of_files(stored, former, look(conf).extent, has_only_reads=has_only_reads)
        with suppress(OSError):
            save_provenance(conf, stored)
    return stored


def read_provenance(conf: ServerConf) -> Provenance | None:
    """`Claim.stored` of ``provenance.py``. A damaged record counts as none, which protects the data."""
    return _provenance_record(conf)[0]


def _provenance_record(conf: ServerConf) -> tuple[Provenance | None, Former | None]:
    content = _content(_path(conf, "provenance")) or b""
    try:
        return msgspec.json.decode(content, type=tuple[Provenance | None, Former | None])
    except msgspec.DecodeError:
        return UNRECORDED, None


def save_provenance(conf: ServerConf, provenance: Provenance | None, former: Former | None = None) -> None:
    """Replace that record atomically. On a full disk, its block is overwritten instead. Raises OSError."""
    record, draft = _path(conf, "provenance"), _path(conf, "provenance.tmp")
    content = msgspec.json.encode((provenance, former))
    try:
        draft.write_bytes(content)
        sync(draft)
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT) or not exists(record):
            raise
        with record.open("r+b") as file:
            file.write(content.ljust(record.stat().st_size))
        sync(record)
    else:
        sync(draft.replace(record).parent)


def _sync_data(conf: ServerConf) -> None:
    for written in data_files.incremental_paths(conf):
        sync(written)


def _grant(conf: ServerConf, identity: bytes) -> None:
    record = data_files.flushed_file(conf)
    record.write_bytes(identity)
    sync(record)
    sync(record.parent)


def _write_extent(conf: ServerConf, extent: Extent) -> None:
    record = data_files.extent_file(conf)
    with open(os.open(record, os.O_WRONLY | os.O_CREAT, 0o666), "wb") as file:
        file.write(msgspec.json.encode(extent).ljust(EXTENT_BYTES))
    sync(record)


def _read_extent(conf: ServerConf) -> Extent | None:
    record = data_files.extent_file(conf)
    with suppress(OSError, ValueError, msgspec.DecodeError):
        extent, about = msgspec.json.decode(record.read_bytes(), type=Extent), record.stat()
        # A recursive chown, or new SELinux labels, change the ctime of the record too.
        return extent if about.st_ctime_ns == about.st_mtime_ns else extent._replace(manifest_times=None)
    return None


def _extent(conf: ServerConf, listed: list[data_files.Listed]) -> Extent | None:
    newest = {one.kind: one for one in listed}
    if (last := newest.get(b"i")) is None:
        return None
    about, manifest = last.path.stat(), data_files.manifest_file(conf).stat()
    times = (manifest.st_mtime_ns, manifest.st_ctime_ns) if manifest.st_nlink == 1 else None
    extent = Extent(last.sequence, last.path.name, about.st_ino, about.st_size, manifest_times=times)
    if (base := newest.get(b"b")) is None or not exists(base.path):
        return extent
    about = base.path.stat()
    return extent._replace(base=base.path.name, base_stamp=(about.st_ino, about.st_mtime_ns))


def _withdraw(record: Path) -> None:
    with suppress(FileNotFoundError):
        record.unlink()
        sync(record.parent)


def _written_ns(path: Path) -> int:
    with suppress(FileNotFoundError):
        return path.stat().st_mtime_ns
    return 0


def _identity(conf: ServerConf) -> bytes:
    """The server creates the `resync_file` before it acknowledges anything, and leaves it behind if it is killed."""
    described = [Path(conf.aof_dir).stat().st_ino]
    with suppress(FileNotFoundError):
        described.append(data_files.resync_file(conf).stat().st_mtime_ns)
    return repr(described).encode()


def _fingerprint(conf: ServerConf) -> bytes:
    files = {path.name: path.stat() for path in data_files.aof_files(conf)}
    described = sorted((name, one.st_size, one.st_ino, one.st_mtime_ns) for name, one in files.items())
    return repr(described).encode()[:HEAD_BYTES]


def _path(conf: ServerConf, suffix: str) -> Path:
    return Path(f"{conf.aof_file}.{suffix}")


def _content(record: Path) -> bytes | None:
    try:
        with record.open("rb") as file:
            return file.read(HEAD_BYTES)
    except FileNotFoundError:
        return None
    except OSError:
        return b""
