"""What a server that stays away after a power failure can still have. A wait for it needs a gain (docs/data.md).

No sentinel can see a power failure. The evidence is that servers stopped answering together, or that this sentinel was
killed too, and has not heard them since. After an orderly shutdown the hosts may have stopped one after the other.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import Observations, ServerObservation
from trio_sentinel.model.servers.data.positions import LINK_MARGIN_MS, is_recorded_out_of_sync
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica

CLOSED_MS: Final = 250
"""A connection that ends later than this after an unanswered PING was closed by this sentinel, or by a new boot."""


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
    return at_master.last_ok_at_ms - observed.stopped_at_ms <= LINK_MARGIN_MS and not _has_exited(at_master)


def _has_exited(observed: ServerObservation) -> bool:
    """Whether its host closed the connection, which one without power cannot. Then its file is complete."""
    lost_at_ms, silent_since_ms = observed.command.lost_at_ms, observed.silent_since_ms
    return lost_at_ms is not None and silent_since_ms is not None and 0 <= lost_at_ms - silent_since_ms <= CLOSED_MS


def is_wiped(observations: Observations, master: Master, observed: ServerObservation) -> bool:
    """Whether a server had its data only in memory, and has lost power."""
    return observed.address in master.ledger.memory_only and _has_failed_with_us(observations, observed)


def has_nothing_on_disk(s: Situation, master: Master, empty: Replica) -> bool:
    """Whether the data that an `empty` replica has lost can only be in the memory of servers that cannot be reached. A
    wait for them must end: a dead host would bring nothing back. A process that accepts connections is alive."""

    def is_away_without_file(observed: ServerObservation) -> bool:
        is_away = not observed.command.open and not observed.ping_error
        return is_away and observed.address in master.ledger.memory_only

    has_lost_data = empty.address in master.ledger.memory_only or not is_recorded_out_of_sync(master, empty)
    if not (master.s_down and has_lost_data and is_away_without_file(s.server(master))):
        return False
    replicas = (s.server(master, address) for address in master.replicas)
    return all(one.keys == 0 or is_away_without_file(one) for one in replicas)


def may_be_partitioned(s: Situation, master: Master, best: Replica) -> bool:
    """Whether the `best` replica is empty, and nothing shows that the master has lost its memory."""
    at_master = s.server(master)
    is_last_resort = s.server(master, best.address).keys == 0 != at_master.keys and has_nothing_on_disk(s, master, best)
    return is_last_resort and not is_wiped(s.observations, master, at_master)
