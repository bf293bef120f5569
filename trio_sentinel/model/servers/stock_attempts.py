"""When a stock sentinel in this one's place would try to fail over (protocol/failover.md 3.1).

It tries once the quorum agrees that the master is down, and then every ``2 * failover-timeout``. That pause goes on
while the master is up or the quorum is lost. Only a new master, a RESET or a restart ends it.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Millis, Role

RECONNECT_MS: Final = 8000
"""Stock may need this long to reach a host that was silent. It lets an attempt hang for 15 s, while TCP backs off."""


def marked_down_at_ms(s: Situation, master: Master) -> Millis:
    """When stock would mark a master as down that is down for this sentinel. It has no crash or host detection."""
    since_ms = s.server(master).silent_since_ms
    if master.role is Role.REPLICA and s.server(master).command.open:
        since_ms = master.role_since_ms + 2 * s.state.timing.info_period_ms
    return s.now_ms if since_ms is None else max(s.now_ms, since_ms + master.settings.down_after_ms)


def first_after(s: Situation, master: Master, at_ms: Millis) -> Millis:
    """The first attempt that is not before `at_ms`, if the quorum goes on agreeing, or does so now."""
    next_ms = s.observations.masters[master.name].stock_attempt_at_ms
    return following(master, next_ms if master.o_down else max(next_ms, marked_down_at_ms(s, master)), at_ms)


def following(master: Master, attempt_at_ms: Millis, at_ms: Millis) -> Millis:
    """That attempt, or else the first of its retries that is not before `at_ms`."""
    pause_ms = max(1, 2 * master.settings.failover_timeout_ms)
    return max(attempt_at_ms, at_ms + (attempt_at_ms - at_ms) % pause_ms)
