"""When a peer that does not answer is no longer counted. The limit depends on what a mistake would cost.

All limits are independent of ``down-after-milliseconds``, which is usually too long to wait for.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.peers import trust
from trio_sentinel.model.servers import host_silence
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer
from trio_sentinel.model.values import Millis, RunId

SKIPPED_MS: Final = 1000
"""Candidates do not wait for a peer that has been silent for longer. A mistake costs one split vote."""
UNREACHABLE_MS: Final = 3000
"""A peer that has been silent for longer is unreachable. One that only restarts is back sooner."""


def answers(s: Situation, run_id: RunId) -> bool:
    """Whether a peer answers at this moment. For the order of candidates."""
    peer = s.observations.peers.get(run_id)
    return peer is not None and _silent_ms(s, run_id) <= _skipped_ms(s) and not host_silence.is_silent(s, peer)


def _skipped_ms(s: Situation) -> Millis:
    """A peer's PONG waits behind the vote that it is saving, and its disk may be as slow as this sentinel's. If two
    candidates skipped each other for that, both would come first, and split the vote in every epoch."""
    return max(SKIPPED_MS, 2 * s.observations.save_ms)


def is_reachable(s: Situation, run_id: RunId) -> bool:
    """Whether a peer has answered lately, and its answers count. For operator commands that need a majority."""
    peer = s.peer(run_id)
    is_trusted = trust.may_answer(s.state, run_id, peer.address, proven=peer.proven)
    return is_trusted and _silent_ms(s, run_id) <= UNREACHABLE_MS


def gives_up_at_ms(s: Situation, master: Master, run_id: RunId, asked_at_ms: Millis) -> Millis:
    """When a candidate stops waiting for a peer's vote; NEVER_MS while the peer answers. One that was silent before the
    request has often died with the master. One that fell silent since may be saving its vote, and gets more time."""
    since_ms = s.peer(run_id).silent_since_ms
    if since_ms is None:
        return NEVER_MS
    return since_ms + s.limit_ms(master, SKIPPED_MS if since_ms <= asked_at_ms else UNREACHABLE_MS) + 1


def is_missing(s: Situation, peer: Peer) -> bool:
    """Whether a peer is down, or has had no connection for too long. For diagnosis."""
    return peer.s_down or (not s.peer(peer.run_id).command.open and _silent_ms(s, peer.run_id) > UNREACHABLE_MS)


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When `answers` becomes false for each peer with an outstanding reply."""
    for run_id in master.peers:
        since_ms = s.peer(run_id).silent_since_ms
        if since_ms is not None and s.now_ms - since_ms <= _skipped_ms(s):
            yield since_ms + _skipped_ms(s) + 1


def _silent_ms(s: Situation, run_id: RunId) -> Millis:
    since_ms = s.peer(run_id).silent_since_ms
    return 0 if since_ms is None else s.now_ms - since_ms
