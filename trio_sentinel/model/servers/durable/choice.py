"""Which server has every confirmed write, or why that cannot be known (docs/durability.md, "The rule").

With W as the number of replicas that must confirm a write, a confirmed write is on W + 1 servers (``membership.py``).
A leader first detaches all but at most W servers from replication (``decide/durable.py``, ``detach_address.py``). The
rest can confirm nothing more, and at least one detached server has each confirmed write. Only then does it choose:

1. ``rule.py`` decides whether enough servers answer, and ``fence.py`` whether the old master can be fenced.
2. The highest position among them wins: by replication ID and offset (``streams.py``), or by the marker in the data
   where a restart has lost those (``markers.py``).
3. The usual ranking decides between servers that have every confirmed write. If none of them may be promoted, another
   one copies from them first.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from msgspec import Struct

from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers import identity, zones
from trio_sentinel.model.servers.data import positions, restarts
from trio_sentinel.model.servers.data.ranking import Ranking, rank
from trio_sentinel.model.servers.durable import detach_address, fence, markers, membership, rule, streams
from trio_sentinel.model.servers.durable.rule import Holder
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

POWER_FAILURE_MS: Final = 10_000
"""After a power failure, a missing server has this long to follow the others."""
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
    source: Address | None = None
    """A server that must not be promoted, from which the chosen one has to copy confirmed writes first."""
    ranking: Ranking = Ranking(None, {}, {})
    """The order of the replicas, where that alone has decided (``servers/selection.py``)."""


def reachable(s: Situation, master: Master) -> list[Address]:
    """The servers that a leader could detach now."""
    found, silent_ms = [], s.limit_ms(master, SILENT_MS)
    for address in membership.members(master):
        observed = s.server(master, address)
        answers = observed.silent_since_ms is None or s.now_ms - observed.silent_since_ms <= silent_ms
        obeys = not (observed.loading or observed.denied_commands or observed.ping_error)
        if answers and obeys and identity.is_ours(observed) and observed.data is not None:
            found.append(address)
    return found


def expected(s: Situation, master: Master, *, master_lost: bool = False) -> Choice:
    """What a leader would choose now. `master_lost`: as if the master did not answer."""
    return choose(s, master, [one for one in reachable(s, master) if not (master_lost and one == master.address)])


def choose(s: Situation, master: Master, detached: Collection[Address]) -> Choice:
    """The choice among servers whose positions no longer change."""
    replicas, holders = s.confirmations(master), _holders(s, master, detached)
    conditions = _counted(holders, replicas)
    if not detached or not rule.may_choose(conditions, replicas, waited=True):
        return Choice(None, _too_few(s, master, holders))
    away = [one for one in membership.everyone(s, master) if one not in detached]
    if len(away) > replicas and not fence.have_masters_stopped(s, master, detached):
        servers = listed([str(one) for one in away if one != master.address])
        return Choice(None, because(Code.UNFENCED_REPLICA, servers=servers, master=master.name))
    complete = _complete(s, master, detached)
    if not complete:
        return Choice(None, because(Code.DIVERGED, servers=listed([*map(str, detached)]), master=master.name))
    best, left_ms = _best(s, master, detached, complete), _waits_until_ms(s, master, holders) - s.now_ms
    if best.address is not None and not rule.may_choose(conditions, replicas, waited=left_ms <= 0):
        return Choice(None, _awaited(s, master, holders, left_ms))  # last, so that this refusal ends by itself
    return best


def _holders(s: Situation, master: Master, detached: Collection[Address]) -> dict[Address, Holder]:
    """What is known of each server that may have a confirmed write which the others lack."""
    found = {one: _condition(s, master, one, detached) for one in membership.all_holders(s, master)}
    replicas = s.confirmations(master)
    if rule.need_superseded(_counted(found, replicas), replicas):
        return {one: _condition(s, master, one, detached) for one in membership.everyone(s, master)}
    return found


def _condition(s: Situation, master: Master, address: Address, detached: Collection[Address]) -> Holder:
    if address not in detached:  # nothing can be had from a tool, so there is no point in waiting for it
        return Holder.MISSING if address.port else Holder.DAMAGED
    observed = s.server(master, address)
    if observed.durability.intact:
        return Holder.INTACT
    is_marked_file = markers.is_from_file(master, observed) and markers.is_current(master, observed)
    return Holder.FROM_FILE if is_marked_file else Holder.DAMAGED


def _counted(holders: Mapping[Address, Holder], replicas: int) -> list[Holder]:
    return [holder for one, holder in holders.items() for _ in range(membership.weight(one, replicas))]


def _waits_until_ms(s: Situation, master: Master, holders: Mapping[Address, Holder]) -> Millis:
    """When the missing servers have had their time to come back. It runs from when this sentinel saw the others: after
    a partition, uptimes say nothing. For one that is connected again, it runs from the last sign of loading."""
    restarted = [s.server(master, one) for one, holder in holders.items() if holder is Holder.FROM_FILE]
    missing = [s.server(master, one) for one in membership.members(master) if holders.get(one) is Holder.MISSING]
    back = [one for one in missing if one.command.open]
    times_ms = [one.durability.seen_at_ms for one in (*restarted, *back)]
    times_ms += [one.last_ok_at_ms if one.loading else one.loading_changed_at_ms for one in back]
    return max((at_ms + POWER_FAILURE_MS for at_ms in times_ms), default=0)


def _awaited(s: Situation, master: Master, holders: Mapping[Address, Holder], left_ms: Millis) -> Reason:
    missing = [one for one, holder in holders.items() if holder is Holder.MISSING]
    servers = (s.server(master, one) for one in membership.members(master) if one in missing)
    if loading := [str(one.address) for one in servers if one.loading and one.command.open]:
        return because(Code.AWAITS_LOAD, servers=listed(loading))
    return because(Code.AWAITS_HOLDER, servers=listed([*map(str, missing)]), left=length(left_ms))


def _too_few(s: Situation, master: Master, holders: Mapping[Address, Holder]) -> Reason:
    replicas = s.confirmations(master)
    doubted = {one: holder for one, holder in holders.items() if holder is not Holder.INTACT}
    missing = [one for one, holder in doubted.items() if holder is Holder.MISSING or not one.port]
    named = [str(one) for one in missing if one != master.address]
    named += [f"{one} (not caught up)" for one in doubted if one not in missing]
    reason = because(
        Code.MISSING_REPLICA,
        servers=listed(named or [str(master.address)]),
        count=len(holders) - len(doubted),
        needed=max(1, len(_counted(holders, replicas)) - replicas),
    )
    return noted(reason, Note.OR_RESCUE, master=master.name) if master.s_down else reason


def _complete(s: Situation, master: Master, detached: Collection[Address]) -> list[Address]:
    """The servers that have every confirmed write which any of these has."""
    servers, replicas = [s.server(master, one) for one in detached], s.confirmations(master)
    running = [one for one in servers if not markers.is_from_file(master, one)]
    intact = [one for one in running if one.durability.intact]
    unknown = sum(membership.weight(one, replicas) for one in membership.everyone(s, master)) - len(intact)
    if unknown <= replicas:  # a confirmed write is on W + 1 servers, so an intact one has it
        witnesses = [one for one in intact if not membership.is_blank(s, master, one)]
        return streams.covering(s, master, running, witnesses, unknown)
    with_data = [one for one in servers if one.keys != 0]  # any of them may have the only copy of a confirmed write
    if (found := _by_files(s, master, detached, with_data, unknown)) is not None:
        return found
    return streams.covering(s, master, running, [one for one in with_data if one in running], unknown)


def _by_files(
    s: Situation, master: Master, detached: Collection[Address], with_data: list[ServerObservation], unknown: int
) -> list[Address] | None:
    """The complete servers where a holder has only its append-only file, which has no replication offset. None if the
    offsets of the running servers decide: there is no such file, or it has no marker and an intact holder suffices."""
    holders, replicas = _holders(s, master, detached), s.confirmations(master)
    compared = [one for one in with_data if one.address in holders] or with_data  # a rescue may have no holder
    files = [one for one in compared if markers.is_from_file(master, one)]
    if not files:
        return None
    if not all(map(markers.is_read, compared)):
        return []
    if (highest := markers.highest(s, master, compared, unknown)) is not None:
        return highest
    if rule.has_a_witness(_counted(holders, replicas), replicas):
        return None
    # Without markers, only this is known: the replicas' files were copied from the master's.
    return [master.address] if s.server(master) in compared and files == compared else []


def _best(s: Situation, master: Master, detached: Collection[Address], complete: list[Address]) -> Choice:
    """The usual ranking decides between complete replicas. A drained one is better than no master."""
    ranking = rank(s, master, ordered=True, down=True)
    drained = [one for one, why in ranking.refused.items() if why.code == Code.DRAINED.code]
    ranked = [*filter(None, [ranking.best]), *ranking.behind, *(one for one in drained if _is_eligible(s, master, one))]
    best = next((one for one in ranked if one in complete), None)
    if master.address in complete and (best is None or _is_master_better(s, master, best)):
        return Choice(master.address)
    if best is None:
        return _copy(s, master, [one for one in (*ranked, master.address) if one in detached], complete)
    lacking = {one: because(Code.LACKS_CONFIRMED) for one in ranked if one not in complete}
    not_chosen = {one: why for one, why in {**lacking, **ranking.not_chosen}.items() if one != best}
    return Choice(best, None, not_chosen, ranking.preferred if best == ranking.best else None)


def _copy(s: Situation, master: Master, eligible: list[Address], complete: list[Address]) -> Choice:
    """Only servers that must not be promoted have every confirmed write, so an eligible one copies from them. An
    election would interrupt that."""
    servers = listed([*map(str, complete)])
    if not eligible:
        return Choice(None, because(Code.UNPROMOTABLE, servers=servers, master=master.name))
    for observed in (s.server(master, one) for one in eligible):
        sources = (one for one in complete if s.server(master, one).durability.as_master)
        if not observed.master_link_up and any(s.follows(observed, one) for one in sources):
            return Choice(None, because(Code.COPYING, servers=servers, address=observed.address, master=master.name))
    return Choice(eligible[0], source=complete[0])


def _is_eligible(s: Situation, master: Master, replica: Address) -> bool:
    return s.server(master, replica).priority != 0 and zones.excluded(s, master, replica, None) is None


def _is_master_better(s: Situation, master: Master, replica: Address) -> bool:
    """Whether a master that answers stays: it has more than the replica, or as much and has not restarted."""
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    mine, its = timeline.position(observed.point), timeline.position(s.server(master, replica).point)
    return mine > its or (mine == its and observed.durability.intact)


def most_advanced(s: Situation, master: Master, replica: Address | None) -> Address | None:
    """For a rescue, which waits for no missing server. `replica` is the best one by the usual ranking."""
    answering = reachable(s, master)
    complete = _complete(s, master, answering)
    if complete and replica not in complete:
        return complete[0]
    observed, timeline = s.server(master), positions.timeline_of(s, master)
    if complete or master.address not in answering:
        return replica
    if replica is None:
        return master.address
    other = s.server(master, replica)
    if observed.keys != 0 and other.keys == 0:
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
    if observed.foreign_reason or observed.info_at_ms is None or observed.loading:
        return NEVER_MS
    if detach_address.is_detached(observed):
        return observed.conf_changed_at_ms
    if not observed.durability.as_master or pause_of(s, master) is not None:
        return NEVER_MS
    if observed.restart is not None and restarts.restart_is_unverified(s, master):
        return observed.restart.seen_at_ms
    at_ms, writable = NEVER_MS, fence.is_writable(s, master, observed)
    for stray in membership.strays(s, master):
        since_ms = membership.stray_since_ms(master, stray)
        if (detach_address.detached_in(stray, master.config_epoch) or 0) > master.config_epoch:
            at_ms = min(at_ms, since_ms + UNFINISHED_MS)
        elif not writable and stray.address in reachable(s, master):  # a silent one may be busy with being attached
            at_ms = min(at_ms, since_ms + STRAY_MS)
    return NEVER_MS if at_ms < NEVER_MS and writable and expected(s, master).address is None else at_ms


def blocker(s: Situation, master: Master) -> Reason | None:
    """Why an election would be in vain. After a restart of the master it is held anyway: its replicas must be detached
    before they copy it."""
    refusal = expected(s, master).refusal
    if refusal is not None and restarts.serves_unverified(s, master):
        return None
    return refusal
