"""What `serve` salvages of a server's files before it starts as a replica."""

from __future__ import annotations

import errno
import os
import time
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio
from attrs import evolve

from tests.unit.serve.fakes import OTHER, FakeSentinels
from tests.unit.serve.records import note_stop
from tests.unit.serve.test_aof_tail import WRITE, files
from tests.unit.serve.test_data_files import dump
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.adapters.salvage_dir import Draft, Salvaged, SalvageDirectory, salvages_in
from trio_sentinel.cli.salvage import salvage
from trio_sentinel.model.settings import Salvage
from trio_sentinel.serve import checkpoints, divergence
from trio_sentinel.serve.data_files import data_paths, log_paths
from trio_sentinel.serve.salvage import keep_files
from trio_sentinel.wire.replication_stream import encoded, first_command

MB = 1024 * 1024
BULK = encoded((b"SET", b"bulk", b"x" * 1000))
LOST = stream("INCR lost") * 30
STREAM = {"repl_backlog_active": "1", "aof_enabled": "1", "role": "master", "master_replid": "A"}
REPLICATED = {"slave0": "ip=10.0.0.2,port=6379,state=online,offset=1,lag=0"}
UNRELATED = {"role": "master", "loading": "0", "master_replid": "B", "db0": "keys=1"}


class Server:
    """A master with a base file of 3 MB, and a salvage directory for 1 MB."""

    def __init__(self, path: Path) -> None:
        self.conf, self.kept, self.offset = files(path, stream("SELECT 3")), path / "salvage", 1000
        (path / "a.aof.1.base.rdb").write_bytes(b"REDIS0011" + bytes(3 * MB))
        self.log: list[str] = []

    def write(self, data: bytes, **info: str) -> None:
        """With `info`, a checkpoint follows."""
        with log_paths(self.conf)[-1].open("ab") as file:
            file.write(data)
        self.offset += len(data)
        if info:
            end = checkpoints.end_of_log(self.conf)
            assert end and checkpoints.record(self.conf, end, STREAM | info | {"master_repl_offset": str(self.offset)})

    @property
    def successor(self) -> dict[str, str]:
        """The INFO of a replica that is promoted with all writes so far."""
        return UNRELATED | {"master_replid2": "A", "second_repl_offset": str(self.offset + 1)}

    def start(self, master: dict[str, str]) -> list[Salvaged]:
        sentinels, settings = (
            FakeSentinels(infos={OTHER: master}, log=self.log),
            Salvage(dir=str(self.kept), max_mb=1, timeout=600),
        )
        trio.run(keep_files, sentinels, OTHER, self.conf, settings, sentinels.write)
        return salvages_in(self.kept) if self.kept.exists() else []


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Server:
    monkeypatch.setattr(divergence, "SELECT_S", 600)
    return Server(tmp_path)


def test_the_tail_begins_at_the_last_checkpoint_that_the_master_has(server: Server, capsysbinary) -> None:
    server.write(BULK * 2000, **REPLICATED)
    server.write(stream("INCR both"))
    master = server.successor
    server.write(LOST, role="master")
    server.write(
        b"#TS:17\r\n" + stream("MULTI,DEL a,INCR b,EXEC,MULTI,INCR unfinished") + b"*2\r\n$4\r\nIN" + bytes(99)
    )
    (one,) = server.start(master)
    assert (one.record.kind, one.record.is_precaution, one.record.is_partial) == ("tail", False, False)
    assert one.size < 2000 and one.count() == (33, 1)

    def run(*words: str) -> tuple[int, bytes]:
        return salvage([str(one.path), *words]), b"".join(capsysbinary.readouterr())

    assert b"Only the tail of the append-only file; the master may have its first 1 command." in run()[1]
    status, refusal = run("--pipe")
    assert status == 1 and b"--overlap skip or keep" in refusal and b"--deletions skip or keep" in refusal
    replayed = stream("SELECT 3") + LOST + stream("INCR b")
    assert run("--pipe", "--overlap", "skip", "--deletions", "skip") == (0, replayed)
    assert b"both" in run("--pipe", "--overlap", "keep", "--deletions", "skip")[1]


def test_nothing_is_kept_if_the_master_has_the_end_of_the_file(server: Server) -> None:
    server.write(BULK, **REPLICATED)
    assert server.start(server.successor) == [] and not server.log


def test_of_a_loss_above_the_limit_the_end_is_kept(server: Server) -> None:
    server.write(BULK, **REPLICATED)
    master = server.successor
    server.write(BULK * 2000 + LOST)
    (one,) = server.start(master)
    assert one.record.is_partial and MB - len(BULK) < one.size <= MB
    assert [*one.writes()][-1].words == (b"INCR", b"lost") and one.record.databases == (3,)


def test_after_a_rewrite_the_tail_says_that_it_is_not_all(server: Server, tmp_path: Path) -> None:
    server.write(BULK, **REPLICATED)
    master = server.successor
    server.write(LOST, role="master")
    log_paths(server.conf)[-1].write_bytes(stream("SELECT 3,INCR later"))
    (one,) = server.start(master)
    assert (one.record.is_partial, one.record.is_precaution, one.count().writes) == (True, False, 1)
    (tmp_path / "a.aof.1.base.rdb").write_bytes(b"REDIS0011 small")
    server.write(WRITE)
    assert server.start(master)[-1].record.kind == "files"


def test_a_replica_that_stopped_in_sync_is_salvaged_only_if_the_master_lacks_its_writes(server: Server) -> None:
    server.write(BULK, **REPLICATED)
    behind = server.successor
    server.write(LOST, role="slave", master_link_status="up")
    server.write(WRITE)
    note_stop(server.conf, is_clean=True, is_in_sync=True)
    assert server.start(server.successor) == server.start(UNRELATED) == []
    assert len(server.start(behind)) == 1


def test_precautions_displace_nothing_and_are_displaced_first(server: Server) -> None:
    def lose(count: int) -> list[Salvaged]:
        server.write(BULK, **REPLICATED)
        master = server.successor
        server.write(BULK * count)
        return server.start(master)

    (lost,) = lose(600)
    for number in range(1, 5):
        server.write(BULK * 300)
        os.utime(log_paths(server.conf)[-1], (0, number))
        assert [one.record.is_precaution for one in server.start(UNRELATED)] == [False, *[True] * number]
    found = lose(300)
    assert found[0] == lost and not found[-1].record.is_precaution and sum(one.size for one in found) <= MB


def test_without_a_fork_the_tail_covers_the_time_without_replicas(server: Server, monkeypatch) -> None:
    monkeypatch.setattr(divergence, "PRECAUTION_BYTES", 10_000)
    for _ in range(100):
        server.write(BULK, **REPLICATED)
    for _ in range(100):
        server.write(BULK, role="master")
    assert server.start(UNRELATED)[0].count().writes == 100 + divergence.PRECAUTION_CHECKPOINTS - 1


def test_checkpoints_stay_few_and_the_overlap_stays_a_fraction_of_the_loss(server: Server, monkeypatch) -> None:
    monkeypatch.setattr(checkpoints, "MAX_FILE_BYTES", 16_000)
    for number in range(900):
        server.write(WRITE, **REPLICATED)
        master = server.successor if number <= 400 else master  # noqa: F821
    assert len(checkpoints.read_checkpoints(server.conf)) < 400
    assert 499 <= server.start(master)[0].count().writes <= 499 + 499 // checkpoints.PRECISION


def test_the_old_file_gets_no_checkpoint_after_a_full_resynchronisation(server: Server, tmp_path: Path) -> None:
    (tmp_path / "temp-a.aof.incr").touch()
    end = checkpoints.end_of_log(server.conf)
    assert end and not checkpoints.record(server.conf, end, STREAM | {"aof_rewrite_in_progress": "1"})


def test_a_dump_that_does_not_fit_is_named(server: Server, tmp_path: Path) -> None:
    server.conf = evolve(server.conf, appendonly=False, dump=str(tmp_path / "a.aof.1.base.rdb"))
    assert server.start(UNRELATED) == [] and "would exceed the limit of 1 MB" in server.log[0]


def test_commands_inside_a_value_do_not_begin_a_tail() -> None:
    data = encoded((b"SET", b"copy", WRITE * 3)) + LOST
    assert {first_command(data[at:]) + at for at in range(1, len(data) - len(LOST))} == {len(data) - len(LOST)}


def test_a_server_that_fails_at_every_start_gets_one_salvage(server: Server) -> None:
    server.write(BULK * 2000)
    assert [len(server.start(UNRELATED)) for _ in range(3)] == [1, 1, 1]
    os.utime(log_paths(server.conf)[-1], (0, time.time() + 1))
    assert len(server.start(UNRELATED)) == 2


def test_a_tail_does_not_begin_inside_a_transaction() -> None:
    rest = stream("MULTI,INCR c,INCR d,EXEC")
    data = stream("MULTI,DECR a") + encoded((b"SET", b"copy", rest)) + stream("INCR b,EXEC") + rest
    assert first_command(data) == 0
    assert {first_command(data[at:]) + at for at in range(1, len(data) - len(rest))} == {len(data) - len(rest)}


def test_a_select_inside_a_value_does_not_hide_the_real_one(server: Server) -> None:
    server.write(BULK * 1100 + stream("SELECT 5") + encoded((b"SET", b"copy", stream("SELECT 7"))) + WRITE)
    paths = log_paths(server.conf)
    assert divergence.database_at(paths, divergence.size_of(paths)) == 5


@pytest.fixture
def large(server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Server:
    """Its files exceed a precaution's tail, and fit into the directory."""
    monkeypatch.setattr(divergence, "PRECAUTION_BYTES", 10_000)
    (tmp_path / "a.aof.1.base.rdb").write_bytes(b"REDIS0011" + bytes(100_000))
    return server


def test_without_a_fork_all_files_are_kept_if_they_were_rewritten_since_replication_stopped(large: Server) -> None:
    large.write(BULK, **REPLICATED)
    large.write(LOST, role="master")
    log_paths(large.conf)[-1].write_bytes(stream("SELECT 3"))
    large.write(WRITE, role="master")
    assert [one.record.kind for one in large.start(UNRELATED)] == ["files"]


def test_all_files_are_kept_if_an_unrelated_master_lacks_most_keys(large: Server) -> None:
    large.write(BULK, role="slave", master_link_status="up", db0="keys=600,expires=0", db3="keys=400,expires=0")
    note_stop(large.conf, is_clean=True, is_in_sync=True)
    assert large.start(large.successor) == large.start(UNRELATED | {"db0": "keys=900,expires=0"}) == []
    assert [(one.record.kind, one.record.is_precaution) for one in large.start(UNRELATED)] == [("files", True)]


def test_the_replay_asks_for_a_database_that_was_not_found(server: Server, monkeypatch, capsysbinary) -> None:
    monkeypatch.setattr(divergence, "SELECT_S", -1)
    server.write(BULK * 1100, **REPLICATED)
    master = server.successor
    server.write(LOST)
    (one,) = server.start(master)
    assert salvage([str(one.path), "--pipe"]) == 1 and b"--db N" in capsysbinary.readouterr().err


@pytest.mark.parametrize("role", ["slave", "master"])
def test_what_may_have_come_from_the_new_master_is_not_certainly_lost(
    server: Server, tmp_path: Path, capsysbinary, role: str
) -> None:
    server.write(BULK, role=role, master_link_status="up")
    master = server.successor
    if role == "master":
        (tmp_path / "rewritten.conf").touch()
        server.conf = evolve(server.conf, file=str(tmp_path / "rewritten.conf"), has_replicaof=True)
    server.write(stream("INCR both") * 30)
    (one,) = server.start(master | {"master_repl_offset": str(server.offset)})
    assert one.record.is_precaution and salvage([str(one.path), "--pipe", "--overlap", "skip"]) == 0
    assert b"both" not in capsysbinary.readouterr().out


def test_kept_files_are_complete_and_do_not_change_with_the_log(large: Server) -> None:
    large.write(LOST)
    before = {path.name: path.read_bytes() for path in data_paths(large.conf)}
    (one,) = large.start(UNRELATED | {"db0": "keys=0"})
    large.write(WRITE)
    assert {path.name: path.read_bytes() for path in one.path.glob("*/*")} == before
    assert str(one.path) in large.log[0]


def test_each_dump_is_kept_with_its_position(server: Server, tmp_path: Path) -> None:
    server.conf = evolve(server.conf, appendonly=False, dump=str(tmp_path / "dump.rdb"), announced_host="one")
    assert server.start(UNRELATED) == [] and not server.log, "there is no data"
    Path(server.conf.dump).write_bytes(data := dump())
    (one,) = server.start(UNRELATED)
    assert (one.record.server, one.record.replid, one.record.offset) == ("one:6379", "7" * 40, 101)
    assert [path.read_bytes() for path in one.path.rglob("dump.rdb")] == [data]


def test_a_salvage_leaves_half_of_the_free_space_for_the_resynchronisation(server: Server, monkeypatch) -> None:
    monkeypatch.setattr(SalvageDirectory, "free_bytes", lambda _: 2 * len(LOST))
    server.write(3 * LOST)
    assert [one.size for one in server.start(UNRELATED | {"db0": "keys=0"})] == [len(LOST)]


def test_an_empty_tail_is_not_passed_off_as_a_salvage(server: Server) -> None:
    log_paths(server.conf)[-1].write_bytes(b"")
    assert server.start(UNRELATED) == [] and server.log[0].startswith("Cannot salvage")


def test_a_copy_that_fails_leaves_nothing_behind(server: Server, monkeypatch) -> None:
    monkeypatch.setattr(Draft, "write", Mock(side_effect=OSError(errno.EIO, "Input/output error")))
    server.start(UNRELATED)
    assert not [*server.kept.iterdir()] and server.log[0].endswith("Input/output error")


def test_a_precaution_begins_with_a_whole_command(large: Server) -> None:
    large.write(BULK * 20)
    assert [one.size for one in large.start(UNRELATED)] == [9 * len(BULK)]
    assert "Earlier writes are not in it" in large.log[0]


def test_a_file_without_select_is_replayed_into_the_first_database(server: Server) -> None:
    log_paths(server.conf)[-1].write_bytes(LOST)
    assert [one.record.databases for one in server.start(UNRELATED)] == [(0,)]


def test_new_writes_get_a_new_salvage_although_the_clock_was_set_back(server: Server, tmp_path: Path) -> None:
    older, newest = log_paths(files(tmp_path, WRITE, WRITE))
    os.utime(older, (0, 1000))
    for number in (1, 2):
        server.write(LOST)
        os.utime(newest, (0, number))
        assert len(server.start(UNRELATED)) == number


async def test_files_are_kept_if_the_master_does_not_answer(server: Server, deployment, autojump_clock) -> None:
    deployment.other.is_up = False
    await keep_files(deployment.client(), OTHER, server.conf, Salvage(dir=str(server.kept)), deployment.write)
    assert [one.record.is_precaution for one in salvages_in(server.kept)] == [True]
