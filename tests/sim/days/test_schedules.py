"""Each saved schedule holds with several sets of random numbers. Those in ``limits/`` wait for an operator."""

from pathlib import Path

import pytest
from attrs import evolve

from tests.sim.days.scripted import printed_status, verdict_on
from trio_sentinel.sim.days.day import Fault, Kind, Role
from trio_sentinel.sim.days.playback import failures, play
from trio_sentinel.sim.days.saved import SavedDay, parse
from trio_sentinel.sim.days.side import Side

pytestmark = pytest.mark.slow

FOLDER = Path(__file__).with_name("schedules")
VARIANTS = range(3)
RESCUE = "trio-sentinel rescue mymaster"
ANNOUNCED = {
    "cache-replica-returns-empty": ("Check 10.0.0.1", RESCUE),
    "dump-without-position": ("cannot be compared", RESCUE, "A restart can also need"),
    "durable-master-at-maxclients": ("it has reached maxclients", "raise maxclients"),
    "empty-but-for-a-dead-host": ("Check 10.0.0.2", RESCUE),
    "full-master": ("it has reached maxclients", "raise maxclients"),
    "only-a-stale-replica": ("10.0.0.2:6379: its data is stale", RESCUE),
    "restarted-cache": ("Check 10.0.0.1", RESCUE),
    "rewrite-without-marker": ("A rewrite on 10.0.0.", "10.0.0.1:6379 must answer too", RESCUE),
    "silent-cache": ("Check 10.0.0.1", RESCUE),
    "two-of-five-hosts": ("could lose confirmed writes", "Check 10.0.0.1, 10.0.0.2", RESCUE),
    "unrecognised-replica": ("does not belong to this master", "redis-cli -h 10.0.0.2 -p 6379 REPLICAOF 10.0.0.1 6379"),
}
"""What ``status`` must print on each day in ``limits/``."""
WAITED_MS = 40_000


def names(pattern: str) -> list[str]:
    return [str(path.relative_to(FOLDER).with_suffix("")) for path in sorted(FOLDER.glob(pattern))]


def load(name: str) -> SavedDay:
    return parse((FOLDER / f"{name}.toml").read_bytes())


@pytest.mark.long
@pytest.mark.parametrize("name", names("*.toml"))
def test_a_schedule_holds(name: str) -> None:
    played = [play(load(name), variant) for variant in VARIANTS]
    assert failures(played) == []
    assert not any(one.outcome.faults_left for one in played)


@pytest.mark.long
@pytest.mark.parametrize(("name", "loses"), [("rewritten-files", False), ("only-copy-returns-late", True)])
def test_without_flushing_only_a_missing_copy_is_lost(name: str, loses: bool) -> None:
    saved = load(name)
    saved = evolve(saved, day=evolve(saved.day, options=evolve(saved.day.options, dump_ms=1000)))
    assert any((play(saved, variant).failure or "").endswith(" lost") for variant in VARIANTS) == loses


@pytest.mark.long
@pytest.mark.parametrize("name", names("limits/*.toml"))
def test_a_limit_costs_availability_and_breaks_no_property(name: str) -> None:
    assert {play(load(name), variant).failure for variant in VARIANTS} == {"no master accepts writes at the end"}


@pytest.mark.long
@pytest.mark.parametrize("name", names("limits/*.toml"))
def test_status_announces_a_limit_and_its_remedy(name: str) -> None:
    saved = load(name)
    side = Side(saved.day, saved.set_up)
    side.play(lambda side: side.quiet_ms > WAITED_MS)
    page = printed_status(side.cluster.each_up()[-1])
    assert [one for one in ANNOUNCED[Path(name).name] if one not in page] == [], page


def partitioned_instead(faults: tuple[Fault, ...]) -> tuple[Fault, ...]:
    """It heals after the second attempt of Redis Sentinel."""
    return tuple(
        evolve(one, kind=Kind.PARTITION, length_ms=420_000) if one.kind is Kind.DEATH else one for one in faults
    )


def partitioned_during_the_reboot(faults: tuple[Fault, ...]) -> tuple[Fault, ...]:
    return evolve(faults[0], role=Role.REPLICAS), Fault(kind=Kind.PARTITION, role=Role.MASTER, length_ms=180_000)


def client_stays_connected(faults: tuple[Fault, ...]) -> tuple[Fault, ...]:
    return *faults[:-1], evolve(faults[-1], kind=Kind.CRASH, only="sentinel")


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "twin"),
    [
        ("silent-cache", partitioned_instead),
        ("cache-replica-returns-empty", partitioned_instead),
        ("restarted-cache", partitioned_during_the_reboot),
        ("full-master", client_stays_connected),
    ],
)
def test_on_a_day_that_looks_the_same_to_the_majority_the_wait_saves_writes(name: str, twin) -> None:
    day = load(f"limits/{name}").day
    verdict = verdict_on(evolve(day, faults=twin(day.faults)))
    assert (verdict.is_writable, verdict.lost_ms, verdict.broken) == (True, 0, None)
    assert verdict.saved_ms > 5000


@pytest.mark.long
@pytest.mark.parametrize(("name", "lagging"), [("empty-but-for-a-dead-host", ()), ("two-of-five-hosts", (1, 2, 3))])
def test_the_wait_saves_the_writes_that_only_the_missing_hosts_have(name: str, lagging: tuple[int, ...]) -> None:
    saved = load(f"limits/{name}")
    lags = [Fault(kind=Kind.PARTITION, role=Role.REPLICA, replica=one, length_ms=5500) for one in lagging]
    outages = [
        evolve(one, kind=Kind.POWER_FAILURE, length_ms=WAITED_MS) if one.kind is Kind.DEATH else one
        for one in saved.day.faults
    ]
    outcome = play(evolve(saved, day=evolve(saved.day, faults=(*lags, *outages))), 0).outcome
    assert any(one.awaits_confirmed for one in outcome.waits)
    assert (outcome.is_writable, outcome.report.broken) == (True, None)
    assert len(outcome.lost_at_ms) <= 2, "the available set-up can lose the last second"


@pytest.mark.long
def test_the_command_that_status_prints_makes_a_foreign_server_a_member() -> None:
    saved = load("limits/unrecognised-replica")
    side = Side(saved.day, saved.set_up)
    side.play(lambda side: side.quiet_ms > 10_000)
    master, foreign = side.cluster.servers.values()
    assert not side.is_writable
    foreign.obey_replicaof(master.address)
    side.world.run_for(WAITED_MS)
    page = printed_status(side.cluster.each_up()[-1])
    assert side.is_writable or RESCUE in page or "SENTINEL FAILOVER mymaster" in page
