"""Days are reproducible, and a mistake in an edited one is named."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from tests.lab.__main__ import main
from tests.lab.search import schedule
from tests.lab.search.steps import STEPS


def test_a_saved_day_is_the_one_that_its_seed_gives(tmp_path: Path) -> None:
    schedule.save(schedule.draw(7, 6), tmp_path / "day.json")
    assert schedule.load(tmp_path / "day.json") == schedule.draw(7, 6) != schedule.draw(8, 6)


def test_seeds_reach_every_step_and_every_deployment() -> None:
    days = [schedule.draw(seed, 6) for seed in range(200)]
    assert {step.kind for day in days for one in day.rounds for step in one.steps} == STEPS.keys()
    deployments = {(day.setup, len(day.fsync_ms), day.server) for day in days}
    assert deployments == {*product(("durable", "available"), (3, 5), schedule.SERVERS)}


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [('"kind": "', '"kind": "no-', "unknown kind"), ('"delay_s"', '"delay"', "`delay`"), ("}", "", "malformed")],
)
def test_a_wrong_schedule_is_refused_before_anything_runs(tmp_path: Path, capsys, old, new, message) -> None:
    schedule.save(schedule.draw(7, 2), path := tmp_path / "schedule.json")
    path.write_text(path.read_text().replace(old, new))
    with pytest.raises(SystemExit, match="2"):
        main(["search", "--replay", str(tmp_path)])
    assert message in capsys.readouterr().err
