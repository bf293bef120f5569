"""The handover of a master without FAILOVER, over two connections."""

from __future__ import annotations

import pytest
import trio
from trio.testing import MockClock, wait_all_tasks_blocked

from tests.unit.runtime.clients.port import FakeModel
from tests.unit.runtime.links.scripted import FarEnd
from trio_sentinel.model.inputs import MasterStopped, PauseAnswered
from trio_sentinel.model.values import Address, ServerLink
from trio_sentinel.runtime.links.conversation import Conversation
from trio_sentinel.runtime.links.legacy_handover import MOST_S, LegacyHandover

LINK = ServerLink("m", Address("10.0.0.1", 6379))
INFO = "# Server\r\nredis_version:{version}\r\n# Replication\r\nrole:{role}\r\n{offset}\r\n"


class World:
    """The waiter (0) and the pauser (1), and what was said to each."""

    def __init__(self, clock: MockClock) -> None:
        self.model = FakeModel()
        self.ends = [FarEnd(), FarEnd()]
        self.handover = LegacyHandover(self.model, LINK, 20)
        self._clock = clock

    @property
    def closed(self) -> bool:
        return all(end.transport.closed for end in self.ends)

    async def pass_time(self, length_s: float = 0.1) -> None:
        self._clock.jump(length_s)
        await wait_all_tasks_blocked()

    async def info(self, side: int, *, version: str = "6.0.20", role: str = "master", offset: int = 700) -> None:
        line = f"master_repl_offset:{offset}" if role == "master" else f"slave_repl_offset:{offset}"
        text = INFO.format(version=version, role=role, offset=line)
        await self.ends[side].answer(f"${len(text)}\r\n{text}\r\n")


@pytest.fixture
async def world(nursery: trio.Nursery, mock_clock: MockClock) -> World:
    world = World(mock_clock)
    ends = iter(world.ends)
    nursery.start_soon(world.handover.run, lambda: Conversation(next(ends).dial))
    return world


async def pause(world: World, version: str = "6.0.20") -> None:
    assert await world.ends[0].commands() == ["CLIENT ID", "WAIT 1000000 0"]
    assert await world.ends[1].commands() == []
    await world.ends[0].answer(":7\r\n")
    assert await world.ends[1].commands() == ["MONITOR", "CLIENT PAUSE 20", "INFO"]
    await world.ends[1].answer('+OK\r\n+OK\r\n+1798108118.830807 [0 10.0.0.9:56554] "INFO"\r\n')
    await world.info(1, version=version)
    assert world.model.heard == [PauseAnswered(LINK, True, 700)]


async def test_the_order_to_follow_waits_in_front_of_all_clients(world: World, mock_clock: MockClock) -> None:
    await pause(world)
    world.handover.demote("10.0.0.2", 6379)
    assert await world.ends[0].commands() == ["SLAVEOF 10.0.0.2 6379", "INFO"]
    assert await world.ends[1].commands() == ["CLIENT PAUSE 4", "CLIENT UNBLOCK 7", "PING"]
    await world.ends[0].answer(":0\r\n+OK\r\n")
    await world.info(0, role="slave", offset=701)
    assert world.model.heard[1:] == [MasterStopped(LINK, 701)]
    assert world.closed


async def test_the_pause_is_repeated_until_the_order_to_follow_and_tells_new_writes(
    world: World, mock_clock: MockClock
) -> None:
    """When this sentinel was too late, clients wrote something."""
    await pause(world)
    await world.pass_time()
    assert await world.ends[1].commands() == ["CLIENT PAUSE 20", "INFO"]
    await world.pass_time()
    assert await world.ends[1].commands() == ["CLIENT PAUSE 20"], "one INFO is under way"
    await world.info(1)
    assert len(world.model.heard) == 1, "nobody has written"
    await world.pass_time()
    await world.info(1, offset=900)
    assert world.model.heard[1:] == [PauseAnswered(LINK, True, 900)]
    world.handover.demote("10.0.0.2", 6379)
    await world.ends[1].commands()
    await world.pass_time()
    assert await world.ends[1].commands() == ["PING"]


async def test_redis_5_gets_no_time_to_forget_who_came_first(world: World, mock_clock: MockClock) -> None:
    await pause(world, "5.0.14")
    world.handover.demote("10.0.0.2", 6379)
    assert [said.split(" ")[0] for said in await world.ends[1].commands()] == ["CLIENT", "EVAL", "CLIENT", "PING"]


@pytest.mark.parametrize("side", [0, 1])
async def test_a_lost_connection_is_told_as_what_was_awaited(world: World, mock_clock: MockClock, side: int) -> None:
    await pause(world)
    world.handover.demote("10.0.0.2", 6379)
    await wait_all_tasks_blocked()
    world.ends[side].handler.lost("reset")
    await world.pass_time()
    assert world.model.heard[1:] == [MasterStopped(LINK, None)]
    assert world.closed


async def test_a_server_that_shows_its_commands_to_nobody_is_not_paused_for_long(
    world: World, mock_clock: MockClock
) -> None:
    await world.ends[0].answer(":7\r\n")
    await world.ends[1].answer("-NOPERM this user has no permissions to run the 'monitor' command\r\n")
    assert world.model.heard == [PauseAnswered(LINK, False)]


async def test_nobody_watches_the_clients_for_long(world: World, mock_clock: MockClock) -> None:
    """Whatever becomes of the order, the server would show us everything that its clients do, for ever."""
    await pause(world)
    await world.pass_time(MOST_S)
    assert world.closed


@pytest.mark.parametrize("side", [0, 1])
async def test_the_pause_is_not_repeated_after_a_connection_was_lost(
    world: World, mock_clock: MockClock, side: int
) -> None:
    await pause(world)
    world.ends[side].handler.lost("reset")
    await world.pass_time()
    assert await world.ends[1].commands() == []
    assert world.model.heard[1:] == [PauseAnswered(LINK, False)]
    assert world.closed
