"""Questions to another sentinel: whether it finds a master down, and for whom it votes (protocol/monitoring.md 7.3)."""

from __future__ import annotations

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import (
    AskPeer,
    Effect,
)
from trio_sentinel.model.observations import (
    NEVER_MS,
    Opinion,
    PeerObservation,
)
from trio_sentinel.model.observe import links
from trio_sentinel.model.peers import trust
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    FailoverMode,
    Master,
    SelectingReplica,
    WaitingForVotes,
)
from trio_sentinel.model.values import (
    Millis,
)


def _asking(s: Situation, master: Master) -> bool:
    """Whether peers are asked now: while the master is down, and for votes when an operator requested a failover. This
    sentinel's own vote must be on disk before anybody is asked for another (defect Q4)."""
    running = master.failover
    if s.state.tilt_since_ms is not None:
        return False
    if running is not None and isinstance(running.phase, WaitingForVotes):
        if not running.phase.vote_saved:
            return False
        return master.s_down or running.mode is not FailoverMode.AUTOMATIC
    if running is not None and isinstance(running.phase, SelectingReplica) and running.mode is FailoverMode.AUTOMATIC:
        return True  # if the master comes back now, their answers decide
    return master.s_down or _confirms(master)


def _confirms(master: Master) -> bool:
    """Whether a leader in durable mode asks its voters again (``decide/durable.py``)."""
    running = master.failover
    return running is not None and isinstance(running.phase, SelectingReplica) and bool(running.phase.frozen)


def _matter(master: Master) -> tuple[Millis | None, int | None, bool]:
    return master.s_down_since_ms, None if master.failover is None else master.failover.epoch, _confirms(master)


def _ask_due_ms(s: Situation, master: Master, opinion: Opinion) -> Millis:
    """Immediately when the question is a new one or the peer may answer otherwise now, else once in an asking period
    (protocol/monitoring.md 7.3)."""
    if opinion.asking.in_flight or not _asking(s, master):
        return NEVER_MS
    if opinion.asking.sent_at_ms is None or opinion.asked_about != _matter(master):
        return s.now_ms
    if opinion.ask_again and not opinion.master_down:
        return s.now_ms
    return opinion.asking.sent_at_ms + s.state.timing.ask_period_ms


def ask(s: Situation, master: Master, observed: PeerObservation, opinion: Opinion, effects: list[Effect]) -> Millis:
    """Ask a peer if that is due; returns when to look again."""
    due_ms = _ask_due_ms(s, master, opinion)
    if s.now_ms < due_ms:
        return due_ms
    observed.send(opinion.asking, s.now_ms)
    opinion.asked_about = _matter(master)
    opinion.ask_again = False
    running = master.failover
    effects.append(
        AskPeer(
            peer=observed.link,
            master=master.name,
            address=master.address,
            announced_host=s.state.announced_host(master.address.host),
            epoch=s.state.current_epoch if running is None else running.epoch,  # defect Q1: the attempt's own epoch
            candidate=None if running is None else s.state.my_id,
        )
    )
    return NEVER_MS


def answered(s: Situation, heard: i.OpinionHeard) -> tuple[str, ...] | None:
    """A peer has answered. That counts only if it is about the current address of the master (defect Q15)."""
    peer = s.observations.peers.get(heard.peer.run_id)
    if peer is not None:
        links.note_reply(s, peer)
    opinion = s.observations.opinions.get((heard.master, heard.peer.run_id))
    master = s.state.masters.get(heard.master)
    if opinion is None or master is None:
        return None
    opinion.asking.end()
    s.due_sooner.append(opinion)
    if heard.down is None or peer is None:
        return None
    if not trust.may_answer(s.state, peer.run_id, peer.address, proven=peer.proven):
        return None
    if heard.address == master.address:
        opinion.answered_at_ms = s.now_ms
        opinion.master_down = heard.down
        if heard.down:
            opinion.agreed_at_ms = s.now_ms
        if heard.leader is not None:
            opinion.voted_for = heard.leader
            opinion.vote_epoch = heard.leader_epoch
        asked_about = opinion.asked_about
        if heard.leader == s.state.my_id and asked_about is not None and asked_about[1:] == (heard.leader_epoch, True):
            opinion.confirmed = heard.leader_epoch
    return (heard.master,)


def ask_again(s: Situation, master: Master) -> None:
    """A peer that asks has marked the master as down. The others may have by now: ask those that have not agreed."""
    for run_id in master.peers:
        opinion = s.opinion(master, run_id)
        opinion.ask_again = opinion.ask_again or not opinion.master_down
        s.due_sooner.append(opinion)
