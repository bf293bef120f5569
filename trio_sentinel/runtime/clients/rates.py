"""Commands and bytes per second in the last seconds: the ``instantaneous_`` fields of INFO."""

from __future__ import annotations

from collections import deque
from typing import Final

from attrs import Factory, define
from msgspec import Struct

from trio_sentinel.model.values import Millis

SAMPLES: Final = 16
PERIOD_MS: Final = 1600
"""Rates are measured over this time, or since the last sample but one if that is older."""


class Sample(Struct, frozen=True):
    """The totals at one time."""

    at_ms: Millis
    commands: int
    input_bytes: int
    output_bytes: int


@define(eq=False, repr=False)
class Rates:
    """The last totals, oldest first."""

    samples: deque[Sample] = Factory(lambda: deque(maxlen=SAMPLES))

    def fields(self) -> dict[str, str | int]:
        """The fields of INFO; empty before there are two samples."""
        if len(self.samples) < 2:
            return {}
        last = self.samples[-1]
        recent = (one for one in self.samples if last.at_ms - one.at_ms <= PERIOD_MS and one is not last)
        first = next(recent, self.samples[-2])
        seconds = max(1, last.at_ms - first.at_ms) / 1000
        return {
            "instantaneous_ops_per_sec": round((last.commands - first.commands) / seconds),
            "instantaneous_input_kbps": f"{(last.input_bytes - first.input_bytes) / 1024 / seconds:.2f}",
            "instantaneous_output_kbps": f"{(last.output_bytes - first.output_bytes) / 1024 / seconds:.2f}",
        }
