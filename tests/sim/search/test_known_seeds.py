"""Runs that no schedule reproduces. Any new message can change them, so one that passes by itself proves nothing."""

import pytest

from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import run_options

UNREPAIRED = {
    ("servers", 8500593): "a replica whose leader died after promoting it frees its backlog unseen, and is foreign",
    ("durable", 8500196): "without serve, the master's older file beats replicas that have caught up unseen",
    ("durable", 8500247): "restarted sentinels cannot place an old master that has freed its backlog unseen",
    ("durable", 8500668): "a master that has freed its backlog saves a dump without a position",
}


@pytest.mark.long
@pytest.mark.parametrize(
    ("profile", "seed"),
    [pytest.param(*run, marks=pytest.mark.xfail(reason=why, raises=AssertionError)) for run, why in UNREPAIRED.items()],
)
def test_a_run_breaks_no_property(profile: str, seed: int) -> None:
    assert run_options(draw(seed, profile)).broken is None
