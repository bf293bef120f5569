"""Why a failover would work now, or would not: all reasons about one master, from the rules that decide."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from trio_sentinel.model import views
from trio_sentinel.model.decide import liveness, member_expiry
from trio_sentinel.model.diagnosis import advice, blockers, durability, master_health, outage, progress
from trio_sentinel.model.diagnosis.causes import Diagnosis
from trio_sentinel.model.diagnosis.members import ReplicaOutlook, of_peer, of_replica
from trio_sentinel.model.observations import Observations
from trio_sentinel.model.peers import candidacy, silence
from trio_sentinel.model.reasons.reason import NO_VOTES, Code, Reason, can_vote
from trio_sentinel.model.servers.comparison import replicas as comparison
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master, SentinelState
from trio_sentinel.model.values import Address, Millis, RunId

IN_PASSING = frozenset(
    code.value for code in (Code.SCRIPT, Code.SERVICE, Code.REPLACED, Code.WRONG_PASSWORD, Code.PASSWORD_MISSING)
) | {Code.OPTIONAL_SERVICE.value, Code.DISK_FULL.value}
"""Problems of this sentinel that do not keep it from a failover. A master that refuses its login even causes one."""


class Outlook(Struct, frozen=True, kw_only=True):
    """What would become of an automatic failover of one master now."""

    own: tuple[Reason, ...]
    """Why this sentinel alone could not do its part."""

    reasons: tuple[Reason, ...]
    """What stands in the way; empty if it would work."""
    problems: tuple[Reason, ...]
    """What is wrong although it would work."""
    incident: Diagnosis | None
    """The cause and the next step, if clients cannot write or this sentinel reaches no majority."""
    awaits: Reason | None
    """What a running failover waits for."""
    successor: Address | None
    """The replica that would be promoted, or the one that a running failover has chosen."""
    led_elsewhere: bool
    """Whether this sentinel could not lead it, and enough others are there."""
    replicas: Mapping[Address, ReplicaOutlook]
    sentinels: Mapping[RunId, tuple[Reason, ...]]
    """Why each other sentinel could not vote, or what is wrong with what it says."""
    not_compared: tuple[Reason, ...] = ()
    """What is left out of the comparison of the replicas with the master."""
    reaches_majority: bool = True
    """If not, no hint and no step changes a server."""
    promise: durability.Promise | None = None


class _NoDice:
    """An explanation draws no random numbers."""

    def below(self, limit: int) -> int:
        raise AssertionError("an explanation must not depend on chance")


def situation_at(state: SentinelState, observations: Observations, now_ms: Millis) -> Situation:
    """For those who only want to know what the rules say."""
    return Situation(state=state, observations=observations, rng=_NoDice(), now_ms=now_ms)


def outlook(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Outlook:
    """Look at one master, without changing anything."""
    s = situation_at(state, observations, now_ms)
    if master.o_down:
        s.candidacies = dict.fromkeys(name for name, other in state.masters.items() if candidacy.is_candidate(other))
    moved = master.failover is not None and master.failover.mode is FailoverMode.COORDINATED
    ranking = ranking_for(s, master, Purpose.SWITCHOVER if moved else Purpose.AUTOMATIC)
    missing = sum(silence.is_missing(s, peer) and not peer.s_down for peer in master.peers.values())
    quorum = views.ckquorum(state, master, observations, missing=missing)
    own, leaving = quorum.problems, member_expiry.expected(s, master)
    led_elsewhere = not can_vote(own) and quorum.quorum_reached and quorum.majority_reached
    harmless = IN_PASSING | NO_VOTES if led_elsewhere else IN_PASSING
    in_the_way = [problem for problem in own if problem.code not in harmless]
    is_decided = master.failover is not None and master.failover.promoted is not None
    reasons = () if is_decided else (*in_the_way, *blockers.failover_blockers(s, master, ranking, quorum))
    problems = (*(problem for problem in own if problem.code in harmless), *master_health.problems(s, master, quorum))
    found = Outlook(
        own=own,
        reasons=reasons if master.failover is None else (),
        problems=problems,
        incident=outage.diagnose(s, master, reasons, problems),
        awaits=None if master.failover is None else progress.awaited(s, master, master.failover),
        successor=(master.failover and master.failover.promoted) or _successor(s, master, ranking.best),
        led_elsewhere=led_elsewhere,
        replicas={one.address: of_replica(s, master, one, ranking, leaving) for one in master.replicas.values()},
        sentinels={run_id: tuple(of_peer(s, master, peer, quorum, leaving)) for run_id, peer in master.peers.items()},
        not_compared=tuple(comparison.not_compared(s, master)),
        promise=durability.promise(s, master),
    )
    return found if advice.reaches_majority(s, master) else _without_majority(s, master, found)


def _without_majority(s: Situation, master: Master, found: Outlook) -> Outlook:
    """The same facts, with only the advice that is safe if the other sentinels have replaced the master."""

    def safe(reasons: tuple[Reason, ...]) -> tuple[Reason, ...]:
        return tuple(one if one in found.own else advice.withheld(one) for one in reasons)

    def of_one(replica: ReplicaOutlook) -> ReplicaOutlook:
        return ReplicaOutlook(
            refused=safe(replica.refused),
            behind=replica.behind and advice.withheld(replica.behind),
            problems=safe(replica.problems),
            differences=tuple(replace(one, reason=advice.withheld(one.reason)) for one in replica.differences),
        )

    return replace(
        found,
        reasons=safe(found.reasons),
        problems=safe(found.problems),
        incident=outage.look_elsewhere(s, master, outage=found.incident is not None and found.incident.outage),
        awaits=found.awaits and advice.withheld(found.awaits),
        replicas={address: of_one(one) for address, one in found.replicas.items()},
        not_compared=safe(found.not_compared),
        reaches_majority=False,
    )


def _successor(s: Situation, master: Master, best: Address | None) -> Address | None:
    if not s.confirmations(master):
        return best
    if master.s_down:
        return select(s, master, Purpose.AUTOMATIC).address
    return best if durability.refusal(s, master) is None else None


def down_ms(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Millis | None:
    """For how long a master that is down has given no good answer; None if it is not down."""
    if not master.s_down:
        return None
    failing_ms = liveness.failing_ms(situation_at(state, observations, now_ms), master)
    return max(failing_ms, now_ms - (master.s_down_since_ms or now_ms))


def next_attempt_at_ms(state: SentinelState, observations: Observations, master: Master, now_ms: Millis) -> Millis:
    """From when on no earlier attempt keeps this sentinel from another one."""
    return candidacy.next_attempt_at_ms(situation_at(state, observations, now_ms), master)
