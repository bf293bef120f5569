"""What the meter records during a run: who had which write at which moment, and who was a master."""

from __future__ import annotations

import enum
from collections.abc import Iterator
from typing import Any, Final

from attrs import Factory, define, frozen

from trio_sentinel.model.values import Address

JUST_BACK: Final = "had just become reachable"


class Origin(enum.Enum):
    """How a server came to be a master."""

    FIRST = "the first master"
    FAILOVER = "a failover"
    SERVE = "a failover that serve requested"
    FORCED = "an operator's forced failover"
    RESCUE = "an operator's rescue"
    SWITCHOVER = "an operator's switchover"
    REPLICAOF = "an operator's REPLICAOF NO ONE"
    RESTART = "a restarted master"
    RESTORE = "a master that an operator restored from a backup"
    FOREIGN = "a server outside the deployment"

    @property
    def is_promotion(self) -> bool:
        """Whether a command made it the master."""
        return self not in (Origin.FIRST, Origin.RESTART, Origin.RESTORE, Origin.FOREIGN)


@frozen(kw_only=True)
class ServerState:
    """One server at one moment."""

    address: Address
    life: int
    up: bool
    is_master: bool
    reachable: bool
    serves: bool = True
    """Whether it has finished loading, and accepts commands."""
    has_position: bool = True
    host_up: bool
    awaits_rewrite: bool
    """Whether its append-only file still has the data from before a full resynchronisation."""
    has_restarted: bool
    """Whether it has neither synchronised nor been promoted since a restart."""
    writes: int
    """A bit for each write that it has, by `Accepted.number`. While it is down: those that it had last."""
    kept: int
    """The same, but while it is down: those in its file."""
    remarks: tuple[str, ...]
    """What may have kept sentinels from using it."""

    def has(self, write: Accepted) -> bool:
        """Whether it had `write`."""
        return bool(self.writes >> write.number & 1)

    def keeps(self, write: Accepted) -> bool:
        """Whether `write` was in its memory or, while it was down, in its file."""
        return bool(self.kept >> write.number & 1)


@frozen
class Moment:
    """The servers of one master name, just before or after a change."""

    at_ms: int
    servers: dict[Address, ServerState]

    def holders(self, write: Accepted) -> list[ServerState]:
        """The servers that had `write`."""
        return [server for server in self.servers.values() if server.has(write)]

    def reachable_holders(self, write: Accepted) -> list[ServerState]:
        """The reachable servers that had `write`."""
        return [server for server in self.holders(write) if server.reachable]


@define(eq=False, kw_only=True)
class Tenure:
    """The time of one process as a master, from a promotion or a start."""

    address: Address
    origin: Origin
    began: Moment
    rank: int
    """Orders tenures by the last promotion of their servers. A restart does not raise it."""
    parent: Tenure | None = None
    """The tenure whose data the server had when this one began."""
    used: bool = False
    """Whether it has accepted a write, or a replica has synchronised with it."""

    def ancestry(self) -> Iterator[Tenure]:
        """This tenure, its parent, and so on."""
        tenure: Tenure | None = self
        while tenure is not None:
            yield tenure
            tenure = tenure.parent


@define(eq=False, kw_only=True)
class Accepted:
    """A write that a master has accepted."""

    write: Any
    number: int
    at_ms: int
    tenure: Tenure
    newest_rank: int
    """The highest `Tenure.rank` at that time."""
    replid: str = ""
    """The master's replication ID then."""
    acknowledged: bool = False
    confirmed: bool = False
    """Whether WAIT can have returned for it."""
    salvaged: bool = False


@frozen(kw_only=True)
class Overwrite:
    """A resynchronisation that removed writes from a running server."""

    position: int
    """That of the moment after it in `Record.moments`."""
    address: Address
    source: Tenure
    by_operator: bool
    """Whether an operator had pointed the server at that master."""


@frozen(kw_only=True)
class Promotion:
    """A promotion by a sentinel that no operator requested."""

    before: Moment
    promoted: Address
    replaced: Address | None
    """The master that the leader knew."""


@define(eq=False)
class Record:
    """The history of one master name."""

    name: str
    writes: list[Accepted] = Factory(list)
    moments: list[Moment] = Factory(list)
    overwrites: list[Overwrite] = Factory(list)
    promotions: list[Promotion] = Factory(list)
