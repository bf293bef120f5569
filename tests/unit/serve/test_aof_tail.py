"""The writes after the last position marker of an append-only file."""

from __future__ import annotations

import os
import tracemalloc
from pathlib import Path

import pytest

from tests.unit.serve.records import note_start, note_stop
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.model.records.provenance import Provenance
from trio_sentinel.model.values import Position
from trio_sentinel.serve import aof_commands, aof_tail, control_files, data_files
from trio_sentinel.serve.aof_tail import Tail, read_tail
from trio_sentinel.serve.provenance import Former
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.marker import KEY
from trio_sentinel.wire.replication_stream import encoded

WRITE = stream("SET a 1")
FIRST, SECOND = Position(3, 100), Position(3, 200)


def marked(position: Position, before: str = f"DEL {KEY}") -> bytes:
    value = b"%d %d 17:5" % position[:2]
    return stream(f"MULTI,SELECT 15,{before}") + encoded((b"SET", KEY.encode(), value)) + stream("EXEC")


def tail(position: Position | None, size: int) -> Tail:
    return Tail(position, size, size)


def files(directory: Path, *parts: bytes) -> ServerConf:
    lines = ["# comment", "file a.aof.1.base.rdb seq 1 type b", "file a.aof.0.incr.aof seq 0 type h"]
    for number, part in enumerate(parts, 9):
        (directory / f"a.aof.{number}.incr.aof").write_bytes(part)
        lines.append(f'file "a.aof.{number}.incr.aof" seq {number} type i startoffset 0')
    (directory / "a.aof.manifest").write_text("\n".join(lines) + "\n")
    return ServerConf(appendonly=True, aof_dir=str(directory), aof_file=str(directory / "a.aof"))


def test_only_the_writes_after_the_last_marker_count(tmp_path: Path) -> None:
    last = marked(SECOND) + b"#TS:17\r\n" + stream("SELECT 0,SET a 1,multi,SET a 1,select 1,SET a 1,exec")
    conf = files(tmp_path, marked(FIRST) + WRITE, WRITE + last, b"", stream("SELECT 0") + WRITE)
    assert read_tail(conf) == tail(SECOND, 4 * len(WRITE))


@pytest.mark.parametrize(("added", "epoch"), [("SELECT 0,PFCOUNT a", 1), ("PFCOUNT a,MULTI,DEL a,EXEC", 2)])
def test_a_stored_read_is_not_the_data_of_an_awaited_master(tmp_path: Path, added: str, epoch: int) -> None:
    conf = files(tmp_path, WRITE + stream(added))
    control_files.save_provenance(conf, Provenance(7, 2), Former(Provenance(7, 1), "a.aof.9.incr.aof", len(WRITE)))
    assert control_files.take_provenance(conf) == Provenance(7, epoch)


@pytest.mark.parametrize("reads", ["PFCOUNT a", "pfcount a", "MULTI,PFCOUNT a,PFCOUNT b,EXEC"])
def test_a_read_that_a_replica_has_stored_does_not_advance_its_position(tmp_path: Path, reads: str) -> None:
    found = read_tail(files(tmp_path, marked(FIRST) + stream(reads) + WRITE + stream(reads)))
    assert found.replicated == len(WRITE)
    assert found.size == len(WRITE) + 2 * len(stream("PFCOUNT a")) * reads.upper().count("PFCOUNT"), "as in 0.4.0"


@pytest.mark.parametrize(
    ("on_master", "on_replica"),
    [
        ("MULTI,HDEL h f,UNLINK h,EXEC", "HDEL h f"),
        ("MULTI,HDEL h none,SET a 1,EXEC", "SET a 1"),
        ("MULTI,DEL p,PFCOUNT p,EXEC", "DEL p"),
        ("HPEXPIREAT h 9 FIELDS 2 f none", "HPEXPIREAT h 9 FIELDS 1 f"),
        ("UNLINK a", "UNLINK a"),
    ],
)
def test_a_transaction_counts_the_same_in_every_file(tmp_path: Path, on_master: str, on_replica: str) -> None:
    before = marked(FIRST) + stream("HDEL a f")
    without, own, copied = (
        read_tail(files(tmp_path, before + one)) for one in (b"", stream(on_master), stream(on_replica))
    )
    assert without.replicated < own.replicated == copied.replicated <= copied.size


@pytest.mark.parametrize("chunk_bytes", [7, 1000])
@pytest.mark.parametrize(
    "last",
    [WRITE, stream("MULTI,SET a 1,SET b 2,EXEC"), marked(SECOND), marked(SECOND, f"SET {KEY} x"), b"#TS:17\r\n"],
    ids=["command", "transaction", "marker", "first marker", "annotation"],
)
def test_what_is_cut_off_does_not_count(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, last: bytes, chunk_bytes: int
) -> None:
    monkeypatch.setattr(aof_tail, "CHUNK_BYTES", chunk_bytes)
    for end in range(len(last)):
        assert read_tail(files(tmp_path, marked(FIRST) + WRITE + last[:end])) == tail(FIRST, len(WRITE)), end


@pytest.mark.parametrize("rest", [b"", WRITE, b"x" * 1000])
def test_a_marker_inside_a_value_is_a_client_write(tmp_path: Path, rest: bytes) -> None:
    write = encoded((b"SET", b"copy", marked(SECOND) + rest))
    assert read_tail(files(tmp_path, marked(FIRST) + write)) == tail(FIRST, len(write))


@pytest.mark.parametrize(
    "after",
    [
        [bytes(4096)],
        [WRITE[:-4] + bytes(4096)],
        [b"*0\r\n"],
        [b"\0"],
        [b"*x"],
        [b"#TS" + bytes(aof_commands.MAX_WORD - 3) + WRITE],
        [WRITE.replace(b"*", b"$")],
        [WRITE.replace(b"\r", b"\0", 1)],
        [b"*1\r\n$-1\r\n"],
        [b"*1\r\n$1\r\nabc" + WRITE],
        [b"*" + b"9" * 5000],
        [stream("EXEC")],
        [stream("MULTI,MULTI,EXEC")],
        [WRITE[:-1], WRITE],
        [stream("MULTI,SET a 1"), stream("EXEC")],
        [stream(f"SET {KEY} text")],
    ],
)
def test_nothing_is_reported_in_doubt(tmp_path: Path, after: list[bytes]) -> None:
    assert read_tail(files(tmp_path, marked(FIRST) + marked(SECOND) + after[0], *after[1:])) is None


@pytest.mark.parametrize("removal", [f"DEL {KEY}", "FLUSHALL"])
def test_a_marker_counts_although_its_key_is_gone(tmp_path: Path, removal: str) -> None:
    size = 2 * len(WRITE) + len(stream(removal)) * (removal == "FLUSHALL")
    assert read_tail(files(tmp_path, marked(FIRST) + WRITE + stream(removal) + WRITE)) == tail(FIRST, size)


@pytest.mark.parametrize("manifest", [b"", b"file", b'file "a', b"type i", b"file gone type i", b"file \0 type i"])
def test_nothing_is_reported_with_a_damaged_manifest(tmp_path: Path, manifest: bytes) -> None:
    conf = files(tmp_path, marked(FIRST))
    path = tmp_path / "a.aof.manifest"
    path.write_bytes(manifest and path.read_bytes() + manifest + b"\n")
    assert read_tail(conf) is None


@pytest.mark.parametrize("damage", ["a missing file", "a cut line", "too long"])
def test_a_part_of_the_files_is_not_counted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, damage: str) -> None:
    conf, manifest = files(tmp_path, WRITE, marked(FIRST), WRITE), tmp_path / "a.aof.manifest"
    last_line_at = manifest.read_bytes().rindex(b"file")
    if damage == "a missing file":
        (tmp_path / "a.aof.9.incr.aof").unlink()
    elif damage == "a cut line":
        os.truncate(manifest, last_line_at - 1)
    else:
        monkeypatch.setattr(data_files, "MAX_MANIFEST_BYTES", last_line_at)
    assert read_tail(conf) is None


def test_without_a_marker_the_writes_after_the_base_file_count_up_to_a_limit(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(aof_tail, "MAX_UNMARKED_BYTES", 3 * len(WRITE))
    assert read_tail(files(tmp_path, b"")) == tail(None, 0)
    assert read_tail(files(tmp_path, WRITE, WRITE + stream("MULTI,SET a 1"))) == tail(None, 2 * len(WRITE))
    assert read_tail(files(tmp_path, WRITE + bytes(4096))) is None
    assert read_tail(files(tmp_path, WRITE * 9)) == tail(None, 3 * len(WRITE))
    assert read_tail(files(tmp_path, marked(FIRST) + WRITE * 9)) == tail(FIRST, 9 * len(WRITE))


def test_the_marker_is_found_at_any_place_in_a_chunk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(aof_tail, "CHUNK_BYTES", 7)
    for skipped in range(1, 8):
        assert read_tail(files(tmp_path, bytes(skipped) + marked(FIRST))) == tail(FIRST, 0)


def test_a_deletion_of_other_keys_with_the_marker_is_a_write(tmp_path: Path) -> None:
    write = stream(f"DEL {KEY} a")
    assert read_tail(files(tmp_path, marked(FIRST) + write)) == Tail(FIRST, len(write), aof_tail.LEAST_REMOVAL_BYTES)


def test_a_file_that_the_manifest_no_longer_lists_can_be_counted(tmp_path: Path) -> None:
    (old := tmp_path / "old").write_bytes(marked(FIRST) + WRITE)
    assert read_tail(files(tmp_path, marked(SECOND)), paths=[old]) == tail(FIRST, len(WRITE))


def test_an_annotation_does_not_hide_a_cut(tmp_path: Path) -> None:
    assert read_tail(files(tmp_path, marked(FIRST) + b"#TS:17\r\n" + WRITE + WRITE[:-1])) == tail(FIRST, len(WRITE))


def test_nothing_is_reported_about_files_that_the_server_does_not_load(tmp_path: Path) -> None:
    conf = files(tmp_path, marked(FIRST))
    assert read_tail(ServerConf(aof_dir=conf.aof_dir, aof_file=conf.aof_file)) is None
    Path(conf.aof_file).touch()  # after a downgrade to Redis 6
    assert read_tail(conf) is None


def test_a_server_that_has_no_file_yet_gets_a_note_only_if_it_will_write_one(tmp_path: Path) -> None:
    paths = {"aof_dir": str(tmp_path / "appendonlydir"), "aof_file": str(tmp_path / "appendonly.aof")}
    assert note_start(ServerConf(appendonly=True, **paths)).position[:2] == (None, 0)
    assert note_start(ServerConf(appendonly=False, **paths)).position is None


def test_a_file_that_may_be_cut_is_whole_again_only_after_a_write(tmp_path: Path) -> None:
    note_stop(conf := files(tmp_path, marked(FIRST)))
    assert note_start(conf).render().split()[0] == "position=3:100+0,whole"
    assert note_start(conf).render().split()[0] == "position=3:100+0"
    note_stop(conf)
    assert note_start(conf).render().split()[0] == "position=3:100+0"
    note_stop(files(tmp_path, marked(FIRST) + WRITE))
    assert note_start(conf).position.is_whole


def test_memory_is_bounded(tmp_path: Path) -> None:
    size = 64 * 1024 * 1024
    head = b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n$%d\r\n" % size
    conf = files(tmp_path, marked(FIRST) + head)
    with (tmp_path / "a.aof.9.incr.aof").open("r+b") as file:
        file.seek(size, 2)
        file.write(b"\r\n")
    tracemalloc.start()
    try:
        assert read_tail(conf) == tail(FIRST, len(head) + size + 2)
        assert tracemalloc.get_traced_memory()[1] < size / 8
    finally:
        tracemalloc.stop()


async def test_a_slow_count_does_not_delay_the_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    conf = files(tmp_path, marked(FIRST) + WRITE)
    assert (await aof_tail.read_tail_in_time(conf)).size == len(WRITE)
    monkeypatch.setattr(aof_tail, "TIMEOUT_S", 0)
    assert await aof_tail.read_tail_in_time(conf) is None
