"""The facts by which servers are compared.

They are in the INFO text that a sentinel keeps anyway. It is parsed here on demand, and not by ``wire/readings.py`` on
arrival, so monitoring costs nothing extra until a profile is requested.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple, TypeAlias

from msgspec import Struct

REDIS: Final = "Redis"
VALKEY: Final = "Valkey"
FORK: Final = (7, 2)
"""The last release that Redis and Valkey have in common."""
NEAR: Final = 0.9
"""From this share of a limit on, a server is near it."""
_PRODUCTS: Final = {VALKEY: b"valkey", "Kvrocks": b"kvrocks", "Dragonfly": b"dragonfly", REDIS: b"redis"}
"""Redis comes last, because the others also report a ``redis_version``."""
_RDB_FORMATS: Final = (((8, 8), 14), ((8, 6), 13), ((7, 4), 12), ((7, 2), 11), ((7, 0), 10), ((0, 0), 9))
"""The first release with each format. Valkey 9 still sends format 11 to older replicas."""
_BUILT_IN_MODULES: Final = ("lua",)
_SERVER_SECTION: Final = 1024  # bytes; versions are in the first lines
_VERSION: Final = re.compile(rb"[a-z-]{0,8}([0-9]{1,4})\.([0-9]{1,4})\.([0-9]{1,4})")
_NUMBER: Final = re.compile(rb"[0-9]{1,19}")
_WORD: Final = re.compile(rb"[a-z-]{1,32}")
_MODULE: Final = re.compile(rb"\nmodule:name=([\w.-]{1,64}),ver=([0-9]{1,10})")
_MODULES_SECTION: Final = 16_384  # bytes


class Version(NamedTuple):
    """Which server it is."""

    product: str
    release: tuple[int, int]
    patch: int

    def __str__(self) -> str:
        return f"{self.product} {self.release[0]}.{self.release[1]}.{self.patch}"

    @property
    def is_redis_family(self) -> bool:
        """Whether it is Redis or Valkey, and not another implementation of the protocol."""
        return self.product in (REDIS, VALKEY)

    def can_follow(self, master: Version) -> bool:
        """Whether it knows every command that `master` may replicate. Patch releases add none."""
        before_fork = self.is_redis_family and master.is_redis_family and master.release <= FORK
        return (before_fork or self.product == master.product) and self.release >= master.release

    @property
    def checks_replayed_transactions(self) -> bool:
        """Whether it may skip the transactions in its append-only file that the default user is not permitted."""
        is_fixed = self.release >= (8, 8) if self.product == REDIS else (*self.release, self.patch) >= (9, 1, 2)
        return self.is_redis_family and self.release >= (7, 0) and not is_fixed

    @property
    def has_early_threads(self) -> bool:
        """Whether I/O threads may make it reply and acknowledge before its fsync. Redis 8.0 does not, and 8.6 does."""
        return self.product == REDIS and self.release > (8, 0)

    def cannot_load(self, master: Version) -> bool:
        """Whether the snapshot of `master` is known to be in a format that it rejects."""
        return self.is_redis_family and master.is_redis_family and self._rdb_format < master._rdb_format

    @property
    def _rdb_format(self) -> int:
        release = min(self.release, FORK) if self.product == VALKEY else self.release
        return next(number for since, number in _RDB_FORMATS if release >= since)


class Account(Struct, frozen=True):
    """An ACL user. It has digests only, from which no password hash can be recovered."""

    passwords: frozenset[int] | None
    """None: any password is accepted."""
    permissions: int
    is_enabled: bool = True
    may_write: bool = True
    """False if it is known to have no write command."""


Users: TypeAlias = Mapping[str, Account]


class Profile(Struct, frozen=True, kw_only=True):
    """One server. None: it does not report that."""

    version: Version | None = None
    has_io_threads: bool = False
    maxmemory: int | None = None
    used_memory: int = 0
    """What counts against ``maxmemory``."""
    eviction_policy: str | None = None
    maxclients: int | None = None
    clients: int = 0
    connections: int = 0
    """What counts against ``maxclients``: its clients and its replicas."""
    good_replicas: int | None = None
    """How many replicas count for ``min-replicas-to-write``; None where that is not set."""
    appendonly: bool | None = None
    modules: Mapping[str, int] | None = None
    """Their versions, by name."""
    rejected: int = 0
    """How many replicated commands have failed there since its start."""

    @property
    def is_near_maxmemory(self) -> bool:
        """Whether a few writes can take it to that limit."""
        return bool(self.maxmemory) and self.used_memory >= NEAR * (self.maxmemory or 0)

    @property
    def evicts_new_keys(self) -> bool:
        """Whether it may evict a key that was just written and has no expiry time."""
        return bool(self.maxmemory) and self.eviction_policy in ("allkeys-lfu", "allkeys-random")

    @property
    def acknowledges_early(self) -> bool:
        """Whether it may acknowledge a write before it has flushed it, even with ``appendfsync always``."""
        return self.has_io_threads and self.version is not None and self.version.has_early_threads

    @property
    def has_one_aof(self) -> bool:
        """Whether it is known to have an append-only file from before Redis 7, which ``serve`` does not read."""
        return bool(self.appendonly) and self.version is not None and self.version.release < (7, 0)

    def skips_transactions(self, users: Users | None) -> bool:
        """Whether it is known to skip the transactions in its append-only file when it loads that."""
        default = (users or {}).get("default")
        is_checked = self.version is not None and self.version.checks_replayed_transactions
        return bool(self.appendonly) and is_checked and default is not None and not default.may_write

    @property
    def is_near_maxclients(self) -> bool:
        """The same for connections."""
        return bool(self.maxclients) and self.connections >= NEAR * (self.maxclients or 0)


UNKNOWN: Final = Profile()


def read_profile(info: bytes) -> Profile:
    """The profile in an INFO text. It never raises, whatever the server has sent."""
    if not info:
        return UNKNOWN
    at = 0

    def find(key: bytes, pattern: re.Pattern[bytes] = _NUMBER) -> bytes | None:
        """Keys are asked for in their usual order, so the text is scanned once."""
        nonlocal at
        if (begin := info.find(key, at)) < 0 and (begin := info.find(key, 0, at)) < 0:
            return None
        at = begin + len(key)
        found = pattern.match(info, at)
        return None if found is None else found[0]

    threads = find(b"\nio_threads_active:")
    clients, maxclients = find(b"\nconnected_clients:"), find(b"\nmaxclients:")
    used, maxmemory, policy = find(b"\nused_memory:"), find(b"\nmaxmemory:"), find(b"\nmaxmemory_policy:", _WORD)
    not_counted, appendonly = find(b"\nmem_not_counted_for_evict:"), find(b"\naof_enabled:")
    rejected, replicas = find(b"\nunexpected_error_replies:"), find(b"\nconnected_slaves:")
    good_replicas = find(b"\nmin_slaves_good_slaves:")
    return Profile(
        version=_version(info),
        has_io_threads=threads == b"1",
        maxmemory=None if maxmemory is None else int(maxmemory),
        used_memory=max(0, int(used or 0) - int(not_counted or 0)),
        eviction_policy=None if policy is None else policy.decode(),
        maxclients=None if maxclients is None else int(maxclients),
        clients=int(clients or 0),
        connections=int(clients or 0) + int(replicas or 0),
        good_replicas=None if good_replicas is None else int(good_replicas),
        appendonly=None if appendonly is None else appendonly != b"0",
        rejected=int(rejected or 0),
        modules=_modules(info),
    )


def _version(info: bytes) -> Version | None:
    for product, name in _PRODUCTS.items():
        key = b"\n%b_version:" % name
        at = info.find(key, 0, _SERVER_SECTION)
        if at >= 0 and (found := _VERSION.match(info, at + len(key))):
            return Version(product, (int(found[1]), int(found[2])), int(found[3]))
    return None


def _modules(info: bytes) -> dict[str, int] | None:
    """None if the section is missing, as in Redis 5, or was truncated."""
    begin = info.rfind(b"\n# Modules\r")
    end = -1 if begin < 0 else info.find(b"\r\n\r\n", begin, begin + _MODULES_SECTION)
    if end < 0:
        return None
    found = ((name.decode(), int(version)) for name, version in _MODULE.findall(info, begin, end))
    return {name: version for name, version in found if name not in _BUILT_IN_MODULES}
