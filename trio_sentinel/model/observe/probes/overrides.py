"""Overrides: which peers this sentinel sends them to, and when. The other sentinels hear of each change immediately,
and of all overrides when they are connected again. Each reports back the overrides that it has.

A sentinel that is moving a master to a machine confirms the drain of that machine only after it has announced
where the master is. So once all have confirmed the drain, no master moves there unnoticed (``drains.py``)."""

from __future__ import annotations

from msgspec import UNSET
from msgspec.structs import replace

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import overrides
from trio_sentinel.model.effects import (
    Effect,
    SendOverrides,
)
from trio_sentinel.model.observations import (
    NEVER_MS,
    PeerObservation,
)
from trio_sentinel.model.observe.probes.hellos import knows_master
from trio_sentinel.model.peers import trust
from trio_sentinel.model.records.override_kinds import Drain, What
from trio_sentinel.model.servers.overrides import is_moving_to, is_on
from trio_sentinel.model.situation import NO_MASTERS, Situation
from trio_sentinel.model.values import (
    Millis,
)

FIRST_REPEAT_MS = 500
"""A sentinel that does not tell the same orders is told again after this time: it may not know the sender
yet. Each further time comes after twice as long ..."""
REPEAT_MS = 10_000
"""... up to this, because it may be a stock one."""


def tell(s: Situation, observed: PeerObservation, effects: list[Effect]) -> Millis:
    """Send a peer the overrides if that is due; returns when to look again."""
    if not s.state.standing or not observed.command.open:
        return NEVER_MS
    told = [known for what, known in s.state.standing.items() if not _is_broken(s, observed, what)]
    orders = tuple([known.order for known in told])
    if orders == observed.sent_overrides:
        if observed.knows == frozenset(orders):
            return NEVER_MS
        due_ms = _repeat_at_ms(observed)
        if s.now_ms < due_ms:
            return due_ms
    else:
        observed.sent_overrides, observed.sent_overrides_since_ms = orders, s.now_ms
    observed.sent_overrides_at_ms = s.now_ms
    left_ms = tuple([known.ends_at_ms - s.now_ms for known in told])
    effects.append(SendOverrides(observed.link, s.state.my_id, orders, left_ms))
    return _repeat_at_ms(observed)


def _is_broken(s: Situation, observed: PeerObservation, what: What) -> bool:
    """Whether a master is moving to a drained machine, or is there and this peer has not been told yet."""
    if not isinstance(what, Drain):
        return False
    masters = s.state.masters
    return any(is_moving_to(s, master, what) for master in masters.values()) or any(
        is_on(s, masters[name].current_address, what) and not knows_master(s, s.opinion(masters[name], observed.run_id))
        for name in observed.known_to
    )


def _repeat_at_ms(observed: PeerObservation) -> Millis:
    took_ms = observed.sent_overrides_at_ms - observed.sent_overrides_since_ms
    return observed.sent_overrides_at_ms + min(max(took_ms, FIRST_REPEAT_MS), REPEAT_MS)


def answered(s: Situation, heard: i.StandingOrdersHeard) -> tuple[str, ...] | None:
    """Another sentinel has reported which overrides it knows."""
    peer = s.observations.peers.get(heard.sender)
    if peer is None or not trust.may_join(s.state, heard.sender, peer.address, heard.proof):
        return None
    own = {replace(one.order, place=UNSET): one.order for one in s.state.standing.values()}  # as 0.4.0 returns them
    peer.knows = frozenset(own.get(one, one) for one in heard.orders)
    s.due_sooner.append(peer)
    return NO_MASTERS if any(overrides.news(s, heard)) else None
