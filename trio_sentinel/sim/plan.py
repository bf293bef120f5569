"""The plan of a deployment to simulate."""

from __future__ import annotations

from typing import get_type_hints

from attrs import evolve, field, frozen
from msgspec.structs import replace

from trio_sentinel.arguments import checked
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.diagnosis.layout import Layout
from trio_sentinel.model.diagnosis.layout import warnings as warnings
from trio_sentinel.model.settings import ExtraSettings

MOST = 250
"""The most zones, servers and sentinels for which the simulation has addresses."""


@frozen(kw_only=True)
class Plan(Layout):
    """A master, its replicas and sentinels, and their zones.

    `settings` is a `trio_sentinel.model.settings.MasterSettings`, or its fields as a dict:
    ``Plan(settings={"quorum": 2, "down_after_ms": 5000})``.
    """

    name: str = "mymaster"
    extras: ExtraSettings = field(factory=ExtraSettings)
    """The settings of ``sentinel.toml``."""

    @property
    def durable(self) -> int:
        """The confirmations per write in durable mode; otherwise 0."""
        return self.extras.confirmations(self.name)

    def with_durable(self, replicas: int) -> Plan:
        """A copy with another `durable`."""
        return evolve(self, extras=replace(self.extras, durable={self.name: replicas} if replicas else {}))

    def __attrs_post_init__(self) -> None:
        """Raises ValueError for a deployment that cannot exist."""
        for name, hint in get_type_hints(Plan).items():
            object.__setattr__(self, name, convert(f"Plan.{name}", getattr(self, name), hint))
        settings, latency_ms = self.settings, self.latency_ms
        places = {"servers": self.servers, "sentinels": self.sentinels}
        for what, zones in places.items():
            require(1 <= len(zones) <= MOST, f"the number of {what} must be between 1 and {MOST}, not {len(zones)}")
            require(all(0 <= zone < MOST for zone in zones), f"zones are numbered from 0 to {MOST - 1}")
        require(settings.quorum >= 1, f"quorum must be 1 or more, not {settings.quorum}")
        for option in ("down_after_ms", "failover_timeout_ms"):
            length_ms = getattr(settings, option)
            require(length_ms >= 1, f"{option} must be 1 or more, not {length_ms}")
        require(
            0 <= latency_ms[0] <= latency_ms[1], f"latency must be (min, max) with 0 <= min <= max, not {latency_ms}"
        )
        require(self.zone_latency_ms >= 0, f"zone latency must be 0 or more, not {self.zone_latency_ms}")
        require(self.min_replicas >= 0, f"min-replicas must be 0 or more, not {self.min_replicas}")


def require(fact: bool, otherwise: str) -> None:
    """Raise ValueError unless `fact` is true. Write it so that it is false for NaN."""
    if not fact:
        raise ValueError(otherwise)


@checked
def distribute(zones: int, *, replicas: int, sentinels: int) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Spread servers and sentinels over the zones round-robin. Raises ValueError if `zones` is below 1."""
    if zones < 1:
        raise ValueError(f"the number of zones must be 1 or more, not {zones}")
    return tuple(n % zones for n in range(replicas + 1)), tuple(n % zones for n in range(sentinels))


@checked
def parse_zones(words: str) -> tuple[tuple[int, ...], tuple[int, ...]]:
    """Parse zones such as ``ms,rs,rs`` (master, replica, sentinel). Raises ValueError for other letters, or without
    exactly one master."""
    masters: list[int] = []
    replicas: list[int] = []
    sentinels: list[int] = []
    for zone, letters in enumerate(words.split(",")):
        for letter in letters.strip().lower():
            if letter not in "mrs":
                raise ValueError(f"invalid letter '{letter}' in the zones: use m (master), r (replica) or s (sentinel)")
            {"m": masters, "r": replicas, "s": sentinels}[letter].append(zone)
    if len(masters) != 1 or not sentinels:
        raise ValueError("the zones need exactly one m (master) and at least one s (sentinel)")
    return (*masters, *replicas), tuple(sentinels)
