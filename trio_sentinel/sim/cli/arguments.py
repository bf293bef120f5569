"""The types of the arguments of ``trio-sentinel simulate``, and its exit status after an interrupt or an error."""

from __future__ import annotations

import contextlib
import json
import math
import os
import sys
from argparse import ArgumentTypeError
from collections.abc import Callable, Iterable, Iterator

import msgspec

from trio_sentinel.model.settings import HOST_AFTER_S, LONGEST_NOTICE_S
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS
from trio_sentinel.sim.search.options import MEMBERS, Options, parse

CANNOT = 2
INTERRUPTED = 130
NOBODY_READS = 141
"""The exit status that a shell reports for a process that SIGPIPE ended."""
MOST_JOBS = 256
MOST_MASTERS = 26
"""Their servers are named a1, b1, c1 ..."""


def whole(text: str) -> int:
    """A whole number."""
    try:
        return int(text)
    except ValueError:
        raise ArgumentTypeError(f"must be a whole number, not {_quoted(text)}") from None


def count(text: str) -> int:
    """0 or more."""
    return _at_least(0, text)


def positive(text: str) -> int:
    """1 or more."""
    return _at_least(1, text)


def jobs(text: str) -> int:
    """A number of processes."""
    number = positive(text)
    if number > MOST_JOBS:
        raise ArgumentTypeError(f"must be {MOST_JOBS} or less")
    return number


def _at_least(least: int, text: str) -> int:
    number = whole(text)
    if number < least:
        raise ArgumentTypeError(f"must be {least} or more")
    return number


def seconds(text: str) -> float:
    """A number of seconds."""
    try:
        length = float(text)
    except ValueError:
        length = math.nan
    if not 0 <= length < math.inf:
        raise ArgumentTypeError(f"must be a number of seconds, 0 or more, not {_quoted(text)}")
    return length


def span(text: str) -> tuple[int, int]:
    """A range A..B with both ends. A alone is A..A."""
    low, dots, high = text.partition("..")
    try:
        ends = int(low), int(high if dots else low)
    except ValueError:
        ends = 1, 0
    if not 0 <= ends[0] <= ends[1]:
        raise ArgumentTypeError(f"must be A..B, with 0 <= A <= B, not {_quoted(text)}")
    return ends


def _quoted(text: str) -> str:
    return repr(text if len(text) <= 40 else f"{text[:37]}...")


# ---------------------------------------------------------------- options to replay


def replayed(text: str) -> Options:
    """The options that the search prints for a mistake. The user may have changed them. Raises ValueError when no run
    can have them."""
    options = parse(text)
    try:
        msgspec.convert(json.loads(text), Options)
    except msgspec.ValidationError as error:
        raise ValueError(f"invalid run options: {error}") from error
    require_limits(options, _LIMITS, "invalid run options: ")
    return options


def require_limits(options: Options, names: Iterable[str], prefix: str) -> None:
    """Raises ValueError, with `prefix` before the name, if no run can have one of these options."""
    for name in names:
        value = getattr(options, name)
        if name in _LIMITS and not _LIMITS[name](value):
            raise ValueError(f"{prefix}{name} cannot be {json.dumps(value)}")


def _is_span(ends: tuple[int, int]) -> bool:
    return 0 <= ends[0] <= ends[1]


def _is_positive(number: int) -> bool:
    return number >= 1


def _are_faults(weights: tuple[tuple[str, int], ...]) -> bool:
    """A run needs at least one fault to choose from."""
    return bool(weights) and all(name in FAULT_ACTIONS and share >= 1 for name, share in weights)


_LIMITS: dict[str, Callable[..., bool]] = {
    **dict.fromkeys(("sentinels", "replicas", "quorum", "down_after_ms", "failover_timeout_ms"), _is_positive),
    **dict.fromkeys(("parallel_syncs", "repl_timeout_ms", "pause_ms", "write_ms", "many_masters"), _is_positive),
    **dict.fromkeys(("latency_ms", "save_ms", "resync_ms"), _is_span),
    **dict.fromkeys(("backlog_writes", "faults_ms", "stable_ms", "pings_a_second"), lambda number: number >= 0),
    **dict.fromkeys(("backlog_ttl_ms", "dump_ms", "cutover_ms"), lambda number: number >= 0),
    **dict.fromkeys(("data_bytes", "fsync_ms"), lambda number: number >= 0),
    "notice_ms": lambda ms: 0 <= ms / 1000 <= LONGEST_NOTICE_S,
    "host_after_ms": lambda ms: ms == 0 or HOST_AFTER_S[0] <= ms / 1000 <= HOST_AFTER_S[1],
    "keys": lambda ends: 1 <= ends[0] <= ends[1],
    "persistence": lambda modes: bool(modes) and set(modes) <= {mode.value for mode in Persistence},
    "masters": lambda number: 1 <= number <= MOST_MASTERS,
    "weights": _are_faults,
    "members": lambda members: all(member in MEMBERS for member in members),
}


# ---------------------------------------------------------------- how it ends


def carried_out(action: Callable[[], int], *, name: str) -> int:
    """Do `action` and return the exit status, even when it is interrupted or when its output cannot be written."""
    try:
        with ctrl_c_from_trio():
            status = action()
            sys.stdout.flush()
    except KeyboardInterrupt:
        return INTERRUPTED
    except BrokenPipeError:
        _discard_output()
        return NOBODY_READS
    except OSError as error:
        _discard_output()
        print(f"{name}: {error}", file=sys.stderr)
        return CANNOT
    return status


@contextlib.contextmanager
def ctrl_c_from_trio() -> Iterator[None]:
    """Raise KeyboardInterrupt where a nursery of Trio raises a group that contains one."""
    try:
        yield
    except BaseExceptionGroup as group:
        if group.subgroup(KeyboardInterrupt) is None:
            raise
        raise KeyboardInterrupt from None


def _discard_output() -> None:
    """Write the rest of the output to /dev/null. Otherwise the same error comes again when the process ends."""
    with contextlib.suppress(OSError, ValueError), open(os.devnull, "w") as nowhere:
        os.dup2(nowhere.fileno(), sys.stdout.fileno())
