"""What enters the ledger: each replication ID that the master writes, and which replicas are out of sync."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.events import (
    EmptinessChanged,
    Event,
    HistoryFound,
    HoldersChanged,
    InSyncChanged,
    PersistenceChanged,
    ProcessesChanged,
)
from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.records.ledger import Point, Process, ancestry
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.data import divergence, evidence, positions, ranking, restarts
from trio_sentinel.model.servers.durable import fence, membership
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, ReconfiguringReplicas
from trio_sentinel.model.values import Address, Epoch, InfoReading, Millis, Role

MAX_READERS = 32
"""More tools than this are not remembered. A few are enough to prevent a failover."""
MISSED_STEP_MS = 10_000
EMPTY_MS = 15_000
"""A master that had keys counts as empty after this time, in which every replica has reported too. A queue that runs
empty for a moment does not."""


def hear_info(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> Iterator[Event]:
    """What the INFO of one server means for the ledger. The observations are up to date already."""
    if observed.data is None or observed.replid is None or observed.loading or not identity.is_ours(observed):
        return
    yield from _record_data(s, master, observed, reading)
    # Last, because only a ledger with an entry is saved, and the master's first INFO makes one.
    yield from _record_process(s, master, observed)
    yield from _record_emptiness(s, master, observed)
    if reading.has_no_file != (observed.address in master.ledger.memory_only) and master.ledger.entries:
        servers = ({*master.ledger.memory_only} ^ {observed.address}).intersection(membership.members(master))
        yield PersistenceChanged(subject=s.state.subject_of_master(master), memory_only=tuple(sorted(servers)))


def _record_emptiness(s: Situation, master: Master, observed: ServerObservation) -> Iterator[Event]:
    """Any server can show that there are keys. Only the master can show that there are none."""
    seen_at_ms = s.lineage(master).keys_seen_at_ms
    is_empty = seen_at_ms is None or s.now_ms - seen_at_ms > EMPTY_MS
    writes = observed.is_configured_master and master.role is Role.MASTER and observed.replid == master.ledger.newest
    if is_empty != master.ledger.is_empty and (writes or not is_empty):
        yield EmptinessChanged(subject=s.state.subject_of_master(master), is_empty=is_empty)


def _record_data(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> Iterator[Event]:
    running, at_master = master.failover, s.server(master)
    assert observed.data is not None
    if s.confirmations(master) and (processes := membership.processes(master, observed)) != master.ledger.processes:
        yield ProcessesChanged(subject=s.state.subject_of_master(master), processes=processes)
    if observed.is_configured_master and observed.data.as_master:
        yield from _record_holders(s, master, observed, reading)
    if s.confirmations(master) and master.ledger.entries and not fence.is_writable(s, master, observed):
        return  # in durable mode an entry shows that a master has had W replicas (``servers/durable/streams.py``)
    if running is not None and running.promoted is not None:
        if isinstance(running.phase, ReconfiguringReplicas) and running.promoted == observed.address:
            if observed.data.as_master and not identity.run_id_changed(
                s, master, observed.address, running.phase_since_ms
            ):
                yield from _enter(s, master, observed.data.point, running.epoch)
    elif at_master.restart is not None and at_master.data is not None:
        if not restarts.is_unproven(s, master) and not restarts.awaits_replicas(s, master):
            yield from _enter(s, master, at_master.data.point, master.config_epoch, _what_is_lost(s, master))
    elif observed.is_configured_master and observed.data.as_master:
        yield from _enter(s, master, observed.data.point, master.config_epoch)
        yield from _record_replicas(s, master, observed.data.point, reading)
    elif not observed.is_configured_master and _reveals_the_master(s, master, observed):
        yield from _enter(s, master, observed.data.point, master.config_epoch)


def _enter(s: Situation, master: Master, point: Point, epoch: Epoch, warning: str = "") -> Iterator[Event]:
    entries = master.ledger.entries
    if not entries or entries[-1].replid != point.replid or entries[-1].epoch != epoch:
        ledger = master.ledger.with_entry(point, epoch, s.lineage(master).forks)
        subject = s.state.subject_of_master(master)
        yield HistoryFound(subject=subject, histories=ledger.replids, ledger=ledger, warning=warning)


def _reveals_the_master(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica shows a replication ID that the master has not reported itself: it got that ID over its link to
    a master that is down for this sentinel, or an operator has made the master follow it."""
    at_master, ledger, data = s.server(master), master.ledger, observed.data
    answers = at_master.command.open and s.now_ms - at_master.last_ok_at_ms <= master.settings.down_after_ms
    if ((answers or not master.s_down) and master.role is Role.MASTER) or data is None:
        return False  # nearly always
    if ledger.newest is not None and observed.replid in ancestry(s.lineage(master).forks, Point(ledger.newest, 0)):
        return False
    if master.role is Role.REPLICA:
        return data.as_master and at_master.master_link_up and s.follows(at_master, observed.address)
    if data.as_master or data.empty or observed.replid in ledger.replids or not s.follows(observed, master.address):
        return False
    if any(divergence.is_writer(s.server(master, one), data.point.replid) for one in master.replicas):
        return False  # an ID has one writer, and a repointed replica keeps its ID until it has synchronised
    if not ledger.has_reached(master.config_epoch):  # an entry is known to be missing
        return observed.master_link_down_ms != NEVER_SYNCED_MS
    return positions.kept_its_link(s, master, observed)


def _record_replicas(s: Situation, master: Master, head: Point, reading: InfoReading) -> Iterator[Event]:
    """A replica is in sync if the master hears from it, and it does not report a broken link itself."""
    before, heard = dict(master.ledger.out_of_sync), positions.following_replicas(s, master, reading)
    replicas = (s.server(master, address) for address in master.replicas)
    left = (one for one in replicas if one.address not in heard or one.master_link_down_ms)
    now = {one.address: before.get(one.address, one.point) for one in left}
    missed = tuple([(address, missed_ms) for address in now if (missed_ms := _missed_ms(s, master, address))])
    has_rejoined = any(address not in now for address, _ in master.ledger.failed)
    if now.keys() != before.keys() or missed != master.ledger.missed or has_rejoined:
        subject = s.state.subject_of_master(master)
        yield InSyncChanged(subject=subject, out_of_sync=tuple(now.items()), head=head.offset, missed=missed)


def _missed_ms(s: Situation, master: Master, address: Address) -> Millis:
    """Each change costs a save, so it grows in steps, and only until the replica is stale."""
    observed = s.server(master, address)
    missed_ms = min(observed.missed_ms, ranking.stale_after_ms(master) + 2 * MISSED_STEP_MS)
    stale_ms = ranking.stale_after_ms(master) + 1  # rounding must not make a stale replica eligible after a restart
    return (
        0
        if s.confirmations(master)
        else max(missed_ms - missed_ms % MISSED_STEP_MS, stale_ms * (missed_ms >= stale_ms))
    )


def _record_process(s: Situation, master: Master, observed: ServerObservation) -> Iterator[Event]:
    """A new replication ID does not show a restarted sentinel whether the master has restarted too. Its run ID does."""
    is_verified = observed.is_configured_master and observed.wrote_at_ms == s.now_ms
    if is_verified and observed.run_id is not None and not s.confirmations(master):
        if (processes := (Process(observed.address, observed.run_id, has_caught_up=True),)) != master.ledger.processes:
            yield ProcessesChanged(subject=s.state.subject_of_master(master), processes=processes)


def _record_holders(s: Situation, master: Master, observed: ServerObservation, reading: InfoReading) -> Iterator[Event]:
    """A replica becomes a holder as soon as it can confirm a write. It stays one until W replicas have passed it."""
    ledger, superseded, readers = master.ledger, list[Address](), list[Address]()
    waiting = positions.unsynced_replicas(s, master, reading)
    if s.confirmations(master):
        heard = positions.following_replicas(s, master, reading)
        left = (address for address, _ in ledger.out_of_sync if address in master.replicas and address not in heard)
        # One that has stopped waiting may have confirmed writes between two INFOs, so it must be passed again.
        kept = [one for one in ledger.superseded if one in waiting or one not in ledger.returning]
        superseded = [address for address in left if address in kept or membership.may_leave(s, master, address)]
        is_passed = membership.is_passed(s, master, observed.durability.readers_left_at)
        readers = sorted({*(() if is_passed else ledger.readers), *reading.readers})[:MAX_READERS]
    returning = tuple([one for one in superseded if one in waiting])
    if (tuple(superseded), tuple(readers), returning) != (ledger.superseded, ledger.readers, ledger.returning):
        subject = s.state.subject_of_master(master)
        yield HoldersChanged(subject=subject, superseded=tuple(superseded), readers=tuple(readers), returning=returning)


def _what_is_lost(s: Situation, master: Master) -> str:
    """What operators must know about a restarted master that stays the master; empty if nothing is known to be lost."""
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    assert observed.restart is not None and observed.data is not None
    ahead = [s.server(master, one.address) for one in master.replicas.values() if evidence.is_ahead(s, master, one)]
    had = observed.restart.had
    known = (had, *(one.data for one in ahead))
    gaps = (timeline.missing(observed.data.point, data.point) for data in known if data is not None)
    lost = max((gap for gap in gaps if gap is not None), default=None)
    if not master.ledger.entries or lost == 0:
        return ""
    if not ahead and had is not None and (had.empty or (lost and not evidence.has_lost_writes(s, master, lost))):
        return ""
    if observed.data.empty or (lost is None and observed.data.had_no_file):
        what = "without any data"
    elif lost is not None:
        what = f"without at least {lost} bytes of its replication stream"
    elif timeline.places(observed.data.point):
        return ""
    elif not ahead:
        return "restarted, and its data cannot be compared with that of its replicas. They resync from it"
    else:
        what = "with data of unknown age"
    why = "failovers are paused" if pause_of(s, master) is not None else "no replica with more data took over in time"
    return f"restarted {what}. It stays the master because {why}, and its replicas resync from it"
