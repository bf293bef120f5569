"""Which server has every confirmed write, or why that cannot be known.

A *witness* is a detached server that is intact. While at most W servers are no witnesses, each confirmed write is on a
witness. A server is *complete* if it has everything that any witness has, except what cannot have been confirmed.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Final

from msgspec import Struct

from trio_sentinel.model import zones
from trio_sentinel.model.data import positions, restarts
from trio_sentinel.model.data.ledger import NO_END, NOTHING, Point, ancestry
from trio_sentinel.model.data.ranking import rank
from trio_sentinel.model.diagnosis.reasons import Code, Reason, because, listed
from trio_sentinel.model.durable import fence, files, marks, membership
from trio_sentinel.model.identity import belonging
from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.operator.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

SILENT_MS: Final = 1000
"""A server that leaves a PING unanswered for longer is not expected to accept a command."""
UNFINISHED_MS: Final = 1000
"""A leader that is at work publishes its master within this time, or has the votes that make the others wait."""
STRAY_MS: Final = 3000
"""The master is asked for INFO several times within this time, so a server that can be attached to it has been."""


class Choice(Struct, frozen=True):
    """The server that becomes the master, which may be the present one, or else the reason against any."""

    address: Address | None
    refusal: Reason | None = None
    not_chosen: Mapping[Address, Reason] = {}
    preferred: Address | None = None


def reachable(s: Situation, master: Master) -> list[Address]:
    """The servers that a leader could detach now."""
    found = []
    for address in membership.members(master):
        observed = s.server(master, address)
        answers = observed.silent_since_ms is None or s.now_ms - observed.silent_since_ms <= SILENT_MS
        obeys = not (observed.loading or observed.refused_orders or observed.complaint)
        if answers and obeys and belonging.is_ours(observed) and observed.data is not None:
            found.append(address)
    return found


def expected(s: Situation, master: Master, *, master_lost: bool = False) -> Choice:
    """What a leader would choose now. `master_lost`: as if the master did not answer."""
    return choose(s, master, [one for one in reachable(s, master) if not (master_lost and one == master.address)])


def choose(s: Situation, master: Master, detached: Collection[Address]) -> Choice:
    """The choice among servers whose positions no longer change."""
    members, replicas = _all_members(s, master), s.confirmations(master)
    witnesses = [one for one in detached if s.server(master, one).durability.intact]
    missing = [one for one in members if one not in detached]
    if not detached or (missing and len(members) - len(witnesses) > replicas):
        return Choice(None, _too_few(s, master, missing, witnesses))
    complete = _complete(s, master, detached, witnesses)
    if not complete:
        return Choice(None, because(Code.DIVERGED, servers=listed([*map(str, detached)]), master=master.name))
    return _best(s, master, complete)


def _all_members(s: Situation, master: Master) -> list[Address]:
    return membership.members(master) + membership.known_to_peers_only(s, master)


def _too_few(s: Situation, master: Master, missing: list[Address], witnesses: list[Address]) -> Reason:
    members = _all_members(s, master)
    named = [str(one) for one in missing if one != master.address]
    named += [f"{one} (not caught up)" for one in members if one not in missing and one not in witnesses]
    return because(
        Code.MISSING_REPLICA,
        servers=listed(named or [str(master.address)]),
        count=len(witnesses),
        needed=max(1, len(members) - s.confirmations(master)),
        master=master.name,
    )


def _complete(s: Situation, master: Master, detached: Collection[Address], witnesses: list[Address]) -> list[Address]:
    """With too few witnesses all servers have answered, so what any of them has kept is all that is left."""
    servers = [s.server(master, one) for one in detached]
    unknown = len(_all_members(s, master)) - len(witnesses)
    if unknown <= s.confirmations(master):
        exact = [one for one in servers if one.durability.exact]
        holders = [one for one in servers if one.address in witnesses and not membership.is_blank(s, master, one)]
        return _covering(s, master, exact, holders, unknown)
    doubted = [s.server(master, one) for one in detached if one not in witnesses]
    holders = [one for one in servers if one.keys != 0]
    proven = [one.address for one in servers if _is_proven(s, master, one, holders, doubted)]
    return proven or _best_file(s, master, holders)


def _is_proven(
    s: Situation,
    master: Master,
    server: ServerObservation,
    holders: list[ServerObservation],
    doubted: list[ServerObservation],
) -> bool:
    """Whether a server has every confirmed write that one of the `holders` has kept. Beyond its position, only those of
    the `doubted` servers can have had a write that were still replicating there."""
    others = [one for one in holders if one is not server and not files.has_all_of(server, one)]
    late = [one for one in doubted if not membership.has_reached(s, master, server, one.left_at)]
    if len(late) <= s.confirmations(master):
        others = [one for one in others if one not in doubted or one.durability.exact]
    elif any(one in late and not one.durability.exact for one in others):
        return False
    exact = [one for one in others if one.durability.exact]
    return bool(_covering(s, master, [server], exact, len(doubted)))


def _best_file(s: Situation, master: Master, holders: list[ServerObservation]) -> list[Address]:
    """A start from an append-only file loses the replication ID, and at best a lower bound of the position is known.
    Such a server may be chosen if it provably has all that the servers with a position have. Between two files the
    bounds decide, and without bounds the master's file, which the others were copied from. That is a guess."""
    timeline, unknown = positions.timeline_of(s, master), len(membership.members(master))
    exact, restarted = (
        [one for one in holders if one.durability.exact],
        [one for one in holders if not one.durability.exact],
    )
    bounded = [one for one in restarted if timeline.places(one.point)]
    if bounded and len(restarted) - len(bounded) <= s.confirmations(master):
        return _covering(s, master, bounded, [*exact, *bounded], unknown)
    return [master.address] if not exact and s.server(master) in restarted else []


def _covering(
    s: Situation, master: Master, candidates: list[ServerObservation], holders: list[ServerObservation], unknown: int
) -> list[Address]:
    """The candidates that lack nothing which the holders have, and which may have been confirmed."""
    forks = s.lineage(master).forks
    has = {one: ancestry(forks, one.point) for one in (*candidates, *holders) if one.point is not None}
    held = [has[one] for one in holders]
    return [one.address for one in candidates if not any(_lacks(s, master, has[one], held, unknown))]


def _lacks(
    s: Situation, master: Master, has: dict[str, int], held: list[dict[str, int]], unknown: int
) -> Iterator[Point]:
    """Where the writes begin that a dataset lacks, that a witness holds, and that may have been confirmed."""
    forks = s.lineage(master).forks
    for replid in dict.fromkeys(replid for other in held for replid in other):
        start = forks[replid].base if replid in forks else NOTHING
        first = Point(replid, max(has.get(replid, NOTHING), start) + 1)
        holders = sum(other.get(replid, NOTHING) >= first.offset for other in held)
        confirmable = holders > 0 and holders + unknown > s.confirmations(master)
        if confirmable and not (_was_left_behind(s, master, first) or _was_cut_off(s, master, has, replid)):
            yield first


def _was_left_behind(s: Situation, master: Master, point: Point) -> bool:
    """Whether data branches off before the newest ledger entry. That master has had W replicas, so it had all confirmed
    writes, and every later master descends from it."""
    newest, forks = master.ledger.newest, s.lineage(master).forks
    if newest is None or newest in ancestry(forks, point) or not positions.timeline_of(s, master).places(point):
        return False
    return ancestry(forks, Point(newest, NO_END)).get(point.replid, NOTHING) < point.offset


def _was_cut_off(s: Situation, master: Master, has: dict[str, int], replid: str) -> bool:
    """Whether a dataset is past a promotion that ended `replid`. The promoted server had all its confirmed writes."""
    lineage = s.lineage(master)
    children = ((lineage.forks.get(child), offset) for child, offset in has.items() if child in lineage.promotions)
    return any(fork is not None and fork.parent == replid and offset >= fork.base for fork, offset in children)


def _best(s: Situation, master: Master, complete: list[Address]) -> Choice:
    """The usual ranking decides between complete replicas. A drained one is better than no master."""
    ranking = rank(s, master, ordered=True, down=True)
    drained = [one for one, why in ranking.refused.items() if why.code == Code.DRAINED.code]
    ranked = [ranking.best, *ranking.behind, *(one for one in drained if _is_eligible(s, master, one))]
    best = next((one for one in ranked if one is not None and one in complete), None)
    if master.address in complete and (best is None or _is_master_better(s, master, best)):
        return Choice(master.address)
    if best is None:
        return Choice(None, because(Code.UNPROMOTABLE, servers=listed([*map(str, complete)]), master=master.name))
    lacking = {one: because(Code.LACKS_CONFIRMED) for one in ranked if one is not None and one not in complete}
    not_chosen = {one: why for one, why in {**lacking, **ranking.not_chosen}.items() if one != best}
    return Choice(best, None, not_chosen, ranking.preferred if best == ranking.best else None)


def _is_eligible(s: Situation, master: Master, replica: Address) -> bool:
    return s.server(master, replica).priority != 0 and zones.excluded(s, master, replica, None) is None


def _is_master_better(s: Situation, master: Master, replica: Address) -> bool:
    """Whether a master that answers stays: it has more than the replica, or as much and has not restarted."""
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    mine, its = timeline.position(observed.point), timeline.position(s.server(master, replica).point)
    return mine > its or (mine == its and observed.durability.intact)


def most_advanced(s: Situation, master: Master, replica: Address | None) -> Address | None:
    """For a rescue: the master itself if it answers and has more than the best replica, or may have."""
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    if master.address not in reachable(s, master):
        return replica
    if replica is None:
        return master.address
    other = s.server(master, replica)
    if observed.keys != 0 and (other.keys == 0 or files.has_all_of(observed, other)):
        return master.address
    if observed.keys != 0 and not timeline.places(observed.point):
        return replica if positions.is_in_sync(s, master, master.replicas[replica]) else master.address
    return master.address if timeline.position(observed.point) > timeline.position(other.point) else replica


# ---------------------------------------------------------------- when an election is needed


def unsettled_at_ms(s: Situation, master: Master) -> Millis:
    """From when on only an election can make the master usable, although it answers; NEVER_MS if none is needed.

    Whatever a single sentinel must not repair is settled in this one way: a master that has restarted, servers that a
    dead leader left detached, and a master without enough replicas while other servers replicate from elsewhere."""
    observed = s.server(master)
    if observed.foreign or observed.info_at_ms is None or observed.loading:
        return NEVER_MS
    if marks.is_detached(observed):
        return observed.conf_changed_at_ms
    if not observed.durability.as_master or pause_of(s, master) is not None:
        return NEVER_MS
    if observed.restart is not None and restarts.is_on_trial(s, master):
        return observed.restart.seen_at_ms
    at_ms, writable = NEVER_MS, fence.is_writable(s, master, observed)
    for stray in membership.strays(s, master):
        since_ms = membership.stray_since_ms(master, stray)
        if (marks.detached_in(stray, master.config_epoch) or 0) > master.config_epoch:
            at_ms = min(at_ms, since_ms + UNFINISHED_MS)
        elif not writable:
            at_ms = min(at_ms, since_ms + STRAY_MS)
    return NEVER_MS if at_ms < NEVER_MS and writable and expected(s, master).address is None else at_ms


def blocker(s: Situation, master: Master) -> Reason | None:
    """Why an election would be in vain. After a restart of the master it is held anyway: its replicas must be detached
    before they copy it."""
    refusal = expected(s, master).refusal
    if refusal is not None and restarts.is_back(s, master):
        return None
    return refusal
