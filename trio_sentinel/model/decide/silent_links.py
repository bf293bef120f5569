"""Makes a replica reconnect whose link carries nothing, as after a firewall has forgotten the connection.

The replica would wait for ``repl-timeout``. Meanwhile nothing is replicated, and in durable mode nothing is written.
But a partition looks the same, and a link that outlasts it continues where it was. So it is closed only if a new one
costs nothing, or if keeping it costs more.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.events import Event, ReplicaReconnected
from trio_sentinel.model.observations import SilentLink
from trio_sentinel.model.servers import identity
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.data.positions import ACKNOWLEDGED_MS
from trio_sentinel.model.servers.durable import fence
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Address

SILENT_MS: Final = 3000
"""TCP has repeated a lost packet four times by then."""


def hear_info(s: Situation, master: Master, replica: Replica) -> Iterator[Event]:
    """The decision immediately follows an INFO, so it cannot hit a link that has been reopened since."""
    observed, at_master = s.server(master, replica.address), s.server(master)
    link = observed.silent_link
    if link is None or link.offset is None or s.now_ms - link.since_ms < SILENT_MS:
        return
    assert observed.master_link_up and (link.offset < link.master_offset or observed.replid != at_master.replid)
    is_confirmed = at_master.info_asked_at_ms >= link.since_ms + ACKNOWLEDGED_MS
    is_calm = s.is_healthy(master) and master.failover is None and pause_of(s, master) is None
    are_ours = identity.is_ours(observed) and identity.is_ours(at_master)
    if is_confirmed and is_calm and are_ours and _is_worth_closing(s, master, replica.address, link):
        yield ReplicaReconnected(subject=s.state.subject_of_replica(master, replica.address), address=replica.address)


def _is_worth_closing(s: Situation, master: Master, replica: Address, link: SilentLink) -> bool:
    at_master = s.server(master)
    if not any(s.state.same_address(one, replica) for one in at_master.listed):
        return True  # the master has closed its end
    if profile_of(at_master).is_near_maxclients:
        return False
    refuses_writes = s.confirmations(master) > 0 and not fence.is_writable(s, master, at_master)
    return link.is_in_backlog or (refuses_writes and s.now_ms - link.since_ms >= master.settings.down_after_ms)
