"""Which zone a server or sentinel is in, and into which zones a failover may move a master (docs/zones.md)."""

from __future__ import annotations

from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


def of_server(s: Situation, master: Master, address: Address) -> str | None:
    """The zone in sentinel.toml, or else the ``availability-zone`` that the server last reported."""
    observed = s.observations.servers.get((master.name, address))
    return _configured(s, address) or (None if observed is None else observed.zone)


def of_sentinel(s: Situation, master: Master, address: Address) -> str | None:
    """The zone in sentinel.toml, or else that of a server on the same host."""
    beside = (one for one in (master.address, *master.replicas) if s.state.same_host(one.host, address.host))
    return _configured(s, address) or only({of_server(s, master, one) for one in beside})


def only(zones: set[str | None]) -> str | None:
    """The zone of a host's servers, if they agree."""
    return next(iter(zones)) if len(zones) == 1 else None


def _configured(s: Situation, address: Address) -> str | None:
    zones = s.state.extras.zones
    return zones.of(address, s.state.ip(address.host)) if zones.hosts else None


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
