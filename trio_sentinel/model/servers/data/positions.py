"""Where each server is on the timeline of its master, and whether it is in sync (docs/data.md)."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Dataset, ServerObservation
from trio_sentinel.model.records.ledger import NO_REPLID, Fork, Point, Timeline, ancestry, note_fork
from trio_sentinel.model.servers.data.writes import DELETION_BYTES, hello_bytes
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address, InfoReading, Millis, Role

MAX_FORKS: Final = 4096
"""At most this many forks of one master are remembered."""
LINK_MARGIN_MS: Final = 2000
"""A link that ended with the master may seem this much older than the master's last reply: INFO has whole seconds."""
MAX_LAG_MS: Final = 5000
"""A replica acknowledges once a second. One that the master has not heard for longer than this is out of sync."""


def timeline_of(s: Situation, master: Master) -> Timeline:
    """The order of the servers of `master`."""
    return Timeline(master.ledger.replids or (NO_REPLID,), s.lineage(master).forks)


# ---------------------------------------------------------------- what INFO reports


def note_data(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note the dataset of a server of ours that has finished loading, and where its replication ID forks."""
    offset = reading.written_offset if reading.role is Role.MASTER else reading.repl_offset
    data = Dataset(
        point=Point(reading.replid or NO_REPLID, offset or 0),
        run_id=reading.run_id,
        as_master=reading.role is Role.MASTER,
        empty=reading.keys == 0,
        is_promoted=_is_promoted(reading),
        keys=reading.keys or 0,
        expiring_keys=reading.expiring_keys,
        loaded_keys=reading.loaded_keys,
        changes=reading.changes,
        removed_keys=reading.removed_keys,
        aof_bytes=None if reading.aof_bytes is None else reading.aof_bytes + reading.aof_pending_bytes,
        aof_base_bytes=reading.aof_base_bytes,
        aof_rewriting=reading.aof_rewriting,
        at_ms=s.now_ms,
    )
    if reading.master_link_up:
        observed.disconnect_point = None
    elif observed.is_configured_master and data.as_master and reading.replid == master.ledger.newest:
        heard = heard_replicas(s, master, reading)
        for replica in (s.server(master, address) for address in master.replicas):
            replica.disconnect_point = None if replica.address in heard else replica.disconnect_point or data.point
    if data.aof_bytes is not None and not observed.is_configured_master:
        data = replace(data, non_write_bytes=_unfiled(s.server(master), observed.data, data))
    forks, replid = s.lineage(master).forks, reading.replid
    if replid is not None and reading.replid2 is not None:
        note_fork(forks, replid, reading.replid2, reading.replid2_until)
    elif replid is not None and replid not in forks:
        if (fork := _unreported_fork(s, master, observed, data, reading.backlog_from)) is not None:
            forks[replid] = fork
    if len(forks) > MAX_FORKS:
        del forks[next(iter(forks))]
    observed.data = data


def _is_promoted(reading: InfoReading) -> bool:
    """A start from a dump creates the backlog at the fork. Only the keys that expire then can push its beginning on."""
    fork, begins = reading.replid2_until - 1, reading.backlog_from
    is_from_dump = begins is not None and fork <= begins <= fork + reading.removed_keys * DELETION_BYTES
    return reading.replid2 is not None and not is_from_dump


def file_growth(before: Dataset | None, aof_bytes: int | None) -> int | None:
    """How much was appended to the append-only file of a dataset; None if it cannot be the same file."""
    if before is None or before.aof_bytes is None or before.aof_rewriting or aof_bytes is None:
        return None
    return aof_bytes - before.aof_bytes if aof_bytes >= before.aof_bytes else None


def is_rewritten(before: Dataset, restarted: Dataset) -> bool:
    """Whether a server has started from another append-only file than it had. An unused one reports a base of 0."""
    return before.aof_rewriting or (bool(restarted.loaded_keys) and restarted.aof_base_bytes > before.aof_base_bytes)


def _unfiled(at_master: ServerObservation, before: Dataset | None, data: Dataset) -> int:
    """The new `Dataset.non_write_bytes`. The sum restarts with the interval in which the master last reported, so
    it covers at least the time that the growth of the master's file is compared over."""
    grown = file_growth(before, data.aof_bytes)
    if before is None or grown is None or (before.run_id, before.point.replid) != (data.run_id, data.point.replid):
        return 0
    last = at_master.data if at_master.restart is None else at_master.restart.had
    earlier = before.non_write_bytes if last is not None and last.at_ms < before.at_ms else 0
    return earlier + max(0, data.point.offset - before.point.offset - grown)


def has_all_writes(had: Dataset | None, restarted: Dataset, replica: Dataset) -> bool:
    """Whether the append-only file of a restarted master has grown by as much as that of its replica."""
    grown = file_growth(had, restarted.aof_bytes)
    if had is None or grown is None or had.point.replid != replica.point.replid:
        return False
    return replica.point.offset - replica.non_write_bytes <= had.point.offset + grown


def _unreported_fork(
    s: Situation, master: Master, observed: ServerObservation, data: Dataset, backlog_from: int | None
) -> Fork | None:
    """The fork of a replication ID for which the server names no parent.

    - A running master changes its ID when it creates or frees its backlog. Its data stay the same.
    - A server that starts from an append-only file has what it had at its last INFO, and what the file has grown by.
      A shorter file is an older one, or was rewritten: then nothing is known. Durable mode takes only this lower bound.
      Its stream begins with its backlog, and not at 0: Redis 8 restores the offset.
    """
    before, (replid, offset) = observed.data, data.point
    if replid in master.ledger.replids or (before is not None and before.point.replid == replid):
        return None
    if before is not None and before.run_id == data.run_id:
        stayed_master = before.as_master and data.as_master and before.point.replid != NO_REPLID
        return Fork(*before.point, before.point.offset) if stayed_master else None
    has_copied = not data.as_master and observed.master_link_down_ms != NEVER_SYNCED_MS
    if data.aof_bytes is None or data.empty or has_copied:
        return None
    base = backlog_from if data.as_master and backlog_from is not None else offset
    if before is None:  # this sentinel was restarted too. A master needs better proof than the ledger's lower bound
        recorded = (
            None if observed.is_configured_master or s.confirmations(master) else _recorded_point(master, observed)
        )
        return None if recorded is None else Fork(*recorded, base)
    if (grown := file_growth(before, data.aof_bytes)) is None or is_rewritten(before, data):
        return None
    if (
        grown and observed.is_configured_master and not s.confirmations(master)
    ):  # hellos are in the stream, and not in the file
        grown += hello_bytes(s, master, (observed.command.lost_at_ms or s.now_ms) - before.at_ms)
    return Fork(before.point.replid, before.point.offset + grown, base)


def _recorded_point(master: Master, observed: ServerObservation) -> Point | None:
    """What a replica has at least, by the ledger."""
    ledger = master.ledger
    in_sync = None if ledger.newest is None else Point(ledger.newest, ledger.head)
    return dict(ledger.out_of_sync).get(observed.address, in_sync)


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
    elif not kept_its_link(s, master, observed):
        return False
    if ledger.newest is None or (at_master.restart is not None and observed.replid == at_master.replid):
        return True
    reached = ancestry(s.lineage(master).forks, observed.data.point).get(ledger.newest)
    if reached is None or not is_recorded_out_of_sync(master, replica):
        return reached is not None
    last = at_master.point
    return reached >= (last.offset if last is not None and last.replid == ledger.newest else ledger.head)


def heard_replicas(s: Situation, master: Master, reading: InfoReading) -> set[Address]:
    """The replicas that acknowledge the master's stream, by its INFO."""
    lags = reading.heard_ago_ms or (0,) * len(reading.replicas)
    heard = {one for one, lag_ms in zip(reading.replicas, lags, strict=True) if lag_ms <= MAX_LAG_MS}
    if heard.issuperset(master.replicas):
        return heard
    places = {place for address in heard for place in s.state.address_keys(address)}  # by another name, perhaps
    return {one for one in master.replicas if not places.isdisjoint(s.state.address_keys(one))}


def is_recorded_out_of_sync(master: Master, replica: Replica) -> bool:
    """Whether the master went on without this replica, as of the master's last INFO."""
    return any(address == replica.address for address, _ in master.ledger.out_of_sync)


def unlinked_ms(observed: ServerObservation, served_at_ms: Millis | None) -> Millis:
    """For how long the master went on serving after a replica had lost its link."""
    if observed.master_link_up or served_at_ms is None or observed.master_link_down_ms == NEVER_SYNCED_MS:
        return 0
    return max(0, served_at_ms - ((observed.info_at_ms or 0) - observed.master_link_down_ms))


def kept_its_link(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica had a link until the last sign of life of the process that wrote the ledger's newest entry."""
    at_master = s.server(master)
    serves = at_master.identified and not (at_master.loading or at_master.foreign_reason) and master.role is Role.MASTER
    same = serves and at_master.restart is None and at_master.wrote_at_ms is not None
    served_at_ms = at_master.last_ok_at_ms if same else at_master.wrote_at_ms
    return observed.master_link_down_ms != NEVER_SYNCED_MS and unlinked_ms(observed, served_at_ms) <= LINK_MARGIN_MS


def follows_another(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica reports that it replicates from another server than its master."""
    if observed.master_host is None:
        return False
    if s.state.settings.resolve_hostnames and s.awaits_ip(observed.master_host):
        return False  # it may be the right one
    return not s.follows(observed, master.address)


def copies_outside_server(s: Situation, master: Master) -> bool:
    """Whether the configured master has only ever replicated from a server that no file names, as in a migration."""
    observed = s.server(master)
    if master.role is not Role.REPLICA or master.ledger.entries or master.config_epoch or observed.was_leading:
        return False
    members = (one.address for one in master.replicas.values() if not one.upstream)
    return not any(s.follows(observed, address) for address in (master.address, *members))
