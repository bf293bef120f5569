"""Servers that do not answer because they are saving a new role (``servers/role_changes.py``)."""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.diagnosis.steps import shown
from trio_sentinel.model.observations import NEVER_MS, ServerObservation
from trio_sentinel.model.peers import silence
from trio_sentinel.model.reasons.reason import Code, Reason, because, length, listed
from trio_sentinel.model.servers import role_changes
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Peer
from trio_sentinel.model.values import Millis

NOTICED_MS: Final = 500
"""A shorter wait is not reported."""


def reason(s: Situation, master: Master) -> Reason | None:
    """All such servers in one sentence; None if there are none."""
    waits = _waits(s, master)
    if not waits:
        return None
    is_own = all(_has_own_command(s, one) for one in waits)
    servers = listed(sorted(shown(s.state, one.address) for one in waits))
    row = Code.SLOW_ROLE_CHANGE if is_own else Code.SLOW_FOR_LEADER
    return because(row, servers=servers, since=length(max(waits.values())))


def are_awaited(s: Situation, master: Master) -> bool:
    """Whether a leader still waits for one of them. After that, it may hang for another reason."""
    return any(wait_ms < role_changes.longest_ms(s, master) for wait_ms in _waits(s, master).values())


def _waits(s: Situation, master: Master) -> dict[ServerObservation, Millis]:
    """For how long each has been silent. A blocked server stays connected, and the sentinel on its host answers."""
    servers = (s.server(master, one) for one in (master.address, *master.replicas))
    return {
        one: wait_ms
        for one in servers
        if (wait_ms := s.now_ms - _silent_since_ms(s, one)) >= NOTICED_MS
        and one.command.open
        and not one.ping_error
        and (_has_own_command(s, one) or _may_have_leaders_command(s, master, one))
        and not any(s.state.same_host(peer.address.host, one.address.host) for peer in _missing_peers(s, master))
    }


def _missing_peers(s: Situation, master: Master) -> list[Peer]:
    """Empty if all sentinels share one host, where a missing one says nothing about the host."""
    hosts = {peer.address.host for peer in master.peers.values()}
    return [peer for peer in master.peers.values() if silence.is_missing(s, peer)] if len(hosts) > 1 else []


def _silent_since_ms(s: Situation, observed: ServerObservation) -> Millis:
    asked_at_ms = observed.polling.sent_at_ms if observed.polling.in_flight else None
    return min(at_ms for at_ms in (observed.silent_since_ms, asked_at_ms, s.now_ms) if at_ms is not None)


def _has_own_command(s: Situation, observed: ServerObservation) -> bool:
    """Whether its silence began with a change of role that this sentinel has sent."""
    sent_at_ms = observed.role_change_at_ms
    return sent_at_ms is not None and abs(_silent_since_ms(s, observed) - sent_at_ms) <= _probe_gap_ms(s)


def _may_have_leaders_command(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a replica has answered until the master was marked as down, and another sentinel may have been elected
    since; or has not answered since the master was replaced."""
    if observed.is_configured_master:
        return False
    if master.s_down_since_ms is None or not master.s_down:
        is_recent = s.now_ms - (master.changing_since_ms or -NEVER_MS) < master.settings.failover_timeout_ms
        return is_recent and observed.info_at_ms is None and observed.data is not None and not observed.data.as_master
    down_ms = master.s_down_since_ms - _probe_gap_ms(s)
    has_voted = master.leader_epoch > master.config_epoch and (master.attempt_at_ms or 0) >= down_ms
    return has_voted and observed.last_ok_at_ms >= down_ms


def _probe_gap_ms(s: Situation) -> Millis:
    return 2 * s.state.timing.ping_period_ms
