"""Two masters under one epoch: the sentinels settle by themselves which one counts.

Elections never lead there. But two operators may force a failover at the same moment, each at another sentinel, and
before the first failover the address comes from files that people write. Sentinels follow only a higher epoch, so each
side would keep its own master forever, command the other one to follow it, and find no sentinel that agrees that its
own is down. So the sentinels that use the better one take the next epoch for it, and all others follow. If none does
so, because they are stock sentinels or do not know this one, those that use the worse one take that epoch for the
better one.

Only where a majority is reachable: elsewhere that epoch could be higher than one in which the others elect a leader.
After a partition the peers do not all reconnect together, and a few must not decide for many. So all get time to
report.

Three more conflicts end with an epoch that no leader was elected for: see `adopt_majority_master`, `end_stuck_failover`
and `catch_up`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from trio_sentinel.model.events import ConfigEpochAdopted, EpochRaised, Event, MasterSwitched
from trio_sentinel.model.inputs import CatchUpAsked, HelloHeard
from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.peers import hints
from trio_sentinel.model.peers.trust import HIGH_EPOCH
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import MAX_EPOCH, Address, Hello, Millis, Role, RunId, Subject

SPOKEN_PERIODS: Final = 2
"""After this many periods all have said whom they go by."""
GIVEN_PERIODS: Final = 3
"""Those who go by the better master are given this many periods to say so under the next epoch. After four, each side
orders the other master to follow its own."""
LAST_QUESTION_MS: Final = 1000
"""The last question of a leader whose time is over arrives within this time."""

Switch = Callable[[Situation, Master, Address, int, Subject | None], MasterSwitched]


def contradicts(s: Situation, master: Master, hello: Hello) -> bool:
    """Whether a hello names another master than this sentinel, under the same epoch."""
    if hello.config_epoch != master.config_epoch:
        return False
    return not s.state.same_address(hello.named, master.current_address)


def settle(s: Situation, heard: HelloHeard, switch: Switch) -> Iterator[Event]:
    """Take the next epoch for the better of this sentinel's master and the one that a hello names: it works, else more
    sentinels name it, else its address decides. A server that replicates from the other one never wins."""
    hello = heard.hello
    master, epoch, other = s.state.masters.get(hello.master), s.state.current_epoch + 1, hello.named
    if master is None or hello.run_id not in master.peers or not contradicts(s, master, hello):
        return
    if not _may_take_an_epoch(s, master):
        return  # the next hello comes in two seconds
    works, other_works = _works(s, master, master.address), _works(s, master, other)
    said = s.named(master)
    if works is None or other_works is None or not is_majority(1 + len(said), master.voters):
        return
    mine = works, 1 + _votes(s, said, master.address), s.state.address_key(master.address)
    theirs = other_works, _votes(s, said, other), s.state.address_key(other)
    periods = (s.now_ms - s.observations.masters[master.name].disputed_since_ms) / s.state.timing.publish_period_ms
    subject = s.state.subject_of_master(master)
    is_its_replica = s.server(master).master_link_up and s.follows(s.server(master), other)
    if mine > theirs:
        if not is_its_replica and (is_majority(mine[1], master.voters) or periods >= SPOKEN_PERIODS):
            yield EpochRaised(epoch=epoch, subject=subject)
            yield ConfigEpochAdopted(subject=subject, epoch=epoch)
    elif periods >= GIVEN_PERIODS and (new := hints.confirmed_address(s, master, heard)) is not None:
        yield EpochRaised(epoch=epoch, subject=subject)
        by = s.state.subject_of_peer(master, hello.run_id, Address(hello.host, hello.port))
        yield switch(s, master, new, epoch, by)


def adopt_majority_master(s: Situation, master: Master, switch: Switch) -> Iterator[Event]:
    """Take the next epoch for the server that this sentinel's master follows, if a majority goes on naming that one
    under a lower epoch. They have replaced that master and then lost their files, so they treat this sentinel as
    unknown, and would never agree that it is down."""
    observed, since_ms, epoch = s.server(master), master.s_down_since_ms, s.state.current_epoch + 1
    if not (master.s_down and observed.master_link_up) or since_ms is None or observed.foreign_reason:
        return
    if not _may_take_an_epoch(s, master):
        return
    other = observed.replicates_from
    witnesses = [
        peer
        for run_id, peer in master.peers.items()
        if (opinion := s.opinion(master, run_id)).hello_at_ms > since_ms
        and (said := opinion.known_hello) is not None
        and said.config_epoch < master.config_epoch
        and s.state.same_address(said.named, other)
    ]
    if witnesses and is_majority(1 + len(witnesses), master.voters) and _works(s, master, other):
        yield EpochRaised(epoch=epoch, subject=s.state.subject_of_master(master))
        yield switch(
            s, master, other, epoch, s.state.subject_of_peer(master, witnesses[0].run_id, witnesses[0].address)
        )


def end_stuck_failover(s: Situation, master: Master, leader: RunId) -> Iterator[Event]:
    """Take the next configuration epoch for this sentinel's master, so that the stock leader that promoted it ends its
    failover.

    If that server goes down before the other replicas follow it, stock never ends that failover (defect Q14). It has
    neither an opinion nor a vote for the new master until a hello has a higher epoch. This shows while the old master
    is down: it still asks for votes to replace that one after `failover-timeout`, when any other leader has ended.

    The epoch is the lowest that does this, so it outranks no later election. A candidate that got this sentinel's vote
    under that very epoch is left to finish, because this sentinel's hello would end its attempt."""
    if leader not in master.peers or not _may_take_an_epoch(s, master):
        return
    asked_at_ms, epoch = still_led_at_ms(s, master, leader), master.config_epoch + 1
    if asked_at_ms <= freed_after_ms(s, master) or asked_at_ms < s.opinion(master, leader).hello_at_ms:
        return  # it may be at work, or have ended since
    if master.leader_epoch == epoch and s.now_ms - (master.attempt_at_ms or 0) <= 2 * s.election_ms(master):
        return
    if is_majority(1 + _votes(s, s.named(master), master.address), master.voters):
        subject = s.state.subject_of_master(master)
        if epoch > s.state.current_epoch:
            yield EpochRaised(epoch=epoch, subject=subject)
        freed = s.state.subject_of_peer(master, leader, master.peers[leader].address)
        yield ConfigEpochAdopted(subject=subject, epoch=epoch, freed=freed)


def catch_up(s: Situation, record: CatchUpAsked) -> Iterator[Event]:
    """Continue from the epoch of an external record, after the sentinels have lost their state. The master stays.

    The record may also be news of a failover that has not reached this sentinel yet. So a majority and the quorum must
    have confirmed this sentinel's master well after the record was seen. A record of another server is outranked only
    if that server is known not to be a working master, and no silent peer can have been elected for its epoch."""
    master = s.state.masters.get(record.name)
    if master is None or not master.config_epoch < record.epoch < HIGH_EPOCH or not _is_calm(s, master):
        return
    since_ms = s.now_ms - record.known_ms + SPOKEN_PERIODS * s.state.timing.publish_period_ms
    confirmed = 1 + sum(_has_confirmed(s, master, run_id, since_ms) for run_id in master.peers)
    if confirmed < master.votes_needed:
        return
    epoch = record.epoch
    if not s.state.same_address(record.address, master.address):
        may_be_elected = confirmed < master.voters and epoch <= s.state.current_epoch
        if may_be_elected or _works(s, master, record.address) is not False:
            return
        epoch = max(epoch, s.state.current_epoch) + 1
    subject = s.state.subject_of_master(master)
    if epoch > s.state.current_epoch:
        yield EpochRaised(epoch=epoch, subject=subject)
    yield ConfigEpochAdopted(subject=subject, epoch=epoch)


def _is_calm(s: Situation, master: Master) -> bool:
    """Whether a new epoch for the current master would interfere with no election. In durable mode it would also clear
    a restarted master that no election has compared with the replicas."""
    if not (_may_take_an_epoch(s, master) and s.is_healthy(master)):
        return False
    if s.confirmations(master) and s.server(master).restart is not None:
        return False
    may_be_running = master.leader_epoch > master.config_epoch and master.attempt_at_ms is not None
    return not may_be_running or s.now_ms - (master.attempt_at_ms or 0) > 2 * s.election_ms(master)


def _has_confirmed(s: Situation, master: Master, run_id: RunId, since_ms: Millis) -> bool:
    opinion = s.opinion(master, run_id)
    said = opinion.known_hello
    if said is None or opinion.hello_at_ms < since_ms or not s.is_recent(opinion.hello_at_ms):
        return False
    return said.config_epoch == master.config_epoch and not contradicts(s, master, said)


def still_led_at_ms(s: Situation, master: Master, peer: RunId) -> Millis:
    """When a peer that advertises this sentinel's master, which is down, last asked for votes to replace the one
    before; 0: never."""
    asked, said = s.observations.asked_in_vain, s.opinion(master, peer).known_hello
    if not (asked and master.s_down) or said is None:
        return 0
    if said.config_epoch != master.config_epoch or contradicts(s, master, said):
        return 0
    return max((asked.get((peer, s.state.address_key(old)), 0) for old in master.replicas), default=0)


def freed_after_ms(s: Situation, master: Master) -> Millis:
    """A leader that still asks after this moment will never end its failover."""
    timer = s.observations.masters[master.name]
    return max(timer.followed_at_ms, timer.since_ms) + master.settings.failover_timeout_ms + LAST_QUESTION_MS


def _may_take_an_epoch(s: Situation, master: Master) -> bool:
    busy = master.failover is not None or s.state.disk_failing or s.state.tilt_since_ms is not None
    return not busy and s.state.current_epoch < MAX_EPOCH


def _votes(s: Situation, said: list[Address], address: Address) -> int:
    return sum(s.state.same_address(named, address) for named in said)


def _works(s: Situation, master: Master, address: Address) -> bool | None:
    """Whether a server is a master that answers, and ours; None if it is not known here, or has not said what it is, or
    is the current master under another address."""
    servers: tuple[Master | Replica, ...] = (master, *master.replicas.values())
    for server in servers:
        if s.state.same_address(server.address, address):
            observed = s.server(master, server.address)
            is_alias = isinstance(server, Replica) and s.same_server(server, master)
            if is_alias or (observed.info_at_ms is None and not server.s_down):
                return None
            return server.role is Role.MASTER and not (server.s_down or observed.foreign_reason)
    return None
