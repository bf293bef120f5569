"""Which part of its files a server salvages, and whether their loss is called certain."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
from attrs import evolve

from tests.unit.serve.records import note_stop
from tests.unit.serve.test_aof_tail import WRITE, files
from tests.unit.serve.test_kept_files import BULK, LOST, REPLICATED, UNRELATED, Server
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.serve import divergence
from trio_sentinel.serve.data_files import checkpoints_file, log_paths
from trio_sentinel.serve.divergence import Divergence, chunks_from, database_at, divergence_of, next_command
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.server_conf import ServerConf

EMPTY = {"role": "master", "loading": "0", "master_replid": "B"}
FORKED = UNRELATED | {"master_replid2": "A", "second_repl_offset": "101"}
START = len(stream("SELECT 3") + BULK)
ALL_LOST = Divergence(is_certain=True, needs_all_files=True, start=0)
SHORT_TAIL = Divergence(is_certain=False, start=START - 100)


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Server:
    """It has ten keys, and a checkpoint at `START`."""
    monkeypatch.setattr(divergence, "PRECAUTION_BYTES", 100)
    server = Server(tmp_path)
    server.write(BULK, db0="keys=10", **REPLICATED)
    return server


def compared(server: Server, master: dict[str, str]) -> Divergence | None:
    return divergence_of(server.conf, Saved(is_log=True), master)


@pytest.mark.parametrize(
    ("master", "is_certain"),
    [(FORKED, True), (EMPTY, True), (EMPTY | {"loading": "1"}, False), (UNRELATED, False), ({}, False)],
)
def test_a_dump_is_kept_unless_the_master_has_its_last_write(master: dict[str, str], is_certain: bool) -> None:
    found = divergence_of(ServerConf(), Saved(history="A", offset=101), master)
    assert found == Divergence(is_certain=is_certain, needs_all_files=True)
    assert divergence_of(ServerConf(), Saved(history="A", offset=100), FORKED) is None


@pytest.mark.parametrize(
    ("master", "expected"),
    [
        pytest.param(EMPTY, ALL_LOST, id="empty"),
        pytest.param(FORKED | {"db0": "keys=10"}, ALL_LOST, id="an earlier fork"),
        pytest.param(UNRELATED | {"db0": "keys=4"}, evolve(ALL_LOST, is_certain=False), id="under half of the keys"),
        pytest.param(UNRELATED | {"db0": "keys=5"}, SHORT_TAIL, id="half of the keys"),
        pytest.param(EMPTY | {"role": "slave"}, SHORT_TAIL, id="not promoted yet"),
        pytest.param({}, SHORT_TAIL, id="no answer"),
    ],
)
def test_without_a_shared_checkpoint(server: Server, master: dict[str, str], expected: Divergence) -> None:
    assert compared(server, master) == expected
    note_stop(server.conf, is_clean=True, is_in_sync=True)
    assert compared(server, master) == (None if expected is SHORT_TAIL else expected)


def test_without_any_checkpoint_an_empty_master_still_lacks_everything(server: Server) -> None:
    checkpoints_file(server.conf).unlink()
    assert compared(server, UNRELATED) == SHORT_TAIL
    note_stop(server.conf, is_clean=True, is_in_sync=True)
    assert compared(server, EMPTY) == ALL_LOST


def test_keys_that_were_deleted_on_purpose_are_no_loss(server: Server) -> None:
    server.write(WRITE, db0="keys=1", **REPLICATED)
    server.write(WRITE)
    note_stop(server.conf, is_clean=True, is_in_sync=True)
    assert compared(server, UNRELATED) is compared(server, server.successor | {"db0": "keys=0"}) is None


def test_small_files_are_kept_whole_as_a_precaution(server: Server, monkeypatch) -> None:
    monkeypatch.setattr(divergence, "PRECAUTION_BYTES", 10**7)
    assert compared(server, {}) == evolve(ALL_LOST, is_certain=False)


def test_one_byte_that_the_master_lacks_keeps_the_write_in_the_tail(server: Server) -> None:
    server.write(WRITE, **REPLICATED)
    assert compared(server, server.successor) is None
    server.offset -= 1
    found = compared(server, server.successor)
    assert (found.start, found.fork_offset, found.needs_all_files) == (START, server.offset, False)


@pytest.mark.parametrize("rest", [LOST, b""], ids=["more writes", "the last write"])
def test_a_tail_does_not_begin_at_a_checkpoint_inside_a_command(server: Server, rest: bytes) -> None:
    server.write(BULK[:500], **REPLICATED)
    server.write(BULK[500:] + rest)
    assert compared(server, server.successor).start == START


@pytest.mark.parametrize(
    ("extra", "is_certain"), [(stream("SELECT 0") * 5, False), (LOST, True)], ids=["SELECT", "writes"]
)
def test_the_overlap_covers_all_that_the_master_may_have(server: Server, extra: bytes, is_certain: bool) -> None:
    """A replay that skips the overlap must apply no write twice."""
    server.write(WRITE, aof_buffer_length="7", **REPLICATED)
    server.write(BULK)
    master = server.successor | {"master_repl_offset": "99999"}
    server.write(extra)
    found = compared(server, master)
    assert (found.overlap, found.is_certain) == (len(BULK) + 7, is_certain)


def test_the_overlap_ends_at_the_first_checkpoint_that_the_master_lacks(server: Server) -> None:
    server.offset += 5000  # hellos and PINGs are not in the file
    master = server.successor
    server.write(WRITE, aof_buffer_length="7")
    server.write(LOST, role="master")
    assert compared(server, master).overlap == len(WRITE) + 7


def test_a_replica_that_was_ahead_of_the_fork_has_nothing_from_the_new_master(server: Server) -> None:
    master = server.successor | {"master_repl_offset": "99999"}
    server.write(LOST, role="slave")
    assert compared(server, master).overlap == 0


@pytest.mark.parametrize(
    ("has_replicaof", "later_s", "is_certain"), [(True, 0, False), (True, -1, True), (False, 0, True)]
)
def test_only_a_later_replicaof_line_shows_a_demotion(
    server: Server, tmp_path: Path, has_replicaof: bool, later_s: int, is_certain: bool
) -> None:
    master = server.successor | {"master_repl_offset": "99999"}
    server.write(LOST)
    (path := tmp_path / "redis.conf").touch()
    os.utime(checkpoints_file(server.conf), (0, 1000))
    os.utime(path, (0, 1000 + later_s))
    server.conf = evolve(server.conf, file=str(path), has_replicaof=has_replicaof)
    assert compared(server, master).is_certain is is_certain


@pytest.mark.parametrize("was_replicated", [True, False])
def test_a_rewrite_after_the_last_checkpoint_hides_only_unreplicated_writes(
    server: Server, was_replicated: bool
) -> None:
    server.write(WRITE, role="slave", master_link_status="up" if was_replicated else "down")
    log_paths(server.conf)[-1].write_bytes(WRITE)
    assert compared(server, {}) == Divergence(is_certain=False, needs_all_files=not was_replicated, start=0)


def test_places_are_found_across_files_and_chunks(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(divergence, "MB", 256)
    monkeypatch.setattr(divergence, "SELECT_S", 600)
    parts = [stream("SELECT 3") + WRITE, stream("SELECT 5") + WRITE, BULK + WRITE]
    paths, whole = log_paths(files(tmp_path, *parts)), b"".join(parts)
    for place in (0, 1, len(parts[0]), len(whole) - 1):
        assert b"".join(chunks_from(paths, place)) == whole[place:]
    assert next_command(paths, 200) == len(whole) - len(WRITE)
    assert next_command(paths, len(whole) - 1) == len(whole)
    assert database_at(paths, len(parts[0])) == 3
    assert {database_at(paths, place) for place in range(100, len(whole), 9)} == {5}


def test_checkpoints_beyond_the_cut_of_a_power_failure_do_not_shorten_the_tail(server: Server) -> None:
    checkpoints_file(server.conf).unlink()
    server.write(b"", role="master")
    master = server.successor
    server.write(LOST + WRITE, **REPLICATED)
    os.truncate(log_paths(server.conf)[-1], START + len(LOST))
    assert compared(server, master).start == compared(server, {}).start == START


def test_a_master_that_was_demoted_may_have_writes_of_the_new_one(server: Server) -> None:
    server.write(b"", role="slave")
    master = server.successor | {"master_repl_offset": "99999"}
    server.write(LOST)
    assert compared(server, master).overlap >= len(LOST)


def test_a_loss_from_before_the_last_resynchronisation_is_not_salvaged_again(server: Server) -> None:
    master = server.successor | {"master_repl_offset": "99999"}
    server.write(LOST, role="master")
    log_paths(server.conf)[-1].write_bytes(b"")
    server.write(WRITE, role="slave", master_replid="B")
    server.write(WRITE)
    note_stop(server.conf, is_clean=True, is_in_sync=True)
    assert compared(server, master) is None


def test_a_later_select_is_not_the_database_of_a_tail(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(divergence, "MB", 256)
    first = BULK + stream("SELECT 3") + WRITE
    assert database_at(log_paths(files(tmp_path, first, WRITE + stream("SELECT 5"))), len(first + WRITE)) == 3
