"""Tells a dead or partitioned host from a busy process, long before `down-after-milliseconds` expires.

The kernel of a busy process still acknowledges packets. So while a PING is overdue, the host is probed every
`PROBE_MS`. A probe is a *miss* if the connection has unacknowledged data, and new connections are neither accepted nor
refused. Each sign alone also fits a living host: one whose firewall has forgotten the connection, or whose listen queue
is full. Without ``host_after`` nothing here has an effect.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import HostSilence, LinkObservation
from trio_sentinel.model.situation import Situation

PROBE_MS: Final = 100
"""Longer than a delayed ACK, which Linux sends after 40 ms."""


def of_overdue_ping(observed: LinkObservation) -> HostSilence | None:
    """The probes since the oldest unanswered PING. A good reply makes them void."""
    found = observed.host_silence
    return found if found is not None and found.ping_since_ms == observed.ping_since_ms else None


def is_silent(s: Situation, observed: LinkObservation) -> bool:
    """Whether ``host_after`` has passed with nothing but misses. They are counted, not timed: a sentinel that gets no
    CPU probes less often, so it decides later, but on the same evidence."""
    found, after_ms = of_overdue_ping(observed), s.state.extras.detect.host_after_ms
    return found is not None and after_ms is not None and found.misses * PROBE_MS >= after_ms
