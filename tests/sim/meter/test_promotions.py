"""Which promotions the meter calls needless or wrong. The sentinels do nothing here: the tests send their commands."""

from __future__ import annotations

import pytest

from tests.sim.meter.test_classes import Scene
from trio_sentinel.sim.meter.promotions import Flaw
from trio_sentinel.sim.meter.records import Origin


def flaws(scene: Scene, promoted, kind: Origin = Origin.FAILOVER) -> list[Flaw]:
    scene.meter.failover_begins("mymaster", kind, scene.master.address)
    scene.fail_over(promoted)
    return [one.flaw for one in scene.meter.flawed_promotions()]


@pytest.mark.parametrize(
    ("kind", "found"),
    [(Origin.FAILOVER, [Flaw.HEALTHY_MASTER]), (Origin.SERVE, [Flaw.HEALTHY_MASTER]), (Origin.FORCED, [])],
)
def test_only_an_operator_may_replace_a_healthy_master(kind: Origin, found: list[Flaw]) -> None:
    scene = Scene()
    assert flaws(scene, scene.one, kind) == found


@pytest.mark.parametrize(("empty", "found"), [(False, [Flaw.RETURNED_MASTER]), (True, [])])
def test_a_restarted_master_counts_if_it_has_all_writes(empty: bool, found: list[Flaw]) -> None:
    scene = Scene()
    scene.restart(scene.master, empty=empty)
    assert flaws(scene, scene.one) == found


@pytest.mark.parametrize(("promoted", "found"), [("one", [Flaw.BETTER_SERVER]), ("other", [])])
def test_the_replica_with_more_writes_must_be_promoted(promoted: str, found: list[Flaw]) -> None:
    scene = Scene()
    scene.leave_one_behind()
    assert flaws(scene, getattr(scene, promoted)) == found


def test_an_unreachable_replica_is_not_passed_over() -> None:
    scene = Scene()
    scene.leave_one_behind()
    scene.hide(scene.other, 2)
    assert flaws(scene, scene.one) == []
