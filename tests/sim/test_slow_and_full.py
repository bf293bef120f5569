"""A slow disk, a slow link or a full server makes a failover slower, never impossible (decisions/0023)."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.sim.test_durable import cut, happened, master, report, servers
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.wording import Step
from trio_sentinel.model.values import Origin
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.hardware import Hardware
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.server import FakeServer

DOWN_AFTER_S = 5
both_modes = pytest.mark.parametrize("durable", [0, 1], ids=["default", "durable"])


def deployment(durable: int = 0, **options) -> Deployment:
    made = Deployment(**{"down_after_s": DOWN_AFTER_S, "failover_timeout_s": 60, "durable": durable, **options})
    for server in servers(made):
        server.repl_timeout_ms = 60_000
    made.start_writing()
    made.advance(2)
    return made


def lose_master_host(made: Deployment) -> None:
    made.kill(servers(made)[0].address, power=True)
    made.kill("s1", power=True)


def until_writable(made: Deployment, timeout_s: float) -> float:
    return made.advance_until(lambda: master(made).accepts_writes and master(made).responds, timeout_s)


def assert_one_master(made: Deployment) -> None:
    """It stays the master, and all others follow it."""
    chosen = master(made)
    made.advance(120)
    assert master(made) is chosen
    assert chosen.accepts_writes
    assert all(one.master == chosen.address and one.link_up for one in servers(made) if one.up and one is not chosen)


# ---------------------------------------------------------------- time limits


@pytest.mark.long
@both_modes
@pytest.mark.parametrize("fsync_s", [1.5, 4])
def test_a_server_that_saves_its_role_is_waited_for(durable: int, fsync_s: float) -> None:
    made = deployment(durable)
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=int(1000 * fsync_s))
    lose_master_host(made)
    rewrites = 2 if durable else 1  # to detach, and to attach
    assert until_writable(made, 60) < DOWN_AFTER_S + rewrites * 2 * fsync_s + 1.5
    assert (len(happened(made, e.LeaderElected)), len(happened(made, e.PromotionSent))) == (1, 1)
    assert_one_master(made)


@pytest.mark.long
@both_modes
@pytest.mark.parametrize("fsync_s", [6, 15])
def test_a_disk_that_outlasts_the_limit_costs_retries_but_not_the_failover(durable: int, fsync_s: int) -> None:
    made = deployment(durable)
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=1000 * fsync_s)
    lose_master_host(made)
    until_writable(made, 400)
    assert any(one.timed_out for one in happened(made, e.FailoverAborted))
    assert_one_master(made)


@pytest.mark.long
@both_modes
@pytest.mark.parametrize("fsync_s", [2, 15])
def test_status_names_a_server_that_saves_its_role(durable: int, fsync_s: int) -> None:
    made = deployment(durable)
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=1000 * fsync_s)
    lose_master_host(made)
    named = set()
    for _ in range(400):
        made.advance(0.5)
        if master(made).accepts_writes and master(made).responds:
            break
        for name in ("s2", "s3"):
            told = report(made, name)
            if (found := told.diagnosis) is None:
                continue
            assert "REPLICAOF" not in " ".join([found.step, *(one.hint for one in told.problems)])
            assert found.step != Step.COMPARE_SENTINELS.text
            assert fsync_s > 2 or "rescue" not in found.command + found.fallback_command
            named |= {name} if "CONFIG REWRITE" in found.cause.text else set()
    assert named == {"s2", "s3"}


def test_a_promotion_that_succeeds_late_is_used_at_once() -> None:
    made = deployment()
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=6000)
    lose_master_host(made)
    assert until_writable(made, 60) < DOWN_AFTER_S + 12 + 1.5
    assert master(made).address == happened(made, e.PromotionSent)[0].address


@pytest.mark.long
@both_modes
@pytest.mark.parametrize("save_s", [3, 10])
def test_sentinels_with_slow_disks_elect_a_leader(durable: int, save_s: int) -> None:
    made = deployment(durable)
    for sentinel in made.cluster.sentinels.values():
        sentinel.save_ms = (1000 * save_s, 1000 * save_s)
    lose_master_host(made)
    until_writable(made, DOWN_AFTER_S + 12 * save_s)
    assert_one_master(made)


@pytest.mark.long
@both_modes
def test_a_round_trip_of_three_seconds_does_not_prevent_a_failover(durable: int) -> None:
    made = deployment(durable)
    made.cluster.network.latency_ms = (1500, 1500)
    made.advance(10)
    lose_master_host(made)
    until_writable(made, 120)


def test_servers_that_have_started_long_before_the_sentinels_stay_members_when_they_are_detached() -> None:
    """As when a sentinel's unit waits until its server has loaded."""
    made = deployment(1)
    for server in servers(made):
        server.disk.mode = Persistence.AOF
    made.advance(15)
    for place in (*made.sentinels, *made.servers):
        made.kill(place, power=True)
    for place in made.servers:
        made.restart(place)
    made.advance(300)
    for place in made.sentinels:
        made.restart(place)
    until_writable(made, 60)


def test_a_slow_link_and_a_slow_disk_cost_no_second_promotion() -> None:
    made = deployment()
    made.cluster.network.latency_ms = (500, 500)
    for server in servers(made):
        server.hardware = Hardware(fsync_ms=1500)
    made.advance(10)
    lose_master_host(made)
    until_writable(made, 60)
    assert len(happened(made, e.PromotionSent)) == 1


def test_a_switchover_whose_votes_are_late_is_retried() -> None:
    made = deployment()
    made.cluster.network.latency_ms = (1200, 1200)
    made.advance(10)
    made._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 60_000, Origin()))
    made.advance_until(lambda: master(made) is not servers(made)[0], 60)


# ---------------------------------------------------------------- connections


@pytest.mark.parametrize("dead_sentinel", [False, True])
def test_stalled_replicas_keep_their_connections_to_a_full_master(dead_sentinel: bool) -> None:
    made = deployment(1)
    first, *replicas = servers(made)
    if dead_sentinel:
        made.kill("s3", power=True)
    first.limits.at_maxclients = True
    for replica in replicas:
        made.freeze(replica.address)
    made.advance(8)
    assert not first.accepts_writes
    for replica in replicas:
        made.thaw(replica.address)
    made.advance(2)
    assert first.accepts_writes


@pytest.mark.long
def test_clients_are_disconnected_ever_more_rarely_while_that_lets_no_replica_in(monkeypatch) -> None:
    made, kills = deployment(1), []
    first = servers(made)[0]
    monkeypatch.setattr(type(first), "kill_clients", lambda server, caller: kills.append(server))
    counts = []
    for _ in range(2):
        first.limits.at_maxclients = True
        first.dismiss_replicas()
        for seconds in (40, 200, 120):
            kills.clear()
            made.advance(seconds)
            counts.append(kills.count(first) / len(made.sentinels))
        first.limits.at_maxclients = False
        made.advance(15)
        assert first.accepts_writes
    assert counts[0] == counts[3] == 4
    assert 1 <= counts[2] <= 2


@both_modes
def test_a_full_master_is_not_replaced_for_a_short_stall(durable: int) -> None:
    made = deployment(durable)
    first = servers(made)[0]
    first.limits.at_maxclients = True
    made.advance(20)
    made.freeze(first.address)
    made.advance(DOWN_AFTER_S - 1)
    made.thaw(first.address)
    made.advance(20)
    assert master(made) is first


@both_modes
def test_replicas_reconnect_after_a_firewall_has_forgotten_their_links(durable: int) -> None:
    made = deployment(durable)
    first, *replicas = servers(made)
    made.cluster.network.forget_connections(first.address.host)
    made.advance(10 if durable else 20)  # the default mode asks the master for INFO every ten seconds
    write = made.write(first.address)
    made.advance(1)
    assert all(replica.has(write) for replica in replicas)
    assert {one.address for one in happened(made, e.ReplicaReconnected)} == {one.address for one in replicas}


def restart_master_behind_a_forgetful_firewall(made: Deployment, *, empty: bool) -> None:
    first = servers(made)[0]
    made.cluster.network.forget_connections(first.address.host)
    made.kill(first.address)
    made.restart(first.address, empty=empty)


def test_replicas_reconnect_whose_links_have_outlasted_the_master_process() -> None:
    made = deployment()
    first, *replicas = servers(made)
    first.disk.mode = Persistence.AOF
    restart_master_behind_a_forgetful_firewall(made, empty=False)
    made.advance(20)
    write = made.write(first.address)
    made.advance(1)
    assert master(made) is first
    assert all(replica.has(write) for replica in replicas)


def test_such_a_link_is_kept_while_the_replica_may_have_to_replace_the_master() -> None:
    made = deployment()
    first, *replicas = servers(made)
    for replica in replicas:
        replica.priority = 0  # so the master is not marked as down
    write = made.write(first.address)
    made.advance(11)
    restart_master_behind_a_forgetful_firewall(made, empty=True)
    made.advance(18)
    assert all(replica.has(write) for replica in replicas)


@pytest.mark.long
@both_modes
@pytest.mark.parametrize("stalled", [0, 1])
def test_a_link_is_not_closed_for_a_process_that_stalls(durable: int, stalled: int) -> None:
    made = deployment(durable, down_after_s=30)
    for _ in range(5):
        made.freeze(servers(made)[stalled].address)
        made.advance(12.3)
        made.thaw(servers(made)[stalled].address)
        made.advance(0.1)
    assert happened(made, e.ReplicaReconnected) == []


@pytest.mark.parametrize("obstacle", ["maxclients", "backlog", None])
def test_a_partitioned_link_is_kept_only_if_a_new_one_would_not_continue(obstacle: str, monkeypatch) -> None:
    made = deployment()
    first, replica, _ = servers(made)
    if obstacle == "maxclients":
        first.limits.at_maxclients = True
    elif obstacle == "backlog":
        info = FakeServer.info
        monkeypatch.setattr(FakeServer, "info", lambda self: replace(info(self), backlog_bytes=100))
    cut(made, first.address.host, replica.address.host)
    made.advance(30)
    assert replica.link_up == (obstacle is not None)


def test_a_replaced_master_above_maxmemory_is_demoted() -> None:
    made = deployment()
    first = servers(made)[0]
    first.limits.above_maxmemory, first.release, first.valkey = True, (7, 0), False
    made.freeze(first.address)
    made.advance(10)
    made.thaw(first.address)
    made.advance(3)
    assert first.master == master(made).address


# ---------------------------------------------------------------- waits


def without_power(durable: int, mode: Persistence, stop: str = "power failure", of_master=None) -> Deployment:
    """All hosts go down, and that of the master stays off."""
    made = deployment(durable)
    for server in servers(made):
        server.disk.mode, server.disk.period_ms = (of_master or mode) if server.master is None else mode, 1000
        server.disk.file = None
    made.advance(15)
    first, *replicas = servers(made)
    for replica in replicas:
        made.kill(replica.address, power=True)
    if stop.startswith("replicas first"):
        made.advance(2.5)
    made.freeze(first.address) if stop == "frozen" else made.kill(first.address, power=not stop.endswith("crash"))
    for sentinel in made.cluster.sentinels.values() if stop in ("power failure", "shutdown") else ():
        sentinel.shut_down() if stop == "shutdown" else sentinel.crash(with_host=True)
    made.advance(2)
    for place in ("s2", "s3", *(replica.address for replica in replicas)):
        made.restart(place)
    return made


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "stop", "waits"),
    [
        (Persistence.AOF, "power failure", False),
        (Persistence.AOF, "servers only", False),
        (Persistence.AOF, "replicas first", False),
        (Persistence.AOF, "replicas first, then a crash", True),
        (Persistence.AOF, "shutdown", False),
        (Persistence.RDB, "power failure", False),
        (Persistence.RDB, "shutdown", False),
    ],
)
def test_a_master_that_may_have_outlived_its_replicas_is_waited_for_only_if_it_cannot_be_serving(
    mode: Persistence, stop: str, waits: bool
) -> None:
    """A master without power cannot be told from a partitioned one, which would accept writes in vain meanwhile."""
    took_s = until_writable(without_power(0, mode, stop), 60)
    assert took_s > 20 if waits else took_s < DOWN_AFTER_S + 2


def test_a_master_without_a_file_is_not_waited_for_after_a_power_failure() -> None:
    made = without_power(0, Persistence.NONE)
    assert until_writable(made, 60) < DOWN_AFTER_S + 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("stop", "of_master"),
    [("power failure", Persistence.RDB), ("frozen", None), ("servers only", None), ("shutdown", None)],
)
def test_an_empty_replica_is_not_promoted_over_a_master_that_may_have_data(stop: str, of_master) -> None:
    made = without_power(0, Persistence.NONE, stop, of_master)
    made.advance(400)
    assert happened(made, e.PromotionSent) == []
    found = report(made, "s2")
    assert "rescue" not in found.diagnosis.command, "the master has the only copy, so it comes first"
    assert "rescue" in repr(found.diagnosis)


def test_an_empty_deployment_gets_a_master_after_a_power_failure() -> None:
    made = Deployment(down_after_s=DOWN_AFTER_S)
    for server in servers(made):
        server.disk.mode, server.disk.file = Persistence.NONE, None
    made.advance(15)
    assert not servers(made)[0].info().keys
    for place in (*made.servers, "s1", "s2", "s3"):
        made.kill(place, power=True)
    for place in (*made.servers[1:], "s2", "s3"):
        made.restart(place)
    assert until_writable(made, 60) < DOWN_AFTER_S + 22


@pytest.mark.long
@pytest.mark.parametrize("kills", [1, 3])
def test_a_sentinel_that_is_killed_during_a_partition_assumes_no_power_failure(kills: int) -> None:
    made = without_power(0, Persistence.NONE, "servers only")
    made.advance(DOWN_AFTER_S + 1)
    for _ in range(kills):
        made.kill("s3")
        made.restart("s3")
        made.advance(2)
    made.advance(200)
    assert happened(made, e.PromotionSent) == []


def test_a_sentinel_in_a_minority_reports_no_replica_as_wiped() -> None:
    made = deployment()
    for server in servers(made):
        server.disk.mode, server.disk.file = Persistence.NONE, None
    made.advance(15)
    for place in (*made.servers, "s1", "s2", "s3"):
        made.kill(place, power=True)
    for place, is_wiped in (("s1", False), ("s2", True)):
        made.restart(place)
        made.advance(DOWN_AFTER_S + 1)
        assert [one.wiped for one in report(made, "s1").replicas] == [is_wiped] * 2


def test_the_wait_of_durable_mode_says_when_it_ends_and_offers_no_rescue() -> None:
    made = without_power(1, Persistence.AOF)
    made.advance(DOWN_AFTER_S + 1)
    found = report(made, "s2")
    assert found.diagnosis.cause.code == "awaits-data"
    assert 3 <= float(found.diagnosis.cause.fields["left"].split()[0]) <= 4.5
    assert not found.diagnosis.needs_operator
    assert "rescue" not in repr(found).replace("rescued=None", "")
    assert until_writable(made, 60) < 6


@pytest.mark.long
def test_a_wait_for_a_loading_server_has_its_estimate() -> None:
    made = without_power(1, Persistence.AOF)
    servers(made)[0].restart(made.cluster.new_id(), loading_ms=60_000)
    made.advance(DOWN_AFTER_S + 10)
    found = report(made, "s2")
    assert found.diagnosis.step.endswith("(loading needs about 44 s more)")
    assert "rescue" not in repr(found).replace("rescued=None", "")
