"""What the loss of the master's zone would take with it. ``status`` and ``doctor`` share these rules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct

from trio_sentinel.model.majorities import votes_needed
from trio_sentinel.model.reasons.reason import Code, Reason, because, listed
from trio_sentinel.model.servers import zones
from trio_sentinel.model.settings import Zones
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address


class Placement(Struct, frozen=True, kw_only=True):
    """The zones of one master's members. None is an unknown zone, which counts as another one."""

    master: str | None
    replicas: Mapping[Address, str | None]
    sentinels: Sequence[str | None]
    quorum: int
    confirmations: int
    settings: Zones

    @property
    def is_manual(self) -> bool:
        """Whether the operator has chosen that the master never leaves its zone automatically."""
        others = set(self.replicas.values()) - {self.master}
        return bool(others) and others <= set(self.settings.exclude)


def placement(s: Situation, master: Master, myself: Address | None) -> Placement:
    """As a running sentinel knows it. `myself` is its own address."""
    servers = {one: zones.of_server(s, master, one) for one in (master.address, *master.replicas)}
    sentinels = (myself, *(peer.address for peer in master.peers.values()))
    return Placement(
        master=servers[master.address],
        replicas={address: servers[address] for address in master.replicas},
        sentinels=[one and zones.of_sentinel(s.state.extras.zones, one, s.state.ip, servers) for one in sentinels],
        quorum=master.settings.quorum,
        confirmations=s.confirmations(master),
        settings=s.state.extras.zones,
    )


def risks(found: Placement) -> Iterator[Reason]:
    """Why the deployment would not survive the loss of the master's zone, or why that cannot be known."""
    if unplaced := [str(address) for address, zone in found.replicas.items() if zone is None]:
        if found.settings.hosts or found.settings.exclude:
            yield because(Code.ZONE_UNKNOWN, servers=listed(unplaced))
    zone, voters = found.master, len(found.sentinels)
    if zone is None:
        return
    lost, needed = found.sentinels.count(zone), votes_needed(voters, found.quorum)
    if lost and voters - lost < needed:
        yield because(Code.ZONE_HAS_MAJORITY, zone=zone, lost=lost, voters=voters, needed=needed)
    beside = [*found.replicas.values()].count(zone)
    if beside and beside == len(found.replicas):
        yield because(Code.ZONE_HAS_REPLICAS, zone=zone)
    elif 0 < found.confirmations <= beside:
        yield because(Code.ZONE_CONFIRMS, zone=zone, needed=found.confirmations)
