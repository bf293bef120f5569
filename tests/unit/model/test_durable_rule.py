"""The rule of durable mode (`model/servers/durable/rule.py`), over every history of a few steps before an election.

A server's data is a number of writes of one master, so the highest position has the most. The rule sees only what a
sentinel sees. The verdicts use only what the servers really have.
"""

from __future__ import annotations

from collections import defaultdict
from functools import cache
from itertools import combinations, product
from typing import NamedTuple

import pytest

from trio_sentinel.model.servers.durable import rule
from trio_sentinel.model.servers.durable.rule import Holder

INTACT, FROM_FILE, DAMAGED, MISSING = Holder
THREE, FIVE = (3, 1, 7), (5, 2, 5)
"""Servers, W, and the length of the histories."""


class Server(NamedTuple):
    data: int = 0
    synced: int = 0
    """What a power failure leaves of it."""
    known_as: int = 0
    """The index in `Holder` of what a sentinel knows about it when it answers."""
    is_holder: bool = True


class World(NamedTuple):
    servers: tuple[Server, ...]
    """The master is the first. It writes until it restarts."""
    confirmed: int = 0
    settled: int = 0
    """The last write that was confirmed more than a second before any power failure."""
    is_cut: bool = False
    """Whether a power failure has followed the last confirmed write within a second."""


def changed(world, numbers, **fields):
    servers = [one._replace(**fields) if at in numbers else one for at, one in enumerate(world.servers)]
    return world._replace(servers=(servers[0], *sorted(servers[1:])))  # replicas are interchangeable


def _written(server, before):
    """A full resynchronisation is taken to be on disk at once. The manual lists the time until then as a limit."""
    return Server(data=before + 1, synced=before if server.known_as else server.synced)


def steps(world, w):
    master, everyone = world.servers[0], range(len(world.servers))
    replicas = everyone[1:]
    if master.known_as == 0:
        for linked in (some for count in everyone for some in combinations(replicas, count)):
            # These replicas connect, catch up, and get one more write.
            servers = [
                _written(one, master.data) if at == 0 or at in linked else one for at, one in enumerate(world.servers)
            ]
            written = changed(world._replace(servers=servers), ())
            yield written._replace(confirmed=master.data + 1, is_cut=False) if len(linked) >= w else written
        for left in (some for count in replicas for some in combinations(replicas, count)):
            # A sentinel sees that W others have passed these replicas.
            others = (world.servers[one] for one in replicas if one not in left)
            if sum(one.is_holder and one.known_as == 0 and one.data >= master.data for one in others) >= w:
                yield changed(world, left, is_holder=False)
    synced = tuple(one._replace(synced=one.data) for one in world.servers)  # a second passes
    yield world._replace(servers=synced, settled=world.settled if world.is_cut else world.confirmed)
    for at, one in enumerate(world.servers):
        restarted = max(1, one.known_as)
        yield changed(world, {at}, known_as=restarted)  # its process crashes
        cut = world._replace(is_cut=world.is_cut or one.synced < min(one.data, world.confirmed))
        yield changed(cut, {at}, known_as=restarted, data=one.synced)  # its host loses power
        yield changed(world, {at}, known_as=2, data=0, synced=0)  # it loses its disk
        yield changed(world, {at}, known_as=2)  # a restarted sentinel has not seen it catch up


@cache
def sights(count, w, length):
    """What a sentinel can see of the holders and of the superseded servers -> for a choice among the holders, and for
    one among all servers: whether it can overwrite a confirmed write that one of them has, and whether one that is
    older than a second, on any server."""
    worlds = last = {World((Server(),) * count)}
    for _ in range(length):
        last = {after for world in last for after in steps(world, w)} - worlds
        worlds = worlds | last
    found = defaultdict(lambda: [[False, False], [False, False]])
    for world, answers in product(worlds, product((True, False), repeat=count)):
        pairs = list(zip(world.servers, answers, strict=True))
        holders, others = ([pair for pair in pairs if pair[0].is_holder is wanted] for wanted in (True, False))
        if any(answer for _, answer in holders):
            seen = (tuple(sorted(one.known_as if answer else 3 for one, answer in some)) for some in (holders, others))
            kept = max(one.data for one in world.servers)
            for outcome, compared in zip(found[tuple(seen)], (holders, pairs), strict=True):
                chosen = max(one.data for one, answer in compared if answer)
                outcome[0] |= chosen < min(max(one.data for one, _ in compared), world.confirmed)
                outcome[1] |= chosen < min(kept, world.settled)
    waiting = list(found)
    while waiting:  # any number of crashes may follow, which change no data
        for worse in _less_known(seen := waiting.pop()):
            merged = [
                [a or b for a, b in zip(*pair, strict=True)] for pair in zip(found[seen], found[worse], strict=True)
            ]
            if merged != found[worse]:
                found[worse] = merged
                waiting.append(worse)
    return {tuple(tuple(list(Holder)[one] for one in some) for some in seen): loses for seen, loses in found.items()}


def _less_known(seen):
    for group, some in enumerate(seen):
        for at in (at for at, one in enumerate(some) if one < 2):
            worse = tuple(sorted((*some[:at], some[at] + 1, *some[at + 1 :])))
            yield (worse, seen[1]) if group == 0 else (seen[0], worse)


def elections(count, w, length):
    """The same for the servers that the rule counts."""
    found = defaultdict(lambda: (False, False))
    for (holders, superseded), (among_holders, among_all) in sights(count, w, length).items():
        again = rule.need_superseded(holders, w)
        seen, outcome = ((holders, superseded), among_all) if again else ((holders, ()), among_holders)
        found[seen] = found[seen][0] or outcome[0], found[seen][1] or outcome[1]
    return [((*holders, *superseded), outcome) for (holders, superseded), outcome in found.items()]


def violations(size):
    w = size[1]
    for holders, (loses, loses_old) in elections(*size):
        if loses and rule.may_choose(holders, w, waited=False):
            yield holders
        if loses_old and rule.may_choose(holders, w, waited=True):
            yield holders


@pytest.mark.parametrize("size", [THREE, FIVE])
@pytest.mark.long
def test_no_confirmed_write_is_overwritten_but_the_last_second_before_a_power_failure(size) -> None:
    assert list(violations(size)) == []


@pytest.mark.long
@pytest.mark.parametrize(("size", "refusals"), [(THREE, 14), (FIVE, 117)])
def test_no_choice_is_refused_needlessly(size, refusals: int) -> None:
    refused = [(one, loses) for one, (loses, _) in elections(*size) if not rule.may_choose(one, size[1], waited=True)]
    assert [one for one, loses in refused if not loses] == []
    assert len(refused) == refusals


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "mistake"),
    [
        ("has_a_witness", lambda holders, w: sum(one is not INTACT for one in holders) <= w + 1),
        ("has_a_witness", lambda holders, w: sum(one is MISSING for one in holders) <= w),
        ("has_a_witness", lambda holders, w: sum(one in (MISSING, DAMAGED) for one in holders) <= w),
        ("need_superseded", lambda holders, w: False),
        ("need_superseded", lambda holders, w: sum(one is DAMAGED for one in holders) > w),
        ("risks_only_last_second", lambda holders, w: sum(one is MISSING for one in holders) <= w),
        ("may_choose", lambda holders, w, waited: rule.risks_only_last_second(holders, w)),
    ],
)
def test_a_weaker_rule_is_found_out(monkeypatch: pytest.MonkeyPatch, name: str, mistake) -> None:
    monkeypatch.setattr(rule, name, mistake)
    assert list(violations(THREE))
