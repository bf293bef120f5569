"""Which overrides are active, and for which targets. Each rule that obeys one looks it up here, and may end it."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from trio_sentinel.model.events import Event, StandingOrderEnded, StandingOrderExpired, StandingOrderTaken
from trio_sentinel.model.records.override_kinds import (
    MAX_LENGTH_MS,
    MAX_ORDERS,
    REMEMBERED_MS,
    DiskFault,
    Drain,
    Forget,
    Known,
    Pause,
    StandingOrder,
    Unconfirmed,
    What,
)
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, SentinelState
from trio_sentinel.model.values import Address, Millis, Origin, RunId


def active(s: Situation, what: What) -> Known | None:
    """The active override for `what`, if there is one."""
    known = s.state.standing.get(what)
    return None if known is None or known.order.over or known.ends_at_ms <= s.now_ms else known


def active_as(s: Situation, what: What) -> list[Known]:
    """The active overrides that `what` means. A host can be drained under each of its names."""
    same: list[What] = [what]
    if isinstance(what, Drain):
        drains = (one for one in s.state.standing if isinstance(one, Drain))
        same = [one for one in drains if one.port == what.port and s.state.same_host(one.host, what.host)]
    return [known for one in same if (known := active(s, one)) is not None]


def take(s: Situation, what: What, origin: Origin, wall_ms: Millis, length_ms: Millis) -> Iterator[Event]:
    """Set an override that has been checked."""
    return taken(s, new_order(s, what, origin, wall_ms, length_ms), s.now_ms + length_ms)


def new_order(
    s: Situation, what: What, origin: Origin, wall_ms: Millis, length_ms: Millis, *, over: bool = False
) -> StandingOrder:
    """An override that outranks the one which it replaces."""
    known = s.state.standing.get(what)
    return StandingOrder(
        what=what,
        given_at_ms=wall_ms if known is None else max(wall_ms, known.order.given_at_ms + 1),
        by=s.state.my_id,
        until_ms=wall_ms + length_ms,
        length_ms=length_ms,
        origin=origin,
        over=over,
        place=place_of(s.state, what),
    )


def place_of(state: SentinelState, what: What) -> Address | UnsetType:
    """See `StandingOrder.place`."""
    if not isinstance(what, Forget) or what.sentinel is None or what.master not in state.masters:
        return UNSET
    if (peer := state.masters[what.master].peers.get(what.sentinel)) is not None:
        return peer.address
    return state.standing[what].order.place if what in state.standing else UNSET


def vacant_places(state: SentinelState, master: Master) -> dict[Address, Forget]:
    """The addresses of the sentinels that an operator has removed, at which no other is known yet."""
    orders = (one.order for one in state.standing.values() if one.order.what.master == master.name)
    found = {one.place: one.what for one in orders if one.place and isinstance(one.what, Forget) and not one.over}
    return {
        at: what
        for at, what in found.items()
        if not any(state.same_address(at, one.address) for one in master.peers.values())
    }


def taken(s: Situation, order: StandingOrder, ends_at_ms: Millis) -> Iterator[Event]:
    """Record an override or its end. Nothing follows if there is no room for it."""
    standing = s.state.standing
    if order.what not in standing and len(standing) >= MAX_ORDERS:
        over = [known for known in standing.values() if known.order.over]
        if not over:
            return
        yield StandingOrderExpired(order=min(over, key=lambda known: known.ends_at_ms).order)
    known = Known(order, s.now_ms, ends_at_ms)
    yield StandingOrderEnded(known=known) if order.over else StandingOrderTaken(known=known, at_ms=s.now_ms)


def end_override(s: Situation, known: Known, why: str) -> StandingOrderEnded:
    """End an override for all sentinels, because it has served its purpose."""
    order, left_ms = known.order, known.ends_at_ms - s.now_ms
    ended = replace(
        order,
        given_at_ms=order.given_at_ms + 1,
        by=s.state.my_id,
        until_ms=order.until_ms + REMEMBERED_MS,
        length_ms=min(left_ms + REMEMBERED_MS, MAX_LENGTH_MS),
        origin=Origin(name=f"the sentinel {s.state.my_id[:8]}", reason=why),
        over=True,
    )
    return StandingOrderEnded(known=Known(ended, s.now_ms, s.now_ms + ended.length_ms))


def pause_of(s: Situation, master: Master) -> Known | None:
    """The pause that suspends automatic failover of this master; of two, the one that ends later."""
    return max(_pauses_of(s, master), key=lambda one: one.ends_at_ms, default=None)


def _pauses_of(s: Situation, master: Master) -> list[Known]:
    if not s.state.standing:  # nearly always
        return []
    found = (active(s, Pause(master=master.name)), active(s, Pause()))
    return [one for one in found if one is not None]


def keeps_vote_from(s: Situation, master: Master, candidate: RunId) -> bool:
    """Whether a candidate is refused the vote because it does not know that the master is paused. One that knows it
    requests votes only for a manual failover. So a pause also works in a quorum with stock sentinels, provided that the
    sentinels that do not know it are too few to elect a leader."""
    pauses = _pauses_of(s, master)
    if not pauses or candidate == s.state.my_id:
        return False
    peer = s.observations.peers.get(candidate)
    return peer is None or peer.knows is None or not any(one.order in peer.knows for one in pauses)


def drain_of(s: Situation, address: Address) -> Known | None:
    """The active drain that covers the server at `address`, which is therefore about to stop."""
    for what in s.state.standing:
        if isinstance(what, Drain) and is_on(s, address, what) and (known := active(s, what)) is not None:
            return known
    return None


def disk_fault(s: Situation, address: Address) -> DiskFault | None:
    """What ``serve`` has reported about the disk of the server at `address`."""
    drains = (what for what in s.state.standing if isinstance(what, Drain) and what.port and is_on(s, address, what))
    reasons = (known.order.origin.reason for what in drains if (known := active(s, what)) is not None)
    return next((DiskFault(reason) for reason in reasons if reason in DiskFault), None)


def is_on(s: Situation, address: Address, what: Drain) -> bool:
    """Whether a drain covers the server at `address`."""
    return what.port in (0, address.port) and s.state.same_host(what.host, address.host)


def is_moving_to(s: Situation, master: Master, what: Drain) -> bool:
    """Whether this sentinel is promoting a server that the drain covers. It chose the server before it knew
    of the drain."""
    promoted = None if master.failover is None else master.failover.promoted
    return promoted is not None and is_on(s, promoted, what)


def forgotten(s: Situation, master: str) -> Iterator[tuple[Known, Forget]]:
    """The overrides that forget a replica or sentinel of a master."""
    for what, known in s.state.standing.items():
        if isinstance(what, Forget) and what.master == master and active(s, what) is not None:
            yield known, what


def forgets_replica(s: Situation, master: Master, address: Address) -> Known | None:
    """The active override that forgets the server at `address`."""
    if not s.state.standing:
        return None
    for known, what in forgotten(s, master.name):
        if what.replica is not None and s.state.names_same_server(what.replica, address):
            return known
    return None


def forgets_sentinel(s: Situation, master: str, run_id: RunId) -> Known | None:
    """The active override that forgets a sentinel."""
    return active(s, Forget(master=master, sentinel=run_id)) if s.state.standing else None


def has_lost_sentinels(s: Situation, master: Master) -> bool:
    """Whether an operator has recently removed a sentinel from the vote."""
    return any(what.sentinel not in (None, *master.peers) for _, what in forgotten(s, master.name))


def unconfirmed(s: Situation, master: Master) -> Known | None:
    """The active override that lets a durable master accept writes without its replicas."""
    return active(s, Unconfirmed(master=master.name)) if s.state.standing else None
