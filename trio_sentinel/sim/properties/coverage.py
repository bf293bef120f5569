"""Counts interesting states that a run reaches. A search that never reaches them proves little
(``soaks.COVERAGE_GOALS``). Nothing is checked here."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from trio_sentinel.model import events as e
from trio_sentinel.model.state import Failover, Master, ReconfiguringReplicas, SentinelState, UpdatingConfig

YOUNG_MS = 2000
"""An attempt in this time counts as one right after a start."""


def interesting(state: SentinelState, event: e.Event, age_ms: int) -> Iterator[str]:
    """What is interesting about an event. `state` is the one before it, and `age_ms` the age of the process."""
    match event:
        case e.FailoverStarted():
            if _is_failing_over(state):
                yield "two failovers of one sentinel at once"
            if age_ms < YOUNG_MS:
                yield "an attempt right after a start"
        case e.FailoverEnded(timed_out=True):
            yield "a failover times out"
        case e.FailoverAborted():
            if event.retry_at_ms is not None:
                yield "an election that no candidate can still win"
            yield f"aborted: {event.reason.value}"
        case e.PeerEvicted():
            yield "a peer is evicted from its address"
        case e.DiskFailed() if _is_failing_over(state):
            yield "a save fails during a failover"
        case e.TiltEntered() if _is_failing_over(state):
            yield "TILT during a failover"
        case e.MasterSwitched() | e.WentDown() | e.CameBack() | e.MasterReset() | e.MasterRemoved():
            master = state.masters[event.subject.master]
            if master.failover is not None:
                yield from _during_failover(master, master.failover, event)


def _is_failing_over(state: SentinelState) -> bool:
    return any(master.failover is not None for master in state.masters.values())


def _during_failover(master: Master, running: Failover, event: e.Event) -> Iterator[str]:
    match event:
        case e.MasterSwitched() if event.by is not None:
            if isinstance(running.phase, ReconfiguringReplicas | UpdatingConfig):
                yield "a newer configuration reaches a leader that reconfigures replicas"
            else:
                yield "a newer configuration reaches a candidate"
        case e.WentDown():
            if event.address is not None and running.promoted == event.address:
                yield "the chosen replica goes down"
            if event.run_id is not None:
                yield "a peer goes down during a failover"
        case e.CameBack(run_id=None) if event.address == master.address:
            yield "the old master comes back during a failover"
        case e.MasterReset() | e.MasterRemoved():
            yield "RESET or REMOVE during a failover"


def count_end(coverage: Counter[str], state: SentinelState) -> None:
    """Count the failovers that a process had when it ended."""
    for master in state.masters.values():
        if master.failover is not None:
            coverage[f"death of a leader or candidate in {type(master.failover.phase).__name__}"] += 1
