"""What an operator orders with SWITCHOVER: a coordinated failover to a chosen replica, or the reasons against it.

`switchover_blockers` asks for what the failover itself needs, so that a request that cannot succeed changes nothing,
and ``--plan`` reports the same reasons.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from trio_sentinel.model.events import Event
from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.peers import candidacy, reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, noted, with_drain
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.records.override_kinds import Drain, Known, StandingOrder
from trio_sentinel.model.servers import disks, imports, relays, zones
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.data.ranking import (
    Ranking,
    is_connected_soon,
    is_ready_soon,
    replicates_elsewhere,
)
from trio_sentinel.model.servers.overrides import drain_of, end_override, pause_of
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master, Switchover
from trio_sentinel.model.values import MAX_EPOCH, Address, Millis, Origin, RunId

Start = Callable[[Situation, Master, FailoverMode, Switchover], Iterator[Event]]

LEAVE_MS = 10_000
"""How long each attempt to move a master away from its machine may take ..."""
LEAVE_AGAIN_MS = 5000
"""... and after one that was aborted, the next one does not begin sooner after its start."""
LEAVE_LOOK_MS = 200
RELAY_TURN_MS = 1200
"""Sentinels notice that a relay fails up to a second apart."""
UPTIME_MARGIN_MS = 2000
"""INFO has the uptime in whole seconds."""
TWICE_MS = 2000
"""For this long after a change of master, an order that names no replica is refused: two people who give it at the same
moment want one move, not one there and one back. A master whose machine is about to stop does not come back."""


def begin(
    s: Situation, asked: SwitchoverAsked, start: Start, before: Switchover | None = None
) -> tuple[Event, ...] | Refusal | Refused:
    """SENTINEL SWITCHOVER: refuse what cannot work, else start immediately. `before`: the request being retried."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    reason = next(switchover_blockers(s, master, asked.to, force=asked.force), None)
    if reason is not None:
        return Refused(reason)
    to = None if asked.to is None else replica_at(s, master, asked.to)
    order = Switchover(to=to, until_ms=s.now_ms + asked.timeout_ms, origin=asked.origin, force=asked.force)
    if before is not None:
        order = before
    return tuple(start(s, master, FailoverMode.COORDINATED, order))


def check(s: Situation, master: Master, start: Start) -> Iterator[Event]:
    """Start the first of the switchovers that a sentinel decides on itself."""
    for rule in (evacuate, leave_useless_master, honour_priority) if master.failover is None else ():
        if events := tuple(rule(s, master, start)):
            yield from events
            return


def evacuate(s: Situation, master: Master, start: Start) -> Iterator[Event]:
    """Hand over a master whose machine is about to stop."""
    drained = drain_of(s, master.address)
    if drained is None or not _is_responsible(s, master, drained.order):
        return
    begun_at_ms = s.observations.masters[master.name].attempted_at_ms
    given_up = master.changing_since_ms is None
    waits = given_up and begun_at_ms is not None and s.now_ms - begun_at_ms < LEAVE_AGAIN_MS
    if not waits and next(switchover_blockers(s, master, None), None) is None:
        assert isinstance(drained.order.what, Drain)
        order = Switchover(
            until_ms=s.now_ms + s.limit_ms(master, LEAVE_MS),
            origin=drained.order.origin,
            drained=drained.order.what.machine,
        )
        yield from start(s, master, FailoverMode.COORDINATED, order)


class _Fault(NamedTuple):
    """Why a master that answers is of no use to its clients."""

    text: str
    since_ms: Millis
    successor: Address
    ready_at_ms: Millis
    """From when on the successor is known to be better."""
    reporters: Sequence[RunId]


def leave_useless_master(s: Situation, master: Master, start: Start) -> Iterator[Event]:
    """Hand over a master whose relay or disk has been unusable for `down-after-milliseconds`. The server has answered
    all that time, so nothing is lost. The sentinels that find it so take turns, because the first may be unable to
    lead."""
    if (fault := _relay_fault(s, master) or _disk_fault(s, master)) is None:
        return
    # By then, all have told whether they find it so, and therefore know their turn.
    first_ms = fault.since_ms + max(master.settings.down_after_ms, relays.FAILING_MS + RELAY_TURN_MS)
    last_ms = max(master.changing_since_ms or 0, s.observations.masters[master.name].attempted_at_ms or 0)
    gap_ms = max(TWICE_MS, min(last_ms - first_ms, master.settings.failover_timeout_ms))  # each attempt pauses writes
    ready_at_ms = max(first_ms, last_ms + gap_ms, fault.ready_at_ms)
    turn = sorted(fault.reporters).index(s.state.my_id)
    if s.now_ms >= ready_at_ms + turn * RELAY_TURN_MS and not candidacy.is_led_elsewhere(s, master):
        origin = Origin(name=f"the sentinel {s.state.my_id[:8]}", reason=fault.text)
        order = Switchover(to=fault.successor, until_ms=s.now_ms + s.limit_ms(master, LEAVE_MS), origin=origin)
        yield from start(s, master, FailoverMode.COORDINATED, order)


def _relay_fault(s: Situation, master: Master) -> _Fault | None:
    relay = s.server(master).relay
    if relay is None or not relay.is_failing or relay.answer is None or (to := relay_successor(s, master)) is None:
        return None
    ready_at_ms, reporters = relays.usable_at_ms(s, master, to), relays.reporters(s, master, master.address)
    return _Fault("the master's relay is unusable", relay.since_ms, to, ready_at_ms, reporters)


def _disk_fault(s: Situation, master: Master) -> _Fault | None:
    since_ms = disks.useless_since_ms(s, master)
    if since_ms is None or (to := disk_successor(s, master)) is None:
        return None
    return _Fault("the master's disk is slow", since_ms, to, 0, [s.state.my_id, *master.peers])


def relay_successor(s: Situation, master: Master) -> Address | None:
    """The best replica with a usable relay, if the master's is unusable and a switchover could begin."""
    if not relays.is_unusable(s, master, master.address):
        return None
    return _best_of(s, master, [one for one in master.replicas if relays.usable_at_ms(s, master, one) <= s.now_ms])


def disk_successor(s: Situation, master: Master) -> Address | None:
    """The best replica with a fast disk, if the master's is too slow and a switchover could begin."""
    return None if disks.useless_since_ms(s, master) is None else _best_of(s, master, disks.fast_replicas(s, master))


def _best_of(s: Situation, master: Master, usable: Collection[Address]) -> Address | None:
    if pause_of(s, master) is not None:
        return None
    ranking = ranking_for(s, master, Purpose.SWITCHOVER)
    ranked = (one for one in (ranking.best, *ranking.behind) if one is not None and one in usable)
    linked = (one for one in ranked if s.server(master, one).master_link_up)
    return next((one for one in linked if next(switchover_blockers(s, master, one), None) is None), None)


def honour_priority(s: Situation, master: Master, start: Start) -> Iterator[Event]:
    """After a failover that passed over the preferred replica for its replication lag, hand over to it. It is tried
    once, when that replica follows the new master, and not during a pause."""
    to = _preferred(s, master)
    if to is None or s.now_ms - s.observations.masters[master.name].followed_at_ms < TWICE_MS or pause_of(s, master):
        return
    observed = s.server(master, to)
    if (
        observed.master_link_up
        and s.follows(observed, master.address)
        and next(switchover_blockers(s, master, to), None) is None
    ):
        origin = Origin(name=f"the sentinel {s.state.my_id[:8]}", reason="its replica-priority is better")
        order = Switchover(to=to, until_ms=s.now_ms + s.limit_ms(master, LEAVE_MS), origin=origin)
        yield from start(s, master, FailoverMode.COORDINATED, order)


def _preferred(s: Situation, master: Master) -> Address | None:
    """The replica to hand over to, for `failover-timeout` after this sentinel's failover."""
    timer = s.observations.masters[master.name]
    if timer.preferred is None or s.now_ms - timer.followed_at_ms > master.settings.failover_timeout_ms + TWICE_MS:
        return None
    promoted, preferred = timer.preferred
    return preferred if promoted == master.address and preferred in master.replicas else None


def _is_responsible(s: Situation, master: Master, order: StandingOrder) -> bool:
    """Whether this sentinel executes an override: the one that received it does, or else the first of those that know
    it."""
    peers = s.observations.peers
    others = [one for one, peer in master.peers.items() if not peer.s_down and order in (peers[one].knows or ())]
    up = {s.state.my_id, *others}
    return s.state.my_id == (order.by if order.by in up else min(up))


def return_when_back(s: Situation, master: Master) -> Iterator[Event]:
    """A machine that was about to stop has been restarted."""
    for address in (master.address, *master.replicas) if s.state.standing else ():
        drained = drain_of(s, address)
        if drained is not None and _has_restarted(s.server(master, address), drained):
            yield end_override(s, drained, "it restarted")


def _has_restarted(observed: ServerObservation, drain: Known) -> bool:
    """Whether a server has restarted since it was drained. If this sentinel was down then, only the uptime shows it."""
    if observed.run_id_changed_at_ms is not None and observed.run_id_changed_at_ms > drain.since_ms:
        return True
    given_at_ms = drain.ends_at_ms - drain.order.length_ms
    return observed.started_at_ms is not None and observed.started_at_ms > given_at_ms + UPTIME_MARGIN_MS


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When to look again whether a master can leave its machine, or a machine is back."""
    relay = s.server(master).relay
    has_fault = (relay is not None and relay.is_failing) or disks.useless_since_ms(s, master) is not None
    if master.failover is None and (has_fault or _preferred(s, master) is not None):
        yield s.now_ms + LEAVE_LOOK_MS
    if s.state.standing and master.failover is None:
        if any(drain_of(s, address) is not None for address in (master.address, *master.replicas)):
            yield s.now_ms + LEAVE_LOOK_MS


def is_there(s: Situation, master: Master, to: Address | None) -> bool:
    """Whether the wanted server is the master already, and the last move is over."""
    return to is not None and master.failover is None and s.state.same_address(master.address, to)


def replica_at(s: Situation, master: Master, address: Address) -> Address | None:
    """The replica at an address, as it is known here."""
    return next((known for known in master.replicas if s.state.same_address(known, address)), None)


def target(s: Situation, master: Master, to: Address | None) -> Address | None:
    """The replica that would take over now; None: there is none."""
    if to is None:
        return select(s, master, Purpose.SWITCHOVER).address
    return replica_at(s, master, to)


def in_zone(s: Situation, master: Master, zone: str) -> Address | Reason:
    """The server that a switchover to `zone` means: the master if it is there, else the best replica there. If none can
    be promoted it is any of them, so that the refusal names the cause."""
    placed = {one: zones.of_server(s, master, one) for one in (master.address, *master.replicas)}
    there = [one for one, its in placed.items() if its == zone]
    if not there:
        known = ", ".join(sorted(set(filter(None, placed.values())))) or Phrase.NONE()
        return because(Code.EMPTY_ZONE, master=master.name, zone=zone, known=known)
    ranking = ranking_for(s, master, Purpose.SWITCHOVER, to=there[0])
    return next(one for one in (master.address, ranking.best, *ranking.behind, *there) if one in there and one)


def switchover_blockers(s: Situation, master: Master, to: Address | None, *, force: bool = False) -> Iterator[Reason]:
    """Why the master cannot be moved now to `to`, or to the best replica; what matters most comes first."""
    if master.failover is not None:
        yield because(Code.FAILOVER_RUNNING)
    elif to is None and master.changing_since_ms is not None and drain_of(s, master.address) is None:
        if (ago_ms := s.now_ms - master.changing_since_ms) < TWICE_MS:
            yield because(Code.JUST_MOVED, ago=length(ago_ms))
    yield from imports.blockers(s, master)
    if master.s_down or not is_connected_soon(s, s.server(master)):
        yield because(Code.CANNOT_HAND_OVER)
    version = comparison.profile_of(s.server(master)).version
    if version is not None and not version.is_redis_family and s.server(master).failover_state is None:
        yield because(Code.NO_HANDOVER, version=version, master=master.name)  # the legacy handover needs Redis itself
    yield from _about_replicas(
        s, master, to, ranking_for(s, master, Purpose.SWITCHOVER, to=to and replica_at(s, master, to))
    )
    if not force and master.failover is None and (new := target(s, master, to)) is not None:
        for risk in filter(None, (*comparison.risks(s, master, new), relays.against_switchover(s, master, new))):
            yield because(Code.UNSAFE_REPLICA, address=new, why=risk.text, remedy=risk.hint, master=master.name)
    up = 1 + len(reach.reachable(s, master))
    if up < master.votes_needed:
        yield because(Code.TOO_FEW_TO_MOVE, usable=up, voters=master.voters, needed=master.votes_needed)
    if (new := target(s, master, to)) is not None and (reason := replicates_elsewhere(s, master, new)) is not None:
        yield noted(reason, Note.CANNOT_TAKE_OVER, address=new)
    if s.state.disk_failing:
        yield because(Code.CANNOT_SAVE)
    if s.state.current_epoch >= MAX_EPOCH:
        yield because(Code.NO_EPOCH_FOR_COMMAND)


def _about_replicas(s: Situation, master: Master, to: Address | None, ranking: Ranking) -> Iterator[Reason]:
    """A leader waits for a replica that is ready soon, so that is not a blocker."""
    if to is None:
        if ranking.best is None and not any(is_ready_soon(s, master, *one) for one in ranking.refused.items()):
            row = Code.NONE_TAKES_OVER if ranking.refused else Code.NONE_TO_TAKE_OVER
            yield with_drain(because(row, refused=ranking.told, explain=master.name), ranking.refused.values())
        return
    replica = replica_at(s, master, to)
    if replica is None:
        known = ", ".join(map(str, master.replicas)) or Phrase.NONE()
        yield because(Code.UNKNOWN_REPLICA, address=to if to.port else to.host, master=master.name, known=known)
    elif (reason := ranking.refused.get(replica)) is not None and not is_ready_soon(s, master, replica, reason):
        yield noted(reason, Note.CANNOT_TAKE_OVER, address=replica)
