"""Records full resynchronisations, and rejected commands that a replica's restart would hide (docs/preflight.md)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import InfoReading

MAX_SYNC_SAMPLES: Final = 32


def note_restart(s: Situation, master: Master, observed: ServerObservation) -> None:
    """A replica that has rejected commands restarts with the gaps in its snapshot, and with a counter of 0. Remember
    the count until its master has served a full resynchronisation."""
    stopped_at_ms = observed.command.lost_at_ms or s.now_ms
    resynced = any(at_ms >= stopped_at_ms for at_ms, _ in s.server(master).full_syncs[1:])
    rejected = profile_of(observed).rejected + observed.rejected_before
    observed.rejected_before = 0 if resynced or observed.is_configured_master else rejected


def note_full_syncs(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note when the master's ``sync_full`` changes."""
    samples, count = observed.full_syncs, reading.full_syncs
    if count is None or (samples and samples[-1][1] == count):
        return
    if not samples or count < samples[-1][1]:
        observed.full_syncs = ((s.now_ms, count),)
        return
    observed.full_syncs = (*samples[-MAX_SYNC_SAMPLES:], (s.now_ms, count))
    for replica in (s.server(master, one) for one in master.replicas):
        replica.rejected_before = 0
