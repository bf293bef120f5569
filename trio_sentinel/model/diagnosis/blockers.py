"""What stands in the way of an automatic failover."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from trio_sentinel.model.decide import election, rescue
from trio_sentinel.model.diagnosis import advice, durability, votes
from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.reasons.reason import (
    Code,
    Reason,
    because,
    length,
    listed,
    noted,
    told_of,
    with_drain,
)
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers.data.ranking import Ranking, has_the_only_data
from trio_sentinel.model.servers.data.waits import awaited
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.servers.problems import locked_out
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import (
    Master,
)
from trio_sentinel.model.values import RunId
from trio_sentinel.model.views import QuorumView


def failover_blockers(s: Situation, master: Master, ranking: Ranking, quorum: QuorumView) -> Iterator[Reason]:
    """Each rule that would prevent a failover of `master` now."""
    if not (master.replicas or master.peers) and (reason := locked_out(s.server(master), master)) is not None:
        yield reason  # the rest follows from it
        return
    if master.s_down and not master.o_down and quorum.quorum_reached:  # else that is the reason
        yield votes.not_agreed(s, master)
    yield from votes.too_few(s, master, quorum)
    refusal = durability.refusal(s, master) if s.confirmations(master) else None
    if not master.replicas:
        reason = rescue.no_replica(master)
        unusable = [one for one in advice.announced_badly(s, master) if one.run_id is None]
        yield advice.correct_address(reason, unusable[0]) if unusable else reason
    elif refusal is not None:
        yield refusal
    elif ranking.best is None and not (s.confirmations(master) and master.s_down):
        yield _no_good_replica(s, master, ranking)
    may_begin = quorum.quorum_reached and quorum.majority_reached and ranking.best is not None and refusal is None
    yield from _too_early(s, master, may_begin=may_begin)


def _no_good_replica(s: Situation, master: Master, ranking: Ranking) -> Reason:
    alike: dict[str, list[str]] = {}  # often there is one reason for all of them
    for address, reason in ranking.refused.items():
        alike.setdefault(told_of("", reason), []).append(shown(s.state, address))
    refused = listed([f"{listed(addresses)}{text}" for text, addresses in alike.items()], "; ")
    reason = because(Code.NO_GOOD_REPLICA, count=len(master.replicas), refused=refused)
    if rescue.are_all_replicas(s, master):
        reason = noted(reason, Note.ALL_REPLICAS)
    if alive := next((one for one in ranking.refused.values() if one.code == Code.MASTER_ALIVE.value), None):
        return replace(reason, hint=alive.hint)
    if rescue.is_needed(s, master):
        return noted(reason, Note.RESCUE, master=master.name)
    if has_the_only_data(s, master):
        return advice.replace_replica(reason, s, master)
    if any(one.code == Code.DRAINED.value for one in ranking.refused.values()):
        return with_drain(reason, ranking.refused.values())
    return noted(reason, Note.SEE_EXPLAIN, explain=master.name)


def _too_early(s: Situation, master: Master, *, may_begin: bool) -> Iterator[Reason]:
    """Those of `agreement.blockers` that would last until this master was marked as down if it died now. Whose turn it
    is does not matter while no sentinel can start."""
    detect = s.state.extras.detect
    down_after_ms = min(filter(None, (master.settings.down_after_ms, detect.crash_after_ms, detect.host_after_ms)))
    begins_ms = s.now_ms if master.s_down else s.now_ms + down_after_ms
    for code, until_ms in election.blockers(s, master):
        if code in (Code.DISK, Code.MISSING_REPLICA) or until_ms <= begins_ms:  # these two are reported above
            continue
        left = length(until_ms - s.now_ms)
        if code is Code.PAUSED:
            yield _paused(s, master)
        elif code is Code.AWAITS_DATA:
            if (better := awaited(s, master)) is not None:
                yield because(code, address=shown(s.state, better[0]), left=left, master=master.name)
        elif code is Code.NOT_AGREED:
            yield votes.not_agreed(s, master)
        elif may_begin or code is not Code.ITS_TURN:
            peer = master.peers.get(master.voted_for or RunId(""))
            sentinel = master.voted_for if peer is None else shown(s.state, peer.address)
            yield because(code, left=left, ago=length(s.now_ms - (master.attempt_at_ms or 0)), sentinel=sentinel)


def _paused(s: Situation, master: Master) -> Reason:
    paused = pause_of(s, master)
    assert paused is not None
    order, left = paused.order, length(paused.ends_at_ms - s.now_ms)
    reason = because(Code.PAUSED, left=left, origin=order.origin, name=order.what.master or "--all")
    return noted(reason, Note.RESUME_NOW) if master.s_down else reason
