"""How stock finds masters down, asks other sentinels, votes and counts votes (protocol/monitoring.md 7,
protocol/failover.md 1 and 2)."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.values import Address, Epoch, Millis, PeerLink, Role, RunId, Subject
from trio_sentinel.sim.stock import links
from trio_sentinel.sim.stock.state import LinkState, StockMaster, StockPeer, StockReplica

if TYPE_CHECKING:
    from trio_sentinel.sim.stock.engine import StockEngine

DESYNC_MS = 1000


# ---------------------------------------------------------------- subjectively down, protocol/monitoring.md 7.1


def check_down(engine: StockEngine, master: StockMaster, instance: StockMaster | StockReplica | StockPeer) -> None:
    """Close connections without answers, and find out whether an instance is down."""
    link_state = instance.link_state if isinstance(instance, StockPeer) else instance.view.link_state
    down_after_ms = master.settings.down_after_ms
    down = _silent_ms(engine, link_state) > down_after_ms
    links.kill_if_silent(engine, link_state, down_after_ms)
    if instance is master:
        down = down or _claims_to_follow(engine, master) or _slow_to_return(engine, master)
    if down == instance.s_down:
        return
    instance.s_down = down
    subject, address, run_id = _called(engine, master, instance)
    if down:
        instance.s_down_since_ms = engine.now_ms
        engine.emit(e.WentDown(subject=subject, address=address, run_id=run_id, at_ms=engine.now_ms))
    else:
        if not isinstance(instance, StockPeer):
            instance.view.script_killed = False
        engine.emit(e.CameBack(subject=subject, address=address, run_id=run_id))


def _silent_ms(engine: StockEngine, link_state: LinkState) -> Millis:
    if link_state.ping_since_ms is not None:
        return engine.now_ms - link_state.ping_since_ms
    return engine.now_ms - link_state.last_ok_at_ms if link_state.disconnected else 0


def _claims_to_follow(engine: StockEngine, master: StockMaster) -> bool:
    limit_ms = master.settings.down_after_ms + 2 * engine.state.timing.info_period_ms
    return master.role is Role.REPLICA and engine.now_ms - master.role_since_ms > limit_ms


def _slow_to_return(engine: StockEngine, master: StockMaster) -> bool:
    since_ms = master.rebooting_since_ms
    return since_ms is not None and engine.now_ms - since_ms > master.settings.reboot_down_after_ms


def _called(
    engine: StockEngine, master: StockMaster, instance: StockMaster | StockReplica | StockPeer
) -> tuple[Subject, Address | None, RunId | None]:
    if isinstance(instance, StockPeer):
        return engine.state.subject_of_peer(master, instance.run_id, instance.address), None, instance.run_id
    if instance is master:
        return engine.subject(master), master.address, None
    return engine.replica_subject(master, instance.address), instance.address, None


# ---------------------------------------------------------------- objectively down, protocol/monitoring.md 7.2


def check_objectively_down(engine: StockEngine, master: StockMaster) -> None:
    """Find out whether a master is objectively down. Only reports of the last five seconds count, and no votes."""
    agreed = 1 + sum(1 for peer in master.peers.values() if peer.master_down)
    down = master.s_down and agreed >= master.settings.quorum
    if down == master.o_down:
        return
    master.o_down = down
    subject = engine.subject(master)
    if down:
        master.o_down_since_ms = engine.now_ms
        quorum, now_ms = master.settings.quorum, engine.now_ms
        engine.emit(e.AgreedDown(subject=subject, agreed=agreed, quorum=quorum, stand_at_ms=now_ms, at_ms=now_ms))
    else:
        engine.emit(e.NoLongerAgreed(subject=subject))


# ---------------------------------------------------------------- asking, protocol/monitoring.md 7.3


def ask_peers(engine: StockEngine, master: StockMaster, *, forced: bool) -> None:
    """Ask every other sentinel whether the master is down, and for its vote while a failover runs. Q9: again in every
    tick until there is an answer. Q1: under the *current* epoch instead of the attempt's."""
    timing, now_ms = engine.state.timing, engine.now_ms
    for peer in master.peers.values():
        age_ms = now_ms - peer.replied_at_ms
        if age_ms > 5 * timing.ask_period_ms:
            peer.master_down, peer.voted_for = False, None
        if not master.s_down or peer.link_state.disconnected or not (forced or age_ms >= timing.ask_period_ms):
            continue
        candidate = None if master.failover is None else engine.state.my_id
        link, about = PeerLink(peer.run_id), master.address
        question = fx.AskPeer(link, master.name, about, about.host, engine.state.current_epoch, candidate)
        links.say(engine, peer.link_state, question)


# ---------------------------------------------------------------- votes, protocol/failover.md 2


def vote(engine: StockEngine, master: StockMaster, epoch: Epoch, candidate: RunId) -> tuple[RunId | None, Epoch]:
    """Vote for another sentinel or for itself, and return the vote of `epoch` or an older one
    (protocol/failover.md 2.2)."""
    state, subject = engine.state, engine.subject(master)
    if epoch > state.current_epoch:
        state.current_epoch = epoch
        engine.flush()
        engine.emit(e.EpochRaised(epoch=epoch, subject=subject))
    if master.leader_epoch < epoch and state.current_epoch <= epoch:
        master.voted_for, master.leader_epoch = candidate, state.current_epoch
        engine.flush()  # Q3: a vote that could not be saved is sent, too
        attempt_at_ms = None
        if candidate != state.my_id:
            attempt_at_ms = master.attempt_at_ms = engine.now_ms + engine.rng.below(DESYNC_MS)
        engine.emit(
            e.VoteCast(subject=subject, candidate=candidate, epoch=master.leader_epoch, attempt_at_ms=attempt_at_ms)
        )
    return master.voted_for, master.leader_epoch


def count_votes(engine: StockEngine, master: StockMaster, epoch: Epoch) -> tuple[RunId | None, int]:
    """The present winner of the election, or None, and its votes (protocol/failover.md 2.3). Q1: votes count when their
    epoch is the *current* one, not the attempt's."""
    votes: Counter[RunId] = Counter()
    for peer in master.peers.values():
        if peer.voted_for is not None and peer.vote_epoch == engine.state.current_epoch:
            votes[peer.voted_for] += 1
    favourite = max(votes, key=lambda run_id: votes[run_id], default=None)
    mine, mine_epoch = vote(engine, master, epoch, favourite or engine.state.my_id)
    if mine is not None and mine_epoch == epoch:
        votes[mine] += 1
    winner = max(votes, key=lambda run_id: votes[run_id], default=None)
    if winner is None or votes[winner] < max(master.voters // 2 + 1, master.settings.quorum):
        return None, 0
    return winner, votes[winner]
