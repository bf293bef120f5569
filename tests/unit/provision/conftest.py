"""Runs ``init`` in this process."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from trio_sentinel.cli import main
from trio_sentinel.provision import release


@pytest.fixture
def init(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Callable[..., tuple[int, str]]:
    """Runs the command in an empty directory, with a stand-in for the wheel. Returns its status and its output."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(release, "pack", lambda: ("release", {"install.sh": b"", release.WHEEL: b""}))
    monkeypatch.setattr("os.fsync", lambda descriptor: None)

    def run(*words: str) -> tuple[int, str]:
        status = main(["init", *words])
        captured = capsys.readouterr()
        return status, " ".join((captured.out + captured.err).split())

    return run
