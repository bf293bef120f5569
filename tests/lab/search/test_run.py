"""The command line of the search. No day is really played."""

from __future__ import annotations

import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import Mock

import pytest

from tests.lab.__main__ import main
from tests.lab.harness.processes import REPOSITORY
from tests.lab.search import programs, run, schedule
from tests.lab.search.oracle import Finding
from tests.lab.search.summary import Outcome


@pytest.fixture(autouse=True)
def outcome(monkeypatch: pytest.MonkeyPatch) -> Iterator[Outcome]:
    """The result of every day."""
    outcome = Outcome(day=schedule.draw(7, 2))
    for name in ("prepare_machine", "product", "server_program"):
        monkeypatch.setattr(programs, name, Mock())
    monkeypatch.setattr(run, "_start", Mock())
    monkeypatch.setattr(run, "_outcome", lambda *_: outcome)
    earlier_handler = signal.signal(signal.SIGTERM, lambda *_: pytest.fail("the search does not handle SIGTERM"))
    yield outcome
    signal.signal(signal.SIGTERM, earlier_handler)


def search(logs: Path, *words: str) -> int:
    return main(["search", "--logs", str(logs), *words])


@pytest.mark.parametrize("words", ["--days 0", "--minutes 0", "--minutes -1", "--minutes nan", "--minutes x"])
def test_a_search_without_days_is_refused(tmp_path: Path, capsys, words: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        search(tmp_path, *words.split())
    assert "is no positive number" in capsys.readouterr().err


def test_a_search_that_has_finished_no_day_fails(tmp_path: Path, capsys) -> None:
    assert search(tmp_path, "--minutes", "1e-30") == 2
    assert "no result" in capsys.readouterr().err
    assert search(tmp_path, "--days", "1") == 0


@pytest.mark.parametrize("name", ["file", "file/logs"])
def test_logs_need_a_folder(tmp_path: Path, capsys, name: str) -> None:
    (tmp_path / "file").touch()
    assert search(tmp_path / name, "--days", "1") == 2
    assert "--logs needs a folder" in capsys.readouterr().err


def test_sigterm_during_the_set_up_leaves_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(programs, "product", lambda *_: signal.raise_signal(signal.SIGTERM))
    assert search(tmp_path, "--days", "1") == 2
    assert not [*tmp_path.iterdir()]


def test_a_finding_is_replayed_on_the_same_commit(tmp_path: Path, capsys, outcome: Outcome) -> None:
    head = subprocess.run(["git", "rev-parse", "HEAD"], cwd=REPOSITORY, capture_output=True, text=True, check=False)
    if head.returncode:
        pytest.skip("this is no git checkout")
    outcome.findings.append(Finding("lost", "a write"))
    assert search(tmp_path, "--days", "1", "--commit", "HEAD") == 1
    assert re.search(rf"again: make search ARGS='--replay \S+ --commit {head.stdout[:12]}", capsys.readouterr().out)


def test_the_summary_counts_each_kind_of_excuse(tmp_path: Path, capsys, outcome: Outcome) -> None:
    outcome.excuses += ["stale reads: of 1 (empty disks: none)", "stale reads: of 2", "an outage (empty disks: a)"]
    assert search(tmp_path, "--days", "1") == 0
    assert "Excused: stale reads (2), an outage (1)." in capsys.readouterr().out
