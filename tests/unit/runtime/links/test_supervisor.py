"""A supervisor holds the links of its master until it is cancelled, and logs a line when a failover stays in one phase
for long."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Iterator

import trio
import trio.testing

from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Failover, FailoverMode, Master, SelectingReplica
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.links.supervisor import Supervisor


class Supervised:
    """A master with a supervisor that runs."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self.held: list[str] = []
        self.master = Master(name="m", address=Address("10.0.0.1", 6379), settings=MasterSettings(quorum=2))
        self.supervisor = Supervisor("m", lambda level, text: self.lines.append(text))

    def enter(self, phase: SelectingReplica | None, since_ms: int) -> None:
        """Its failover is in this phase now; None: it is over."""
        self.master.failover = None
        if phase is not None:
            self.master.failover = Failover(epoch=1, mode=FailoverMode.FORCED, phase=phase, phase_since_ms=since_ms)
        self.supervisor.note(self.master)

    @contextlib.contextmanager
    def hold(self, name: str) -> Iterator[None]:
        self.held.append(name)
        try:
            yield
        finally:
            self.held.remove(name)


@contextlib.asynccontextmanager
async def supervised() -> AsyncIterator[Supervised]:
    it = Supervised()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(it.supervisor.run, it.hold("probing"), it.hold("gossip"))
        await trio.testing.wait_all_tasks_blocked()
        yield it
        nursery.cancel_scope.cancel()


async def test_cancelling_the_scope_ends_all_that_is_done_for_a_master(autojump_clock: trio.testing.MockClock) -> None:
    with trio.fail_after(1):
        async with trio.open_nursery() as nursery:
            it = Supervised()
            nursery.start_soon(it.supervisor.run, it.hold("probing"), it.hold("gossip"))
            await trio.testing.wait_all_tasks_blocked()
            it.enter(SelectingReplica(), 0)
            await trio.testing.wait_all_tasks_blocked()
            assert it.held == ["probing", "gossip"]
            it.supervisor.scope.cancel()
    assert it.held == []


async def test_a_supervisor_cancelled_before_its_first_step_gives_its_links_back() -> None:
    it = Supervised()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(it.supervisor.run, it.hold("probing"), it.hold("gossip"))
        it.supervisor.scope.cancel()
    assert it.held == []


async def test_a_slow_phase_is_logged_with_its_length(autojump_clock: trio.testing.MockClock) -> None:
    await trio.sleep(1000)
    async with supervised() as it:
        it.enter(SelectingReplica(), int(trio.current_time() * 1000) - 250)
        await trio.sleep(6)
    assert it.lines == ["Failover of m is still in select_slave after 5250 ms"]


async def test_each_failover_and_each_phase_is_watched(autojump_clock: trio.testing.MockClock) -> None:
    async with supervised() as it:
        for phase, lasts_s in ((SelectingReplica(), 4), (None, 20), (SelectingReplica(), 4), (None, 20)):
            it.enter(phase, int(trio.current_time() * 1000))
            await trio.sleep(lasts_s)
        assert it.lines == [], "no phase took long"
        it.enter(SelectingReplica(), int(trio.current_time() * 1000))
        await trio.sleep(11)
    assert it.lines == [f"Failover of m is still in select_slave after {length_s}000 ms" for length_s in (5, 10)]
