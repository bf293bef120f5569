"""Many deployments in one process are not slower together than one after the other."""

import trio

from trio_sentinel.testing import turns


def test_failovers_go_before_starts() -> None:
    some = turns.Turns()
    assert all(some.take(urgent=False) for _ in range(turns.AT_ONCE))
    with some.asking(urgent=True):
        some.give_back()
        assert not some.take(urgent=False)
        assert some.take(urgent=True)
        some.give_back()
    assert some.take(urgent=False)


async def test_no_more_than_a_few_have_a_turn_at_once(autojump_clock: trio.testing.MockClock) -> None:
    inside, most = 0, []

    async def work() -> None:
        nonlocal inside
        async with turns.turn(urgent=False):
            inside += 1
            most.append(inside)
            await trio.sleep(1)
            inside -= 1

    async with trio.open_nursery() as nursery:
        for _ in range(10):
            nursery.start_soon(work)
    assert (len(most), max(most)) == (10, turns.AT_ONCE)
