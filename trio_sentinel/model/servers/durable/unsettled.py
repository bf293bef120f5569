"""When a master that answers needs an election all the same."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.model.servers.data import restarts
from trio_sentinel.model.servers.durable import detach_address, fence, membership
from trio_sentinel.model.servers.durable.choice import expected, reachable
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis

UNFINISHED_MS: Final = 1000
"""A leader that is at work publishes its master within this time, or has the votes that make the others wait."""
STRAY_MS: Final = 3000
"""The master is asked for INFO several times within this time, so a server that can be attached to it has been. That
is possible only once it has reported the role of a master, which takes seconds after an election on a slow disk."""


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
            at_ms = min(at_ms, max(since_ms, master.role_since_ms) + STRAY_MS)
    return NEVER_MS if at_ms < NEVER_MS and writable and expected(s, master).address is None else at_ms
