"""A shell can use the completion."""

from __future__ import annotations

import subprocess

import pytest

from trio_sentinel.cli import main
from trio_sentinel.cli.first_words import all_commands


def test_zsh_gets_a_script_for_the_program(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["completion", "zsh"]) == 0
    assert capsys.readouterr().out.startswith("#compdef trio-sentinel\n")


def test_bash_completes_commands_and_options(capsys: pytest.CaptureFixture[str]) -> None:
    main(["completion", "bash"])
    script = capsys.readouterr().out
    complete = (
        "COMP_WORDS=(trio-sentinel {words}); COMP_CWORD={at}; $(complete -p trio-sentinel | "
        "sed 's/.*-F \\([^ ]*\\).*/\\1/'); echo ${{COMPREPLY[*]}}"
    )

    def completed(words: str, at: int) -> set[str]:
        line = f"{script}\n{complete.format(words=words, at=at)}"
        return set(subprocess.run(["bash", "-c", line], capture_output=True, text=True, check=True).stdout.split())

    assert completed("''", 1) >= set(all_commands())
    assert completed("status --pass", 2) == {"--password-file"}
