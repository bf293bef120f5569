"""Reads and writes the records of ``control.py``. Earlier releases read the same files, so their bytes are fixed.

Only ``data_files.py`` also touches some: it keeps the content of ``stopped`` for its rules about ``appendonly no``, and
deletes records together with the files that they describe.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import msgspec

from trio_sentinel.files import sync
from trio_sentinel.model.records.provenance import UNRECORDED, Provenance
from trio_sentinel.serve import control, data_files
from trio_sentinel.serve.control import Control, Exit, Files
from trio_sentinel.serve.saved import HEAD_BYTES
from trio_sentinel.serve.server_conf import ServerConf


def read(conf: ServerConf) -> Control:
    """A record that cannot be read is empty: it claims nothing, and can still be withdrawn."""
    return Control(
        saw_exit=bool(_content(data_files.stop_file(conf))),
        cut=_content(_path(conf, "cut")),
        clean=_content(_path(conf, "clean")),
        in_sync=_content(_path(conf, "in-sync")),
        as_master=_content(_path(conf, "as-master")),
        flushed=_content(data_files.flushed_file(conf)),
    )


def look(conf: ServerConf) -> Files:
    """The append-only files as they are now."""
    files = Files(is_enabled=conf.appendonly)
    with suppress(OSError):
        files = files._replace(identity=_identity(conf))
    with suppress(OSError):
        files = files._replace(has_data=data_files.uses_aof(conf), fingerprint=_fingerprint(conf))
    return files


def save(conf: ServerConf, before: Control, after: Control) -> None:
    """Store what has changed. Raises OSError if ``flushed`` cannot be changed, after all else is done.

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
    if before.flushed != after.flushed:
        _withdraw(data_files.flushed_file(conf)) if after.flushed is None else _grant(conf, after.flushed)


def note_exit(conf: ServerConf, how: Exit) -> None:
    """The server has exited."""
    before = read(conf)._replace(saw_exit=False)  # the record of an earlier exit describes other files
    with suppress(OSError):
        save(conf, before, control.exited(before, look(conf), how))


def read_provenance(conf: ServerConf) -> Provenance | None:
    """`Claim.stored` of ``provenance.py``. A damaged record counts as none, which protects the data."""
    try:
        return msgspec.json.decode(_content(_path(conf, "provenance")) or b"", type=Provenance | None)
    except msgspec.DecodeError:
        return UNRECORDED


def save_provenance(conf: ServerConf, provenance: Provenance | None) -> None:
    """Replace that record atomically. Raises OSError."""
    draft = _path(conf, "provenance.tmp")
    draft.write_bytes(msgspec.json.encode(provenance))
    sync(draft)
    sync(draft.replace(_path(conf, "provenance")).parent)


def _grant(conf: ServerConf, identity: bytes) -> None:
    for written in data_files.incremental_paths(conf):  # CONFIG SET does not flush earlier writes
        sync(written)
    record = data_files.flushed_file(conf)
    record.write_bytes(identity)
    sync(record)
    sync(record.parent)


def _withdraw(record: Path) -> None:
    with suppress(FileNotFoundError):
        record.unlink()
        sync(record.parent)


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
