"""What this sentinel observes of itself: late timers, its saves, and the votes that it could not give."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from trio_sentinel.model.servers import stock_attempts
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch, Millis, RunId

LATE_MS: Final = 10
"""Timers are hardly ever this late on an idle machine."""


def note_delay(s: Situation, moments: Sequence[Millis], *, at_most_ms: Millis) -> None:
    """When timers are late, this process was held up, and so were the inputs that came meanwhile. A timer that ends
    such a wait begins no other one, however late it is: if all timers were late, no election would ever start."""
    if moments and s.now_ms - moments[0] > LATE_MS and moments[0] > s.observations.held_up_until_ms:
        s.observations.held_up_until_ms = s.now_ms + min(s.now_ms - moments[0], at_most_ms)


def note_save_time(s: Situation, took_ms: Millis) -> None:
    """Note how long a save took."""
    s.observations.note_save(took_ms)


def forget_unsaved_epoch(s: Situation) -> None:
    """The save of the newest epoch has succeeded or failed, so no further election may share that epoch."""
    s.observations.unsaved_epoch = None


def note_unknown_master(s: Situation, candidate: RunId, address: Address) -> None:
    """A candidate requests a vote to replace a master at `address`, where this sentinel knows none."""
    s.observations.note_vain_question(candidate, s.state.address_key(address), s.now_ms)


def note_vote_request(s: Situation, master: Master, candidate: RunId, epoch: Epoch) -> None:
    """A candidate asks for a vote. If it has that vote already, this shows that it is still at work."""
    if (master.voted_for, master.leader_epoch) == (candidate, epoch) and candidate in master.peers:
        s.opinion(master, candidate).asked_for_vote_at_ms = s.now_ms
    elif (at_ms := stock_attempts.attempt_of_returned_peer(s, master, candidate)) is not None:
        s.observations.masters[master.name].stock_paused_until_ms = at_ms + 2 * master.settings.failover_timeout_ms


def note_refused_vote(s: Situation, master: Master, epoch: Epoch) -> None:
    """A candidate gets no vote, because of a pause or because it is early. Others may still elect it."""
    observed = s.observations.masters[master.name]
    observed.vote_refused_at_ms, observed.vote_refused_epoch = s.now_ms, max(observed.vote_refused_epoch, epoch)
