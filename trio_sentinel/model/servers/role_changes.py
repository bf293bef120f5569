"""A server that executes a change of role is busy, and not dead (decisions/0023).

The transaction includes CONFIG REWRITE, which blocks the server for two fsyncs. Clients never wait for those, so a disk
that takes seconds goes unnoticed until a failover. Meanwhile the server answers no PING, and its late reply counts.
"""

from __future__ import annotations

from typing import Final

from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.servers import host_silence
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master, Replica
from trio_sentinel.model.values import Millis, Role

PROMOTION_MS: Final = 5000
"""A server that answers, and has not changed its role this long after the command, has refused it."""
PROMPT_MS: Final = 250
"""A server whose reply to a probe is overdue by more than this was hanging before it got the command."""


def is_prompt(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server answers at this moment, so that silence after a command is due to that command."""
    asked_at_ms = observed.polling.sent_at_ms if observed.polling.in_flight else None
    waits_ms = (s.now_ms - at_ms for at_ms in (observed.silent_since_ms, asked_at_ms) if at_ms is not None)
    round_trip_ms = 0 if observed.info_at_ms is None else max(0, observed.info_at_ms - observed.info_asked_at_ms)
    return max(waits_ms, default=0) <= round_trip_ms + s.limit_ms(master, PROMPT_MS)


def longest_ms(s: Situation, master: Master) -> Millis:
    """How long a change of role may block a server. Any command may take ``down-after-milliseconds``."""
    return master.settings.down_after_ms + s.limit_ms(master, PROMOTION_MS)


def busy_until_ms(s: Situation, master: Master, observed: ServerObservation) -> Millis:
    """Until when this sentinel's last change of role explains the silence of a server; 0 if its process or its host is
    gone."""
    is_gone = observed.durability.refuses_connections or host_silence.is_silent(s, observed)
    if observed.role_change_at_ms is None or is_gone:
        return 0
    return observed.role_change_at_ms + longest_ms(s, master)


def is_busy(s: Situation, master: Master, observed: ServerObservation) -> bool:
    """Whether a server owes this sentinel a reply, and may still be executing its change of role."""
    owes_reply = observed.silent_since_ms is not None or observed.polling.in_flight
    return owes_reply and s.now_ms < busy_until_ms(s, master, observed)


def is_promoted_late(s: Situation, master: Master, replica: Replica) -> bool:
    """Whether a promotion that this sentinel has aborted has succeeded after all, including its CONFIG REWRITE."""
    observed = s.server(master, replica.address)
    return bool(replica.failures) and replica.role is Role.MASTER and observed.restarted_at_ms is None


def late_promotion_ms(s: Situation, master: Master) -> Millis:
    """When this sentinel last saw such a promotion; 0 if it has seen none."""
    return max((one.role_since_ms for one in master.replicas.values() if is_promoted_late(s, master, one)), default=0)
