"""Durable mode on bad days: it loses no confirmed write that it can reach, and its waits end."""

from __future__ import annotations

import pytest
from attrs import evolve

from tests.sim.days.scripted import CRASH, a_day, sides
from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.events import Abort, Event, FailoverAborted, MasterReinstated, ServerAttached, ServerDetached
from trio_sentinel.sim.days.common import APPENDFSYNC, day_of
from trio_sentinel.sim.days.day import Day, Fault, Kind, Role
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.days.verdict import judge_seed
from trio_sentinel.sim.fast.hardware import Hardware

pytestmark = pytest.mark.slow

BLACKOUT = Fault(kind=Kind.POWER_FAILURE, role=Role.ALL, after_ms=100, length_ms=2000)


def slow_restart(hosts: int = 3) -> Day:
    return evolve(a_day(evolve(CRASH, role=Role.ALL), hosts=hosts), hardware=Hardware(fsync_ms=2000))


def events_until_writable(day: Day) -> list[Event]:
    side, events = Side(day.under("durable"), "durable"), []
    side.cluster.subscribers.append(lambda _, event: events.append(event))
    outcome = side.play(lambda side: side.is_settled)
    assert (outcome.is_writable, outcome.report.broken) == (True, None)
    return events


@pytest.mark.long
@pytest.mark.parametrize("seed", [*range(1, 14), *range(15, 21)])
def test_a_fixed_search_finds_nothing(seed: int) -> None:
    """Day 14 is the limit in ``schedules/limits/two-of-five-hosts.toml``."""
    (verdict,) = judge_seed(["durable"], seed)
    assert (verdict.is_finding, verdict.broken) == (False, None)


@pytest.mark.long
def test_a_firewalled_master_is_replaced_once_its_restarted_replica_has_loaded() -> None:
    """Loading 7.7 GB and copying it take minutes."""
    side = Side(day_of(9501843, "durable"), "durable")
    outcome = side.play(lambda side: side.is_settled or side.quiet_ms > 600_000)
    assert (outcome.is_writable, outcome.report.broken) == (True, None)


EXCUSED_WITH_EVERYSEC = {
    "a slow fsync": 9200171,
    "a stalled replica": 9201772,
    "an old master at maxclients": 9201412,
    "a restarted replica with a silent link": 9201055,
}


@pytest.mark.long
@pytest.mark.parametrize("seed", EXCUSED_WITH_EVERYSEC.values(), ids=EXCUSED_WITH_EVERYSEC)
def test_without_flushing_a_day_breaks_no_property(seed: int) -> None:
    side = Side(day_of(seed, "durable", "everysec"), "durable")
    assert side.play(lambda side: side.is_settled or side.quiet_ms > 150_000).report.broken is None


@pytest.mark.long
def test_without_flushing_a_master_that_only_one_sentinel_reaches_is_not_given_up() -> None:
    firewall = Fault(kind=Kind.NO_CONNECTIONS, role=Role.MASTER, after_ms=100)
    day = a_day(firewall, evolve(BLACKOUT, role=Role.REPLICAS, after_ms=5000))
    side = Side(evolve(day, hardware=Hardware(fsync_ms=1500)), "durable")
    outcome = side.play(lambda side: side.quiet_ms > 60_000)
    assert (outcome.report.broken, outcome.lost_at_ms) == (None, ())
    sentinel = side.cluster.sentinels["10.0.0.2"]
    state, observations = sentinel.engine.state, sentinel.engine.observations
    incident = outlook(state, observations, state.masters["mymaster"], sentinel.clock_ms()).incident
    assert incident.step.startswith("Check the firewall of 10.0.0.1:6379")


@pytest.mark.long
@pytest.mark.parametrize("appendfsync", ["always", "everysec"])
def test_restarted_replicas_replace_a_firewalled_master_only_with_flushed_files(appendfsync: str) -> None:
    firewall = Fault(kind=Kind.NO_CONNECTIONS, role=Role.MASTER, after_ms=100)
    day = a_day(firewall, evolve(CRASH, role=Role.REPLICAS, after_ms=5000)).under("durable")
    side = Side(evolve(day, options=evolve(day.options, dump_ms=APPENDFSYNC[appendfsync])), "durable")
    outcome = side.play(lambda side: side.quiet_ms > 40_000)
    assert (outcome.is_writable, outcome.report.broken, outcome.lost_at_ms) == (appendfsync == "always", None, ())


def test_a_full_master_makes_room_for_its_replicas() -> None:
    full = Fault(kind=Kind.MAXCLIENTS, role=Role.MASTER, after_ms=100)
    ours, _ = sides(a_day(full, evolve(CRASH, role=Role.REPLICAS, after_ms=3000)), "durable")
    assert ours.is_writable
    assert not ours.lost_at_ms


@pytest.mark.long
@pytest.mark.parametrize("shares_disk", [False, True])
def test_on_slow_disks_the_first_leader_reinstates_the_master(shares_disk: bool) -> None:
    events = events_until_writable(evolve(slow_restart(), shares_disk=shares_disk))
    assert [one.why for one in events if type(one) is FailoverAborted and one.reason is Abort.NO_GOOD_REPLICA] == []
    assert sum(type(one) is MasterReinstated for one in events) == 1


@pytest.mark.long
def test_a_slow_replica_is_attached_only_once() -> None:
    assert sum(type(one) is ServerAttached for one in events_until_writable(slow_restart(hosts=5))) == 4


@pytest.mark.parametrize("late_s", [6, 12])
def test_a_server_that_loads_late_does_not_restart_the_resynchronisation(late_s: int) -> None:
    late = evolve(BLACKOUT, role=Role.MASTER, loading_ms=(15 + late_s) * 1000)
    day = a_day(late, evolve(BLACKOUT, role=Role.REPLICAS, after_ms=0, loading_ms=15_000), data_bytes=10**9)
    assert len({one.epoch for one in events_until_writable(day) if isinstance(one, ServerDetached)}) == 1
