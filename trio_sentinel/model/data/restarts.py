"""A restarted master must prove that it has the data (docs/data.md).

A process can be back before anybody marks it as down, with an older file or none. Its replicas still have the writes,
and will copy the older data within seconds. So its new replication ID does not enter the ledger until the replicas were
compared with it. If one of them is ahead, the master counts as down and is replaced.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.data import positions
from trio_sentinel.model.data.ranking import WAIT_MS, disqualified
from trio_sentinel.model.observations import Dataset, Restart, ServerObservation
from trio_sentinel.model.operator.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, Millis, Role

SILENT_MS: Final = 2000
"""A master that has not answered for longer may have died again."""


def note_master(s: Situation, master: Master, observed: ServerObservation, before: Dataset | None) -> None:
    """The master has reported its dataset; `before` is the last one from its address. If it has restarted, its trial
    begins, and the replicas are asked immediately."""
    data, pending = observed.data, observed.restart
    if data is None or (before is not None and before.process == data.process):
        return  # nearly always
    observed.restart = None
    if observed.replid in (None, master.ledger.newest) or not master.replicas:
        return
    started_at_ms = observed.started_at_ms or observed.reborn_at_ms or 0
    serves_since_ms = max(started_at_ms, observed.loading_changed_at_ms)
    empty = data.empty and data.point.replid not in s.lineage(master).forks
    if empty or (s.now_ms - serves_since_ms <= WAIT_MS and not _was_elected(s, master, started_at_ms)):
        had = before if pending is None else pending.had
        observed.restart = Restart(s.now_ms, serves_since_ms, had)
        s.due_sooner += s.observations.masters[master.name].servers.values()


def _was_elected(s: Situation, master: Master, started_at_ms: Millis) -> bool:
    """Whether this process was chosen after the last entry of the ledger. Then the election has decided what counts."""
    timer, entries = s.observations.masters[master.name], master.ledger.entries
    unrecorded = not entries or entries[-1].epoch < master.config_epoch
    return unrecorded and started_at_ms <= max(timer.followed_at_ms, timer.since_ms)


def is_on_trial(s: Situation, master: Master) -> bool:
    """Whether a restarted master may still be replaced for what it lacks. That ends after WAIT_MS, because its new
    writes count too; an empty one has nothing to lose. During a pause, the operator has chosen its data."""
    observed = s.server(master)
    if observed.restart is None or pause_of(s, master) is not None:
        return False
    return observed.keys == 0 or s.now_ms - observed.restart.serves_since_ms <= WAIT_MS


def is_unproven(s: Situation, master: Master) -> bool:
    """Whether a replica is ahead of the restarted master, or has not been compared with it yet."""
    if not is_on_trial(s, master):
        return False
    return any(not is_compared(s, master, one) or is_ahead(s, master, one) for one in master.replicas.values())


def awaits_replicas(s: Situation, master: Master) -> bool:
    """Whether replicas are about to report what the restarted master lacks. That is logged even without a trial."""
    restart = s.server(master).restart
    recent = restart is not None and s.now_ms - restart.seen_at_ms <= SILENT_MS
    return recent and not all(is_compared(s, master, one) for one in master.replicas.values())


def is_compared(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica has reported its data since the restart of the master."""
    restart, observed = s.server(master).restart, s.server(master, replica.address)
    heard_at_ms = observed.info_at_ms if observed.foreign or observed.data is None else observed.data.at_ms
    return restart is None or (not observed.loading and (heard_at_ms or 0) >= restart.seen_at_ms)


def is_ahead(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether the restarted master has lost more of what this replica has than it has written since."""
    at_master, observed = s.server(master), s.server(master, replica.address)
    mine, its, restart = at_master.data, observed.data, at_master.restart
    if mine is None or its is None or restart is None or observed.foreign:
        return False
    timeline = positions.timeline_of(s, master)
    lost = timeline.missing(mine.point, its.point)
    if lost is None and (mine.empty or its.empty):
        return not its.empty
    if timeline.position(its.point) <= timeline.position(mine.point):
        return False
    if not mine.empty and positions.has_all_writes(restart.had, mine, its):
        return False
    if lost is None:
        # The master cannot be placed. A replica that was in sync is better, and so is any if the master had no file.
        # But an append-only file whose length this sentinel has never seen is as good as a replica's files.
        if mine.aof_bytes is not None and restart.had is None:
            return positions.is_in_sync(s, master, replica)
        was_in_sync = not positions.is_recorded_out_of_sync(master, replica) or positions.is_in_sync(s, master, replica)
        return was_in_sync or mine.loaded_nothing
    hellos = positions.hello_bytes(s, master, s.now_ms - restart.serves_since_ms)
    return lost > timeline.beyond(mine.point) - hellos


def is_back(s: Situation, master: Master) -> bool:
    """Whether the master is on trial, and serves clients."""
    observed = s.server(master)
    if not is_on_trial(s, master) or master.role is not Role.MASTER or observed.loading or observed.foreign:
        return False
    current = observed.told_by == observed.process and observed.command.open
    return current and s.now_ms - observed.last_ok_at_ms <= SILENT_MS


def successor(s: Situation, master: Master) -> Address | None:
    """A replica that is ahead of the restarted master, and could be promoted."""
    if not is_back(s, master):
        return None
    ahead = (one for one in _promotable(s, master) if is_compared(s, master, one) and is_ahead(s, master, one))
    return next((one.address for one in ahead), None)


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
