"""A supervisor owns the links and the conversations of its master, and logs failover phases that take long."""

from __future__ import annotations

from collections.abc import AsyncIterator

import pytest
import trio
from msgspec.structs import replace
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.runtime.links.test_link import HELLO, OTHER, FakeServer, LinkSetup, ScriptedModel
from tests.unit.runtime.sockets.running import open_reactor
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs
from trio_sentinel.model.events import Event, FailoverStarted, MasterRemoved
from trio_sentinel.model.state import Failover, FailoverMode, SelectingReplica
from trio_sentinel.model.values import Channel, PeerLink
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.links.peers import Prover
from trio_sentinel.runtime.links.permission_check import BEGIN, CHECK_S
from trio_sentinel.runtime.links.supervisor import MAX_INTRODUCTIONS, Supervisors
from trio_sentinel.wire.proofs import Keys

NAME = "mymaster"
CONVERSATIONS = ("permission check", "introduction", "legacy handover")


class Supervised:
    """A master with a supervisor. Time stands still, so no conversation ends because of its deadline."""

    def __init__(self, setup: LinkSetup, nursery: trio.Nursery) -> None:
        self.setup = setup
        self.lines: list[str] = []
        prover = Prover(Keys((b"s" * 32,)), bytes)
        self.supervisors = Supervisors(setup.model, setup.links, lambda level, text: self.lines.append(text), prover)
        self.supervisors.nursery = nursery
        setup.add_master(NAME, OTHER)
        self.master = setup.model.state.masters[NAME]
        self.subject = setup.model.state.subject_of_master(self.master)
        self.supervisors.add(NAME)

    def tasks(self, prefix: str = "") -> list[str]:
        """The names of the tasks that begin with `prefix`."""
        tasks = list(self.supervisors.nursery.child_tasks)
        for task in tasks:
            tasks += [child for nursery in task.child_nurseries for child in nursery.child_tasks]
        return [task.name for task in tasks if task.name.startswith(prefix)]

    def set_attempt(self, epoch: int | None, since_ms: int = 0) -> None:
        """The attempt with this epoch has entered a phase; None: there is no attempt any more."""
        mode = FailoverMode.FORCED
        self.master.failover = None
        if epoch is not None:
            self.master.failover = Failover(epoch=epoch, mode=mode, phase=SelectingReplica(), phase_since_ms=since_ms)
        any_event: Event = FailoverStarted(subject=self.subject, epoch=1, mode=mode, attempt_at_ms=0, at_ms=0)
        self.supervisors.on_events((any_event,))

    def remove(self) -> None:
        del self.setup.model.state.masters[NAME]
        self.supervisors.on_events((MasterRemoved(subject=self.subject),))

    def start(self, kind: str) -> None:
        link = self.setup.link()
        effects: dict[str, fx.CheckPermissions | fx.Introduce | fx.PauseWriters] = {
            "permission check": fx.CheckPermissions(link),
            "introduction": fx.Introduce(OTHER, link.address, HELLO),
            "legacy handover": fx.PauseWriters(link, 10, everybody=True),
        }
        self.supervisors.execute(effects[kind])

    async def in_flight(self, kind: str) -> list[trio.SocketStream]:
        """Start a conversation; the server's ends of its connections, after what they have sent so far."""
        self.start(kind)
        streams = [await self.setup.server.accept() for _ in range(2 if kind == "legacy handover" else 1)]
        assert await streams[0].receive_some()
        if kind == "legacy handover":
            await streams[0].send_all(b"+OK\r\n:7\r\n")
            assert b"PAUSE" in await streams[1].receive_some()
        assert len(self.tasks(kind)) == 1
        return streams


@pytest.fixture
async def it(mock_clock: MockClock) -> AsyncIterator[Supervised]:
    server, model = FakeServer(), ScriptedModel()
    async with open_reactor() as reactor, trio.open_nursery() as nursery:
        model.links = LinkManager(reactor, model)
        try:
            yield Supervised(LinkSetup(model, model.links, server), nursery)
        finally:
            nursery.cancel_scope.cancel()
            server.close()


async def assert_closed_without_another_byte(streams: list[trio.SocketStream]) -> None:
    assert [await stream.receive_some() for stream in streams] == [b""] * len(streams)


@pytest.mark.parametrize("kind", CONVERSATIONS)
async def test_removing_a_master_cancels_a_conversation_and_closes_its_sockets(
    it: Supervised, mock_clock: MockClock, kind: str
) -> None:
    it.set_attempt(1)
    streams = await it.in_flight(kind)
    it.remove()
    await wait_all_tasks_blocked()
    assert it.tasks() == []
    await assert_closed_without_another_byte(streams)
    assert it.setup.model.heard == []


@pytest.mark.parametrize("next_epoch", [None, 2])
async def test_the_end_of_an_attempt_cancels_its_handover_and_nothing_else(
    it: Supervised, mock_clock: MockClock, next_epoch: int
) -> None:
    it.set_attempt(1)
    streams = {kind: await it.in_flight(kind) for kind in CONVERSATIONS}
    it.supervisors.execute(fx.Repoint(it.setup.link(), "127.0.0.1", 1, abort_handover=False, exchange=True))
    it.set_attempt(next_epoch)  # before the task has seen the Repoint: the master must not be demoted any more
    await wait_all_tasks_blocked()
    assert [len(it.tasks(kind)) for kind in CONVERSATIONS] == [1, 1, 0]
    assert len(it.tasks("failover")) == (next_epoch is not None)
    await assert_closed_without_another_byte(streams["legacy handover"])
    assert it.setup.model.heard == []


async def test_a_master_is_not_paused_without_an_attempt(it: Supervised, mock_clock: MockClock) -> None:
    it.start("legacy handover")
    await wait_all_tasks_blocked()
    assert it.tasks("legacy handover") == []


async def test_removing_a_master_closes_its_links(it: Supervised, mock_clock: MockClock) -> None:
    setup = it.setup
    setup.model.do(setup.open_link(), fx.OpenLink(PeerLink(OTHER), setup.server.address, Channel.COMMAND))
    streams = [await setup.server.accept() for _ in range(2)]
    for stream in streams:
        assert await stream.receive_some()
        await stream.send_all(b"+OK\r\n")
    it.remove()
    await assert_closed_without_another_byte(streams)


async def test_a_supervisor_cancelled_before_its_first_step_ends_its_leases(
    it: Supervised, mock_clock: MockClock
) -> None:
    it.supervisors.add("new")
    it.supervisors.on_events((MasterRemoved(subject=replace(it.subject, master="new")),))
    await wait_all_tasks_blocked()
    assert it.tasks("master") == ["master mymaster"]
    it.setup.model.do(fx.OpenLink(it.setup.link("new"), it.setup.server.address, Channel.COMMAND))
    await wait_all_tasks_blocked()
    assert [type(heard) for heard in it.setup.model.heard] == [inputs.LinkLost]


async def test_a_server_that_has_not_passed_is_not_checked_again_at_once(it: Supervised, mock_clock: MockClock) -> None:
    (stream,) = await it.in_flight("permission check")
    await stream.send_all(b"+OK\r\n" + b"-LOADING\r\n" * len(BEGIN))
    await assert_closed_without_another_byte([stream])
    it.start("permission check")
    await wait_all_tasks_blocked()
    assert len(it.tasks("permission check")) == 1
    mock_clock.jump(CHECK_S)
    await wait_all_tasks_blocked()
    await it.in_flight("permission check")


async def test_the_number_of_introductions_is_limited(it: Supervised, mock_clock: MockClock) -> None:
    for _ in range(2):
        for _ in range(MAX_INTRODUCTIONS + 1):
            it.start("introduction")
        await wait_all_tasks_blocked()
        assert len(it.tasks("introduction")) == MAX_INTRODUCTIONS
        mock_clock.jump(5)
        await wait_all_tasks_blocked()
        assert it.tasks("introduction") == []


async def pass_time(clock: MockClock, length_s: int) -> None:
    for _ in range(length_s):
        await wait_all_tasks_blocked()
        clock.jump(1)
    await wait_all_tasks_blocked()


async def test_a_slow_phase_is_logged_with_its_length(it: Supervised, mock_clock: MockClock) -> None:
    mock_clock.jump(1000)
    it.set_attempt(1, 1_000_000 - 250)
    await pass_time(mock_clock, 6)
    assert it.lines == ["Failover of mymaster is still in select_slave after 5250 ms"]


async def test_each_failover_and_each_phase_is_watched(it: Supervised, mock_clock: MockClock) -> None:
    for epoch, lasts_s in ((1, 4), (None, 20), (2, 4), (2, 4), (None, 20)):
        it.set_attempt(epoch, int(trio.current_time() * 1000))
        await pass_time(mock_clock, lasts_s)
    assert it.lines == [], "no phase took long"
    it.set_attempt(3, int(trio.current_time() * 1000))
    await pass_time(mock_clock, 11)
    assert it.lines == [f"Failover of mymaster is still in select_slave after {length}000 ms" for length in (5, 10)]
