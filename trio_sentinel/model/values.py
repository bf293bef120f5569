"""Small frozen values that every other module of the model uses.

Addresses and links are mostly keys of dictionaries, so they are named tuples: hashing and comparing these runs no
Python code and is five times as fast.
"""

from __future__ import annotations

import enum
import ipaddress
from functools import lru_cache
from typing import Final, NamedTuple, NewType, TypeAlias

from msgspec import Struct

RunId = NewType("RunId", str)
"""The identity of a sentinel: 40 hexadecimal characters."""

Epoch: TypeAlias = int
"""A logical clock value, 0..MAX_EPOCH."""

Millis: TypeAlias = int
"""Milliseconds; a point on the monotonic clock when the name ends in ``_at_ms`` or ``_since_ms``."""

MAX_EPOCH: Final = 2**63 - 1  # larger values are not accepted from anybody: defect Q6, property 6


class Kind(enum.Enum):
    """What an instance is here; the value is the word used on the wire."""

    MASTER = "master"
    REPLICA = "slave"
    PEER = "sentinel"


class Role(enum.Enum):
    """What a server says of itself in INFO."""

    MASTER = "master"
    REPLICA = "slave"


class Proof(enum.Enum):
    """How well it is proven that a sentinel said what was heard (``trust.py``)."""

    NONE = "anybody could have said it"
    SIGNED = "it was said once, and may be a recording"
    LIVE = "it is said now, on a connection where the sentinel has proven itself"


class Channel(enum.Enum):
    """The two connections of a link to a server. Peers have the command connection only."""

    COMMAND = "cmd"
    PUBSUB = "pubsub"


class Level(enum.IntEnum):
    """How important a log line is; the values are ordered as those of ``loglevel``."""

    DEBUG = 0
    VERBOSE = 1
    NOTICE = 2
    WARNING = 3


MAX_IP: Final = 64  # characters; the longest address with the name of an interface is shorter


def canonical_ip(host: str) -> str:
    """The canonical text of the numeric address `host`; empty when it is none. An IPv6 address can be written in many
    ways."""
    return _canonical_ip(host) if len(host) <= MAX_IP else ""


@lru_cache(maxsize=65536)  # unknown clients choose these texts, so they must be short
def _canonical_ip(host: str) -> str:
    try:
        ip = ipaddress.ip_address(host)
    except ValueError:
        return ""
    mapped = ip.ipv4_mapped if isinstance(ip, ipaddress.IPv6Address) else None
    return str(ip) if mapped is None else f"::ffff:{mapped}"


def is_ip(host: str) -> bool:
    """Whether `host` is a numeric IPv4 or IPv6 address."""
    return canonical_ip(host) != ""


def is_loopback(ip: str) -> bool:
    """Whether a canonical numeric address means the machine itself."""
    return ip.startswith(("127.", "::ffff:127.")) or ip == "::1"


class Address(NamedTuple):
    """A host name or IP address, and a port. Port 0 is never dialled."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @classmethod
    def read(cls, text: str, port: int | None = None) -> Address | None:
        """Parse ``host:port`` or ``[ipv6]:port``; `port` is the default. Returns None if invalid."""
        host, colon, digits = text.rpartition(":")
        if not colon or text.endswith("]"):
            host, digits = text, "" if port is None else str(port)
        host = host.removeprefix("[").removesuffix("]")
        is_port = digits.isascii() and digits.isdecimal() and len(digits) <= 5 and int(digits) < 65536
        return cls(host, int(digits)) if host and is_port else None


class ServerLink(NamedTuple):
    """Names the link to a server of one master; the same link serves before and after a switch."""

    master: str
    address: Address


class PeerLink(NamedTuple):
    """Names the link to another sentinel; every master that knows the peer shares it (protocol/monitoring.md 2.5)."""

    run_id: RunId


LinkId: TypeAlias = ServerLink | PeerLink


class HostProblemKind(enum.Enum):
    """What the host may lack; the value is for logs."""

    DISK = "disk"
    """It does not answer."""
    DISK_FULL = "disk-full"
    """Saves use the space that was reserved for them."""
    REPLACED = "replaced"
    """The configuration is mounted alone, and its directory outside has another file now."""
    DESCRIPTORS = "descriptors"
    SCRIPT = "script"
    SERVICE = "service"
    """A Kubernetes Service cannot be led to the master."""
    OPTIONAL_SERVICE = "optional-service"
    """Notifications, HTTP, Kubernetes, scripts or the journal have raised an exception."""


class HostProblem(NamedTuple):
    """One thing that the host lacks, with the system's reason or the path of the script, if there is one."""

    what: HostProblemKind
    detail: str

    @property
    def key(self) -> tuple[HostProblemKind, str]:
        """Differs for two problems that exist at the same time: only for missing scripts can there be several of one
        kind."""
        return self.what, self.detail if self.what is HostProblemKind.SCRIPT else ""


class Origin(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Who made a request, from where, and why. Each part may be empty."""

    user: str = ""
    name: str = ""
    """What the client calls itself (CLIENT SETNAME); ``trio-sentinel`` gives the person and the machine."""
    address: str = ""
    reason: str = ""

    def __str__(self) -> str:
        who = self.name or (f"the user {self.user}" if self.user else "the program")  # there is a user called default
        at = ", ".join(filter(None, (f"user {self.user}" if self.name and self.user else "", self.address)))
        text = f"by {who}" + (f" ({at})" if at else "")
        return f"{text}: {self.reason}" if self.reason else text


class Subject(Struct, frozen=True, kw_only=True):
    """Whom an event is about, called as it was called when the event happened (protocol/failover.md 8, instance
    text)."""

    kind: Kind
    name: str
    host: str
    port: int
    master: str
    master_host: str
    master_port: int

    def __str__(self) -> str:
        text = f"{self.kind.value} {self.name} {self.host} {self.port}"
        if self.kind is Kind.MASTER:
            return text
        return f"{text} @ {self.master} {self.master_host} {self.master_port}"


class Hello(Struct, frozen=True, kw_only=True):
    """What a sentinel says of itself and of one master (protocol/monitoring.md 6.1)."""

    host: str
    port: int
    run_id: RunId
    current_epoch: Epoch
    master: str
    master_host: str
    master_port: int
    config_epoch: Epoch

    @property
    def named(self) -> Address:
        """Where the master is, by this hello."""
        return Address(self.master_host, self.master_port)

    def __str__(self) -> str:
        return (
            f"{self.host},{self.port},{self.run_id},{self.current_epoch},"
            f"{self.master},{self.master_host},{self.master_port},{self.config_epoch}"
        )


class Notice(Struct, frozen=True):
    """`sender` is about to make the master of this `config_epoch` hand over. A `length_ms` of 0 withdraws that."""

    sender: RunId
    master: str
    config_epoch: Epoch
    length_ms: Millis


class Members(Struct, frozen=True):
    """What a sentinel in durable mode knows of one master."""

    sender: RunId
    master: str
    confirmations: int
    servers: tuple[Address, ...]
    superseded: tuple[Address, ...] = ()
    """Those of `servers` that are no holders. They still count for the fence."""
    returning: tuple[Address, ...] = ()
    """As in the `Ledger`."""
    answering: tuple[Address, ...] = ()
    """Those of `servers` that have recently answered the sender."""
    bad_relays: tuple[Address, ...] = ()
    """Those of `servers` whose relays fail the sender's probes ..."""
    good_relays: tuple[Address, ...] = ()
    """... and whose relays have passed the last one. The sender has no verdict on the rest."""
    newest_replid: str | None = None
    """The last replication ID in the sender's ledger. A sentinel that has lost its state has none."""
    votes: tuple[Epoch, tuple[RunId, ...]] | None = None
    """The sender's config epoch, and the candidates that it has voted for since. None if it does not know them all, or
    has itself chosen a successor."""
    leader_epoch: Epoch = 0
    """The epoch of the sender's last vote."""
    voters: int = 0
    """How many sentinels the sender knows, including itself."""
    unconnectable: tuple[Address, ...] = ()
    """Those of `servers` to which the sender could not open new connections, although they answered it."""
    used_relays: tuple[Address, ...] = ()
    """Those whose relays have told the sender that clients reach them from other hosts, and no sentinel does."""
    proofs: tuple[tuple[str, Epoch], ...] = ()
    """The last of `Lineage.proofs`."""


class RelayAnswer(enum.Enum):
    """The result of one probe of a relay."""

    USABLE = "it would serve clients as a master with enough replicas"
    OTHER = "it reacts, but does not know the probe"
    DENIED = "its server refuses its credentials or its commands"
    """Or it cannot connect its clients to that server."""
    SILENT = "only its kernel accepts connections"
    UNREACHABLE = "no connection can be opened"


class Position(NamedTuple):
    """How far a server's data reaches in durable mode, like the term and index of a Raft log."""

    epoch: Epoch
    offset: int
    since_s: int = 0
    """Since when the master's process has run, by its own clock, but later than any other of this epoch. A restore
    keeps the epoch, and resets the offset."""

    @property
    def rank(self) -> tuple[int, int, int]:
        """Higher is better."""
        return self.epoch, self.since_s, self.offset


class Marker(NamedTuple):
    """A server's last position marker, and what ``serve`` has found out about the writes after it."""

    position: Position
    tail_bytes: int | None = None
    """The writes after the marker; None if they were not counted."""
    is_whole: bool = False
    """Whether ``serve`` has seen every exit since the last write, so that no power failure has cut the file."""
    is_rewritten: bool = False
    """Whether the file was rewritten after the marker, so that only the writes since then were counted."""
    replicated_bytes: int | None = None
    """As in `FileEnd`."""


class FileEnd(NamedTuple):
    """The end of the append-only file that a server has started from, as ``serve`` has noted it."""

    marker: Position | None
    """None if a rewrite has moved it into the base file."""
    tail_bytes: int
    is_whole: bool = False
    noted_at_s: int | None = None
    """By the server's clock. Notes of 0.2.0 lack this, and the marker's `since_s`."""
    replicated_bytes: int | None = None
    """The part of `tail_bytes` that is the same in the file of every server with this data (``serve/aof_tail.py``).
    Notes up to 0.4.0 lack this."""


class Applied(NamedTuple):
    """The end of a running server's append-only file, as ``serve`` has noted it for one replication offset."""

    process: str
    """The start of the server's run ID."""
    offset: int
    marker: Position
    tail_bytes: int
    replicated_bytes: int | None = None
    """As in `FileEnd`."""

    def is_about(self, run_id: str | None, offset: int) -> bool:
        """Whether the note is for exactly this data."""
        return self.offset == offset and (run_id or "").startswith(self.process)


class Flushing(NamedTuple):
    """What ``serve`` knows of a server with ``appendfsync always``."""

    started_at_s: int
    """By the server's clock."""
    is_on: bool = False
    """Whether it flushes each write before it acknowledges it."""
    is_file_complete: bool = False
    """Whether the file that it started from had every write that it had acknowledged."""


class MarkerReading(NamedTuple):
    """What a server reports about its position. The key and the notes are from one transaction."""

    key: Position | None = None
    at_start: FileEnd | None = None
    applied: Applied | None = None
    carried: Marker | None = None
    """The end of the file before its last rewrite."""
    flushing: Flushing | None = None


SAVE_RULES, LINK_STATE = "save", "link state"
"""Names for `ReadSettings`. The second is no setting, but the state of a replica's link in the reply to ROLE."""


class RefusalCounts(NamedTuple):
    """How often a server has refused a client, by the limit that it had reached."""

    maxmemory: int = 0
    """`errorstat_OOM`"""
    maxclients: int = 0
    """`rejected_connections`"""
    min_replicas: int = 0
    """`errorstat_NOREPLICAS`"""


class InfoReading(Struct, frozen=True, kw_only=True):
    """What a sentinel reads in an INFO reply; None where the line is absent (protocol/monitoring.md 5.1)."""

    run_id: str | None = None
    role: Role | None = None
    replicas: tuple[Address, ...] = ()
    heard_ago_ms: tuple[Millis, ...] = ()
    """Of a master: when it last heard from each of its replicas. Empty: just now from all, or it does not say."""
    master_host: str | None = None
    master_port: int | None = None
    master_link_up: bool | None = None
    master_link_down_ms: Millis = 0
    priority: int | None = None
    repl_offset: int | None = None
    """Of a replica: how far it has read."""
    written_offset: int | None = None
    """Of a master: how far it has written."""
    announced: bool | None = None
    failover_state: str | None = None
    replid: str | None = None
    """The history to which its data belong (`master_replid`): a master and its replicas have the same one."""
    replid2: str | None = None
    """The history that this one goes on from, as it was until the server was promoted or followed another branch ..."""
    replid2_until: int = -1
    """... and the offset up to which the two are the same (`second_repl_offset`)."""
    keys: int | None = None
    """How many keys it has, in all databases."""
    loading: bool | None = None
    """Whether it is still loading its data."""
    uptime_ms: Millis | None = None
    """For how long the process has run."""
    started_at_s: int | None = None
    """When it was started, by its own clock."""
    unusable: tuple[str, ...] = ()
    """Replicas whose addresses were unusable, as they are written there."""
    aof_bytes: int | None = None
    """The length of its append-only file (`aof_current_size`); None without one."""
    aof_pending_bytes: int = 0
    """What the offset includes, and is not written to that file yet (`aof_buffer_length`)."""
    aof_rewriting: bool = False
    """Whether that file is about to be replaced, as after a full resynchronisation."""
    master_silent_ms: Millis = 0
    """Of a replica with a link: for how long it has received nothing (`master_last_io_seconds_ago`)."""
    good_replicas: int | None = None
    """How many replicas count for ``min-replicas-to-write``; None where that is not set."""
    has_config_file: bool = True
    zone: str | None = None
    """Valkey's ``availability-zone``."""
    loaded_keys: int | None = None
    """How many keys it loaded from its last snapshot (`rdb_last_load_keys_loaded`, since Redis 7.0)."""
    has_no_file: bool = False
    """Whether it is known to have neither loaded nor written any data, and to have no append-only file."""
    changes: tuple[int, int] | None = None
    """`rdb_last_save_time` and `rdb_changes_since_last_save`. While both stay the same, it applies no write."""
    syncing: bool = False
    """Of a replica: whether it is receiving a snapshot (`master_sync_in_progress`)."""
    full_syncs: int | None = None
    """Of a master: how many full resynchronisations it has begun (`sync_full`)."""
    syncs: int | None = None
    """How often a replica has begun to replicate from this process, with a snapshot or without."""
    readers: tuple[Address, ...] = ()
    """Of a master: the online replicas with port 0 that have acknowledged something: tools that WAIT counts."""
    unsynced: tuple[Address, ...] = ()
    """Of a master: the listed replicas that have acknowledged nothing, as while they wait for a snapshot or load it."""
    acknowledged_offset: int | None = None
    """Of a master: the lowest offset that an online replica has acknowledged."""
    backlog_from: int | None = None
    """The offset at which its backlog begins; None without one."""
    backlog_bytes: int | None = None
    """``repl-backlog-size``"""
    expiring_keys: int = 0
    """How many of its keys have an expiry time."""
    removed_keys: int = 0
    """How many keys the process has expired or evicted, also while it loaded them."""
    aof_base_bytes: int = 0
    """The length of its append-only file after the last rewrite (`aof_base_size`)."""
    refusal_counts: RefusalCounts | None = None
    """Of a master. Servers before Redis 6.2 count only connections."""
    loading_left_ms: Millis | None = None
    """While it loads its data: `loading_eta_seconds`."""
