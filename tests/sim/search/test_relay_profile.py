"""Runs with a relay, and without the wait for the fence."""

from __future__ import annotations

from itertools import permutations

import pytest

from trio_sentinel.model.observe.history import durability
from trio_sentinel.serve import rules
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.data import Dataset
from trio_sentinel.sim.search.options import Options, draw, with_appendfsync
from trio_sentinel.sim.search.runs import run_options

pytestmark = [pytest.mark.slow, pytest.mark.long]


def everysec(seed: int) -> Options:
    return with_appendfsync(draw(seed, "relay"), "everysec")


def gets_a_replica_back(start_s: float) -> bool:
    """A partition heals just after a promotion, and the old master's sentinel hears only the servers."""
    made = Deployment(durable=1, host_after=0.5, wait_for_fence=False)
    old, *others = made.cluster.servers.values()
    made.start_writing()
    made.advance(start_s)
    made.partition([old.address, "s1"])
    while all(one.master is not None for one in others):
        made.advance(0.001)
    for name in ("s2", "s3"):
        made.freeze(name)
    hosts = made._host("s1"), *(one.address.host for one in others)
    made.cluster.cut.difference_update(permutations(hosts, 2))
    made.advance(4)
    return any(one.master == old.address for one in others)


def test_replicas_do_not_return_to_a_replaced_master_that_still_lists_them(monkeypatch: pytest.MonkeyPatch) -> None:
    """The starts cover one period of INFO. With the injected bug, a listed replica counts as just heard."""
    starts_s = [2 + step / 2 for step in range(20)]
    assert not any(map(gets_a_replica_back, starts_s))
    monkeypatch.setattr(durability, "FENCE_MS", 0)
    monkeypatch.setattr(durability, "ROUNDING_MS", 0)
    assert any(map(gets_a_replica_back, starts_s))


def test_a_replica_that_restarts_during_a_failover_does_not_return_to_the_old_master(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    options = everysec(7101082)
    assert run_options(options).broken is None
    monkeypatch.setattr(rules, "may_be_replaced", lambda votes: False)
    assert (run_options(options).broken or "").startswith("property 46")


def test_a_replaced_master_gets_no_marker_of_the_new_epoch() -> None:
    """In this run it still accepts writes after the promotion, and a power failure leaves only files to compare."""
    assert run_options(everysec(7101693)).broken is None


def test_a_drained_replica_may_be_promoted_if_the_only_other_one_is_of_an_older_branch() -> None:
    """The old master has the higher write number here, which the check of property 41 must not count."""
    assert run_options(everysec(7101997)).broken is None
    older = Dataset.empty(1)._replace(offset=5)
    newer = older.forked(2)
    assert older.contains(newer)
    assert not older._replace(offset=9).contains(newer._replace(offset=6))
