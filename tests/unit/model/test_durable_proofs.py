"""A choice that durable mode calls proven keeps every confirmed write, for any mix of exact and inexact positions."""

from __future__ import annotations

from itertools import combinations_with_replacement, product

import pytest

from tests.unit.model.durable_views import MARKER, SERVERS, View, file, flushed, gone, running
from tests.unit.model.durable_worlds import Fate, One, World, facts, outcome
from trio_sentinel.model.servers.durable import copies, holders

KINDS = {
    "missing": lambda _: gone(),
    "file": file,
    "flushed": flushed,
    "rewritten": lambda _: flushed(0, rewritten=True),
    "counted": lambda has: running(MARKER.offset + 100 * has, tail=has),
    "uncounted": lambda has: running(MARKER.offset + 100 * has),
}
"""How a server appears that has so many bytes of writes after the marker."""
WRITTEN = (1, 2, 3)


def wrong_proofs(w):
    replicas = combinations_with_replacement(product(KINDS, WRITTEN), 2 * w)
    for master, others in product(KINDS, replicas):
        servers = [(master, max(WRITTEN)), *others]
        if sum(kind == "missing" for kind, _ in servers) <= w:
            view = View(*(KINDS[kind](has) for kind, has in servers))
            found = view.ask(copies.compare, view.detached, view.ask(holders.conditions, view.detached))
            confirmed = sorted(has for _, has in others)[-w]
            assert found.complete, servers
            if not found.rivals and any(servers[SERVERS.index(one)][1] < confirmed for one in found.complete):
                yield servers


@pytest.mark.parametrize("w", [1, pytest.param(2, marks=[pytest.mark.slow, pytest.mark.long])])
def test_no_proof_is_wrong(w) -> None:
    assert next(wrong_proofs(w), None) is None


def _without_growth(number, writes, life=0):
    """Each file was rewritten between the last INFO and the restart."""
    return facts(number, writes, life) | ({"aof_bytes": 100} if life else {})


@pytest.mark.parametrize("fate", [Fate.CRASH, Fate.RUNS])
def test_an_uncounted_replica_that_lags_behind_two_unequal_ones_is_not_promoted(fate, monkeypatch) -> None:
    """Where the growth of the files is known, the usual ranking would hide a wrong proof."""
    monkeypatch.setattr("tests.unit.model.durable_worlds.facts", _without_growth)
    replicas = One(fate, 21, is_rewritten=True), One(fate, 22), One(Fate.CRASH, 23), One(Fate.CRASH, 21)
    world = World(2, True, (One(Fate.GONE), *replicas), flushes=True)
    assert outcome(world).chosen.has >= world.confirmed
