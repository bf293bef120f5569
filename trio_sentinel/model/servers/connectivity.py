"""Servers that answer over open connections, but accept no new ones (``observe/probes/new_connections.py``).

As a durable master, such a server would get no replica. The sentinel on its own host passes no firewall, so the others
tell it. One report is enough, because it only decides between replicas that could both be promoted.

A switchover depends on new connections in every mode: the master opens one to hand over, and the promotion closes those
of the sentinels. So its leader first opens one itself.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, Millis

MOST_FAILURES: Final = 2
TRIAL_MS: Final = 1500
"""How long a switchover's first connection may take before other replicas are preferred. TCP resends after a second."""
TRIAL_GAP_MS: Final = 500


def unconnectable(s: Situation, master: Master) -> tuple[Address, ...]:
    """The servers that this sentinel has found so. That outlasts the open connection, which an election closes."""
    servers = s.observations.masters[master.name].servers.values()
    return tuple([one.address for one in servers if one.durability.failed_connections >= MOST_FAILURES])


def is_unconnectable(s: Situation, master: Master, address: Address) -> bool:
    """Whether any sentinel that is up has found that, in durable mode."""
    if not s.confirmations(master):
        return False
    is_found_here = any(s.state.same_address(one, address) for one in unconnectable(s, master))
    return is_found_here or bool(s.peers_listing(master, address, lambda report: report.unconnectable))


def has_just_connected(s: Situation, master: Master, address: Address) -> bool:
    """Whether the server has accepted a connection of this sentinel since the running failover began."""
    return connected_at_ms(s.server(master, address)) >= (s.observations.masters[master.name].attempted_at_ms or 0)


def connected_at_ms(observed: ServerObservation) -> Millis:
    """When the server last accepted a connection of this sentinel."""
    return max(observed.durability.connected_at_ms, observed.command.opened_at_ms or 0)


def problems(s: Situation, master: Master, address: Address) -> Iterator[Reason]:
    """The warning about such a server."""
    if s.server(master, address).command.open and is_unconnectable(s, master, address):
        yield because(Code.NO_NEW_CONNECTIONS, host=s.state.named_host(address.host), port=address.port)
