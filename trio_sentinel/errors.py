"""The package's exceptions. This module imports nothing.

The class shows who must act: the operator, the caller, or the other end of a connection.
"""

from __future__ import annotations


class SentinelError(Exception):
    """The base class of this package's exceptions."""


class ConfigError(SentinelError):
    """The configuration is invalid.

    ``line`` is the 1-based number of the offending line, if any, ``source`` is its text, and ``hint`` may suggest a
    fix.
    """

    def __init__(self, problem: str, *, line: int | None = None, source: str | None = None, hint: str = "") -> None:
        self.problem = problem
        self.line = line
        self.source = source
        self.hint = hint
        super().__init__(problem if line is None else f"line {line}: {problem}")


class StartupError(SentinelError):
    """The sentinel cannot start, for example because its port is in use."""

    def __init__(self, *lines: str) -> None:
        self.lines = lines
        super().__init__("\n".join(lines))


class ProtocolError(SentinelError):
    """The other end violated RESP. Its connection is closed after this message is sent."""

    def __init__(self, text: str, *, silent: bool = False) -> None:
        self.text = text
        self.silent = silent
        super().__init__(text)


class CommandRefused(SentinelError):
    """A command was refused. ``code`` and ``text`` are the parts of the RESP error."""

    def __init__(self, code: str, text: str) -> None:
        self.code = code
        self.text = text
        super().__init__(f"{code} {text}")


class FailoverFailed(SentinelError):
    """A requested failover started but was aborted."""


class SimulatedCrash(BaseException):
    """``SENTINEL SIMULATE-FAILURE`` asked for a crash here: the process ends with status 99."""


class InvariantViolation(AssertionError):
    """A safety property does not hold: a bug in this package. It is never caught."""
