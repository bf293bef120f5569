"""A master that a durable switchover has promoted restarts detached, also without ``serve``."""

from __future__ import annotations

import pytest

from tests.sim.test_durable import assert_recovers, deployment, happened, master, servers, with_files
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Origin, ServerLink
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.crash_points import PlannedCrash
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.server import Delivery, FakeServer


def switch_over(made: Deployment) -> tuple[FakeServer, FakeServer]:
    old = master(made)
    made.failover(coordinated=True)
    made.advance_until(lambda: master(made) is not old, 30)
    assert_recovers(made)
    return old, master(made)


@pytest.mark.parametrize("served", [False, True])
def test_only_a_server_without_serve_saves_a_detach_address(served: bool) -> None:
    old, new = switch_over(with_files(served=served))
    assert new.configured_master == (old.address if served else detach_address.UNASSIGNED)


def test_a_restarted_master_does_not_copy_its_lagging_predecessor() -> None:
    made = with_files(served=False)
    old, new = switch_over(made)
    made.advance(4)
    made.cluster.cut.add((new.address.host, old.address.host))
    made.advance(0.3)
    made.kill(new.address)
    made.advance(0.2)
    made.cluster.cut.clear()
    made.restart(new.address)
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("fsync_ms", [200, 1000, 2000])
def test_a_slow_disk_is_written_before_the_pause(fsync_ms: int) -> None:
    """The leader may replace its silent connection once, and then repeats the command."""
    made = deployment()
    made.advance(20)
    for one in servers(made)[1:]:
        one.hardware = Hardware(fsync_ms=fsync_ms)
    switch_over(made)
    prepared, (paused,) = happened(made, e.CandidatePrepared), happened(made, e.WritersPaused)
    assert len(prepared) in (1, 2)
    assert paused.at_ms >= prepared[-1].at_ms + 2 * fsync_ms


def test_a_command_that_is_lost_with_its_connection_is_repeated(monkeypatch: pytest.MonkeyPatch) -> None:
    made, take = deployment(), FakeServer.take

    def lose_once(server: FakeServer, connection, item) -> Delivery:
        if not isinstance(item, fx.Repoint):
            return take(server, connection, item)
        monkeypatch.undo()
        server.kill_clients(caller=None)
        return Delivery.DONE

    monkeypatch.setattr(FakeServer, "take", lose_once)
    _, new = switch_over(made)
    assert new.configured_master == detach_address.UNASSIGNED


@pytest.mark.parametrize("replicas", [1, 2])
def test_the_target_of_an_abandoned_switchover_is_attached_after_a_restart(replicas: int) -> None:
    made = deployment(replicas=replicas)
    others = servers(made)[1:]
    for one in others:
        one.hardware = Hardware(fsync_ms=200)
    made.failover(coordinated=True)
    made.advance_until(lambda: any(one.configured_master == detach_address.UNASSIGNED for one in others), 5)
    made.kill("s1")
    made.advance(10)
    assert not happened(made, e.PromotionSent)
    (prepared,) = happened(made, e.CandidatePrepared)
    made.kill(prepared.address)
    made.restart(prepared.address)
    assert_recovers(made)


def test_a_late_fence_cannot_make_the_old_master_a_master_again() -> None:
    """The leader dies just after it has ordered the handover, so it closes no connection afterwards."""
    made = deployment()
    old, leader, other = master(made), made._sentinel("s1"), made._sentinel("s2")
    link = ServerLink(made.name, old.address)
    made.cluster.network.late[fx.SetFence] = 1000
    other._send(fx.SetFence(link, (), saves=False, restarts_from=detach_address.mark(0)))
    leader.planned_crash = PlannedCrash("after HandOver", 1)
    leader.ask(lambda n: i.SwitchoverAsked(n, made.name, None, 10_000, Origin()))
    made.advance_until(lambda: old.master is not None, 1)
    made.advance(1.5)
    assert old.master is not None
    assert_recovers(made)
