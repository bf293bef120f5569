"""What an operator requests with RESCUE: a master that accepts writes, where the sentinels may choose none.

All servers may be replicas, also in a circle, and each may have a reason against it: no data that are new enough, or a
`replica-priority` of 0. Then only a person can say that old data are better than none.

Likewise, no sentinel can tell hosts that are lost from hosts that are partitioned. With FENCED, a person guarantees the
former. Their sentinels then no longer count, and a durable master with too few replicas accepts unconfirmed writes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from trio_sentinel.model.events import DataLossAssessed, Event, PeerForgotten
from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.majorities import is_majority, majority
from trio_sentinel.model.peers import reach
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed, noted, with_drain
from trio_sentinel.model.reasons.refusals import Refusal, Refused
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.records.loss import UNKNOWN_PREFIX, Loss
from trio_sentinel.model.records.override_kinds import MAX_LENGTH_MS, Forget, Unconfirmed, What
from trio_sentinel.model.servers import imports
from trio_sentinel.model.servers.data.divergence import ON_ITS_DISK
from trio_sentinel.model.servers.data.positions import MAX_LAG_MS
from trio_sentinel.model.servers.data.ranking import has_the_only_data
from trio_sentinel.model.servers.durable import choice, fence
from trio_sentinel.model.servers.overrides import has_lost_sentinels, pause_of, take
from trio_sentinel.model.servers.selection import Purpose, ranking_for, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import FailoverMode, Master, Peer, Switchover
from trio_sentinel.model.values import MAX_EPOCH, Address, Role

Start = Callable[[Situation, Master, FailoverMode, Switchover], Iterator[Event]]

WITHIN_MS: Final = 30_000
GIVEN_UP: Final = "its host is lost, and it may have become the master before that"


def begin(
    s: Situation, asked: SwitchoverAsked, start: Start, before: Switchover | None = None
) -> tuple[Event, ...] | Refusal | Refused:
    """SENTINEL RESCUE: refuse what is not needed or cannot work, else ask the others for their votes immediately. The
    result has no attempt if the master stays. `before`: the request that is being retried."""
    master = s.state.masters.get(asked.name)
    if master is None:
        return Refusal.NO_SUCH_MASTER
    is_fenced = asked.fenced and before is None
    reason = next(rescue_blockers(s, master, fenced=is_fenced), None)
    if reason is not None:
        return Refused(reason)
    events = tuple(_give_up_hosts(s, master, asked)) if is_fenced else ()
    if not master.s_down:
        return events
    until_ms = s.now_ms + s.limit_ms(master, WITHIN_MS) if before is None else before.until_ms
    votes = votes_needed(s, master, fenced=is_fenced)
    order = Switchover(to=best(s, master), until_ms=until_ms, origin=asked.origin, rescue=True, votes=votes)
    return *events, *start(s, master, FailoverMode.FORCED, order)


def _give_up_hosts(s: Situation, master: Master, asked: SwitchoverAsked) -> Iterator[Event]:
    """The overrides tell the other survivors. The servers stay known, so that one which returns is demoted."""
    lost, losses = lost_peers(master), tuple(_unseen_losses(s, master))
    wanted: list[What] = [Forget(master=master.name, sentinel=peer.run_id) for peer in lost]
    for what in wanted + [Unconfirmed(master=master.name)] * lacks_replicas(s, master):
        yield from take(s, what, asked.origin, asked.wall_ms, MAX_LENGTH_MS)
    for peer in lost:
        subject = s.state.subject_of_peer(master, peer.run_id, peer.address)
        yield PeerForgotten(subject=subject, run_id=peer.run_id, why=f"requested {asked.origin}")
    yield from losses


def _unseen_losses(s: Situation, master: Master) -> Iterator[Event]:
    """A master that is replaced gets a report anyway. If it stays, a lost majority may still have had another one."""
    stays = not master.s_down or best(s, master) == master.address
    if stays and not is_majority(voters(master, fenced=True), master.voters):
        replid, is_durable = f"{UNKNOWN_PREFIX}{master.config_epoch + 1}", s.confirmations(master) > 0
        loss = Loss(verdict="unknown", uses_wait=is_durable, replid=replid, why=GIVEN_UP, where=ON_ITS_DISK)
        for replica in (one for one in master.replicas.values() if one.s_down):
            subject = s.state.subject_of_server(master, replica.address)
            yield DataLossAssessed(subject=subject, loss=loss, at_ms=s.now_ms)


def lost_peers(master: Master) -> list[Peer]:
    """The sentinels that FENCED removes from the vote: none, if the others are enough for an election."""
    down = [peer for peer in master.peers.values() if peer.s_down]
    return down if master.voters - len(down) < master.votes_needed else []


def lacks_replicas(s: Situation, master: Master) -> bool:
    """Whether the servers that answer are too few for a durable master and its W replicas."""
    replicas = s.confirmations(master)
    return replicas > 0 and len(choice.reachable(s, master)) < 1 + replicas


def voters(master: Master, *, fenced: bool) -> int:
    """How many sentinels count for a rescue."""
    return master.voters - len(lost_peers(master)) * fenced


def votes_needed(s: Situation, master: Master, *, fenced: bool = False) -> int:
    """A majority keeps an epoch to one leader. The quorum was chosen for all sentinels, so it no longer applies once an
    operator has removed some. It still stops a rebuilt sentinel, which knows no others, from deciding alone."""
    if has_lost_sentinels(s, master) or (fenced and lost_peers(master)):
        return majority(voters(master, fenced=fenced))
    return master.votes_needed


def best(s: Situation, master: Master) -> Address | None:
    """The replica with the best data, whatever else speaks against it. In durable mode that may be the master."""
    return select(s, master, Purpose.RESCUE).address


def is_needed(s: Situation, master: Master) -> bool:
    """Whether there is no master, and the sentinels may choose none, and a person could."""
    found = master.s_down and not _can_choose(s, master) and best(s, master) is not None
    return found and not _is_restored(s, master)


def is_offered(s: Situation, master: Master, *, fenced: bool = False) -> bool:
    """Whether to advise it: it would be accepted, at the latest when a running attempt has ended."""
    return all(one.code == Code.FAILOVER_RUNNING.code for one in rescue_blockers(s, master, fenced=fenced))


def lacks_only_a_server(s: Situation, master: Master) -> bool:
    """Whether FENCED would be accepted as soon as a surviving host's server answers."""
    return {one.code for one in rescue_blockers(s, master, fenced=True)} == {Code.NONE_TO_RESCUE.code}


def _is_restored(s: Situation, master: Master) -> bool:
    """Whether the sentinels make the master one again by themselves."""
    return not s.confirmations(master) and has_the_only_data(s, master) and _can_elect(s, master)


def _can_choose(s: Situation, master: Master) -> bool:
    """Whether the sentinels need no operator."""
    return _can_elect(s, master) and select(s, master, Purpose.AUTOMATIC).address is not None


def _can_elect(s: Situation, master: Master) -> bool:
    return 1 + len(reach.reachable(s, master)) >= master.votes_needed


def are_all_replicas(s: Situation, master: Master) -> bool:
    """Whether every server that answers says that it follows another one."""
    up = [one for one in master.replicas.values() if not one.s_down]
    return master.role is Role.REPLICA and bool(up) and all(one.role is Role.REPLICA for one in up)


def no_replica(master: Master) -> Reason:
    """Sentinels find replicas through the master. After its death, one without its file can no longer discover any."""
    reason = because(Code.NO_REPLICA)
    return noted(reason, Note.MONITOR_ANEW, master=master.name) if master.s_down else reason


def rescue_blockers(s: Situation, master: Master, *, fenced: bool = False) -> Iterator[Reason]:
    """Why the request would be refused now; what matters most comes first."""
    yield from _signs_of_life(s, master) if fenced else _minority(s, master)
    if master.failover is not None:
        yield because(Code.FAILOVER_RUNNING)
    if importing := tuple(imports.blockers(s, master)):
        yield from importing
    elif not master.s_down and not (fenced and _needs_only_fencing(s, master)):
        yield because(Code.NOT_DOWN_YET if master.role is Role.REPLICA else Code.NOT_NEEDED, master=master.name)
    elif master.s_down:
        yield from _against_promotion(s, master, fenced=fenced)
    if s.state.disk_failing:
        yield because(Code.CANNOT_SAVE)
    if s.state.current_epoch >= MAX_EPOCH:
        yield because(Code.NO_EPOCH_FOR_COMMAND)


def _minority(s: Situation, master: Master) -> Iterator[Reason]:
    """Exactly half of the sentinels are too few for a rescue too, although the other half cannot act either."""
    present = reach.reachable(s, master)
    reason = reach.minority(master, present)
    if reason is None and master.s_down and not is_majority(1 + len(present), master.voters):
        reason = because(Code.HALF_TO_RESCUE, usable=1 + len(present), voters=master.voters)
    if reason is not None:
        is_plain = master.s_down and not s.confirmations(master) and ranking_for(s, master, Purpose.FORCED).best
        reason = noted(reason, Note.ELSE_FENCED, master=master.name)
        yield noted(reason, Note.OR_FORCED, master=master.name) if is_plain else reason


def _signs_of_life(s: Situation, master: Master) -> Iterator[Reason]:
    """What contradicts the operator's guarantee. A sentinel without a majority may have missed a failover, so any
    answer from a missing host may be from the side that has the real master."""
    present = reach.reachable(s, master)
    if pending := [str(one.address) for one in master.peers.values() if not (one.s_down or one.run_id in present)]:
        yield because(Code.NOT_YET_LOST, sentinels=listed(sorted(pending)))
    if is_majority(1 + len(present), master.voters):
        return
    # A host runs if its sentinel's hellos arrive, if its server answers, or if a replica still hears it as its master.
    # A server says nothing about a sentinel whose host it shares with a survivor.
    servers = [s.server(master, one) for one in (master.address, *master.replicas)]
    answering = [one for one in servers if one.command.open and s.now_ms - one.last_ok_at_ms <= MAX_LAG_MS]
    shared = [one.local_host or "" for one in answering] + [master.peers[one].address.host for one in present]
    alive = [peer.address.host for peer in lost_peers(master) if reach.is_heard(s, master, peer.run_id)]
    for host in (peer.address.host for peer in lost_peers(master)):
        is_shared = any(s.state.same_host(host, one) for one in shared)
        alive += [host for one in answering if not is_shared and s.state.same_host(one.address.host, host)]
    replicas = (one for one in answering if one.data and not one.data.as_master)  # a master's last link is outdated
    feeding = (one for one in replicas if one.master_link_up and one.master_silent_ms <= MAX_LAG_MS)
    alive += [one.master_host or "" for one in feeding if not any(s.follows(one, its.address) for its in answering)]
    if alive:
        yield because(Code.NOT_FENCED, hosts=listed(sorted({*alive})))


def _needs_only_fencing(s: Situation, master: Master) -> bool:
    """Whether a master that answers is useless without the operator: it has no majority, or its fence is closed."""
    is_closed = lacks_replicas(s, master) and fence.required(s, master, s.server(master)) > 0
    has_majority = is_majority(master.voters - len(lost_peers(master)), master.voters)
    answers = s.now_ms - (s.server(master).silent_since_ms or s.now_ms) <= MAX_LAG_MS  # a PING may be on its way
    return s.is_healthy(master) and answers and (is_closed or not has_majority)


def _against_promotion(s: Situation, master: Master, *, fenced: bool) -> Iterator[Reason]:
    if _can_choose(s, master):
        is_paused = pause_of(s, master) is not None
        yield because(Code.CAN_CHOOSE_LATER if is_paused else Code.CAN_CHOOSE, master=master.name)
    elif _is_restored(s, master):
        yield because(Code.ONLY_DATA, address=master.address, master=master.name)
    opinions = [s.opinion(master, run_id) for run_id in reach.reachable(s, master)]
    agree = 1 + sum(said.master_down and s.fresh(said) for said in opinions)
    if agree < (needed := votes_needed(s, master, fenced=fenced)):
        row = Code.TOO_FEW_TO_RESCUE if 1 + len(opinions) >= needed else Code.TOO_FEW_VOTERS
        yield because(row, agreed=agree, usable=1 + len(opinions), voters=voters(master, fenced=fenced), needed=needed)
    if not master.replicas:
        yield no_replica(master)
    elif best(s, master) is None:
        yield with_drain(
            because(Code.NONE_TO_RESCUE, explain=master.name),
            ranking_for(s, master, Purpose.AUTOMATIC).refused.values(),
        )
