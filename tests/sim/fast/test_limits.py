"""What a simulated server refuses at its limits, what firewalls do to its connections, and how its keys expire."""

from __future__ import annotations

import pytest

from tests.sim.fast.bare import Caller, bare_servers, written
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.values import RefusalCounts
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.network import TURNED_AWAY
from trio_sentinel.wire import server_commands

HALF_A_MINUTE = Hardware(data_bytes=300_000_000, disk_bytes_per_s=10_000_000)


def test_at_maxclients_open_connections_work_and_no_closed_one_comes_back() -> None:
    cluster, master, replica = bare_servers()
    early = Caller(cluster, master)
    assert master.serves("10.0.9.1")
    master.limits.at_maxclients = True
    late = Caller(cluster, master)
    assert (late.heard, late.is_lost) == ([i.AccessDenied(late.link, TURNED_AWAY)], True)
    assert (master.serves("10.0.9.1"), master.serves("10.0.9.2")) == (True, False)
    early.send(fx.PollInfo(early.link), fx.DropReplicas(early.link))
    profile = read_profile(early.heard[0].text)
    assert profile.clients + 1 == profile.maxclients
    cluster.world.run_for(30_000)
    assert not replica.link_up
    master.limits.at_maxclients = False
    cluster.world.run_for(2000)
    assert replica.link_up


def test_client_kill_frees_the_slots_until_the_leak_has_taken_them_again() -> None:
    cluster, master, _ = bare_servers()
    master.limits.at_maxclients = True
    master.kill_clients(caller=None)
    assert not Caller(cluster, master).is_lost
    cluster.world.run_for(master.limits.refill_ms)
    assert Caller(cluster, master).is_lost


def test_above_maxmemory_a_master_refuses_writes_and_reports_why() -> None:
    cluster, master, _ = bare_servers()
    master.limits.above_maxmemory = True
    assert master.write() is None
    caller = Caller(cluster, master)
    caller.send(fx.PollInfo(caller.link))
    profile = read_profile(caller.heard[0].text)
    assert profile.maxmemory is not None
    assert profile.used_memory > profile.maxmemory


def test_a_master_counts_what_it_refuses_until_it_restarts() -> None:
    cluster, master, _ = bare_servers()
    master.limits.above_maxmemory = master.limits.at_maxclients = True
    master.write()
    for _attempt in range(2):
        Caller(cluster, master)
    assert master.info().refusal_counts == RefusalCounts(maxmemory=1, maxclients=2)
    master.kill()
    master.restart(cluster.new_id())
    assert master.info().refusal_counts == RefusalCounts()


@pytest.mark.parametrize(
    ("lines", "release", "is_demoted"),
    [
        (("MULTI", "SLAVEOF 10.0.0.9 6379", "EXEC"), (7, 2), False),
        (("MULTI", "SLAVEOF 10.0.0.9 6379", "EXEC"), (7, 4), True),
        (("SLAVEOF 10.0.0.9 6379", "MULTI", "CLIENT KILL TYPE normal", "EXEC"), (7, 2), True),
    ],
)
def test_above_maxmemory_the_commands_on_the_wire_decide_a_demotion(
    lines: tuple[str, ...], release: tuple[int, int], is_demoted: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    order = server_commands.Order(server_commands.commands(None, *(tuple(line.split()) for line in lines)), ())
    monkeypatch.setitem(server_commands.ORDERS, fx.Repoint, lambda *_: order)
    cluster, master, _ = bare_servers()
    master.limits.above_maxmemory, master.release = True, release
    caller, other = Caller(cluster, master), Caller(cluster, master)
    caller.send(fx.Repoint(caller.link, "10.0.0.9", 6379, abort_handover=False))
    assert (master.master is not None, other.is_lost) == (is_demoted, is_demoted)


@pytest.mark.parametrize("most_writes", [20, 45], ids=["during the transfer", "during the load"])
def test_a_full_resync_repeats_while_the_writes_overflow_the_output_buffer(most_writes: int) -> None:
    cluster, master, replica = bare_servers(HALF_A_MINUTE)
    master.limits.output_buffer_writes = master.backlog_writes = most_writes
    replica.kill()
    replica.restart(cluster.new_id(), empty=True)
    for _ in range(200):
        write = written(master)
        cluster.world.run_for(1000)
        assert not replica.has(write)
    assert (master.info().full_syncs or 0) >= 3
    cluster.world.run_for(130_000)
    assert replica.link_up
    assert replica.has(write)


@pytest.mark.parametrize("silently", [False, True])
def test_a_firewall_for_new_connections_stops_a_replica_only_after_its_link_is_closed(silently: bool) -> None:
    cluster, master, replica = bare_servers()
    cluster.network.block_new_connections(master.address.host, [replica.address.host], silently=silently)
    write = written(master)
    cluster.world.run_for(100)
    assert replica.has(write)
    master.dismiss_replicas()
    cluster.world.run_for(30_000)
    assert not replica.link_up


def test_forgotten_connections_are_silent_and_a_replica_notices_only_at_its_timeout() -> None:
    cluster, master, replica = bare_servers()
    old = Caller(cluster, master)
    cluster.network.forget_connections(master.address.host)
    new, write = Caller(cluster, master), written(master)
    for caller in (old, new):
        caller.send(fx.SendPing(caller.link))
    cluster.world.run_for(30_000)
    assert (len(old.heard), old.is_lost, len(new.heard)) == (0, False, 1)
    assert master.info().heard_ago_ms[0] >= 30_000
    assert master.good_replicas() == 0
    new.send(fx.DropReplicas(new.link))
    cluster.world.run_for(25_000)
    assert (master.info().replicas, replica.link_up, replica.has(write)) == ((), True, False)
    cluster.world.run_for(8000)
    assert replica.has(write)


def test_keys_expire_one_after_the_other_also_on_the_replica_and_during_a_restart() -> None:
    cluster, master, replica = bare_servers()
    master.set_expiring_keys(100, 0, spread_ms=100_000)
    last_write = master.offset
    cluster.world.run_for(30_000)
    assert replica.info().expiring_keys == pytest.approx(70, abs=1)
    assert master.offset == last_write
    master.shut_down()
    cluster.world.run_for(20_000)
    assert replica.info().expiring_keys == pytest.approx(70, abs=1)
    master.restart(cluster.new_id())
    assert master.info().expiring_keys == 50
    assert master.info().removed_keys == pytest.approx(20, abs=1)


def test_no_key_expires_while_writes_are_paused() -> None:
    cluster, master, _ = bare_servers()
    master.set_expiring_keys(5, 1000)
    master.pause(5000)
    cluster.world.run_for(4000)
    assert master.info().expiring_keys == 5
    cluster.world.run_for(2000)
    assert master.info().expiring_keys == 0
