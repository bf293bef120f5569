"""How a master gives its role away, with sentinels of different kinds and moods."""

from __future__ import annotations

from collections.abc import Callable

import pytest
import trio
from attrs import evolve
from trio.testing import MockClock

from tests.unit.serve.fakes import CONF, FOLLOWER, ME, OTHER, FakeSentinels
from trio_sentinel.serve.handover import hand_over
from trio_sentinel.serve.rules import Replica

SWITCHOVER = "SWITCHOVER mymaster TIMEOUT 10000 REASON the server is shutting down"
COORDINATED = "FAILOVER mymaster COORDINATED"
FORCED = "FAILOVER mymaster"


def knowing(sentinels: FakeSentinels, *known: str) -> Callable[[str], str]:
    """Sentinels that obey these orders only."""

    def obey(order: str) -> str:
        if order not in known:
            return "ERR unknown"
        sentinels.name_master(OTHER)
        return ""

    return obey


async def seconds(sentinels: FakeSentinels) -> float:
    """How long the handover took."""
    began = trio.current_time()
    await hand_over(sentinels, CONF, sentinels.write)
    return trio.current_time() - began


@pytest.mark.parametrize(
    ("known", "orders", "commands"),
    [
        (SWITCHOVER, [SWITCHOVER], []),
        (COORDINATED, [SWITCHOVER, COORDINATED], []),
        (FORCED, [SWITCHOVER, COORDINATED, FORCED], ["CLIENT PAUSE 10000 WRITE"]),
    ],
)
async def test_the_best_order_that_the_sentinels_know(
    known: str, orders: list[str], commands: list[str], autojump_clock: MockClock
) -> None:
    """Where the sentinels do not hold the writers back, the server is told to."""
    sentinels = FakeSentinels()
    sentinels.obey = knowing(sentinels, known)
    assert await seconds(sentinels) < 1
    assert (sentinels.orders, sentinels.commands) == (orders, commands)


async def test_a_replica_that_is_not_ready_is_waited_for(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    refusals = ["NOGOODSLAVE it copies", "INPROG wait", "NOGOODSLAVE it copies"]

    def obey(_: str) -> str:
        if refusals:
            return refusals.pop()
        sentinels.name_master(OTHER)
        return ""

    sentinels.obey = obey
    assert await seconds(sentinels) < 5
    assert sentinels.orders == [SWITCHOVER] * 4
    assert len([text for text in sentinels.log if "it copies" in text]) == 1, "said once"


async def test_a_replica_stops_at_once(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.name_master(OTHER)
    assert await seconds(sentinels) < 1
    assert not sentinels.orders


@pytest.mark.parametrize("case", ["no replica", "paused", "no sentinel"])
async def test_a_master_that_nobody_will_replace_does_not_wait_for_long(case: str, autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    match case:
        case "no replica":
            sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, priority=0),))
        case "paused":
            sentinels.now = evolve(sentinels.now, paused=True)
        case "no sentinel":
            sentinels.now = None
    assert await seconds(sentinels) < 6
    assert not sentinels.orders
    assert sentinels.told.named == ME


async def test_a_refusal_of_the_switchover_itself_is_not_bypassed(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(obey=lambda _: "ERR The replica would lose data")
    with trio.move_on_after(5):
        await seconds(sentinels)
    assert set(sentinels.orders) == {SWITCHOVER}


@pytest.mark.parametrize("replica", [FOLLOWER, evolve(FOLLOWER, linked=False)])
async def test_no_failover_is_forced_until_a_replica_has_caught_up(replica: Replica, autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(infos={OTHER: {"slave_repl_offset": "6"}})
    sentinels.now, sentinels.obey = evolve(sentinels.now, replicas=(replica,)), knowing(sentinels, FORCED)
    with trio.move_on_after(5):
        await seconds(sentinels)
    assert FORCED not in sentinels.orders
