"""Reads and rewrites sentinel.conf.

`load` reads it, `statements` its ``sentinel`` lines, and `rewrite` writes it. Other packages import from here. Nothing
here uses the disk: the caller passes functions that do.
"""

from __future__ import annotations

from trio_sentinel.errors import ConfigError
from trio_sentinel.terminal import plain_lines
from trio_sentinel.wire.conf.directives import Directives
from trio_sentinel.wire.conf.load import Configuration, load_configuration
from trio_sentinel.wire.conf.patch import Rewriter
from trio_sentinel.wire.conf.rewrite import rewrite_configuration

__all__ = [
    "Configuration",
    "Directives",
    "Rewriter",
    "fatal_report",
    "full_report",
    "load_configuration",
    "rewrite_configuration",
]


def fatal_report(error: ConfigError, version: str) -> str:
    """What goes to stderr before the process ends with status 1 (protocol/configuration.md 1.4, header of Valkey 9)."""
    lines = ["", f"*** FATAL CONFIG FILE ERROR (Version {version}) ***"]
    if error.line is not None:
        lines += [f"Reading the configuration file, at line {error.line}", f">>> '{error.source or ''}'"]
    return "\n".join([*lines, error.problem, ""])


def full_report(error: ConfigError, version: str) -> str:
    """The same, and a last line that says what to do, if that is known. The file may be binary, so this is escaped."""
    return plain_lines(fatal_report(error, version) + (f"{error.hint}\n" if error.hint else ""))
