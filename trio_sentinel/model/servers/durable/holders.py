"""What this sentinel knows of each holder, in the terms of ``rule.py``, and how it waits for the missing ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.data import flushing
from trio_sentinel.model.servers.data.ranking import REJECTED_MS
from trio_sentinel.model.servers.durable import markers, membership, rule
from trio_sentinel.model.servers.durable.rule import Holder
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

POWER_FAILURE_MS: Final = 10_000
"""After a power failure, a missing server has this long to follow the others."""


def conditions(s: Situation, master: Master, detached: Collection[Address]) -> dict[Address, Holder]:
    """What is known of each server that may have a confirmed write which the others lack."""
    unseen = (one for one in master.replicas if _may_have_confirmed_unseen(s, master, one, detached))
    holders = [*membership.all_holders(s, master), *unseen]
    found = _conditions_of(s, master, holders, detached)
    replicas = s.confirmations(master)
    if rule.need_superseded(counted(found, replicas), replicas):
        return _conditions_of(s, master, membership.everyone(s, master), detached)
    return found


def _conditions_of(
    s: Situation, master: Master, servers: Iterable[Address], detached: Collection[Address]
) -> dict[Address, Holder]:
    """Whatever a damaged replica has confirmed went through the master. So next to the master's own data it is no
    holder, unless it may have followed a successor."""
    found = {one: _condition(s, master, one, detached) for one in servers}
    at_master = s.server(master)
    is_own = at_master.durability.intact or markers.is_current(s, master, at_master)
    if not (is_own and found[master.address] in (Holder.INTACT, Holder.FROM_FILE)):
        return found
    # While all servers answer, a damaged file is still compared: that also exposes an old copy of the master's disk.
    needs_proof = found[master.address] is Holder.INTACT and Holder.MISSING in found.values()
    damaged = (one for one, its in found.items() if its is Holder.DAMAGED and one in detached)
    covered = [one for one in damaged if needs_proof or _has_new_disk(s, master, s.server(master, one))]
    if not (covered and membership.had_no_successor(s, master)):
        return found
    return {one: its for one, its in found.items() if one not in covered}


def _has_new_disk(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Without an append-only file, a mere restart can empty a server."""
    data = observed.data
    return data is not None and data.aof_bytes is not None and membership.is_blank(s, master, observed)


def _may_have_confirmed_unseen(s: Situation, master: Master, address: Address, detached: Collection[Address]) -> bool:
    """A superseded replica can reconnect after the master's last INFO. Without flushing, that second is at risk anyway,
    so only one that was on its way back counts. One that answers is compared, but its file may lack what it had."""
    observed = s.server(master, address)
    is_strict = address in master.ledger.superseded and flushing.is_in_use(s, master)
    if address in detached:
        return is_strict and markers.is_from_file(master, observed) and observed.durability.catch_up_point is None
    loads_snapshot = identity.may_be_ours(observed) and observed.loading and observed.syncing
    return (is_strict or address in membership.returning(s, master)) and not loads_snapshot


def _condition(s: Situation, master: Master, address: Address, detached: Collection[Address]) -> Holder:
    if address not in detached:  # nothing can be had from a tool, so there is no point in waiting for it
        return Holder.MISSING if address.port else Holder.DAMAGED
    observed = s.server(master, address)
    if observed.durability.intact:
        return Holder.INTACT
    if not (markers.is_from_file(master, observed) and markers.is_read(observed)):
        return Holder.DAMAGED
    # A file from an earlier epoch may be an old copy. That does not matter once others have passed it, or next to the
    # master's own file, through which every confirmed write has gone.
    sources = (s.server(master, one) for one in (address, master.address) if one in detached)
    is_current = address in master.ledger.superseded or any(markers.is_current(s, master, one) for one in sources)
    is_plausible = is_current or address in dict(master.ledger.out_of_sync) or not markers.marker_of(master, observed)
    if flushing.has_flushed_file(observed) and is_plausible:
        return Holder.INTACT
    return Holder.FROM_FILE if is_current and not flushing.is_on(observed) else Holder.DAMAGED


def counted(holders: Mapping[Address, Holder], replicas: int) -> list[Holder]:
    """One entry for each confirmation that they can give."""
    return [holder for one, holder in holders.items() for _ in range(membership.weight(one, replicas))]


def may_be_given_up(s: Situation, master: Master, holders: Mapping[Address, Holder]) -> bool:
    """Whether the missing ones may have lost power too. One that turns this sentinel away or answers another one is
    running, so it does have the last second, and an operator can make it answer."""
    missing = (s.server(master, one) for one in membership.members(master) if holders.get(one) is Holder.MISSING)
    restarts_ms = (
        s.server(master, one).durability.seen_at_ms for one, its in holders.items() if its is Holder.FROM_FILE
    )
    reached = membership.reached_by_peers(s, master, since_ms=max(restarts_ms, default=0))
    hidden = set(reached).difference(answering(s, master))  # one that answers here is loading, and is awaited anyway
    return not any(_turns_us_away(s, one) or one.address in hidden for one in missing)


def answering(s: Situation, master: Master) -> tuple[Address, ...]:
    """The servers that this sentinel would not give up, for the other sentinels."""
    servers = (s.server(master, one) for one in membership.members(master))
    return tuple(
        [one.address for one in servers if identity.is_ours(one) and s.now_ms - one.last_ok_at_ms < POWER_FAILURE_MS]
    )


def has_answered_a_peer(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server has answered another sentinel since its last answer to this one."""
    return observed.address in membership.reached_by_peers(
        s, master, since_ms=observed.last_ok_at_ms + POWER_FAILURE_MS
    )


def _turns_us_away(s: Situation, observed: ServerObservation) -> bool:
    has_rejected = observed.rejected_at_ms is not None and s.now_ms - observed.rejected_at_ms <= REJECTED_MS
    return has_rejected or (observed.command.open and (observed.refuses_login or bool(observed.denied_commands)))


def awaited_until_ms(s: Situation, master: Master, holders: Mapping[Address, Holder]) -> Millis:
    """When the missing servers have had their time to come back. It runs from when this sentinel saw the others: after
    a partition, uptimes say nothing. For one that is connected, it runs from its last answer: it may be loading, or
    saving its new role."""
    restarted = [s.server(master, one) for one, holder in holders.items() if holder is Holder.FROM_FILE]
    missing = [s.server(master, one) for one in membership.members(master) if holders.get(one) is Holder.MISSING]
    back = [one for one in missing if one.command.open]
    times_ms = [one.durability.seen_at_ms for one in (*restarted, *back)]
    times_ms += [max(one.last_ok_at_ms, one.loading_changed_at_ms) for one in back if not one.foreign_reason]
    return max((at_ms + POWER_FAILURE_MS for at_ms in times_ms), default=0)


def awaited(s: Situation, master: Master, holders: Mapping[Address, Holder], left_ms: Millis) -> Reason:
    """Why the choice waits."""
    missing = [one for one, holder in holders.items() if holder is Holder.MISSING]
    servers = (s.server(master, one) for one in membership.members(master) if one in missing)
    if loading := [str(one.address) for one in servers if one.loading and one.command.open]:
        return because(Code.AWAITS_LOAD, servers=listed(loading))
    return because(Code.AWAITS_HOLDER, servers=listed([*map(str, missing)]), left=length(left_ms))


def too_few(s: Situation, master: Master, holders: Mapping[Address, Holder]) -> Reason:
    """Why no wait is enough."""
    replicas = s.confirmations(master)
    doubted = {one: holder for one, holder in holders.items() if holder is not Holder.INTACT}
    missing = [one for one, holder in doubted.items() if holder is Holder.MISSING or not one.port]
    named = [str(one) for one in missing if one != master.address]
    named += [f"{one} (not caught up)" for one in doubted if one not in missing]
    reason = because(
        Code.MISSING_REPLICA,
        servers=listed(named or [str(master.address)]),
        count=len(holders) - len(doubted),
        needed=max(1, len(counted(holders, replicas)) - replicas),
    )
    return noted(reason, Note.OR_RESCUE, master=master.name) if master.s_down else reason
