"""All followers of a process hear of their masters through one connection to each sentinel."""

import logging
import time

import pytest

from tests.unit.follow.fakes import LIMIT_S, FakeSentinel, FakeServer, wait_for
from trio_sentinel import follow_master


@pytest.mark.parametrize("names", [1, 40])
def test_a_hundred_followers_ask_no_more_than_their_masters_need(names: int) -> None:
    with FakeServer() as old, FakeServer() as new, FakeSentinel(old.address) as sentinel:
        followers = [
            follow_master(f"m{number % names}", [sentinel.address], answer_timeout=LIMIT_S).start()
            for number in range(120)
        ]
        try:
            assert {follower.address() for follower in followers} == {old.address}
            assert sentinel.opened == 1
            used_s, asked = time.process_time(), len(sentinel.heard)
            for number in range(names):
                sentinel.switch(f"m{number}", new.address)
            wait_for(lambda: all(follower.current == new.address for follower in followers))
            assert all(follower.address().epoch == 2 for follower in followers)
            assert time.process_time() - used_s < 5, "it was 10 s of CPU where each had connections of its own"
            assert len(sentinel.heard) - asked < 4 * names * 20
            assert sentinel.opened == 1
        finally:
            for follower in followers:
                follower.close()
        wait_for(lambda: not sentinel.open)


def test_the_log_has_one_line_for_each_move(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "trio_sentinel.follow")
    with FakeServer() as old, FakeServer() as new, FakeSentinel(old.address) as sentinel:
        one, other = (follow_master("orders", [sentinel.address], answer_timeout=LIMIT_S).start() for _ in range(2))
        assert one.address() == other.address() == old.address
        sentinel.switch("orders", new.address)
        wait_for(lambda: one.current == other.current == new.address)
        one.close()
        other.close()
    assert [record.getMessage() for record in caplog.records] == [
        f"The master orders is {old.address} (epoch 1)",
        f"The master orders has moved from {old.address} to {new.address} (epoch 2)",
    ]


def test_a_thread_hears_of_each_move_until_the_end() -> None:
    with FakeServer() as old, FakeServer() as new, FakeSentinel(old.address) as sentinel:
        seen = []
        with follow_master("orders", [sentinel.address]) as master:
            for address in master.changes():
                seen.append((address, address.epoch))
                if address == old.address:
                    sentinel.switch("orders", new.address)
                else:
                    master.close()
    assert seen == [(old.address, 1), (new.address, 2)]


def test_a_sentinel_that_hangs_is_noticed_by_all_and_answers_again_later() -> None:
    with FakeServer() as old, FakeServer() as new, FakeSentinel(old.address) as sentinel:
        followers = [
            follow_master(f"m{number}", [sentinel.address], answer_timeout=0.2, ask_every=0.3).start()
            for number in range(3)
        ]
        assert {follower.address() for follower in followers} == {old.address}
        sentinel.hangs = True
        for follower in followers:
            follower.doubt(old.address)  # and nobody names it now
            sentinel.moved["m0"] = new.address, 2
        wait_for(lambda: sentinel.opened > 1)
        sentinel.hangs = False
        # An answer from just before the hang can still confirm the old master for a moment.
        wait_for(lambda: [follower.address() for follower in followers] == [new.address, old.address, old.address])
        for follower in followers:
            follower.close()
