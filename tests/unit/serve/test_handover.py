"""How a master gives its role away, with sentinels of different kinds and moods."""

from __future__ import annotations

from collections.abc import Callable

import pytest
import trio
from attrs import define, evolve, field
from trio.testing import MockClock

from tests.unit.serve.fakes import CONF, FOLLOWER, ME, OTHER, THIRD, FakeSentinels
from trio_sentinel.client.connection import CLOSED, NoAnswer
from trio_sentinel.model.values import Address
from trio_sentinel.serve import server_conf
from trio_sentinel.serve.handover import LED_S, hand_over
from trio_sentinel.serve.rules import Replica
from trio_sentinel.serve.server_conf import STOP_FENCE
from trio_sentinel.wire.replies import ErrorText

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


@pytest.mark.parametrize("case", ["no replica", "broken link", "paused", "no sentinel"])
async def test_a_master_that_nobody_will_replace_does_not_wait_for_long(case: str, autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    match case:
        case "no replica":
            sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, priority=0),))
        case "broken link":
            sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, linked=False, unlinked_s=60),))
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


@define
class UnderLoad(FakeSentinels):
    """Sentinels that can only force a failover. The master accepts one last write just before its pause."""

    delays_s: dict[Address, float | None] = field(factory=dict)
    """When each replica has that write; None if it does not answer."""

    async def tell(self, server: Address, *words: str) -> str:
        assert server == CONF.here
        return await FakeSentinels.tell(self, server, *words)

    async def info(self, server: Address) -> dict[str, str] | None:
        await trio.lowlevel.checkpoint()
        if server == CONF.here:
            return {"master_repl_offset": "8" if self.commands else "7"}
        if (delay_s := self.delays_s[server]) is None:
            return None
        return {"slave_repl_offset": "8" if trio.current_time() >= delay_s else "7"}


@pytest.mark.parametrize(
    ("delays_s", "second", "forced_at_s"),
    [
        pytest.param((0.2, 0.6), {}, 0.6, id="both catch up"),
        pytest.param((0.2, 99), {}, 1, id="one is stuck"),
        pytest.param((1.5, None), {}, 1.5, id="silence is no confirmation"),
        pytest.param((1.5, 0), {"priority": 0}, 1.5, id="the quick one cannot be promoted"),
        pytest.param((1.5, 0), {"linked": False}, 1.5, id="the offset of an unlinked one"),
        pytest.param((None, None), {}, 0, id="only the sentinels can query them"),
    ],
)
async def test_a_forced_failover_waits_for_the_last_write_before_the_pause(
    delays_s: tuple, second: dict, forced_at_s: float, autojump_clock: MockClock
) -> None:
    sentinels = UnderLoad(delays_s=dict(zip((OTHER, THIRD), delays_s, strict=True)))
    sentinels.now = evolve(sentinels.now, replicas=(FOLLOWER, evolve(FOLLOWER, address=THIRD, **second)))
    sentinels.obey = knowing(sentinels, FORCED)
    assert await seconds(sentinels) == pytest.approx(forced_at_s, abs=0.05)
    assert sentinels.told.named == OTHER


@pytest.mark.parametrize("is_paused", [False, True])
async def test_a_master_that_has_stopped_answering_is_replaced(is_paused: bool, autojump_clock: MockClock) -> None:
    class Hanging(FakeSentinels):
        async def tell(self, server: Address, *words: str) -> None:
            if not is_paused:
                raise NoAnswer(server, CLOSED)

        async def info(self, server: Address) -> dict[str, str] | None:
            return None if server == CONF.here else await super().info(server)

    sentinels = Hanging()
    sentinels.obey = knowing(sentinels, FORCED)
    with trio.move_on_after(5):
        await seconds(sentinels)
    assert sentinels.told.named == OTHER


async def test_no_failover_is_forced_to_an_unlinked_replica(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, linked=False),))
    sentinels.obey = knowing(sentinels, FORCED)
    with trio.move_on_after(1):
        await seconds(sentinels)
    assert sentinels.told.named == ME and not any("PAUSE" in one for one in sentinels.commands)


async def test_a_master_stays_while_the_sentinels_disagree_or_restart(
    nursery: trio.Nursery, autojump_clock: MockClock
) -> None:
    sentinels = FakeSentinels()
    standing, sentinels.now = sentinels.now, None

    async def recover() -> None:
        await trio.sleep(3)
        sentinels.now = standing
        sentinels.name_master(None)
        await trio.sleep(12)
        sentinels.name_master(OTHER)

    nursery.start_soon(recover)
    assert await seconds(sentinels) == pytest.approx(15)
    assert len(sentinels.orders) == 2, "an accepted switchover gets its whole time limit"


async def test_the_old_master_stays_a_while_for_a_sentinel_that_still_advertises_it(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(named_by_a_minority=ME)
    sentinels.obey = knowing(sentinels, SWITCHOVER)
    assert await seconds(sentinels) == LED_S


@define
class Resynchronising(FakeSentinels):
    """The only replica has no link."""

    required: str | None = "0"
    """None: CONFIG is denied."""

    def __attrs_post_init__(self) -> None:
        self.now = evolve(self.now, replicas=(evolve(FOLLOWER, linked=False),))

    async def tell(self, server: Address, *words: str) -> object:
        await FakeSentinels.tell(self, server, *words)
        if self.required is None:
            return ErrorText("NOPERM")
        if words[:2] == ("CONFIG", "SET"):
            self.required = words[3]
        return [words[2], self.required] if words[1] == "GET" else "OK"


async def test_writes_are_refused_until_a_replica_has_a_link(autojump_clock: MockClock, nursery) -> None:
    sentinels, ordered_with = Resynchronising(), []
    sentinels.obey = lambda _: ordered_with.append(sentinels.required) or ""
    nursery.start_soon(seconds, sentinels)
    await trio.sleep(5)
    assert sentinels.required == STOP_FENCE and not sentinels.orders
    sentinels.now = evolve(sentinels.now, replicas=(FOLLOWER,))
    await trio.sleep(1)
    assert ordered_with == ["0"], "a switchover saves the settings"


@pytest.mark.parametrize(
    ("listed", "waits"),
    [("port=6379,state=wait_bgsave", True), ("port=6379,state=online", False), ("port=0,state=wait_bgsave", False)],
)
async def test_a_replica_that_waits_for_its_snapshot_is_waited_for(listed, waits, autojump_clock: MockClock) -> None:
    sentinels = Resynchronising(infos={CONF.here: {"slave0": f"ip=10.0.0.9,{listed},offset=0,lag=0"}})
    sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, linked=False, unlinked_s=60),))
    with trio.move_on_after(15) as patience:
        await seconds(sentinels)
    assert patience.cancelled_caught is waits


async def test_a_pause_replaces_the_fence_when_the_time_is_up(autojump_clock: MockClock) -> None:
    sentinels = Resynchronising(infos={CONF.here: {"role": "master"}})
    with trio.move_on_after(20):
        await seconds(sentinels)
    changes = [one.split()[-1] for one in sentinels.commands if "GET" not in one]
    assert changes == [STOP_FENCE, "WRITE", "0"]


async def test_a_value_that_another_client_has_set_meanwhile_stays(autojump_clock: MockClock, nursery) -> None:
    sentinels = Resynchronising()
    nursery.start_soon(seconds, sentinels)
    await trio.sleep(5)
    sentinels.required, sentinels.now = "2", evolve(sentinels.now, replicas=(FOLLOWER,))
    await trio.sleep(1)
    assert sentinels.orders and sentinels.required == "2"


@pytest.mark.parametrize(("saved", "options"), [(STOP_FENCE, ["--min-replicas-to-write", "0"]), ("1", [])])
def test_the_next_start_overrides_a_fence_that_was_saved(saved: str, options: list[str]) -> None:
    words = ["redis-server", "redis.conf"]
    conf = server_conf.read(words, lambda _: [f"min-replicas-to-write {saved}\n".encode()])
    assert server_conf.with_master(words, None, conf) == words + options


@pytest.mark.parametrize(("required", "durable"), [("2", 0), (None, 0), ("0", 1)])
async def test_another_fence_or_a_denial_changes_nothing(required, durable, autojump_clock: MockClock) -> None:
    sentinels = Resynchronising(required=required, obey=lambda _: "NOGOODSLAVE it copies")
    sentinels.now = evolve(sentinels.now, durable=durable)
    with trio.move_on_after(5):
        await seconds(sentinels)
    assert SWITCHOVER in sentinels.orders and not any(one.startswith("CONFIG SET") for one in sentinels.commands)
