"""The relay's counters, and their text for Prometheus. ``serve`` runs without the extra ``web``, and its library."""

from __future__ import annotations

from bisect import bisect_left
from itertools import accumulate
from typing import Final

from attrs import Factory, define

PREFIX: Final = "trio_sentinel_relay_"
BUCKETS_S: Final = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.1, 0.5, 2.0)


@define(eq=False)
class Counters:
    """See `as_text`."""

    clients: int = 0
    connections: int = 0
    buffered_bytes: int = 0
    replicas: int = 0
    interruptions: int = 0
    dropped: int = 0
    _barriers: list[int] = Factory(lambda: [0] * (len(BUCKETS_S) + 1))
    _barrier_s: float = 0.0

    def note_barrier(self, took_s: float) -> None:
        """A barrier was confirmed."""
        self._barriers[bisect_left(BUCKETS_S, took_s)] += 1
        self._barrier_s += took_s

    def as_text(self) -> str:
        """In the text format of Prometheus."""
        counts = list(accumulate(self._barriers))
        latency = {f'_bucket{{le="{bound}"}}': n for bound, n in zip((*BUCKETS_S, "+Inf"), counts, strict=True)}
        families: tuple[tuple[str, str, str, dict[str, float]], ...] = (
            ("clients", "gauge", "Open client connections", {"": self.clients}),
            ("connections_total", "counter", "Accepted client connections", {"": self.connections}),
            ("buffered_bytes", "gauge", "Replies that await a barrier or a slow client", {"": self.buffered_bytes}),
            ("required_replicas", "gauge", "Replicas that must confirm; 0 while not serving", {"": self.replicas}),
            ("interruptions_total", "counter", "Times that all clients were disconnected", {"": self.interruptions}),
            ("unconfirmed_total", "counter", "Clients disconnected with a held reply", {"": self.dropped}),
            (
                "barrier_seconds",
                "histogram",
                "Time until replicas confirmed a barrier",
                {**latency, "_sum": self._barrier_s, "_count": counts[-1]},
            ),
        )
        lines = []
        for name, kind, about, samples in families:
            lines += [f"# HELP {PREFIX}{name} {about}", f"# TYPE {PREFIX}{name} {kind}"]
            lines += [f"{PREFIX}{name}{suffix} {value}" for suffix, value in samples.items()]
        return "\n".join(lines) + "\n"
