"""What a sentinel in a program watches and how: all that ``sentinel.conf`` can say, except what is for a process of its
own (``daemonize``, ``pidfile``, ``logfile`` and the like).

Fields have the names of the directives, with underscores; docs/run.md and the comments in a ``sentinel.conf`` explain
them, too. Times are in seconds. A value that is refused raises ConfigError at the start, with the name of its field.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Literal, TypeAlias

from attrs import field, frozen

from trio_sentinel.model.settings import (
    DEFAULT_DOWN_AFTER_MS,
    DEFAULT_FAILOVER_TIMEOUT_MS,
    Detect,
    Expected,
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
"""Any free port; `Sentinel.ports` has its number. After a restart it is the same one if it is still free."""


@frozen
class Monitor:
    """One master to watch, with all that belongs to it: ``Monitor("orders", "10.0.0.5", 6379, quorum=2)``."""

    name: str
    host: str
    """A numeric address, or a name with ``SentinelConfig(resolve_hostnames=True)``."""
    port: int = 6379
    quorum: int = field(kw_only=True)
    """How many sentinels must find the master down before it counts as down."""
    down_after: float = field(default=DEFAULT_DOWN_AFTER_MS / 1000, kw_only=True)
    """Seconds without an answer after which a server is down for this sentinel."""
    failover_timeout: float = field(default=DEFAULT_FAILOVER_TIMEOUT_MS / 1000, kw_only=True)
    """Seconds that a failover may take. After an attempt that could not succeed, the next one waits twice as long."""
    parallel_syncs: int = field(default=1, kw_only=True)
    """How many replicas are told at the same time to follow a new master."""
    reboot_down_after: float = field(default=0.0, kw_only=True)
    """Seconds that a master may take to load its data after a restart; 0 for no limit of its own."""
    auth_user: str | None = field(default=None, kw_only=True)
    """The user with which the sentinel logs in at the servers."""
    auth_pass: str | None = field(default=None, kw_only=True, repr=False)
    notification_script: StrPath | None = field(default=None, kw_only=True)
    """Run for each warning, with the event and its text."""
    client_reconfig_script: StrPath | None = field(default=None, kw_only=True)
    """Run when the master has moved, with both addresses."""
    rename_commands: Mapping[str, str] = field(factory=dict, kw_only=True)
    """Commands that have another name on the servers: ``{"CONFIG": "CONFIG-7e1f"}``."""


@frozen(kw_only=True)
class Tls:
    """Certificates, and where they are used."""

    port: int | None = None
    """Where clients connect with TLS; None for nowhere."""
    replication: bool = False
    """Whether servers and other sentinels are connected to with TLS."""
    cert_file: StrPath | None = None
    key_file: StrPath | None = None
    key_file_pass: str | None = field(default=None, repr=False)
    client_cert_file: StrPath | None = None
    """For connections to servers, if it is another one than `cert_file`."""
    client_key_file: StrPath | None = None
    client_key_file_pass: str | None = field(default=None, repr=False)
    ca_cert_file: StrPath | None = None
    ca_cert_dir: StrPath | None = None
    auth_clients: Literal["yes", "no", "optional"] = "yes"
    """Whether clients need a certificate."""
    auth_clients_user: Literal["CN", "URI", "off"] = "off"
    """The field of a client's certificate that names its user."""
    auto_reload_interval: float = 0
    """Whole seconds between two looks whether the files have changed; 0 for never."""
    protocols: str | None = None
    """Such as ``"TLSv1.2 TLSv1.3"``; None for what OpenSSL allows."""
    ciphers: str | None = None
    ciphersuites: str | None = None
    prefer_server_ciphers: bool = False
    session_caching: bool = True
    session_cache_size: int = 20480
    session_cache_timeout: float = 300
    dh_params_file: StrPath | None = None


@frozen(kw_only=True)
class BufferLimit:
    """When a client that reads too slowly is disconnected. 0 is no limit."""

    hard: int = 0
    """Unread bytes."""
    soft: int = 0
    """Unread bytes that are allowed for `soft_seconds`."""
    soft_seconds: float = 0


@frozen(kw_only=True)
class SentinelConfig:
    """A whole sentinel, for `open_sentinel`."""

    masters: Sequence[Monitor] = ()
    """More can be added while it runs."""
    state: StrPath
    """A directory of its own for what must survive a restart: its identity, its votes, and what it has learnt. It is
    created if the directory around it is there. A setting that is changed while the sentinel runs is kept there, until
    you change it here."""

    port: int | None = 26379
    """Where clients and other sentinels connect; `ANY_PORT` for any free one, None for nowhere without TLS."""
    bind: Sequence[str] = DEFAULT_BIND
    """The addresses to listen on. One with ``-`` in front may be missing."""
    bind_source_addr: str | None = None
    """The address from which servers and other sentinels are connected to."""
    protected_mode: bool = False
    """Whether only this machine may connect while there is no password."""
    unixsocket: StrPath | None = None
    unixsocketperm: int = 0
    """Such as ``0o770``; 0 for what the process gives to new files."""
    unixsocketgroup: str | None = None
    tls: Tls | None = None

    requirepass: str | None = field(default=None, repr=False)
    """The password for clients of this sentinel."""
    users: Mapping[str, str] = field(factory=dict, repr=False)
    """Names with their ACL rules: ``{"reader": "on >secret +@read &*"}``."""
    aclfile: StrPath | None = None
    """A file with the users, instead of `users`."""
    acllog_max_len: int = 128
    acl_pubsub_default: Literal["allchannels", "resetchannels"] = "resetchannels"
    rename_commands: Mapping[str, str] = field(factory=dict)
    """Commands of this sentinel that get another name; an empty one removes the command."""

    announce_ip: str | None = None
    """The address that other sentinels are told, where it is another one than they see."""
    announce_port: int = 0
    resolve_hostnames: bool = False
    """Whether servers may have names instead of numeric addresses."""
    announce_hostnames: bool = False
    sentinel_user: str | None = None
    """The user with which it logs in at other sentinels."""
    sentinel_pass: str | None = field(default=None, repr=False)
    deny_scripts_reconfig: bool = True
    """Whether clients may not change scripts."""

    maxclients: int = 10000
    timeout: float = 0
    """Whole seconds after which a silent client is disconnected; 0 for never."""
    tcp_keepalive: float = 300
    """Whole seconds after which a silent connection is tried; 0 for never."""
    tcp_backlog: int = 511
    client_output_buffer_limit: Mapping[Literal["normal", "pubsub"], BufferLimit] = field(factory=dict)
    client_query_buffer_limit: int = 1024 * MEGABYTE
    """Bytes that the unfinished requests of all clients may take."""
    proto_max_bulk_len: int = 512 * MEGABYTE
    availability_zone: str | None = None
    """Told to clients by HELLO and INFO."""
    extended_redis_compatibility: bool = False
    """Whether HELLO and INFO use the names of Redis."""

    http: Http | None = None
    """The port for browsers, probes and Prometheus. It needs the extra ``web``."""
    peers: Peers | PeerProofs | None = None
    """How this sentinel and the others prove to each other that they have the same secret."""
    journal: Journal = DEFAULT_JOURNAL
    """How much it keeps of what it decided."""
    notify: Notify | None = None
    """Which people get messages, and about what."""
    kubernetes: Kubernetes | None = None
    """The Services that lead to the masters, and the cluster in which the servers are."""
    detect: Detect = field(factory=Detect)
    """By what a master is found down, besides its silence."""
    durable: Mapping[str, int] = field(factory=dict)
    """Durable mode: name of a master, or ``"*"``, -> how many replicas must confirm a write."""
    zones: Zones = field(factory=Zones)
    """The zones of servers and sentinels, and those that are excluded from automatic failover."""
    expected: Expected = field(factory=Expected)
    """How many sentinels and servers there are, so that those removed by scaling down are forgotten."""
    salvage: Salvage | None = None
    """Where diverged writes are saved before a server is overwritten."""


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
