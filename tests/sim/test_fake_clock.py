"""The simulated deployment and Trio's fake clock share one time."""

import pytest
import trio
from trio.testing import MockClock

from trio_sentinel import SentinelError
from trio_sentinel.sim import Deployment


async def test_sleeping_is_the_same_as_advancing(simulated_deployment, autojump_clock):
    advanced = Deployment(follow_clock=False)
    for place in ("s1", advanced.master):
        for _ in range(9):
            await trio.sleep(1 / 3)
        advanced.advance(3)
        assert simulated_deployment.kill(place) == advanced.kill(place)
    await trio.sleep(60)
    advanced.advance(60)
    assert simulated_deployment.master != advanced.servers[0]
    assert simulated_deployment.events == advanced.events
    assert simulated_deployment.now_s == advanced.now_s == 15 + 66


async def test_a_manual_jump_needs_no_checkpoint(mock_clock, simulated_deployment):
    old = simulated_deployment.kill()
    mock_clock.jump(5)
    assert simulated_deployment.master != old


async def test_a_test_that_advances_by_hand_keeps_both_clocks_apart(simulated_deployment, autojump_clock):
    for _ in range(3):
        await trio.sleep(1)
        simulated_deployment.advance(1)
    simulated_deployment.advance(10)
    assert (simulated_deployment.now_s, trio.current_time()) == (15 + 13, 3)


async def test_sleeps_still_count_after_waiting_for_a_master(simulated_deployment, autojump_clock):
    simulated_deployment.wait_master(other_than=simulated_deployment.kill())
    await trio.sleep(5)
    assert simulated_deployment.now_s - 15 == pytest.approx(trio.current_time())


@pytest.mark.simulated_deployment(follow_clock=True)
async def test_sleeps_and_advances_add_up_on_both_clocks(simulated_deployment, autojump_clock):
    await trio.sleep(2)
    simulated_deployment.advance(2)
    await trio.sleep(1)
    assert simulated_deployment.now_s - 15 == trio.current_time() == 5
    simulated_deployment.wait_master(other_than=simulated_deployment.kill())
    assert simulated_deployment.now_s - 15 == pytest.approx(trio.current_time())


@pytest.mark.simulated_deployment(down_after=5)
async def test_a_timeout_expires_in_simulated_time(simulated_deployment, autojump_clock):
    async def wait_failover():
        while simulated_deployment.master == old:
            await trio.sleep(0.1)

    old = simulated_deployment.kill()
    with pytest.raises(trio.TooSlowError), trio.fail_after(3):
        await wait_failover()
    with trio.fail_after(5):
        await wait_failover()


async def test_tasks_that_wake_together_run_in_a_fixed_order(simulated_deployment, autojump_clock):
    async def write(number):
        while True:
            try:
                simulated_deployment.write(simulated_deployment.master)
                return done.append(number)
            except SentinelError:
                await trio.sleep(0.1)

    done = []
    simulated_deployment.kill()
    with trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            for number in range(10):
                nursery.start_soon(write, number)
    assert done == list(range(10))


async def test_a_task_that_advances_by_hand_does_not_double_the_speed(simulated_deployment, autojump_clock, nursery):
    async def drive():
        while True:
            await trio.sleep(0.1)
            simulated_deployment.advance(0.1)

    nursery.start_soon(drive)
    await trio.sleep(5)
    assert simulated_deployment.now_s == pytest.approx(20, abs=0.11)


async def test_a_deployment_follows_from_its_creation(autojump_clock):
    await trio.sleep(100)
    deployment = Deployment()
    await trio.sleep(1)
    assert (deployment.now_s, trio.current_time()) == (16, 101)


@pytest.mark.parametrize("clock", [None, MockClock(rate=1)], ids=["real", "driven by real time"])
def test_real_time_never_advances_it(simulated_deployment, clock):
    async def main():
        await trio.sleep(0.005)
        return simulated_deployment.now_s

    assert trio.run(main, clock=clock) == 15
