"""The first words that are commands, and what was probably meant by one that is neither a command nor a file."""

from __future__ import annotations

import importlib
import os
import re
from collections.abc import Sequence
from itertools import pairwise, takewhile
from typing import TYPE_CHECKING, Final

from trio_sentinel.adapters.system import NAME

if TYPE_CHECKING:
    import argparse

COMMANDS: Final = {
    "check": ("trio_sentinel.cli.check", "check"),
    "completion": ("trio_sentinel.cli.completion", "completion"),
    "demo": ("trio_sentinel.demo", "main"),
    "doctor": ("trio_sentinel.cli.doctor.command", "doctor"),
    "events": ("trio_sentinel.cli.events", "events"),
    "explain": ("trio_sentinel.cli.explain", "explain"),
    "export": ("trio_sentinel.cli.export", "export"),
    "history": ("trio_sentinel.cli.history", "history"),
    "import": ("trio_sentinel.cli.importing.command", "import_"),
    "init": ("trio_sentinel.cli.init", "init"),
    "notify-test": ("trio_sentinel.cli.notify_test", "notify_test"),
    "ping": ("trio_sentinel.cli.ping", "ping"),
    "salvage": ("trio_sentinel.cli.salvage", "salvage"),
    "serve": ("trio_sentinel.cli.serve", "serve"),
    "simulate": ("trio_sentinel.sim.cli.command", "main"),
    "status": ("trio_sentinel.cli.status", "status"),
    "watch": ("trio_sentinel.cli.watch", "watch"),
}
"""The commands with a parser of their own, each with its module and function."""
OPTIONS: Final = ("--version", "--help")
SYNONYMS: Final = {
    **dict.fromkeys(("failover", "promote", "handover", "move"), "switchover"),
    **dict.fromkeys(("undrain", "uncordon"), "return"),
    **dict.fromkeys(("list", "info", "show", "orders", "overrides"), "status"),
    "migrate": "import",
    "cordon": "drain",
    "maintenance": "pause",
    "unpause": "resume",
    "remove": "forget",
}
"""What Redis Sentinel, Patroni and kubectl call our commands."""
ALIKE: Final = 0.7
"""How much two words must have in common, from 0 to 1. ``--port`` and ``--hz`` are not like ``--help``."""


def operator_names() -> list[str]:
    """The other commands. Any first word that is no command is the configuration file of a sentinel."""
    from trio_sentinel.wire.operator.commands import WITH_ACTION  # not at the top: ping must import little

    return list(WITH_ACTION)


def all_commands() -> list[str]:
    """Both kinds, sorted."""
    return sorted([*COMMANDS, *operator_names()])


def parser_of(name: str) -> argparse.ArgumentParser | None:
    """The parser of a command; None for one that takes a file and directives."""
    module = importlib.import_module(COMMANDS[name][0] if name in COMMANDS else "trio_sentinel.cli.operator_commands")
    make = getattr(module, "make_parser", None)
    return None if make is None else make(name) if name == "watch" or name not in COMMANDS else make()


def hint_for(first: str, *, alone: bool = True) -> str | None:
    """What to tell a user who typed `first`, `alone` or with more words; None if it may be the name of a file or the
    option of a sentinel."""
    if first.startswith("-"):
        meant = _alike(first, OPTIONS)
        return f"{NAME} has no option '{first}'. Did you mean {meant[0]}?" if meant else None
    if not first or "/" in first or "." in first or os.path.lexists(first):
        return None
    meant = _alike(SYNONYMS.get(first.lower(), first.lower()), (*all_commands(), *OPTIONS))
    if not meant and not alone:
        return None
    question = f"Did you mean '{NAME} {meant[0]}'?" if meant else f"The commands are: {', '.join(all_commands())}."
    return f"There is no command '{first}', and no file of that name. {question}\nTry: {NAME} --help"


def misplaced_password(words: Sequence[str]) -> str | None:
    """What to tell a user who passes a password as to ``redis-cli``. Any other error would quote it."""
    for before, word in pairwise(["", *takewhile(lambda word: word != "--", words)]):
        has_login = re.search(r"://.*(@|password=)|:.*@", word) and "--reason" not in (before, word.partition("=")[0])
        if has_login or word.partition("=")[0] in ("-a", "--pass", "--password"):
            return "Passwords and URLs are not accepted here. Use HOST:PORT, and --password-file FILE or REDISCLI_AUTH"
    return None


def _alike(word: str, known: tuple[str, ...]) -> list[str]:
    import difflib  # only here, because each start of a sentinel imports this module

    return difflib.get_close_matches(word, known, n=1, cutoff=ALIKE)
