"""What a server should be when it starts, and who could take its place. Pure: no I/O, and times are arguments.

1. The sentinels say who the master is. Every other server starts as its replica, whatever its own files say.
2. The server that they name may have been the master until a moment ago, and have less on its disk than its replicas
   have in memory. If it came back as a master, they would copy that. So it waits until one of them has taken over.
3. Where no replica has more than itself, it is the master at once: at the very first start, and after a power failure
   of all servers.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from attrs import frozen

from trio_sentinel.model.values import Address
from trio_sentinel.serve.saved import Saved
from trio_sentinel.wire.fields import Fields, address_of, flags_of, number

SLACK_S: Final = 3.0
"""Servers count whole seconds, and a sentinel sends a PING each second."""
FORCED_MS: Final = 3000
"""After this time every stock sentinel knows of a forced failover."""


@frozen(kw_only=True)
class Replica:
    """What is known of a server that follows the master, or did."""

    address: Address
    answers: bool = True
    """Whether it told this itself. If not, it is what the sentinel says."""
    is_master: bool = False
    linked: bool = False
    """Whether it has a connection to the master."""
    unlinked_s: int | None = None
    """For how long it has had none; None when it has not had one since its own start."""
    priority: int = 100
    history: str = ""
    """The replication id to which the offset belongs."""
    offset: int = 0
    has_keys: bool = False


def replica_of_info(address: Address, info: Fields) -> Replica:
    """What a server says of itself in INFO."""
    unlinked_s = number(info, "master_link_down_since_seconds", -1)
    linked = info.get("master_link_status") == "up"
    # Before Redis 6 the time of a server that was never linked is that since 1970.
    was_linked = 0 <= unlinked_s <= number(info, "uptime_in_seconds") + 1
    return Replica(
        address=address,
        is_master=info.get("role") == "master",
        linked=linked,
        unlinked_s=unlinked_s if was_linked and not linked else None,
        priority=number(info, "slave_priority", 100),
        history=str(info.get("master_replid", "")),
        offset=number(info, "slave_repl_offset"),
        has_keys=any(name.startswith("db") and name[2:].isdecimal() for name in info),
    )


def replica_of_sentinel(fields: Fields) -> Replica | None:
    """What a sentinel says of a replica that cannot be asked; None when it is down."""
    if {"s_down", "disconnected", "o_down"} & flags_of(fields):
        return None
    linked = fields.get("master-link-status") == "ok"
    unlinked_ms = number(fields, "master-link-down-time")
    return Replica(
        address=address_of(fields),
        answers=False,
        linked=linked,
        unlinked_s=unlinked_ms // 1000 if unlinked_ms > 0 and not linked else None,
        priority=number(fields, "slave-priority", 100),
        offset=number(fields, "slave-repl-offset"),
    )


@frozen(kw_only=True)
class Standing:
    """What a sentinel says of the master, and the replicas of themselves."""

    address: Address
    silent_s: float = 0.0
    """How long ago the master last answered the sentinel."""
    down_after_ms: int = 30_000
    failing_over: bool = False
    paused: bool = False
    """Whether an operator wants no failover now."""
    is_stock: bool = False
    """Whether the sentinel carries out a forced failover without hearing the others."""
    replicas: tuple[Replica, ...] = ()


def standing_of(
    master: Fields, replicas: Iterable[Replica], *, paused: bool = False, is_stock: bool = False
) -> Standing:
    """`master` is the answer to SENTINEL MASTER."""
    return Standing(
        address=address_of(master),
        silent_s=number(master, "last-ok-ping-reply") / 1000,
        down_after_ms=number(master, "down-after-milliseconds", 30_000),
        failing_over="failover_in_progress" in str(master.get("flags")),
        paused=paused,
        is_stock=is_stock,
        replicas=tuple(replicas),
    )


def with_more_data(standing: Standing, saved: Saved) -> Replica | None:
    """A replica that may have writes which the master lost when its process ended; None if there is none. `saved` is
    what the master has on its disk."""
    if standing.paused and saved.any and saved.is_log:
        return None  # nobody would replace it, and only a machine that lost its power can have lost a write
    return next((one for one in standing.replicas if _has_more(standing, one, saved)), None)


def _has_more(standing: Standing, replica: Replica, saved: Saved) -> bool:
    if replica.is_master:
        return True  # it is being promoted
    if replica.priority == 0:
        return False  # sentinels never promote it
    if saved.history and saved.history == replica.history:
        return replica.offset > saved.offset
    if replica.linked:
        return True  # the end of the master's process has not been noticed there
    if replica.unlinked_s is not None and replica.unlinked_s <= standing.silent_s + SLACK_S:
        return True  # it was linked until the end
    return replica.has_keys and not saved.any


def can_take_over(replica: Replica) -> bool:
    """Whether a replica can take the place of a master that runs, now or in a moment: one that was just started has no
    link yet."""
    return replica.priority > 0 and not replica.is_master and (replica.answers or replica.linked)


def may_force(standing: Standing) -> bool:
    """Whether a forced failover may be ordered for a master that is dead. Where one is under way, stock sentinels that
    find the master dead by themselves could promote another replica in the same epoch."""
    if standing.failing_over or standing.paused:
        return False
    return not standing.is_stock or standing.down_after_ms - standing.silent_s * 1000 > FORCED_MS
