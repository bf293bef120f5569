"""What a server that stays away after a power failure can still have. A wait for it needs a gain (docs/data.md).

No sentinel can see a power failure. The evidence is that servers stopped answering together, or that this sentinel was
killed too, and has not heard them since. After an orderly shutdown the hosts may have stopped one after the other.
"""

from __future__ import annotations

from trio_sentinel.model.observations import Observations, ServerObservation
from trio_sentinel.model.servers.data.positions import LINK_MARGIN_MS, is_recorded_out_of_sync
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica


def _has_failed_with_us(observations: Observations, observed: ServerObservation) -> bool:
    has_answered = observed.run_id is not None or observed.rejected_at_ms is not None or observed.command.open
    return observations.was_killed and not has_answered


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
        return _has_failed_with_us(s.observations, at_master)
    return at_master.last_ok_at_ms - observed.stopped_at_ms <= LINK_MARGIN_MS


def is_wiped(observations: Observations, master: Master, observed: ServerObservation) -> bool:
    """Whether a server had its data only in memory, and has lost power."""
    return observed.address in master.ledger.memory_only and _has_failed_with_us(observations, observed)


def is_everything_wiped(s: Situation, master: Master, empty: Replica) -> bool:
    """Whether a power failure has left no server with any data, so that an `empty` one is as good as any. One that has
    never had the data is no evidence of that."""
    has_lost_data = empty.address in master.ledger.memory_only or not is_recorded_out_of_sync(master, empty)
    if not (has_lost_data and is_wiped(s.observations, master, s.server(master))):
        return False
    replicas = (s.server(master, address) for address in master.replicas)
    return all(one.keys == 0 or is_wiped(s.observations, master, one) for one in replicas)
