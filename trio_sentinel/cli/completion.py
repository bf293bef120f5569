"""``trio-sentinel completion SHELL``: the completion for a shell, made by shtab from the parsers of the commands."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import Final

from trio_sentinel.adapters.system import NAME
from trio_sentinel.cli.client import access
from trio_sentinel.cli.first_words import all_commands, parser_of

EPILOG: Final = f"""\
For bash:  {NAME} completion bash > /etc/bash_completion.d/{NAME}
For zsh:   {NAME} completion zsh > /usr/local/share/zsh/site-functions/_{NAME}
Then start a new shell to get tab completion for {NAME}.
"""


def make_parser() -> access.Parser:
    """The options of ``completion``."""
    parser = access.make_parser("completion", "Print a shell completion script.", epilog=EPILOG)
    parser.refused = 1
    parser.add_argument("shell", choices=("bash", "zsh"), help="the shell")
    return parser


def completion(words: Sequence[str]) -> int:
    """Run the words after ``completion``; the exit status."""
    import shtab

    shell = make_parser().parse_args(words).shell
    whole = argparse.ArgumentParser(prog=NAME)
    whole.add_argument("--version", action="store_true", help="show the version")
    commands = whole.add_subparsers()
    for name in all_commands():
        if (parent := parser_of(name)) is None:
            parent = argparse.ArgumentParser()
            parent.add_argument("file", metavar="FILE")
        about = (parent.description or "Read a configuration").partition(".")[0].replace("\n", " ")
        parser = commands.add_parser(name, help=about, parents=[parent], add_help=False)
        for action in parser._actions:
            if action.metavar == "FILE":
                action.complete = shtab.FILE  # type: ignore[attr-defined]
    print(shtab.complete(whole, shell))
    return 0
