"""When a stock sentinel in this one's place would try to fail over (protocol/failover.md 3.1).

It tries once the quorum agrees that the master is down, and then every ``2 * failover-timeout``. That pause goes on
while the master is up or the quorum is lost. Only a new master, a RESET or a restart ends it.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, Role, RunId

RECONNECT_MS: Final = 8000
"""Stock may need this long to reach a host that was silent. It lets an attempt hang for 15 s, while TCP backs off."""
LATE_VOTE_MS: Final = 15_000
"""A peer that is reached this long after an attempt has begun may still vote in it, and then pauses too. Stock's
request stays queued while its connection attempt hangs. We cannot know when that ends, so we assume the longest."""


def marked_down_at_ms(s: Situation, master: Master) -> Millis:
    """When stock would mark a master as down that is down for this sentinel. It has no crash or host detection."""
    since_ms = s.server(master).silent_since_ms
    if master.role is Role.REPLICA and s.server(master).command.open:
        since_ms = master.role_since_ms + 2 * s.state.timing.info_period_ms
    return s.now_ms if since_ms is None else max(s.now_ms, since_ms + master.settings.down_after_ms)


def first_after(s: Situation, master: Master, at_ms: Millis) -> Millis:
    """The first attempt that is not before `at_ms`, and can elect a leader. An election that has begun goes on if a
    voter falls silent, as one does while it saves its vote on a slow disk."""
    begun_ms = s.observations.masters[master.name].stock_election_at_ms
    return following(master, first_with_majority(s, master) if master.failover is None else begun_ms, at_ms)


def first_with_majority(s: Situation, master: Master) -> Millis:
    """The first attempt for which enough sentinels are up, if the quorum goes on agreeing, or does so now. Once stock
    could have won one, that holds for as long as the master is down, whatever becomes of our own election."""
    timer = s.observations.masters[master.name]
    if timer.could_stock_win and master.s_down and (master.s_down_since_ms or 0) <= timer.stock_election_at_ms:
        return timer.stock_election_at_ms
    up = sorted([0, *(s.opinion(master, one).came_back_at_ms for one, peer in master.peers.items() if not peer.s_down)])
    since_ms = up[master.votes_needed - 1] if len(up) >= master.votes_needed else s.now_ms
    next_ms = max(timer.stock_attempt_at_ms, timer.stock_paused_until_ms)
    return following(master, next_ms if master.o_down else max(next_ms, marked_down_at_ms(s, master)), since_ms)


def attempt_of_returned_peer(s: Situation, master: Master, candidate: RunId) -> Millis | None:
    """When a candidate that has missed the first attempt would have begun its own, which restarts each voter's pause.
    None if it has not missed that, or returned too long ago for this to be its first election."""
    if not master.o_down or candidate not in master.peers:
        return None
    returned_at_ms = s.opinion(master, candidate).came_back_at_ms
    has_missed = returned_at_ms > s.observations.masters[master.name].stock_attempt_at_ms + LATE_VOTE_MS
    at_ms = min(s.now_ms, returned_at_ms + master.settings.down_after_ms)
    return at_ms if has_missed and s.now_ms - at_ms <= LATE_VOTE_MS else None


def has_completed_quorum(s: Situation, master: Master, candidate: RunId, returned_at_ms: Millis) -> bool:
    """Whether there is no quorum without that peer. Stock asks the others as soon as it marks the master as down, and
    they ask it only a second later. So the first attempt is its own. Whoever has agreed since its return counts,
    even if it is gone again."""
    others = ((peer.address, s.opinion(master, one)) for one, peer in master.peers.items() if one != candidate)
    places = {s.state.address_key(address) for address, said in others if said.agreed_at_ms >= returned_at_ms}
    return 1 + len(places) < master.settings.quorum


def following(master: Master, attempt_at_ms: Millis, at_ms: Millis) -> Millis:
    """That attempt, or else the first of its retries that is not before `at_ms`."""
    pause_ms = max(1, 2 * master.settings.failover_timeout_ms)
    return max(attempt_at_ms, at_ms + (attempt_at_ms - at_ms) % pause_ms)
