"""When a master that answers needs an election all the same."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.records.ledger import ancestry
from trio_sentinel.model.servers import overwrites
from trio_sentinel.model.servers.data import restarts
from trio_sentinel.model.servers.durable import detach_address, fence, lockout, membership
from trio_sentinel.model.servers.durable.choice import expected, reachable
from trio_sentinel.model.servers.overrides import pause_of, unconfirmed
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

UNFINISHED_MS: Final = 1000
"""A leader that is at work publishes its master within this time, or has the votes that make the others wait."""
STRAY_MS: Final = 3000
"""The master is asked for INFO several times within this time, so a server that can be attached to it has been. That
is possible only once it has reported the role of a master, which takes seconds after an election on a slow disk."""
RESYNC_PAUSE_MS: Final = 15_000
"""A replica may not report its resynchronisation for this long: until the snapshot begins, while it frees its old data,
and until the master counts it."""
RESYNC_LIMIT_MS: Final = 600_000
"""No election waits longer for a resynchronisation. INFO does not show that one hangs, or restarts between polls."""


def unsettled_at_ms(s: Situation, master: Master) -> Millis:
    """From when on only an election can make the master usable, although it answers; NEVER_MS if none is needed.

    Whatever a single sentinel must not repair is settled in this one way: a master that has restarted, servers that a
    dead leader left detached, a master without enough replicas while other servers replicate from elsewhere, and one to
    which no replica can connect."""
    observed = s.server(master)
    if observed.foreign_reason or observed.info_at_ms is None or observed.loading:
        return NEVER_MS
    if detach_address.is_detached(observed):
        return observed.conf_changed_at_ms
    if not observed.durability.as_master or pause_of(s, master) is not None:
        return NEVER_MS
    if observed.restart is not None and restarts.restart_is_unverified(s, master):
        return observed.restart.seen_at_ms
    if unconfirmed(s, master) and master.voters < master.votes_needed:
        return NEVER_MS  # it needs no replica, and no election could be won
    if must_yield(s, master):
        return master.role_since_ms
    at_ms, writable = NEVER_MS, fence.is_writable(s, master, observed)
    for stray in membership.strays(s, master):
        since_ms = membership.stray_since_ms(master, stray)
        if (detach_address.detached_in(stray, master.config_epoch) or 0) > master.config_epoch:
            at_ms = min(at_ms, since_ms + UNFINISHED_MS)
        elif overwrites.is_held(s, master, stray.address) and not _is_better(s, master, stray):
            continue  # an election would keep the master, and could not attach this server either
        elif not writable and stray.address in reachable(s, master):  # a silent one may be busy with being attached
            is_useful = _could_continue(s, master, stray) or _is_better(s, master, stray)
            busy_ms = 0 if is_useful else _resynchronises_until_ms(s, master)
            at_ms = min(at_ms, max(since_ms + STRAY_MS, master.role_since_ms + STRAY_MS, busy_ms))
    return NEVER_MS if at_ms < NEVER_MS and writable and expected(s, master).address is None else at_ms


def must_yield(s: Situation, master: Master) -> bool:
    """Whether no replica can connect to the master, and an election would find a better one, and replicas for it."""
    if not lockout.is_locking_out(s, master, s.server(master)) or len(reachable(s, master)) <= s.confirmations(master):
        return False
    found = expected(s, master).address
    return found not in (None, master.address) and not lockout.has_locked_out(s, s.server(master, found))


def _could_continue(s: Situation, master: Master, stray: ServerObservation) -> bool:
    """Whether a server may need no snapshot, because the master's stream passes through its position."""
    point, its = stray.point, s.server(master).point
    if point is None or its is None:
        return False
    return ancestry(s.lineage(master).forks, its).get(point.replid, -1) >= point.offset


def _is_better(s: Situation, master: Master, stray: ServerObservation) -> bool:
    """Whether an election would prefer a server's data to the master's. Once the master is writable, it is too late."""
    found = expected(s, master)
    return master.address in reachable(s, master) and stray.address in (found.address, found.source)


def _resynchronises_until_ms(s: Situation, master: Master) -> Millis:
    """Until when the master can expect its missing replicas without an election, which would abort their snapshots."""
    missing = s.confirmations(master) - s.server(master).durability.good_replicas
    assert missing > 0
    times_ms = sorted(_arrives_until_ms(s, master, s.server(master, one)) for one in master.replicas)
    return times_ms[-missing] if len(times_ms) >= missing else 0


def _arrives_until_ms(s: Situation, master: Master, replica: ServerObservation) -> Millis:
    """Only the first attempt counts. A replica with a full disk would keep trying forever."""
    since_ms = max(replica.conf_changed_at_ms, replica.linked_at_ms)
    has_failed = replica.sync_failed_at_ms > since_ms
    is_listed = any(s.state.same_address(one, replica.address) for one in s.server(master).listed)
    if has_failed or not is_listed or not s.follows(replica, master.address):
        return 0
    if replica.syncing_at_ms >= replica.conf_changed_at_ms:
        return min(replica.syncing_at_ms + RESYNC_PAUSE_MS, since_ms + RESYNC_LIMIT_MS)
    return 0 if replica.master_link_up else replica.conf_changed_at_ms + RESYNC_PAUSE_MS
