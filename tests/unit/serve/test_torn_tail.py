"""What is cut off an append-only file before a start, and what never is."""

from __future__ import annotations

import errno
import os
import random
from pathlib import Path

import pytest
from attrs import evolve

from tests.unit.serve.test_aof_tail import FIRST, WRITE, files, marked
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.errors import StartupError
from trio_sentinel.serve import server_conf, torn_tail
from trio_sentinel.serve.data_files import flushed_file, incremental_paths
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.torn_tail import cut_torn_tail, scan
from trio_sentinel.wire.replication_stream import encoded

WHOLE = stream("SELECT 0,SET a 1,MULTI,SET a 1,SET b 2,EXEC") + b"#TS:17\r\n" + WRITE
HALF = stream("MULTI,DEL prices")
TORN = HALF + stream("RPUSH prices 1 2 3")[:-5]
UNITS = {
    "command": WRITE,
    "annotation": b"#TS:17\r\n",
    "transaction": stream("MULTI,SELECT 0,DEL a,SELECT 1,RPUSH a 1 2,EXEC"),
    "of Redis 6": stream("multi,del a,exec"),
    "marker": marked(FIRST),
    "EXEC in a value": HALF + encoded((b"SET", b"a", stream("SET a 1,EXEC,SET a 1"))) + stream("SET a 1,EXEC"),
}


def scanned(directory: Path, content: bytes) -> torn_tail.Scan:
    (path := directory / "file").write_bytes(content)
    return scan(path)


async def start(conf: ServerConf, *, copies_master: bool = False) -> str:
    lines: list[str] = []
    await cut_torn_tail(conf, lambda _, text: lines.append(text), copies_master=copies_master)
    return "\n".join(lines)


def contents(conf: ServerConf) -> list[bytes]:
    return [path.read_bytes() for path in incremental_paths(conf)]


def kept(directory: Path) -> list[bytes]:
    return [path.read_bytes() for path in directory.glob("a.aof.torn-*")]


@pytest.mark.parametrize("window_bytes", [23, 1000])
@pytest.mark.parametrize("zeros", [0, 300])
@pytest.mark.parametrize("name", UNITS)
def test_a_write_is_whole_only_with_its_last_byte(tmp_path: Path, monkeypatch, name, zeros, window_bytes) -> None:
    monkeypatch.setattr(torn_tail, "WINDOW_BYTES", window_bytes)
    unit = UNITS[name]
    for end in range(len(unit) + 1):
        found = scanned(tmp_path, WHOLE + unit[:end] + bytes(zeros))
        assert found[2:5] == (len(WHOLE) + end * (end == len(unit)), bool(zeros), None), end


@pytest.mark.parametrize("zeros", [2, 3, 127, 128, 129, 130, 10_259, 70_000])
@pytest.mark.parametrize("end", [b"", TORN, bytes(300)])
async def test_the_holes_of_a_full_disk_become_comments(tmp_path: Path, zeros: int, end: bytes) -> None:
    whole = WHOLE + bytes(zeros) + UNITS["transaction"] + bytes(zeros) + WRITE
    conf = files(tmp_path, WRITE + bytes(zeros) + WRITE, whole + end)
    assert "after a full disk" in await start(conf)
    assert [scan(path)[2:] for path in incremental_paths(conf)] == [
        (size, False, None, ()) for size in (2 * len(WRITE) + zeros, len(whole))
    ]
    assert all(now == before for now, before in zip(contents(conf)[1], whole, strict=True) if before)


@pytest.mark.parametrize(
    ("content", "flushes"),
    [
        (WHOLE + bytes(500) + WRITE, True),
        (WHOLE + bytes(500) + WRITE[3:] + WRITE, False),
        (WHOLE + WRITE[:9] + bytes(500) + WRITE, False),
        (HALF + bytes(500) + stream("SET a 1,EXEC"), False),
        (WHOLE + bytes(500) + stream("SET a 1,EXEC"), False),
    ],
    ids=["flushing", "into a command", "from a command", "in a transaction", "into a transaction"],
)
async def test_zeros_that_the_server_cannot_have_left_stay(tmp_path: Path, content: bytes, flushes: bool) -> None:
    conf = evolve(files(tmp_path, content), flushes=flushes)
    assert (await start(conf), contents(conf)) == ("", [content])


def test_no_value_is_taken_for_a_command_whatever_its_length(tmp_path: Path) -> None:
    bait, dice = (marked(FIRST) + TORN + b"*2\r\n$3\r\nDEL\r\n$99999999\r\n") * 9, random.Random(1)
    values = (bait[dice.randrange(200) :][:length] for length in range(1100))
    content = b"".join(encoded((b"SET", b"MULTI", value)) for value in values)
    assert scanned(tmp_path, content)[1:5] == (len(content), len(content), False, None)
    assert scanned(tmp_path, content + TORN).whole_bytes == len(content)


@pytest.mark.parametrize("damage", [b"garbage", bytes(1) + WRITE, HALF + bytes(50) + stream("EXEC"), b"x" + bytes(50)])
async def test_other_damage_is_left_alone(tmp_path: Path, damage: bytes) -> None:
    conf = files(tmp_path, WHOLE + damage)
    assert await start(conf) == ""
    assert contents(conf) == [WHOLE + damage]


async def test_the_unfinished_end_of_the_last_file_is_moved_aside(tmp_path: Path) -> None:
    conf = files(tmp_path, WHOLE, WHOLE + TORN)
    flushed_file(conf).touch()
    text = await start(conf)
    assert flushed_file(conf).exists()
    assert contents(conf) == [WHOLE, WHOLE] and kept(tmp_path) == [TORN]
    assert f"{len(TORN)} bytes" in text and f"{tmp_path}/a.aof.torn-" in text
    assert await start(conf) == ""


async def test_a_file_that_ended_with_zeros_is_not_known_to_be_complete(tmp_path: Path) -> None:
    conf = files(tmp_path, WHOLE + TORN + bytes(4096))
    flushed_file(conf).touch()
    assert "zeros" in await start(conf) and not flushed_file(conf).exists()
    assert contents(conf) == [WHOLE] and kept(tmp_path) == [TORN + bytes(4096)]


async def test_each_step_is_on_the_disk_before_the_next(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf, synced = files(tmp_path, WHOLE + bytes(9)), []
    flushed_file(conf).touch()

    def fsync(descriptor: int) -> None:
        (path,) = (one for one in (tmp_path, *tmp_path.iterdir()) if os.path.samestat(one.stat(), os.fstat(descriptor)))
        synced.append(("." if path == tmp_path else path.name[6:10], kept(tmp_path), contents(conf) == [WHOLE]))

    monkeypatch.setattr(os, "fsync", fsync)
    await start(conf)
    copy = [bytes(9)]
    assert synced == [(".", [], False), ("torn", copy, False), (".", copy, False), ("9.in", copy, True)]


async def test_a_full_disk_does_not_prevent_the_cut(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def fail(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(torn_tail.shutil, "copyfileobj", fail)
    conf = files(tmp_path, WHOLE + TORN)
    assert "Cannot keep a copy of them: No space" in await start(conf)
    assert contents(conf) == [WHOLE] and not kept(tmp_path)


async def test_nothing_is_cut_that_the_server_is_not_meant_to_load(tmp_path: Path) -> None:
    conf = files(tmp_path, WHOLE + TORN)
    strict = server_conf.read(["redis-server", "--aof-load-truncated", "no"], lambda _: [])
    await start(evolve(conf, loads_truncated=strict.loads_truncated))
    await start(evolve(conf, appendonly=False))
    assert contents(conf) == [WHOLE + TORN]


@pytest.mark.parametrize("later", [marked(FIRST) + WRITE, stream("SELECT 0") + WRITE], ids=["applied", "discarded"])
@pytest.mark.parametrize("more_files", [[], [WHOLE]])
async def test_a_half_transaction_before_other_writes_is_loaded_only_to_be_replaced(
    tmp_path, later, more_files
) -> None:
    conf = files(tmp_path, WHOLE + HALF + later, *more_files)
    flushed_file(conf).touch()
    with pytest.raises(StartupError, match=f"unfinished transaction at byte {len(WHOLE)},"):
        await start(conf)
    assert contents(conf) == [WHOLE + HALF + later, *more_files]
    assert "may be wrong" in await start(conf, copies_master=True) and not flushed_file(conf).exists()
