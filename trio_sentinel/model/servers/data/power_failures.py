"""Whether a cache seems to have lost its data (docs/data.md).

No sentinel can see a power failure, or whether a process was told to save before it exited. So this only decides
whether an empty replica needs an operator. It never makes a failover sooner than stock's (``waits.py``).
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import SAVE_RULES

RECHECK_PERIODS: Final = 2
"""After a start, every silent server is marked as down again within this many times ``down-after-milliseconds``."""


def has_failed_with_us(observed: ServerObservation) -> bool:
    """Whether a server was up until this sentinel was killed, and has been silent since."""
    has_answered = observed.run_id is not None or observed.rejected_at_ms is not None or observed.command.open
    return observed.was_up_at_kill and not has_answered


def is_wiped(master: Master, observed: ServerObservation) -> bool:
    """Whether a server had its data only in memory, and seems to have lost power, or has exited with no `save` rule."""
    has_ended = observed.has_exited and not (observed.command.open or observed.ping_error)
    is_unsaved = has_ended and observed.durability.settings.get(SAVE_RULES) == ""
    return observed.address in master.ledger.memory_only and (is_unsaved or has_failed_with_us(observed))


def is_all_lost(s: Situation, master: Master) -> bool:
    """Whether every server is empty or wiped. Silence alone never shows that: a partitioned master still has its
    memory, however long it stays away."""
    replicas = (s.server(master, address) for address in master.replicas)
    are_empty = all(one.keys == 0 or is_wiped(master, one) for one in replicas)
    return master.s_down and is_wiped(master, s.server(master)) and are_empty
