"""Probes the host of a master or a peer whose PING is overdue (``servers/host_silence.py``)."""

from __future__ import annotations

from trio_sentinel.model import inputs as i
from trio_sentinel.model.effects import Effect, ProbeHost
from trio_sentinel.model.observations import NEVER_MS, HostSilence, PeerObservation, ServerObservation
from trio_sentinel.model.servers.host_silence import PROBE_MS, is_silent, of_overdue_ping
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.values import Millis


def probe(s: Situation, observed: ServerObservation | PeerObservation, effects: list[Effect]) -> Millis:
    """Probe the host if that is due; returns when to look again. The silence of a replica starts no failover."""
    since_ms = observed.ping_since_ms
    if since_ms is None or not observed.command.open or s.state.tilt_since_ms is not None or is_silent(s, observed):
        return NEVER_MS
    if isinstance(observed, ServerObservation) and not observed.is_configured_master:
        return NEVER_MS
    found = of_overdue_ping(observed)
    due_ms = (since_ms if found is None else found.probed_at_ms) + PROBE_MS
    if s.now_ms > since_ms + observed.down_after_ms:
        return NEVER_MS  # it is down anyway
    if s.now_ms < due_ms:
        return due_ms
    observed.host_silence = HostSilence(since_ms, s.now_ms, 0 if found is None else found.misses)
    effects.append(ProbeHost(observed.link, observed.address, is_first=found is None or not found.misses))
    return s.now_ms + PROBE_MS


def answered(s: Situation, heard: i.HostProbed) -> tuple[str, ...] | None:
    """Count a miss, or start over. The rules run once the host is silent."""
    observed = s.observations.of(heard.link)
    if observed is None or (found := of_overdue_ping(observed)) is None:
        return None
    found.misses = found.misses + 1 if heard.is_miss else 0
    return observed.masters if is_silent(s, observed) else None
