"""Reads files, and saves the configuration as a whole or not at all.

A save writes a temporary file next to the target, brings it to the disk, and renames it over the target, so that a
crash at any point leaves the old file or the new one (protocol/configuration.md 2.4). Unlike
redis-sentinel, this keeps the mode of the file (which may protect passwords), follows a symbolic link instead of
replacing it, and keeps the owner where it may write the file.

Where no rename is possible, the file is written in place, in steps that leave the old content or the new one, too
(`wire/conf/in_place.py`): a file that is mounted alone into a container, or one in a directory that we may not change.
So is a file of another user or group, because a new one would be ours. Nothing here calls chown: Debian's service for
redis-sentinel kills a process that does.

A vote must not need free space. So blocks are reserved behind the end of the state's file, and a full disk is one more
reason to write in place.
"""

from __future__ import annotations

import ctypes
import enum
import errno
import glob
import os
import re
import secrets
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from trio_sentinel.adapters.lookup import asking_until
from trio_sentinel.adapters.system import STATE_DIR_HINT
from trio_sentinel.errors import ConfigError, SentinelError, StartupError
from trio_sentinel.files import read_small, sync
from trio_sentinel.wire.conf import Configuration, load_configuration
from trio_sentinel.wire.conf.in_place import Step, Write, content_of, steps_to_write, steps_within
from trio_sentinel.wire.conf.rewrite import MARKER
from trio_sentinel.wire.signs import is_utf_16, without_mark

NEW_FILE_MODE: Final = 0o600
"""There may be passwords in it, and the mode of a deleted file is unknown."""
ATTEMPTS: Final = 100
"""How many random names of a temporary file are tried before giving up."""
MOUNTS: Final = Path("/proc/self/mountinfo")
NAMES_S: Final = 2.0
"""How long loading a configuration may wait for a slow DNS server."""
NOTHING_TO_SYNC: Final = frozenset({errno.EINVAL, errno.EBADF, errno.EROFS})
"""Errors of fsync on file systems that cannot sync a directory, or are read-only. Then there is nothing more to do."""
NO_RENAME: Final = frozenset({errno.EBUSY, errno.EXDEV, errno.EACCES, errno.EPERM, errno.EROFS})
"""Errors of creating or renaming the temporary file after which the file itself may still be writable."""
FULL: Final = frozenset({errno.ENOSPC, errno.EDQUOT})
KEEP_SIZE: Final = 1
"""The mode of Linux's fallocate that reserves blocks without making the file longer."""
LASTING: Final = NO_RENAME | {errno.EINVAL, errno.ENOENT, errno.ENOTDIR, errno.ELOOP}
"""Errors of a save that do not end by themselves, unlike a full disk."""
MAY_BE_CORRUPT: Final = (
    "This file also holds the sentinel's votes. If nobody wrote that line, do not just remove it: see "
    "'A sentinel's state file is corrupt' in docs/troubleshooting.md."
)

LEAST_TRIED_BYTES: Final = 4096
"""This much must fit on the disk for a save to seem possible, even if the file is smaller."""
NO_NAMELESS_FILES: Final = frozenset({errno.EOPNOTSUPP, errno.EISDIR, errno.EINVAL})
"""Errors of file systems and kernels that cannot create a file without a name."""


class SaveMethod(enum.Enum):
    """How a file is saved."""

    RENAME = "replaced atomically"
    IN_PLACE = "rewritten in place"
    RESERVE = "rewritten in the space reserved for it, because the disk is full,"


class SaveError(SentinelError, OSError):
    """The file could not be saved; the old one is unchanged. ``step`` is the line for the log, with the reason."""

    def __init__(self, step: str, cause: OSError) -> None:
        self.step = step
        super().__init__(cause.errno, cause.strerror)

    @property
    def reason(self) -> str:
        """The text of the system's error."""
        return self.strerror or ""

    def __str__(self) -> str:
        return self.step


class _NoRenameError(SaveError):
    """The temporary file could not be created or renamed."""


class _OtherOwner(Exception):
    """A new file would have another owner or group than the old one, which we may write."""


@contextmanager
def _step(text: str, kind: type[SaveError] = SaveError) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise kind(f"{text} ({error.strerror or error})", error) from error


def save_file(path: str, content: bytes, *, reserves: bool = False) -> SaveMethod:
    """Make `content` the whole content of `path`, durably. Blocks until the disk has it.

    An existing file keeps its permission bits, and its owner if we may write it; only its owner can read a new one.
    A temporary file ``<path>.XXXXXXXXXXXX`` (12 random characters; stock uses 6) is removed on failure, and left
    behind by a crash. No other user can read such a file, and it is not removed later, because another process may be
    writing it. `reserves`: keep room for later saves, and use that if the disk is full.

    Raises:
        SaveError: with the text that stock logs for the step that failed (protocol/configuration.md 2.5).
    """
    target, before = _target(path)
    try:
        if _by_rename(target, before, lambda: _replace(target, content, before, reserves=reserves)):
            return SaveMethod.RENAME
        with _opened_in_place(target) as descriptor:
            if reserves:
                _refuse_full_disk(descriptor)
            _write_in_place(descriptor, content, steps_to_write)
        if reserves:
            reserve(path)
    except SaveError as error:
        if not (reserves and before is not None and error.errno in FULL):
            raise
        try:
            with _opened_in_place(target) as descriptor:
                _write_in_place(descriptor, content, steps_within)
        except SaveError:
            raise error from None
        return SaveMethod.RESERVE
    return SaveMethod.IN_PLACE


def reserve(path: str) -> None:
    """Reserve room for saves on a full disk, as far as there is any."""
    with suppress(OSError), _opened_in_place(Path(path)) as descriptor:
        _reserve(descriptor)


def _reserve(descriptor: int) -> None:
    """Raises OSError only if the disk is full. Other systems, and some file systems, cannot reserve."""
    libc = ctypes.CDLL(None, use_errno=True)
    allocate = getattr(libc, "fallocate64", None) or getattr(libc, "fallocate", None)
    size = 2 * _needed_in_place(os.fstat(descriptor).st_size)
    if allocate is not None and allocate(descriptor, KEEP_SIZE, ctypes.c_int64(0), ctypes.c_int64(size)):
        if (number := ctypes.get_errno()) in FULL:
            raise OSError(number, os.strerror(number))


def _needed_in_place(size: int) -> int:
    """The content, its journal, and what a failover adds to both."""
    return 5 * size // 2 + LEAST_TRIED_BYTES


def try_save(path: str) -> SaveMethod:
    """See how `path` would be saved: as a save does, a file is created next to it, with as many bytes, and removed
    again. Where `path` would be written in place, only the free space is looked at.

    Where the system can, that file has no name: it does not appear in the directory, which others may watch. `path`
    itself is not changed, so this may run while a sentinel uses it.

    Raises:
        SaveError: it could not be saved.
    """
    target, before = _target(path)
    try:
        if _by_rename(target, before, lambda: _try_sibling(target, before)):
            return SaveMethod.RENAME
        with _opened_in_place(target) as descriptor:
            _refuse_full_disk(descriptor)
    except SaveError as error:
        if error.errno not in FULL or before is None or before.st_blocks * 512 < _needed_in_place(len(read_file(path))):
            raise
        return SaveMethod.RESERVE
    return SaveMethod.IN_PLACE


def _by_rename(target: Path, before: os.stat_result | None, attempt: Callable[[], None]) -> bool:
    """Make `attempt`, which creates a file next to `target`. False where `target` must be written in place instead."""
    if before is not None and _mounted_at(target) is not None:  # no other file can be renamed to it
        return False
    try:
        attempt()
    except _OtherOwner:
        return False
    except _NoRenameError as error:
        if error.errno not in NO_RENAME or not _can_be_written(target):
            raise
        return False
    return True


@contextmanager
def _opened_in_place(target: Path) -> Iterator[int]:
    """The descriptor of `target` itself. Errors of the block become SaveError."""
    with _step("Could not open config file"):
        descriptor = os.open(target, os.O_RDWR | os.O_CLOEXEC)
    try:
        with _step("Could not write config file in place"):
            yield descriptor
    finally:
        os.close(descriptor)


def _refuse_full_disk(descriptor: int) -> None:
    """Nothing can be written to try it, because the file itself must not change, and there may be no other."""
    disk = os.fstatvfs(descriptor)
    free = disk.f_bfree if os.geteuid() == 0 else disk.f_bavail  # some blocks are kept for root
    if disk.f_blocks and free * disk.f_frsize < max(LEAST_TRIED_BYTES, os.fstat(descriptor).st_size):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


def _try_sibling(target: Path, before: os.stat_result | None) -> None:
    """Create a file in the directory of `target` and write as many bytes; nothing stays behind."""
    with _step("Could not create tmp config file", _NoRenameError):
        descriptor = _create_nameless(target.parent)
        if descriptor is None:
            descriptor, temporary = _create_sibling(target)
            temporary.unlink()
    try:
        _keep_owner(descriptor, target, before)
        _write_all(descriptor, bytes(max(LEAST_TRIED_BYTES, 0 if before is None else before.st_size)))
    finally:
        os.close(descriptor)


def _create_nameless(directory: Path) -> int | None:
    """A file without a name; None where the system has none."""
    flag = getattr(os, "O_TMPFILE", None)
    if flag is None:
        return None
    try:
        return os.open(directory, os.O_WRONLY | flag | os.O_CLOEXEC, 0o600)
    except OSError as error:
        if error.errno in NO_NAMELESS_FILES:
            return None
        raise


def _target(path: str) -> tuple[Path, os.stat_result | None]:
    """The file behind all links, and what it is now. A device is refused: /dev/null must neither keep votes nor be
    replaced by a file."""
    with _step("Could not create tmp config file"):
        target = Path(path).resolve()
        before = _stat_or_none(target)
        if before is not None and not stat.S_ISREG(before.st_mode):
            raise OSError(errno.EINVAL, "Not a regular file")
    return target, before


def _can_be_written(target: Path) -> bool:
    try:
        os.close(os.open(target, os.O_RDWR | os.O_CLOEXEC))
    except OSError:
        return False
    return True


def is_replaced_outside(path: str) -> bool:
    """Whether the file that is mounted at `path` was deleted where it comes from. Most editors do that when they save.
    What is written to it is lost when the last program closes it."""
    found = _mounted_at(Path(path).resolve())
    return found is not None and found.endswith(b"//deleted")


def _mounted_at(target: Path) -> bytes | None:
    """What is mounted at `target` itself: its path in its own file system."""
    try:
        mounts = MOUNTS.read_bytes()
    except OSError:
        return None
    place = re.sub(rb"[ \t\n\\]", lambda found: b"\\%03o" % ord(found[0]), os.fsencode(target))
    if b" %s " % place not in mounts:
        return None
    lines = [line.split(b" ") for line in mounts.splitlines()]
    return next((line[3] for line in reversed(lines) if line[4] == place), None)


def _replace(target: Path, content: bytes, before: os.stat_result | None, *, reserves: bool) -> None:
    """Save by a rename."""
    temporary = _write_sibling(target, content, before, reserves=reserves)
    try:
        with _step("Could not rename tmp config file", _NoRenameError):
            temporary.rename(target)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise
    with _step("Could not sync config file dir"):
        try:
            sync(target.parent)
        except OSError as error:
            if error.errno not in NOTHING_TO_SYNC:
                raise


def _write_sibling(target: Path, content: bytes, before: os.stat_result | None, *, reserves: bool) -> Path:
    """A temporary file with `content`, synced, with the owner and mode of `before`."""
    with _step("Could not create tmp config file", _NoRenameError):
        descriptor, temporary = _create_sibling(target)
    try:
        try:
            _keep_owner(descriptor, target, before)
            _write_all(descriptor, content)
            if reserves and before is not None:  # or the rename would give up the old file's reserve
                with _step("Could not reserve space in tmp config file"):
                    _reserve(descriptor)
            with _step("Could not sync tmp config file to disk"):
                os.fsync(descriptor)
            with _step("Could not chmod config file"):
                _copy_mode(descriptor, before)
        finally:
            os.close(descriptor)
    except BaseException:
        with suppress(OSError):
            temporary.unlink()
        raise
    return temporary


def _write_in_place(descriptor: int, content: bytes, steps: Callable[[bytes, bytes], tuple[Step, ...]]) -> None:
    """Save without another file. If one of the last two steps fails, the new content counts, although the caller hears
    of a failure; if an earlier one fails, the old content does."""
    with open(descriptor, "rb", closefd=False) as file:
        present = file.read()
    *first, rewrite, cut = steps(present, content)
    try:
        for step in first:
            _do(descriptor, step)
    except OSError:
        os.ftruncate(descriptor, len(present.rstrip(b"\0")))
        raise
    _do(descriptor, rewrite)
    _do(descriptor, cut)


def _do(descriptor: int, step: Step) -> None:
    if isinstance(step, Write):
        done = 0
        while done < len(step.data):
            done += os.pwrite(descriptor, step.data[done:], step.offset + done)
    else:
        os.ftruncate(descriptor, step.size)
    os.fsync(descriptor)


def refuse_unsaved_votes(path: str | None) -> None:
    """Raises StartupError when votes could not be kept in the file at `path`. Then this sentinel could take part in no
    failover.

    A full disk is no reason to refuse: it may have room again, and clients can ask for addresses until then.
    """
    if path is None:
        raise StartupError("Sentinel needs config file on disk to save state. Exiting...", STATE_DIR_HINT)
    try:
        try_save(path)
    except SaveError as error:
        if error.errno in LASTING:
            raise StartupError(
                f"Sentinel config file {path} is not writable: {error.reason}. Exiting...", STATE_DIR_HINT
            ) from error
    reserve(path)
    sync_file(path)  # before its votes are announced: see there


def sync_file(path: str) -> None:
    """Sync the file at `path`. Blocks until it is on the disk.

    Called before a start uses what the file says. If the last process crashed between the rename and the sync, a power
    failure can still bring back the old file. Then a vote that this sentinel has already told could be given again, to
    another candidate.

    Raises:
        StartupError: it cannot be synced.
    """
    try:
        target = Path(path).resolve()
        sync(target)
        if os.access(target.parent, os.W_OK):  # otherwise nothing was renamed there, and it may be unreadable
            sync(target.parent)
    except FileNotFoundError:
        return  # the first save writes it
    except OSError as error:
        if error.errno not in NOTHING_TO_SYNC:
            what = f"Fatal error, can't sync config file '{path}' to disk: {error.strerror}"
            raise StartupError(what) from error


def _stat_or_none(path: Path) -> os.stat_result | None:
    try:
        return path.stat()
    except FileNotFoundError:
        return None


def _create_sibling(target: Path) -> tuple[int, Path]:
    flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
    for _ in range(ATTEMPTS):
        temporary = target.with_name(f"{target.name}.{secrets.token_hex(6)}")
        with suppress(FileExistsError):
            return os.open(temporary, flags, 0o600), temporary
    raise FileExistsError(None, "No usable temporary file name found")


def _write_all(descriptor: int, content: bytes) -> None:
    rest = memoryview(content)
    while rest:
        with _step(f"Failed after writing ({len(content) - len(rest)}) bytes to tmp config file"):
            rest = rest[os.write(descriptor, rest) :]


def _keep_owner(descriptor: int, target: Path, before: os.stat_result | None) -> None:
    """Raises _OtherOwner where only writing in place keeps the owner and the group."""
    if before is not None:
        now = os.fstat(descriptor)
        if (now.st_uid, now.st_gid) != (before.st_uid, before.st_gid) and _can_be_written(target):
            raise _OtherOwner


def _copy_mode(descriptor: int, before: os.stat_result | None) -> None:
    """Give the new file the mode of the old one, without permissions for a group that the old one did not have."""
    mode = NEW_FILE_MODE if before is None else stat.S_IMODE(before.st_mode) & 0o777
    if before is not None and os.fstat(descriptor).st_gid != before.st_gid:
        mode &= ~0o070
    os.fchmod(descriptor, mode)


# ---------------------------------------------------------------- what loading a configuration asks for


def read_file(path: str) -> bytes:
    """The content of a file, even after an interrupted save; raises `OSError`."""
    return _content(read_small(path))


def read_text(path: str) -> bytes:
    """The same for a file that a person has written. Raises `OSError` also when it is UTF-16."""
    found = read_small(path)  # once: it may be a pipe
    if is_utf_16(found):
        raise OSError(errno.EILSEQ, "It is UTF-16 text; save it as UTF-8")
    return _content(found)


def _content(found: bytes) -> bytes:
    text = without_mark(content_of(found))
    return text if b"\n" in text else text.replace(b"\r", b"\n")  # else one comment would be the whole file


def read_file_if_any(path: str) -> bytes:
    """The content of a file, empty if there is none (a save writes a deleted configuration again); raises `OSError`."""
    with suppress(FileNotFoundError):
        return read_file(path)
    return b""


def glob_files(pattern: str) -> list[str]:
    """The files that match a shell pattern, sorted by name; hidden ones only if the pattern says so."""
    return sorted(glob.glob(pattern))  # noqa: PTH207 - absolute patterns, in the shell's sense


def is_executable(path: str) -> bool:
    """Whether we may execute `path`. A directory counts as executable, as in redis-sentinel."""
    return os.access(path, os.X_OK)


def open_for_append(path: str) -> None:
    """Open and close a log file, creating it; raises `OSError`."""
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o666))


def refuse_no_log(path: str) -> None:
    """Raises StartupError where `open_for_append` would fail; creates nothing."""
    there = os.path.lexists(path)
    if not os.access(path if there else Path(path).parent, os.W_OK) or Path(path).is_dir():
        reason = errno.EISDIR if Path(path).is_dir() else errno.EACCES if Path(path).parent.exists() else errno.ENOENT
        raise StartupError(f"Can't open the log file {path}: {os.strerror(reason)}")


def load_file(
    path: str | None, *, options: Sequence[str] = (), stdin: bytes | None = None, open_log: bool = True
) -> Configuration:
    """Load the configuration file at `path` with everything it needs of this system.

    The working directory of the process does not change: paths are joined to ``dir`` while loading. Blocks for as long
    as the disk takes, and for up to NAMES_S when two servers of a master have names.

    Raises:
        ConfigError: a line is wrong.
        StartupError: the file, or one it includes, cannot be read.
    """
    text = b"" if path is None else read_configuration(path)
    try:
        return load_text(text, path=path, options=options, stdin=stdin, open_log=open_log)
    except ConfigError as error:
        if MARKER in text:
            error.hint = f"{error.hint}\n{MAY_BE_CORRUPT}".lstrip()
        raise


def read_configuration(path: str, *, if_any: bool = False) -> bytes:
    """The content of the configuration file at `path`; with `if_any` empty when there is none. Raises StartupError."""
    try:
        return read_file_if_any(path) if if_any else read_text(path)
    except OSError as error:
        raise StartupError(f"Fatal error, can't open config file '{path}': {error.strerror}") from error


def load_text(
    text: bytes,
    *,
    path: str | None,
    options: Sequence[str] = (),
    stdin: bytes | None = None,
    open_log: bool = True,
    absorb_includes: bool = False,
) -> Configuration:
    """See `load_file`; `text` is the content of `path`."""
    return load_configuration(
        text,
        path=path,
        options=options,
        stdin=stdin,
        read_file=read_text,
        glob_files=glob_files,
        is_executable=is_executable,
        resolve=asking_until(NAMES_S),
        working_dir=str(Path.cwd()),
        enter_dir=_must_be_a_directory,
        open_log=open_for_append if open_log else lambda path: None,  # the library and `check` create no log file
        absorb_includes=absorb_includes,
    )


def absolute(path: str | os.PathLike[str]) -> str:
    """`path` as an absolute path; symbolic links are not resolved."""
    return str(Path(path).absolute())


def _must_be_a_directory(path: str) -> None:
    os.close(os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC))
