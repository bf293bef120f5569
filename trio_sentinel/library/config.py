"""The configuration of an embedded sentinel: every ``sentinel.conf`` directive except those for a daemon
(``daemonize``, ``pidfile``, ``logfile`` and so on).

Fields are named after the directives, with underscores; see docs/configuration.md. Times are in seconds. An invalid
value raises ConfigError at startup, with the name of the field.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Literal, TypeAlias

from attrs import field, frozen

from trio_sentinel.arguments import Seconds
from trio_sentinel.model.settings import (
    DEFAULT_DOWN_AFTER_MS,
    DEFAULT_FAILOVER_TIMEOUT_MS,
    Balancers,
    Detect,
    Expected,
    Relay,
    Salvage,
    Zones,
)
from trio_sentinel.wire.conf.directives import DEFAULT_BIND, MEGABYTE
from trio_sentinel.wire.conf.extras import (
    DEFAULT_JOURNAL,
    Http,
    Journal,
    Kubernetes,
    Notify,
    Peers,
)
from trio_sentinel.wire.conf.peers import PeerProofs

StrPath: TypeAlias = str | os.PathLike[str]

ANY_PORT: Final = 0
"""Picks a free port; see `Sentinel.ports`. After a restart, the same port is reused if it is still free."""


@frozen
class Monitor:
    """A master to monitor: ``Monitor("orders", "10.0.0.5", 6379, quorum=2)``."""

    name: str
    host: str
    """An IP address, or a host name with ``resolve_hostnames=True``."""
    port: int = 6379
    quorum: int = field(kw_only=True)
    """How many sentinels must agree that the master is down."""
    down_after: Seconds = field(default=DEFAULT_DOWN_AFTER_MS / 1000, kw_only=True)
    """How long a server may be unresponsive before it is marked as down."""
    failover_timeout: Seconds = field(default=DEFAULT_FAILOVER_TIMEOUT_MS / 1000, kw_only=True)
    """The time limit for each phase of a failover."""
    parallel_syncs: int = field(default=1, kw_only=True)
    """How many replicas are reconfigured concurrently."""
    reboot_down_after: Seconds = field(default=0.0, kw_only=True)
    """How long a restarted master may spend loading; 0 for no separate limit."""
    auth_user: str | None = field(default=None, kw_only=True)
    """The ACL user on the servers."""
    auth_pass: str | None = field(default=None, kw_only=True, repr=False)
    notification_script: StrPath | None = field(default=None, kw_only=True)
    client_reconfig_script: StrPath | None = field(default=None, kw_only=True)
    rename_commands: Mapping[str, str] = field(factory=dict, kw_only=True)
    """Commands renamed on the servers: ``{"CONFIG": "CONFIG-7e1f"}``."""


@frozen(kw_only=True)
class Tls:
    """TLS settings, named after the ``tls-*`` directives."""

    port: int | None = None
    """For clients."""
    replication: bool = False
    """Use TLS for outgoing connections."""
    cert_file: StrPath | None = None
    key_file: StrPath | None = None
    key_file_pass: str | None = field(default=None, repr=False)
    client_cert_file: StrPath | None = None
    """For outgoing connections; defaults to `cert_file`."""
    client_key_file: StrPath | None = None
    client_key_file_pass: str | None = field(default=None, repr=False)
    ca_cert_file: StrPath | None = None
    ca_cert_dir: StrPath | None = None
    auth_clients: Literal["yes", "no", "optional"] = "yes"
    """Whether clients need a certificate."""
    auth_clients_user: Literal["CN", "URI", "off"] = "off"
    """The certificate field that holds the ACL user."""
    auto_reload_interval: Seconds = 0
    """How often to check the files for changes, in whole seconds; 0 for never."""
    protocols: str | None = None
    """For example ``"TLSv1.2 TLSv1.3"``; None for OpenSSL's default."""
    ciphers: str | None = None
    ciphersuites: str | None = None
    prefer_server_ciphers: bool = False
    session_caching: bool = True
    session_cache_size: int = 20480
    session_cache_timeout: Seconds = 300
    dh_params_file: StrPath | None = None


@frozen(kw_only=True)
class BufferLimit:
    """Output buffer limits for slow clients; 0 means unlimited."""

    hard: int = 0
    """Disconnect at this many unread bytes."""
    soft: int = 0
    """Disconnect after `soft_seconds` above this many."""
    soft_seconds: Seconds = 0


@frozen(kw_only=True)
class SentinelConfig:
    """The configuration for `open_sentinel`."""

    masters: Sequence[Monitor] = ()
    state: StrPath
    """A private directory for the sentinel's ID, votes and topology; created if its parent exists. Settings changed at
    runtime persist there until you change them here."""

    port: int | None = 26379
    """The plaintext port; `ANY_PORT` picks a free one, None disables it."""
    bind: Sequence[str] = DEFAULT_BIND
    """Addresses to listen on; a leading ``-`` makes one optional."""
    bind_source_addr: str | None = None
    """For outgoing connections."""
    protected_mode: bool = False
    """Without a password, accept only local clients."""
    unixsocket: StrPath | None = None
    unixsocketperm: int = 0
    """For example ``0o770``; 0 uses the umask."""
    unixsocketgroup: str | None = None
    tls: Tls | None = None

    requirepass: str | None = field(default=None, repr=False)
    users: Mapping[str, str] = field(factory=dict, repr=False)
    """ACL users and their rules: ``{"reader": "on >secret +@read &*"}``."""
    aclfile: StrPath | None = None
    """An ACL file, instead of `users`."""
    acllog_max_len: int = 128
    acl_pubsub_default: Literal["allchannels", "resetchannels"] = "resetchannels"
    rename_commands: Mapping[str, str] = field(factory=dict)
    """Renames this sentinel's commands; an empty name disables one."""

    announce_ip: str | None = None
    announce_port: int = 0
    resolve_hostnames: bool = False
    announce_hostnames: bool = False
    sentinel_user: str | None = None
    """The ACL user on other sentinels."""
    sentinel_pass: str | None = field(default=None, repr=False)
    deny_scripts_reconfig: bool = True

    maxclients: int = 10000
    timeout: Seconds = 0
    """The idle client timeout in whole seconds; 0 disables it."""
    tcp_keepalive: Seconds = 300
    """In whole seconds; 0 disables it."""
    tcp_backlog: int = 511
    client_output_buffer_limit: Mapping[str, BufferLimit] = field(factory=dict)
    """By class of client: ``"normal"`` or ``"pubsub"``."""
    client_query_buffer_limit: int = 1024 * MEGABYTE
    """Total bytes of incomplete requests from all clients."""
    proto_max_bulk_len: int = 512 * MEGABYTE
    availability_zone: str | None = None
    """Reported by HELLO and INFO."""
    extended_redis_compatibility: bool = False
    """Identify as Redis in HELLO and INFO."""

    http: Http | None = None
    """Requires the ``web`` extra."""
    peers: Peers | PeerProofs | None = None
    journal: Journal = DEFAULT_JOURNAL
    notify: Notify | None = None
    kubernetes: Kubernetes | None = None
    detect: Detect = field(factory=Detect)
    durable: Mapping[str, int] | int = field(factory=dict)
    """How many replicas must confirm a write (durable mode), by master name or ``"*"``. A number applies to all."""
    zones: Zones = field(factory=Zones)
    expected: Expected = field(factory=Expected)
    salvage: Salvage | None = None
    balancers: Balancers = field(factory=Balancers)
    relay: Relay = field(factory=Relay)


LONG_S: Final = {"down_after": 600, "failover_timeout": 7200}
"""A larger number is probably meant in milliseconds, as in ``sentinel.conf``."""


def long_times(config: SentinelConfig) -> Iterator[str]:
    """A warning for each time that was probably meant to be in milliseconds."""
    for master in config.masters:
        for name, limit in LONG_S.items():
            value = getattr(master, name)
            if isinstance(value, int | float) and value >= limit:
                so_long = f"{value / 60:.0f} minutes" if value < 7200 else f"{value / 3600:.0f} hours"
                yield f"Monitor({master.name!r}).{name}={value:g} is {so_long}: times are in seconds here"
