"""Which zone a server or sentinel is in, and into which zones a failover may move a master (docs/zones.md)."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias

from trio_sentinel.model.settings import Zones
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address

IpOf: TypeAlias = Callable[[str], str]
"""Returns the IP address of a host, or an empty string if it is unknown."""


def of_member(settings: Zones, address: Address, ip_of: IpOf, otherwise: str | None) -> str | None:
    """The zone of a server or sentinel in sentinel.toml, or else `otherwise`."""
    return (settings.hosts and settings.of(address, ip_of(address.host))) or otherwise


def of_server(s: Situation, master: Master, address: Address) -> str | None:
    """The zone in sentinel.toml, or else the ``availability-zone`` that the server last reported."""
    observed = s.observations.servers.get((master.name, address))
    return of_member(s.state.extras.zones, address, s.state.ip, None if observed is None else observed.zone)


def of_sentinel(settings: Zones, address: Address, ip_of: IpOf, servers: Mapping[Address, str | None]) -> str | None:
    """The zone in sentinel.toml, or else that of the `servers` on the same host, if they agree."""
    host = ip_of(address.host) or address.host.lower()
    beside = {zone for one, zone in servers.items() if (ip_of(one.host) or one.host.lower()) == host}
    return of_member(settings, address, ip_of, beside.pop() if len(beside) == 1 else None)


def is_elsewhere(s: Situation, master: Master, replica: Address) -> bool:
    """Whether the master has a zone, and this replica is not known to be in it."""
    home = of_server(s, master, master.address)
    return home is not None and of_server(s, master, replica) != home


def excluded(s: Situation, master: Master, replica: Address, into: str | None) -> str | None:
    """The replica's zone, if only an operator may move the master there. `into`: the zone that one has chosen."""
    if not s.state.extras.zones.exclude:
        return None
    zone = of_server(s, master, replica)
    is_barred = zone in s.state.extras.zones.exclude and zone not in (into, of_server(s, master, master.address))
    return zone if is_barred else None
