"""Sentinels that get little time, as in a small container: they are late, and never judge wrongly."""

from __future__ import annotations

import pytest

from trio_sentinel.model import events as e
from trio_sentinel.model.values import Kind
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.runs import build

DOWN_AFTER_MS = 5000
USUAL_US = 200
"""What an input takes where there is time."""


def watched(masters: int) -> Cluster:
    """Three sentinels, and so many masters with a replica each."""
    options = Options(seed=1, masters=masters, replicas=1, write_ms=0, down_after_ms=DOWN_AFTER_MS)
    return build(options)


def downs(cluster: Cluster) -> set[str]:
    """The masters and replicas that some sentinel called down. Sentinels may be: some take seconds to answer."""
    return {
        told.event.subject.name
        for told in cluster.event_log
        if isinstance(told.event, e.WentDown) and told.event.subject.kind is not Kind.PEER
    }


def start_again(cluster: Cluster, share: float) -> None:
    """All sentinels start again, and get this share of a core from now on."""
    for sentinel in cluster.sentinels.values():
        sentinel.crash()
        sentinel.computes_us = int(USUAL_US / share)
        sentinel.start()


@pytest.mark.parametrize(
    ("masters", "share"),
    [
        (100, 0.05),
        (100, 0.01),
        pytest.param(1000, 0.05, marks=pytest.mark.slow),
    ],
)
@pytest.mark.long
def test_no_server_that_answers_is_called_down_however_little_time_there_is(masters: int, share: float) -> None:
    cluster = watched(masters)
    start_again(cluster, share)
    cluster.world.run_for(6 * DOWN_AFTER_MS)
    assert downs(cluster) == set()
    for sentinel in cluster.each_up():
        servers = sentinel.engine.observations.servers.values()
        assert all(one.had_turn for one in servers if one.is_configured_master)


@pytest.mark.long
def test_if_answers_were_not_read_first_servers_would_be_called_down(monkeypatch: pytest.MonkeyPatch) -> None:
    """Shows that the test above can fail."""
    monkeypatch.setattr(SimSentinel, "_hear_first", lambda self: None)
    cluster = watched(100)
    start_again(cluster, 0.01)
    cluster.world.run_for(6 * DOWN_AFTER_MS)
    assert downs(cluster)


@pytest.mark.parametrize("share", [0.1, 0.02])
def test_a_sentinel_with_little_time_follows_a_failover(share: float) -> None:
    cluster = watched(3)
    cluster.world.run_for(4000)
    slow = next(iter(cluster.each_up()))
    slow.computes_us = int(USUAL_US / share)
    name = next(iter(cluster.settings))
    dead = slow.engine.state.masters[name].address
    cluster.kill_server(cluster.servers[dead])
    cluster.world.run_for(DOWN_AFTER_MS + 5000)
    assert all(one.engine.state.masters[name].current_address != dead for one in cluster.each_up())
    assert downs(cluster) & cluster.settings.keys() == {name}
