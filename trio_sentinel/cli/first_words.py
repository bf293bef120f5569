"""A first word that is neither a command nor a file, and what was probably meant."""

from __future__ import annotations

import os
from typing import Final

from trio_sentinel.adapters.system import NAME

COMMANDS: Final = {
    "check": ("trio_sentinel.cli.check", "check"),
    "completion": ("trio_sentinel.cli.completion", "completion"),
    "demo": ("trio_sentinel.demo", "main"),
    "doctor": ("trio_sentinel.cli.doctor.command", "doctor"),
    "drain": ("trio_sentinel.cli.drain", "drain"),
    "events": ("trio_sentinel.cli.events", "events"),
    "explain": ("trio_sentinel.cli.explain", "explain"),
    "export": ("trio_sentinel.cli.export", "export"),
    "forget": ("trio_sentinel.cli.forget", "forget"),
    "history": ("trio_sentinel.cli.history", "history"),
    "notify-test": ("trio_sentinel.cli.notify_test", "notify_test"),
    "pause": ("trio_sentinel.cli.pause", "pause"),
    "ping": ("trio_sentinel.cli.ping", "ping"),
    "rescue": ("trio_sentinel.cli.rescue", "rescue"),
    "resume": ("trio_sentinel.cli.pause", "resume"),
    "return": ("trio_sentinel.cli.drain", "return_"),
    "serve": ("trio_sentinel.cli.serve", "serve"),
    "simulate": ("trio_sentinel.sim.cli.command", "main"),
    "status": ("trio_sentinel.cli.status", "status"),
    "switchover": ("trio_sentinel.cli.switchover", "switchover"),
    "watch": ("trio_sentinel.cli.watch", "watch"),
}
"""Every command, with its module and function; any other first word is the configuration file of a sentinel."""
OPTIONS: Final = ("--version", "--help")
ALIKE: Final = 0.7
"""How much two words must have in common, from 0 to 1. ``--port`` and ``--hz`` are not like ``--help``."""


def hint_for(first: str, *, alone: bool = True) -> str | None:
    """What to tell somebody who typed `first`, `alone` or with more words; None if it may be the name of a file or the
    option of a sentinel."""
    if first.startswith("-"):
        meant = _alike(first, OPTIONS)
        return f"{NAME} has no option '{first}'. Did you mean {meant[0]}?" if meant else None
    if not first or "/" in first or "." in first or os.path.lexists(first):
        return None
    meant = _alike(first.lower(), (*COMMANDS, *OPTIONS))
    if not meant and not alone:
        return None
    question = f"Did you mean '{NAME} {meant[0]}'?" if meant else f"The commands are: {', '.join(COMMANDS)}."
    return f"There is no command '{first}', and no file of that name. {question}\nTry: {NAME} --help"


def _alike(word: str, known: tuple[str, ...]) -> list[str]:
    import difflib  # only here, because each start of a sentinel imports this module

    return difflib.get_close_matches(word, known, n=1, cutoff=ALIKE)
