"""Overrides (``servers/overrides.py``) that are set, withdrawn, heard from other sentinels, or expired."""

from __future__ import annotations

from collections.abc import Iterator

from trio_sentinel.model.events import Event, StandingOrderExpired
from trio_sentinel.model.inputs import StandingOrderAsked, StandingOrderEndAsked, StandingOrdersHeard
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, because, listed, noted
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.override_kinds import (
    MAX_LENGTH_MS,
    MIN_LENGTH_MS,
    MOST_AHEAD_MS,
    REMEMBERED_MS,
    Drain,
    Forget,
    Known,
    Pause,
    StandingOrder,
    What,
)
from trio_sentinel.model.servers.overrides import active, active_as, new_order, take, taken
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer, Replica
from trio_sentinel.model.values import Millis


def give(s: Situation, asked: StandingOrderAsked) -> tuple[Event, ...] | Refusal | Refused:
    """An operator sets an override. It replaces one about the same thing, but never cuts a pause short: another
    operator may rely on that."""
    if (refusal := _refusal(s, asked.what, fenced=asked.fenced)) is not None:
        return refusal
    if not MIN_LENGTH_MS <= asked.length_ms <= MAX_LENGTH_MS:
        return Refusal.BAD_LENGTH
    known, origin = active(s, asked.what), asked.origin
    if isinstance(asked.what, Pause):
        if known is not None and known.ends_at_ms > s.now_ms + asked.length_ms:
            return ()
    elif not asked.fenced and (reason := reach.in_minority(s, reach.concerned(s, asked.what))) is not None:
        return Refused(reason)  # it would take effect after the partition, when it is out of date
    elif known is not None and not origin.reason:
        origin = known.order.origin  # only the time is renewed, so that an earlier restart does not end a drain
    return tuple(take(s, asked.what, origin, asked.wall_ms, asked.length_ms)) or Refusal.TOO_MANY_ORDERS


def _refusal(s: Situation, what: What, *, fenced: bool) -> Refusal | Refused | None:
    """Why an override would make no sense."""
    if isinstance(what, Drain) and active(s, what) is None:
        return _unknown_drain_target(s, what)
    if what.master is None:
        return None
    master = s.state.masters.get(what.master)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    if isinstance(what, Forget) and active(s, what) is None:
        member: Replica | Peer | None = None if what.replica is None else master.replicas.get(what.replica)
        if what.sentinel is not None:
            member = master.peers.get(what.sentinel)
        if member is None:
            return Refusal.NOT_KNOWN
        if not member.s_down:
            return Refusal.NOT_DOWN
        up = 1 + len(reach.reachable(s, master))
        if what.sentinel is not None and not is_majority(up, master.voters) and not fenced:
            return _may_be_partitioned(master, up)
    return None


def _may_be_partitioned(master: Master, up: int) -> Refused:
    """With fewer sentinels, fewer must vote: one side of a partition could replace the master alone."""
    return Refused(because(Code.TOO_FEW_TO_FORGET, usable=up, voters=master.voters))


def _unknown_drain_target(s: Situation, what: Drain) -> Refused | None:
    """Why a machine, or one server there, cannot be meant. A misspelt name must not seem to be safe to stop, nor the
    port of a sentinel."""
    masters = s.state.masters.values()
    members = {one for master in masters for one in (master.address, *master.replicas)}
    if not what.port:
        members |= {peer.address for master in masters for peer in master.peers.values()}
    if any(what.port in (0, one.port) and s.state.same_host(one.host, what.host) for one in members):
        return None
    known = sorted({str(one) if what.port else one.host for one in members})
    reason = because(Code.UNKNOWN_SERVER if what.port else Code.UNKNOWN_MACHINE)
    note = Note.KNOWN_SERVERS if what.port else Note.KNOWN_MACHINES
    return Refused(noted(reason, note, known=listed(known)) if known else reason)


def take_back(s: Situation, asked: StandingOrderEndAsked) -> tuple[Event, ...] | Refusal:
    """An operator revokes an override. That is remembered until no sentinel can still have the old override."""
    events: list[Event] = []
    for known in active_as(s, asked.what):
        length_ms = max(REMEMBERED_MS, known.order.until_ms - asked.wall_ms, known.order.length_ms)
        order = new_order(s, known.order.what, asked.origin, asked.wall_ms, min(length_ms, MAX_LENGTH_MS), over=True)
        events += taken(s, order, s.now_ms + order.length_ms)
    return tuple(events) or Refusal.NOT_ORDERED


def hear(s: Situation, heard: StandingOrdersHeard) -> Iterator[Event]:
    """Take what is news in the orders of another sentinel."""
    for order, left_ms in news(s, heard):
        yield from taken(s, order, s.now_ms + min(left_ms, order.length_ms, MAX_LENGTH_MS))


def news(s: Situation, heard: StandingOrdersHeard) -> Iterator[tuple[StandingOrder, Millis]]:
    """The orders of another sentinel that replace what is known here, and how long they hold. One that ends in this
    moment is over here already, and would go to and fro."""
    for order, left_ms in zip(heard.orders, heard.left_ms, strict=True):
        known = s.state.standing.get(order.what)
        if known is None or order.rank > known.order.rank:
            if left_ms >= MIN_LENGTH_MS // 2 and order.given_at_ms <= heard.wall_ms + MOST_AHEAD_MS:
                yield order, left_ms


def _left_ms(order: StandingOrder, wall_ms: Millis) -> Millis:
    return min(order.until_ms - wall_ms, order.length_ms, MAX_LENGTH_MS)


def restored(orders: tuple[StandingOrder, ...], wall_ms: Millis | None, now_ms: Millis) -> tuple[Known, ...]:
    """Those orders of the file that have not ended. Without a wall clock they hold for their whole length."""
    left = ((order, order.length_ms if wall_ms is None else _left_ms(order, wall_ms)) for order in orders)
    return tuple(Known(order, now_ms, now_ms + min(left_ms, MAX_LENGTH_MS)) for order, left_ms in left if left_ms > 0)


def check_ends(s: Situation) -> Iterator[Event]:
    """The orders whose end has come."""
    for known in s.state.standing.values():
        if known.ends_at_ms <= s.now_ms:
            yield StandingOrderExpired(order=known.order)
