"""Tests whether servers still accept new connections.

A firewall, or a full connection table, spares the connections that are open. Over those a server looks healthy, but as
a durable master it gets no replica, and its fence refuses every write. The connection that reads a server's users shows
that in advance. If the master's replicas already fail to connect, the sentinel reconnects, and the usual rules mark the
master as down if that fails.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.effects import Effect
from trio_sentinel.model.inputs import ConnectionTried
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.observe import links
from trio_sentinel.model.servers.comparison.replicas import profile_of
from trio_sentinel.model.servers.durable import choice, lockout
from trio_sentinel.model.servers.overrides import pause_of
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master

RETRY_MS: Final = 2000


def tried(s: Situation, heard: ConnectionTried) -> tuple[str, ...] | None:
    """A failure is checked again with the next INFO, because one can be a lost packet."""
    if (observed := s.observations.servers.get(heard.link)) is None:
        return None
    known = observed.durability
    if heard.has_connected:
        known.failed_connections, known.connected_at_ms = 0, s.now_ms
    elif observed.command.open:
        known.failed_connections, observed.users_due_ms = known.failed_connections + 1, s.now_ms + RETRY_MS
    master = s.state.masters[observed.master]
    return None if master.failover is None and s.server(master).refused_since_ms is None else observed.masters


def reconnect(s: Situation, master: Master, observed: ServerObservation, effects: list[Effect]) -> None:
    """It runs after each INFO. The connection may be the last one, so it is risked only if a failover could follow."""
    if not (observed.is_configured_master and observed.command.open and are_failing(s, master)):
        return
    is_calm = s.is_healthy(master) and master.failover is None and pause_of(s, master) is None
    is_old = s.now_ms - (observed.command.opened_at_ms or 0) > s.state.timing.min_link_reconnect_period_ms
    # A changed password is no fault of the master, and at ``maxclients`` this connection frees slots (``fence.py``).
    if not (is_calm and is_old) or observed.next_login or profile_of(observed).is_near_maxclients:
        return
    if choice.expected(s, master, master_lost=True).address is not None:
        effects += links.close_link(s, observed, "its replicas cannot connect to it")


def are_failing(s: Situation, master: Master) -> bool:
    """Whether a master lacks its W replicas, while enough servers to replace it fail to connect to it."""
    needed = s.confirmations(master)
    if len(s.server(master).listed) >= needed:
        return False
    servers = (s.server(master, one) for one in choice.reachable(s, master))
    return sum(lockout.fails_to_connect(s, master, one, master.address) for one in servers) > needed
