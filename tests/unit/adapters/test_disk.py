"""Saving a file: whole or not at all, with its mode, through links; and the error of each step that can fail."""

from __future__ import annotations

import errno
import gc
import os
import stat
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from trio_sentinel.adapters import disk
from trio_sentinel.adapters.disk import SaveError, SaveMethod, save_file
from trio_sentinel.errors import StartupError


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_only_the_owner_can_read_a_new_file(tmp_path: Path) -> None:
    save_file(str(tmp_path / "s.conf"), b"port 1\n")
    assert (tmp_path / "s.conf").read_bytes() == b"port 1\n"
    assert mode(tmp_path / "s.conf") == 0o600
    assert os.listdir(tmp_path) == ["s.conf"]


@pytest.mark.parametrize("bits", [0o600, 0o640, 0o644, 0o660])
def test_an_existing_file_keeps_its_mode(tmp_path: Path, bits: int) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"old" * 100)
    path.chmod(bits)
    save_file(str(path), b"new")
    assert (path.read_bytes(), mode(path)) == (b"new", bits)


def test_a_file_of_another_user_keeps_its_owner_and_nobody_calls_chown(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """As after an edit by root. Debian's service for redis-sentinel kills a process that calls chown."""
    path = tmp_path / "s.conf"
    path.write_bytes(b"old" * 100)
    before, fstat = path.stat(), os.fstat

    def ours(descriptor: int) -> os.stat_result:
        """A new file belongs to somebody else than the old one."""
        found = fstat(descriptor)
        return found if found.st_ino == before.st_ino else os.stat_result((*found[:4], found.st_uid + 1, *found[5:]))

    for name in ("chown", "fchown", "lchown"):
        monkeypatch.setattr(os, name, _fail(errno.ENOSYS))
    monkeypatch.setattr(os, "fstat", ours)
    assert disk.try_save(str(path)) is SaveMethod.IN_PLACE
    assert save_file(str(path), b"new") is SaveMethod.IN_PLACE
    assert (path.read_bytes(), path.stat().st_ino, os.listdir(tmp_path)) == (b"new", before.st_ino, ["s.conf"])


@pytest.mark.parametrize("nameless", [True, False])
def test_a_check_leaves_nothing_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, nameless: bool) -> None:
    if not nameless:
        monkeypatch.setattr(disk, "_create_nameless", lambda directory: None)
    path = tmp_path / "s.conf"
    path.write_bytes(b"old")
    before = path.stat()
    disk.try_save(str(path))
    assert os.listdir(tmp_path) == ["s.conf"]
    assert path.stat() == before


def test_a_check_fails_where_no_file_can_be_created(tmp_path: Path) -> None:
    with pytest.raises(SaveError, match="No such file or directory"):
        disk.try_save(str(tmp_path / "gone" / "s.conf"))


def test_a_check_fails_on_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "write", _fail(errno.ENOSPC))
    with pytest.raises(OSError, match="No space left on device"):
        disk.try_save(str(tmp_path / "s.conf"))
    assert os.listdir(tmp_path) == []


def test_a_link_is_followed(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    real, link = tmp_path / "real" / "s.conf", tmp_path / "link.conf"
    real.write_bytes(b"old")
    link.symlink_to("real/s.conf")
    save_file(str(link), b"new")
    assert link.is_symlink()
    assert real.read_bytes() == b"new"
    assert sorted(os.listdir(tmp_path)) == ["link.conf", "real"]


def test_short_writes_are_continued(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write = os.write
    monkeypatch.setattr(os, "write", lambda descriptor, rest: write(descriptor, rest[:3]))
    save_file(str(tmp_path / "s.conf"), b"0123456789")
    assert (tmp_path / "s.conf").read_bytes() == b"0123456789"


def _fail(code: int) -> Callable[..., Any]:
    def failing(*args: Any, **kwargs: Any) -> Any:
        raise OSError(code, os.strerror(code))

    return failing


def _full_after(size: int) -> Callable[..., int]:
    write, room = os.write, [size]

    def failing(descriptor: int, data: memoryview) -> int:
        if not room[0]:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        written = write(descriptor, data[: room[0]])
        room[0] -= written
        return written

    return failing


@pytest.mark.parametrize(
    ("owner", "name", "fault", "step"),
    [
        (os, "open", _fail(errno.EACCES), "Could not create tmp config file (Permission denied)"),
        (os, "write", _full_after(4), "Failed after writing (4) bytes to tmp config file (No space left on device)"),
        (os, "fsync", _fail(errno.EIO), "Could not sync tmp config file to disk (Input/output error)"),
        (os, "fchmod", _fail(errno.EPERM), "Could not chmod config file (Operation not permitted)"),
        (Path, "rename", _fail(errno.EIO), "Could not rename tmp config file (Input/output error)"),
    ],
)
def test_a_failing_step_leaves_the_old_file_whole(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, owner: Any, name: str, fault: Callable[..., Any], step: str
) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"old content")
    path.chmod(0o600)
    gc.collect()
    opened = len(os.listdir("/proc/self/fd"))
    with monkeypatch.context() as patch:
        patch.setattr(owner, name, fault)
        with pytest.raises(SaveError) as caught:
            save_file(str(path), b"new content")
    assert caught.value.step == str(caught.value) == step
    assert step.endswith(f"({caught.value.reason})")
    assert isinstance(caught.value, OSError)
    assert (path.read_bytes(), mode(path)) == (b"old content", 0o600)
    assert os.listdir(tmp_path) == ["s.conf"]
    assert len(os.listdir("/proc/self/fd")) <= opened


def test_a_directory_that_cannot_be_synced_is_an_error_though_the_new_file_is_there(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    fsync = os.fsync

    def only_files(descriptor: int) -> None:
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        fsync(descriptor)

    monkeypatch.setattr(os, "fsync", only_files)
    with pytest.raises(SaveError, match=r"Could not sync config file dir \(Input/output error\)"):
        save_file(str(tmp_path / "s.conf"), b"new")
    assert (tmp_path / "s.conf").read_bytes() == b"new"


@pytest.mark.parametrize("number", [errno.EINVAL, errno.EBADF])
def test_a_file_system_that_syncs_no_directories_takes_saves(
    number: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sync = os.fsync

    def fsync(descriptor: int) -> None:
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise OSError(number, os.strerror(number))
        sync(descriptor)

    monkeypatch.setattr(os, "fsync", fsync)
    save_file(str(tmp_path / "s.conf"), b"new")
    assert (tmp_path / "s.conf").read_bytes() == b"new"


def test_the_content_is_synced_before_the_rename_and_only_the_owner_can_read_it_until_then(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    steps: list[str] = []
    fsync, rename = os.fsync, Path.rename

    def note_fsync(descriptor: int) -> None:
        found = os.fstat(descriptor)
        steps.append("directory" if stat.S_ISDIR(found.st_mode) else f"file {stat.S_IMODE(found.st_mode):o}")
        fsync(descriptor)

    def note_rename(source: Path, target: Path) -> Path:
        steps.append("rename")
        assert source.parent == target.parent
        return rename(source, target)

    monkeypatch.setattr(os, "fsync", note_fsync)
    monkeypatch.setattr(Path, "rename", note_rename)
    save_file(str(tmp_path / "s.conf"), b"new")
    assert steps == ["file 600", "rename", "directory"]


def test_a_missing_directory_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(SaveError, match=r"Could not create tmp config file \(No such file or directory\)"):
        save_file(str(tmp_path / "none" / "s.conf"), b"")


def test_reading_helpers(tmp_path: Path) -> None:
    for name in ("b.conf", "a.conf", ".c.conf", "d.txt"):
        (tmp_path / name).write_bytes(name.encode())
    found = disk.glob_files(str(tmp_path / "*.conf"))
    assert found == [str(tmp_path / "a.conf"), str(tmp_path / "b.conf")]
    assert disk.read_file(found[0]) == b"a.conf"
    with pytest.raises(FileNotFoundError):
        disk.read_file(str(tmp_path / "none"))
    assert disk.read_file_if_any(str(tmp_path / "none")) == b""
    assert disk.read_file_if_any(found[0]) == b"a.conf"
    assert disk.is_executable(str(tmp_path))
    assert not disk.is_executable(found[0])
    disk.open_for_append(str(tmp_path / "log"))
    assert (tmp_path / "log").read_bytes() == b""
    with pytest.raises(FileNotFoundError):
        disk.open_for_append(str(tmp_path / "none" / "log"))


# ---------------------------------------------------------------- where no rename is possible


@pytest.mark.parametrize("code", sorted(disk.NO_RENAME))
@pytest.mark.parametrize("size", [0, 5, 5000])
def test_a_file_that_cannot_be_replaced_is_written_in_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, code: int, size: int
) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"x" * size)
    path.chmod(0o640)
    inode = path.stat().st_ino
    monkeypatch.setattr(Path, "rename", _fail(code))
    assert save_file(str(path), b"port 1\n") is SaveMethod.IN_PLACE
    assert (path.read_bytes(), mode(path), path.stat().st_ino) == (b"port 1\n", 0o640, inode)
    assert os.listdir(tmp_path) == ["s.conf"]


@pytest.mark.parametrize("room", [0, 4, 100])
def test_a_full_disk_leaves_the_file_that_is_written_in_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, room: int
) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"port 1\n")
    pwrite, left = os.pwrite, [room]

    def full(descriptor: int, data: bytes, offset: int) -> int:
        if not left[0]:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        written = pwrite(descriptor, data[: left[0]], offset)
        left[0] -= written
        return written

    monkeypatch.setattr(Path, "rename", _fail(errno.EBUSY))
    monkeypatch.setattr(os, "pwrite", full)
    with pytest.raises(SaveError, match=r"Could not write config file in place \(No space left on device\)"):
        save_file(str(path), b"port 2\n")
    assert path.read_bytes() == b"port 1\n"


def test_an_interrupted_save_is_read(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"port 1\n")
    fsync = os.fsync
    synced: list[int] = []

    def fsync_once(descriptor: int) -> None:
        if synced:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        fsync(descriptor)
        synced.append(descriptor)

    with monkeypatch.context() as patch:
        patch.setattr(Path, "rename", _fail(errno.EBUSY))
        patch.setattr(os, "open", _only_existing(os.open))
        patch.setattr(os, "fsync", fsync_once)
        with pytest.raises(SaveError, match="Input/output error"):
            save_file(str(path), b"port 2\n")
    assert path.read_bytes() != b"port 2\n"
    assert disk.read_file(str(path)) == disk.read_file_if_any(str(path)) == b"port 2\n"
    assert disk.load_file(str(path)).directives.port == 2


def _only_existing(real: Callable[..., int]) -> Callable[..., int]:
    """`os.open` in a directory that may not be changed."""

    def opened(path: Any, flags: int, *args: Any, **kwargs: Any) -> int:
        if flags & os.O_CREAT or flags & os.O_TMPFILE == os.O_TMPFILE:
            raise OSError(errno.EACCES, os.strerror(errno.EACCES))
        return real(path, flags, *args, **kwargs)

    return opened


def test_trying_a_save_tells_the_way_and_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = tmp_path / "s.conf"
    assert disk.try_save(str(path)) is SaveMethod.RENAME
    assert os.listdir(tmp_path) == []
    path.write_bytes(b"port 1\n")
    before = path.stat()
    assert disk.try_save(str(path)) is SaveMethod.RENAME
    monkeypatch.setattr(os, "open", _only_existing(os.open))
    assert disk.try_save(str(path)) is SaveMethod.IN_PLACE
    assert path.stat().st_mtime_ns == before.st_mtime_ns
    assert os.listdir(tmp_path) == ["s.conf"]
    path.unlink()
    with pytest.raises(SaveError, match=r"Could not create tmp config file \(Permission denied\)"):
        disk.try_save(str(path))


def test_a_full_disk_is_noticed_before_a_file_is_written_in_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "s.conf"
    path.write_bytes(b"port 1\n")
    blocks = list(os.statvfs(tmp_path))
    monkeypatch.setattr(os, "open", _only_existing(os.open))
    for total, free, is_noticed in ((1000, 0, True), (1000, 900, False), (0, 0, False)):  # (0, 0): it does not say
        blocks[:5] = (4096, 4096, total, free, free)
        monkeypatch.setattr(os, "fstatvfs", lambda descriptor: os.statvfs_result(blocks))
        with pytest.raises(SaveError, match="No space left") if is_noticed else nullcontext():
            disk.try_save(str(path))


@pytest.mark.parametrize("save", [disk.try_save, lambda path: save_file(path, b"port 1\n")])
def test_a_device_is_never_replaced_by_a_file(save: Callable[[str], SaveMethod], tmp_path: Path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    for path in ("/dev/null", str(pipe)):
        with pytest.raises(SaveError, match="Not a regular file"):
            save(path)
    assert stat.S_ISCHR(Path("/dev/null").stat().st_mode)
    assert stat.S_ISFIFO(pipe.stat().st_mode)


def test_a_huge_file_is_refused_with_its_name_and_size(tmp_path: Path) -> None:
    dump, conf = tmp_path / "dump.rdb", tmp_path / "sentinel.conf"
    dump.touch()
    os.truncate(dump, 40_000_000)
    conf.write_text(f"include {dump}\n")
    for path in (dump, conf):
        with pytest.raises(StartupError, match=r"dump\.rdb.*It has 40,000,000 bytes, more than the limit of 32 MiB"):
            disk.load_file(str(path))
    with pytest.raises(StartupError, match="It has more than the limit"):
        disk.read_configuration("/dev/zero")
