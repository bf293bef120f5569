"""The files in a server's data directory: which of them hold its data, and how they are prepared for a start.

With ``appendonly yes`` a server ignores its dump, and starts empty if it has no append-only file. A dump is also a
valid append-only file, so `serve` copies it. Nothing here deletes data: replaced files move to a subdirectory.
"""

from __future__ import annotations

import os
import shutil
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import Final

from trio_sentinel.serve.saved import HEAD_BYTES, TAIL_BYTES, Saved, facts_of, has_no_keys, is_whole_dump
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import number

SIGNAL_FILE: Final = "force-master.signal"
"""An operator creates it to start the master although a replica has more data."""
BACKUP_FILE: Final = "restore.rdb"
"""A backup that replaces the data at the next start."""
STOP_FILE: Final = "appendonly.stopped"
"""Records when the server last stopped with ``appendonly yes``. A later dump was written without that file."""


def path_of(conf: ServerConf, name: str) -> Path:
    """A file in the data directory."""
    return Path(conf.dump).absolute().with_name(name)


def exists(conf: ServerConf, name: str) -> bool:
    """Whether the data directory has this file; False if it cannot be read."""
    return os.path.exists(path_of(conf, name))  # noqa: PTH110 - Path.exists raises PermissionError


def saved_data(conf: ServerConf) -> Saved:
    """The data that the server will start with."""
    if uses_aof(conf):
        return Saved(any=not all(has_no_keys(_head(path)) for path in _aof_parts(conf)), is_log=True)
    head = _head(Path(conf.dump))
    facts = facts_of(head)
    return Saved(any=not has_no_keys(head), history=facts.get("repl-id", ""), offset=number(facts, "repl-offset"))


def data_paths(conf: ServerConf) -> list[Path]:
    """The files or directories that hold that data."""
    return _aof_paths(conf) if uses_aof(conf) else [Path(conf.dump)]


def uses_aof(conf: ServerConf) -> bool:
    """Whether the data is in an append-only file, and not in the dump."""
    return conf.appendonly and _has_aof(conf) and not _is_aof_outdated(conf)


def needs_conversion(conf: ServerConf) -> bool:
    """Whether the data is in a dump that the server would ignore."""
    return conf.appendonly and not uses_aof(conf) and not has_no_keys(_head(Path(conf.dump)))


def ignores_newer_aof(conf: ServerConf) -> bool:
    """Whether ``appendonly`` is off, although an append-only file has writes from after the last dump."""
    if conf.appendonly or all(has_no_keys(_head(path)) for path in _aof_parts(conf)):
        return False
    return _aof_written_at(conf) > _dumped_at(conf)


def convert_dump(conf: ServerConf) -> Path | None:
    """Copy the dump to an append-only file. Returns where an outdated one was moved. Raises OSError. After a crash at
    any point, the next start repeats it."""
    dump, draft = Path(conf.dump), Path(f"{conf.aof_file}.tmp")
    try:
        shutil.copyfile(dump, draft)  # not a hard link: Redis 6 appends to it
        _adopt(draft, like=dump)
        aside = _move_aside(conf, _aof_paths(conf))
        path_of(conf, STOP_FILE).unlink(missing_ok=True)
        draft.replace(conf.aof_file)
    finally:
        with suppress(OSError):
            draft.unlink(missing_ok=True)
    _sync(dump.parent)
    return aside


def has_whole_backup(conf: ServerConf) -> bool:
    """Whether `BACKUP_FILE` looks like a complete dump."""
    with suppress(OSError), path_of(conf, BACKUP_FILE).open("rb") as file:
        head = file.read(HEAD_BYTES)
        file.seek(-TAIL_BYTES, os.SEEK_END)
        return is_whole_dump(head, file.read())
    return False


def install_backup(conf: ServerConf) -> Path | None:
    """Make `BACKUP_FILE` the only data. Returns where the previous data was moved. Raises OSError."""
    backup = path_of(conf, BACKUP_FILE)
    _sync(backup)
    aside = _move_aside(conf, [Path(conf.dump), *_aof_paths(conf)])
    path_of(conf, SIGNAL_FILE).touch()  # the decision survives a failure before the server has started
    backup.replace(conf.dump)
    _sync(backup.parent)
    return aside


def reject_backup(conf: ServerConf) -> Path:
    """Rename `BACKUP_FILE`, so that it cannot take effect at some later start. Raises OSError."""
    return path_of(conf, BACKUP_FILE).replace(path_of(conf, f"{BACKUP_FILE}.ignored"))


def note_start(conf: ServerConf) -> None:
    """The server is about to start."""
    if conf.appendonly:
        with suppress(OSError):
            path_of(conf, STOP_FILE).unlink()


def note_stop(conf: ServerConf) -> None:
    """The server has exited."""
    if conf.appendonly:
        with suppress(OSError):
            path_of(conf, STOP_FILE).write_text(f"{int(time.time())}\n")


def _has_aof(conf: ServerConf) -> bool:
    manifest = Path(conf.aof_dir, f"{Path(conf.aof_file).name}.manifest")
    return any(map(os.path.exists, (str(manifest), conf.aof_file)))


def _is_aof_outdated(conf: ServerConf) -> bool:
    """Whether the server has run with ``appendonly no`` in between, as after a rollback. A dump that is newer than the
    append-only file is no evidence on its own, because every clean shutdown writes one."""
    stopped_at = _head(path_of(conf, STOP_FILE)).strip()
    if not stopped_at.isdigit() or has_no_keys(_head(Path(conf.dump))):
        return False
    return _dumped_at(conf) > max(int(stopped_at), _aof_written_at(conf))


def _dumped_at(conf: ServerConf) -> int:
    return number(facts_of(_head(Path(conf.dump))), "ctime")


def _aof_written_at(conf: ServerConf) -> int:
    with suppress(OSError):
        return max((int(path.stat().st_mtime) for path in _aof_parts(conf)), default=0)
    return 0


def _aof_paths(conf: ServerConf) -> list[Path]:
    return [Path(conf.aof_dir), Path(conf.aof_file)]


def _aof_parts(conf: ServerConf) -> list[Path]:
    """The base and incremental files."""
    name, parts = Path(conf.aof_file).name, [Path(conf.aof_file)]
    with suppress(OSError):
        parts += [path for path in Path(conf.aof_dir).iterdir() if path.name.startswith(name)]
    return [path for path in parts if path.suffix != ".manifest" and os.path.isfile(path)]  # noqa: PTH113 - as above


def _head(path: Path) -> bytes:
    with suppress(OSError), path.open("rb") as file:
        return file.read(HEAD_BYTES)
    return b""


def _move_aside(conf: ServerConf, paths: Iterable[Path]) -> Path | None:
    """Move those that exist to a new subdirectory."""
    present = [path for path in paths if path.exists()]
    if not present:
        return None
    prefix = time.strftime("replaced-%Y%m%d-%H%M%S-", time.gmtime())
    aside = Path(mkdtemp(prefix=prefix, dir=path_of(conf, BACKUP_FILE).parent))
    for path in present:
        path.rename(aside / path.name)
    return aside


def _adopt(path: Path, *, like: Path) -> None:
    """Give a new file the permissions of another one, and flush it. The server may run as another user than `serve`."""
    about = like.stat()
    path.chmod(about.st_mode & 0o777 | 0o600)
    if os.geteuid() == 0:
        os.chown(path, about.st_uid, about.st_gid)
    _sync(path)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
