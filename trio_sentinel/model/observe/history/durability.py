"""Records what durable mode needs: which servers are intact, who can confirm writes, and when a fence has closed."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_SYNCED_MS, Contact, ServerObservation, Stall
from trio_sentinel.model.records.ledger import MAX_ENTRIES, NO_END, NOTHING, Point
from trio_sentinel.model.servers.data import flushing
from trio_sentinel.model.servers.data.positions import is_in_backlog
from trio_sentinel.model.servers.durable import detach_address, lockout, membership
from trio_sentinel.model.servers.durable.fence import FENCE_MS, MAX_LAG_S, OVERDUE_MS, ROUNDING_MS, SILENCE_MS
from trio_sentinel.model.servers.durable.membership import ANNOUNCED_MS, has_reached, is_blank
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, InfoReading, Role

CAUGHT_UP_MS: Final = 60_000
"""A replica of which no process is saved has caught up if it has run for this long, and has had a link."""
MAX_PROMOTIONS: Final = 64
"""At most this many replication IDs are remembered as started by a promotion."""


def note_process(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note a restart, and a promotion. `observed` still has the previous INFO."""
    known = observed.durability
    if known.run_id != reading.run_id:
        had_a_process = known.run_id is not None or observed.came_at_ms is None  # the file may have named it
        restarted = had_a_process and (reading.uptime_ms or 0) < CAUGHT_UP_MS
        restarted = restarted or any(one.address == observed.address for one in master.ledger.processes)
        saved = next((one for one in master.ledger.processes if one.run_id == reading.run_id), None)
        known.intact = saved is not None and saved.has_caught_up
        known.has_restarted = restarted if saved is None else not saved.has_caught_up
        known.run_id, known.catch_up_point, known.seen_at_ms = reading.run_id, None, s.now_ms
        if known.has_restarted and not observed.is_configured_master:
            s.server(master).polling.make_due()
            s.due_sooner.append(s.server(master))
    elif reading.role is Role.MASTER and reading.replid:
        if (observed.is_configured_master and known.intact) or detach_address.is_detached(observed):
            promotions = s.lineage(master).promotions
            promotions[reading.replid] = None
            if len(promotions) > MAX_PROMOTIONS:
                del promotions[next(iter(promotions))]


def note_syncs(master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note the replication IDs that have reached no replica. A promotion disconnects all replicas, so each would have
    raised the count. `observed` still has the previous INFO and run ID."""
    known = observed.durability
    is_unchanged = reading.syncs is not None and (reading.run_id, reading.syncs) == (known.run_id, known.syncs)
    known.syncs = reading.syncs
    if not is_unchanged or reading.replicas or reading.replid in master.ledger.replids:
        known.unreplicated = ()
    elif reading.role is Role.MASTER and reading.replid and not known.as_master and reading.replid2 == observed.replid:
        known.unreplicated = (*known.unreplicated, reading.replid)[-MAX_PROMOTIONS:]


def note_lockout(s: Situation, master: Master, observed: ServerObservation) -> None:
    """Note whether replicas can connect to the master, or to the server that is being promoted."""
    if observed.durability.as_master and observed.listed:
        observed.durability.locked_out_at_ms = None
    target = s.server(master, master.current_address)
    if lockout.is_locking_out(s, master, target):
        target.durability.locked_out_at_ms = s.now_ms


def note_intact(s: Situation, master: Master, observed: ServerObservation) -> None:
    """Note whether a server is intact."""
    known, data = observed.durability, observed.data
    if observed.loading or data is None:
        known.intact = False  # a full resynchronisation drops the old data first
    elif is_blank(s, master, observed):
        known.intact = _is_new(s, master, observed)  # else it has restarted, or copied a master that had
    elif data.as_master and data.point.replid == master.ledger.newest:
        known.intact = True
        _note_catch_up_points(s, master, observed, data.point)
    elif not (known.intact or data.as_master or observed.master_link_down_ms == NEVER_SYNCED_MS):
        # Flushing includes diskless replication, in which no replica joins a snapshot that was begun earlier.
        # One that restarts from a dump needs no snapshot, though, so its link is up before it has caught up.
        is_diskless = flushing.is_on(s.server(master) if s.server(master).durability.settings else observed)
        has_new_snapshot = is_diskless and data.aof_bytes is not None
        has_caught_up = has_new_snapshot or has_reached(s, master, observed, known.catch_up_point)
        known.intact = not known.has_restarted or has_caught_up


def _note_catch_up_points(s: Situation, master: Master, source: ServerObservation, point: Point) -> None:
    """What the master has kept of a replica's earlier confirmations is before any point that it reports later. A full
    resynchronisation alone proves nothing: the replica may have joined a snapshot that was begun earlier."""
    for address in master.replicas:
        replica = s.server(master, address).durability
        if not replica.intact and replica.seen_at_ms <= source.info_asked_at_ms:
            if address in master.ledger.superseded:  # W others have what it had, so any part of this stream will do
                replica.catch_up_point = point._replace(offset=0)
            replica.catch_up_point = replica.catch_up_point or point


def _is_new(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica was added while this sentinel watched, and still awaits its first data: it has confirmed
    nothing."""
    watched = (observed.came_at_ms or 0) > s.observations.masters[master.name].since_ms + ANNOUNCED_MS
    return watched and not observed.durability.has_restarted and observed.master_link_down_ms == NEVER_SYNCED_MS


def note_readers(master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note where the master was when the tools in the ledger had all disconnected."""
    known = observed.durability
    if reading.readers or not master.ledger.readers:
        known.readers_left_at = None
    elif observed.is_configured_master and known.as_master and reading.replid == master.ledger.newest:
        known.readers_left_at = known.readers_left_at or observed.point


def note_fence(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> None:
    """Note how many replicas a master has, and until when a replica can have been heard by its master. `observed` still
    has the previous INFO."""
    known = observed.durability
    known.as_master, known.has_config_file = reading.role is Role.MASTER, reading.has_config_file
    heard_ago = reading.heard_ago_ms or (0,) * len(reading.replicas)
    counted = sum(ago_ms <= 1000 * MAX_LAG_S for ago_ms in heard_ago)
    lags_ms = sorted(ms for one, ms in zip(reading.replicas, heard_ago, strict=True) if one not in reading.unsynced)
    online = sum(ago_ms <= 1000 * MAX_LAG_S for ago_ms in lags_ms)
    known.good_replicas = online if reading.good_replicas is None else reading.good_replicas
    lag_ms = min([*lags_ms[max(0, s.confirmations(master) - 1) :], FENCE_MS - ROUNDING_MS])
    known.replicas_heard_at_ms = observed.info_asked_at_ms - lag_ms - ROUNDING_MS
    synchronising = counted > known.good_replicas  # they are listed without a lag, and do not count
    is_counted = reading.good_replicas is not None and not synchronising
    known.stall = _stall(reading, s.confirmations(master)) if is_counted else None
    known.contact = None if known.as_master else _contact(s, observed, reading)


def _stall(reading: InfoReading, replicas: int) -> Stall | None:
    best = sorted(reading.heard_ago_ms)[:replicas]
    if not best or best[-1] < OVERDUE_MS:
        return None
    behind = (reading.written_offset or 0) - (reading.acknowledged_offset or 0)
    return Stall(best[-1], is_in_backlog=is_in_backlog(reading, behind))


def _contact(s: Situation, observed: ServerObservation, reading: InfoReading) -> Contact | None:
    before, source = observed.durability.contact, Address(reading.master_host or "", reading.master_port or 0)
    if reading.master_link_up:
        heard_at_ms = s.now_ms - max(0, reading.master_silent_ms - ROUNDING_MS)
        return Contact(source, heard_at_ms + SILENCE_MS, linked=True)
    if reading.master_link_down_ms == NEVER_SYNCED_MS:  # an earlier process may have had a link
        down_ms = reading.uptime_ms or 0
    else:
        down_ms = reading.master_link_down_ms
    until_ms = s.now_ms - max(0, down_ms - ROUNDING_MS)
    if before is None:
        return Contact(source, until_ms, linked=False)
    if (reading.run_id, reading.repl_offset) == (observed.run_id, observed.repl_offset):  # it has heard nothing since
        until_ms = min(until_ms, before.until_ms)
    if source.port == 0:  # it was detached just now, or earlier
        return Contact(before.source, until_ms, before.linked)
    return Contact(source, until_ms, linked=False)


def note_confirmers(s: Situation, master: Master, observed: ServerObservation) -> None:
    """Note who can confirm the master's writes, and where a server has left an older stream."""
    confirmers, held = s.lineage(master).confirmers, observed.holdings.get(observed.replid or "")
    if (
        not s.confirmations(master)
        or held is None
        or observed.replid is None
        or observed.loading
        or observed.foreign_reason
    ):
        return
    held.is_intact = observed.durability.intact
    if observed.is_configured_master and observed.durability.as_master and observed.replid == master.ledger.newest:
        confirmers.setdefault(observed.replid, {}).update(dict.fromkeys(membership.everyone(s, master), NO_END))
        confirmers[observed.replid][observed.address] = NOTHING  # it does not acknowledge its own writes
        if len(confirmers) > MAX_ENTRIES:
            del confirmers[next(iter(confirmers))]
    if not held.wrote and observed.address in confirmers.get(observed.replid, ()):
        confirmers[observed.replid][observed.address] = NO_END
    left, ends = observed.holdings.get(observed.replid2 or ""), confirmers.get(observed.replid2 or "")
    if ends is not None and left is not None and not left.wrote:
        if left.is_intact and left.final and left.run_id == observed.run_id:
            ends[observed.address] = left.offset
