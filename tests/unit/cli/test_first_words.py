"""Words that are no command, and what is said about them."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from trio_sentinel.cli import main, usage
from trio_sentinel.cli.first_words import all_commands, hint_for
from trio_sentinel.wire.conf import directives


@pytest.mark.parametrize(
    ("word", "meant"),
    [
        ("chekc", "Did you mean 'trio-sentinel check'?"),
        ("simulat", "Did you mean 'trio-sentinel simulate'?"),
        ("Demo", "Did you mean 'trio-sentinel demo'?"),
        ("version", "Did you mean 'trio-sentinel --version'?"),
        ("--verison", "Did you mean --version?"),
        ("--hlep", "Did you mean --help?"),
        ("begin", "The commands are: check, "),
    ],
)
def test_a_mistyped_word_gets_the_command_that_is_like_it(
    word: str, meant: str, capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert main([word]) == 1
    out, err = capsys.readouterr()
    assert (out, meant in err) == ("", True)


def test_a_mistyped_command_may_have_more_words(
    capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert main(["statsu", "10.0.0.5:26379", "--json"]) == 1
    assert "Did you mean 'trio-sentinel status'?" in capsys.readouterr().err
    assert hint_for("conf", alone=False) is None


def test_what_may_be_a_file_is_a_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "chekc").touch()
    assert [hint_for(word) for word in ("chekc", "nope.conf", "etc/nope", "")] == [None] * 4


def test_directives_are_not_taken_for_mistyped_options() -> None:
    names = {*directives.KINDS, *directives.IGNORED, "sentinel", "bind", "user", "include"}
    assert [name for name in names if hint_for(f"--{name}") is not None] == []


def test_every_command_of_the_usage_can_be_suggested() -> None:
    assert set(re.findall(r"^  trio-sentinel ([a-z-]+)\b", usage(), re.MULTILINE)) == set(all_commands())
