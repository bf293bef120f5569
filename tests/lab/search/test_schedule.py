"""Days are reproducible, and a mistake in an edited one is named."""

from __future__ import annotations

import json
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


@pytest.mark.parametrize(
    ("of_day", "of_step", "message"),
    [
        ({"fsync_ms": [0, 0]}, {}, "3 to 7 hosts"),
        ({"fsync_ms": [0] * 8}, {}, "3 to 7 hosts"),
        ({"fsync_ms": [0, 0, -1]}, {}, "fsync_ms[2]"),
        ({"rounds": []}, {}, "`rounds` is empty"),
        ({"rounds": [{"steps": []}]}, {}, "missing required field `load`"),
        ({}, {"seconds": [-1]}, "seconds[0]"),
        ({}, {"seconds": [1e30]}, "time limit"),
        ({}, {"delay_s": -1}, "delay_s"),
        ({}, {"after_lines": -1}, "after_lines"),
        ({}, {"hosts": [3]}, "hosts from 0 to 2"),
        ({}, {"hosts": [1, 1], "seconds": [1, 2]}, "different hosts"),
    ],
)
def test_a_schedule_that_cannot_be_played_is_refused(tmp_path: Path, capsys, of_day, of_step, message) -> None:
    rounds = [{"load": "busy", "steps": [{"kind": "reboot", "hosts": [0], "seconds": [1]} | of_step]}]
    day = {"seed": 1, "setup": "durable", "server": "valkey", "fsync_ms": [0, 0, 0], "rounds": rounds} | of_day
    (path := tmp_path / "day.json").write_text(json.dumps(day))
    with pytest.raises(SystemExit, match="2"):
        main(["search", "--replay", str(path), "--help"])  # which ends the search if it accepts the schedule
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("hosts", [None, 3, 5])
def test_no_drawn_day_is_refused(tmp_path: Path, hosts: int | None) -> None:
    for seed in range(100):
        schedule.save(day := schedule.draw(seed, 6, hosts=hosts), tmp_path / "day.json")
        assert schedule.load(tmp_path / "day.json") == day
