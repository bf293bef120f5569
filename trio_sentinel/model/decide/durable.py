"""A failover in durable mode, and the upkeep between failovers (``servers/durable/``, decisions/0021).

The leader replaces the usual choice of a replica by these steps:

1. Detach every server that answers, the master included.
2. Ask the voters again. If a newer leader has been elected, this one may have read outdated positions, and stops.
3. Choose a server that has every confirmed write. If it has to copy some first, the next election continues.
4. Wait until the old master must be refusing writes, unless ``wait_for_fence`` is off, and promote.
5. Attach the detached servers, so that the new master accepts writes when clients get its address.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.events import (
    MASTER_IS_BACK,
    Abort,
    CopyOrdered,
    Event,
    FailoverAborted,
    FenceFailed,
    FenceSet,
    MasterReinstated,
    PositionsFrozen,
    ReplicaSelected,
    ServerAttached,
    ServerDetached,
)
from trio_sentinel.model.observations import ServerObservation, lag_bytes
from trio_sentinel.model.peers import candidacy, trust
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers import identity, overwrites, role_changes
from trio_sentinel.model.servers.data import restarts
from trio_sentinel.model.servers.durable import choice, detach_address, fence, markers, membership, originals
from trio_sentinel.model.servers.overrides import end_override, pause_of, unconfirmed
from trio_sentinel.model.servers.selection import purpose_of, select
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Failover, FailoverMode, Master, SelectingReplica, WaitingForPromotion
from trio_sentinel.model.values import Address, Millis

STRAGGLER_MS: Final = 300
"""How long a leader that has detached enough servers waits for the others."""
ANSWERS_MS: Final = 3000
"""How long it waits for the voters, and for enough servers unless they are busy with being detached."""
REINSTATED_MS: Final = 1000
"""A master that was reinstated has this long to report that it is one, before another election."""
LEADER_MS: Final = 1500
"""A leader that has reinstated the master has this long to attach the replicas. By then, one that is busy with that has
left a PING unanswered."""
REFUSED_MS: Final = 30_000
"""A server that has refused the fence is told again after this time."""


def check(s: Situation, master: Master) -> Iterator[Event]:
    """The next step of a failover; without one, fence and attach the servers."""
    if not s.confirmations(master):
        yield from _lift_fence(s, master) if s.state.extras.lifts_fence(master.name) else ()
        return
    running = master.failover
    if running is None:
        yield from _learn_epochs(s, master)
        yield from _confirm_again(s, master)
        yield from _keep_fence(s, master)
        yield from _attach_strays(s, master)
    elif isinstance(running.phase, SelectingReplica) and not running.is_switchover:
        yield from _select(s, master, running, running.phase)
    elif isinstance(running.phase, WaitingForPromotion):
        yield from _attach_to_promoted(s, master, running, running.phase.candidate)


def due(s: Situation, master: Master) -> Iterator[Millis]:
    """When a leader stops waiting."""
    running = master.failover
    if running is not None and isinstance(running.phase, SelectingReplica) and s.confirmations(master):
        waits = [running.phase_since_ms + length_ms for length_ms in (STRAGGLER_MS, s.limit_ms(master, ANSWERS_MS))]
        waits += [role_changes.busy_until_ms(s, master, one) for one in _busy(s, master)]
        fenced_at_ms = fence.closed_at_ms(s, master, _still_detached(s, master, running, running.phase.frozen))
        yield from (at_ms for at_ms in (*waits, _positions_due_ms(s, master), fenced_at_ms) if at_ms > s.now_ms)


# ---------------------------------------------------------------- the failover


def _select(s: Situation, master: Master, running: Failover, phase: SelectingReplica) -> Iterator[Event]:
    ours = (observed for one in membership.members(master) if identity.is_ours(observed := s.server(master, one)))
    newer = any((detach_address.detached_in(observed, running.epoch) or 0) > running.epoch for observed in ours)
    if newer or master.leader_epoch > running.epoch:
        # If it was still waiting for a server, the voters have run out of patience with it.
        is_slow = s.now_ms - running.phase_since_ms >= ANSWERS_MS
        yield _abort(s, master, running, Abort.NOT_ELECTED, "a newer leader has been elected", timed_out=is_slow)
    elif not phase.frozen:
        yield from _detach(s, master, running)
    elif _has_been_confirmed(s, master, running):
        yield from _promote(s, master, running, _still_detached(s, master, running, phase.frozen))
    elif s.now_ms - running.phase_since_ms >= s.limit_ms(master, ANSWERS_MS):
        yield _abort(s, master, running, Abort.NOT_ELECTED, "too few sentinels confirmed their votes", timed_out=True)


def _detach(s: Situation, master: Master, running: Failover) -> Iterator[Event]:
    servers = [s.server(master, address) for address in choice.reachable(s, master)]
    begun = any(s.server(master, one).durability.commanded_in == running.epoch for one in membership.members(master))
    if not begun and not master.s_down and running.mode is FailoverMode.AUTOMATIC:
        yield _abort(s, master, running, Abort.NO_GOOD_REPLICA, MASTER_IS_BACK)
        return
    waiting = [one for one in servers if detach_address.detached_in(one, running.epoch) != running.epoch]
    unsent = [one for one in waiting if one.durability.commanded_in != running.epoch]
    for observed in unsent:
        subject = s.state.subject_of_server(master, observed.address)
        yield ServerDetached(subject=subject, address=observed.address, epoch=running.epoch)
    if unsent:
        return
    done, waited_ms = [one.address for one in servers if one not in waiting], s.now_ms - running.phase_since_ms
    found, busy = _choose(s, master, running, done), _busy(s, master)
    if found.address is not None and (not (waiting or busy) or waited_ms >= STRAGGLER_MS):
        yield PositionsFrozen(subject=s.state.subject_of_master(master), servers=tuple(done), at_ms=s.now_ms)
    elif busy or s.now_ms < _positions_due_ms(s, master):
        return
    elif waited_ms >= (s.limit_ms(master, ANSWERS_MS) if waiting else STRAGGLER_MS):
        yield _refuse(s, master, running, found, timed_out=waited_ms >= ANSWERS_MS)


def _busy(s: Situation, master: Master) -> list[ServerObservation]:
    """The servers that may still be saving their new role. The next leader would only send them the same command."""
    servers = (s.server(master, one) for one in membership.members(master))
    return [one for one in servers if role_changes.is_busy(s, master, one)]


def _positions_due_ms(s: Situation, master: Master) -> Millis:
    """Until when the marker or the count of a detached server may still come. It is asked for them only once it has
    saved its role, so the next leader would be no better off."""
    servers = (s.server(master, one) for one in choice.reachable(s, master) if markers.are_needed(s, master))
    times_ms = (
        markers.measured_until_ms(s, master, one)
        if markers.is_read(one)
        else role_changes.busy_until_ms(s, master, one)
        for one in servers
        if detach_address.is_detached(one)
    )
    return max(times_ms, default=0)


def _still_detached(s: Situation, master: Master, running: Failover, frozen: tuple[Address, ...]) -> list[Address]:
    servers = (s.server(master, one) for one in membership.members(master) if one in frozen)
    ours = (one for one in servers if identity.is_ours(one) and not one.loading)
    return [one.address for one in ours if detach_address.detached_in(one, running.epoch) == running.epoch]


def _has_been_confirmed(s: Situation, master: Master, running: Failover) -> bool:
    """Whether enough voters have repeated their votes since the positions were read."""
    confirming = (peer for peer in master.peers.values() if s.opinion(master, peer.run_id).confirmed == running.epoch)
    return 1 + len({s.state.address_key(peer.address) for peer in confirming}) >= master.votes_needed


def _choose(s: Situation, master: Master, running: Failover, detached: list[Address]) -> choice.Choice:
    to = None if running.order is None else running.order.to
    return select(s, master, purpose_of(running), to=to, detached=detached)


def _promote(s: Situation, master: Master, running: Failover, detached: list[Address]) -> Iterator[Event]:
    found = _choose(s, master, running, detached)
    if found.address is None:
        yield _refuse(s, master, running, found)
    elif s.now_ms < fence.closed_at_ms(s, master, detached):
        return
    elif found.source is not None and (conflict := overwrites.conflict(s, master, found.address, found.source)):
        why = f"{found.address} may not copy {found.source}, whose data {conflict.value}"
        yield _abort(s, master, running, Abort.NO_GOOD_REPLICA, why)
    elif found.source is not None:
        subject = s.state.subject_of_server(master, found.address)
        yield CopyOrdered(subject=subject, address=found.address, source=found.source, epoch=running.epoch)
        why = f"{found.address} first copies confirmed writes from {found.source}, which may not be promoted"
        yield _abort(s, master, running, Abort.NO_GOOD_REPLICA, why)
    else:
        yield _promotion(s, master, running, found, found.address)


def _promotion(s: Situation, master: Master, running: Failover, found: choice.Choice, chosen: Address) -> Event:
    if chosen == master.address:
        subject = s.state.subject_of_master(master)
        retry_at_ms = s.now_ms + s.limit_ms(master, REINSTATED_MS)
        return MasterReinstated(subject=subject, epoch=running.epoch, retry_at_ms=retry_at_ms, doubt=found.doubt)
    return ReplicaSelected(
        subject=s.state.subject_of_replica(master, chosen),
        address=chosen,
        not_chosen=tuple((address, reason.text) for address, reason in found.not_chosen.items()),
        lag_bytes=lag_bytes(s.server(master), s.server(master, chosen)),
        preferred=found.preferred,
        doubt=found.doubt,
        at_ms=s.now_ms,
    )


def _refuse(s: Situation, master: Master, running: Failover, found: choice.Choice, *, timed_out: bool = False) -> Event:
    why = "" if found.refusal is None else found.refusal.text
    return _abort(s, master, running, Abort.NO_GOOD_REPLICA, why, timed_out=timed_out)


def _abort(
    s: Situation, master: Master, running: Failover, reason: Abort, why: str, *, timed_out: bool = False
) -> Event:
    """Detached servers stay detached: only the next leader can know which master they belong to."""
    automatic = running.mode is FailoverMode.AUTOMATIC
    retry_at_ms = candidacy.after_failed_promotion_ms(s, master, tried=False) if automatic else None
    subject = s.state.subject_of_master(master)
    return FailoverAborted(
        subject=subject, reason=reason, retry_at_ms=retry_at_ms, why=why, timed_out=timed_out, at_ms=s.now_ms
    )


def _attach_to_promoted(s: Situation, master: Master, running: Failover, promoted: Address) -> Iterator[Event]:
    """All at once, whatever ``parallel-syncs`` says: the master accepts no writes without them."""
    target = s.server(master, promoted)
    if not target.durability.as_master or identity.run_id_changed(s, master, promoted, running.phase_since_ms):
        return
    for address in membership.members(master):
        observed = s.server(master, address)
        handing_over = running.is_switchover and address == master.address
        if not (membership.is_attached(s, master, address) or observed.run_id == target.run_id or handing_over):
            if not observed.durability.as_master and identity.may_follow(s, master, address, promoted):
                yield _attach(s, master, observed, promoted, running.epoch)


def _attach(s: Situation, master: Master, observed: ServerObservation, to: Address, epoch: int) -> Event:
    subject = s.state.subject_of_server(master, observed.address)
    return ServerAttached(subject=subject, address=observed.address, to=to, epoch=epoch)


# ---------------------------------------------------------------- between failovers


def _learn_epochs(s: Situation, master: Master) -> Iterator[Event]:
    """The next leader needs a higher epoch than any detached server has, even if the sentinels lost their files."""
    ours = (observed for one in membership.members(master) if identity.is_ours(observed := s.server(master, one)))
    newest = max((detach_address.detached_in(observed, s.state.current_epoch) or 0 for observed in ours), default=0)
    yield from trust.raised(s.state, newest, s.state.subject_of_master(master), s.now_ms)


def _attach_strays(s: Situation, master: Master) -> Iterator[Event]:
    """Servers that report the role of a master are left to ``topology.correct``. Each command costs a server two fsyncs
    and its clients, so the leader of this epoch comes first, and a server that is busy gets none."""
    is_left_to_leader = master.voted_for not in (None, s.state.my_id) and s.now_ms < master.role_since_ms + LEADER_MS
    for observed in membership.strays(s, master) if s.is_healthy(master) and not is_left_to_leader else ():
        told_at_ms = observed.corrected_at_ms or 0
        ignores = observed.conf_changed_at_ms <= told_at_ms > s.now_ms - observed.correction_gap_ms
        if ignores or observed.durability.as_master or observed.handing_over:
            continue
        if not role_changes.is_prompt(s, master, observed):
            continue
        sure = detach_address.is_detached(observed) or membership.is_confirmed_by_peers(s, master)
        if sure and identity.may_follow(s, master, observed.address, master.address):
            yield _attach(s, master, observed, master.address, master.config_epoch)


def _confirm_again(s: Situation, master: Master) -> Iterator[Event]:
    """The fence returns as soon as it stops no write."""
    if (known := unconfirmed(s, master)) and s.is_healthy(master) and fence.is_writable(s, master, s.server(master)):
        if s.server(master).info_asked_at_ms > known.since_ms:
            yield end_override(s, known, "the master has its replicas again")


def _keep_fence(s: Situation, master: Master) -> Iterator[Event]:
    """During a pause the settings belong to the operator. A replaced master is not touched until it is a replica."""
    replicas = s.confirmations(master)
    for address in membership.members(master) if pause_of(s, master) is None or unconfirmed(s, master) else ():
        observed = s.server(master, address)
        known = observed.durability
        yield from _report_error(s, master, observed)
        if not (known.settings_are_current and identity.is_ours(observed) and _needs_fence(s, master, observed)):
            continue
        if known.as_master and not (observed.is_configured_master and _is_settled(s, master)):
            continue
        settings = originals.noting(known.settings) | fence.settings(fence.required(s, master, observed))
        if _has_stale_title(s, observed, settings):
            continue
        yield FenceSet(
            subject=s.state.subject_of_server(master, address),
            address=address,
            replicas=replicas,
            restarts_detached=_needs_safe_restart(s, master, observed),
            repeated=bool(known.settings_error),
            settings=tuple(settings.items()),
        )


def _lift_fence(s: Situation, master: Master) -> Iterator[Event]:
    """Restore the operator's settings once no peer is in durable mode. The master saves them too, which removes the
    ``replicaof`` line from its file."""
    opinions = s.observations.masters[master.name].opinions.values()
    if s.now_ms < membership.informed_at_ms(s, master) or any(membership.is_announced(s, one) for one in opinions):
        return
    for address in membership.members(master) if pause_of(s, master) is None else ():
        observed = s.server(master, address)
        known = observed.durability
        yield from _report_error(s, master, observed)
        repeated = bool(known.settings_error)
        is_due = not (repeated and _was_set_within(s, observed, REFUSED_MS))
        own = originals.restoring(known.settings)
        if _has_stale_title(s, observed, own):
            continue
        if own and is_due and known.settings_are_current and identity.is_ours(observed):
            yield FenceSet(
                subject=s.state.subject_of_server(master, address),
                address=address,
                replicas=0,
                restarts_detached=False,
                repeated=repeated,
                settings=tuple(own.items()),
            )


def _has_stale_title(s: Situation, observed: ServerObservation, settings: dict[str, str]) -> bool:
    """Whether these settings must wait for the next reading. The title has other writers, and is set as a whole."""
    return TITLE_SETTING in settings and s.now_ms > observed.durability.settings_read_at_ms


def _report_error(s: Situation, master: Master, observed: ServerObservation) -> Iterator[Event]:
    if (error := observed.durability.settings_error) not in ("", observed.durability.logged_error):
        subject = s.state.subject_of_server(master, observed.address)
        yield FenceFailed(subject=subject, address=observed.address, error=error)


def _needs_fence(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """A failed command is retried, except for a master's save: each attempt would disconnect its clients and replicas.
    That failure is reported until the server is a replica again."""
    is_set, is_unsaved = fence.is_set(s, master, observed), fence.is_unsaved(observed)
    if is_set and is_unsaved and observed.durability.as_master:
        return False
    if is_unsaved or observed.durability.settings_error:
        return not _was_set_within(s, observed, REFUSED_MS)
    return not is_set


def _was_set_within(s: Situation, observed: ServerObservation, period_ms: Millis) -> bool:
    """Whether this sentinel has recently sent a fence to the server's present process."""
    set_at_ms = observed.durability.settings_set_at_ms
    return set_at_ms is not None and observed.durability.seen_at_ms <= set_at_ms > s.now_ms - period_ms


def _is_settled(s: Situation, master: Master) -> bool:
    busy = s.server(master).handing_over or restarts.restart_is_unverified(s, master)
    return s.is_healthy(master) and not busy and membership.is_confirmed_by_peers(s, master)


def _needs_safe_restart(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a master's file must be changed so that it restarts as a detached replica, as a promoted server does.
    Otherwise its replicas could copy it before an election. Nothing shows the file, so this goes with any change of the
    fence; but not again and again, because it disconnects the clients."""
    known = observed.durability
    return known.as_master and known.has_config_file and not _was_set_within(s, observed, 2 * REFUSED_MS)
