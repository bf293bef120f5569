"""Disconnects the clients that have stayed on a replaced master.

The old master is demoted as early as possible, which closes its connections before ``+switch-master`` has reached the
applications. A pool that follows only that event, such as Jedis's, reconnects to the old address, and keeps that
connection despite READONLY. A publisher does not even get an error. So the connections are closed once more when every
sentinel has announced the new master, and again whenever the server goes on refusing writes.
"""

from __future__ import annotations

import re
from typing import Final

from trio_sentinel.model.effects import DropClients, Effect
from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.servers import identity
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, Role

REPEAT_MS: Final = 60_000
"""Afterwards clients are disconnected once more at most: one with a fixed address would only connect again."""
WATCH_MS: Final = 3_600_000
"""A stranded client may only read for a long time."""
ANNOUNCED_MS: Final = 2000
"""Within one period of hellos, every sentinel has published ``+switch-master``."""
RECOUNT_MS: Final = 500
LEARNT_MS: Final = 2 * ANNOUNCED_MS
"""By then the applications have acted on it."""
_REFUSED: Final = re.compile(rb"\nerrorstat_READONLY:count=([0-9]{1,19})")


def info_due_ms(observed: ServerObservation) -> Millis:
    """The intervals double, which also limits how often clients are disconnected."""
    watch, asked_at_ms = observed.replaced, observed.polling.sent_at_ms
    if watch is None or asked_at_ms is None or asked_at_ms - watch.at_ms > REPEAT_MS:
        return NEVER_MS
    if watch.refused is None:
        return asked_at_ms + RECOUNT_MS
    watched_ms = asked_at_ms - watch.at_ms
    return watch.at_ms + (ANNOUNCED_MS if watched_ms < ANNOUNCED_MS else 2 * watched_ms)


def disconnect(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """An INFO of a replaced master has arrived. Compare it with the one before."""
    watch = observed.replaced
    if watch is None or observed.is_configured_master or s.now_ms - watch.at_ms > WATCH_MS:
        observed.replaced = None
        return
    if not _may_disconnect(s, master, observed):
        return
    refused = _refused_writes(observed.info_text)
    # Whatever has closed this sentinel's connection, usually a peer, has closed those of the clients too.
    before = watch.refused if (observed.command.opened_at_ms or 0) <= watch.counted_at_ms else None
    if before is not None and s.now_ms - watch.at_ms < ANNOUNCED_MS:
        return
    watch.refused, watch.counted_at_ms = refused or 0, s.now_ms
    closed_at_ms = max(watch.dropped_at_ms, observed.command.opened_at_ms or 0)
    is_due = s.now_ms - watch.at_ms >= LEARNT_MS and closed_at_ms - watch.at_ms < ANNOUNCED_MS
    if is_due or (refused is not None and before is not None and refused > before):
        watch.refused, watch.dropped_at_ms = None, s.now_ms  # the count grows until the command arrives
        observed.replaced = watch if s.now_ms - watch.at_ms <= REPEAT_MS else None
        effects.append(DropClients(observed.link))


def _may_disconnect(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """The leader of a newer failover needs its connection."""
    has_voted = master.attempt_at_ms is not None and s.now_ms - master.attempt_at_ms <= s.election_ms(master)
    is_electing = has_voted and master.leader_epoch > master.config_epoch
    is_calm = master.failover is None and not is_electing and s.state.tilt_since_ms is None
    return is_calm and identity.is_ours(observed) and master.replicas[observed.address].role is Role.REPLICA


def _refused_writes(info: bytes) -> int | None:
    """None before Redis 6.2, and for a writable replica."""
    if info and (b"# Errorstats" not in info or b"\nslave_read_only:0" in info):
        return None
    return int(found[1]) if (found := _REFUSED.search(info)) else 0
