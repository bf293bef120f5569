"""Epochs, votes, candidates and leaders: properties 1, 2, 4 and 7 to 11, checked at the events."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from trio_sentinel.model import events as e
from trio_sentinel.model.state import FailoverMode, WaitingForVotes
from trio_sentinel.sim.properties.broken import require, require_unless
from trio_sentinel.sim.properties.detection import down_reports
from trio_sentinel.sim.properties.records import History, Leader, ReplayedSentinel, Rules, kept_line

if TYPE_CHECKING:
    from trio_sentinel.model.values import RunId
    from trio_sentinel.sim.fast.sentinel import SimSentinel


def _epoch_raised(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.EpochRaised) -> None:
    require(event.epoch > replayed.state.current_epoch, 1, f"{sentinel.name}: the current epoch decreases")


def _vote_cast(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.VoteCast) -> None:
    master = replayed.master(event)
    require(event.epoch > master.leader_epoch, 2, f"{sentinel.name} votes again in epoch {event.epoch}")
    history.cast_as.setdefault((replayed.my_id, event.epoch, event.candidate), set()).add(master.name)
    replayed.voted_at_ms[master.name] = None if event.attempt_at_ms is None else sentinel.clock_ms()
    if event.candidate != replayed.my_id and master.failover is not None:
        history.cluster.coverage["a candidate votes for another"] += 1


GONE_MS: Final = 3000
LEAST_ELECTION_MS: Final = 5000


def _is_silent(sentinel: SimSentinel, run_id: RunId | None) -> bool:
    """Whether another sentinel is no longer known, or owes a reply for more than a second, or for ``host_after``."""
    peer = None if run_id is None else sentinel.engine.observations.peers.get(run_id)
    if peer is None or peer.silent_since_ms is None:
        return peer is None
    silent_ms = sentinel.clock_ms() - peer.silent_since_ms
    host_after_ms = sentinel.engine.state.extras.detect.host_after_ms
    return silent_ms > 1000 or (host_after_ms is not None and silent_ms >= host_after_ms)


def _failover_started(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.FailoverStarted
) -> None:
    """Properties 11 and 12. A sentinel that got a vote is left to work, unless the voter hears nothing of it."""
    master = replayed.master(event)
    require(master.failover is None, 11, f"{sentinel.name} starts a second attempt for {master.name}")
    if event.mode is not FailoverMode.AUTOMATIC:
        return
    require(master.o_down, 11, f"{sentinel.name} starts an attempt without O_DOWN")
    require(replayed.state.tilt_since_ms is None, 25, f"{sentinel.name} starts an attempt in TILT")
    voted_at_ms = replayed.voted_at_ms.get(master.name)
    if voted_at_ms is not None and master.voted_for not in (None, replayed.my_id):
        waited_ms = sentinel.clock_ms() - voted_at_ms
        patience_ms = max(master.settings.failover_timeout_ms, LEAST_ELECTION_MS)
        election_ms = min(replayed.state.timing.election_timeout_ms, patience_ms)
        enough = waited_ms >= (GONE_MS if _is_silent(sentinel, master.voted_for) else election_ms)
        require(enough, 11, f"{sentinel.name} starts an attempt {waited_ms} ms after its vote for another sentinel")
    agreed = down_reports(sentinel, replayed.state, master)
    enough = agreed >= master.settings.quorum
    require(enough, 12, f"{sentinel.name} starts an attempt, but {agreed} report the master down")


def _vote_saved(history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.VoteSaved) -> None:
    """Properties 4 and 10: a sentinel's own vote counts when it is on the disk, and it uses no epoch twice."""
    name, master = event.subject.master, replayed.master(event)
    assert master.failover is not None
    epoch = master.failover.epoch
    known = kept_line(sentinel, name)
    kept = known is not None and known.leader_epoch >= epoch
    require(kept, 4, f"{sentinel.name} counts its vote before it is on disk")
    used = history.identities[replayed.my_id].attempts
    fresh = (name, epoch) not in used
    require_unless(
        history.shared_id(replayed.my_id), fresh, 10, f"{sentinel.name} starts two attempts in epoch {epoch} of {name}"
    )
    used.add((name, epoch))
    history.note_vote(sentinel, name, epoch, replayed.my_id, replayed.my_id)


def _leader_elected(
    history: History, sentinel: SimSentinel, replayed: ReplayedSentinel, event: e.LeaderElected
) -> None:
    """Properties 7, 8 and 9."""
    name, master = event.subject.master, replayed.master(event)
    assert master.failover is not None
    epoch, mode = master.failover.epoch, master.failover.mode
    waiting = isinstance(master.failover.phase, WaitingForVotes)
    require(waiting, 8, f"{sentinel.name} is elected, but was not waiting for votes")
    if mode is not FailoverMode.FORCED:
        needed = max(master.voters // 2 + 1, master.settings.quorum)
        require(event.votes >= needed, 9, f"{sentinel.name} leads with {event.votes} votes and needs {needed}")
        real = history.votes_for(replayed.my_id, (name, epoch))
        require(event.votes <= real, 7, f"{sentinel.name} counts {event.votes} votes in epoch {epoch}, but got {real}")
    history.note_leader((name, epoch), Leader(replayed.my_id, mode, event.votes))
    history.cluster.leader_elected(sentinel, master, mode)


RULES: Final[Rules] = {
    e.EpochRaised: _epoch_raised,
    e.VoteCast: _vote_cast,
    e.FailoverStarted: _failover_started,
    e.VoteSaved: _vote_saved,
    e.LeaderElected: _leader_elected,
}
