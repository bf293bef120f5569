"""Paired days that show a bug which is not repaired yet."""

import pytest
from attrs import evolve

from tests.sim.days.scripted import verdict_on
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.verdict import LOSS_MS

pytestmark = [pytest.mark.slow, pytest.mark.long]


@pytest.mark.xfail(raises=AssertionError, reason="it defers to a peer, and then ignores that peer's refusal")
def test_a_sentinel_that_missed_a_failover_does_not_promote_an_empty_server_later_than_stock() -> None:
    """The partitioned master accepts writes meanwhile. A prompt promotion would lose fewer, and a refusal none."""
    assert verdict_on(day_of(10011159, "default", None)).lost_ms <= LOSS_MS


@pytest.mark.xfail(raises=AssertionError, reason="stock's pause counts from an attempt that it would win")
def test_a_master_that_returns_during_an_election_and_dies_before_its_replicas_reconnect_is_replaced() -> None:
    day = evolve(day_of(10030865, "available", None), variant=2)
    assert verdict_on(day, "available").broken is None
