"""Servers that flush each write to their disk before they acknowledge it (docs/durable-internals.md, "Flushed files").

A server's present settings say nothing of how its file was written, so the evidence comes from ``serve``
(``serve/flushing.py``), as a note in the process title.
"""

from __future__ import annotations

from collections.abc import Collection

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


def is_on(observed: ServerObservation) -> bool:
    """Whether a server flushed when its title was last read."""
    note = observed.notes.flushing
    return note is not None and note.is_on


def is_in_use(s: Situation, master: Master) -> bool:
    """Whether any server flushes. After a power failure, nothing is known of those that are missing."""
    return any(is_on(s.server(master, one)) for one in (master.address, *master.replicas))


def has_flushed_file(observed: ServerObservation) -> bool:
    """Whether the file that a server started from had all that it ever acknowledged, once its marker is read."""
    note = observed.durability.marker.flushing
    return note is not None and note.is_file_complete


def may_lack_file(observed: ServerObservation) -> bool:
    """Whether a server may not have stored its last full resynchronisation yet. INFO shows that like any other rewrite,
    but ``serve`` counts a detached server's file only if it has the present data."""
    data, applied = observed.data, observed.durability.marker.applied
    if data is None or not data.aof_rewriting or not is_on(observed):
        return False
    return applied is None or not applied.is_about(data.run_id, data.point.offset)


def without_a_disk(s: Situation, master: Master, successor: Address) -> Collection[Address]:
    """The servers with which `successor` could confirm a write that is in no file; empty if they are too few. No others
    can join them, because a master forks for a snapshot only after its own rewrite."""
    if not (s.confirmations(master) and may_lack_file(s.server(master, successor))):
        return ()
    servers = [one for one in (master.address, *master.replicas) if may_lack_file(s.server(master, one))]
    return servers if len(servers) > s.confirmations(master) else ()
