"""Where each server is on the timeline of its master, and whether it is in sync (docs/data.md)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Dataset, ServerObservation
from trio_sentinel.model.records.ledger import NO_END, NO_REPLID, Timeline, ancestry
from trio_sentinel.model.servers.comparison.rules import LAG_BYTES
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, InfoReading, Millis, Role

LINK_MARGIN_MS: Final = 2000
"""A link that ended with the master may seem this much older than the master's last reply: INFO has whole seconds."""
ACKNOWLEDGED_MS: Final = 2000
"""A replica acknowledges once a second, and INFO has whole seconds."""
MAX_LAG_MS: Final = 5000
"""A replica acknowledges once a second. One that the master has not heard for longer than this is out of sync."""


def timeline_of(s: Situation, master: Master) -> Timeline:
    """The order of the servers of `master`."""
    return Timeline(master.ledger.replids or (NO_REPLID,), s.lineage(master).forks)


# ---------------------------------------------------------------- append-only files


def file_growth(before: Dataset | None, aof_bytes: int | None) -> int | None:
    """How much was appended to the append-only file of a dataset; None if it cannot be the same file."""
    if before is None or before.aof_bytes is None or before.aof_rewriting or aof_bytes is None:
        return None
    return aof_bytes - before.aof_bytes if aof_bytes >= before.aof_bytes else None


def is_rewritten(before: Dataset, restarted: Dataset) -> bool:
    """Whether a server has started from another append-only file than it had. An unused one reports a base of 0."""
    return before.aof_rewriting or (bool(restarted.loaded_keys) and restarted.aof_base_bytes > before.aof_base_bytes)


# ---------------------------------------------------------------- in sync or not


def is_in_sync(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a replica has received the master's stream for as long as the master is known to have served. It lacks
    at most what was in flight. A restart ends that until its next link, because its files may be older."""
    observed, at_master, ledger = s.server(master, replica.address), s.server(master), master.ledger
    if observed.data is None:
        return False
    if replica.role is Role.MASTER:
        has_written = observed.replid in ledger.replids
        if observed.restarted_at_ms is not None or not (has_written or observed.data.is_promoted):
            return False
    elif not kept_its_link(s, master, observed) or is_lagging(s, master, observed):
        return False
    if ledger.newest is None or (at_master.restart is not None and observed.replid == at_master.replid):
        return True
    reached = ancestry(s.lineage(master).forks, observed.data.point).get(ledger.newest)
    if reached is None or not is_recorded_out_of_sync(master, replica):
        return reached is not None
    last = at_master.point
    return reached >= (last.offset if last is not None and last.replid == ledger.newest else ledger.head)


def is_lagging(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica is known to lack more than what was in flight, as behind a slow link: a large part of what the
    master had reported before, or anything that the master had for long enough to send it."""
    at_master = s.server(master)
    if observed.data is None or observed.data.as_master:
        return False
    point, asked_at_ms = observed.data.point, observed.info_asked_at_ms
    before_restart = None if at_master.restart is None else at_master.restart.had
    for had in (at_master.data, at_master.earlier_data, before_restart):
        if had is not None and had.as_master and had.point.replid == point.replid and had.at_ms < asked_at_ms:
            has_had_time = min(asked_at_ms, _served_at_ms(master, at_master)) - had.at_ms > MAX_LAG_MS
            if had.point.offset - point.offset > (0 if has_had_time else LAG_BYTES):
                return True
    return False


def is_in_backlog(reading: InfoReading, behind: int) -> bool:
    """Whether a replica that is `behind` the master by so many bytes could reconnect without a full resynchronisation.
    The stream grows until it is back, so half of the backlog is a reserve."""
    return reading.backlog_bytes is None or 2 * behind <= reading.backlog_bytes


def heard_replicas(s: Situation, master: Master, reading: InfoReading, within_ms: Millis = MAX_LAG_MS) -> set[Address]:
    """The replicas that acknowledge the master's stream, by its INFO."""
    lags = reading.heard_ago_ms or (0,) * len(reading.replicas)
    heard = {one for one, lag_ms in zip(reading.replicas, lags, strict=True) if lag_ms <= within_ms}
    if heard.issuperset(master.replicas):
        return heard
    places = {place for address in heard for place in s.state.address_keys(address)}  # by another name, perhaps
    return {one for one in master.replicas if not places.isdisjoint(s.state.address_keys(one))}


def following_replicas(s: Situation, master: Master, reading: InfoReading) -> set[Address]:
    """The replicas that count as connected to the master. It also lists one that waits for its snapshot, or loads it.
    Durable mode leaves those out, because they cannot confirm a write."""
    heard = heard_replicas(s, master, reading)
    return heard.difference(unsynced_replicas(s, master, reading)) if s.confirmations(master) else heard


def unsynced_replicas(s: Situation, master: Master, reading: InfoReading) -> list[Address]:
    """The replicas that wait for their snapshot or load it, by the master's INFO."""
    if not reading.unsynced:
        return []
    return [one for one in master.replicas if any(s.state.same_address(one, its) for its in reading.unsynced)]


def is_recorded_out_of_sync(master: Master, replica: Replica) -> bool:
    """Whether the master went on without this replica, as of the master's last INFO."""
    return any(address == replica.address for address, _ in master.ledger.out_of_sync)


def absent_ms(observed: ServerObservation, since_ms: Millis, until_ms: Millis) -> Millis:
    """How much of this period a replica spent without its link, or without answering."""
    left_at_ms = (observed.info_at_ms or 0) - observed.master_link_down_ms
    if observed.master_link_down_ms == NEVER_SYNCED_MS:
        left_at_ms = observed.stopped_at_ms or 0
    elif _is_master(observed):
        left_at_ms = observed.linked_at_ms
    return max(0, until_ms - max(since_ms, observed.last_ok_at_ms if observed.master_link_up else left_at_ms))


def missed_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """For how long the process that wrote the ledger's newest entry has served without a replica."""
    at_master = s.server(master)
    tells_time = not (
        observed.master_link_up or observed.master_link_down_ms == NEVER_SYNCED_MS or _is_master(observed)
    )
    if (wrote_at_ms := at_master.wrote_at_ms) is None:
        until_ms = _unseen_until_ms(at_master) if tells_time else None
        return max(observed.missed_ms, 0 if until_ms is None else absent_ms(observed, -NO_END, until_ms))
    served_at_ms = _served_at_ms(master, at_master)
    if tells_time:
        return absent_ms(observed, -NO_END, served_at_ms)
    return observed.missed_ms + absent_ms(observed, wrote_at_ms, served_at_ms)


def _served_at_ms(master: Master, at_master: ServerObservation) -> Millis:
    """When the process that wrote the ledger's newest entry was last seen to serve."""
    is_same = at_master.identified or at_master.last_ok_at_ms == at_master.answered_before_ms
    serves = master.role is Role.MASTER and not (at_master.loading or at_master.foreign_reason or at_master.restart)
    return max(at_master.wrote_at_ms or 0, at_master.last_ok_at_ms if is_same and serves else 0)


def _unseen_until_ms(at_master: ServerObservation) -> Millis | None:
    """A master that this sentinel has never reached may have served until it was first found silent."""
    return at_master.silent_since_ms if at_master.run_id is None else None


def _is_master(observed: ServerObservation) -> bool:
    return observed.data is not None and observed.data.as_master


def kept_its_link(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica had a working link for as long as the master has served. The sentinels' hellos are replicated,
    so a link that works is never silent for long."""
    if observed.master_link_down_ms == NEVER_SYNCED_MS:
        return False
    if not observed.master_link_up:
        return missed_ms(s, master, observed) <= LINK_MARGIN_MS
    if observed.master_silent_ms <= MAX_LAG_MS:
        return True
    at_master, heard_at_ms = s.server(master), observed.linked_at_ms - observed.master_silent_ms
    served_at_ms = _unseen_until_ms(at_master) if at_master.wrote_at_ms is None else _served_at_ms(master, at_master)
    return served_at_ms is None or served_at_ms - heard_at_ms <= MAX_LAG_MS


def follows_another(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica reports that it replicates from another server than its master."""
    if observed.master_host is None:
        return False
    if s.state.settings.resolve_hostnames and s.awaits_ip(observed.master_host):
        return False  # it may be the right one
    return not s.follows(observed, master.address)
