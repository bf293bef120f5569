"""Many masters die at the same moment. How long do their failovers take?"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from trio_sentinel.model import events as e
from trio_sentinel.model.decide import election
from trio_sentinel.model.peers import candidacy
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.runs import build

pytestmark = [pytest.mark.slow, pytest.mark.long]

DOWN_AFTER_MS = 2000
WARM_UP_MS = 4000
STEP_MS = 50
SLOW_LIMIT_MS = 1500
LIMIT_MS = 12_000
BUSY_US = 2000
BUSY_ATTEMPTS = 48
"""This many elections suffice for forty masters on busy machines."""
SLOW: dict[str, Any] = {"latency_ms": (1, 30), "save_ms": (10, 60)}


def crowd(seed: int, masters: int, **others: Any) -> Cluster:
    """So many masters with a replica each, after the sentinels have found each other. A lost attempt shows, because the
    next one begins after six minutes."""
    chosen: dict[str, Any] = {"replicas": 1, "write_ms": 0, "down_after_ms": DOWN_AFTER_MS}
    cluster = build(Options(seed=seed, masters=masters, failover_timeout_ms=180_000, **(chosen | others)))
    cluster.world.run_for(WARM_UP_MS)
    return cluster


def kill(cluster: Cluster, count: int, within_ms: int = 0) -> dict[str, Address]:
    """The first masters die in the same moment, or one after the other."""
    (sentinel, *_) = cluster.sentinels.values()
    dead = {name: sentinel.engine.state.masters[name].address for name in list(cluster.settings)[:count]}
    for number, address in enumerate(dead.values()):
        cluster.world.after(number * within_ms // count, cluster.kill_server, cluster.servers[address])
    cluster.world.run_for(0)
    return dead


def switched_after_ms(cluster: Cluster, dead: dict[str, Address]) -> int:
    """How long after `down-after-milliseconds` all sentinels report other masters. It waits for LIMIT_MS at most."""
    began_ms = cluster.world.now_ms

    def waiting() -> bool:
        return any(
            sentinel.engine.state.masters[name].current_address == address
            for sentinel in cluster.each_up()
            for name, address in dead.items()
        )

    while waiting() and cluster.world.now_ms < began_ms + LIMIT_MS:
        cluster.world.run_for(STEP_MS)
    return cluster.world.now_ms - began_ms - DOWN_AFTER_MS


def downs(cluster: Cluster) -> set[str]:
    """The masters that some sentinel called down."""
    return {
        told.event.subject.name
        for told in cluster.event_log
        if isinstance(told.event, e.WentDown) and told.event.subject.name in cluster.settings
    }


def attempts(cluster: Cluster) -> int:
    """How many attempts there were."""
    return sum(isinstance(told.event, e.FailoverStarted) for told in cluster.event_log)


@pytest.mark.parametrize(
    ("sentinels", "speed", "limit_ms"),
    [(3, {}, 500), (3, SLOW, SLOW_LIMIT_MS), (5, SLOW, SLOW_LIMIT_MS)],
    ids=["3 at once", "3 slow ones", "5 slow ones"],
)
def test_a_hundred_masters_that_die_at_once_are_replaced_quickly(
    sentinels: int, speed: dict[str, Any], limit_ms: int
) -> None:
    cluster = crowd(3, 110, sentinels=sentinels, quorum=sentinels // 2 + 1, **speed)
    dead = kill(cluster, 100)
    assert switched_after_ms(cluster, dead) <= limit_ms
    assert downs(cluster) == set(dead)
    assert attempts(cluster) <= 150
    assert max(s.engine.state.current_epoch for s in cluster.each_up()) <= 10


def busy(cluster: Cluster) -> None:
    """From now on, other programs leave the sentinels little time: each input takes ten times as long as usual. Others
    wait meanwhile, votes among them."""
    for sentinel in cluster.each_up():
        sentinel.computes_us = BUSY_US


@pytest.mark.parametrize(("sentinels", "share"), [(3, 1.0), (3, 0.5), (5, 0.5)])
def test_busy_sentinels_need_hardly_more_elections_than_masters_that_die(sentinels: int, share: float) -> None:
    cluster = crowd(2, int(40 / share), sentinels=sentinels, quorum=sentinels // 2 + 1, **SLOW)
    busy(cluster)
    dead = kill(cluster, 40, within_ms=1000)
    assert switched_after_ms(cluster, dead) <= 6000
    assert downs(cluster) == set(dead)
    assert attempts(cluster) <= BUSY_ATTEMPTS


def test_with_the_rules_of_stock_the_elections_delay_each_other(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shows that the tests above can fail: each master has an epoch of its own, and none below the current one gets a
    vote."""
    vote = election.vote

    def above_the_current_epoch(s: Situation, master: Master, epoch: int, candidate: RunId) -> Iterator[e.Event]:
        first, s.state.first_epoch = s.state.first_epoch, s.state.current_epoch
        votes = tuple(vote(s, master, epoch, candidate))
        s.state.first_epoch = first
        return iter(votes)

    monkeypatch.setattr(election, "vote", above_the_current_epoch)
    monkeypatch.setattr(election, "MOST_PATIENCE_MS", 0)
    monkeypatch.setattr(election, "_may_share_epoch", lambda s, master: False)
    monkeypatch.setattr(election, "_batch_until_ms", lambda s: 0)
    monkeypatch.setattr(election, "_is_batch_complete", lambda s: False)
    monkeypatch.setattr(candidacy, "BATCH_WAIT_MS", 0)
    cluster = crowd(2, 40, **SLOW)
    busy(cluster)
    switched_after_ms(cluster, kill(cluster, 40, within_ms=1000))
    assert attempts(cluster) > BUSY_ATTEMPTS


def test_masters_are_replaced_when_the_first_candidate_dies_with_them() -> None:
    cluster = crowd(3, 100, **SLOW)
    first = min(cluster.each_up(), key=lambda sentinel: sentinel.own_id or "")
    dead = kill(cluster, 100)
    first.crash(with_host=True)
    assert switched_after_ms(cluster, dead) <= 5000


@pytest.mark.parametrize("seed", [1, 2])
def test_a_mixed_quorum_replaces_many_masters_in_seconds(seed: int) -> None:
    """A stock candidate takes an epoch for each master, counts votes of the last one only and asks again."""
    cluster = crowd(seed, 40, members=("ours", "ours", "redis 7"), latency_ms=(1, 20), save_ms=(2, 20))
    dead = kill(cluster, 40)
    assert switched_after_ms(cluster, dead) <= 10_000
    assert not downs(cluster) - set(dead)
