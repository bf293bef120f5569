"""Property 46 holds each confirmed write to the promise of its configuration. The tests act for the sentinels."""

from __future__ import annotations

import pytest
from attrs import evolve

from trio_sentinel.sim.cli.command import main
from trio_sentinel.sim.days.common import day_of
from trio_sentinel.sim.fast.cluster import FakeServer
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.persistence import Disk
from trio_sentinel.sim.meter.records import Origin
from trio_sentinel.sim.properties.broken import Broken, Judgements, judging
from trio_sentinel.sim.search import durability
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import build
from trio_sentinel.sim.search.soaks import FAST_SIMULATION


class Scene:
    """The master and one replica have a confirmed write, which the other replica lacks."""

    def __init__(self, **changes: object) -> None:
        self.cluster = build(evolve(draw(1, "init"), write_ms=0, **changes))
        self.wait, self.meter = self.cluster.world.run_for, self.cluster.network.meter
        self.wait(6500)
        self.master, self.holder, self.lagging = self.cluster.servers.values()
        for sentinel in self.cluster.sentinels.values():
            sentinel.freeze(None)
        self.cluster.cut.add((self.master.address.host, self.lagging.address.host))
        self.write()

    def write(self) -> None:
        self.meter.acknowledged(self.master.write())
        self.wait(10)

    def restart(self, *servers: FakeServer, power: bool = False, empty: bool = False) -> None:
        for server in servers:
            server.kill(with_host=power)
        for server in servers:
            FakeServer.restart(server, self.cluster.new_id(), empty=empty)

    def promote_lagging(self) -> None:
        self.lagging.obey_replicaof(None)
        self.wait(10)

    def excuses(self) -> list[str]:
        with judging(judgements := Judgements()):
            durability.judge_writes(self.cluster, recovered=True)
        return [why for _, why in judgements.abstained]

    def assert_one_write_has_no_excuse(self) -> None:
        with pytest.raises(Broken, match="property 46: 1 confirmed"):
            self.excuses()


def test_the_durable_set_up_flushes_unless_everysec_is_chosen(capsys) -> None:
    for profile in ("init", "relay"):
        chosen = FAST_SIMULATION.with_profile(profile).with_appendfsync("everysec").draw(1)
        assert (draw(1, profile).dump_ms, chosen.dump_ms) == (0, 1000)
    assert (day_of(1, "durable").options.dump_ms, day_of(1, "durable", "everysec").options.dump_ms) == (0, 1000)
    with pytest.raises(SystemExit):
        main(["--profile", "mixed", "--appendfsync", "always"])
    assert "requires --profile init" in capsys.readouterr().err


def test_with_flushing_a_write_that_no_server_kept_is_a_finding(monkeypatch) -> None:
    scene = Scene()
    monkeypatch.setattr(Disk, "survives", lambda *_, **__: False)
    scene.restart(scene.master, scene.holder, power=True)
    scene.promote_lagging()
    scene.assert_one_write_has_no_excuse()


def test_with_everysec_a_power_failure_excuses_what_was_not_flushed() -> None:
    scene = Scene(dump_ms=1000)
    scene.restart(scene.master, scene.holder, power=True)
    scene.promote_lagging()
    assert scene.excuses() == [durability.UNFLUSHED]


def test_with_everysec_it_excuses_no_older_write() -> None:
    scene = Scene(dump_ms=1000)
    scene.wait(2100)
    scene.write()
    scene.master.kill(with_host=True)
    scene.holder.kill(with_host=True)
    scene.promote_lagging()
    scene.assert_one_write_has_no_excuse()


def test_a_power_failure_of_another_server_or_after_the_loss_is_no_excuse() -> None:
    scene = Scene(dump_ms=1000)
    scene.restart(scene.lagging, power=True)
    scene.promote_lagging()
    scene.restart(scene.master, power=True)
    scene.assert_one_write_has_no_excuse()


def test_destroyed_disks_excuse_a_write_only_if_no_copy_is_left() -> None:
    both, one = Scene(), Scene()
    both.restart(both.master, both.holder, empty=True)
    both.promote_lagging()
    assert both.excuses() == [durability.DESTROYED]
    one.restart(one.master, empty=True)
    one.promote_lagging()
    one.assert_one_write_has_no_excuse()


def test_a_disk_that_is_destroyed_after_it_was_passed_over_is_no_excuse() -> None:
    scene = Scene()
    scene.restart(scene.master, empty=True)
    scene.promote_lagging()
    scene.restart(scene.holder, empty=True)
    scene.assert_one_write_has_no_excuse()


@pytest.mark.parametrize(("dump_ms", "is_stored"), [(1000, False), (1000, True), (0, False)])
def test_only_everysec_excuses_a_crash_before_a_resynchronisation_is_stored(dump_ms: int, is_stored: bool) -> None:
    scene = Scene(dump_ms=dump_ms, valkey=False)
    scene.holder.hardware = Hardware(data_bytes=100_000_000)
    scene.holder.stream.replid = "another replication ID"
    scene.holder.lose_link()
    for _ in range(200):
        scene.wait(0 if scene.holder.rewrites_aof else 100)
    assert scene.holder.rewrites_aof
    scene.wait(5000 if is_stored else 0)
    scene.restart(scene.holder)
    scene.promote_lagging()
    if dump_ms and not is_stored:
        assert scene.excuses() == [durability.NOT_REWRITTEN]
    else:
        scene.assert_one_write_has_no_excuse()


def test_a_salvage_before_a_wrong_promotion_is_not_an_operators_choice() -> None:
    manual, salvaged = Scene(), Scene()
    manual.master.follow(manual.lagging.address)
    manual.lagging.follow(None)
    assert manual.excuses() == [durability.BY_OPERATOR]
    salvaged.lagging.follow(None)
    salvaged.lagging.obey_replicaof(salvaged.master.address)
    salvaged.promote_lagging()
    salvaged.assert_one_write_has_no_excuse()


def test_a_rescue_accepts_the_loss_and_a_forced_failover_does_not() -> None:
    rescued, forced = Scene(), Scene()
    for scene, origin in ((rescued, Origin.RESCUE), (forced, Origin.FORCED)):
        scene.meter.failover_begins("mymaster", origin)
        scene.promote_lagging()
    assert rescued.excuses() == [durability.BY_OPERATOR]
    forced.assert_one_write_has_no_excuse()


@pytest.mark.parametrize("weaker", [{"serve": False}, {"persistence": ("rdb",)}])
def test_the_weakest_promise_ends_when_more_than_w_servers_restart_before_they_catch_up(weaker: dict) -> None:
    together, in_turn = Scene(**weaker), Scene(**weaker)
    together.restart(together.holder, together.master)
    together.promote_lagging()
    assert together.excuses() == [durability.RESTARTED]
    in_turn.restart(in_turn.holder)
    in_turn.wait(8000)
    in_turn.restart(in_turn.master)
    in_turn.promote_lagging()
    in_turn.assert_one_write_has_no_excuse()
