"""Paired days that show a bug which is not repaired yet."""

import pytest

from tests.sim.days.scripted import verdict_on
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.verdict import LOSS_MS

pytestmark = [pytest.mark.slow, pytest.mark.long]


@pytest.mark.xfail(raises=AssertionError, reason="a forced failover assumes that a replica with a link is in sync")
def test_a_crashed_master_is_not_replaced_early_by_a_replica_whose_link_was_silent() -> None:
    """A firewall has dropped the stream for nine seconds, and the master's file has those writes."""
    assert verdict_on(day_of(10041800, "available"), "available").lost_ms <= LOSS_MS


@pytest.mark.xfail(raises=AssertionError, reason="only a switchover tries a new connection before the promotion")
def test_a_crashed_master_is_not_replaced_early_by_a_replica_that_accepts_no_new_connections() -> None:
    """The master is back after half a second. The sentinels later replace its successor, with all its writes."""
    assert verdict_on(day_of(10041716, "available"), "available").lost_ms <= LOSS_MS
