"""The order of connection attempts when many are due at the same time, as after startup.

1. Each master is connected to first and gets a PING. Then masters are asked for INFO and hellos, which tells of the
   rest, and then come replicas and other sentinels.
2. Only `AT_ONCE` of them have their turn at the same time. The next one begins when something was heard of another, or
   when nothing comes. So an attempt really begins when the model says so, however little time this process gets.
3. No instance counts as unresponsive before the first attempt (`LinkObservation.had_turn`).
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct, field

from trio_sentinel.model.observations import PeerObservation, ServerObservation
from trio_sentinel.model.values import Millis

AT_ONCE: Final = 64
"""The link reactor begins as many connections in one of its turns."""
HANGS_MS: Final = 100
"""An attempt without a result for this long no longer delays the others."""

Linked = ServerObservation | PeerObservation


class ConnectQueue(Struct, eq=False):
    """Who waits, each group in order."""

    masters: dict[Linked, None] = field(default_factory=dict)
    """Masters that were never connected to."""
    questions: dict[Linked, None] = field(default_factory=dict)
    """Masters that are connected, and must be asked for INFO."""
    others: dict[Linked, None] = field(default_factory=dict)
    """Replicas and other sentinels that were never connected to."""
    under_way: dict[Linked, Millis] = field(default_factory=dict)
    """Since when those have their turn who have it now."""

    def wait(self, observed: Linked) -> None:
        """Wait for the first attempt to connect to `observed`."""
        is_master = isinstance(observed, ServerObservation) and observed.is_configured_master
        (self.masters if is_master else self.others)[observed] = None

    def is_due(self, now_ms: Millis) -> bool:
        """Whether a queued connection attempt may start now."""
        if not (self.masters or self.questions or self.others):
            return False
        return len(self.under_way) < AT_ONCE or self.due_ms <= now_ms

    @property
    def due_ms(self) -> Millis:
        """When the oldest turn ends even if nothing is heard."""
        return next(iter(self.under_way.values()), 0) + HANGS_MS

    def end(self, observed: Linked) -> None:
        """Something was heard of `observed`."""
        self.under_way.pop(observed, None)

    def end_old(self, now_ms: Millis) -> None:
        """End the turns of those from whom nothing comes. What has come must have been read."""
        while self.under_way and self.due_ms <= now_ms:
            del self.under_way[next(iter(self.under_way))]

    def take(self, now_ms: Millis) -> list[Linked]:
        """Those who have their turn from now on."""
        found = list[Linked]()
        while len(self.under_way) < AT_ONCE and (queue := self.masters or self.questions or self.others):
            observed = next(iter(queue))
            del queue[observed]
            if not observed.gone:
                self.under_way[observed] = now_ms
                found.append(observed)
        return found
