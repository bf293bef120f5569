"""Which servers get the setting that lets them load ``VADD ... CAS``."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.serve.test_aof_tail import WRITE, files
from tests.unit.wire.test_replication_stream import stream
from trio_sentinel.serve import vector_sets
from trio_sentinel.serve.vector_sets import SETTING, options_for_loading


def program(directory: Path, strings: str) -> str:
    (path := directory / "redis-server").write_text(f"\0{strings}\0")
    path.chmod(0o755)
    return str(path)


@pytest.mark.parametrize(
    ("strings", "write", "is_set"),
    [
        (SETTING, "VADD v VALUES 1 1 a CAS", True),
        (SETTING, "vadd v VALUES 1 1 a cas", True),
        (SETTING, "VADD v VALUES 1 1 a", False),
        (SETTING, "SET a CAS", False),
        ("appendonly", "VADD v VALUES 1 1 a CAS", False),
    ],
)
async def test_the_program_must_know_it_and_the_files_need_it(tmp_path, monkeypatch, strings, write, is_set) -> None:
    monkeypatch.setattr(vector_sets, "CHUNK_BYTES", 5)
    conf, words = files(tmp_path, stream(write), WRITE), ["gosu", "redis", program(tmp_path, strings), "redis.conf"]
    assert await options_for_loading(words, conf, lambda *_: None) == [f"--{SETTING}", "yes"] * is_set
