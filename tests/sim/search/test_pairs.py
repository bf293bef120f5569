"""The search with pairs of faults."""

from __future__ import annotations

import math

import pytest

from tests.sim.properties.defects import DEFECTS
from tests.tools import pairs
from trio_sentinel.sim.search.faults.injector import FAULT_ACTIONS


@pytest.mark.long
def test_each_pair_of_faults_has_a_run() -> None:
    frequent = [frozenset(name for name, weight in one.weights if weight == 5) for one in pairs.all_options(0)]
    assert len(frequent) == len(set(frequent)) == math.comb(len(FAULT_ACTIONS) - 1, 2)


@pytest.mark.slow
def test_a_mistake_that_needs_two_faults_at_once_is_found_with_its_command(monkeypatch: pytest.MonkeyPatch) -> None:
    DEFECTS["whoever has the address of the chosen replica is the new master"].plant(monkeypatch)
    runs = (pairs.options_of(seed, ("operator failover", "address of others")) for seed in range(80, 120))
    found = next(filter(None, map(pairs.finding, runs)), "")
    assert found.startswith("property 37")
    assert "trio-sentinel simulate --replay '{" in found
