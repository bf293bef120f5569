"""Passwords get from the environment into a private configuration file, whatever characters they have."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
from pathlib import Path

import pytest

from trio_sentinel.files import MAX_BYTES
from trio_sentinel.kubernetes import launch
from trio_sentinel.wire.lexer import split_line

ODD = b'a b"\\\n$OTHER #\xff\xc3\xa4'


def test_a_password_stays_one_word() -> None:
    environ = {b"PASSWORD": ODD, b"EMPTY": b""}
    assert split_line(launch.expand("requirepass $PASSWORD", environ).encode()) == [b"requirepass", ODD]
    line = launch.expand("user default on #$PASSWORD #$EMPTY? #$UNSET? ~$KEYS", environ)
    assert line == f"user default on #{hashlib.sha256(ODD).hexdigest()} ~$KEYS"


def test_each_start_writes_the_file_anew_and_an_empty_password_opens_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    source, target, started = tmp_path / "source", tmp_path / "target", []
    source.write_text("port 6379")
    words = ["--copy", str(source), str(target), "--append", "requirepass $PASSWORD", "--", "server", "--", "file"]
    monkeypatch.setattr(os, "execvp", lambda _, command: started.append(command))
    for password in ("first", "next"):
        monkeypatch.setenv("PASSWORD", password)
        launch.main(words)
    assert (target.read_text(), target.stat().st_mode & 0o777) == ('port 6379\nrequirepass "next"\n', 0o600)
    monkeypatch.setenv("PASSWORD", "")
    with pytest.raises(SystemExit, match="is empty"):
        launch.main(words)
    assert started == [["server", "--", "file"]] * 2


def test_a_huge_source_is_refused_before_anything_is_written(tmp_path: Path) -> None:
    source, target = tmp_path / "source", tmp_path / "target"
    with source.open("wb") as file:
        file.truncate(MAX_BYTES + 1)
    with pytest.raises(SystemExit, match=r"source: .* limit"):
        launch.main(["--copy", str(source), str(target), str(tmp_path / "no-program")])
    assert not target.exists()


def test_more_extras_are_appended_once_and_relative_paths_stay_valid(tmp_path: Path) -> None:
    (given := tmp_path / "etc").mkdir()
    for name, text in {"sentinel.conf": "port 1", "sentinel.toml": "[http]", "token": "secret"}.items():
        (given / name).write_text(text)
    words = [sys.executable, "-m", launch.__name__, "--copy", given / "sentinel.conf", tmp_path / "sentinel.conf"]
    words += ["--", "echo", "--extras", given / "sentinel.toml"]
    for _ in range(2):  # the directory outlives a restart of the container
        output = subprocess.check_output(words, env={**os.environb, launch.MORE_EXTRAS: b"[relay]"}, text=True)
        extras = Path(output.removeprefix("--extras").strip())
        assert (extras.read_text(), extras.with_name("token").read_text()) == ("[http]\n[relay]\n", "secret")
