"""Records when a master last refused a client. Its levels alone do not show that: memory and connections hover around
their limits, and INFO lacks ``min-replicas-to-write``."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import RecentRefusals, ServerObservation
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.values import InfoReading

RECENT_MS: Final = 10_000
"""A refusal counts for this long, unless its cause is seen to end."""


def note(s: Situation, observed: ServerObservation, reading: InfoReading, text: bytes) -> None:
    """Compare the counters with the last ones. `observed` still has the previous INFO. The texts are parsed only while
    the server refuses something."""
    before, now, recent = observed.refusal_counts, reading.refusal_counts, observed.recent_refusals
    observed.refusal_counts = now
    if before == now and recent is None:
        return  # nearly always
    observed.recent_refusals = None
    if before is None or now is None:
        return
    recent = recent or RecentRefusals()

    def times(last: tuple[int, ...], old: int, new: int, *, has_ended: bool) -> tuple[int, ...]:
        if has_ended:
            return ()  # even new refusals are from before that
        kept = tuple(at_ms for at_ms in last if s.now_ms - at_ms <= RECENT_MS)
        return (*kept[-1:], s.now_ms) if new > old else kept

    was, profile = profile_of(observed), read_profile(text)
    has_memory = was.is_near_maxmemory and not profile.is_near_maxmemory
    has_slots = was.is_near_maxclients and not profile.is_near_maxclients
    has_replicas = profile.good_replicas is None or profile.good_replicas > (was.good_replicas or 0)
    found = RecentRefusals(
        maxmemory=times(recent.maxmemory, before.maxmemory, now.maxmemory, has_ended=has_memory),
        maxclients=times(recent.maxclients, before.maxclients, now.maxclients, has_ended=has_slots),
        min_replicas=times(recent.min_replicas, before.min_replicas, now.min_replicas, has_ended=has_replicas),
    )
    observed.recent_refusals = found if any(found) else None
