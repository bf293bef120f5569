"""What a server that stays away after a power failure can still have. A wait for it needs a gain (docs/data.md).

No sentinel can see a power failure. The evidence is that servers stopped answering together, or that they were up
until this sentinel was killed, and have been silent since. After an orderly shutdown the hosts may have stopped one
after the other.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers.data.positions import LINK_MARGIN_MS, is_recorded_out_of_sync
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica

CLOSED_MS: Final = 250
"""A connection that ends later than this after an unanswered PING was closed by this sentinel, or by a new boot."""
RECHECK_PERIODS: Final = 2
"""After a start, every silent server is marked as down again within this many times ``down-after-milliseconds``."""


def _has_failed_with_us(observed: ServerObservation) -> bool:
    has_answered = observed.run_id is not None or observed.rejected_at_ms is not None or observed.command.open
    return observed.was_up_at_kill and not has_answered


def lacks_only_last_second(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica was in sync until it failed together with the master, and has restarted from its append-only
    file. The master's own file is then no better, except by chance. A dump may be minutes older than another."""
    observed, at_master = s.server(master, replica.address), s.server(master)
    start = observed.file_start
    if start is None or not start.has_only_file or start.entry.epoch < master.config_epoch:
        return False
    if is_recorded_out_of_sync(master, replica):
        return False
    if observed.stopped_at_ms is None:
        return _has_failed_with_us(at_master)
    return at_master.last_ok_at_ms - observed.stopped_at_ms <= LINK_MARGIN_MS and not _has_exited(at_master)


def _has_exited(observed: ServerObservation) -> bool:
    """Whether its host closed the connection, which one without power cannot. Then its file is complete."""
    lost_at_ms, silent_since_ms = observed.command.lost_at_ms, observed.silent_since_ms
    return lost_at_ms is not None and silent_since_ms is not None and 0 <= lost_at_ms - silent_since_ms <= CLOSED_MS


def is_wiped(master: Master, observed: ServerObservation) -> bool:
    """Whether a server had its data only in memory, and has lost power."""
    return observed.address in master.ledger.memory_only and _has_failed_with_us(observed)


def is_all_lost(s: Situation, master: Master) -> bool:
    """Whether every server is empty or wiped, so that a wait can bring nothing back. Silence alone never shows that: a
    partitioned master still has its memory, however long it stays away."""
    replicas = (s.server(master, address) for address in master.replicas)
    are_empty = all(one.keys == 0 or is_wiped(master, one) for one in replicas)
    return master.s_down and is_wiped(master, s.server(master)) and are_empty
