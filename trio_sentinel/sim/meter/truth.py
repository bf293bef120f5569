"""All that the meter may see of a simulation, and how servers report their changes to it."""

from __future__ import annotations

import enum
import functools
from collections.abc import Callable, Iterable
from typing import Any, Protocol, cast

from trio_sentinel.model.values import Address


class Server(Protocol):
    """A data server as it really is."""

    address: Address
    master: Address | None
    up: bool
    host_up: bool
    life: int
    priority: int

    @property
    def replid(self) -> str:
        """Its replication ID."""

    @property
    def runs(self) -> bool:
        """Whether its process exists and is not frozen."""

    @property
    def loading(self) -> bool:
        """Whether it is loading data."""

    @property
    def obeys(self) -> bool:
        """Whether it accepts the commands of sentinels."""

    @property
    def accepts_writes(self) -> bool:
        """Whether it accepts writes."""

    @property
    def has_position(self) -> bool:
        """False after a start from an append-only file, until it has synchronised or has replicas."""

    @property
    def rewrites_aof(self) -> bool:
        """Whether it is rewriting its append-only file after a full resynchronisation."""

    def has_on_disk(self, write: Any) -> bool:
        """Whether it would have `write` after a restart."""

    def has(self, write: Any) -> bool:
        """Whether its data contains `write`."""


class Truth(Protocol):
    """The processes and the network as they really are."""

    @property
    def now_ms(self) -> int:
        """The virtual time."""

    def server_at(self, address: Address) -> Server | None:
        """The server that answers at an address, whoever owns it."""

    def sentinel_hosts(self) -> Iterable[str]:
        """The hosts of the running sentinels."""

    def connects(self, one: str, other: str) -> bool:
        """Whether two hosts reach each other in both directions."""


def is_reachable(truth: Truth, server: Server) -> bool:
    """Whether a server is running and not frozen, and a majority of the running sentinels can reach it."""
    if not server.runs:
        return False
    reached = [truth.connects(host, server.address.host) for host in truth.sentinel_hosts()]
    return 2 * sum(reached) > len(reached)


class Change(enum.Enum):
    """An operation that can change the role of a server or remove data from it."""

    COMMAND = "REPLICAOF or FAILOVER from a sentinel"
    REPLICAOF = "REPLICAOF from an operator"
    SYNC = "a sync with its master"
    STOP = "its process exiting"
    START = "its process starting"
    RESTORE = "a restore from backup"


def metered[Method: Callable[..., Any]](change: Change) -> Callable[[Method], Method]:
    """Marks a method of a server: the meter, if there is one, looks at the deployment before and after each call."""

    def decorate(method: Method) -> Method:
        @functools.wraps(method)
        def call(server: Any, *args: Any, **kwargs: Any) -> Any:
            if server.network.meter is None:
                return method(server, *args, **kwargs)
            with server.network.meter.changing(server, change):
                return method(server, *args, **kwargs)

        return cast(Method, call)

    return decorate
