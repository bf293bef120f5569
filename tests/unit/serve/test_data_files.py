"""Which files hold a server's data, the conversion of a dump, and the restore of a backup."""

from __future__ import annotations

import errno
import os
import shutil
import time
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio
from attrs import evolve

from tests.unit.serve.fakes import FOLLOWER, ME, OTHER
from tests.unit.serve.records import (
    note_start,
    note_stop,
    was_stop_as_master,
    was_stop_clean,
    was_stop_in_sync,
    was_stop_noted,
)
from tests.unit.serve.test_saved import COMPRESSED, HISTORY, OFFSET, REST
from trio_sentinel import files
from trio_sentinel.errors import StartupError
from trio_sentinel.model.servers.data.restores import NotRestored
from trio_sentinel.model.values import Address
from trio_sentinel.serve import data_files, server_conf
from trio_sentinel.serve.data_files import saved_data
from trio_sentinel.serve.prepare import prepare_files
from trio_sentinel.serve.restore.steps import Restore
from trio_sentinel.serve.rules import Standing
from trio_sentinel.serve.saved import Saved, facts_of
from trio_sentinel.serve.server_conf import ServerConf

CHECKSUM = bytes(8)
EMPTY = b"REDIS0011\xff" + CHECKSUM
PAUSED = Standing(address=ME, paused=True, replicas=(FOLLOWER,))


def dump(later_s: int = 0) -> bytes:
    ctime = b"\xfa\x05ctime\x0a%d" % (time.time() + later_s)
    return b"REDIS0011" + ctime + HISTORY + OFFSET + b"\xc0\x65" + REST + CHECKSUM


@pytest.fixture
def conf(tmp_path: Path) -> ServerConf:
    return server_conf.read(["redis-server", "--dir", str(tmp_path), "--appendonly", "yes"], lambda _: [])


def write_aof(conf: ServerConf, writes: bytes = b"*3 SET a 1") -> None:
    Path(conf.aof_dir).mkdir(exist_ok=True)
    for name, data in {"manifest": b"file", "1.base.rdb": EMPTY, "1.incr.aof": writes}.items():
        Path(conf.aof_dir, f"appendonly.aof.{name}").write_bytes(data)


def prepare(conf: ServerConf) -> None:
    trio.run(lambda: prepare_files(conf, lambda level, text: None, is_master=True))


def restore(
    conf: ServerConf, *standings: Standing | Address, problem: str = "", log: list[str] | None = None
) -> NotRestored | None:
    """The sentinels report `standings` and then a pause, and the trial load finds `problem`."""
    answers, lines = iter(standings), [] if log is None else log

    async def standing() -> Standing | Address:
        return next(answers, PAUSED)

    async def load(_: object) -> str:
        return problem

    def write(level: object, text: str) -> None:
        lines.append(text)

    return trio.run(Restore(name="m", conf=conf, log=write, wait_standing=standing, why_unloadable=load).run)


def test_which_files_count(conf: ServerConf) -> None:
    assert not saved_data(conf).any
    Path(conf.dump).write_bytes(EMPTY)
    assert not saved_data(conf).any, "files without keys are no data"
    Path(conf.dump).write_bytes(dump())
    assert saved_data(conf) == Saved(history="7" * 40, offset=101)
    write_aof(conf, b"")
    assert saved_data(conf) == Saved(any=False, is_log=True)
    write_aof(conf)
    assert saved_data(conf) == Saved(is_log=True)
    assert saved_data(evolve(conf, appendonly=False)) == Saved(history="7" * 40, offset=101)


def test_a_dump_becomes_the_append_only_file_if_there_is_none(conf: ServerConf) -> None:
    Path(conf.dump).write_bytes(data := dump())
    prepare(evolve(conf, appendonly=False))
    assert not Path(conf.aof_file).exists()
    prepare(conf)
    assert Path(conf.aof_file).read_bytes() == Path(conf.dump).read_bytes() == data


def test_a_compressed_backup_is_restored_but_not_as_an_append_only_file(conf: ServerConf, tmp_path: Path) -> None:
    (tmp_path / "restore.rdb").write_bytes(COMPRESSED)
    assert restore(evolve(conf, appendonly=False)) is None
    assert saved_data(conf) == Saved(history="7" * 40, offset=101)
    with pytest.raises(StartupError, match="is compressed"):
        prepare(conf)
    assert not Path(conf.aof_file).exists()


def test_the_server_does_not_start_empty_if_the_copy_fails(conf: ServerConf) -> None:
    Path(conf.dump).write_bytes(dump())
    Path(f"{conf.aof_file}.tmp").mkdir()
    with pytest.raises(StartupError, match="appendonly no"):
        prepare(conf)


def test_an_append_only_file_gives_way_only_to_a_dump_from_a_later_run(conf: ServerConf, tmp_path: Path) -> None:
    write_aof(conf)
    Path(conf.dump).write_bytes(dump(later_s=60))
    assert saved_data(conf).is_log, "an idle server saves dumps that are newer than its last write"
    note_stop(conf)
    assert saved_data(conf).is_log, "the clock was set back after the dump"
    prepare(evolve(conf, appendonly=False))
    assert saved_data(conf).is_log, "that run has saved nothing"
    Path(conf.dump).write_bytes(dump(later_s=-3600))
    prepare(conf)
    assert Path(conf.aof_file).read_bytes() == Path(conf.dump).read_bytes()
    assert not Path(conf.aof_dir).exists()
    assert len([*tmp_path.glob("replaced-*/appendonlydir/*")]) == 3


@pytest.mark.parametrize(("later_s", "is_log"), [(60, False), (-3600, True)], ids=["a later run", "a backup"])
def test_a_dump_that_appears_without_serve(conf: ServerConf, later_s: int, is_log: bool) -> None:
    write_aof(conf)
    note_stop(conf)
    Path(conf.dump).write_bytes(dump(later_s))
    assert saved_data(conf).is_log is is_log
    write_aof(conf, b"*3 SET a 1 *3 SET a 2")
    assert saved_data(conf).is_log, "the append-only file was in use"


@pytest.mark.parametrize(("later_s", "is_log"), [(-10, False), (-7200, True), (3600, True)])
def test_the_record_of_a_stop_by_0_2_0_is_read(conf: ServerConf, later_s: int, is_log: bool) -> None:
    write_aof(conf)
    stopped_at = int(time.time()) - 60
    for path in Path(conf.aof_dir).iterdir():
        os.utime(path, (stopped_at, stopped_at))
    Path(f"{conf.aof_file}.stopped").write_text(f"{stopped_at}\n")
    Path(conf.dump).write_bytes(dump(later_s))
    assert saved_data(conf).is_log is is_log


def test_an_append_only_file_is_known_to_be_outdated_although_serve_was_killed(conf: ServerConf) -> None:
    write_aof(conf)
    prepare(evolve(conf, appendonly=False))
    Path(conf.dump).write_bytes(data := dump(later_s=60))
    prepare(conf)
    assert Path(conf.aof_file).read_bytes() == data


def test_the_files_of_another_server_in_the_same_directory_stay(conf: ServerConf, tmp_path: Path) -> None:
    write_aof(conf)
    second = evolve(conf, dump=str(tmp_path / "second.rdb"), aof_file=str(tmp_path / "appendonly"))
    Path(second.dump).write_bytes(dump())
    prepare(second)
    (tmp_path / "restore.rdb").write_bytes(dump())
    restore(second)
    assert saved_data(conf) == Saved(is_log=True)


@pytest.mark.parametrize("delimiter", [b"", b"5e" * 20], ids=["--rdb FILE", "--rdb -"])
def test_a_backup_replaces_all_data_files_and_deletes_none(conf: ServerConf, tmp_path: Path, delimiter: bytes) -> None:
    write_aof(conf)
    Path(conf.dump).write_bytes(EMPTY)
    (tmp_path / "restore.rdb").write_bytes((backup := dump(-3600)) + delimiter)
    restore(conf)
    prepare(conf)
    assert (tmp_path / "force-master.signal").exists(), "the first start may crash"
    assert Path(conf.aof_file).read_bytes() == backup
    assert {path.name for path in tmp_path.glob("replaced-*/*")} == {"appendonlydir", "dump.rdb"}


@pytest.mark.parametrize(
    ("standing", "backup", "reason"),
    [
        (OTHER, dump(), "the master is two:7000"),
        (evolve(PAUSED, paused=False), dump(), "trio-sentinel pause m"),
        (PAUSED, dump()[:-20], "not a complete RDB file"),
        (PAUSED, dump()[:-20] + b"5e" * 20, "not a complete RDB file"),
        (PAUSED, b"", "not a complete RDB file"),
        (PAUSED, COMPRESSED, "cannot become an append-only file. Run 'tail -c +8 "),
    ],
    ids=["replica", "not paused", "truncated", "truncated in a value", "empty", "compressed"],
)
def test_a_backup_that_cannot_be_restored_now_is_never_restored(
    conf: ServerConf, tmp_path: Path, standing: Standing | Address, backup: bytes, reason: str
) -> None:
    write_aof(conf)
    (tmp_path / "restore.rdb").write_bytes(backup)
    log: list[str] = []
    restore(conf, standing, log=log)
    assert reason in log[0]
    assert {path.name for path in tmp_path.iterdir()} == {"appendonlydir", "restore.rdb.ignored"}


def test_a_stop_is_clean_until_the_next_start_and_while_the_files_are_unchanged(tmp_path: Path) -> None:
    conf = ServerConf(appendonly=True, dump=str(tmp_path / "dump.rdb"), aof_file=str(tmp_path / "a.aof"))
    Path(conf.aof_file).write_bytes(b"writes")
    note_stop(conf)
    assert not was_stop_clean(conf), "it has crashed"
    note_stop(conf, is_clean=True)
    assert was_stop_clean(conf)
    note_start(conf)
    assert not was_stop_clean(conf), "a power failure follows"
    note_stop(conf, is_clean=True)
    Path(conf.aof_file).write_bytes(b"older")
    assert not was_stop_clean(conf)
    note_stop(conf, is_clean=True)
    shutil.copy2(conf.aof_file, tmp_path / "copy")
    (tmp_path / "copy").replace(conf.aof_file)
    assert not was_stop_clean(conf), "a backup was restored"


def test_a_backup_that_cannot_be_read_is_not_called_incomplete(conf: ServerConf, tmp_path: Path) -> None:
    (tmp_path / "restore.rdb").mkdir()  # root may read any file
    log: list[str] = []
    assert restore(conf, PAUSED, log=log) is NotRestored.UNREADABLE
    assert "was NOT done" in log[0] and "cannot read it: Is a directory" in log[0]


def test_a_dump_is_stale_only_while_the_append_only_file_is_known_to_be_newer(conf: ServerConf) -> None:
    without = evolve(conf, appendonly=False)
    Path(conf.dump).write_bytes(dump(-3600))
    write_aof(conf)
    assert not data_files.is_dump_stale(without), "a copy of the directory may have changed the times"
    note_stop(conf)
    assert data_files.is_dump_stale(without) and not data_files.is_dump_stale(evolve(without, saves_dumps=False))
    data_files.note_run_without_aof(without)
    assert data_files.is_dump_stale(without), "it has crashed before its first dump"
    Path(conf.dump).write_bytes(dump(-1800))
    assert not data_files.is_dump_stale(without), "the clock was set back"


def test_a_dump_from_the_second_of_the_last_write_may_lack_it(conf: ServerConf) -> None:
    without = evolve(conf, appendonly=False)
    Path(conf.dump).write_bytes(data := dump(-60))
    dumped_at = int(facts_of(data)["ctime"])
    write_aof(conf)
    note_stop(conf)
    os.utime(Path(conf.aof_dir, "appendonly.aof.1.base.rdb"), (0, 0))
    for later_s in (-1, 0, 1):
        os.utime(Path(conf.aof_dir, "appendonly.aof.1.incr.aof"), (0, dumped_at + later_s))
        assert data_files.is_dump_stale(without) is (later_s >= 0)
        assert data_files.ignores_newer_aof(without) is (later_s > 0)
    assert not data_files.is_dump_stale(conf) and not data_files.ignores_newer_aof(conf)


def test_a_dump_without_keys_never_replaces_an_append_only_file(conf: ServerConf) -> None:
    write_aof(conf)
    prepare(evolve(conf, appendonly=False))
    Path(conf.dump).write_bytes(EMPTY)
    assert saved_data(conf) == Saved(is_log=True)


def test_an_append_only_file_stays_outdated_through_several_runs_without_it(conf: ServerConf) -> None:
    without = evolve(conf, appendonly=False)
    write_aof(conf)
    prepare(without)
    Path(conf.dump).write_bytes(dump(-60))
    note_stop(without, is_clean=True)
    prepare(without)
    assert not saved_data(conf).is_log


def test_a_stop_by_0_2_0_voids_the_record_of_an_earlier_one(conf: ServerConf) -> None:
    write_aof(conf)
    prepare(evolve(conf, appendonly=False))
    Path(conf.dump).write_bytes(dump(-60))
    Path(f"{conf.aof_file}.stopped").write_text(f"{int(time.time()) - 120}\n")
    assert saved_data(conf).is_log


def test_a_crash_is_no_stop_in_sync_and_a_later_write_ends_one(conf: ServerConf) -> None:
    write_aof(conf)
    note_stop(conf, is_in_sync=True, is_master=True)
    assert not was_stop_in_sync(conf) and not was_stop_as_master(conf)
    note_stop(conf, is_clean=True, is_in_sync=True)
    write_aof(conf, b"more writes than before")
    assert not was_stop_in_sync(conf)


@pytest.mark.parametrize(("content", "later_ns"), [(b"*3 SET a 2", 10**9), (b"cut", 0)], ids=["same size", "same time"])
def test_any_change_of_the_file_ends_a_clean_stop(conf: ServerConf, content: bytes, later_ns: int) -> None:
    write_aof(conf)
    note_stop(conf, is_clean=True, is_master=True)
    path = Path(conf.aof_dir, "appendonly.aof.1.incr.aof")
    written_ns = path.stat().st_mtime_ns
    assert not was_stop_clean(evolve(conf, appendonly=False)), "the dump will be loaded"
    path.write_bytes(content)
    os.utime(path, ns=(0, written_ns + later_ns))
    assert not was_stop_clean(conf) and not was_stop_as_master(conf)


def test_no_record_of_the_previous_files_describes_a_backup(conf: ServerConf, tmp_path: Path) -> None:
    write_aof(conf)
    note_stop(conf)
    records = [data_files.checkpoints_file(conf), data_files.flushed_file(conf), *data_files.carried_files(conf)]
    for path in records:
        path.touch()
    (tmp_path / "restore.rdb").write_bytes(dump())
    restore(conf)
    assert not any(path.exists() for path in records) and not was_stop_noted(conf)


def test_the_record_of_the_last_stop_does_not_vouch_for_a_converted_dump(conf: ServerConf) -> None:
    """`serve` may be killed before it notes the start."""
    write_aof(conf)
    note_stop(conf)
    Path(conf.dump).write_bytes(dump(later_s=60))
    data_files.convert_dump(conf)
    assert not was_stop_noted(conf)


def test_a_converted_dump_is_a_writable_copy_with_the_same_owner(conf: ServerConf) -> None:
    (source := Path(conf.dump)).write_bytes(dump())
    source.chmod(0o440)
    if os.geteuid() == 0:
        os.chown(source, 1234, 5678)
    prepare(conf)
    old, new = source.stat(), Path(conf.aof_file).stat()
    assert (new.st_uid, new.st_gid, new.st_mode & 0o7777, new.st_nlink) == (old.st_uid, old.st_gid, 0o640, 1)


@pytest.mark.parametrize("is_from_0_2_0", [False, True])
def test_a_dump_from_the_second_of_the_stop_is_not_from_a_later_run(
    conf: ServerConf, monkeypatch, is_from_0_2_0: bool
) -> None:
    write_aof(conf)
    stopped_at = int(time.time()) + 60
    monkeypatch.setattr(time, "time", lambda: stopped_at)
    note_stop(conf)
    if is_from_0_2_0:
        Path(f"{conf.aof_file}.stopped-files").unlink()
    Path(conf.dump).write_bytes(dump())
    assert saved_data(conf).is_log


def test_a_file_that_became_outdated_under_0_2_0_stays_outdated(conf: ServerConf) -> None:
    write_aof(conf)
    for path in data_files.aof_files(conf):
        os.utime(path, (1000, 1000))
    Path(f"{conf.aof_file}.stopped").write_text("1000\n")
    Path(conf.dump).write_bytes(dump())
    prepare(evolve(conf, appendonly=False))
    assert not saved_data(conf).is_log


def test_a_first_start_has_nothing_to_convert(conf: ServerConf, tmp_path: Path) -> None:
    prepare(conf)
    assert not [*tmp_path.iterdir()]


def test_a_stop_is_not_clean_if_the_files_cannot_be_examined(conf: ServerConf, monkeypatch) -> None:
    write_aof(conf)
    note_stop(conf, is_clean=True)
    monkeypatch.setattr(data_files, "aof_files", Mock(side_effect=OSError))
    assert not was_stop_clean(conf)


def test_a_conversion_that_fails_frees_its_space(conf: ServerConf, tmp_path: Path, monkeypatch) -> None:
    Path(conf.dump).write_bytes(dump())
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError))
    with pytest.raises(StartupError):
        prepare(conf)
    assert [*tmp_path.iterdir()] == [Path(conf.dump)]


def test_a_file_that_the_disk_cannot_read_is_not_missing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert files.exists(tmp_path) and not files.is_file(tmp_path) and not files.exists(tmp_path / "dump.rdb")
    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", Mock(side_effect=OSError(errno.EIO, "Input/output error")))
        for check in (files.exists, files.is_file):
            with pytest.raises(OSError, match="Input/output error"):
                check(tmp_path / "dump.rdb")
