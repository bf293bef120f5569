"""What a server that stays away after a power failure can still have. A wait for it needs a gain (docs/data.md).

No sentinel can see a power failure. The evidence is that servers stopped answering together, or that they were up
until this sentinel was killed, and have been silent since. After an orderly shutdown the hosts may have stopped one
after the other.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.servers.data.positions import LINK_MARGIN_MS, is_recorded_out_of_sync
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import SAVE_RULES

RECHECK_PERIODS: Final = 2
"""After a start, every silent server is marked as down again within this many times ``down-after-milliseconds``."""


def _has_failed_with_us(observed: ServerObservation) -> bool:
    has_answered = observed.run_id is not None or observed.rejected_at_ms is not None or observed.command.open
    return observed.was_up_at_kill and not has_answered


def has_stopped_with_master(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica was in sync until it stopped with the master, whose file is then better only by chance."""
    observed, at_master, entries = s.server(master, replica.address), s.server(master), master.ledger.entries
    if is_recorded_out_of_sync(master, replica) or not entries or entries[-1].epoch < master.config_epoch:
        return False
    if observed.stopped_at_ms is None:
        return observed.master_link_down_ms == NEVER_SYNCED_MS and _has_failed_with_us(at_master)
    is_overdue = s.now_ms - at_master.last_ok_at_ms > master.settings.down_after_ms  # crash detection is sooner
    if at_master.has_exited and (not is_overdue or is_late(s, master, observed)):
        return False  # the master's file is complete, and Redis Sentinel would not have replaced it yet
    held = observed.holdings.get(observed.replid or "")
    has_whole_dump = held is not None and held.restarted and held.offset <= observed.repl_offset
    is_together = at_master.last_ok_at_ms - observed.stopped_at_ms <= LINK_MARGIN_MS
    return is_together and (has_whole_dump or observed.file_start is not None)


def is_late(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica was not ready for the attempt of Redis Sentinel, which would then pause for minutes."""
    attempt_at_ms = (s.server(master).silent_since_ms or s.now_ms) + master.settings.down_after_ms
    return max(observed.started_at_ms or 0, observed.loading_changed_at_ms) > attempt_at_ms


def is_wiped(master: Master, observed: ServerObservation) -> bool:
    """Whether a server had its data only in memory, and has lost power, or has exited and saves nothing then."""
    has_ended = observed.has_exited and not (observed.command.open or observed.ping_error)
    is_unsaved = has_ended and observed.durability.settings.get(SAVE_RULES) == ""
    return observed.address in master.ledger.memory_only and (is_unsaved or _has_failed_with_us(observed))


def is_all_lost(s: Situation, master: Master) -> bool:
    """Whether every server is empty or wiped, so that a wait can bring nothing back. Silence alone never shows that: a
    partitioned master still has its memory, however long it stays away."""
    replicas = (s.server(master, address) for address in master.replicas)
    are_empty = all(one.keys == 0 or is_wiped(master, one) for one in replicas)
    return master.s_down and is_wiped(master, s.server(master)) and are_empty
