"""The limits at which a master refuses clients, although it answers the sentinels."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trio_sentinel.model.observations import FULL_OF_CLIENTS, RecentRefusals
from trio_sentinel.model.reasons.reason import Code, Reason, because, size
from trio_sentinel.model.records.profile import Profile
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.data.ranking import REJECTED_MS
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Role, is_loopback

CLIENT_BYTES: Final = 65_536
"""The buffers of one more client take about this much memory."""


def reached(s: Situation, master: Master) -> Iterator[Reason]:
    """By the master's last INFO, or by its answer to a new connection. A refusal counts if the master is near that
    limit. Otherwise it must repeat, as with large writes or bursts of connections."""
    observed = s.server(master)
    if observed.ping_error.startswith(FULL_OF_CLIENTS) and s.now_ms - (observed.rejected_at_ms or 0) <= REJECTED_MS:
        yield because(Code.SENTINEL_TURNED_AWAY)
        return
    if master.s_down or master.role is not Role.MASTER or not observed.identified:
        return  # its last INFO may be out of date
    profile, recent = profile_of(observed), observed.recent_refusals or RecentRefusals()
    # The counter includes what protected-mode rejects, which is disabled if the master accepts a remote sentinel.
    is_repeated = len(recent.maxclients) > 1 and not is_loopback(observed.local_host or "127.0.0.1")
    is_rejecting = is_repeated or (bool(recent.maxclients) and profile.is_near_maxclients)
    if profile.maxclients and (is_rejecting or profile.connections >= profile.maxclients):
        yield because(Code.MAXCLIENTS, limit=profile.maxclients)
    can_evict = can_be_evicted(profile, observed.keys, observed.data.expiring_keys if observed.data else 0)
    is_refusing = len(recent.maxmemory) > (0 if profile.is_near_maxmemory else 1)
    if profile.maxmemory and (is_refusing or (is_at_maxmemory(profile) and not can_evict)):
        yield about_memory(Code.MAXMEMORY, profile)
    if not s.confirmations(master) and master.failover is None:  # durable mode knows the number that it requires
        if profile.good_replicas == 0 or (profile.good_replicas and recent.min_replicas):
            yield because(Code.TOO_FEW_REPLICAS, count=profile.good_replicas)


def is_at_maxmemory(profile: Profile) -> bool:
    """Whether it must evict a key before the next client can write."""
    return bool(profile.maxmemory) and profile.used_memory + CLIENT_BYTES > (profile.maxmemory or 0)


def can_be_evicted(profile: Profile, keys: int | None, expiring_keys: int) -> bool:
    """Whether its policy allows it to evict any of its keys."""
    kind = (profile.eviction_policy or "").partition("-")[0]
    return kind != "noeviction" and (expiring_keys > 0 if kind == "volatile" else keys != 0)


def about_memory(row: Code, profile: Profile) -> Reason:
    """The reason of a row about ``maxmemory``."""
    used, limit = size(profile.used_memory), size(profile.maxmemory or 0)
    return because(row, used=used, limit=limit, policy=profile.eviction_policy)
