"""The state in a directory of its own, so that the operator's sentinel.conf can be read-only.

``sentinel.conf`` in that directory is a whole configuration, which the running sentinel rewrites like any other.
``operator.conf`` is the operator's file as it was when the two were merged last, with the options of the command line
and without ``include`` lines. docs/run.md has the rules.
"""

from __future__ import annotations

import fcntl
import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.adapters import disk
from trio_sentinel.errors import ConfigError, StartupError
from trio_sentinel.files import exists, read_small
from trio_sentinel.wire.conf import Configuration, frame, load_configuration, rewrite_configuration
from trio_sentinel.wire.conf.in_place import has_zeroed_statements
from trio_sentinel.wire.conf.merge import merge

STATE: Final = "sentinel.conf"
OPERATOR: Final = "operator.conf"
ADVICE: Final = {
    STATE: (
        "This sentinel's state file is corrupt. Do not edit it or restore a copy: the sentinel could vote twice.\n"
        "Wait until `trio-sentinel status` shows that a majority of the sentinels is up, with a working master and no "
        "failover in progress. Then run this, and start the sentinel, which rejoins with a new ID:\n"
        "  mv {path} {path}.corrupt\n"
        "Without such a majority, see 'A sentinel's state file is corrupt' in docs/troubleshooting.md."
    ),
    OPERATOR: (
        "This copy of the configuration is corrupt. The votes are not in it. Run this, and start the sentinel:\n"
        "  mv {path} {path}.corrupt"
    ),
}


class Merged(Struct, frozen=True):
    """The configuration to run with, whose `path` is in the state directory, and the content for both files there."""

    configuration: Configuration
    state: bytes
    operator: bytes


def claim(state_dir: str) -> int:
    """Keep other sentinels out of `state_dir` until the returned descriptor is closed, or this process ends. Two with
    one state have one id: each would take the other for itself, and they would never agree on a failover.

    Raises:
        StartupError: there is another one, or no such directory.
    """
    try:
        descriptor = os.open(state_dir, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except OSError as error:
        raise _unusable(state_dir, error) from error
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError as error:
        os.close(descriptor)
        raise StartupError(
            f"Another sentinel is using the state directory {state_dir}; each needs its own. Exiting..."
        ) from error
    except OSError:  # some network file systems have no locks
        pass
    return descriptor


def _unusable(state_dir: str, error: OSError) -> StartupError:
    return StartupError(
        f"Cannot save the state in {state_dir}: {error.strerror}. "
        "The state directory must exist and be writable. Exiting..."
    )


def load(
    path: str, state_dir: str, *, options: Sequence[str] = (), stdin: bytes | None = None, open_log: bool = True
) -> Merged:
    """Merge the operator's file at `path` with the state; writes nothing but an empty log file.

    Raises:
        ConfigError: a line is wrong, in the operator's file or in one of the state.
        StartupError: a file cannot be read.
    """
    if Path(path).resolve() in (Path(state_dir, name).resolve() for name in (STATE, OPERATOR)):
        raise StartupError(f"The configuration file {path} must be outside of the state directory. Exiting...")
    now, operator = load_one_file(path, options=options, stdin=stdin, open_log=open_log)
    return merged_with_state(now, operator, state_dir)


def merged_with_state(now: Configuration, operator: bytes, state_dir: str) -> Merged:
    """The configuration `now`, whose text is `operator`, with the state. Raises as `load` does."""
    state_path, operator_path = str(Path(state_dir, STATE)), str(Path(state_dir, OPERATOR))
    old_state = disk.read_configuration(state_path, if_any=True)
    old_operator = disk.read_configuration(operator_path, if_any=True)
    # `save` creates the second file only after a whole state. Until then, the state may have been put there by hand.
    if exists(operator_path) and exists(state_path) and (damage := _damage(state_path, old_state)):
        raise _corrupt(state_path, ConfigError(damage))
    if not old_state.strip():
        state = operator
    elif operator == old_operator:
        state = old_state
    else:
        merged = merge(_kept(old_operator, operator_path, now), now, _kept(old_state, state_path, now))
        state = rewrite_configuration(operator, merged, merged.snapshot)
    return Merged(replace(_kept(state, state_path, now), warnings=now.warnings), frame.framed(state), operator)


def load_one_file(
    path: str, *, options: Sequence[str] = (), stdin: bytes | None = None, open_log: bool = True
) -> tuple[Configuration, bytes]:
    """The configuration at `path`, and a single file that says the same, without ``include`` and options. Raises as
    `load` does."""
    text = disk.read_configuration(path)
    now = disk.load_text(text, path=path, options=options, stdin=stdin, open_log=open_log, absorb_includes=True)
    return now, rewrite_configuration(text, now, now.snapshot)


def save(merged: Merged) -> None:
    """Write what has changed in the state directory. Raises StartupError.

    The state comes first. After a crash between the two, the next start merges the same changes again; in the other
    order they would be lost.
    """
    assert merged.configuration.path is not None
    state = Path(merged.configuration.path)
    for path, content in ((state, merged.state), (state.with_name(OPERATOR), merged.operator)):
        old = disk.read_configuration(str(path), if_any=True)
        try:
            if old != content:
                disk.save_file(str(path), content)
        except OSError as error:
            if frame.unframed(old) != frame.unframed(content):  # two comments are no reason to stay down on a full disk
                raise _unusable(str(state.parent), error) from error


def _kept(text: bytes, path: str, now: Configuration) -> Configuration:
    """A file that this program wrote. Scripts and directories in it may be gone since, which must not prevent a
    start."""
    try:
        return load_configuration(
            text,
            path=path,
            read_file=disk.read_file,
            glob_files=disk.glob_files,
            is_executable=lambda script: True,
            resolve=lambda host: None,
            working_dir=now.directives.dir,
        )
    except ConfigError as error:
        raise _corrupt(path, error) from None


def _damage(path: str, state: bytes) -> str:
    """Why no save can have written this state. The parser would accept what is left of it, and the sentinel would run
    without its votes, or even without its passwords."""
    if has_zeroed_statements(read_small(path)):
        return "The file contains NUL bytes"
    if re.search(rb"(?m)^sentinel current-epoch ", state) is None:
        return "The file is incomplete"
    if not state.endswith(b"\n"):  # it cannot be told from a cut in the middle of a number or a password
        return "The file is incomplete: its last line has no line end. If an editor has removed only that, add it"
    return "The file is incomplete: its last lines are missing" if frame.is_truncated(state) else ""


def _corrupt(path: str, error: ConfigError) -> ConfigError:
    hint = ADVICE[Path(path).name].format(path=shlex.quote(path))
    return ConfigError(f"{path}: {error.problem}", line=error.line, source=error.source, hint=hint)
