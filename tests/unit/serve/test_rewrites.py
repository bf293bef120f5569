"""The count of writes after the last marker outlives a rewrite of the append-only file."""

from __future__ import annotations

import errno
from pathlib import Path
from unittest.mock import Mock

import pytest
import trio

from tests.unit.serve.fake_network import without_threads
from tests.unit.serve.test_aof_tail import FIRST, SECOND, WRITE, files, marked
from trio_sentinel.model.values import Marker
from trio_sentinel.serve import rewrites
from trio_sentinel.serve.data_files import carried_files, incremental_paths
from trio_sentinel.serve.rewrites import carried_count, follow_rewrites
from trio_sentinel.serve.server_conf import ServerConf

COUNT = Marker(SECOND, 2 * len(WRITE))


@pytest.fixture
def conf(tmp_path, monkeypatch) -> ServerConf:
    without_threads(monkeypatch)
    return files(tmp_path, marked(FIRST), marked(SECOND) + WRITE)


def rewrite(conf: ServerConf, then: bytes = WRITE) -> None:
    """One more write arrives just before it."""
    with incremental_paths(conf)[-1].open("ab") as file:
        file.write(WRITE)
    for path in incremental_paths(conf):
        path.unlink()
    files(Path(conf.aof_dir), then)


async def serve(conf: ServerConf, *new_files: bytes) -> None:
    """One rewrite for each new file, a second apart. `serve` stops immediately after the last."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(follow_rewrites, conf)
        for content in new_files:
            await trio.sleep(1.1)
            rewrite(conf, content)
        nursery.cancel_scope.cancel()
    assert not carried_files(conf)[0].exists()


@pytest.mark.parametrize(
    ("new_files", "count"),
    [
        pytest.param([WRITE], COUNT, id="one rewrite"),
        pytest.param([WRITE, WRITE], COUNT, id="then a file without a marker"),
        pytest.param([b"damaged\r\n", WRITE], COUNT, id="then a damaged file"),
        pytest.param([marked(FIRST), WRITE], Marker(FIRST, len(WRITE)), id="then another marker"),
    ],
)
async def test_the_last_marker_of_a_deleted_file_is_kept(conf, autojump_clock, new_files, count):
    await serve(conf, *new_files)
    assert await carried_count(conf) == count


@pytest.mark.parametrize("count", [COUNT, None], ids=["just after a rewrite", "without a rewrite"])
async def test_the_next_start_counts_after_a_power_failure(conf, autojump_clock, count):
    carried_files(conf)[0].hardlink_to(incremental_paths(conf)[-1])
    if count:
        rewrite(conf)
    assert await carried_count(conf) == count


async def test_the_count_is_on_the_disk_before_the_old_file_is_released(conf, autojump_clock, monkeypatch):
    (link, counted), synced = carried_files(conf), {}
    monkeypatch.setattr(rewrites, "sync", lambda path: synced.update({path: (path.read_bytes(), link.read_bytes())}))
    await serve(conf, WRITE)
    assert synced == {counted: (counted.read_bytes(), marked(SECOND) + 2 * WRITE)}


async def test_a_full_disk_gets_the_space_of_the_old_file_back(conf, nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr(rewrites, "sync", Mock(side_effect=OSError(errno.ENOSPC, "No space left on device")))
    nursery.start_soon(follow_rewrites, conf)
    await trio.sleep(1.1)
    rewrite(conf)
    await trio.sleep(1)
    assert carried_files(conf)[0].read_bytes() == WRITE


@pytest.mark.parametrize("error", [OSError, RuntimeError, MemoryError])
async def test_a_lack_of_resources_does_not_end_serve(conf, autojump_clock, monkeypatch, error):
    monkeypatch.setattr(trio.to_thread, "run_sync", Mock(side_effect=error))
    await serve(conf, WRITE)


async def test_a_count_that_was_cut_off_is_unknown(conf):
    carried_files(conf)[1].write_bytes(b"[[3,200],5")
    assert await carried_count(conf) is None
