"""The fence: a master refuses writes unless W replicas have acknowledged its stream within the last seconds.

The server enforces that itself (``min-replicas-to-write``), so it also works when every sentinel on its host is dead.
A leader promotes nobody until the old master must have noticed that its replicas are gone.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Contact, ServerObservation, Stall
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, InfoReading, Millis, Role

MAX_LAG_S: Final = 2
"""Replicas acknowledge once a second. With 1, a late acknowledgement could refuse writes in a healthy deployment."""
OVERDUE_MS: Final = 2000
"""A replica with this lag in INFO has missed an acknowledgement."""
FENCE_MS: Final = (MAX_LAG_S + 2) * 1000
"""A master refuses writes at most this long after its last acknowledgement: it counts whole seconds, once a second."""
SILENCE_MS: Final = 2000
"""A master hears a replica for at most this long after the replica last heard it. It sends a PING every second, and TCP
stops sending when its segments are no longer acknowledged."""
ROUNDING_MS: Final = 1000
"""An age in INFO is the difference of two whole seconds, so it may be this much too high."""
DISPUTED_MS: Final = 30_000
"""If the fence must be set twice within this time, somebody else wants another one."""
REQUIRED: Final = "min-replicas-to-write"
TIMING: Final = {"min-replicas-max-lag": str(MAX_LAG_S), "repl-ping-replica-period": "1"}
UNSAVED: Final = "every-rewrite-failed"
"""Read with the settings, from the server's command statistics: ``yes`` if CONFIG REWRITE was tried and has never
worked. So a sentinel that has not sent the command, or has restarted since, knows of the failure too."""
REWRITE_ERROR: Final = "ERR Rewriting config file"


def settings(replicas: int) -> dict[str, str]:
    """What the sentinels keep on every server."""
    return {REQUIRED: str(replicas), **TIMING}


def is_fence(found: Mapping[str, str]) -> bool:
    """Whether these settings of a server are those of a fence, for any number of replicas."""
    return found.get(REQUIRED, "0") != "0" and TIMING.items() <= found.items()


def is_set(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server had these settings when it was last asked."""
    return settings(s.confirmations(master)).items() <= observed.durability.settings.items()


def is_unsaved(observed: ServerObservation) -> bool:
    """Whether a server has failed to write its configuration file."""
    known = observed.durability
    if known.settings_error:
        return known.settings_error.startswith(REWRITE_ERROR)
    return known.has_config_file and known.settings.get(UNSAVED) == "yes"


def is_writable(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server was a master with enough replicas at its last INFO."""
    return observed.durability.as_master and observed.durability.good_replicas >= s.confirmations(master)


def note_info(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note how many replicas a master has, and until when a replica can have been heard by its master. `observed` still
    has the previous INFO."""
    known = observed.durability
    known.as_master, known.has_config_file = reading.role is Role.MASTER, reading.has_config_file
    heard_ago = reading.heard_ago_ms or (0,) * len(reading.replicas)
    counted = sum(ago_ms <= 1000 * MAX_LAG_S for ago_ms in heard_ago)
    known.good_replicas = counted if reading.good_replicas is None else reading.good_replicas
    synchronising = counted > known.good_replicas  # they are listed without a lag, and do not count
    is_counted = reading.good_replicas is not None and not synchronising
    known.stall = _stall(reading, s.confirmations(master)) if is_counted else None
    known.contact = None if known.as_master else _contact(s, observed, reading)


def _stall(reading: InfoReading, replicas: int) -> Stall | None:
    """Hellos extend the stream until the replicas are back, so half of the backlog is a reserve."""
    best = sorted(reading.heard_ago_ms)[:replicas]
    if not best or best[-1] < OVERDUE_MS:
        return None
    behind = (reading.written_offset or 0) - (reading.acknowledged_offset or 0)
    return Stall(best[-1], is_in_backlog=reading.backlog_bytes is None or 2 * behind <= reading.backlog_bytes)


def _contact(s: Situation, observed: ServerObservation, reading: InfoReading) -> Contact | None:
    before, source = observed.durability.contact, Address(reading.master_host or "", reading.master_port or 0)
    if reading.master_link_up:
        heard_at_ms = s.now_ms - max(0, reading.master_silent_ms - ROUNDING_MS)
        return Contact(source, heard_at_ms + SILENCE_MS, linked=True)
    if reading.master_link_down_ms == NEVER_SYNCED_MS:  # an earlier process may have had a link
        down_ms = reading.uptime_ms or 0
    else:
        down_ms = reading.master_link_down_ms
    until_ms = s.now_ms - max(0, down_ms - ROUNDING_MS)
    if before is None:
        return Contact(source, until_ms, linked=False)
    if (reading.run_id, reading.repl_offset) == (observed.run_id, observed.repl_offset):  # it has heard nothing since
        until_ms = min(until_ms, before.until_ms)
    if source.port == 0:  # it was detached just now, or earlier
        return Contact(before.source, until_ms, before.linked)
    return Contact(source, until_ms, linked=False)


def closed_at_ms(s: Situation, master: Master, detached: Collection[Address]) -> Millis:
    """From when on no server outside `detached` can accept writes. They are too few to be a master and W replicas."""
    contacts = (s.server(master, address).durability.contact for address in detached)
    open_ones = (one for one in contacts if one is not None and not _has_stopped(s, master, one, detached))
    return max((one.until_ms + FENCE_MS for one in open_ones), default=0)


def have_masters_stopped(s: Situation, master: Master, detached: Collection[Address]) -> bool:
    """Whether the masters of these servers are known to accept no writes, however many replicas return to them."""
    contacts = (s.server(master, address).durability.contact for address in detached)
    return all(one is None or _has_stopped(s, master, one, detached) for one in contacts)


def _has_stopped(s: Situation, master: Master, contact: Contact, detached: Collection[Address]) -> bool:
    """Whether the master of a contact is known to accept no writes: it is detached itself, or its process is gone. A
    firewall refuses connections too, but leaves the replica's link open."""
    members = (master.address, *master.replicas)
    source = next((one for one in members if s.state.same_address(one, contact.source)), None)
    if source is None:
        source = master.address  # the replica was first seen when it was detached already
    observed = s.server(master, source)
    gone = observed.durability.refuses_connections or (observed.loading and observed.durability.has_restarted)
    return source in detached or (gone and not contact.linked)
