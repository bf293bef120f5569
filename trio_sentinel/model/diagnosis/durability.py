"""Where durable mode prevents a failover, and where its promise does not hold (``servers/durable/``)."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal, TypeAlias

from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed
from trio_sentinel.model.records.override_kinds import Unconfirmed
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers import connectivity, identity, relays
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.data import file_starts, flushing
from trio_sentinel.model.servers.durable import choice, fence, membership
from trio_sentinel.model.servers.overrides import unconfirmed
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, RunId


def refusal(s: Situation, master: Master) -> Reason | None:
    """Why durable mode would refuse a failover. While the master works, the replicas' positions are still moving, so
    only their number is judged."""
    found = choice.expected(s, master, master_lost=not master.s_down).refusal
    if found is None or master.s_down:
        return found
    if found.code != Code.MISSING_REPLICA.code:
        return None
    if "needed" not in (its := found.fields):  # other rows have this code too
        return found
    return because(Code.WOULD_MISS_REPLICA, servers=its["servers"], needed=its["needed"], count=its["count"])


Promise: TypeAlias = Literal["flushed", "last-seconds", "memory"]


def promise(s: Situation, master: Master) -> Promise | None:
    """What confirmed writes survive (docs/durability.md), by the weakest server that has reported. None if none has, or
    without durable mode."""
    is_durable = s.confirmations(master) and not unconfirmed(s, master)
    servers = [s.server(master, one) for one in membership.members(master)] if is_durable else []
    if not (known := [one for one in servers if one.data is not None and _has_reported(one)]):
        return None
    if any(profile_of(one).skips_transactions(one.users) for one in known):
        return "memory"
    if all(flushing.is_on(one) and not profile_of(one).acknowledges_early for one in known):
        return "flushed"
    has_files = all(one.data is not None and one.data.aof_bytes is not None for one in known)
    titles = (Title.of(one.durability.settings) for one in known)
    is_served = all(one.is_from_serve for one in titles) and not any(profile_of(one).has_one_aof for one in known)
    return "last-seconds" if has_files and is_served else "memory"


def _has_reported(observed: ServerObservation) -> bool:
    """Whether the known settings are those of its present process. One that is loading is not asked."""
    known = observed.durability
    return bool(known.settings) and known.title_read_at_ms >= (observed.run_id_changed_at_ms or -1)


def problems(s: Situation, master: Master) -> Iterator[Reason]:
    """What weakens the promise, or makes the master refuse writes."""
    replicas, at_master = s.confirmations(master), s.server(master)
    if not replicas:
        return
    if s.is_healthy(master) and master.failover is None:
        count = at_master.durability.good_replicas
        if (lifted := unconfirmed(s, master)) is not None:
            yield because(Code.UNCONFIRMED, origin=lifted.order.origin, needed=replicas)
        elif count < replicas and fence.is_set(s, master, at_master):
            yield because(Code.NOT_WRITABLE, needed=replicas, count=count)
        elif count == replicas:
            yield because(Code.NO_SPARE_REPLICA, needed=replicas)
    if not master.s_down:
        yield from filter(None, [relays.problem(s, master, master.current_address)])
        yield from connectivity.problems(s, master, master.address)
    yield from _of_fence(s, master)
    if error := at_master.durability.marker_error:
        user = master.settings.auth_user or "default"
        yield because(Code.NO_MARKER, address=shown(s.state, master.address), error=error, user=user)
    yield from _of_positions(s, master)
    yield from _of_flushing(s, master)
    if master.ledger.readers:
        yield because(Code.STREAM_READER, hosts=listed([one.host for one in master.ledger.readers]))
    silent = [shown(s.state, peer.address) for peer in master.peers.values() if _is_silent(s, master, peer.run_id)]
    if silent:
        yield because(Code.NOT_DURABLE, sentinels=listed(silent))


def _of_positions(s: Situation, master: Master) -> Iterator[Reason]:
    """What would make the position of a restarted server unreadable."""
    servers = {s.server(master, one): profile_of(s.server(master, one)) for one in membership.members(master)}
    if skipping := [shown(s.state, one.address) for one, its in servers.items() if its.skips_transactions(one.users)]:
        yield because(Code.SKIPS_TRANSACTIONS, servers=listed(skipping))
    profile, found = servers[s.server(master)], (one.durability.settings for one in servers)
    titles = [one[TITLE_SETTING] for one in found if TITLE_SETTING in one]
    if file_starts.may_lose_marker(profile, servers.values(), titles):
        yield because(Code.EVICTS_MARKER, policy=profile.eviction_policy)


def _of_flushing(s: Situation, master: Master) -> Iterator[Reason]:
    """If no server flushes, that is a choice. The settings of a disconnected one may be out of date."""
    servers = (s.server(master, one) for one in membership.members(master))
    known = [one for one in servers if one.command.open and _has_reported(one)]
    # It has that note if its settings ask for flushing. The `serve` of 0.4.0 even reports that it flushes.
    early = [one for one in known if one.notes.flushing is not None and profile_of(one).acknowledges_early]
    if early:
        yield because(Code.ACKNOWLEDGES_EARLY, servers=listed([shown(s.state, one.address) for one in early]))
    known = [one for one in known if one not in early]
    weaker = [shown(s.state, one.address) for one in known if not flushing.is_on(one)]
    if 0 < len(weaker) < len(known):
        yield because(Code.NOT_FLUSHING, servers=listed(weaker))


def _of_fence(s: Situation, master: Master) -> Iterator[Reason]:
    servers = [observed for one in membership.members(master) if identity.is_ours(observed := s.server(master, one))]
    lifted = s.state.standing.get(Unconfirmed(master=master.name))  # the sentinels do not learn of its end all at once
    was_lifted = lifted is not None and s.now_ms - lifted.since_ms < 2 * fence.DISPUTED_MS
    for observed in servers:
        known, address = observed.durability, shown(s.state, observed.address)
        if known.settings_error:
            row = Code.FENCE_NOT_SAVED if fence.is_set(s, master, observed) else Code.NO_FENCE
            error = master.settings.with_usual_names(known.settings_error)
            yield because(row, address=address, error=error, user=master.settings.auth_user or "default")
        elif fence.is_unsaved(observed):
            yield because(Code.FENCE_NEVER_SAVED, address=address)
        elif known.changed_to and s.now_ms - (known.settings_set_at_ms or 0) < fence.DISPUTED_MS and not was_lifted:
            yield because(Code.FENCE_DISPUTED, address=address, value=known.changed_to, needed=s.confirmations(master))
    if fileless := [shown(s.state, one.address) for one in servers if not one.durability.has_config_file]:
        yield because(Code.NO_CONFIG_FILE, servers=listed(fileless))


def _is_silent(s: Situation, master: Master, run_id: RunId) -> bool:
    """Whether a peer answers, and has not told its members since it was connected. If it stops later, it is still the
    same process with the same settings, and only its connection to this sentinel has failed."""
    peer, opinion = s.peer(run_id), s.opinion(master, run_id)
    since_ms = max(peer.command.opened_at_ms or 0, s.observations.masters[master.name].since_ms)
    has_told = opinion.members is not None and opinion.members_at_ms >= since_ms
    answers = peer.command.open and peer.silent_since_ms is None
    return answers and not has_told and s.now_ms - since_ms > membership.ANNOUNCED_MS


def awaited(s: Situation, master: Master, frozen: tuple[Address, ...]) -> Reason:
    """What a leader waits for before it promotes. `frozen`: the servers whose positions it has read."""
    left_ms = fence.closed_at_ms(s, master, frozen) - s.now_ms
    return because(Code.AWAITS_FENCE, left=length(left_ms)) if left_ms > 0 else because(Code.AWAITS_DETACH)
