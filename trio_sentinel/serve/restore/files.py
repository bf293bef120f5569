"""The files of a restore. Their names show how far it has come, so the next start knows that after any crash.

| the next start finds | meaning | what it does |
|---|---|---|
| ``restore.rdb`` | not begun | begins |
| ``dump.rdb.restoring`` without a record | the check was interrupted; the data is untouched | rejects the backup |
| the record, ``dump.rdb.restore-commit`` | the backup is loadable, and some files may have moved | completes it |
| that record as the signal file | the server has not yet loaded the backup as the master | starts it as the master |

All disk space is taken before the record is written, and only renames follow. The functions raise OSError.
"""

from __future__ import annotations

import os
import time
from contextlib import suppress
from pathlib import Path
from secrets import token_hex
from typing import Final

from attrs import evolve

from trio_sentinel.files import exists, sync
from trio_sentinel.serve import data_files
from trio_sentinel.serve.data_files import SIGNAL_FILE, path_of
from trio_sentinel.serve.server_conf import ServerConf

BACKUP_FILE: Final = "restore.rdb"
"""A backup that replaces the data at the next start."""
IGNORED_FILE: Final = f"{BACKUP_FILE}.ignored"
_RECORD: Final = b"restore "
"""The name of the directory for the previous data follows, if there is such data."""


def staged(conf: ServerConf) -> ServerConf:
    """The settings of a server that loads the backup in the same directory, and has no file in common with this one."""
    return evolve(conf, dump=f"{conf.dump}.restoring", aof_file=f"{conf.aof_file}.restoring")


def claim(conf: ServerConf) -> None:
    """Take the backup, so that no other file can replace it between its check and its installation."""
    _rename(path_of(conf, BACKUP_FILE), staged(conf).dump)


def is_claimed(conf: ServerConf) -> bool:
    """Whether a backup is neither rejected nor installed yet."""
    return os.path.lexists(staged(conf).dump)


def stage(conf: ServerConf) -> None:
    """Put the backup on the disk in the form that the server loads."""
    new = staged(conf)
    _remove_copies(new)  # or the trial could load what an earlier one has left
    sync(new.dump)
    if conf.appendonly:
        data_files.copy_as_aof(Path(new.dump), Path(new.aof_file))


def reject(conf: ServerConf) -> None:
    """Rename the claimed backup, so that it cannot take effect at some later start."""
    _remove_copies(staged(conf))
    ignored = path_of(conf, IGNORED_FILE)
    with suppress(FileNotFoundError):  # it may be the only copy of an earlier backup
        ignored.rename(f"{ignored}-{time.strftime('%Y%m%d-%H%M%S', time.gmtime())}-{token_hex(4)}")
    _rename(Path(staged(conf).dump), ignored)


def commit(conf: ServerConf) -> None:
    """Decide for the staged backup. If this fails, `is_committed` shows whether the decision stands."""
    _undo_upgrade(staged(conf))
    aside = data_files.make_aside(conf, _previous(conf))
    draft = Path(f"{_record(conf)}.tmp")
    draft.write_bytes(_RECORD + os.fsencode(aside.name if aside else ""))
    sync(draft)
    sync(draft.parent)
    _rename(draft, _record(conf))


def is_committed(conf: ServerConf) -> bool:
    """Whether `install` must run before anything reads the data files."""
    return os.path.lexists(_record(conf))


def install(conf: ServerConf) -> Path | None:
    """Make the committed backup the only data. Returns where the previous data is. It can be repeated after a crash."""
    new, name = staged(conf), os.fsdecode(_record(conf).read_bytes().removeprefix(_RECORD))
    aside = path_of(conf, name) if name else None
    if is_claimed(conf):  # afterwards, the data files are those of the backup
        if aside is not None:
            data_files.move_aside(conf, _previous(conf), aside)
        data_files.forget_stop(conf)
        _rename(Path(new.dump), conf.dump)
    if exists(new.aof_file):
        _rename(Path(new.aof_file), conf.aof_file)
    _rename(_record(conf), path_of(conf, SIGNAL_FILE))
    return aside


def is_installed(conf: ServerConf) -> bool:
    """Whether the data is a backup that the server has not yet served."""
    with suppress(OSError), path_of(conf, SIGNAL_FILE).open("rb") as file:
        return file.read(len(_RECORD)) == _RECORD
    return False


def _remove_copies(new: ServerConf) -> None:
    for path in data_files.aof_files(new):
        path.unlink()


def _undo_upgrade(new: ServerConf) -> None:
    """From Redis 7 on, the trial load has moved the file into `aof_dir`, and added a manifest and an empty file."""
    copy = Path(new.aof_file)
    for path in data_files.aof_files(new):
        if path.name == copy.name:
            path.replace(copy)
        else:
            path.unlink()


def _previous(conf: ServerConf) -> list[Path]:
    return [path for path in (Path(conf.dump), *data_files.aof_files(conf)) if exists(path)]


def _record(conf: ServerConf) -> Path:
    return Path(f"{conf.dump}.restore-commit")


def _rename(path: Path, target: Path | str) -> None:
    """A power failure must not keep a later step without this one."""
    sync(path.replace(target).parent)
