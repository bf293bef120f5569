"""One supervisor for each master: the task that owns what is done for it, from the moment it is monitored until it is
removed. Cancelling its scope ends all of that.

    probing     its links to the master and the replicas
    gossip      its links to the other sentinels, which masters share
    failover    a task for each one, which logs a line when a phase takes long

The links need no tasks: the link reactor serves them. What is sent over them, and when, is decided by the model.
"""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Final, TypeAlias

import trio
from attrs import Factory, define, field
from trio_util import AsyncValue

from trio_sentinel.interfaces import Log
from trio_sentinel.model.state import PHASE_WORDS, Master
from trio_sentinel.model.values import Level, Millis

SLOW_PHASE_S: Final = 5.0
"""A failover that stays in one phase for longer than this gets a line in the log."""

Phase: TypeAlias = tuple[str, Millis]
"""The name of a phase of a failover, and when it began."""


def _begins(now: Phase | None, before: Phase | None) -> bool:
    """Whether this is the first phase of a failover."""
    return before is None


@define(eq=False, repr=False)
class Supervisor:
    """The supervisor of the master `name`."""

    name: str
    log: Log
    scope: trio.CancelScope = Factory(trio.CancelScope)
    _phase: AsyncValue[Phase | None] = field(init=False, factory=lambda: AsyncValue(None))
    """The phase of the failover that runs now."""

    async def run(self, probing: AbstractContextManager[object], gossip: AbstractContextManager[object]) -> None:
        """Hold the links of the master, and start a task for each of its failovers, until the scope is cancelled."""
        with self.scope:
            async with trio.open_nursery() as nursery:
                with probing, gossip:
                    async for _ in self._phase.transitions(_begins):
                        nursery.start_soon(self._watch_failover, name=f"failover of {self.name}")

    def note(self, master: Master) -> None:
        """Something was decided about the master."""
        failover = master.failover
        self._phase.value = None if failover is None else (PHASE_WORDS[type(failover.phase)], failover.phase_since_ms)

    async def _watch_failover(self) -> None:
        """Log a line each time the failover stays in one phase for `SLOW_PHASE_S`."""
        while (phase := self._phase.value) is not None:
            with trio.move_on_after(SLOW_PHASE_S) as patience:
                await self._phase.wait_value(lambda now, before=phase: now != before)
            if patience.cancelled_caught:
                length_ms = int(trio.current_time() * 1000) - phase[1]
                self.log(Level.NOTICE, f"Failover of {self.name} is still in {phase[0]} after {length_ms} ms")
