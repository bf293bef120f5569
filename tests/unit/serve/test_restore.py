"""The steps of a restore, and what the next start makes of each interruption. The trial load is a fake."""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from pathlib import Path
from unittest.mock import Mock

import pytest
from attrs import evolve

from tests.unit.serve.fakes import ME, OTHER
from tests.unit.serve.records import note_start, note_stop, was_stop_as_master, was_stop_clean
from tests.unit.serve.test_data_files import EMPTY, PAUSED, dump, prepare, restore, write_aof
from trio_sentinel.errors import StartupError
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.values import Address
from trio_sentinel.serve import data_files, server_conf
from trio_sentinel.serve.restore import files
from trio_sentinel.serve.rules import Standing, Start, Vote, next_step
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.server_conf import ServerConf

BACKUP = dump(-3600)


class Killed(Exception):
    pass


def stopped_master(directory: Path, appendonly: str = "yes") -> ServerConf:
    directory.mkdir(exist_ok=True)
    conf = conf_in(directory, appendonly)
    write_aof(conf)
    Path(conf.dump).write_bytes(EMPTY)
    note_stop(conf, is_clean=True, is_master=True)
    (directory / "restore.rdb").write_bytes(BACKUP)
    return conf


def conf_in(directory: Path, appendonly: str = "yes") -> ServerConf:
    return server_conf.read(["redis-server", "--dir", str(directory), "--appendonly", appendonly], lambda _: [])


def data_in(directory: Path) -> dict[str, bytes]:
    return {
        path.name: path.read_bytes() for path in (directory / "dump.rdb", *data_files.aof_files(conf_in(directory)))
    }


def fail_at(step: int, error: Exception, action: Callable[[ServerConf], object], conf: ServerConf) -> bool:
    """Let the file operation with this number fail. Returns whether there was one."""
    calls = count()

    def failing(real):
        def call(*arguments, **options):
            if next(calls) == step:
                raise error
            return real(*arguments, **options)

        return call

    with pytest.MonkeyPatch.context() as patch, suppress(Killed, StartupError):
        for name in ("rename", "replace", "unlink", "mkdir", "rmdir", "truncate", "fsync"):
            patch.setattr(os, name, failing(getattr(os, name)))
        action(conf)
    return next(calls) > step


@pytest.mark.parametrize("appendonly", ["yes", "no"])
@pytest.mark.parametrize("error", [Killed(), OSError(errno.ENOSPC, "No space")], ids=["killed", "disk full"])
def test_a_failure_at_any_step_leaves_all_previous_data_or_the_whole_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, appendonly: str, error: Exception
) -> None:
    monkeypatch.setattr(os, "fsync", lambda _: None)
    outcomes = set()
    for step in count():
        conf = stopped_master(directory := tmp_path / str(step), appendonly)
        previous = data_in(directory)
        if not fail_at(step, error, restore, conf):
            break
        restore(conf, OTHER)  # a refusal must not leave half of it either
        prepare(conf)
        outcomes.add(files.is_installed(conf))
        if files.is_installed(conf):
            assert [*data_in(directory).values()] == [BACKUP] * (1 + conf.appendonly)
            assert [*map(data_in, directory.glob("replaced-*"))] == [previous]
        else:
            assert data_in(directory) == previous and (directory / "restore.rdb.ignored").read_bytes() == BACKUP
        assert not [*directory.rglob("*.restoring*")]
    assert outcomes == {False, True}


def test_only_a_rejected_backup_leaves_the_stop_clean(tmp_path: Path) -> None:
    conf = stopped_master(tmp_path)
    assert restore(conf, problem="Wrong RDB checksum") is NotRestored.UNLOADABLE
    assert was_stop_as_master(conf)
    (tmp_path / "restore.rdb.ignored").rename(tmp_path / "restore.rdb")
    assert restore(conf) is None and not was_stop_clean(conf)


def test_nothing_is_restored_if_the_pause_ends_during_the_check(tmp_path: Path) -> None:
    assert restore(stopped_master(tmp_path), PAUSED, evolve(PAUSED, paused=False)) is NotRestored.UNPAUSED


@pytest.mark.parametrize("standing", [PAUSED, OTHER], ids=["restored", "rejected"])
def test_repeating_it_overwrites_no_earlier_data(tmp_path: Path, standing: Standing | Address) -> None:
    conf, backups = stopped_master(tmp_path), [dump(-100), dump(-200), dump(-300)]
    previous = data_in(tmp_path)
    for backup in backups:
        (tmp_path / "restore.rdb").write_bytes(backup)
        restore(conf, standing)
    assert {path.read_bytes() for path in tmp_path.rglob("*") if path.is_file()} >= {*backups, *previous.values()}


def test_a_later_process_ends_the_record_of_a_stop_as_master(tmp_path: Path) -> None:
    note_start(conf := stopped_master(tmp_path))
    assert not was_stop_as_master(conf)
    note_stop(conf, is_clean=True)
    assert not was_stop_as_master(conf)


def test_a_durable_master_continues_only_if_no_election_can_have_replaced_it() -> None:
    paused, vote = evolve(PAUSED, durable=1), Vote(master=ME, sentinels=3, durable=True)

    def is_master(standing: Standing, *votes: Vote, continues: bool = True) -> bool:
        step = next_step(standing, Saved(), votes=votes, continues=continues, now_s=0, since_s=None, timeout_s=60)
        return step == Start(master=None)

    assert is_master(paused, vote, vote)
    assert not is_master(paused, vote, vote, continues=False)
    assert not is_master(paused, vote)
    assert not is_master(paused, vote, evolve(vote, leader_epoch=1))
    assert not is_master(evolve(paused, failing_over=True), vote, vote)
    assert not is_master(evolve(paused, paused=False), vote, vote)


@pytest.mark.parametrize("changes", [{"replicas": ()}, {"is_stock": True}], ids=str)
def test_no_pause_is_required_where_none_is_needed_or_possible(tmp_path: Path, changes: dict) -> None:
    standing = evolve(PAUSED, paused=False, **changes)
    assert restore(conf := stopped_master(tmp_path), standing, standing) is None and files.is_installed(conf)


def test_the_copy_that_the_trial_load_has_moved_is_installed(tmp_path: Path, monkeypatch) -> None:
    listed = Path.iterdir
    monkeypatch.setattr(Path, "iterdir", lambda path: sorted(listed(path)))
    files.claim(conf := stopped_master(tmp_path))
    moved = Path(conf.aof_dir, "appendonly.aof.restoring")
    (manifest := Path(f"{moved}.manifest")).touch()
    files.stage(conf)
    assert not manifest.exists(), "the trial would load the files of an earlier one"
    (tmp_path / moved.name).rename(moved)
    manifest.touch()
    files.commit(conf)
    files.install(conf)
    assert Path(conf.aof_file).read_bytes() == BACKUP and not [*tmp_path.rglob("*.restoring*")]


def test_a_backup_is_restored_on_an_empty_disk(tmp_path: Path) -> None:
    (tmp_path / "restore.rdb").write_bytes(BACKUP)
    restore(conf_in(tmp_path))
    assert {path.name for path in tmp_path.iterdir()} == {"dump.rdb", "appendonly.aof", "force-master.signal"}


def test_no_server_starts_from_a_half_installed_backup(tmp_path: Path) -> None:
    conf = stopped_master(tmp_path)
    Path(conf.aof_file).mkdir()
    with pytest.raises(StartupError, match="start again to complete the restore"):
        restore(conf)


def test_a_backup_is_rejected_if_the_disk_fills_up_during_its_copy(tmp_path: Path, monkeypatch) -> None:
    conf, previous = stopped_master(tmp_path), data_in(tmp_path)
    monkeypatch.setattr(data_files, "copy_as_aof", Mock(side_effect=OSError(errno.ENOSPC, "No space")))
    assert restore(conf) is NotRestored.UNPREPARED and data_in(tmp_path) == previous


def test_the_previous_data_is_kept_although_its_empty_directory_was_deleted(tmp_path: Path) -> None:
    conf, previous, log = stopped_master(tmp_path), data_in(tmp_path), []
    for step in (files.claim, files.stage, files.commit):
        step(conf)
    shutil.rmtree(aside := next(tmp_path.glob("replaced-*")))
    restore(conf, log=log)
    assert data_in(aside) == previous and log[0].endswith(str(aside))
