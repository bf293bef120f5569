"""The limits of the salvage directory, and what it never removes."""

from __future__ import annotations

import shutil
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.adapters.salvage_dir import ABANDONED_S, SalvageDirectory, salvages_in
from trio_sentinel.model.settings import Salvage
from trio_sentinel.reports.salvage import SalvageRecord

KB = 1024


def directory(path: Path) -> SalvageDirectory:
    return SalvageDirectory(Salvage(dir=str(path), max_mb=1, max_days=30), keep_free_bytes=0)


def record(offset: int = 1, *, days: float = 0, master: str = "m", databases: tuple[int, ...] = (0,)) -> SalvageRecord:
    at = datetime.now(UTC) - timedelta(days=days)
    return SalvageRecord(
        master=master, server="[::1]:6379", at=at, kind="stream", replid="a" * 40, offset=offset, databases=databases
    )


def save(store: SalvageDirectory, about: SalvageRecord, data: bytes = b"x") -> Path:
    draft = store.begin(about, len(data))
    draft.write("stream.resp", data)
    return Path(draft.commit())


def offsets(path: Path) -> list[int | None]:
    return [one.record.offset for one in salvages_in(path)]


def test_the_oldest_salvages_go_when_a_new_one_is_complete(tmp_path: Path) -> None:
    store = directory(tmp_path)
    (tmp_path / "other").mkdir()
    (tmp_path / "other" / "file").write_bytes(bytes(2048 * KB))
    for offset, days in ((1, 2), (2, 1)):
        save(store, record(offset, days=days), bytes(400 * KB))
    store.begin(record(9), 900 * KB).discard()
    assert offsets(tmp_path) == [1, 2]
    save(store, replace(record(3), kind="snapshot"), bytes(400 * KB))
    assert offsets(tmp_path) == [2, 3]
    assert (tmp_path / "other" / "file").exists()


def test_old_salvages_and_abandoned_drafts_are_removed(tmp_path: Path) -> None:
    store = directory(tmp_path)
    save(store, record(1, days=29.99))
    save(store, record(2, days=20))
    store.begin(record(3), 1).write("stream.resp", b"x")
    store.prune()
    assert len(list(tmp_path.iterdir())) == 3
    store.wall_s = lambda: time.time() + 2 * ABANDONED_S
    store.prune()
    assert (offsets(tmp_path), len(list(tmp_path.iterdir()))) == ([2], 1)


def test_what_is_too_large_is_refused_with_the_drafts_counted(tmp_path: Path) -> None:
    store = directory(tmp_path)
    store.begin(record(1), 600 * KB).write("stream.resp", bytes(600 * KB))
    with pytest.raises(OSError, match="limit of 1 MB"):
        store.begin(record(2), 600 * KB)


def test_space_for_the_votes_stays_free_also_when_the_disk_fills_meanwhile(tmp_path: Path) -> None:
    store = directory(tmp_path)
    draft = store.begin(record(), KB)
    store.keep_free_bytes = shutil.disk_usage(tmp_path).total
    for refused in (lambda: draft.write("stream.resp", b"x"), lambda: store.begin(record(), 1), store.check):
        with pytest.raises(OSError, match="nearly full"):
            refused()


def test_the_same_salvage_of_two_sentinels_is_kept_once(tmp_path: Path) -> None:
    assert save(directory(tmp_path), record()) == save(directory(tmp_path), record())
    assert len(list(tmp_path.iterdir())) == 1


def test_the_name_of_a_master_cannot_leave_the_directory(tmp_path: Path) -> None:
    path = save(directory(tmp_path), record(master="../\x1b" + "é" * 300))
    assert path.parent == tmp_path
    assert path.name.isascii() and path.name.isprintable() and offsets(tmp_path) == [1]


def test_a_stream_without_writes_is_not_kept(tmp_path: Path) -> None:
    store = directory(tmp_path)
    assert [*store.running_counts(str(save(store, record(1), stream("PING,PUBLISH a b"))))] == [(0, 0)]
    assert [*store.running_counts(str(save(store, record(2), stream("PING,SET a b"))))] == [(1, 0)]
    assert offsets(tmp_path) == [2]


def test_a_stream_displaces_others_only_if_it_has_writes(tmp_path: Path) -> None:
    store = directory(tmp_path)
    save(store, record(1, days=1), bytes(1024 * KB))
    list(store.running_counts(str(save(store, record(2), stream("PING")))))
    assert offsets(tmp_path) == [1]
    list(store.running_counts(str(save(store, record(3), stream("SET a b")))))
    assert offsets(tmp_path) == [3]
