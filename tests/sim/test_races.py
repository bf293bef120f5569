"""Commands and faults that meet a running failover, at every moment of it."""

from __future__ import annotations

import pytest

from tests.sim.test_durable import assert_recovers, cut, deployment, happened, servers
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.values import Origin
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.hardware import Hardware


def leaders_after_a_crash(seed: int, delay_ms: int, *, durable: int) -> int:
    """As ``serve`` does, a client sends SENTINEL FAILOVER some time after the first election has begun."""
    made = Deployment(durable=durable, seed=seed, down_after_s=5, crash_after_s=0.25, latency_ms=(0, 10))
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=100)
    made.kill(made.servers[0])
    made.advance_until(lambda: happened(made, e.FailoverStarted))
    made.advance(delay_ms / 1000)
    made._sentinel(f"s{1 + seed % 3}").ask(lambda n: i.FailoverAsked(n, made.name, False))
    made.advance(8)
    return len(happened(made, e.LeaderElected))


@pytest.mark.long
@pytest.mark.parametrize("durable", [0, 1])
@pytest.mark.parametrize("delay_ms", [0, 5, 10, 40, 300])
def test_a_crash_elects_one_leader(delay_ms: int, durable: int) -> None:
    """The command meets a sentinel that has voted already, or one that then loses the same epoch."""
    assert [leaders_after_a_crash(seed, delay_ms, durable=durable) for seed in range(6)] == [1] * 6


@pytest.mark.long
@pytest.mark.parametrize("down_after_s", [0.5, 5])
def test_no_handover_is_sent_into_a_partition(down_after_s: float) -> None:
    """The other sentinels still reach the master, so there is no quorum that would end the attempt."""
    made = deployment(down_after_s=down_after_s, latency_ms=(20, 20))
    made._sentinel("s2").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 30_000, Origin()))
    made.advance_until(lambda: happened(made, e.WritersPaused))
    cut(made, made._host("s2"), made.servers[0].host)
    made.advance(4)
    assert not happened(made, e.PromotionSent)
    made.heal()
    assert_recovers(made)
