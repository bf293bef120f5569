"""Planted mistakes with the choice of a replica, its promotion, and the end of a failover."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from msgspec.structs import replace

from tests.sim.properties.defects.planting import AVOIDABLE_LOSS, FAILOVERS, Defect, Patch, without_assertions
from trio_sentinel.model import effects as fx
from trio_sentinel.model import engine, evolve, react, replay
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import attempt, election, failover, handover
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.observe import links
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.model.servers import identity, selection
from trio_sentinel.model.servers.data import ranking, waits
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
    Reconf,
    ReconfiguringReplicas,
    UpdatingConfig,
    WaitingForPromotion,
    WaitingForVotes,
)
from trio_sentinel.model.values import Address, Role
from trio_sentinel.sim.fast.server import FakeServer

LONG_CUTS = (
    ("sentinels", 1),
    ("quorum", 1),
    ("replicas", 1),
    ("lasting", 1.0),
    ("pause_ms", 400_000),
    ("faults_ms", 1_500_000),
    ("write_ms", 1000),
    ("save_ms", (1, 1100)),
)
"""The only replica loses its link to the master for more than five minutes, and then the master dies. Nobody may be
promoted then. Property 35 would ask for it all the same, but not of a sentinel that saves so slowly."""


def _filter_forgotten(code: Code) -> Callable[[Patch], None]:
    def plant(patch: Patch) -> None:
        disqualified = ranking.disqualified

        def planted(s: Situation, master: Master, replica: Any, **more: Any) -> Reason | None:
            found = disqualified(s, master, replica, **more)
            return None if found is not None and found.code == code.value else found

        patch.setattr(ranking, "disqualified", planted)
        patch.setattr(selection, "disqualified", planted)
        if code is Code.CUT_OFF:  # the second line of defence
            patch.setattr(waits, "staleness", lambda s, master, replica: None)

    return plant


def _worst_replica(patch: Patch) -> None:
    """The replica with the smallest offset is chosen."""

    rank_of = ranking._rank_of

    def planted(*arguments: Any) -> ranking.Rank:
        found = rank_of(*arguments)
        return found._replace(position=(-found.offset,))

    patch.setattr(ranking, "_rank_of", planted)


def _role_ignored(patch: Patch) -> None:
    """A server that reports itself as a master is preferred (the opposite of defect Q8)."""
    rank = ranking.rank

    def planted(s: Situation, master: Master, **more: bool) -> ranking.Ranking:
        found = rank(s, master, **more)
        masters = [one for one in found.behind if master.replicas[one].role is Role.MASTER]
        return replace(found, best=masters[0]) if masters else found

    patch.setattr(ranking, "rank", planted)
    patch.setattr(selection, "rank", planted)


def _follow_itself(patch: Patch) -> None:
    """A replica is ordered to follow itself."""

    def myself(s: Situation, event: e.ReconfSent) -> Iterator[fx.Effect]:
        link = s.state.masters[event.subject.master].link(event.address)
        yield fx.Repoint(link, event.address.host, event.address.port, abort_handover=False)

    patch.setitem(react.REACT, e.ReconfSent, myself)


def _handover_to_another(patch: Patch) -> None:
    """FAILOVER TO has the address of another replica than the selected one."""

    def another(s: Situation, event: e.PromotionSent) -> Iterator[fx.Effect]:
        if event.handover_ms is None:
            yield from sent(s, event)
            return
        master = s.state.masters[event.subject.master]
        to = next((address for address in master.replicas if address != event.address), event.address)
        host = s.state.announced_host(to.host)
        yield fx.HandOver(master.link(), host, to.port, event.handover_ms, at_once=event.caught_up)

    sent = react.REACT[e.PromotionSent]
    patch.setitem(react.REACT, e.PromotionSent, another)


def _promotion_sent_to_all(patch: Patch) -> None:
    """Each replica is ordered to become a master."""

    def planted(s: Situation, event: e.PromotionSent) -> Iterator[fx.Effect]:
        master = s.state.masters[event.subject.master]
        yield from (fx.Promote(master.link(address)) for address in master.replicas)

    patch.setitem(react.REACT, e.PromotionSent, planted)


def _aborted_after_the_promotion(patch: Patch) -> None:
    """The failover is aborted when the reconfiguration of replicas takes too long."""
    without_assertions(patch)
    reconfigure = failover.PHASE_RULES[ReconfiguringReplicas]

    def planted(s: Situation, master: Master, running: Any, phase: Any) -> Iterator[e.Event]:
        if phase.published and attempt.out_of_time(s, master, running):
            yield attempt.abort(s, master, e.Abort.REPLICA_TIMEOUT)
        else:
            yield from reconfigure(s, master, running, phase)

    def forget(state: Any, event: e.FailoverAborted) -> None:
        state.masters[event.subject.master].failover = None

    patch.setitem(failover.PHASE_RULES, ReconfiguringReplicas, planted)
    patch.setitem(evolve.EVOLVE, e.FailoverAborted, forget)


def _clients_get_it_too_early(patch: Patch) -> None:
    """Clients get the promoted address before it is on the disk."""
    without_assertions(patch)

    def seen(master: Master) -> Address:
        phase = None if master.failover is None else master.failover.phase
        return phase.promoted if isinstance(phase, ReconfiguringReplicas | UpdatingConfig) else master.address

    patch.setattr(Master, "current_address", property(seen))


def _clients_get_it_at_the_switch(patch: Patch) -> None:
    """Clients get the old address until all replicas are reconfigured."""
    without_assertions(patch)
    patch.setattr(Master, "current_address", property(lambda master: master.address))


def _promotion_counts_when_sent(patch: Patch) -> None:
    """The promotion counts when it is sent, not when INFO shows it."""

    def granted(s: Situation, master: Master, running: Any, phase: WaitingForPromotion) -> Iterator[e.Event]:
        subject = s.state.subject_of_replica(master, phase.candidate)
        yield e.PromotionSeen(subject=subject, address=phase.candidate, epoch=running.epoch, at_ms=s.now_ms)

    patch.setitem(failover.PHASE_RULES, WaitingForPromotion, granted)


def _promotion_published_early(patch: Patch) -> None:
    """Hellos have the new epoch before they have the new address (the first finding of the simulator)."""
    seen = evolve.EVOLVE[e.PromotionSeen]

    def early(state: Any, event: e.PromotionSeen) -> None:
        seen(state, event)
        state.masters[event.subject.master].config_epoch = event.epoch

    patch.setitem(evolve.EVOLVE, e.PromotionSeen, early)
    patch.setattr(fx.SayHello, "audible", False)


def _promotion_not_saved(patch: Patch) -> None:
    """The new address is published while the file still has the old one."""
    patch.setattr(replay, "_configuration_to_save", lambda master: (master.address, master.config_epoch))


def _failover_kept_after_a_switch(patch: Patch) -> None:
    """A switch does not end the failover."""
    switched = evolve.EVOLVE[e.MasterSwitched]

    def planted(state: Any, event: e.MasterSwitched) -> None:
        running = state.masters[event.subject.master].failover
        switched(state, event)
        state.masters[event.subject.master].failover = running

    patch.setitem(evolve.EVOLVE, e.MasterSwitched, planted)


def _progress_kept_after_a_switch(patch: Patch) -> None:
    """The progress of the replicas is not reset at the switch."""
    without_assertions(patch)
    switched = evolve.EVOLVE[e.MasterSwitched]

    def planted(state: Any, event: e.MasterSwitched) -> None:
        master = state.masters[event.subject.master]
        marks = {address: replica.reconf for address, replica in master.replicas.items()}
        switched(state, event)
        for address, replica in master.replicas.items():
            replica.reconf = marks.get(address, Reconf.NONE)

    patch.setitem(evolve.EVOLVE, e.MasterSwitched, planted)


def _peers_removed_by_a_switch(patch: Patch) -> None:
    """A switch removes the other sentinels."""
    switched = evolve.EVOLVE[e.MasterSwitched]

    def planted(state: Any, event: e.MasterSwitched) -> None:
        switched(state, event)
        state.masters[event.subject.master].peers.clear()

    patch.setitem(evolve.EVOLVE, e.MasterSwitched, planted)


def _promotion_forgotten_by_reset(patch: Patch) -> None:
    """RESET during a promotion brings the old address back, with the new epoch."""
    patch.setattr(failover, "conclude", lambda s, master: iter(()))
    patch.setitem(evolve.EVOLVE, e.MasterReset, _reset_anyway)


def _reset_anyway(state: Any, event: e.MasterReset) -> None:
    master = state.masters[event.subject.master]
    evolve._start_afresh(master, event.at_ms)
    master.replicas.clear()
    master.peers.clear()


def _all_at_once(patch: Patch) -> None:
    """All replicas are reconfigured at once."""
    without_assertions(patch)
    reconfigure = failover.PHASE_RULES[ReconfiguringReplicas]

    def planted(s: Situation, master: Master, running: Any, phase: Any) -> Iterator[e.Event]:
        if phase.published:
            for replica in master.replicas.values():
                fit = replica.address != phase.promoted and s.server(master, replica.address).command.open
                if replica.reconf is Reconf.NONE and fit:
                    yield failover._reconf_sent(s, master, replica, best_effort=False)
                    return
        yield from reconfigure(s, master, running, phase)

    patch.setitem(failover.PHASE_RULES, ReconfiguringReplicas, planted)


def _select_unelected(patch: Patch) -> None:
    """Every candidate becomes leader without an election."""

    def elected(s: Situation, master: Master) -> Iterator[e.Event]:
        running = master.failover
        if running is not None and isinstance(running.phase, WaitingForVotes) and running.phase.vote_saved:
            subject = s.state.subject_of_master(master)
            yield e.LeaderElected(subject=subject, votes=master.votes_needed, voters=master.voters, at_ms=s.now_ms)
            yield e.SelectionBegun(subject=subject)

    rules = tuple(elected if rule is election.check_election else rule for rule in engine.RULES)
    patch.setattr(engine, "RULES", rules)


def _no_time_limit(patch: Patch) -> None:
    """No phase before the promotion has a time limit, and a silent replica is waited for (defect Q14)."""
    for module in (attempt, failover):
        patch.setattr(module, "ends_ms", lambda s, master, running: NEVER_MS - 1)
    patch.setattr(failover, "_lost_at_ms", lambda s, master, running, candidate: NEVER_MS)
    patch.setattr(failover, "_was_lost", lambda s, master, running, candidate: False)
    patch.setattr(identity, "run_id_changed", lambda s, master, address, since_ms: False)


def _questions_stay_open(patch: Patch) -> None:
    """A question over a lost connection still counts as unanswered, so the peer is never asked again."""
    patch.setattr(links, "forget_questions", lambda s, link: None)


def _dead_replica_waited_for(patch: Patch) -> None:
    """A replica that dies during its synchronisation is waited for until the failover runs out of time."""
    is_late = failover._is_late

    def planted(replica: Any, now_ms: int, timeout_ms: int) -> bool:
        return replica.reconf is not Reconf.IN_PROGRESS and is_late(replica, now_ms, timeout_ms)

    patch.setattr(failover, "_is_late", planted)


def _writers_stay_paused(patch: Patch) -> None:
    """RESET and REMOVE during a coordinated failover leave the clients paused."""
    patch.setattr(failover, "unpause_writers", lambda s, master: iter(()))


def forced_handovers(patch: Patch) -> None:
    """FAILOVER has FORCE TIMEOUT 10, so only the leader checks that the replica has everything."""
    hand_over = FakeServer.hand_over
    patch.setattr(FakeServer, "hand_over", lambda server, to, timeout_ms: hand_over(server, to, 10, forced=True))


def _last_writes_forgotten(patch: Patch) -> None:
    """Neither the leader nor the master waits until the replica has what the paused master has written."""
    forced_handovers(patch)
    patch.setattr(handover, "_has_caught_up", lambda s, master, phase: True)
    patch.setattr(handover.comparison, "missing_keys", lambda s, master, address: None)  # the second line of defence


DEFECTS: dict[str, Defect] = {
    "priority 0 is promoted": Defect(_filter_forgotten(Code.PRIORITY_ZERO), ("16",), (*FAILOVERS, ("priorities", 8))),
    "a replica that is down is promoted": Defect(_filter_forgotten(Code.REPLICA_DOWN), ("16", "29"), FAILOVERS),
    "a server that says it is a master is promoted": Defect(
        _role_ignored,
        AVOIDABLE_LOSS,
        (("replica restarts as master", 1), ("freeze server", 1)),
        (("replicas", 4), ("down_after_ms", 300), ("pause_ms", 700), ("faults_ms", 15_000), ("write_ms", 100)),
    ),
    "a replica that was cut off for too long is promoted": Defect(
        _filter_forgotten(Code.CUT_OFF),
        ("16",),
        (("cut", 2), ("kill server", 1)),
        LONG_CUTS,
    ),
    "the worst replica is promoted": Defect(
        _worst_replica,
        AVOIDABLE_LOSS,
        (("one-way cut", 10), ("power off server", 1)),
        (
            *(("sentinels", 1), ("quorum", 1), ("replicas", 4)),
            *(("lasting", 1.0), ("faults_ms", 8000), ("pause_ms", 500), ("write_ms", 100)),
        ),
    ),
    "a replica follows itself": Defect(_follow_itself, ("14",)),
    "a handover to another replica": Defect(
        _handover_to_another, ("13",), (("operator coordinated", 10), ("kill server", 1)), (("replicas", 3),)
    ),
    "a switchover forgets the last writes": Defect(
        _last_writes_forgotten,
        ("38",),
        (("operator switchover", 10), ("slow link", 3)),
        (("write_ms", 20), ("latency_ms", (5, 20))),
    ),
    "all replicas are promoted": Defect(_promotion_sent_to_all, ("13",)),
    "a failover is aborted after the promotion": Defect(
        _aborted_after_the_promotion,
        ("17",),
        (("orders refused", 8), ("kill server", 4), ("operator failover", 4)),
        (("replicas", 4), ("failover_timeout_ms", 1000)),
    ),
    "clients get the promoted address too early": Defect(_clients_get_it_too_early, ("23",)),
    "clients get the old address until the switch": Defect(_clients_get_it_at_the_switch, ("23",)),
    "a promotion counts before INFO shows it": Defect(_promotion_counts_when_sent, ("14",)),
    "a promotion is published before it is saved": Defect(_promotion_published_early, ("15", "1", "21", "22")),
    "the promoted address is not in the file": Defect(_promotion_not_saved, ("15",)),
    "a failover continues after its switch": Defect(
        _failover_kept_after_a_switch, ("24", "21", "10", "InvariantViolation")
    ),
    "the progress of replicas is kept after a switch": Defect(
        _progress_kept_after_a_switch, ("24",), FAILOVERS, (("replicas", 3),)
    ),
    "a switch removes the peers": Defect(_peers_removed_by_a_switch, ("27",)),
    "a reset undoes a promotion": Defect(
        _promotion_forgotten_by_reset,
        ("21", "22", "InvariantViolation"),
        (("kill server", 3), ("operator failover", 8), ("operator reset", 16)),
        (("pause_ms", 60), ("replicas", 4), ("latency_ms", (20, 60))),
    ),
    "parallel-syncs is ignored": Defect(_all_at_once, ("19",), FAILOVERS, (("replicas", 4),)),
    "a candidate does not wait for votes": Defect(_select_unelected, ("7", "8")),
    "phases of a failover have no time limit": Defect(
        _no_time_limit,
        ("29", "30", "31"),
        (("power off server", 6), ("kill server", 3)),
        (
            ("latency_ms", (40, 100)),
            ("pause_ms", 400),
            ("faults_ms", 20_000),
            ("sentinels", 1),
            ("quorum", 1),
            ("replicas", 1),
        ),
    ),
    "a question stays open after its connection is lost": Defect(
        _questions_stay_open,
        ("29", "32"),
        (("crash sentinel at a point", 8), ("freeze server", 4), ("kill server", 4)),
        (("latency_ms", (40, 120)), ("pause_ms", 600)),
    ),
    "a dead replica delays the others": Defect(
        _dead_replica_waited_for,
        ("next replica",),
        (("kill server", 3), ("death in synchronisation", 5)),
        (("replicas", 4), ("resync_ms", (1000, 3000)), ("backlog_writes", 2), ("failover_timeout_ms", 20_000)),
    ),
    "writers stay paused when their failover is removed": Defect(
        _writers_stay_paused, ("writers",), (("operator forgets handover", 5), ("kill server", 1))
    ),
}
