"""Each saved schedule holds with several sets of random numbers. Those in ``limits/`` wait for an operator."""

from pathlib import Path

import pytest
from attrs import evolve

from tests.sim.days.scripted import verdict_on
from trio_sentinel.sim.days.day import Fault, Kind, Role
from trio_sentinel.sim.days.playback import failures, play
from trio_sentinel.sim.days.saved import SavedDay, parse

pytestmark = pytest.mark.slow

FOLDER = Path(__file__).with_name("schedules")
VARIANTS = range(3)
KNOWN_BUGS: dict[str, str] = {
    "marker-without-backlog": "a guess passes over a running replica whose only marker is in its base file"
}


def names(pattern: str) -> list:
    found = (str(path.relative_to(FOLDER).with_suffix("")) for path in sorted(FOLDER.glob(pattern)))
    marks = {name: pytest.mark.xfail(reason=why, raises=AssertionError) for name, why in KNOWN_BUGS.items()}
    return [pytest.param(name, marks=marks.get(name, ())) for name in found]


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
