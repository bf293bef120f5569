"""A power failure may undo whatever was not flushed, so `serve` flushes each step before another one relies on it."""

from __future__ import annotations

import os
import shutil
from itertools import count
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.unit.serve.records import note_start, note_stop, was_stop_noted
from tests.unit.serve.test_data_files import dump, prepare, restore, write_aof
from tests.unit.serve.test_restore import Killed, fail_at, stopped_master
from trio_sentinel.serve import data_files
from trio_sentinel.serve.prepare import consume_signal_file
from trio_sentinel.serve.restore import files
from trio_sentinel.serve.server_conf import ServerConf


class Disk:
    """Tracks what `fsync` has saved below `root`, and fails a rename while an earlier change could still be undone."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._root = root
        self._saved = {inode: _content(path) for inode, path in self._paths().items()}
        self._rename = os.rename
        monkeypatch.setattr(os, "fsync", self._fsync)
        monkeypatch.setattr(os, "rename", self._checked_rename)
        monkeypatch.setattr(os, "replace", self._checked_rename)

    def unflushed(self) -> set[str]:
        """The names of the files that could lose their content, vanish, or come back."""
        names = set()
        for inode, path in self._paths().items():
            if path.is_dir():
                names |= {name for name, _ in _content(path) ^ self._saved.get(inode, set())}
            elif _content(path) != self._saved.get(inode):
                names.add(path.name)
        return names

    def _paths(self) -> dict[tuple[int, bool], Path]:
        return {(path.stat().st_ino, path.is_dir()): path for path in (self._root, *self._root.rglob("*"))}

    def _fsync(self, descriptor: int) -> None:
        number = os.fstat(descriptor).st_ino
        self._saved |= {inode: _content(path) for inode, path in self._paths().items() if inode[0] == number}

    def _checked_rename(self, source: Path, target: Path) -> None:
        harmless = {"appendonly.aof.stopped"}  # it names the files that it is about
        if not (self._root / "appendonlydir").exists():
            harmless.add("appendonlydir")  # it would come back empty
        assert source == target or self.unflushed() <= harmless, f"before the rename of {source}"
        self._rename(source, target)


def _content(path: Path) -> bytes | set[tuple[str, int]]:
    return {(one.name, one.stat().st_ino) for one in path.iterdir()} if path.is_dir() else path.read_bytes()


def with_newer_dump(directory: Path) -> ServerConf:
    conf = stopped_master(directory)
    Path(conf.dump).write_bytes(dump(later_s=60))
    return conf


def test_the_records_of_a_stop_do_not_come_back_after_a_start(tmp_path: Path, monkeypatch) -> None:
    """They would vouch for a file that the power failure has cut."""
    for is_clean in (True, False):
        conf = stopped_master(tmp_path)
        if not is_clean:
            note_start(conf)
            note_stop(conf)
        disk = Disk(tmp_path, monkeypatch)
        note_start(conf)
        assert not disk.unflushed() and not was_stop_noted(conf)


def test_the_signal_file_does_not_come_back(tmp_path: Path, monkeypatch) -> None:
    (path := tmp_path / "force-master.signal").touch()
    conf, disk = stopped_master(tmp_path), Disk(tmp_path, monkeypatch)
    consume_signal_file(conf, lambda level, text: None, is_master=True)
    assert not disk.unflushed() and not path.exists()


def test_each_step_of_a_conversion_is_flushed(tmp_path: Path, monkeypatch) -> None:
    conf, disk = with_newer_dump(tmp_path), Disk(tmp_path, monkeypatch)
    assert data_files.convert_dump(conf) and not disk.unflushed()


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_each_step_of_a_restore_is_flushed(tmp_path: Path, monkeypatch, appendonly: str) -> None:
    conf, disk = stopped_master(tmp_path, appendonly), Disk(tmp_path, monkeypatch)
    assert restore(conf) is None and not disk.unflushed()


def test_a_backup_that_was_copied_a_moment_ago_is_flushed(tmp_path: Path, monkeypatch) -> None:
    files.claim(conf := stopped_master(tmp_path, "no"))
    disk = Disk(tmp_path, monkeypatch)
    Path(files.staged(conf).dump).write_bytes(dump())
    files.stage(conf)
    assert not disk.unflushed()


@pytest.mark.parametrize("reverse", [False, True])
def test_an_interrupted_conversion_is_repeated_in_any_directory_order(
    tmp_path: Path, monkeypatch, reverse: bool
) -> None:
    listed = Path.iterdir
    monkeypatch.setattr(Path, "iterdir", lambda path: sorted(listed(path), reverse=reverse))
    monkeypatch.setattr(os, "fsync", lambda _: None)
    for step in count():
        conf = with_newer_dump(directory := tmp_path / str(step))
        if not fail_at(step, Killed(), data_files.convert_dump, conf):
            break
        prepare(conf)
        assert [path.read_bytes() for path in data_files.aof_files(conf)] == [Path(conf.dump).read_bytes()]
        assert len([*directory.glob("replaced-*/appendonlydir/*")]) == 3


@pytest.mark.parametrize("has_manifest", [False, True])
def test_an_interrupted_conversion_keeps_no_outdated_file_of_redis_6(tmp_path: Path, monkeypatch, has_manifest) -> None:
    monkeypatch.setattr(os, "fsync", lambda _: None)
    for step in count():
        conf = stopped_master(tmp_path / str(step))
        if not has_manifest:
            shutil.rmtree(conf.aof_dir)
        Path(conf.aof_file).write_bytes(b"*3 SET a 0")
        note_stop(conf)
        Path(conf.dump).write_bytes(newer := dump(later_s=60))
        was_killed = fail_at(step, Killed(), data_files.convert_dump, conf)
        prepare(conf)
        assert [path.read_bytes() for path in data_files.aof_files(conf)] == [newer]
        assert data_files.uses_aof(conf)
        if not was_killed:
            break


def test_a_file_that_has_grown_since_an_interrupted_conversion_is_not_outdated(tmp_path: Path, monkeypatch) -> None:
    conf = with_newer_dump(tmp_path)
    monkeypatch.setattr(data_files, "move_aside", Mock(side_effect=Killed))
    with pytest.raises(Killed):
        data_files.convert_dump(conf)
    write_aof(conf, b"the server has run without serve")
    assert data_files.uses_aof(conf)
