"""The failover of stock: one step in each tick (protocol/failover.md 3, 4 and 5)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.state import (
    Failover,
    FailoverMode,
    Phase,
    Reconf,
    ReconfiguringReplicas,
    SelectingReplica,
    SendingPromotion,
    UpdatingConfig,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.values import Address, Epoch, Millis, Role, ServerLink
from trio_sentinel.sim.stock import agreement, links
from trio_sentinel.sim.stock.state import StockMaster, StockPeer, StockReplica, new_server_view

if TYPE_CHECKING:
    from trio_sentinel.sim.stock.engine import StockEngine

LEAST_HANDOVER_MS = 1000


# ---------------------------------------------------------------- start and end, protocol/failover.md 3.1, 3.2


def may_start(engine: StockEngine, master: StockMaster) -> bool:
    """Whether an attempt may start: the master is objectively down, has no failover, and the last attempt or vote for
    another sentinel is long ago."""
    if not master.o_down or master.failover is not None:
        return False
    before_ms = master.attempt_at_ms
    return before_ms is None or engine.now_ms - before_ms >= 2 * master.settings.failover_timeout_ms


def start(engine: StockEngine, master: StockMaster, mode: FailoverMode) -> None:
    """Start an attempt in a new epoch, which is saved only with the sentinel's own vote (Q4)."""
    state, now_ms = engine.state, engine.now_ms
    state.current_epoch += 1
    epoch = master.failover_epoch = state.current_epoch
    master.attempt_at_ms = now_ms + engine.rng.below(agreement.DESYNC_MS)
    master.failover = Failover(epoch=epoch, mode=mode, phase=WaitingForVotes(True), phase_since_ms=now_ms)
    subject = engine.subject(master)
    engine.emit(e.EpochRaised(epoch=epoch, subject=subject))
    engine.emit(
        e.FailoverStarted(subject=subject, epoch=epoch, mode=mode, attempt_at_ms=master.attempt_at_ms, at_ms=now_ms)
    )


def step(engine: StockEngine, master: StockMaster) -> None:
    """One step of the failover that runs, if one does."""
    running = master.failover
    if running is None:
        return
    match running.phase:
        case WaitingForVotes():
            _wait_start(engine, master, running)
        case SelectingReplica():
            _select(engine, master)
        case SendingPromotion(candidate):
            _send_promotion(engine, master, running, candidate)
        case WaitingForPromotion():
            if engine.now_ms - running.phase_since_ms > master.settings.failover_timeout_ms:
                _abort(engine, master, e.Abort.REPLICA_TIMEOUT)
        case ReconfiguringReplicas(promoted):
            _reconfigure(engine, master, running, promoted)
        case UpdatingConfig():
            pass


def is_ended(master: StockMaster) -> bool:
    """Whether the switch is due."""
    return master.failover is not None and isinstance(master.failover.phase, UpdatingConfig)


def _enter(engine: StockEngine, master: StockMaster, phase: Phase) -> None:
    assert master.failover is not None
    master.failover = replace(master.failover, phase=phase, phase_since_ms=engine.now_ms)


def _abort(engine: StockEngine, master: StockMaster, reason: e.Abort) -> None:
    """End an attempt. Servers keep what was ordered. The wait for the next attempt counts from the start of this
    one."""
    master.failover = None
    engine.emit(e.FailoverAborted(subject=engine.subject(master), reason=reason, at_ms=engine.now_ms))


def _wait_start(engine: StockEngine, master: StockMaster, running: Failover) -> None:
    winner, votes = agreement.count_votes(engine, master, running.epoch)
    elected = winner == engine.state.my_id
    if not elected and running.mode is not FailoverMode.FORCED:
        limit_ms = min(engine.state.timing.election_timeout_ms, master.settings.failover_timeout_ms)
        if master.attempt_at_ms is not None and engine.now_ms - master.attempt_at_ms > limit_ms:
            _abort(engine, master, e.Abort.NOT_ELECTED)
        return
    subject, now_ms = engine.subject(master), engine.now_ms
    engine.emit(e.LeaderElected(subject=subject, votes=votes if elected else 0, voters=master.voters, at_ms=now_ms))
    if engine.state.crash_after_election:
        engine.crash_now()
    _enter(engine, master, SelectingReplica())
    engine.emit(e.SelectionBegun(subject=subject))


# ---------------------------------------------------------------- selection, protocol/failover.md 3.3


def best_replica(engine: StockEngine, master: StockMaster) -> StockReplica | None:
    """The replica to promote: what passes the filters, by priority, offset and run id."""
    fit = [replica for replica in master.replicas.values() if _is_fit(engine, master, replica)]
    return min(fit, key=_rank, default=None)


def _is_fit(engine: StockEngine, master: StockMaster, replica: StockReplica) -> bool:
    """Q8: it may also say that it is a master."""
    view, timing, now_ms = replica.view, engine.state.timing, engine.now_ms
    if replica.s_down or view.link_state.disconnected or view.priority == 0:
        return False
    if now_ms - view.link_state.last_ok_at_ms > 5 * timing.ping_period_ms:
        return False
    fresh_ms = 5 * timing.ping_period_ms if master.s_down else 3 * timing.info_period_ms
    if now_ms - view.info_at_ms > fresh_ms:
        return False
    cut_off_ms = 10 * master.settings.down_after_ms
    if master.s_down and master.s_down_since_ms is not None:
        cut_off_ms += now_ms - master.s_down_since_ms
    return view.link_down_ms <= cut_off_ms


def _rank(replica: StockReplica) -> tuple[int, int, bool, str]:
    run_id = (replica.run_id or "").lower()
    return replica.view.priority, -replica.view.offset, run_id == "", run_id


def _select(engine: StockEngine, master: StockMaster) -> None:
    best = best_replica(engine, master)
    if best is None:
        _abort(engine, master, e.Abort.NO_GOOD_REPLICA)
        return
    _enter(engine, master, SendingPromotion(best.address))
    subject = engine.replica_subject(master, best.address)
    engine.emit(e.ReplicaSelected(subject=subject, address=best.address, not_chosen=(), at_ms=engine.now_ms))


# ---------------------------------------------------------------- promotion, protocol/failover.md 3.2, 3.4, 5.3


def _send_promotion(engine: StockEngine, master: StockMaster, running: Failover, candidate: Address) -> None:
    if running.mode is FailoverMode.COORDINATED:
        _send_handover(engine, master, running, candidate)
        return
    replica = master.replicas.get(candidate)
    if replica is not None and not replica.view.link_state.disconnected:
        links.say(engine, replica.view.link_state, fx.Promote(ServerLink(master.name, candidate)), answered=False)
        _promotion_sent(engine, master, candidate, None)
    elif engine.now_ms - running.phase_since_ms > master.settings.failover_timeout_ms:
        _abort(engine, master, e.Abort.REPLICA_TIMEOUT)


def _send_handover(engine: StockEngine, master: StockMaster, running: Failover, candidate: Address) -> None:
    left_ms = master.settings.failover_timeout_ms - (engine.now_ms - running.phase_since_ms)
    if left_ms < LEAST_HANDOVER_MS:
        _abort(engine, master, e.Abort.MASTER_TIMEOUT)
    elif not master.view.link_state.disconnected:
        order = fx.HandOver(master.link(), candidate.host, candidate.port, left_ms, at_once=False)
        links.say(engine, master.view.link_state, order, answered=False)
        _promotion_sent(engine, master, candidate, left_ms)


def _promotion_sent(engine: StockEngine, master: StockMaster, candidate: Address, handover_ms: Millis | None) -> None:
    subject = engine.replica_subject(master, candidate)
    engine.emit(e.PromotionSent(subject=subject, address=candidate, handover_ms=handover_ms, at_ms=engine.now_ms))
    _enter(engine, master, WaitingForPromotion(candidate))


def promotion_seen(engine: StockEngine, master: StockMaster, running: Failover, promoted: StockReplica) -> None:
    """INFO shows the chosen replica as a master. From now on the failover is not aborted (protocol/failover.md 3.4)."""
    master.config_epoch = running.epoch
    _enter(engine, master, ReconfiguringReplicas(promoted.address, True))
    engine.flush()
    subject = engine.subject(master)
    replica, now_ms = engine.replica_subject(master, promoted.address), engine.now_ms
    engine.emit(e.PromotionSeen(subject=replica, address=promoted.address, epoch=running.epoch, at_ms=now_ms))
    engine.emit(e.PromotionPublished(subject=subject, replica=replica, at_ms=now_ms))
    if engine.state.crash_after_promotion:
        engine.crash_now()
    if running.mode is FailoverMode.COORDINATED:
        for server in (master, promoted):
            links.say(engine, server.view.link_state, fx.KillClients(master.link(server.address)), answered=False)
    engine.emit(e.ReconfigurationBegun(subject=subject))
    links.publish_soon(engine, master)


# ---------------------------------------------------------------- the other replicas, protocol/failover.md 3.5


def _reconfigure(engine: StockEngine, master: StockMaster, running: Failover, promoted: Address) -> None:
    others = [replica for replica in master.replicas.values() if replica.address != promoted]
    for replica in others:
        if sum(other.reconf in (Reconf.SENT, Reconf.IN_PROGRESS) for other in others) >= master.settings.parallel_syncs:
            break
        _time_out_if_stuck(engine, master, replica, promoted)
        if replica.reconf is Reconf.NONE and not replica.view.link_state.disconnected:
            repoint(engine, master, replica, promoted)
            replica.reconf, replica.reconf_sent_at_ms = Reconf.SENT, engine.now_ms
            _reconf_sent(engine, master, replica, best_effort=False)
    _end_when_done(engine, master, running, promoted, others)


def _time_out_if_stuck(engine: StockEngine, master: StockMaster, replica: StockReplica, promoted: Address) -> None:
    """A replica without progress counts as done after a while, and gets its command again. Q13: only when another
    one could be reconfigured."""
    sent_ms, limit_ms = replica.reconf_sent_at_ms, engine.state.timing.slave_reconf_timeout_ms
    if replica.reconf is Reconf.SENT and sent_ms is not None and engine.now_ms - sent_ms > limit_ms:
        subject = engine.replica_subject(master, replica.address)
        engine.emit(e.ReconfTimedOut(subject=subject, address=replica.address))
        replica.reconf = Reconf.SENT_AGAIN
        repoint(engine, master, replica, promoted)


def _reconf_sent(engine: StockEngine, master: StockMaster, replica: StockReplica, *, best_effort: bool) -> None:
    subject, address = engine.replica_subject(master, replica.address), replica.address
    engine.emit(e.ReconfSent(subject=subject, address=address, best_effort=best_effort, at_ms=engine.now_ms))


def repoint(engine: StockEngine, master: StockMaster, replica: StockReplica, to: Address) -> None:
    """The reconfigure transaction (protocol/failover.md 6)."""
    abort = engine.valkey and replica.view.handing_over
    order = fx.Repoint(ServerLink(master.name, replica.address), to.host, to.port, abort)
    links.say(engine, replica.view.link_state, order, answered=False)


def _end_when_done(
    engine: StockEngine, master: StockMaster, running: Failover, promoted: Address, others: list[StockReplica]
) -> None:
    """Q14: while the promoted replica is down, the failover does not end, not even by its timeout."""
    chosen = master.replicas.get(promoted)
    if chosen is None or chosen.s_down:
        return
    done = (Reconf.DONE, Reconf.SENT_AGAIN)
    waiting = sum(1 for replica in others if replica.reconf not in done and not replica.s_down)
    timed_out = engine.now_ms - running.phase_since_ms > master.settings.failover_timeout_ms
    if waiting and not timed_out:
        return
    engine.emit(e.FailoverEnded(subject=engine.subject(master), timed_out=timed_out, at_ms=engine.now_ms))
    _enter(engine, master, UpdatingConfig(promoted))
    if timed_out:
        for replica in others:
            if replica.reconf in (Reconf.NONE, Reconf.IN_PROGRESS) and not replica.view.link_state.disconnected:
                repoint(engine, master, replica, promoted)
                replica.reconf = Reconf.SENT
                _reconf_sent(engine, master, replica, best_effort=True)


# ---------------------------------------------------------------- the switch, protocol/failover.md 4


def switch_to_promoted(engine: StockEngine, master: StockMaster) -> None:
    """The leader's own switch."""
    assert master.failover is not None
    promoted = master.failover.promoted
    assert promoted is not None
    switch(engine, master, promoted, master.config_epoch, None)


def switch(engine: StockEngine, master: StockMaster, new: Address, epoch: Epoch, by: StockPeer | None) -> None:
    """Change the address of a master. `by` is the sentinel whose hello had it, or None."""
    old = master.address
    replicas = [address for address in master.replicas if address != new] + ([old] if old != new else [])
    speaker = None if by is None else engine.state.subject_of_peer(master, by.run_id, by.address)
    subject = engine.subject(master)
    for replica in master.replicas.values():
        links.hang_up(engine, replica.view.link_state, "switch")
    master.replicas.clear()
    reset(engine, master, new)
    for address in replicas:
        engine.add_replica(master, address)
    engine.emit(
        e.MasterSwitched(
            subject=subject,
            old=old,
            new=new,
            announced_old_host=old.host,
            announced_new_host=new.host,
            by=speaker,
            replicas=tuple(replicas),
            replica_subjects=tuple(engine.replica_subject(master, address) for address in replicas),
            config_epoch=epoch,
            at_ms=engine.now_ms,
        )
    )
    engine.flush()


def reset(engine: StockEngine, master: StockMaster, address: Address) -> None:
    """The table of protocol/failover.md 4: what is cleared and what is kept. Q7: the time of the old server's INFO and
    its failover state are taken for the new one's. Q15: reports about the old address count for the new one."""
    old, now_ms = master.view, engine.now_ms
    links.hang_up(engine, old.link_state, "switch")
    fresh = new_server_view(ServerLink(master.name, address), address, now_ms)
    fresh.link_state.restart_clocks(now_ms)
    fresh.link_state.reconnected_at_ms, fresh.published_at_ms = old.link_state.reconnected_at_ms, old.published_at_ms
    fresh.info_at_ms = old.info_at_ms
    fresh.failover_state, fresh.failover_state_since_ms = old.failover_state, old.failover_state_since_ms
    master.view, master.address, master.run_id = fresh, address, None
    master.role, master.role_since_ms = Role.MASTER, now_ms
    master.s_down = master.o_down = False
    master.s_down_since_ms = master.o_down_since_ms = master.rebooting_since_ms = None
    master.voted_for, master.failover, master.attempt_at_ms = None, None, None
