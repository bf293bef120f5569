"""Turns the daemon's command line into its configuration.

The arguments are those of redis-sentinel (protocol/configuration.md 1.1), plus ``--extras`` and ``--state-dir``.
"""

from __future__ import annotations

import os
import posixpath
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from trio_sentinel.errors import StartupError
from trio_sentinel.files import read_stream
from trio_sentinel.model.values import Level

if TYPE_CHECKING:
    from trio_sentinel.adapters.logs import Log, LogOptions
    from trio_sentinel.wire.conf import Configuration, Directives
    from trio_sentinel.wire.conf.extras import Extras

STATE_DIR_VARIABLE: Final = "TRIO_SENTINEL_STATE_DIR"


class CommandLine(Struct, frozen=True, kw_only=True):
    """What the words of the command line mean."""

    path: str | None
    """The configuration file, absolute."""
    options: tuple[str, ...]
    stdin: bool
    extras: str | None
    """The file given by ``--extras``, absolute."""
    state_dir: str | None = None
    """The directory given by ``--state-dir``, absolute."""


def parse(words: Sequence[str], cwd: str) -> CommandLine:
    """Read the words (protocol/configuration.md 1.1). Raises StartupError for an option of ours without its value."""
    rest, extras = _without(list(words), "--extras", "a file name")
    rest, state_dir = _without(rest, "--state-dir", "a directory")
    path = None
    if rest and not rest[0].startswith("-"):
        path = posixpath.normpath(posixpath.join(cwd, rest.pop(0)))
    stdin = False
    if rest and rest[0] == "-" and path is None:
        stdin = True
        rest.pop(0)
    if rest and rest[-1] == "-":
        stdin = True
        rest.pop()
    return CommandLine(
        path=path,
        options=tuple(rest),
        stdin=stdin,
        extras=None if extras is None else posixpath.normpath(posixpath.join(cwd, extras)),
        state_dir=None if state_dir is None else posixpath.normpath(posixpath.join(cwd, state_dir)),
    )


def _without(words: list[str], option: str, what: str) -> tuple[list[str], str | None]:
    """The words without `option` and its value, and that value; the last one wins."""
    value = None
    while option in words:
        at = words.index(option)
        if at + 1 == len(words):
            raise StartupError(f"The option {option} needs {what}. Exiting...")
        value = words[at + 1]
        del words[at : at + 2]
    return words, value


def load(command: CommandLine, log: Log, *, check_only: bool = False) -> Configuration:
    """Read the configuration, merge it with the state, and enter its directory; a `check_only` writes nothing.

    Raises ConfigError (a wrong line) or StartupError (a file that cannot be read).
    """
    from trio_sentinel.adapters import disk

    stdin = None
    if command.stdin:
        log(Level.NOTICE, "Reading config from stdin")
        stdin = _read_stdin()
    state = state_dir_of(command)
    if state is None or command.path is None:
        configuration = disk.load_file(command.path, options=command.options, stdin=stdin, open_log=not check_only)
    else:
        from trio_sentinel.adapters import state_dir

        if not check_only:
            state_dir.claim(state)  # until the process ends
        merged = state_dir.load(command.path, state, options=command.options, stdin=stdin, open_log=not check_only)
        if not check_only:
            state_dir.save(merged)
        configuration = merged.configuration
    os.chdir(configuration.directives.dir)  # scripts and relative paths start there
    return configuration


def _read_stdin() -> bytes:
    try:
        return read_stream(sys.stdin.buffer)
    except OSError as error:
        raise StartupError(f"Fatal error, can't read config from stdin: {error.strerror}") from None


def export(command: CommandLine) -> bytes:
    """The configuration with the state as one file, which the stock programs load, too. Raises as `load` does."""
    from trio_sentinel.adapters import state_dir
    from trio_sentinel.wire.conf.frame import unframed

    assert command.path is not None
    stdin = _read_stdin() if command.stdin else None
    state = state_dir_of(command)
    if state is None:
        return state_dir.load_one_file(command.path, options=command.options, stdin=stdin, open_log=False)[1]
    return unframed(state_dir.load(command.path, state, options=command.options, stdin=stdin, open_log=False).state)


def state_dir_of(command: CommandLine) -> str | None:
    """Where the state is kept, if not in the sentinel.conf itself: the command line wins, then the environment."""
    return command.state_dir or os.environ.get(STATE_DIR_VARIABLE) or load_extras(command).state_dir


def load_extras(command: CommandLine) -> Extras:
    """The settings of `--extras`, or of sentinel.toml next to the configuration if it is there. Raises ConfigError or
    StartupError."""
    from trio_sentinel.adapters import extras_file

    return extras_file.load_extras(command.path, command.extras)


def log_options(directives: Directives, extras: Extras) -> LogOptions:
    """Where and how the log is written."""
    from trio_sentinel.adapters.logs import LogOptions

    json, stamp = extras.log_format == "json", directives.log_timestamp_format
    return LogOptions(
        level=directives.loglevel,
        layout="json" if json else directives.log_format,
        timestamp="iso8601" if json and stamp == "legacy" else stamp,
        path=directives.logfile,
        syslog_ident=directives.syslog_ident if directives.syslog_enabled else None,
        syslog_facility=directives.syslog_facility,
    )
