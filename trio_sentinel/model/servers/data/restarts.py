"""A restarted master must prove that it has the data (docs/data.md).

A process can be back before anybody marks it as down, with an older file or none. Its replicas still have the writes,
and will copy the older data within seconds. So its new replication ID does not enter the ledger until the replicas were
compared with it. If one of them is ahead, the master counts as down and is replaced.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.servers.data import evidence, positions
from trio_sentinel.model.servers.data.ranking import WAIT_MS, disqualified
from trio_sentinel.model.servers.identity import may_be_ours
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role

SILENT_MS: Final = 2000
"""A master that has not answered for longer may have died again."""


def restart_is_unverified(s: Situation, master: Master) -> bool:
    """Whether a restarted master may still be replaced for what it lacks. Its new writes count too, so that ends after
    WAIT_MS unless it is empty or idle. During a pause, the operator has chosen its data."""
    observed = s.server(master)
    restart, data = observed.restart, observed.data
    if restart is None or data is None or pause_of(s, master) is not None:
        return False
    is_idle = restart.changes is not None and restart.changes == data.changes and not s.confirmations(master)
    return observed.keys == 0 or is_idle or s.now_ms - restart.serves_since_ms <= WAIT_MS


def is_unproven(s: Situation, master: Master) -> bool:
    """Whether a replica is ahead of the restarted master, or has not been compared with it yet."""
    if not restart_is_unverified(s, master):
        return False
    return any(not is_compared(s, master, one) or evidence.is_ahead(s, master, one) for one in master.replicas.values())


def awaits_replicas(s: Situation, master: Master) -> bool:
    """Whether replicas are about to report what the restarted master lacks. That is logged even without a trial."""
    restart = s.server(master).restart
    recent = restart is not None and s.now_ms - restart.seen_at_ms <= SILENT_MS
    return recent and not all(is_compared(s, master, one) for one in master.replicas.values())


def is_compared(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica has reported its data since the restart of the master."""
    restart, observed = s.server(master).restart, s.server(master, replica.address)
    heard_at_ms = observed.info_at_ms if observed.foreign_reason or observed.data is None else observed.data.at_ms
    return restart is None or (not observed.loading and (heard_at_ms or 0) >= restart.seen_at_ms)


def serves_unverified(s: Situation, master: Master) -> bool:
    """Whether a restarted master serves clients while it may still be replaced for missing data."""
    observed = s.server(master)
    if not restart_is_unverified(s, master) or master.role is not Role.MASTER or observed.loading:
        return False
    is_data_current = observed.data is not None and observed.data.at_ms == observed.info_at_ms
    return may_be_ours(observed) and is_data_current and s.now_ms - observed.last_ok_at_ms <= SILENT_MS


def successors(s: Situation, master: Master) -> list[Address]:
    """The replicas that are ahead of the restarted master, and could be promoted."""
    if not serves_unverified(s, master):
        return []
    compared = (one for one in _promotable(s, master) if is_compared(s, master, one))
    return [one.address for one in compared if evidence.is_ahead(s, master, one)]


def loading_since_ms(s: Situation, master: Master) -> Millis | None:
    """Since when a master that is loading has not served, if an in-sync replica could do so in its place."""
    observed = s.server(master)
    if not observed.loading or not any(positions.is_in_sync(s, master, one) for one in _promotable(s, master)):
        return None
    lost_at_ms = observed.command.lost_at_ms or 0
    restarted = observed.wrote_at_ms is not None and observed.wrote_at_ms <= lost_at_ms
    return min(lost_at_ms, observed.loading_changed_at_ms) if restarted else observed.loading_changed_at_ms


def _promotable(s: Situation, master: Master) -> Iterator[Replica]:
    return (one for one in master.replicas.values() if disqualified(s, master, one, down=True) is None)
