"""The immutable settings that rules read. The defaults match Redis Sentinel's (protocol/monitoring.md 1.2 and
protocol/failover.md 9)."""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import force_setattr

from trio_sentinel.model.reasons.hosts import usable_host
from trio_sentinel.model.structs import StrPath, convert_fields, hiding
from trio_sentinel.model.values import Address, Millis, RunId, canonical_ip

DEFAULT_DOWN_AFTER_MS = 30_000
DEFAULT_FAILOVER_TIMEOUT_MS = 180_000
MOST_CONFIRMATIONS: Final = 16
HIGHEST_PORT: Final = 65535
LONGEST_NOTICE_S: Final = 0.5
CRASH_AFTER_S: Final = (0.05, 60)
"""In less time no connection is tried twice. A larger number is probably meant in milliseconds."""
HOST_AFTER_S: Final = (0.3, 60)
"""TCP needs 0.2 s to repeat a lost packet."""


class MasterSettings(Struct, frozen=True, kw_only=True):
    """How one master is watched. Times in ms; ``None`` means not set."""

    quorum: int
    down_after_ms: Millis = DEFAULT_DOWN_AFTER_MS
    failover_timeout_ms: Millis = DEFAULT_FAILOVER_TIMEOUT_MS
    parallel_syncs: int = 1
    reboot_down_after_ms: Millis = 0
    notification_script: str | None = None
    client_reconfig_script: str | None = None
    auth_user: str | None = None
    auth_pass: str | None = None
    renamed_commands: tuple[tuple[str, str], ...] = ()
    """Pairs (command as first given, new name), in the order they were set."""

    __repr__ = hiding("auth_pass")

    def renamed(self, command: str) -> str:
        """The name under which `command` is sent to this master's servers (protocol/monitoring.md 2.6)."""
        wanted = command.upper()
        for old, new in self.renamed_commands:
            if old.upper() == wanted:
                return new
        return command

    def with_usual_names(self, error: str) -> str:
        """An error of a server without the new names of commands, which are secrets."""
        for old, new in self.renamed_commands if "unknown command" in error else ():
            for quote in "'`" if new else "":
                error = error.replace(f"{quote}{new}{quote}", f"{quote}{old}{quote}")
        return error


class GlobalSettings(Struct, frozen=True, kw_only=True):
    """What ``SENTINEL CONFIG SET`` and the global lines of sentinel.conf say. ``None`` means not set."""

    announce_ip: str | None = None
    announce_port: int = 0
    sentinel_user: str | None = None
    sentinel_pass: str | None = None
    resolve_hostnames: bool = False
    announce_hostnames: bool = False
    deny_scripts_reconfig: bool = True

    __repr__ = hiding("sentinel_pass")

    @property
    def announced_ip(self) -> str | None:
        """`announce_ip`, if others can use it. Otherwise they are told where a connection comes from."""
        return None if self.announce_ip is None else usable_host(self.announce_ip)

    def peer_login(self, own_password: str | None) -> tuple[str | None, str | None]:
        """User and password for other sentinels; `own_password` is our ``requirepass`` (protocol/monitoring.md 2.3)."""
        if self.sentinel_pass is not None:
            return self.sentinel_user, self.sentinel_pass
        return None, own_password


class Detect(Struct, frozen=True, kw_only=True):
    """The table ``[detect]``: fast detection of a crashed master or a dead host (docs/failover.md)."""

    crash_after: float | None = None
    """Mark a master as down once it has refused connections for this many seconds (0.05 to 60). Off by default."""
    host_after: float | None = None
    """Mark a master as down once its host has acknowledged no packet for this many seconds (0.3 to 60). A network
    outage of that length then causes a failover. Off by default."""
    wait_for_fence: bool = True
    """In durable mode, promote a replica only after the old master has stopped accepting writes. With false, it can
    accept unconfirmed ones for up to 4 s after the promotion."""

    def __post_init__(self) -> None:
        convert_fields(self)
        for name, (least_s, most_s) in (("crash_after", CRASH_AFTER_S), ("host_after", HOST_AFTER_S)):
            if (seconds := getattr(self, name)) is not None and not least_s <= seconds <= most_s:
                raise ValueError(f"'{name}' must be {least_s} to {most_s} seconds, not {seconds:g}")

    @property
    def crash_after_ms(self) -> Millis | None:
        """`crash_after` in milliseconds."""
        return None if self.crash_after is None else round(1000 * self.crash_after)

    @property
    def host_after_ms(self) -> Millis | None:
        """`host_after` in milliseconds."""
        return None if self.host_after is None else round(1000 * self.host_after)


class Balancers(Struct, frozen=True, kw_only=True):
    """The table ``[balancers]``: load balancers that use the role checks (docs/load-balancing.md)."""

    notice: float = 0
    """In a switchover, fail the master's role checks on all sentinels this many seconds (up to 0.5) before it becomes a
    replica. Writes are paused for that much longer. Off by default."""

    def __post_init__(self) -> None:
        convert_fields(self)
        if not 0 <= self.notice <= LONGEST_NOTICE_S:
            raise ValueError(f"'notice' must be 0 to {LONGEST_NOTICE_S} seconds, not {self.notice:g}")

    @property
    def notice_ms(self) -> Millis:
        """`notice` in milliseconds."""
        return round(1000 * self.notice)


class Salvage(Struct, frozen=True, kw_only=True):
    """The table ``[salvage]``: save a server's diverged writes before it is overwritten (docs/loss-reports.md)."""

    dir: StrPath
    """The directory for salvaged writes."""
    max_mb: int = 1024
    """The oldest salvages are removed above this total size, in MB."""
    max_days: int = 30
    """How many days to keep a salvage."""
    timeout: float = 10.0
    """Overwrite the server anyway after this many seconds (1 to 600)."""

    def __post_init__(self) -> None:
        convert_fields(self)
        if not self.dir or "\0" in str(self.dir):
            raise ValueError("'dir' must be the path of a directory")
        for name, value in (("max_mb", self.max_mb), ("max_days", self.max_days)):
            if value < 1:
                raise ValueError(f"'{name}' must be at least 1, not {value}")
        if not 1 <= self.timeout <= 600:
            raise ValueError(f"'timeout' must be 1 to 600 seconds, not {self.timeout:g}")


def _host_key(text: str, table: str = "hosts") -> str:
    """A host, or ``host:port``, spelled as the model spells addresses."""
    address = Address(text, 0) if canonical_ip(text) else Address.read(text, 0)
    if address is None or usable_host(address.host) != address.host:
        raise ValueError(f"{text!r} in '{table}' is neither a host nor HOST:PORT")
    host = canonical_ip(address.host) or address.host.lower()
    return str(Address(host, address.port)) if address.port else host


class Zones(Struct, frozen=True, kw_only=True):
    """The table ``[zones]``: availability zones or sites (docs/zones.md)."""

    hosts: dict[str, str] = {}
    """Maps a server's or sentinel's host or ``host:port`` to its zone. It overrides Valkey's ``availability-zone``."""
    exclude: tuple[str, ...] = ()
    """Zones into which only an operator may move a master."""

    def __post_init__(self) -> None:
        convert_fields(self)
        force_setattr(self, "hosts", {_host_key(host): zone for host, zone in self.hosts.items()})
        if not all(zone.strip() for zone in (*self.hosts.values(), *self.exclude)):
            raise ValueError("the name of a zone must not be empty")
        known = sorted(set(self.hosts.values()))
        for zone in self.exclude:
            if known and zone not in known:
                raise ValueError(f"'exclude' lists the zone {zone!r}, but the hosts are in {', '.join(known)}")

    def of(self, address: Address, ip: str = "") -> str | None:
        """The zone of a server or sentinel. `ip` is the address that its host name resolves to."""
        hosts = filter(None, (address.host.lower(), ip))
        keys = (key for host in hosts for key in (str(Address(host, address.port)), host))
        return next((self.hosts[key] for key in keys if key in self.hosts), None)


class Expected(Struct, frozen=True, kw_only=True):
    """The table ``[expected]``: the size of each master's deployment, as set by an orchestrator such as Kubernetes.
    While that many members are up, any others that are down are considered scaled away and forgotten. Never set it too
    low: both sides of a partition could then claim a majority."""

    sentinels: int | None = None
    """The number of sentinels, including this one."""
    servers: int | None = None
    """The number of servers, including the master."""

    def __post_init__(self) -> None:
        convert_fields(self)
        for name, value in (("sentinels", self.sentinels), ("servers", self.servers)):
            if value is not None and value < 1:
                raise ValueError(f"'{name}' must be at least 1, not {value}")


class Relay(Struct, frozen=True, kw_only=True):
    """The table ``[relay]``: where the servers' relays listen, and how Sentinel clients find them (docs/relay.md)."""

    sentinel_port: int | None = None
    """The discovery port: a second port, which shows each master at its relay's address. It uses TLS if the sentinel
    has a ``tls-port``. Off by default."""
    ports: dict[str, int] = {}
    """Maps a master's name, or ``"*"`` for all other masters, to the relay's port on each of its servers. 0 means that
    its clients use no relay, so none is monitored."""
    addresses: dict[str, int] = {}
    """For members that share a host, or are behind NAT. Maps the ``host:port`` that the sentinel reports for a server
    to its relay's port, and that of another sentinel to its discovery port."""

    def __post_init__(self) -> None:
        convert_fields(self)
        for address, port in self.addresses.items():
            if Address.read(address) is None or port not in range(1, HIGHEST_PORT + 1):
                raise ValueError(f"'addresses' must map HOST:PORT to a port, unlike {address!r} = {port}")
        force_setattr(self, "addresses", {_host_key(one, "addresses"): port for one, port in self.addresses.items()})
        if self.sentinel_port is not None and self.sentinel_port not in range(1, HIGHEST_PORT + 1):
            raise ValueError(f"'sentinel_port' must be 1 to {HIGHEST_PORT}, not {self.sentinel_port}")
        for name, port in self.ports.items():
            if port not in range(HIGHEST_PORT + 1):
                raise ValueError(f"'ports.{name}' must be 1 to {HIGHEST_PORT}, or 0 for no relay, not {port}")

    def port_of(self, master: str, server: Address | None = None) -> int | None:
        """The relay's port on the servers of this master, or on one of them; None without a relay."""
        usual = self.ports.get(master, self.ports.get("*")) or None
        return usual if server is None else self._second_port(server, usual)

    def is_off(self, master: str) -> bool:
        """Whether its port is given as 0."""
        return self.ports.get(master, self.ports.get("*")) == 0

    def discovery_port_of(self, peer: Address, own_port: int) -> int | None:
        """A sentinel whose first port is the same as ours has the same second one. For any other, a guess could lead
        to the first port of some sentinel."""
        return self._second_port(peer, self.sentinel_port if peer.port == own_port else None)

    def _second_port(self, member: Address, usual: int | None) -> int | None:
        """Never the member's first port, which would bypass the relay."""
        port = self.addresses.get(str(member).lower(), usual) if self.addresses else usual
        return None if port == member.port else port


class ExtraSettings(Struct, frozen=True, kw_only=True):
    """What rules read of sentinel.toml, which has the settings that redis-sentinel would refuse. A field is a table of
    that file. All of them reach ``SentinelState.extras`` together."""

    detect: Detect = Detect()
    balancers: Balancers = Balancers()
    expected: Expected = Expected()
    salvage: Salvage | None = None
    zones: Zones = Zones()
    relay: Relay = Relay()
    durable: dict[str, int] = {}
    """The table ``[durable]``: durable mode (docs/durability.md). Each key is a master's name, or ``"*"`` for all
    other masters. Its value is the number of replicas that must confirm a write, up to 16. 0 turns the mode off, and
    under a master's own name also removes the fence from its servers."""

    def __post_init__(self) -> None:
        for name, replicas in self.durable.items():
            if replicas not in range(MOST_CONFIRMATIONS + 1):
                raise ValueError(f"'durable.{name}' must be 0 to {MOST_CONFIRMATIONS} replicas, not {replicas}")

    def confirmations(self, master: str) -> int:
        """How many replicas must confirm a write to this master; 0 without durable mode."""
        return self.durable.get(master, self.durable.get("*", 0)) if self.durable else 0

    def lifts_fence(self, master: str) -> bool:
        """Whether durable mode is turned off by name, so that a fence on the servers is a leftover."""
        return self.durable.get(master) == 0


class PeerRules(Struct, frozen=True, kw_only=True):
    """Which other sentinels are believed (``trust.py``). By default all, as in stock."""

    proves: bool = False
    """Whether this sentinel has a secret: it authenticates, and shows which others do not."""
    required: bool = False
    """Whether others must authenticate."""
    admitted_ids: frozenset[RunId] = frozenset()
    """Sentinels that cannot authenticate but are trusted ..."""
    admitted_addresses: tuple[Address, ...] = ()
    """... and where they are. Passwords are sent only there."""


class Timing(Struct, frozen=True, kw_only=True):
    """The 13 lengths of time that ``SENTINEL DEBUG`` shows and changes, in its order (protocol/failover.md 9)."""

    info_period_ms: Millis = 10_000
    ping_period_ms: Millis = 1_000
    ask_period_ms: Millis = 1_000
    publish_period_ms: Millis = 2_000
    default_down_after_ms: Millis = DEFAULT_DOWN_AFTER_MS
    default_failover_timeout_ms: Millis = DEFAULT_FAILOVER_TIMEOUT_MS
    tilt_trigger_ms: Millis = 2_000
    tilt_period_ms: Millis = 30_000
    slave_reconf_timeout_ms: Millis = 10_000
    min_link_reconnect_period_ms: Millis = 15_000
    election_timeout_ms: Millis = 10_000
    script_max_runtime_ms: Millis = 60_000
    script_retry_delay_ms: Millis = 30_000
