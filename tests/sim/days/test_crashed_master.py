"""A master that crashes and is back within a second is replaced early only where that loses nothing."""

import pytest
from attrs import evolve

from tests.sim.days.scripted import sides
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.days.day import Kind

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("variant", range(3))
def test_not_by_a_replica_whose_link_was_silent(variant: int) -> None:
    """A firewall has dropped the stream for nine seconds, and the master's file has those writes."""
    ours, _ = sides(evolve(day_of(10041800, "available"), variant=variant), "available")
    assert (ours.lost_at_ms, ours.is_writable, ours.report.broken) == ((), True, None)


@pytest.mark.parametrize("has_firewall", [True, False])
def test_not_by_a_replica_that_accepts_no_new_connections(has_firewall: bool) -> None:
    """The first master reboots, and its successor crashes. Only the replica behind the firewall is left."""
    day = day_of(10041716, "available")
    firewall, reboot, crash = day.faults
    assert (firewall.kind, crash.kind) == (Kind.NO_CONNECTIONS, Kind.CRASH)
    faults = day.faults if has_firewall else (evolve(reboot, after_ms=firewall.after_ms), crash)
    without_crash, _ = sides(evolve(day, faults=faults[:-1]), "available")
    ours, _ = sides(evolve(day, faults=faults), "available")
    assert without_crash.promoted_at_ms < NEVER_MS
    assert (ours.promoted_at_ms == without_crash.promoted_at_ms) is has_firewall
    assert (ours.lost_at_ms, ours.is_writable, ours.report.broken) == ((), True, None)
