"""Writes the position marker on the master, and reads it when servers must be compared (``durable/markers.py``)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import Effect, ReadMarker, WriteMarker
from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.observe.probes import new_connections
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.data import flushing
from trio_sentinel.model.servers.durable import detach_address, fence, markers, membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

REFUSED_MS: Final = 30_000
"""A master that has refused the marker gets the next one after this time."""
AGAIN_MS: Final = 100
LATE_AGAIN_MS: Final = 1000
"""With flushing, the choice waits for a count however long a rewrite delays that."""


def write(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """Call it just after a hello. A pause of writes delays both, and ``links.close_blocked_command`` sees to that."""
    known = observed.durability
    serves = observed.is_configured_master and identity.is_ours(observed) and fence.is_writable(s, master, observed)
    if not serves or observed.replid != master.ledger.newest or not markers.are_needed(s, master):
        return
    if master.failover is not None and master.failover.epoch <= master.config_epoch:
        return  # that epoch is the promoted server's. With it, the old master's file would outrank the new one's
    if not known.marker_error or s.now_ms - known.marker_written_at_ms >= REFUSED_MS:
        servers = (s.server(master, one) for one in membership.members(master))
        follows_rewrite = any(_lacks_marker(s, master, one, known.marker_written_at_ms) for one in servers)
        known.marker_written_at_ms = s.now_ms
        effects.append(WriteMarker(observed.link, master.config_epoch, follows_rewrite=follows_rewrite))


def _lacks_marker(s: Situation, master: Master, observed: ServerObservation, since_ms: Millis) -> bool:
    """Whether a server has appended nothing to its file since a rewrite or a full resynchronisation. ``serve`` can
    count only from a marker after the base file. Each INFO counts once, and only if a marker would reach the server."""
    data = observed.data
    if data is None or data.aof_bytes is None or data.aof_rewriting or data.at_ms < since_ms:
        return False
    is_in_stream = observed.is_configured_master or (observed.master_link_up and s.follows(observed, master.address))
    return is_in_stream and data.aof_bytes <= data.aof_base_bytes


def written(s: Situation, heard: i.MarkerWritten) -> None:
    """The master has accepted a marker, or does not permit it."""
    if (observed := s.observations.servers.get(heard.link)) is not None:
        observed.durability.marker_error = heard.error


def read(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> Millis:
    """Ask for the marker of each dataset that a server reports while an election may compare it, and again while its
    count is awaited. Returns when to look again."""
    known = observed.durability
    if not _may_be_compared(s, master, observed) or known.marker_asked_at is not None:
        return NEVER_MS
    if not (identity.is_ours(observed) and not observed.loading and markers.are_needed(s, master)):
        return NEVER_MS
    is_newly_detached = known.marker_detached_at_ms is None and detach_address.is_detached(observed)
    if known.marker_read_at == observed.point and not is_newly_detached:
        has_file = any(markers.is_from_file(master, s.server(master, one)) for one in membership.members(master))
        is_wanted = has_file or flushing.may_lack_file(observed)
        until_ms = markers.measured_until_ms(s, master, observed) if is_wanted else 0
        is_late = until_ms <= known.marker_heard_at_ms
        if not until_ms or (is_late and not flushing.is_on(observed)):
            return NEVER_MS
        if s.now_ms < (again_at_ms := known.marker_heard_at_ms + (LATE_AGAIN_MS if is_late else AGAIN_MS)):
            return again_at_ms
    if observed.point is not None:
        known.marker_asked_at = observed.point
        effects.append(ReadMarker(observed.link))
    return NEVER_MS


def _may_be_compared(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """A master that accepts no new connections is marked as down only after a forecast has found a successor among its
    replicas. So that forecast needs their markers as the election does."""
    if master.s_down or detach_address.is_detached(observed):
        return True
    return not observed.is_configured_master and new_connections.are_failing(s, master)


def heard(s: Situation, told: i.MarkerHeard) -> tuple[str, ...] | None:
    """A server has reported its marker."""
    observed = s.observations.servers.get(told.link)
    if observed is None:
        return None
    known = observed.durability
    if not detach_address.is_detached(observed):
        known.marker_detached_at_ms = None
    elif known.marker_detached_at_ms is None or known.marker_read_at != known.marker_asked_at:
        known.marker_detached_at_ms = s.now_ms
    own = Title(position=told.marker.at_start, flushing=told.marker.flushing).of_process(observed.started_at_s)
    known.marker = told.marker._replace(at_start=own.position, flushing=own.flushing)
    known.marker_read_at, known.marker_asked_at = known.marker_asked_at, None
    known.marker_heard_at_ms = s.now_ms
    s.due_sooner.append(observed)  # its data may have changed meanwhile
    return observed.masters
