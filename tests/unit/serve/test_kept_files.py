"""The files that `serve` salvages before a server starts as a replica."""

from __future__ import annotations

import os
import time
from pathlib import Path

from tests.unit.serve.fakes import OTHER, FakeSentinels
from tests.unit.serve.test_aof_tail import WRITE, files
from trio_sentinel.adapters.salvage_dir import salvages_in
from trio_sentinel.model.settings import Salvage
from trio_sentinel.serve.data_files import data_paths
from trio_sentinel.serve.salvage import keep_files


async def test_a_server_that_fails_at_every_start_gets_one_salvage(tmp_path: Path) -> None:
    conf, kept, sentinels = files(tmp_path, WRITE), tmp_path / "salvage", FakeSentinels()

    async def count_after_start() -> int:
        await keep_files(sentinels, OTHER, conf, Salvage(dir=str(kept)), sentinels.write)
        return len(salvages_in(kept))

    assert [await count_after_start() for _ in range(3)] == [1, 1, 1]
    os.utime(data_paths(conf)[-1], (0, time.time() + 1))
    assert await count_after_start() == 2
