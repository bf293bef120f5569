"""Hellos on servers are read together while that does no harm."""

from __future__ import annotations

from collections.abc import Callable
from itertools import pairwise

import pytest
from attrs import Factory, define

from trio_sentinel.runtime.links.hello_batcher import MOST_PARTS, PART_S, PARTS, HelloBatcher

PERIOD_S = PARTS * PART_S


@define(eq=False)
class FakeConnection:
    """Notes when it is read."""

    world: World
    master: str = "one"
    closed: bool = False
    resting: bool = False
    silent: bool = False
    read_at_s: list[float] = Factory(list)

    def rest(self) -> None:
        self.resting = True

    def wake(self) -> None:
        self.resting = False

    def read_now(self) -> None:
        assert self.resting
        self.read_at_s.append(self.world.now_s)
        if not self.silent:
            self.world.gathering.heard(self)


class World:
    """A gathering with a clock of its own, and connections over which something always comes."""

    def __init__(self) -> None:
        self.now_s = 1000.0
        self.may_wait = True
        self.is_overloaded = False
        self.timers: list[tuple[float, Callable[[], None]]] = []
        self.gathering = HelloBatcher(
            lambda master: self.may_wait,
            lambda callback, after_s: self.timers.append((self.now_s + after_s, callback)),
            lambda: self.is_overloaded,
            lambda: self.now_s,
        )

    def gathered(self) -> FakeConnection:
        connection = FakeConnection(self)
        self.gathering.heard(connection)
        return connection

    def wait(self, length_s: float) -> None:
        end_s = self.now_s + length_s
        while self.timers and self.timers[0][0] <= end_s:
            at_s, callback = self.timers.pop(0)
            self.now_s = max(self.now_s, at_s)
            callback()
        self.now_s = end_s


def test_a_gathered_connection_is_read_every_four_seconds() -> None:
    world = World()
    connection = world.gathered()
    world.wait(100.0)
    assert connection.resting
    assert len(connection.read_at_s) == pytest.approx(25, abs=1)
    gaps = [
        after - before for before, after in zip([1000.0, *connection.read_at_s], connection.read_at_s, strict=False)
    ]
    assert max(gaps) < PERIOD_S + 2 * PART_S


def test_late_timers_do_not_make_the_time_between_two_reads_longer() -> None:
    """Three hello periods without a hello mean that a connection is dead."""
    world = World()
    later = world.gathering.call_later
    world.gathering.call_later = lambda callback, after_s: later(callback, 1.5 * after_s)
    connection = world.gathered()
    world.wait(100.0)
    assert len(connection.read_at_s) == pytest.approx(25, abs=1)


def test_hellos_that_may_be_new_do_not_wait() -> None:
    world = World()
    connection = world.gathered()
    world.may_wait = False
    world.wait(PERIOD_S + 2 * PART_S)
    assert not connection.resting
    world.gathering.heard(connection)
    assert not connection.resting


def test_after_a_pause_of_the_process_all_parts_are_read_soon_but_not_at_once() -> None:
    world = World()
    connections = [world.gathered()]
    for _ in range(PARTS):
        world.wait(PART_S)
        connections.append(world.gathered())
    paused_until_s = world.now_s = world.now_s + PERIOD_S + PART_S
    world.wait(1.0 + 2 * PART_S)
    read_at_s = [next(at_s for at_s in one.read_at_s if at_s >= paused_until_s) for one in connections]
    assert max(map(read_at_s.count, read_at_s)) <= 2 * MOST_PARTS


def test_while_time_is_short_connections_wait_longer_but_never_for_three_hello_periods() -> None:
    """After three, the model would have to judge each of them."""
    world = World()
    connections = [world.gathered()]
    for _ in range(PARTS - 1):
        world.wait(PART_S)
        connections.append(world.gathered())
    world.wait(PERIOD_S)
    began_s, world.is_overloaded = world.now_s, True
    world.wait(1.4)
    assert not [at_s for one in connections for at_s in one.read_at_s if at_s > began_s]
    world.wait(10.0)
    world.is_overloaded = False
    world.wait(10.0)
    gaps = [later - before for one in connections for before, later in pairwise(one.read_at_s)]
    assert PERIOD_S + 1.2 < max(gaps) < 5.8
    assert all(world.now_s - one.read_at_s[-1] <= PERIOD_S + PART_S for one in connections)


def test_a_connection_that_brings_nothing_is_read_as_usual_again() -> None:
    """Otherwise the first hello after a silence could lie unread while the connection is called dead."""
    world = World()
    connection = world.gathered()
    connection.silent = True
    world.wait(PERIOD_S + 2 * PART_S)
    assert (connection.resting, len(connection.read_at_s)) == (False, 1)


def test_a_closed_connection_is_forgotten_and_the_timer_ends_with_the_last() -> None:
    world = World()
    connection = world.gathered()
    connection.closed = True
    world.gathering.leave(connection)
    world.gathering.leave(connection)
    world.wait(1.0)
    assert not connection.read_at_s
    assert not world.timers
