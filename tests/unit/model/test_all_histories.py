"""The order of `model/records/ledger.py` in every state that three servers can reach with two writes and three faults.

A fault is a restart (from the newest dump, an older one, an append-only file or nothing), a promotion by hand, or an
election. Between faults, any master may write and any replica may copy any server. The sentinel hears every INFO. The
writes that count are those of the last master that was elected or has passed its trial.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from itertools import permutations
from typing import NamedTuple

import pytest

from trio_sentinel.model.records.ledger import Fork, Ledger, Point, Timeline

WRITES = 2


class Server(NamedTuple):
    point: Point
    data: tuple[int, ...]
    is_master: bool


class State(NamedTuple):
    master: Server
    """The configured one."""
    others: tuple[Server, ...]
    counting: frozenset[int]
    ledger: Ledger
    forks: tuple[tuple[str, Fork], ...]
    writes: int
    faults: int


def accepted(state: State) -> State:
    ledger = state.ledger.with_entry(Point(state.master.point.replid, 0), 0, dict(state.forks))
    return state._replace(ledger=ledger, counting=frozenset(state.master.data))


def after_fault(server: Server, replid: str, forks: dict[str, Fork]) -> Iterator[tuple[Server, Fork | None]]:
    """A server after each kind of restart, and the fork of its new ID."""
    (old, offset), data, is_master = server
    dumps = [server]
    if offset > (forks[old].base if old in forks else 0):
        dumps.append(Server(Point(old, offset - 1), data[:-1], is_master))
    for dump in dumps:
        yield promoted(dump, replid) if is_master else (dump, None)
    yield Server(Point(replid, 0), (), is_master), None
    yield Server(Point(replid, 0), data, is_master), Fork(old, offset, 0)  # by the length of its append-only file


def promoted(server: Server, replid: str) -> tuple[Server, Fork]:
    old, offset = server.point
    return Server(Point(replid, offset), server.data, True), Fork(old, offset, offset)


def steps(state: State, most_faults: int) -> Iterator[State]:
    master, others, counting, ledger, forks, writes, faults = state
    servers, replid, on_trial = (master, *others), f"id{faults + 1}", master.point.replid != ledger.newest

    def put(place: int, server: Server) -> tuple[Server, tuple[Server, ...]]:
        return (master, tuple(sorted((server, servers[3 - place])))) if place else (server, others)

    def broken(new: tuple[Server, tuple[Server, ...]], fork: Fork | None) -> State:
        return State(*new, counting, ledger, forks if fork is None else (*forks, (replid, fork)), writes, faults + 1)

    if on_trial:
        yield accepted(state)
    for place, server in enumerate(servers):
        if server.is_master and writes < WRITES:
            longer = Server(Point(server.point.replid, server.point.offset + 1), (*server.data, writes + 1), True)
            now = counting if place or on_trial else counting | {writes + 1}
            yield State(*put(place, longer), now, ledger, forks, writes + 1, faults)
        for source in servers if place else ():
            yield State(*put(place, Server(source.point, source.data, False)), *state[2:])
        if faults < most_faults:
            yield from (broken(put(place, new), fork) for new, fork in after_fault(server, replid, dict(forks)))
            if place:
                new, fork = (server, None) if server.is_master else promoted(server, replid)
                yield broken(put(place, new), fork)
                yield accepted(broken((new, tuple(sorted((master, servers[3 - place])))), fork))


def states(most_faults: int) -> set[State]:
    replica = Server(Point("id0", 1), (0,), False)
    first = accepted(State(replica._replace(is_master=True), (replica, replica), frozenset(), Ledger(), (), 0, 0))
    found, waiting = {first}, [first]
    while waiting:
        new = set(steps(waiting.pop(), most_faults)) - found
        found |= new
        waiting += new
    return found


def judged(most_faults: int, order: Callable[[State], Callable[[Point], object]]) -> Counter[str]:
    """Of any two servers, the restarted master included: one with all counting writes of the other one, and more, must
    come first."""
    counts = Counter[str]()
    for state in states(most_faults):
        counts["states"] += 1
        kept = [(one.point, state.counting.intersection(one.data)) for one in (state.master, *state.others)]
        if pairs := [(less, more) for (less, few), (more, many) in permutations(kept, 2) if few < many]:
            position = order(state)
            counts.update("right" if position(less) < position(more) else "wrong" for less, more in pairs)
    return counts


def by_position(state: State) -> Callable[[Point], object]:
    return position_in(state.ledger, state.forks)


@cache
def position_in(ledger: Ledger, forks: tuple[tuple[str, Fork], ...]) -> Callable[[Point], object]:
    return cache(Timeline(ledger.replids, dict(forks)).position)


@pytest.mark.slow
@pytest.mark.long
def test_a_server_with_more_of_the_writes_that_count_has_the_higher_position() -> None:
    counts = judged(3, by_position)
    print(counts)
    assert counts["right"] > 100_000
    assert counts["wrong"] == 0


@pytest.mark.long
def test_the_check_finds_that_offsets_alone_are_wrong() -> None:
    assert judged(2, lambda state: lambda point: point.offset)["wrong"] > 0
