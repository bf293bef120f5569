"""Sends an embedded sentinel's log to a standard logger."""

from __future__ import annotations

import logging
from collections.abc import Mapping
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


@define
class LoggerLog:
    """Writes to `logger`, whose own level decides what is written. A level that clients set is only remembered."""

    logger: logging.Logger
    level: str = "notice"
    structured: bool = True

    def __call__(self, level: Level, text: str, /) -> None:
        self.logger.log(LEVELS[level], "%s", printable(text))

    def set_level(self, word: str) -> None:
        """CONFIG GET then shows what CONFIG SET has set."""
        self.level = word

    def with_fields(self, level: Level, text: str, fields: Mapping[str, Any]) -> None:
        """The fields of the event are in the attribute ``sentinel`` of the record."""
        number, event = LEVELS[level], fields.get("event")
        if event is not None and event not in TROUBLE and not event.startswith("-failover-abort"):
            number = min(number, logging.INFO)
        self.logger.log(number, "%s", printable(text), extra={"sentinel": fields})
