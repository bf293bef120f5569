"""Whether a majority backs this sentinel's view of the master, for load balancers that rely on it (decisions/0022).

Each sentinel announces a new master to all others immediately. So a peer that answers PING, and has announced no other
master, still agrees with us. The rule needs no extra messages, and works with Redis Sentinel as a peer.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from trio_sentinel.model.decide import conflicts
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import PeerObservation
from trio_sentinel.model.peers import trust
from trio_sentinel.model.servers import host_silence
from trio_sentinel.model.situation import MANY_MASTERS, Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Epoch, Millis, RunId

LEAST_PATIENCE_MS: Final = 1000
SETTLE_MS: Final = 1000
"""A hello that arrives this soon after a partition has healed may have been sent before the failover."""
ISOLATED_PERIODS: Final = 6
"""A sentinel sends a hello at least once in five periods."""


class Support(Struct, frozen=True, kw_only=True):
    """How many sentinels are known to name the same master as this one now."""

    voters: int
    """All known sentinels, this one included."""
    missing: int
    """Those that are silent, or name another master."""
    unheard: int
    """Of the missing ones, those from which no hello has come for a long time either."""
    config_epoch: Epoch
    is_handing_over: bool = False
    """Whether the master of this epoch is about to become a replica."""

    @property
    def in_minority(self) -> bool:
        """Whether the missing ones could elect a leader. Exactly half of the sentinels cannot."""
        return is_majority(self.missing, self.voters)

    @property
    def isolated(self) -> bool:
        """Whether that is a partition or an outage, and not just a wrong password or a one-way firewall rule."""
        return is_majority(self.unheard, self.voters)


def support_of(s: Situation, master: Master) -> Support:
    """The support for the address that this sentinel gives to clients of `master`."""
    missing = [run_id for run_id in master.peers if not _supports(s, master, run_id)]
    long_ago_ms = s.now_ms - ISOLATED_PERIODS * s.state.timing.publish_period_ms
    return Support(
        voters=master.voters,
        missing=len(missing),
        unheard=sum(s.opinion(master, run_id).hello_at_ms < long_ago_ms for run_id in missing),
        config_epoch=master.config_epoch,
        is_handing_over=master.is_handing_over(s.now_ms),
    )


def _supports(s: Situation, master: Master, run_id: RunId) -> bool:
    peer, opinion = s.peer(run_id), s.opinion(master, run_id)
    if not trust.may_answer(s.state, run_id, peer.address, proven=peer.proven):
        return False
    if _is_silent(s, master, peer):
        return False
    if opinion.hello_at_ms <= max(opinion.outdated_until_ms, s.observations.masters[master.name].since_ms):
        return False  # there may have been a failover while we were partitioned, frozen or stopped
    said = opinion.known_hello
    if said is None or not conflicts.contradicts(s, master, said):
        return True  # also with a lower epoch: it adopts the newer configuration with our next hello
    # An address that is not known here is another address of the same master.
    others = (replica for replica in master.replicas.values() if not s.same_server(replica, master))
    return not any(s.state.same_address(said.named, replica.address) for replica in others)


def note_pong(s: Situation, peer: PeerObservation) -> None:
    """A peer answers PING. After a long silence, what it said before no longer counts."""
    if _silent_ms(s, peer) > _patience_ms(peer.down_after_ms) or host_silence.is_silent(s, peer):
        for name in peer.known_to:
            if _is_silent(s, s.state.masters[name], peer):
                s.observations.opinions[name, peer.run_id].outdated_until_ms = s.now_ms + SETTLE_MS


def _is_silent(s: Situation, master: Master, peer: PeerObservation) -> bool:
    """With many masters, replies can lie unread for seconds when several fail over concurrently. So the failure
    detector decides then, which reads them first. Only in TILT does the time count, because this process was frozen."""
    down_after_ms = master.settings.down_after_ms
    if host_silence.is_silent(s, peer):
        return True  # the other side of a partition needs no longer either
    if len(s.state.masters) >= MANY_MASTERS:
        was_frozen = s.state.tilt_since_ms is not None and _silent_ms(s, peer) > down_after_ms
        return master.peers[peer.run_id].s_down or was_frozen
    return _silent_ms(s, peer) > _patience_ms(down_after_ms)


def _patience_ms(down_after_ms: Millis) -> Millis:
    """How long a peer may be silent. The other side of a partition waits `down_after_ms` before its failover."""
    return max(down_after_ms // 2, min(down_after_ms, LEAST_PATIENCE_MS))


def _silent_ms(s: Situation, peer: PeerObservation) -> Millis:
    """For how long a PING is unanswered. If this process was frozen, that includes the PING that it failed to send."""
    timing = s.state.timing
    longest_gap_ms = min(peer.down_after_ms, 2 * max(timing.publish_period_ms, timing.ping_period_ms))
    due_ms, since_ms = peer.last_ok_at_ms + longest_gap_ms, peer.ping_since_ms
    return s.now_ms - (due_ms if since_ms is None else min(since_ms, due_ms))
