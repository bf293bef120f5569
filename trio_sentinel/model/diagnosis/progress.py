"""What a running failover waits for."""

from __future__ import annotations

from trio_sentinel.model.decide import election, failover
from trio_sentinel.model.diagnosis import durability
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.reasons.reason import (
    Code,
    Reason,
    because,
    length,
    listed,
)
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Failover,
    Master,
    ReconfiguringReplicas,
    SelectingReplica,
    SendingPromotion,
    WaitingForPromotion,
    WaitingForVotes,
)


def awaited(s: Situation, master: Master, running: Failover) -> Reason | None:
    """None if it waits for nothing."""
    since = length(s.now_ms - running.phase_since_ms)
    match running.phase:
        case WaitingForVotes(vote_saved):
            votes = election.votes_for_me(s, master, running)
            row = Code.AWAITS_VOTES if vote_saved else Code.AWAITS_SAVE
            return because(row, votes=votes, needed=master.votes_needed, since=since, epoch=running.epoch)
        case SelectingReplica(frozen) if s.confirmations(master) and not running.is_switchover:
            return durability.awaited(s, master, frozen)
        case SelectingReplica():
            missing = [shown(s.state, address) for address in failover.awaited_info(s, master, running)]
            return because(Code.AWAITS_INFO, replicas=listed(missing)) if missing else None
        case SendingPromotion(candidate):
            return because(Code.AWAITS_CANDIDATE, address=shown(s.state, candidate))
        case WaitingForPromotion(candidate):
            return because(Code.AWAITS_PROMOTION, address=shown(s.state, candidate), since=since)
        case ReconfiguringReplicas(promoted):
            left = [shown(s.state, address) for address in failover.awaited_replicas(s, master, promoted)]
            new = shown(s.state, promoted)
            return because(Code.AWAITS_REPLICAS, address=new, replicas=listed(left)) if left else None
        case _:
            return None
