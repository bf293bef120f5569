"""What was seen of a run. `verdict.py` judges it, and needs nothing else."""

from __future__ import annotations

from attrs import define, field, frozen

from tests.lab.harness.writer import Write
from tests.lab.hosts.site import Change


@frozen
class ServerLook:
    """What a server said of itself, on a way that no fault cuts."""

    asked_at: float
    at: float
    server: str
    role: str
    """``master`` or ``slave``; ``silent`` if it did not answer, ``loading`` while it reads its data."""
    run_id: str = ""
    follows: str = ""
    """The host of its master, or an address that no host has."""
    link_up: bool = False
    written: bytes = b""
    """A bit for each write that it has."""

    def has(self, number: int) -> bool:
        """Whether it has the write with this number."""
        place, bit = divmod(number, 8)
        return place < len(self.written) and bool(self.written[place] >> (7 - bit) & 1)


@frozen
class SentinelLook:
    """Which master a sentinel names."""

    at: float
    sentinel: str
    master: str
    epoch: int
    """The epoch of this configuration."""
    healthy: bool
    """It finds nothing wrong with the master, and no failover is running."""


@frozen
class Fault:
    """What was done to the site."""

    at: float
    text: str


@frozen
class Claim:
    """A switchover between two hosts has said that no acknowledged write was lost."""

    at: float
    old: str
    new: str


@define
class Records:
    """Everything about one run, each list in the order of time."""

    hosts: tuple[str, ...]
    voters: tuple[str, ...]
    """The hosts that have a sentinel."""
    settled_s: float = 3.0
    """A replica counts as usable when it has been there for so long before the decision."""
    changes: list[Change] = field(factory=list)
    faults: list[Fault] = field(factory=list)
    servers: list[ServerLook] = field(factory=list)
    sentinels: list[SentinelLook] = field(factory=list)
    writes: list[Write] = field(factory=list)
    """Their `server` is the name of a host."""
    orders: list[float] = field(factory=list)
    """When operators ordered a failover that does not wait for replicas."""
    claims: list[Claim] = field(factory=list)
