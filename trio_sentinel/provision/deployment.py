"""A validated inventory: groups of sentinels, their hosts, and the masters that they monitor."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Final, Literal, TypeAlias

from attrs import evolve, frozen

from trio_sentinel.errors import SentinelError
from trio_sentinel.model.majorities import majority
from trio_sentinel.model.settings import Detect
from trio_sentinel.model.values import Address
from trio_sentinel.wire.conf.extras import Notify

Setup: TypeAlias = Literal["available", "durable"]
RelayMode: TypeAlias = Literal["enabled", "standby", "disabled"]
"""On standby the relay listens, but HAProxy does not use it."""
AppendFsync: TypeAlias = Literal["always", "everysec"]
CRASH_AFTER_S: Final = 0.25
DETECT: Final = Detect(crash_after=CRASH_AFTER_S)


class Refused(SentinelError):
    """``init`` or the installer cannot continue. The message says why, and what to do."""


@frozen(kw_only=True)
class Master:
    """A master and its replicas."""

    name: str
    servers: tuple[Address, ...]
    """The first one is the master at the first start."""
    port: int
    write_port: int
    read_port: int
    """HAProxy's ports for the master and for the replicas."""
    durable: int
    """How many replicas must confirm a write; 0 in the available set-up."""
    is_setup_chosen: bool = True
    """False if it is durable only because no set-up was chosen."""
    down_after_ms: int
    server_config: tuple[str, ...]
    users: Mapping[str, str]
    """The users for applications, with their ACL rules on the servers."""
    relay: RelayMode | None = None
    """None until ``relays.py`` has chosen, if the inventory does not."""
    relay_port: int = 0
    readiness_port: int | None = None
    discovery: bool | None = None
    """Whether its applications use the sentinels' discovery port. None as for `relay`."""
    appendfsync: AppendFsync | None = None
    """It applies only in the durable set-up. None if neither the inventory nor ``flushing.py`` has chosen."""

    @property
    def advertises_relay(self) -> bool:
        """Whether that port reports the relay. In the available set-up it stays open, and reports the server."""
        return bool(self.discovery and self.durable)

    @property
    def runs_relay(self) -> bool:
        """Whether ``serve`` listens on `relay_port`."""
        return self.relay in ("enabled", "standby")

    @property
    def setup(self) -> Setup:
        """The two differ only in durable mode."""
        return "durable" if self.durable else "available"

    def runs_on(self, host: str) -> bool:
        """Whether `host` has one of its servers."""
        return Address(host, self.port) in self.servers


@frozen(kw_only=True)
class Group:
    """Hosts whose sentinels form one quorum. Groups share only the certificate authority."""

    name: str
    hosts: tuple[str, ...]
    masters: tuple[Master, ...]
    sentinel_port: int
    discovery_port: int
    http_port: int
    zones: Mapping[str, str]
    """Host -> zone, for the hosts that have one."""
    exclude_zones: tuple[str, ...]

    @property
    def sentinels(self) -> tuple[Address, ...]:
        """One on each host."""
        return tuple(Address(host, self.sentinel_port) for host in self.hosts)

    @property
    def has_discovery(self) -> bool:
        """Whether its sentinels listen on `discovery_port`."""
        return any(master.discovery for master in self.masters)

    def sentinels_for(self, master: Master) -> tuple[Address, ...]:
        """Where the applications of `master` ask for it."""
        return tuple(Address(host, self.discovery_port) for host in self.hosts) if master.discovery else self.sentinels

    @property
    def quorum(self) -> int:
        """A majority of the sentinels."""
        return majority(len(self.hosts))


@frozen(kw_only=True)
class Deployment:
    """Everything that one inventory describes."""

    groups: tuple[Group, ...]
    certificate_days: int
    certificate_names: tuple[str, ...]
    notify: Notify | None
    detect: Detect = DETECT

    @property
    def hosts(self) -> list[str]:
        """Those of all groups."""
        return [host for group in self.groups for host in group.hosts]

    @property
    def masters(self) -> list[Master]:
        """Those of all groups."""
        return [master for group in self.groups for master in group.masters]

    def with_masters(self, change: Callable[[Group, Master], Master]) -> Deployment:
        """A copy in which `change` has replaced each master."""
        groups = (evolve(group, masters=tuple(change(group, one) for one in group.masters)) for group in self.groups)
        return evolve(self, groups=tuple(groups))
