"""What a server starts as, while the sentinels say one thing after the other."""

from __future__ import annotations

import pytest
import trio
from attrs import evolve
from trio.testing import MockClock

from tests.unit.serve.deployment import Deployment
from tests.unit.serve.fakes import CONF, FOLLOWER, ME, OTHER, THIRD, FakeSentinels
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.serve.rules import AwaitMajority, Standing, Start, Vote, missing_majority, next_step
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.serve.start import find_master


async def found(sentinels: FakeSentinels, timeout_s: float = 60, conf: ServerConf = CONF) -> Address | None:
    return await find_master(sentinels, conf, timeout_s, sentinels.write)


async def test_a_server_follows_the_master_that_the_sentinels_name(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.name_master(OTHER)
    assert await found(sentinels) == OTHER


async def test_the_server_that_they_name_is_the_master_where_nobody_has_more(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(now=Standing(address=ME))
    assert await found(sentinels) is None
    assert not sentinels.orders


async def test_a_master_that_crashed_is_replaced_and_follows(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    async with trio.open_nursery() as nursery:

        async def replace() -> None:
            await trio.sleep(5)
            sentinels.name_master(OTHER)

        nursery.start_soon(replace)
        assert await found(sentinels) == OTHER
    assert set(sentinels.orders) == {"FAILOVER mymaster"}


def with_dump(folder) -> ServerConf:
    (folder / "dump.rdb").write_bytes(b"REDIS0010")
    return evolve(CONF, dump=str(folder / "dump.rdb"))


async def test_where_no_replica_is_known_to_have_more_the_master_goes_on_in_time(autojump_clock, tmp_path) -> None:
    sentinels = FakeSentinels(obey=lambda _: "NOGOODSLAVE none")
    began = trio.current_time()
    assert await found(sentinels, 60, with_dump(tmp_path)) is None
    assert 60 <= trio.current_time() - began < 65
    assert "its own data" in sentinels.log[-1]


async def test_a_master_with_less_than_a_replica_waits_for_an_operator(autojump_clock, tmp_path) -> None:
    conf = evolve(CONF, dump=str(tmp_path / "dump.rdb"))
    sentinels = FakeSentinels(now=Standing(address=ME, paused=True, replicas=(FOLLOWER,)))
    with trio.move_on_after(200) as waiting:
        await found(sentinels, 60, conf)
    assert waiting.cancelled_caught
    (line,) = sentinels.log
    assert "trio-sentinel resume mymaster" in line
    assert line.endswith(f"touch {tmp_path}/force-master.signal")
    (tmp_path / "force-master.signal").touch()
    assert await found(sentinels, 60, conf) is None


async def test_a_replica_that_can_no_longer_be_promoted_keeps_the_master_waiting_no_longer(
    autojump_clock, tmp_path
) -> None:
    sentinels = FakeSentinels()

    def obey(_: str) -> str:
        sentinels.now = evolve(sentinels.now, replicas=(evolve(FOLLOWER, priority=0),))
        return ""

    sentinels.obey = obey
    began = trio.current_time()
    assert await found(sentinels, conf=with_dump(tmp_path)) is None
    assert trio.current_time() - began < 5


async def test_without_sentinels_a_server_waits_and_says_why(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels()
    sentinels.name_master(None)
    with trio.move_on_after(600) as waiting:
        await found(sentinels)
    assert waiting.cancelled_caught
    assert 10 < len(sentinels.log) < 30, "not a line each second"
    assert "not asked yet" in sentinels.log[0]


async def test_in_durable_mode_a_restart_during_a_pause_says_that_writes_are_blocked(autojump_clock) -> None:
    sentinels = FakeSentinels(now=Standing(address=ME, durable=True, paused=True, replicas=(FOLLOWER,)))
    master = await find_master(sentinels, CONF, 60, sentinels.write, starting=True)
    assert master is not None
    assert master.port == 0
    assert sentinels.log[0].endswith("Writes are blocked until you run: trio-sentinel resume mymaster")


def vote(master: Address, epoch: int = 0, sentinels: int = 3, *, durable: bool = True) -> Vote:
    return Vote(master=master, config_epoch=epoch, sentinels=sentinels, durable=durable)


@pytest.mark.parametrize(
    ("votes", "accepted"),
    [
        pytest.param([], False, id="no answer"),
        pytest.param([vote(OTHER)], False, id="one of three"),
        pytest.param([vote(OTHER), vote(OTHER)], True, id="two of three"),
        pytest.param([vote(OTHER, sentinels=4)] * 2, False, id="two of four"),
        pytest.param([vote(OTHER, 1), vote(THIRD)], False, id="disagreement"),
        pytest.param([vote(OTHER, 1), vote(OTHER, 1), vote(THIRD)], True, id="a stale minority"),
        pytest.param([vote(OTHER), vote(OTHER), vote(THIRD, 1)], False, id="a stale majority"),
        pytest.param([vote(OTHER)] * 3 + [vote(ME), vote(THIRD, 1)], False, id="one of two rivals is newer"),
        pytest.param([vote(OTHER, sentinels=1)], True, id="a new deployment"),
        pytest.param([vote(OTHER, sentinels=1), vote(THIRD)], False, id="a sentinel without its state"),
        pytest.param([vote(OTHER, durable=False)], True, id="the default mode"),
    ],
)
def test_durable_mode_needs_a_majority(votes: list[Vote], accepted: bool) -> None:
    assert (missing_majority(OTHER, votes) is None) == accepted


async def test_without_a_majority_a_server_starts_detached_so_that_the_sentinels_can_meet(autojump_clock) -> None:
    sentinels = FakeSentinels(now=Standing(address=ME, durable=True, replicas=(FOLLOWER,)), polled=[vote(ME)])
    sentinels.name_master(ME)
    assert await find_master(sentinels, CONF, 60, sentinels.write, starting=True) == detach_address.UNASSIGNED


@pytest.mark.parametrize(("has_data", "kind"), [(True, Start), (False, AwaitMajority)])
def test_but_not_a_replica_that_they_may_never_have_seen(has_data: bool, kind: type) -> None:
    step = next_step(OTHER, Saved(any=has_data), votes=[vote(OTHER)], now_s=100, since_s=0, timeout_s=60)
    assert isinstance(step, kind)


@pytest.mark.parametrize(
    ("leader_epoch", "has_data", "master"), [(1, True, OTHER), (2, True, detach_address.UNASSIGNED), (2, False, OTHER)]
)
def test_a_replica_starts_detached_after_a_newer_election(leader_epoch: int, has_data: bool, master: Address) -> None:
    votes = [vote(OTHER, 1), evolve(vote(OTHER, 1), leader_epoch=leader_epoch)]
    assert next_step(OTHER, Saved(any=has_data), votes=votes, now_s=0, since_s=None, timeout_s=60).master == master


@pytest.mark.parametrize("stale", [ME, THIRD])
async def test_in_durable_mode_a_stale_sentinel_assigns_no_role(autojump_clock: MockClock, stale: Address) -> None:
    sentinels = FakeSentinels(now=Standing(address=ME, durable=True, replicas=(FOLLOWER,)), polled=[vote(stale)])
    sentinels.name_master(stale)
    async with trio.open_nursery() as nursery:

        async def start_the_others() -> None:
            await trio.sleep(4)
            sentinels.polled = [vote(stale), vote(OTHER, 1), vote(OTHER, 1)]
            sentinels.name_master(OTHER)

        nursery.start_soon(start_the_others)
        assert await find_master(sentinels, CONF, 60, sentinels.write, starting=True) == OTHER
    assert len(sentinels.log) == 1
    assert f"1 of the required 2 report {stale}" in sentinels.log[0]
    assert not sentinels.orders


async def test_an_empty_master_waits_for_a_replica_that_any_sentinel_knows(
    deployment: Deployment, autojump_clock
) -> None:
    deployment.sentinels[2].replicas = {THIRD: "s_down,slave"}
    with trio.move_on_after(3) as waiting:
        await find_master(deployment.client(), CONF, 1, deployment.write, starting=True)
    assert waiting.cancelled_caught and not deployment.requests("FAILOVER")
    assert f"trio-sentinel forget mymaster {THIRD}" in deployment.log[0]


@pytest.mark.parametrize("standing", [None, Standing(address=OTHER)], ids=["no answer", "replaced meanwhile"])
async def test_a_master_does_not_start_without_a_report_on_itself(autojump_clock, standing: Standing | None) -> None:
    with trio.move_on_after(100) as waiting:
        await found(FakeSentinels(now=standing))
    assert waiting.cancelled_caught


async def test_a_refused_failover_is_requested_again(autojump_clock: MockClock) -> None:
    sentinels = FakeSentinels(obey=lambda _: "NOGOODSLAVE none")
    with trio.move_on_after(10):
        await found(sentinels)
    assert len(sentinels.orders) > 1 and "NOGOODSLAVE" in sentinels.log[-1]


@pytest.mark.parametrize(("epoch", "has_data", "warns"), [(1, False, True), (0, False, False), (1, True, False)])
async def test_an_empty_master_after_a_failover_is_reported(tmp_path, epoch: int, has_data: bool, warns: bool) -> None:
    sentinels = FakeSentinels(now=Standing(address=ME, config_epoch=epoch))
    await find_master(sentinels, with_dump(tmp_path) if has_data else CONF, 60, sentinels.write, starting=True)
    assert bool(sentinels.log) is warns
