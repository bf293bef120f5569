"""Which servers count in durable mode, and when one may be attached to a master or forgotten.

Whatever acknowledges the master's stream may have confirmed a write, so it is a *holder* until W others have passed the
position at which it disconnected. The ledger records that. A server that has restarted may have lost what it confirmed:
it is not *intact* until it has caught up, which the ledger records too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from trio_sentinel.model.majorities import is_majority
from trio_sentinel.model.observations import Opinion, ServerObservation
from trio_sentinel.model.records.ledger import Point, Process, ancestry
from trio_sentinel.model.servers.data import positions
from trio_sentinel.model.servers.durable import detach_address, fence
from trio_sentinel.model.servers.overrides import unconfirmed
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Epoch, Members, Millis, RunId

ANNOUNCE_MS: Final = 10_000
"""A sentinel tells the others its members at least this often (``observe/probes/members.py``) ..."""
ANNOUNCED_MS: Final = 25_000
"""... and what it has told counts for this long."""
INFORMED_MS: Final = 3000
_Votes = tuple[Epoch, tuple[RunId, ...]]


def members(master: Master) -> list[Address]:
    """All servers, the master first."""
    return [master.address, *(one.address for one in master.replicas.values() if not one.upstream)]


def all_holders(s: Situation, master: Master) -> list[Address]:
    """The servers and tools that may have a confirmed write which the others lack, for this sentinel or another one.
    A peer that is down does not know which servers have been superseded since."""
    ledger = master.ledger
    own = [*(one for one in members(master) if one == master.address or one not in ledger.superseded), *ledger.readers]
    found = dict.fromkeys(own)
    for run_id, told in _announced(s, master):
        known = [*own, *members(master)] if master.peers[run_id].s_down else own
        found |= dict.fromkeys(_others(s, known, (one for one in told.servers if one not in told.superseded)))
    return list(found)


def everyone(s: Situation, master: Master) -> list[Address]:
    """All that could confirm a write if they were connected to a master."""
    own = [*members(master), *master.ledger.readers]
    told = (one for _, told in _announced(s, master) for one in told.servers)
    return list(dict.fromkeys([*own, *_others(s, own, told)]))


def returning(s: Situation, master: Master) -> list[Address]:
    """The replicas that were waiting for a snapshot when this sentinel or another one last heard from the master."""
    told = [*master.ledger.returning, *(one for _, told in _announced(s, master) for one in told.returning)]
    return _among(s, master.replicas, told) if told else []


def may_have_followed(s: Situation, master: Master, address: Address) -> bool:
    """Whether a replica can have had the master's last writes. Being superseded says only that its old data is behind:
    a snapshot may have replaced that since the master's last INFO."""
    return address not in master.ledger.superseded or address in returning(s, master)


def weight(address: Address, replicas: int) -> int:
    """How many confirmations can come from one address. All tools on a host have port 0, so they may be W."""
    return 1 if address.port else replicas


def reached_by_peers(s: Situation, master: Master, *, since_ms: Millis) -> list[Address]:
    """The members that a peer has reported as answering since then. An earlier report may be from a host that has lost
    power too."""
    recent = (told for run_id, told in _announced(s, master) if s.opinion(master, run_id).members_at_ms >= since_ms)
    return _among(s, members(master), [one for told in recent for one in told.answering])


def _announced(s: Situation, master: Master) -> Iterator[tuple[RunId, Members]]:
    for run_id, opinion in s.observations.masters[master.name].opinions.items():
        if opinion.members is not None and is_announced(s, opinion):
            yield run_id, opinion.members


def _among(s: Situation, known: Iterable[Address], told: Iterable[Address]) -> list[Address]:
    places = {place for one in told for place in s.state.address_keys(one)}
    return [one for one in known if not places.isdisjoint(s.state.address_keys(one))]


def _others(s: Situation, known: Iterable[Address], told: Iterable[Address]) -> list[Address]:
    places = {place for one in known for place in s.state.address_keys(one)}
    return [one for one in told if places.isdisjoint(s.state.address_keys(one))]


def is_announced(s: Situation, opinion: Opinion) -> bool:
    """Whether a peer has recently told its members."""
    return opinion.members is not None and s.now_ms - opinion.members_at_ms <= ANNOUNCED_MS


def informed_at_ms(s: Situation, master: Master) -> Millis:
    """From when on this sentinel has heard the members of each peer, if that tells them. A sentinel without state meets
    its peers long after its start, and knows no replica until then."""
    timer = s.observations.masters[master.name]
    met_at_ms = (one.came_at_ms or timer.since_ms for one in timer.opinions.values() if one.members is None)
    return max((at_ms + INFORMED_MS for at_ms in met_at_ms), default=0)


def is_informed(s: Situation, master: Master) -> bool:
    """Whether this sentinel can know all holders. A new one that has seen only the master needs a majority's lists.
    That majority may be new too, and counts only the peers that it has met. So any other sentinel that reaches the
    master first gets the time to be met there, and to tell its list."""
    if master.ledger.entries or len(everyone(s, master)) > s.confirmations(master):
        return True
    has_listened = s.now_ms >= max(s.server(master).durability.seen_at_ms + ANNOUNCE_MS, informed_at_ms(s, master))
    return has_listened and is_majority(1 + len([*_announced(s, master)]), master.voters)


def had_no_successor(s: Situation, master: Master) -> bool:
    """Whether the votes prove that no other server was promoted. Every leader has a vote from each majority. So it is
    enough that one majority has voted only for sentinels which report that they have chosen no successor."""
    reports = _witnesses(s, master)
    candidates = {one: votes[1] for one, votes in reports.items() if votes and votes[0] == master.config_epoch}
    witnesses = sum(set(theirs) <= set(candidates) for theirs in candidates.values())
    return master.ledger.newest is not None and is_majority(witnesses, _voters(s, master))


def open_votes(s: Situation, master: Master) -> _Votes | None:
    """This sentinel's `Members.votes`."""
    timer, epoch = s.observations.masters[master.name], master.config_epoch
    if timer.may_have_lost_votes or timer.unaccounted_epoch > epoch:
        return None
    return epoch, tuple(one for one, voted_in in timer.voted_in.items() if voted_in > epoch)


def _witnesses(s: Situation, master: Master) -> dict[RunId, _Votes | None]:
    """The votes of the sentinels whose ledger ends with the same replication ID as ours, this one included.

    A partition can delay a report for any time, so a leader counts only peers that have answered in its own election,
    and their reports from after that vote. A sentinel that has lost its state can learn that ID from a replaced master,
    so it counts only once it has met all the others."""
    epoch, voters = 0 if master.failover is None else master.failover.epoch, _voters(s, master)
    own = {s.state.my_id: open_votes(s, master)} if master.voters == voters else {}
    return own | {
        run_id: told.votes
        for run_id, told in _announced(s, master)
        if min(s.opinion(master, run_id).vote_epoch, told.leader_epoch) >= epoch
        and (told.voters, told.newest_replid) == (voters, master.ledger.newest)
    }


def awaited_witnesses(s: Situation, master: Master) -> list[Address]:
    """The sentinels that are down, and for which ``serve`` holds back an empty replica (``serve/rules.py``)."""
    known = [told.voters for run_id, told in _announced(s, master) if told.voters and not master.peers[run_id].s_down]
    witnesses = 1 + sum(count >= master.voters for count in known)
    if witnesses > len(known) or not is_majority(master.voters - witnesses, master.voters):
        return []
    return [one.address for one in master.peers.values() if one.s_down]


def _voters(s: Situation, master: Master) -> int:
    """The most sentinels that any of them knows."""
    return max([master.voters, *(told.voters for _, told in _announced(s, master))])


# ---------------------------------------------------------------- restarts


def processes(master: Master, observed: ServerObservation) -> tuple[Process, ...]:
    """The processes in the ledger after an INFO of one server."""
    known, saved = observed.durability, master.ledger.processes
    caught_up = Process(observed.address, known.run_id or "", has_caught_up=True)
    if caught_up in saved or known.run_id is None or not (known.intact or known.has_restarted):
        return saved
    others = (one for one in saved if one.address != observed.address and one.address in members(master))
    return tuple(sorted((*others, caught_up._replace(has_caught_up=known.intact))))


def is_blank(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica has no data, and its offset is not one of the master's."""
    data = observed.data
    if data is None or not data.empty or data.as_master:
        return False
    return not positions.timeline_of(s, master).places(data.point)


def needs_fresh_info(master: Master, observed: ServerObservation) -> bool:
    """Whether a replica is asked for INFO as often as its master: until it is intact again, while it has to pass a
    holder that has disconnected, and while it rewrites its file, which then needs a marker."""
    ledger = master.ledger
    if observed.data is not None and observed.data.aof_rewriting:
        return True
    return not observed.durability.intact or len(ledger.out_of_sync) > len(ledger.superseded) or bool(ledger.readers)


def has_reached(s: Situation, master: Master, observed: ServerObservation, point: Point | None) -> bool:
    """Whether a server has the master's data up to `point`, or all of it that a later failover has kept."""
    if point is None or observed.point is None:
        return False
    forks, newest = s.lineage(master).forks, master.ledger.newest
    has = ancestry(forks, observed.point)
    if has.get(point.replid, -1) >= point.offset:
        return True
    # A replica takes the new ID before it has reached the fork.
    return newest in has and newest != point.replid and (newest not in forks or has[newest] >= forks[newest].base)


# ---------------------------------------------------------------- attaching


def may_attach(s: Situation, master: Master, server: Address, to: Address) -> bool:
    """Whether `server` may be made a replica of `to`. That overwrites its data and lets `to` confirm writes, so this
    sentinel must be sure that no newer leader has chosen another master."""
    observed, target, running = s.server(master, server), s.server(master, to), master.failover
    leads = running is not None and running.promoted == to
    epoch = running.epoch if running is not None and leads else master.config_epoch
    if (detached_in := detach_address.detached_in(observed, epoch)) is not None:
        if detached_in > epoch:
            return False
        is_compared = leads or observed.durability.compared_in == epoch
        if detached_in == epoch and (is_compared or not _has_unknown_data(s, master, observed)):
            return True  # the leader of this epoch has compared it with the master
    elif not observed.durability.as_master and s.follows(observed, to):
        return True
    elif leads and _has_handed_over(s, master, to) and s.follows(observed, master.address):
        return not observed.durability.as_master
    if unconfirmed(s, master) and to == master.address and running is None and target.durability.as_master:
        if not (observed.durability.as_master or observed.master_link_up):
            return True  # an operator has vouched for this master, and that server serves no other
    # A master that has W replicas has not been replaced: its successor's leader would have detached some of them.
    # It counts them for seconds after that, though, and a leader need not have waited for the fence. So if the server
    # may belong to a successor, the replicas must have been heard since it was seen elsewhere.
    has_older_mark = detached_in is not None and observed.replicates_from != detach_address.UNASSIGNED
    is_untouched = has_older_mark or (observed.durability.as_master and observed.replid in master.ledger.replids)
    known_at_ms = target.info_asked_at_ms if is_untouched else target.durability.replicas_heard_at_ms
    return fence.is_writable(s, master, target) and known_at_ms >= stray_since_ms(master, observed)


def is_attached(s: Situation, master: Master, server: Address) -> bool:
    """Whether the running failover has sent a server to its promoted replica, or the server is known to follow that."""
    observed, running = s.server(master, server), master.failover
    if not s.confirmations(master) or running is None or running.promoted is None:
        return False
    follows = observed.identified and not observed.durability.as_master and s.follows(observed, running.promoted)
    return follows or observed.durability.attached_in == running.epoch


def _has_handed_over(s: Situation, master: Master, to: Address) -> bool:
    running = master.failover
    return running is not None and running.is_switchover and s.server(master, to).durability.as_master


def _has_unknown_data(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether an intact server has writes that neither the ledger nor the master knows of."""
    point, its = observed.point, s.server(master).point
    if point is None or not observed.durability.intact or positions.timeline_of(s, master).beyond(point) == 0:
        return False
    return its is None or point.replid not in ancestry(s.lineage(master).forks, its)


def stray_since_ms(master: Master, observed: ServerObservation) -> Millis:
    """Since when a server has had its present role and its present master."""
    replica = master.replicas.get(observed.address)
    return max(observed.conf_changed_at_ms, master.role_since_ms if replica is None else replica.role_since_ms)


def strays(s: Situation, master: Master) -> Iterator[ServerObservation]:
    """The replicas that answer and do not replicate from the master."""
    for replica in master.replicas.values():
        observed = s.server(master, replica.address)
        if observed.info_at_ms is not None:
            elsewhere = observed.durability.as_master or positions.follows_another(s, master, observed)
            if elsewhere and not (replica.s_down or observed.loading or s.same_server(replica, master)):
                yield observed


def is_confirmed_by_peers(s: Situation, master: Master) -> bool:
    """Whether a majority of the sentinels has recently advertised the same master."""
    return is_majority(1 + sum(s.state.same_address(one, master.address) for one in s.named(master)), master.voters)


# ---------------------------------------------------------------- leaving


def is_passed(s: Situation, master: Master, disconnect_point: Point | None) -> bool:
    """Whether W replicas that the master still hears have everything up to the point at which it lost another one."""
    others = (s.server(master, one) for one in members(master)[1:])
    passed = (
        one.disconnect_point is None and one.durability.intact and has_reached(s, master, one, disconnect_point)
        for one in others
    )
    return sum(passed) >= s.confirmations(master)


def may_leave(s: Situation, master: Master, address: Address) -> bool:
    """Whether a replica may be forgotten."""
    if not s.confirmations(master) or master.replicas[address].upstream:
        return True
    if not may_have_followed(s, master, address):
        return True
    return s.is_healthy(master) and is_passed(s, master, s.server(master, address).disconnect_point)
