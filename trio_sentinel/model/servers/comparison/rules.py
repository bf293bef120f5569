"""How a replica differs from its master, and what each difference would do after a promotion."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Literal, TypeAlias

from msgspec import Struct

from trio_sentinel.model.reasons.reason import Code, Reason, because, listed, size
from trio_sentinel.model.records.profile import Profile, Users, Version

Severity: TypeAlias = Literal["unsafe", "disruptive", "minor"]
"""``unsafe``: as the master it would lose or refuse writes. ``disruptive``: clients would notice. ``minor``: a setting
differs, perhaps on purpose."""
_ORDER: Final = ("unsafe", "disruptive", "minor")

LAG_BYTES: Final = 2**20
"""Less replication lag than this is not reported."""
FULL: Final = 0.95
"""A dataset that takes this share of ``maxmemory`` leaves no room for the clients of a master."""


class Difference(Struct, frozen=True):
    """One way in which a replica differs from its master."""

    severity: Severity
    reason: Reason


def compare(
    master: Profile,
    replica: Profile,
    *,
    lag_bytes: int = 0,
    users: tuple[Users | None, Users | None] = (None, None),
    is_durable: bool = False,
) -> list[Difference]:
    """All differences, the worst first. `users` are those of the master and of the replica; None: not known."""
    found = [*_software(master, replica), *_memory(master, replica), *_settings(master, replica)]
    if replica.rejected:
        found.append(Difference("unsafe", because(Code.DROPPED_WRITES, count=replica.rejected)))
    if lag_bytes > LAG_BYTES:
        row = Code.DURABLE_LAGGING if is_durable else Code.LAGGING
        found.append(Difference("disruptive", because(row, lag=size(lag_bytes))))
    if users[0] is not None and users[1] is not None and users[0] != users[1]:
        same_syntax = master.version is not None and master.version[:2] == (replica.version or ())[:2]
        found += _users(users[0], users[1], same_syntax=same_syntax)
    return sorted(found, key=lambda one: _ORDER.index(one.severity))


def not_reported(master: Profile, replicas: Sequence[Profile]) -> Reason | None:
    """What cannot be compared, because the INFO of a server lacks it."""
    names = ("version", "maxmemory", "maxclients", "appendonly", "modules")
    missing = [name for name in names if any(getattr(one, name) is None for one in (master, *replicas))]
    return because(Code.NOT_IN_INFO, names=", ".join(missing)) if missing else None


def incompatibility(master: Version | None, replica: Version | None) -> Reason | None:
    """Why a replica of this version cannot replicate such a master; None if it can, or if that is not known."""
    if master is None or replica is None or replica.can_follow(master):
        return None
    return because(Code.OLDER_FORMAT if replica.cannot_load(master) else Code.OLDER_VERSION, its=replica, wanted=master)


def _software(master: Profile, replica: Profile) -> Iterator[Difference]:
    if (reason := incompatibility(master.version, replica.version)) is not None:
        yield Difference("unsafe", reason)
    elif incompatibility(replica.version, master.version) is not None:
        yield Difference("minor", because(Code.NEWER_VERSION, its=replica.version, wanted=master.version))
    if master.modules is None or replica.modules is None:
        return
    if missing := [name for name in master.modules if name not in replica.modules]:
        yield Difference("unsafe", because(Code.MISSING_MODULE, modules=listed(missing)))
    for name, version in replica.modules.items():
        if (wanted := master.modules.get(name, version)) != version:
            yield Difference("minor", because(Code.MODULE_VERSION, module=name, its=version, wanted=wanted))


def _memory(master: Profile, replica: Profile) -> Iterator[Difference]:
    """A replica ignores its limit until it is promoted. A cache that is full on both servers is no difference."""
    if master.maxmemory is None or not replica.maxmemory:
        return
    is_smaller = master.maxmemory == 0 or replica.maxmemory < master.maxmemory
    evicts_more = _evictable(replica) > _evictable(master)
    used = max(master.used_memory, replica.used_memory)
    if (is_smaller or evicts_more) and used >= FULL * replica.maxmemory:
        row = Code.WOULD_EVICT if _evictable(replica) else Code.WOULD_BE_FULL
        limit, policy = size(replica.maxmemory), replica.eviction_policy
        yield Difference("unsafe", because(row, limit=limit, used=size(used), policy=policy))
    elif is_smaller:
        yield _setting("maxmemory", size(replica.maxmemory), size(master.maxmemory) if master.maxmemory else 0)


def _evictable(server: Profile) -> int:
    """Which keys its policy evicts: none (0), those with a TTL (1), or any (2)."""
    return {"volatile": 1, "allkeys": 2}.get((server.eviction_policy or "").partition("-")[0], 0)


def _settings(master: Profile, replica: Profile) -> Iterator[Difference]:
    if master.maxmemory and replica.maxmemory == 0:
        yield _setting("maxmemory", 0, size(master.maxmemory))
    if master.eviction_policy and replica.eviction_policy not in (None, master.eviction_policy):
        yield _setting("maxmemory-policy", replica.eviction_policy, master.eviction_policy)
    if master.appendonly and replica.appendonly is False:
        yield _setting("appendonly", "no", "yes")
    if master.maxclients and replica.maxclients and replica.maxclients < master.maxclients:
        if replica.maxclients < master.clients:
            yield Difference("disruptive", because(Code.LOW_MAXCLIENTS, its=replica.maxclients, clients=master.clients))
        else:
            yield _setting("maxclients", replica.maxclients, master.maxclients)


def _setting(name: str, its: object, wanted: object) -> Difference:
    return Difference("minor", because(Code.OTHER_SETTING, setting=name, its=its, wanted=wanted))


def _users(master: Users, replica: Users, *, same_syntax: bool) -> Iterator[Difference]:
    """Releases print the same permissions differently, so those are compared only with `same_syntax`."""
    missing, other_password, other_permissions = [], [], []
    for name, wanted in master.items():
        its = replica.get(name)
        if not wanted.is_enabled:
            continue
        if its is None or not its.is_enabled:
            missing.append(name)
        elif its.passwords is not None and (wanted.passwords is None or not wanted.passwords <= its.passwords):
            other_password.append(name)
        elif same_syntax and its.permissions != wanted.permissions:
            other_permissions.append(name)
    if missing:
        yield Difference("disruptive", because(Code.MISSING_USER, users=listed(missing)))
    if other_password:
        yield Difference("disruptive", because(Code.USER_PASSWORD, users=listed(other_password)))
    if other_permissions:
        yield Difference("minor", because(Code.USER_PERMISSIONS, users=listed(other_permissions)))
