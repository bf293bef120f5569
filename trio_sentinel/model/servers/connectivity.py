"""Servers that answer over open connections, but accept no new ones (``observe/probes/new_connections.py``).

As a durable master, such a server would get no replica. The sentinel on its own host passes no firewall, so the others
tell it. One report is enough, because it only decides between replicas that could both be promoted.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.reasons.reason import Code, Reason, because
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address

MOST_FAILURES: Final = 2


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


def problems(s: Situation, master: Master, address: Address) -> Iterator[Reason]:
    """The warning about such a server."""
    if s.server(master, address).command.open and is_unconnectable(s, master, address):
        yield because(Code.NO_NEW_CONNECTIONS, host=s.state.named_host(address.host), port=address.port)
