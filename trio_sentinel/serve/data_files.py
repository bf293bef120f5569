"""The files in a server's data directory: which of them hold its data, and how they are prepared for a start.

With ``appendonly yes`` a server ignores its dump, and starts empty if it has no append-only file. A dump is also a
valid append-only file, so `serve` copies it. Nothing here deletes data: replaced files move to a subdirectory.
Several servers may share the directory and `appenddirname`, so only files with this server's names are touched.
"""

from __future__ import annotations

import os
import re
import shutil
import time
from collections.abc import Sequence
from contextlib import suppress
from hashlib import blake2b
from pathlib import Path
from tempfile import mkdtemp
from typing import Final, NamedTuple

from trio_sentinel import files
from trio_sentinel.files import is_file, sync
from trio_sentinel.serve import compressed
from trio_sentinel.serve.saved import (
    HEAD_BYTES,
    TAIL_BYTES,
    Saved,
    delimiter_bytes,
    facts_of,
    has_no_keys,
    is_whole_dump,
)
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import number
from trio_sentinel.wire.lexer import Unbalanced, split_line

SIGNAL_FILE: Final = "force-master.signal"
"""An operator creates it to start the master although a replica has more data."""
MAX_MANIFEST_BYTES: Final = 1024 * 1024


def data_dir(conf: ServerConf) -> Path:
    """The server's ``dir``."""
    return Path(conf.dump).absolute().parent


def path_of(conf: ServerConf, name: str) -> Path:
    """A file in the data directory."""
    return data_dir(conf) / name


def exists(conf: ServerConf, name: str) -> bool:
    """Whether the data directory has this file; False if it cannot be read."""
    return path_of(conf, name).exists()


def saved_data(conf: ServerConf) -> Saved:
    """The data that the server will start with."""
    if uses_aof(conf):
        parts = _aof_parts(conf)
        has_keys = not all(has_no_keys(_head(path)) for path in parts)
        return Saved(any=has_keys, is_log=True, written_at_s=max(map(_written_at_s, parts), default=0.0))
    head = _head(Path(conf.dump))
    facts = facts_of(head)
    return Saved(any=not has_no_keys(head), history=facts.get("repl-id", ""), offset=number(facts, "repl-offset"))


def data_paths(conf: ServerConf) -> list[Path]:
    """The files that hold that data."""
    return aof_files(conf) if uses_aof(conf) else [Path(conf.dump)]


class Listed(NamedTuple):
    """A line of the manifest."""

    path: Path
    kind: bytes
    """``b`` for the base file, ``i`` for an incremental one, and ``h`` for one that is about to be deleted."""
    sequence: int


def listed_files(conf: ServerConf) -> list[Listed]:
    """The manifest that the server will load. Empty on any doubt. Raises OSError."""
    if not conf.appendonly or files.exists(conf.aof_file):
        return []
    with manifest_file(conf).open("rb") as file:
        text = file.read(MAX_MANIFEST_BYTES)
    if not text.endswith(b"\n") or len(text) == MAX_MANIFEST_BYTES:
        return []
    try:
        lines = [list(split_line(line)) for line in text.splitlines() if not line.startswith(b"#")]
        entries = [dict(zip(words[::2], words[1::2], strict=True)) for words in lines]
        return [
            Listed(Path(conf.aof_dir, os.fsdecode(one[b"file"])), one[b"type"], int(one[b"seq"])) for one in entries
        ]
    except Unbalanced, KeyError, ValueError:
        return []


def incremental_paths(conf: ServerConf) -> list[Path]:
    """The incremental files that the server will load, in order. Empty on any doubt. Raises OSError."""
    paths = [one.path for one in listed_files(conf) if one.kind == b"i"]
    return paths if all(is_file(path) for path in paths) else []


def log_paths(conf: ServerConf) -> list[Path]:
    """The files that end with commands: the `incremental_paths`, or the only file of Redis 6. Raises OSError."""
    return [Path(conf.aof_file)] if is_file(conf.aof_file) else incremental_paths(conf)


def checkpoints_file(conf: ServerConf) -> Path:
    """See ``checkpoints.py``."""
    return Path(f"{conf.aof_file}.offsets")


def flushed_file(conf: ServerConf) -> Path:
    """See ``control.py``."""
    return Path(f"{conf.aof_file}.flushed")


def extent_file(conf: ServerConf) -> Path:
    """See ``control.py``."""
    return Path(f"{conf.aof_file}.extent")


def carried_files(conf: ServerConf) -> tuple[Path, Path]:
    """The link and the count of ``rewrites.py``."""
    return Path(f"{conf.aof_file}.current"), Path(f"{conf.aof_file}.carried")


def resync_file(conf: ServerConf) -> Path:
    """The server appends to this file between a full resynchronisation and the end of its rewrite."""
    return Path(conf.aof_dir, f"temp-{Path(conf.aof_file).name}.incr")


def awaits_rewrite(conf: ServerConf) -> bool:
    """Whether the append-only files still have the data from before a full resynchronisation."""
    return os.path.exists(resync_file(conf))  # noqa: PTH110 - as above


def name_of(conf: ServerConf, path: Path) -> str:
    """The path of one of those files, relative to the data directory."""
    return f"{path.parent.name}/{path.name}" if path.parent == Path(conf.aof_dir) else path.name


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


def is_dump_stale(conf: ServerConf) -> bool:
    """Whether ``appendonly`` was turned off, and no dump is known to have been saved since the last write to the
    append-only file. Times alone are no evidence, because a copy of the directory changes them."""
    if conf.appendonly or not conf.saves_dumps or (stop := _read_stop(conf)) is None or not _has_aof(conf):
        return False
    is_unchanged = (stop.dump, stop.aof) == (_dump_identity(conf), aof_sizes(conf))
    return is_unchanged and _aof_written_at(conf) >= _dumped_at(conf)


def convert_dump(conf: ServerConf) -> Path | None:
    """Copy the dump to an append-only file. Returns where an outdated one was moved. Raises OSError. After a crash at
    any point, the next start repeats it."""
    dump, draft = Path(conf.dump), Path(f"{conf.aof_file}.tmp")
    try:
        copy_as_aof(dump, draft)
        if (aside := make_aside(conf, aof_files(conf))) is not None:
            _write_outdated(conf)
            move_aside(conf, aof_files(conf), aside)
        forget_stop(conf)
        sync(dump.parent)
        draft.replace(conf.aof_file)
    finally:
        with suppress(OSError):
            draft.unlink(missing_ok=True)
    sync(dump.parent)
    return aside


def copy_as_aof(dump: Path, copy: Path) -> None:
    """Write a dump as an append-only file, and flush it. Raises OSError."""
    shutil.copyfile(dump, copy)  # not a hard link: Redis 6 appends to it
    os.truncate(copy, copy.stat().st_size - delimiter_bytes(_tail(copy)))
    _adopt(copy, like=dump)


def looks_like_dump(path: Path) -> bool:
    """Whether a file begins and ends like a dump. Raises OSError."""
    return is_whole_dump(_head(path), _tail(path))


def is_compressed(path: Path) -> bool:
    """Whether a dump is compressed as a whole. A server may not load that as an append-only file."""
    return _head(path).startswith(compressed.MAGIC)


def _tail(path: Path) -> bytes:
    with path.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - TAIL_BYTES))
        return file.read()


def note_run_without_aof(conf: ServerConf) -> None:
    """The server is about to start. With ``appendonly no``, its dump may become newer than its append-only file."""
    if not conf.appendonly and _has_aof(conf):  # the last run may have been killed before `write_stop`
        stop = _read_stop(conf)
        is_current = stop is not None and stop.aof in ("", aof_sizes(conf))
        _write_stop(conf, (stop if stop and is_current else _stop_now(conf))._replace(was_run_without=True))


def write_stop(conf: ServerConf) -> None:
    """The server has stopped using its append-only file."""
    _write_stop(conf, _stop_now(conf))


def sizes_at_stop(conf: ServerConf) -> str | None:
    """The `aof_sizes` of the last stop, if they are known."""
    return stop.aof if (stop := _read_stop(conf)) is not None and stop.aof else None


def forget_stop(conf: ServerConf) -> None:
    """The files of the last stop are being replaced. Raises OSError."""
    stop_file(conf).unlink(missing_ok=True)
    _outdated_file(conf).unlink(missing_ok=True)


def _outdated_file(conf: ServerConf) -> Path:
    """The dump and the append-only files that it is replacing. They move one by one, and those that a crash leaves
    behind no longer match the record of the last stop."""
    return Path(f"{conf.aof_file}.outdated")


def _identities(conf: ServerConf) -> set[str]:
    """Raises OSError."""
    return {_dump_identity(conf), *(f"{name_of(conf, path)!a} {path.stat().st_size}" for path in aof_files(conf))}


def _write_outdated(conf: ServerConf) -> None:
    if not _is_listed_as_outdated(conf):  # or a second crash could leave the list empty
        (record := _outdated_file(conf)).write_text("".join(f"{one}\n" for one in sorted(_identities(conf))))
        sync(record)
        sync(record.parent)


def _is_listed_as_outdated(conf: ServerConf) -> bool:
    with suppress(OSError):
        listed = _outdated_file(conf).read_text("ascii", "replace").splitlines()
        return _identities(conf) <= set(listed)
    return False


class _Stop(NamedTuple):
    """The files when the append-only file was last in use. A record of 0.2.0 has only the time."""

    at_s: int
    dump: str = ""
    aof: str = ""
    was_run_without: bool = False
    """Whether `serve` has started the server with ``appendonly no`` since."""


def stop_file(conf: ServerConf) -> Path:
    """See ``control.py``."""
    return Path(f"{conf.aof_file}.stopped")


def _stop_now(conf: ServerConf) -> _Stop:
    return _Stop(int(time.time()), _dump_identity(conf), aof_sizes(conf))


def _stopped_files(conf: ServerConf) -> Path:
    """The rest of a `_Stop`. It has its own file, so that 0.2.0 can still read the time."""
    return Path(f"{conf.aof_file}.stopped-files")


def _write_stop(conf: ServerConf, stop: _Stop) -> None:
    with suppress(OSError):
        _stopped_files(conf).write_text(f"{stop.at_s},{stop.dump},{stop.aof},{stop.was_run_without:d}\n")
    with suppress(OSError):
        stop_file(conf).write_text(f"{stop.at_s}\n")


def _read_stop(conf: ServerConf) -> _Stop | None:
    if not (at_s := _head(stop_file(conf)).strip()).isdigit():
        return None
    match _head(_stopped_files(conf)).decode("ascii", "replace").strip().split(","):
        case [its_s, dump, aof, without] if its_s == at_s.decode():
            return _Stop(int(at_s), dump, aof, without == "1")
        case _:
            return _Stop(int(at_s))


def _dump_identity(conf: ServerConf) -> str:
    """By content, so that it survives a copy of the directory. A dump ends with its checksum."""
    dump, content = Path(conf.dump), b""
    with suppress(OSError):
        content = b"%d %b %b" % (dump.stat().st_size, _head(dump), _tail(dump))
    return blake2b(content, digest_size=8).hexdigest()


def aof_sizes(conf: ServerConf) -> str:
    """A digest of the names and sizes of the append-only files."""
    sizes = []
    with suppress(OSError):
        sizes = sorted((path.name, path.stat().st_size) for path in aof_files(conf))
    return blake2b(repr(sizes).encode(), digest_size=8).hexdigest()


def manifest_file(conf: ServerConf) -> Path:
    """The list of the append-only files."""
    return Path(conf.aof_dir, f"{Path(conf.aof_file).name}.manifest")


def _has_aof(conf: ServerConf) -> bool:
    return any(map(os.path.exists, (str(manifest_file(conf)), conf.aof_file)))


def _is_aof_outdated(conf: ServerConf) -> bool:
    """Whether the server has run with ``appendonly no`` in between, as after a rollback: only its dump has changed
    since the last stop. The dump's time is no evidence, because clocks are set back."""
    if _is_listed_as_outdated(conf):
        return True
    stop = _read_stop(conf)
    if stop is None or has_no_keys(_head(Path(conf.dump))):
        return False
    if not stop.dump:
        return max(stop.at_s, _aof_written_at(conf)) < _dumped_at(conf) <= time.time()
    has_only_dump_changed = stop.dump != _dump_identity(conf) and stop.aof == aof_sizes(conf)
    # Without `serve`, such a run leaves no record. An older dump is then more likely a backup that was copied here.
    return has_only_dump_changed and (stop.was_run_without or _dumped_at(conf) > stop.at_s)


def _dumped_at(conf: ServerConf) -> int:
    return number(facts_of(_head(Path(conf.dump))), "ctime")


def _aof_written_at(conf: ServerConf) -> int:
    with suppress(OSError):
        return max((int(path.stat().st_mtime) for path in _aof_parts(conf)), default=0)
    return 0


def aof_files(conf: ServerConf) -> list[Path]:
    """The manifest, and the base and incremental files."""
    own = re.compile(re.escape(Path(conf.aof_file).name) + r"(\.manifest|\.\d+\.(base|incr)\..*)?")
    paths = [Path(conf.aof_file)]
    with suppress(OSError):
        paths += [path for path in Path(conf.aof_dir).iterdir() if own.fullmatch(path.name)]
    return [path for path in paths if os.path.isfile(path)]  # noqa: PTH113 - as above


def _aof_parts(conf: ServerConf) -> list[Path]:
    return [path for path in aof_files(conf) if path.suffix != ".manifest"]


def _written_at_s(path: Path) -> float:
    """An empty file says nothing: a server creates one when it starts."""
    with suppress(OSError):
        status = path.stat()
        return status.st_mtime if status.st_size else 0.0
    return 0.0


def _head(path: Path) -> bytes:
    with suppress(OSError), path.open("rb") as file:
        return file.read(HEAD_BYTES)
    return b""


def make_aside(conf: ServerConf, paths: Sequence[Path]) -> Path | None:
    """Create a new subdirectory for these files; None if there are none. Raises OSError."""
    if not paths:
        return None
    prefix = time.strftime("replaced-%Y%m%d-%H%M%S-", time.gmtime())
    aside = Path(mkdtemp(prefix=prefix, dir=Path(conf.dump).absolute().parent))
    for path in paths:
        (aside / name_of(conf, path)).parent.mkdir(exist_ok=True)
    sync(aside)
    sync(aside.parent)
    return aside


def move_aside(conf: ServerConf, paths: Sequence[Path], aside: Path) -> None:
    """Move files to the directory from `make_aside`, durably. Raises OSError."""
    for record in (checkpoints_file(conf), flushed_file(conf), extent_file(conf), *carried_files(conf)):
        record.unlink(missing_ok=True)  # the next files get the same names
    # The manifest goes first. Otherwise a crash would leave it to name files that are gone.
    for path in sorted(paths, key=lambda path: path != manifest_file(conf)):
        target = aside / name_of(conf, path)
        target.parent.mkdir(parents=True, exist_ok=True)  # it may have been deleted after a crash
        path.rename(target)
        sync(target.parent)
        sync(path.parent)
    with suppress(OSError):
        Path(conf.aof_dir).rmdir()


def _adopt(path: Path, *, like: Path) -> None:
    """Give a new file the permissions of another one, and flush it. The server may run as another user than `serve`."""
    about = like.stat()
    path.chmod(about.st_mode & 0o777 | 0o600)
    if os.geteuid() == 0:
        os.chown(path, about.st_uid, about.st_gid)
    sync(path)
