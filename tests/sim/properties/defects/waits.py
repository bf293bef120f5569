"""Rules of stock sentinels, put back: who waits though it could succeed, and whose data are promoted."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from tests.sim.properties.defects.planting import AVOIDABLE_LOSS, LOST_WRITES, SPLIT_BRAIN, Defect, Patch
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import conflicts, failover, topology
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.model.servers import selection
from trio_sentinel.model.servers.data import positions, ranking, restarts, waits
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, ReconfiguringReplicas, Replica
from trio_sentinel.sim.properties import failovers

DEATHS = (("kill server", 5), ("power off server", 5), ("crash sentinel", 3), ("crash sentinel at a point", 5))
ZONES = (("zone cut off", 5), ("kill server", 1))
LASTING = (("failover_timeout_ms", 180_000), ("quiet_ms", 60_000), ("lasting", 0.5), ("faults_ms", 8000))
LONG_COPIES = (*LASTING, ("resync_ms", (30_000, 60_000)), ("backlog_writes", 0), ("pause_ms", 3000))
TWO_DEATHS = (("lasting", 1.0), ("faults_ms", 15_000), ("pause_ms", 5000), ("write_ms", 50), ("latency_ms", (40, 60)))
"""The new master accepts a write before the other replica follows it, so that replica needs a full copy."""
QUICK_RESTARTS = (("down_after_ms", 5000), ("pause_ms", 10_000))
FOR_LONG = (("replicas", 3), ("faults_ms", 240_000), ("pause_ms", 30_000), ("write_ms", 1000))


def _long_wait_after_each_attempt(patch: Patch) -> None:
    """Nobody stands again for twice `failover-timeout` after an attempt, or after a vote for another."""

    def planted(s: Situation, master: Master) -> int:
        began_ms = master.attempt_at_ms
        return 0 if began_ms is None else began_ms + 2 * master.settings.failover_timeout_ms

    patch.setattr(candidacy, "next_attempt_at_ms", planted)


def _long_wait_after_a_lost_election(patch: Patch) -> None:
    """Whoever lost an election that another may have won waits for twice `failover-timeout`. All candidates start
    together, because taking turns makes a split vote too rare for a short search."""
    soon = candidacy.after_lost_election_ms
    patch.setattr(candidacy, "stand_delay_ms", lambda s, master: 0)

    def planted(s: Situation, master: Master, running: Any, votes: int, most_votes: int) -> int:
        again_ms = soon(s, master, running, votes, most_votes)
        return again_ms + (2 * master.settings.failover_timeout_ms if most_votes >= master.votes_needed else 0)

    patch.setattr(candidacy, "after_lost_election_ms", planted)


def leader_waits_for_a_dead_master(patch: Patch) -> None:
    """The promoted replica dies, and its leader goes by the old address until `failover-timeout`."""
    reconfigure = failover.PHASE_RULES[ReconfiguringReplicas]

    def planted(s: Situation, master: Master, running: Any, phase: Any) -> Iterator[e.Event]:
        late = s.now_ms - running.phase_since_ms > master.settings.failover_timeout_ms
        if late or not master.replicas[phase.promoted].s_down:
            yield from reconfigure(s, master, running, phase)

    patch.setitem(failover.PHASE_RULES, ReconfiguringReplicas, planted)


def _longest_offset_wins(patch: Patch) -> None:
    """Whatever history it belongs to."""
    rank_of = ranking._rank_of

    def planted(*arguments: Any) -> ranking.Rank:
        found = rank_of(*arguments)
        return found._replace(position=(found.offset,))

    patch.setattr(ranking, "_rank_of", planted)


def _empty_replica(patch: Patch) -> None:
    """A replica that waits for its first copy counts as complete, and is promoted."""
    is_in_sync = positions.is_in_sync

    def planted(s: Situation, master: Master, replica: Replica) -> bool:
        return s.server(master, replica.address).keys == 0 or is_in_sync(s, master, replica)

    patch.setattr(positions, "is_in_sync", planted)


def _last_replica_is_refused(patch: Patch) -> None:
    """A replica that has lost its link a moment before the master failed is never promoted."""
    disqualified = ranking.disqualified

    def planted(s: Situation, master: Master, replica: Replica, **how: Any) -> Reason | None:
        limit_ms = master.settings.down_after_ms + 1000 + s.now_ms - (master.s_down_since_ms or s.now_ms)
        if s.server(master, replica.address).master_link_down_ms > limit_ms:
            return because(Code.OUT_OF_SYNC)
        return disqualified(s, master, replica, **how)

    patch.setattr(ranking, "disqualified", planted)


def _two_masters_under_one_epoch(patch: Patch) -> None:
    """Sentinels follow only a higher epoch, so each side keeps its own master."""
    patch.setattr(conflicts, "settle", lambda s, hello, switch: ())


def restart_goes_unnoticed(patch: Patch) -> None:
    """A master that is back in time is the master, whatever it has lost."""
    patch.setattr(restarts, "successors", lambda s, master: [])


def old_master_is_left_alone(patch: Patch) -> None:
    """A master that was replaced gets its order only after it has been back for eight seconds."""
    patch.setattr(topology, "_was_replaced", lambda *_: False)


def blind_sentinel_stands_first(patch: Patch) -> None:
    """Whether a candidate sees anybody to promote plays no part, and its attempt keeps the others waiting."""
    patch.setattr(selection, "sees_a_successor", lambda s, master: True)
    _long_wait_after_each_attempt(patch)


WAITS: dict[str, tuple[Callable[[Patch], None], str]] = {
    "after each attempt": (_long_wait_after_each_attempt, "master"),
    "after a lost election": (_long_wait_after_a_lost_election, "machine"),
    "for a dead master": (leader_waits_for_a_dead_master, "master"),
}
"""They show when one step of a failover goes wrong: `tests/sim/scopes` finds them in these situations."""


def _no_waits(patch: Patch) -> None:
    """Property 49 would end the run before the meter has counted."""
    patch.setattr(waits, "_likely_to_have_more", lambda *_: iter(()))
    patch.setattr(waits, "earliest_promotion_ms", lambda *_: 0)
    patch.setattr(failovers, "_lacks_writes", lambda *_: False)


DEFECTS: dict[str, Defect] = {
    "a long wait after each attempt": Defect(
        _long_wait_after_each_attempt,
        ("29", "35"),
        (("kill server", 5),),
        (*LASTING, ("quiet_ms", 70_000), ("lasting", 0.4), ("replicas", 1), ("pause_ms", 600), ("down_after_ms", 300)),
    ),
    "a long wait after a lost election": Defect(
        _long_wait_after_a_lost_election,
        ("29", "35"),
        (("kill server", 5), ("crash sentinel", 2)),  # the vote of one dead sentinel stays unknown
        (*LASTING, ("lasting", 1.0), ("save_ms", (1, 950)), ("replicas", 4), ("pause_ms", 100), ("faults_ms", 350)),
    ),
    "the last replica is refused for ever": Defect(
        _last_replica_is_refused,
        ("29", "35"),
        (("kill server", 5),),
        (*LONG_COPIES, *TWO_DEATHS, ("down_after_ms", 2000)),
    ),
    "two masters stay under one epoch": Defect(
        _two_masters_under_one_epoch,
        ("30", "31", "35"),
        (("operator failover", 4), ("partition", 2), ("cut", 2)),
        (("replicas", 4), ("sentinels", 5), ("quorum", 3), ("pause_ms", 200), ("faults_ms", 4000)),
    ),
    "a restart of the master goes unnoticed": Defect(
        restart_goes_unnoticed, AVOIDABLE_LOSS, (("older file", 5),), (*QUICK_RESTARTS, ("sync_delay_ms", 5000))
    ),
    "an old master is left alone": Defect(
        old_master_is_left_alone, SPLIT_BRAIN, (("freeze server", 5), ("kill server", 5)), (("pause_ms", 10_000),)
    ),
    "the longest offset wins": Defect(_longest_offset_wins, AVOIDABLE_LOSS, ZONES, FOR_LONG),
    "an empty replica is promoted": Defect(
        _empty_replica,
        LOST_WRITES,  # mostly in place of a master that is dead for a moment, which is not the class "avoidable"
        (("server loses data", 3), ("freeze server", 5), ("kill server", 5)),
        (("replicas", 1), ("resync_ms", (10_000, 60_000)), ("down_after_ms", 300), ("faults_ms", 15_000)),
    ),
    "nobody waits for a server with more data": Defect(
        _no_waits,
        LOST_WRITES,
        (("cold start", 1),),
        (("down_after_ms", 300), ("pause_ms", 20_000), ("faults_ms", 40_000)),
    ),
}
