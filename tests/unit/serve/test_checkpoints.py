"""A checkpoint never claims that a part of the file is older than it is, because a salvage leaves that part out."""

from __future__ import annotations

import shutil
from itertools import pairwise
from pathlib import Path

import pytest
import trio

from tests.unit.serve.deployment import ACCESS, MASTER_INFO, Deployment, Server
from tests.unit.serve.test_aof_tail import WRITE, files
from trio_sentinel.serve import checkpoints
from trio_sentinel.serve.checkpoints import (
    PERIOD_S,
    Checkpoint,
    end_of_log,
    keys_in,
    places_of,
    read_checkpoints,
    record,
    record_checkpoints,
)
from trio_sentinel.serve.data_files import checkpoints_file, log_paths
from trio_sentinel.serve.own_server import OwnServer
from trio_sentinel.serve.server_conf import ServerConf

INFO = MASTER_INFO | {"master_replid": "A", "master_repl_offset": "500"}
ONLINE = "ip=10.0.0.2,port=6379,state=online,offset=1"


def recorded(conf: ServerConf, **info: str) -> Checkpoint:
    assert record(conf, end_of_log(conf), INFO | info)
    return read_checkpoints(conf)[-1]


def places(conf: ServerConf) -> list[int]:
    return [*places_of(read_checkpoints(conf), log_paths(conf)).values()]


@pytest.mark.parametrize(
    "info",
    [{"repl_backlog_active": "0"}, {"aof_enabled": "0"}, {"loading": "1"}, {"master_sync_in_progress": "1"}],
    ids=str,
)
def test_there_is_none_while_the_offset_does_not_describe_the_file(tmp_path: Path, info: dict[str, str]) -> None:
    conf = files(tmp_path, WRITE)
    assert not record(conf, end_of_log(conf), INFO | info) and not read_checkpoints(conf)


@pytest.mark.parametrize("parts", [[], [WRITE[:-1]], [WRITE, WRITE]], ids=["gone", "cut", "rewritten"])
def test_there_is_none_if_the_file_was_replaced_during_the_query(tmp_path: Path, parts: list[bytes]) -> None:
    end = end_of_log(files(tmp_path, WRITE))
    assert not record(files(tmp_path, *parts), end, INFO)


def test_writes_during_the_query_and_in_the_buffer_are_pending(tmp_path: Path) -> None:
    end = end_of_log(files(tmp_path, b"", WRITE))
    record(conf := files(tmp_path, b"", 3 * WRITE), end, INFO | {"aof_buffer_length": "5"})
    (one,) = read_checkpoints(conf)
    assert (one.size, one.replid, one.offset, one.pending) == (len(WRITE), "A", 500, 2 * len(WRITE) + 5)


@pytest.mark.parametrize(
    ("info", "is_replicated"),
    [
        ({}, False),
        ({"slave0": f"{ONLINE},lag=0"}, True),
        ({"slave0": f"{ONLINE},lag=10"}, False),
        ({"slave0": f"{ONLINE},lag=2"}, False),
        ({"slave0": f"{ONLINE},lag=10", "slave1": f"{ONLINE},lag=1"}, True),
        ({"slave0": "ip=10.0.0.2,port=6379,state=wait_bgsave,offset=0,lag=0"}, False),
        ({"role": "slave", "master_link_status": "up"}, True),
        ({"role": "slave", "master_link_status": "down", "slave0": f"{ONLINE},lag=0"}, False),
    ],
)
def test_only_a_working_link_counts_as_replication(tmp_path: Path, info: dict[str, str], is_replicated: bool) -> None:
    one = recorded(files(tmp_path, WRITE), **info)
    assert (one.is_replicated, one.is_master) == (is_replicated, "role" not in info)


def test_the_keys_of_all_databases_count() -> None:
    assert keys_in({"db0": "keys=3,expires=1", "db15": "keys=40,expires=0", "db0_distrib_strings_sizes": "2=3"}) == 43


def test_places_count_through_all_files(tmp_path: Path) -> None:
    for parts in ([WRITE], [2 * WRITE, WRITE], [2 * WRITE, WRITE, 5 * WRITE]):
        recorded(conf := files(tmp_path, *parts))
    assert places(conf) == [len(WRITE), 3 * len(WRITE), 8 * len(WRITE)]


@pytest.mark.parametrize("writes", [1, 9])
def test_a_checkpoint_holds_only_while_its_file_just_grows(tmp_path: Path, writes: int) -> None:
    recorded(conf := files(tmp_path, content := writes * WRITE))
    assert not places(files(tmp_path, content[:-1]))
    assert not places(files(tmp_path, content.replace(b"a", b"b")))
    assert places(files(tmp_path, content + WRITE)) == [len(content)]
    (path,) = log_paths(conf)
    shutil.copy2(path, tmp_path / "copy").replace(path)
    assert not places(conf)


@pytest.mark.parametrize("damage", [b'\n["a.aof', b"\n" + bytes(9), b'\n["\xff"]'])
def test_a_damaged_line_costs_no_other_checkpoint(tmp_path: Path, damage: bytes) -> None:
    recorded(conf := files(tmp_path, WRITE))
    checkpoints_file(conf).write_bytes(checkpoints_file(conf).read_bytes() + damage)
    recorded(conf, master_repl_offset="600")
    assert [one.offset for one in read_checkpoints(conf)] == [500, 600]


def test_thinning_keeps_both_ends_and_small_gaps(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf, last = files(tmp_path, bytes(40)), 40
    for size in range(1, last):
        record(conf, (log_paths(conf)[0], size), INFO)
    monkeypatch.setattr(checkpoints, "PRECISION", 4)
    monkeypatch.setattr(checkpoints, "MAX_FILE_BYTES", 0)
    recorded(conf)
    kept = [one.size for one in read_checkpoints(conf)]
    assert (kept[0], kept[-1]) == (1, last) and len(kept) <= last / 2
    assert all(1 <= newer - older <= max(1, (last - newer) / 4) for older, newer in pairwise(kept))


async def test_each_growth_gets_one_checkpoint_when_the_server_is_ready(
    deployment: Deployment, nursery: trio.Nursery, tmp_path: Path, autojump_clock
) -> None:
    async def later() -> list[int]:
        await trio.sleep(2.1 * PERIOD_S)
        return [one.size // len(WRITE) for one in read_checkpoints(conf)]

    conf, server = files(tmp_path, WRITE), deployment.server
    server.is_up = False
    nursery.start_soon(record_checkpoints, OwnServer(conf, ACCESS, deployment.write))
    assert await later() == []
    server.is_up, server.info["loading"] = True, "1"
    assert await later() == []
    server.info["loading"] = "0"
    assert await later() == [1]
    files(tmp_path)
    assert await later() == [1], "the manifest lists no file"
    files(tmp_path, 2 * WRITE)
    assert await later() == [1, 2]


async def test_a_write_that_follows_the_reply_is_after_the_checkpoint(
    deployment: Deployment, tmp_path: Path, autojump_clock
) -> None:
    class Writing(Server):
        def answer(self, words: list[str]) -> object:
            files(tmp_path, 2 * WRITE)
            return super().answer(words)

    conf = files(tmp_path, WRITE)
    deployment.nodes[conf.here] = Writing()
    with trio.move_on_after(PERIOD_S / 2):
        await record_checkpoints(OwnServer(conf, ACCESS, deployment.write))
    assert places(conf) == [len(WRITE)]


def test_the_temporary_file_of_a_killed_server_does_not_end_the_checkpoints(tmp_path: Path) -> None:
    (tmp_path / "temp-a.aof.incr").touch()
    assert recorded(files(tmp_path, WRITE)).size == len(WRITE)
