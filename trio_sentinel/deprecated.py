"""Deprecated names, which still work but warn. This module imports nothing from the package, so any layer can use it.

When a name is replaced, the old one moves here, with a test in tests/real/compatibility/test_old_names.py.
"""

from __future__ import annotations

import warnings
from functools import partial
from typing import Any, Final

NAMES: Final = {
    "Level": ("trio_sentinel.model.values", "Level"),
    "WatcherTooSlow": ("trio_sentinel.runtime.publisher", "EventReaderTooSlow"),
    "bulletins_of": ("trio_sentinel.wire.notifications", "notifications_of"),
}
"""Old names of the package: the module that has each one now, and its name there."""

EVENT_FIELDS: Final = {
    "MasterMonitored": {"twin": "same_address_as"},
    "PeerMoved": {"shown_host": "announced_host"},
    "MasterSwitched": {"shown_old_host": "announced_old_host", "shown_new_host": "announced_new_host"},
    "FailoverStarted": {"manner": "mode"},
    "FailoverAborted": {"release": "unpause"},
    "ReplicaSelected": {"losers": "not_chosen"},
}
"""Old names of fields, by the event."""

SIM_NAMES: Final = {
    "Happened": "SentinelEvent",
    "NotInTime": "ConditionTimeout",
    "Outlook": "IncidentResults",
    "Search": "Simulation",
    "Sum": "Totals",
    "full_stage": "full_simulation",
    "lessons": "recommendations",
    "placed": "parse_zones",
    "rehearse": "simulate_incident",
    "spread": "distribute",
}
"""Old names of trio_sentinel.sim."""

SIM_FIELDS: Final = {
    "Loss": {"told": "text"},
    "Report": {
        "excuse": "exemption",
        "exam_ms": "final_failover_ms",
        "rest_ms": "recovery_ms",
        "seen": "coverage",
        "told": "event_log",
    },
    "Sample": {"dead_end": "needs_operator"},
    "Totals": {"never_seen": "not_covered", "seen": "coverage"},
}
"""Old names of what the results of the simulator have, by their class."""


def warn(old: str, new: str) -> None:
    """Warn the caller of our caller."""
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=4)


def name(old: str) -> tuple[str, str]:
    """For a name of the package: its module, and its name there. Raises KeyError."""
    home, new = NAMES[old]
    warn(f"trio_sentinel.{old}", f"{home}.{new}" if new == old else f"trio_sentinel.{new}")
    return home, new


def sim_name(old: str) -> str:
    """The new name in trio_sentinel.sim. Raises KeyError."""
    new = SIM_NAMES[old]
    warn(f"trio_sentinel.sim.{old}", f"trio_sentinel.sim.{new}")
    return new


def _field(renamed: dict[str, dict[str, str]], one: object, old: str) -> Any:
    """A field or method of `one` under its old name. Raises AttributeError for what it never had."""
    kind = type(one).__name__
    new = renamed.get(kind, {}).get(old)
    if new is None:
        raise AttributeError(f"{kind!r} object has no attribute {old!r}")
    warn(f"{kind}.{old}", new)
    return getattr(one, new)


event_field: Final = partial(_field, EVENT_FIELDS)


class OldFields:
    """A result of the simulator, whose renamed fields still work."""

    __slots__ = ()

    def __getattr__(self, name: str) -> Any:
        return _field(SIM_FIELDS, self, name)


def log[T](write: T) -> T:
    """A function that gets each line of the log with its level."""
    warn("open_sentinel(log=...)", "logger, which takes a logging.Logger")
    return write


def listeners[T](given: T) -> T:
    """Sockets that listen already where the configuration says."""
    warn("open_sentinel(listeners=...)", "port and bind in the configuration")
    return given


def setting(master: str, words: tuple[str, ...]) -> tuple[str, ...]:
    """``Sentinel.set("orders", "quorum", "3")`` as the words of SENTINEL SET."""
    warn("Sentinel.set(name, option, value)", 'keywords: set("orders", quorum=3)')
    return "SENTINEL", "SET", master, *words


def global_setting(words: tuple[str, ...]) -> tuple[str, ...]:
    """``Sentinel.configure("announce-port", "7000")`` as the words of SENTINEL CONFIG SET."""
    warn("Sentinel.configure(parameter, value)", "keywords: configure(announce_port=7000)")
    return "SENTINEL", "CONFIG", "SET", *words
