"""Old names, which still work and warn. This module is loaded when one of them is used.

A name that is replaced moves here, with a test in tests/real/compatibility/test_old_names.py.
"""

from __future__ import annotations

import importlib
import warnings
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from trio_sentinel.adapters.network import Listeners
from trio_sentinel.model.inputs import Request
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.values import Level
from trio_sentinel.wire import requests, resp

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
    warnings.warn(f"{old} is an old name: use {new}", DeprecationWarning, stacklevel=4)


def name(old: str) -> Any:
    """A name of the package. Raises KeyError."""
    home, new = NAMES[old]
    warn(f"trio_sentinel.{old}", f"{home}.{new}" if new == old else f"trio_sentinel.{new}")
    return getattr(importlib.import_module(home), new)


def sim_name(old: str) -> Any:
    """A name of trio_sentinel.sim. Raises KeyError."""
    new = SIM_NAMES[old]
    warn(f"trio_sentinel.sim.{old}", f"trio_sentinel.sim.{new}")
    return getattr(importlib.import_module("trio_sentinel.sim"), new)


def _field(renamed: dict[str, dict[str, str]], one: object, old: str) -> Any:
    """A field or method of `one` under its old name. Raises AttributeError for what it never had."""
    kind = type(one).__name__
    new = renamed.get(kind, {}).get(old)
    if new is None:
        raise AttributeError(f"{kind!r} object has no attribute {old!r}")
    warn(f"{kind}.{old}", new)
    return getattr(one, new)


sim_field: Final = partial(_field, SIM_FIELDS)
event_field: Final = partial(_field, EVENT_FIELDS)


def log(write: Callable[[Level, str], None]) -> Callable[[Level, str], None]:
    """A function that gets each line of the log with its level."""
    warn("open_sentinel(log=...)", "logger, which takes a logging.Logger")
    return write


def listeners(given: Listeners) -> Listeners:
    """Sockets that listen already where the configuration says."""
    warn("open_sentinel(listeners=...)", "port and bind in the configuration")
    return given


def setting(master: str, words: tuple[str, ...], scripts: requests.ScriptRules) -> Callable[[int], Request]:
    """``Sentinel.set("orders", "quorum", "3")``: the words of SENTINEL SET."""
    warn("Sentinel.set(name, option, value)", 'keywords: set("orders", quorum=3)')
    return requests.settings_change(_argv("SENTINEL", "SET", master, *words), scripts)


def global_setting(words: tuple[str, ...], settings: GlobalSettings) -> requests.GlobalsChange:
    """``Sentinel.configure("announce-port", "7000")``: the words of SENTINEL CONFIG SET."""
    warn("Sentinel.configure(parameter, value)", "keywords: configure(announce_port=7000)")
    return requests.globals_change(_argv("SENTINEL", "CONFIG", "SET", *words), settings)


def _argv(*words: str) -> resp.Argv:
    return tuple([resp.encode(word) for word in words])
