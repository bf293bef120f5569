"""A master that accepts no new connections from its replicas, as behind a firewall that spares the open ones.

It answers the sentinels, but refuses every write. It can still replicate, so it is replaced if another server has every
confirmed write. That is so if it has had no replica since its promotion (``streams.py``).
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import NEVER_SYNCED_MS, ServerObservation
from trio_sentinel.model.servers.durable import membership
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address

CONNECTING_MS: Final = 3000
"""A replica tries to connect once a second, so it has failed only after this time."""
REMEMBERED_MS: Final = 300_000
"""Such a server is the last choice for this long. If the replicas are at fault, as with a wrong ``masterauth``, every
master looks like that, and failovers must not follow each other without a pause."""


def fails_to_connect(s: Situation, master: Master, replica: ServerObservation, to: Address) -> bool:
    """Whether a replica has tried to connect to a server for ``down-after-milliseconds``."""
    if replica.durability.as_master or replica.loading or replica.master_link_up or replica.syncing:
        return False
    tried_ms = (replica.info_at_ms or 0) - replica.conf_changed_at_ms
    if replica.master_link_down_ms != NEVER_SYNCED_MS:
        tried_ms = min(tried_ms, replica.master_link_down_ms)
    return tried_ms >= master.settings.down_after_ms and s.follows(replica, to)


def is_locking_out(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether no replica has connected to a server since its promotion, although one keeps trying. A replica whose own
    name does not resolve shows nothing: DNS may be down, and then no other master could be reached either."""
    known = observed.durability
    if not known.as_master or observed.listed or observed.replid not in known.unreplicated:
        return False
    others = (s.server(master, one) for one in (master.address, *master.replicas) if one != observed.address)
    return any(
        one.command.open
        and one.address.host not in s.observations.unresolvable
        and (one.info_at_ms or 0) - one.conf_changed_at_ms >= CONNECTING_MS
        and fails_to_connect(s, master, one, observed.address)
        for one in others
    )


def has_locked_out(s: Situation, observed: ServerObservation) -> bool:
    """Whether that was recently so. An election detaches the replicas, and then nothing else shows it."""
    at_ms = observed.durability.locked_out_at_ms
    return at_ms is not None and s.now_ms - at_ms < REMEMBERED_MS


def is_reached_only_locally(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether no other host is known to reach a server. A connection within its own host passes no firewall, so it does
    not show that replicas could connect."""
    if not (master.peers and observed.local_host and s.state.same_host(observed.local_host, observed.address.host)):
        return False
    could_be_reported = s.now_ms - observed.durability.seen_at_ms >= membership.INFORMED_MS
    return could_be_reported and observed.address not in membership.reached_by_peers(s, master, since_ms=0)
