"""Sends an embedded sentinel's log to a standard logger."""

from __future__ import annotations

import logging
import traceback
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final

from attrs import define

from trio_sentinel.model.values import Level
from trio_sentinel.terminal import printable

LEVELS: Final = {
    Level.DEBUG: logging.DEBUG,
    Level.VERBOSE: logging.DEBUG,
    Level.NOTICE: logging.INFO,
    Level.WARNING: logging.WARNING,
}
TROUBLE: Final = frozenset({"+sdown", "+odown", "+tilt", "+failover-end-for-timeout"})
"""Events that are a warning to an application, in addition to those of an aborted failover. redis-sentinel calls nearly
all of them so, also that a master is watched."""


def to_logger(given: logging.Logger | str) -> logging.Logger:
    """Anything with a logger's ``log`` method will do, such as an adapter. Raises TypeError."""
    if isinstance(given, str):
        return logging.getLogger(given)
    if not hasattr(given, "log"):
        raise TypeError(f"logger must be a logging.Logger or its name, not {type(given).__name__}")
    return given


def guarded(write: Callable[..., object]) -> Callable[..., None]:
    """The application's handlers and filters run in the sentinel's task. Their exceptions go to standard error, like
    those of the standard handlers, instead of stopping it."""

    def call(*values: object, **keywords: object) -> None:
        try:
            write(*values, **keywords)
        except Exception:
            with suppress(OSError, ValueError):  # standard error is closed
                traceback.print_exc()

    return call


@define
class LoggerLog:
    """Writes to `logger`, whose own level decides what is written. A level that clients set is only remembered."""

    logger: logging.Logger
    level: str = "notice"
    structured: bool = True

    def __call__(self, level: Level, text: str, /) -> None:
        guarded(self.logger.log)(LEVELS[level], "%s", printable(text))

    def set_level(self, word: str) -> None:
        """CONFIG GET then shows what CONFIG SET has set."""
        self.level = word

    def with_fields(self, level: Level, text: str, fields: Mapping[str, Any]) -> None:
        """The fields of the event are in the attribute ``sentinel`` of the record."""
        number, event = LEVELS[level], fields.get("event")
        if event is not None and event not in TROUBLE and not event.startswith("-failover-abort"):
            number = min(number, logging.INFO)
        guarded(self.logger.log)(number, "%s", printable(text), extra={"sentinel": fields})
