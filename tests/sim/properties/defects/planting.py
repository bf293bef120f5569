"""A planted mistake, and options for runs in which it shows soon."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import attrs
import pytest

from trio_sentinel.model import engine
from trio_sentinel.model.invariants import Marks
from trio_sentinel.sim.search.options import Options

Patch = pytest.MonkeyPatch

FAILOVERS = (("kill server", 5), ("freeze server", 3), ("one-way cut", 2), ("isolate host", 2))
CRASHES = (*FAILOVERS, ("crash sentinel", 4), ("crash sentinel at a point", 8))
DISKS = (*FAILOVERS, ("failing disk", 6), ("crash sentinel", 2))
TORN = (("kill server", 8), ("operator failover", 4), ("torn write", 10), ("failing disk", 8), ("crash sentinel", 8))
CUTS = (("partition", 5), ("one-way cut", 5), ("isolate host", 5), ("kill server", 3))
ORDERS = (("operator set", 8), ("operator reset", 8), ("operator remove", 6), ("kill server", 2), ("crash sentinel", 4))
TOPOLOGY = (*FAILOVERS, ("replica follows another", 6), ("priorities", 3), ("partition", 2))

AVOIDABLE_LOSS = ("avoidable loss",)
LOST_WRITES = ("lost writes",)
SPLIT_BRAIN = ("split brain",)
"""In place of properties: the bug breaks none, and raises this figure of the loss meter."""


def short_run(seed: int, weights: tuple[tuple[str, int], ...] = FAILOVERS, **others: Any) -> Options:
    """Options with short times and frequent faults."""
    chosen: dict[str, Any] = {
        "sentinels": 3,
        "quorum": 2,
        "replicas": 2,
        "down_after_ms": 1000,
        "failover_timeout_ms": 3000,
        "pause_ms": 1500,
        "faults_ms": 30_000,
        "weights": weights,
    }
    return Options(seed=seed, **(chosen | others))


@attrs.frozen
class Defect:
    """A planted mistake, the properties that may find it, and the options of its runs."""

    plant: Callable[[Patch], None]
    properties: tuple[str, ...]
    weights: tuple[tuple[str, int], ...] = FAILOVERS
    others: tuple[tuple[str, Any], ...] = ()


def without_assertions(patch: Patch) -> None:
    """Switch off the assertions of the engine, so that the checkers must find the mistake."""
    patch.setattr(engine, "check_state", lambda state, master: None)
    patch.setattr(engine, "check_parallel_syncs", lambda master: None)
    patch.setattr(engine.waits, "check_selection", lambda s, master, address: None)
    patch.setattr(Marks, "check", lambda self, state, master: None)
