"""Salvage in the profile "init": by a sentinel before a demotion, and by `serve` before a start."""

from __future__ import annotations

import pytest
from attrs import evolve

from trio_sentinel.model.servers.data import salvage as rules
from trio_sentinel.sim.cli.losses import show_losses
from trio_sentinel.sim.cli.screen import open_screen
from trio_sentinel.sim.fast import salvage, serve
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer
from trio_sentinel.sim.search.loss_totals import LossTotals
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.report import Report, fill
from trio_sentinel.sim.search.runs import build

OPTIONS = evolve(draw(1, "init"), lasting=0, write_ms=0, resync_ms=(5, 50))


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """The first server is partitioned and replaced, and has three writes that the others lack."""
    monkeypatch.setattr(salvage, "COPY_MS", (3000,))
    running = build(OPTIONS)
    running.world.run_for(6550)
    old, *others = running.servers.values()
    for other in others:
        running.cut.update({(old.address.host, other.address.host), (other.address.host, old.address.host)})
    for _ in range(3):
        running.network.meter.acknowledged(old.write())
    running.world.run_for(25_000)
    assert any(other.accepts_writes for other in others)
    return running


def heal_until_paused(cluster: Cluster) -> FakeServer:
    old = next(iter(cluster.servers.values()))
    cluster.cut.clear()
    for _ in range(3000):
        cluster.world.run_for(10)
        if old.paused:
            return old
    pytest.fail("no salvage began")


def salvaged_and_not(cluster: Cluster) -> tuple[int, int]:
    cluster.world.run_for(25_000)
    (loss,) = cluster.network.meter.losses()
    return loss.salvaged, loss.not_salvaged


def test_a_replaced_master_is_paused_salvaged_and_demoted(cluster: Cluster) -> None:
    old = heal_until_paused(cluster)
    cluster.world.run_for(2000)
    assert (old.paused, old.master) == (True, None)
    assert salvaged_and_not(cluster) == (3, 0)
    assert not old.paused


def test_the_pause_ends_by_itself_if_the_sentinels_die(cluster: Cluster) -> None:
    old = heal_until_paused(cluster)
    for sentinel in cluster.sentinels.values():
        sentinel.crash()
    cluster.world.run_for(13_000)
    assert (old.paused, old.master) == (False, None)


def test_an_outdated_decision_cancels_the_demotion(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    old = heal_until_paused(cluster)
    monkeypatch.setattr(rules, "is_current", lambda *_: False)
    cluster.world.run_for(4000)
    assert (old.paused, old.master) == (False, None)


@pytest.mark.long
@pytest.mark.parametrize(("keeps", "expected"), [(True, "3 salvaged, 0 not"), (False, "0 salvaged, 3 not")])
def test_serve_keeps_the_files(cluster: Cluster, keeps: bool, expected: str, monkeypatch, capsys) -> None:
    if not keeps:
        monkeypatch.setattr(serve, "master_has", lambda *_: True)
    monkeypatch.setattr(rules, "plan", lambda *_: None)
    old = next(iter(cluster.servers.values()))
    old.kill()
    cluster.cut.clear()
    old.restart(cluster.new_id())
    cluster.world.run_for(25_000)
    fill(report := Report(options=OPTIONS), cluster)
    (totals := LossTotals()).add(report)
    with open_screen(plain=True) as screen:
        show_losses({"init": totals}, screen)
    assert f"lost writes that a resync overwrote: {expected} salvaged" in capsys.readouterr().out
