"""Slow data disks, as ``serve`` reports them in the titles of servers that flush each write (``serve/disk.py``)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

USELESS_MS: Final = 250
"""The master moves only if its disk is well above the limit for a report, so that its successor's is clearly faster."""
TRIAL_MS: Final = 3_600_000
"""The load may be what slows a disk down, and would follow the master. So no disk counts that was slow this lately."""


def fsync_ms(observed: ServerObservation) -> int:
    """How long an fsync takes there; 0 unless it is reported as slow."""
    note = observed.notes.slow_disk
    return note.fsync_ms if note is not None and observed.command.open else 0


def useless_since_ms(s: Situation, master: Master) -> Millis | None:
    """Since when the master's disk is known to be too slow for it."""
    observed = s.server(master)
    times = observed.durability.slow_disk_ms
    return times[0] if times is not None and fsync_ms(observed) >= USELESS_MS else None


def fast_replicas(s: Situation, master: Master) -> list[Address]:
    """The replicas that would serve faster. Empty if they are too few to confirm writes among themselves."""
    servers = (s.server(master, one.address) for one in master.replicas.values() if not one.s_down)
    measured = (one for one in servers if one.master_link_up and one.notes.flushing is not None)
    fast = [
        one.address for one in measured if s.now_ms - (one.durability.slow_disk_ms or (0, -TRIAL_MS))[1] >= TRIAL_MS
    ]
    return fast if len(fast) > s.confirmations(master) else []
