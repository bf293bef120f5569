"""Durable mode in whole simulated deployments: one story for each part of the rule."""

from __future__ import annotations

from unittest import mock

import pytest
from msgspec.structs import replace

from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.records.override_kinds import Forget, Pause
from trio_sentinel.model.servers.data import salvage
from trio_sentinel.model.servers.durable import detach_address, fence, membership, originals
from trio_sentinel.model.settings import ExtraSettings, Salvage
from trio_sentinel.model.values import Address, Origin, Position, ServerLink
from trio_sentinel.reports.cluster import best_informed
from trio_sentinel.reports.status import MasterReport, status
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.server import Copy, FakeServer
from trio_sentinel.sim.properties import durable
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import run_options


def deployment(*, replicas: int = 2, durable_replicas: int = 1, **options) -> Deployment:
    """A client writes, and the run fails as soon as two masters accept writes."""
    made = Deployment(replicas=replicas, durable=durable_replicas, **options)
    made.cluster.add_meter()
    durable.begin(made.cluster)
    made.start_writing()
    made.advance(2)
    return made


def servers(made: Deployment) -> list[FakeServer]:
    return list(made.cluster.servers.values())


def master(made: Deployment) -> FakeServer:
    return made.cluster.servers[made.master_address("s2")]


def cut(made: Deployment, one: str, other: str) -> None:
    made.cluster.cut.update({(one, other), (other, one)})


def report(made: Deployment, name: str = "s1") -> MasterReport:
    sentinel = made._sentinel(name)
    return status(sentinel.engine.state, sentinel.engine.observations, sentinel.clock_ms()).masters[0]


def override(made: Deployment, what, length_ms: int = 600_000) -> None:
    ask = made._sentinel("s1").ask
    ask(lambda n: i.StandingOrderAsked(request=n, what=what, length_ms=length_ms, origin=Origin(), wall_ms=1))


def happened(made: Deployment, kind: type) -> list:
    return [one.event for one in made.events if isinstance(one.event, kind)]


def assert_recovers(made: Deployment) -> None:
    """All servers replicate from one master that accepts writes, and has every confirmed one."""

    def is_whole() -> bool:
        chosen = master(made)
        others = (one for one in servers(made) if one is not chosen and one.up)
        return chosen.accepts_writes and all(one.master == chosen.address and one.link_up for one in others)

    made.advance_until(is_whole, 60)
    made.advance(1)
    assert [loss.text() for loss in made.cluster.network.meter.losses() if loss.confirmed] == []


def with_a_lagging_replica(**options) -> tuple[Deployment, FakeServer, FakeServer, FakeServer]:
    made = deployment(**options)
    first, confirming, lagging = servers(made)
    cut(made, first.address.host, lagging.address.host)
    made.advance(2)
    return made, first, confirming, lagging


# ---------------------------------------------------------------- the fence


def test_every_server_is_fenced_and_restarts_as_a_replica() -> None:
    made = deployment()
    assert {(one.min_replicas, one.max_lag_s, one.ping_ms) for one in servers(made)} == {(1, 2, 1000)}
    assert all(one.configured_master is not None for one in servers(made))
    assert sum(event.restarts_detached for event in happened(made, e.FenceSet)) >= 1
    assert report(made).durable == 1
    assert not report(made).degraded


def test_without_the_setting_no_server_is_configured(monkeypatch: pytest.MonkeyPatch) -> None:
    sent = set()
    take = FakeServer.take
    monkeypatch.setattr(FakeServer, "take", lambda self, *args: (sent.add(type(args[1])), take(self, *args))[1])
    deployment(durable_replicas=0).advance(30)
    assert sent == {fx.SendPing, fx.PollInfo, fx.SayHello, fx.ReadSettings}


def test_a_fence_that_somebody_removes_is_set_again_but_not_during_a_pause() -> None:
    made = deployment()
    master(made).configure({"min-replicas-to-write": "0"})
    made.advance(11)
    assert master(made).min_replicas == 1
    override(made, Pause(master=made.name))
    made.advance(1)
    master(made).configure({"min-replicas-to-write": "0"})
    made.advance(30)
    assert master(made).min_replicas == 0


@pytest.mark.long
def test_a_master_that_cannot_save_is_reported_and_left_alone_until_it_is_a_replica() -> None:
    made = deployment()
    first, error = master(made), f"{fence.REWRITE_ERROR}: Read-only file system"
    for name in ("s1", "s2", "s3"):  # as if each had sent the fence
        sentinel = made._sentinel(name)
        sentinel.engine.observations.servers[
            made.name, first.address
        ].durability.settings_set_at_ms = sentinel.clock_ms()
        sentinel.feed(i.SettingHeard(ServerLink(made.name, first.address), error=error))
    before = len(happened(made, e.FenceSet))
    made.advance(100)
    assert [one.fields["error"] for one in report(made).problems] == [error]
    assert [one.error for one in happened(made, e.FenceFailed)] == [error] * 3, "each sentinel logs it once"
    assert len(happened(made, e.FenceSet)) == before
    made.kill(first.address)
    made.advance(10)
    made.restart(first.address)
    made.advance(20)
    assert report(made).problems == ()


def test_a_master_whose_file_was_reset_gets_its_replicaof_line_again_immediately() -> None:
    made = deployment(down_after_s=30)
    first = master(made)
    first.saved_settings, first.configured_master = {**first.settings, **originals.DEFAULTS}, None
    override(made, Pause(master=made.name), length_ms=5000)
    made.advance(1)
    made.kill(first.address)
    made.restart(first.address)
    made.advance(15)
    assert master(made).min_replicas == 1
    assert all(one.configured_master is not None for one in servers(made))


@pytest.mark.long
@pytest.mark.parametrize(("down_after_s", "longest_s"), [(1, 5.6), (5, 7.5), (10, 11)])
def test_a_partitioned_master_refuses_writes_before_another_is_promoted(down_after_s: float, longest_s: float) -> None:
    made = deployment(down_after_s=down_after_s)
    old = master(made)
    made.partition([old.address, "s1"])
    took_s = made.advance_until(lambda: master(made) is not old)
    assert not old.accepts_writes
    assert master(made).accepts_writes, "clients get the address when it accepts writes"
    assert took_s <= longest_s
    made.heal()
    assert_recovers(made)


def test_a_master_that_refuses_writes_closes_its_dead_links_if_an_election_could_be_missed(monkeypatch) -> None:
    # A simulated master loses a link as soon as the replica reconnects. A real one does not hear of that here.
    monkeypatch.setattr("trio_sentinel.model.decide.silent_links.SILENT_MS", 60_000)
    made = deployment(down_after_s=30)
    first, second, third = servers(made)
    with mock.patch.object(FakeServer, "dismiss_replicas", side_effect=first.dismiss_replicas) as dismiss:
        cut(made, first.address.host, second.address.host)
        made.advance(6)
        assert not dismiss.called
        cut(made, first.address.host, third.address.host)
        made.advance(6)
        assert not dismiss.called, "all sentinels hear each other"
        made.partition([first.address, "s1"])
        made.advance(4)
    assert dismiss.called
    made.heal()
    assert_recovers(made)


def test_a_replaced_master_closes_its_dead_links_although_this_sentinel_has_not_voted(monkeypatch) -> None:
    made = deployment(down_after_s=5)
    first, *replicas = servers(made)
    s1, s2, s3 = (made._sentinel(name).address.host for name in ("s1", "s2", "s3"))
    for host in (s3, *(one.address.host for one in replicas)):
        cut(made, first.address.host, host)
        cut(made, s1, host)
    for server in servers(made):  # it votes, and cannot lead
        cut(made, server.address.host, s2)
    made.advance(4)
    info, listed = FakeServer.info, {"replicas": first.info().replicas, "heard_ago_ms": (4000, 4000)}
    # A real master lists a detached replica until repl-timeout.
    monkeypatch.setattr(FakeServer, "info", lambda self: replace(info(self), **listed) if self is first else info(self))
    with mock.patch.object(FakeServer, "dismiss_replicas", autospec=True) as dismiss:
        made.advance_until(lambda: mock.call(first) in dismiss.call_args_list, 30)
    assert made.master_address("s1") != first.address


@pytest.mark.parametrize(("down_after_s", "is_dropped"), [(30, False), (5, True)])
def test_replicas_beyond_the_backlog_are_disconnected_only_if_an_election_is_likely(down_after_s, is_dropped) -> None:
    made = deployment(down_after_s=down_after_s)
    old = master(made)
    old.backlog_writes = 2
    made.partition([old.address, "s1"])
    with mock.patch.object(FakeServer, "dismiss_replicas", autospec=True) as dismiss:
        made.advance(9)
    assert (mock.call(old) in dismiss.call_args_list) is is_dropped


def test_a_sentinel_with_a_majority_does_not_disconnect_replicas_beyond_the_backlog() -> None:
    made = deployment(down_after_s=5)
    first, *replicas = servers(made)
    first.backlog_writes = 2
    for replica in replicas:
        cut(made, first.address.host, replica.address.host)
    with mock.patch.object(FakeServer, "dismiss_replicas", autospec=True) as dismiss:
        made.advance(9)
    assert not dismiss.called


def test_a_sentinel_on_the_minority_side_closes_them_before_the_fence_closes() -> None:
    made = deployment(down_after_s=3.5)
    old = master(made)
    for host in [one.address.host for one in (*servers(made)[1:], made._sentinel("s2"), made._sentinel("s3"))]:
        cut(made, old.address.host, host)
        cut(made, made._sentinel("s1").address.host, host)
    with mock.patch.object(FakeServer, "dismiss_replicas", autospec=True) as dismiss:
        made.advance_until(lambda: mock.call(old) in dismiss.call_args_list, 4)
    assert old.accepts_writes


def test_a_master_that_refuses_connections_is_not_taken_for_dead_while_a_replica_has_its_link() -> None:
    """A firewall may refuse the sentinels."""
    made = deployment()
    engine = made._sentinel("s1").engine
    s = situation_at(engine.state, engine.observations, made._sentinel("s1").clock_ms())
    known = s.state.masters[made.name]
    s.server(known).durability.refuses_connections = True
    assert not fence.have_masters_stopped(s, known, [*known.replicas])


def test_a_master_whose_process_is_gone_is_not_waited_for() -> None:
    made = deployment()
    old = master(made)
    made.kill(old.address)
    assert made.advance_until(lambda: master(made) is not old) < 1.3


def test_a_master_that_only_the_sentinels_cannot_reach_is_cut_off_from_its_replicas() -> None:
    made = deployment()
    old = master(made)
    for sentinel in made.cluster.sentinels:
        cut(made, sentinel, old.address.host)
    made.advance_until(lambda: master(made) is not old)
    made.heal()
    assert_recovers(made)


# ---------------------------------------------------------------- the choice


@pytest.mark.long
def test_no_failover_while_the_replica_that_confirmed_is_away() -> None:
    made, first, confirming, _ = with_a_lagging_replica()
    made.freeze(confirming.address)
    made.advance(1.5)
    made.kill(first.address)
    made.advance(120)
    (reason,) = report(made).failover.reasons
    assert (reason.code, reason.fields["servers"]) == ("missing-replica", str(confirming.address))
    assert not happened(made, e.FailoverStarted)
    made.thaw(confirming.address)
    assert made.advance_until(lambda: master(made) is confirming) < 7
    assert_recovers(made)


@pytest.mark.long
def test_rescue_accepts_the_loss() -> None:
    made, first, confirming, lagging = with_a_lagging_replica()
    made.kill(confirming.address)
    made.kill(first.address)
    made.advance(10)
    made._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 10_000, Origin(), rescue=True))
    made.advance_until(lambda: master(made) is lagging, 10)
    made.advance(2)
    assert "not-writable" in [problem.code for problem in report(made).problems]


@pytest.mark.long
@pytest.mark.parametrize("replicas", [1, 2])
def test_rescue_keeps_a_restarted_master_that_has_the_most(replicas: int) -> None:
    made = deployment(replicas=replicas)
    first, confirming, *lagging = servers(made)
    for one in lagging:
        cut(made, first.address.host, one.address.host)
    made.advance(2)
    made.kill(confirming.address)
    made.kill(first.address)
    made.restart(first.address)
    made.advance(10)
    answers = []
    made._sentinel("s1").ask(lambda n: i.SwitchoverAsked(n, made.name, None, 9000, Origin(), True), answers.append)
    made.advance(10)
    assert [(one.error, one.moved.new) for one in answers] == [(None, first.address)]
    assert first.master is None
    assert made.writes.lost == 0


def test_a_sentinel_that_has_missed_a_new_replica_does_not_fail_over_without_it() -> None:
    made = deployment(quorum=1)
    first, *old = servers(made)
    cut(made, made._sentinel("s1").address.host, first.address.host)
    made._sentinel("s1").engine.state.masters[made.name].settings = replace(made.settings, down_after_ms=8000)
    added = made.cluster.add_server("192.0.2.9", first.address, master_name=made.name)
    made.advance(3)
    for one in old:
        cut(made, first.address.host, one.address.host)
    made.advance(30)
    assert master(made) is first
    assert report(made).failover.reasons[0].fields["servers"] == str(added.address)


def test_a_new_replica_in_its_first_synchronisation_does_not_prevent_a_failover() -> None:
    made = deployment()
    made.advance(30)
    first = master(made)
    added = made.cluster.add_server("192.0.2.9", master_name=made.name)
    added.kill()
    added.configured_master, added.resync_ms = first.address, (60_000, 60_000)
    added.restart(made.cluster.new_id(), empty=True)
    made.advance(4)
    assert knows(made, added.address)
    made.kill(first.address)
    made.advance_until(lambda: master(made) is not first, 5)


@pytest.mark.parametrize("name", ["s1", "s2", "s3"])
def test_status_prefers_the_report_of_a_sentinel_in_durable_mode(name: str) -> None:
    made = deployment()
    reports = {one: replace(report(made, one), durable=int(one == name)) for one in ("s1", "s2", "s3")}
    assert best_informed(reports) is reports[name]


def test_while_sentinels_differ_the_lowest_setting_counts() -> None:
    made = deployment(replicas=4)
    made._sentinel("s1").engine.state.extras = ExtraSettings(durable={made.name: 2})
    before = len(happened(made, e.FenceSet))
    made.advance(30)
    assert len(happened(made, e.FenceSet)) == before


@pytest.mark.long
def test_a_replica_that_refuses_to_attach_is_told_less_and_less_often() -> None:
    made = deployment()
    _, second, third = servers(made)
    third.follow(second.address)
    third.refuses_orders = True
    made.advance(60)
    assert 3 <= len(happened(made, e.ServerAttached)) + len(happened(made, e.ReplicaRepointed)) < 40


def test_the_furthest_replica_wins_and_hands_over_to_the_preferred_one() -> None:
    made, first, confirming, lagging = with_a_lagging_replica()
    lagging.priority = 1
    made.kill(first.address)
    made.advance_until(lambda: master(made) is lagging)
    assert [event.address for event in happened(made, e.PromotionSeen)] == [confirming.address, lagging.address]
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("resync_ms", [0, 30_000])
def test_an_eligible_replica_first_copies_from_the_one_with_priority_zero(resync_ms: int) -> None:
    made, first, confirming, lagging = with_a_lagging_replica()
    confirming.priority = 0
    if resync_ms:
        confirming.backlog_writes, lagging.resync_ms = 1, (resync_ms, resync_ms)
    made.kill(first.address, power=True)
    made.advance_until(lambda: master(made) is not first, 60)
    assert [event.address for event in happened(made, e.PromotionSent)] == [lagging.address]
    assert_recovers(made)


def test_a_published_master_that_awaits_its_replica_is_reported_as_an_outage() -> None:
    made, first, confirming, lagging = with_a_lagging_replica()
    confirming.backlog_writes, lagging.resync_ms = 1, (30_000, 30_000)
    made.kill(first.address, power=True)
    made.advance_until(lambda: master(made) is confirming)
    made.advance(3)
    for name in made.sentinels:
        found = report(made, name).diagnosis
        assert (found.outage, found.cause.code) == (True, "not-writable")
        assert found.step == f"Wait for {lagging.address} to synchronise with the master"


@pytest.mark.long
def test_a_person_decides_if_every_replica_has_priority_zero() -> None:
    made, first, confirming, lagging = with_a_lagging_replica()
    confirming.priority = lagging.priority = 0
    made.kill(first.address)
    made.advance(60)
    assert [reason.code for reason in report(made).failover.reasons] == ["unpromotable"]
    assert not happened(made, e.PromotionSent)


@pytest.mark.long
def test_a_restarted_replica_does_not_count_until_the_master_is_back() -> None:
    made, first, confirming, _ = with_a_lagging_replica()
    made.kill(first.address)
    made.kill(confirming.address)
    made.restart(confirming.address, empty=True)
    made.advance(60)
    assert not happened(made, e.PromotionSent)
    assert report(made).failover.reasons[0].fields["servers"] == f"{confirming.address} (not caught up)"
    assert report(made).next_step.startswith(f"Start {first.address},"), "unlike a rescue, that loses nothing"
    made.heal()
    made.restart(first.address)
    assert_recovers(made)
    assert master(made) is first


def test_a_replica_that_only_an_election_can_attach_is_not_awaited_during_a_pause() -> None:
    made = deployment(replicas=1)
    override(made, Pause(master=made.name))
    made.advance(1)
    replica = servers(made)[1]
    made.kill(replica.address)
    replica.configured_master = detach_address.UNASSIGNED
    made.advance(5)
    made.restart(replica.address)
    made.advance(15)
    assert not master(made).accepts_writes
    assert report(made).next_step == "End the pause"


@pytest.mark.long
def test_a_pause_need_not_end_for_a_detached_replica_while_another_is_synchronising() -> None:
    made = deployment()
    override(made, Pause(master=made.name))
    made.advance(1)
    _, detached, syncing = servers(made)
    made.kill(detached.address)
    made.kill(syncing.address)
    detached.configured_master, syncing.resync_ms = detach_address.UNASSIGNED, (30_000, 30_000)
    made.advance(5)
    made.restart(detached.address)
    made.restart(syncing.address, empty=True)
    made.advance(15)
    assert report(made).next_step == f"Wait for {syncing.address} to synchronise with the master"
    assert_recovers(made)


def test_a_replica_counts_again_when_it_has_caught_up() -> None:
    made = deployment()
    first, second, _ = servers(made)
    made.kill(second.address)
    made.restart(second.address, empty=True)
    made.advance(3)
    made.kill(first.address)
    assert made.advance_until(lambda: master(made) is not first) < 1.3


@pytest.mark.parametrize("lost", [{"empty": True}, {"unsaved": 5}])
def test_replicas_do_not_copy_a_master_that_restarts_with_less(lost: dict) -> None:
    """Even without any sentinel, and without a delay before a full resynchronisation."""
    made = deployment()
    for name in made.sentinels:
        made.kill(name)
    master_server = servers(made)[0]
    master_server.kill()
    master_server.restart(made.cluster.new_id(), **lost)
    made.advance(10)
    for name in made.sentinels:
        made.restart(name)
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("mode", [Persistence.RDB, Persistence.AOF])
@pytest.mark.parametrize("with_sentinels", [False, True])
def test_a_cold_start_needs_no_operator(mode: Persistence, with_sentinels: bool) -> None:
    made = Deployment(durable=1)
    for server in servers(made):
        server.disk.mode = mode
    made.cluster.add_meter()
    made.start_writing()
    made.advance(12)
    places = [*made.servers, *(made.sentinels if with_sentinels else ())]
    for place in places:
        made.kill(place, power=True)
    made.advance(5)
    for place in places:
        made.restart(place)
    assert_recovers(made)


def test_a_shutdown_that_begins_with_the_master_needs_no_operator() -> None:
    """The master's file has grown since its last INFO, so only the replicas' positions are exact."""
    made = Deployment(durable=1, down_after_s=30)
    for server in servers(made):
        server.disk.mode = Persistence.AOF
    made.cluster.add_meter()
    made.start_writing(0.3)
    made.advance(12)
    first, *others = servers(made)
    made.advance(0.9)
    first.propagate(500)
    first.write()
    made.kill(first.address)
    made.advance(2)
    for server in others:
        made.kill(server.address)
    for server in servers(made):
        made.restart(server.address)
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("away_s", [0, 5])
def test_append_only_files_are_compared_with_a_replica_that_kept_running(away_s: float) -> None:
    """One replica and the master restart, together or one after the other."""
    made = Deployment(durable=1)
    for server in servers(made):
        server.disk.mode = Persistence.AOF
    made.cluster.add_meter()
    made.start_writing(0.3)
    made.advance(12.5)
    first, second, _ = servers(made)
    first.write()
    made.advance(0.01)
    made.kill(second.address)
    made.advance(away_s)
    first.propagate(500)
    first.write()
    made.advance(0.01)
    made.kill(first.address)
    made.advance(3)
    made.restart(first.address)
    made.restart(second.address)
    assert_recovers(made)


def test_with_five_servers_and_two_confirmations_one_more_may_be_away() -> None:
    made = deployment(replicas=4, durable_replicas=2)
    first, second, *_ = servers(made)
    made.kill(second.address)
    made.kill(first.address)
    made.advance_until(lambda: master(made) is not first, 5)
    assert_recovers(made)


# ---------------------------------------------------------------- holders


def ledger(made: Deployment, name: str = "s1"):
    return made._sentinel(name).master(made.name).ledger


def without_one_replica(**options) -> tuple[Deployment, FakeServer, FakeServer, FakeServer]:
    made = with_files(**options)
    first, second, third = servers(made)
    made.kill(third.address, power=True)
    made.advance(5)
    assert ledger(made).superseded == (third.address,)
    return made, first, second, third


@pytest.mark.long
@pytest.mark.parametrize("sentinels_restart", [False, True])
def test_a_replica_that_others_have_passed_does_not_prevent_a_failover(sentinels_restart: bool) -> None:
    made, first, second, _ = without_one_replica()
    for name in made.sentinels if sentinels_restart else ():
        made.kill(name)
    made.kill(first.address)
    for name in made.sentinels if sentinels_restart else ():
        made.restart(name)
    made.advance_until(lambda: master(made) is second, 10)
    made.restart(first.address)
    assert_recovers(made)


@pytest.mark.long
def test_it_still_counts_for_the_fence() -> None:
    made, first, _, third = without_one_replica()
    made.partition([first.address, third.address])
    made.restart(third.address)
    made.advance(30)
    assert first.accepts_writes
    assert not happened(made, e.PromotionSent)
    made.heal()
    assert_recovers(made)


@pytest.mark.long
def test_it_is_a_holder_again_when_it_is_back() -> None:
    made, first, second, third = without_one_replica()
    made.restart(third.address)
    made.advance(3)
    cut(made, first.address.host, second.address.host)
    made.advance(1)
    made.kill(third.address)
    made.kill(first.address)
    made.advance(30)
    assert not happened(made, e.PromotionSent)


@pytest.mark.long
def test_a_replica_is_a_holder_once_the_master_hears_it_whatever_it_has_last_reported() -> None:
    made = deployment()
    first, _, third = servers(made)
    cut(made, first.address.host, third.address.host)
    made.advance(90)
    assert ledger(made).superseded == (third.address,)
    made.heal()
    for name in made.sentinels:
        cut(made, made._sentinel(name).address.host, third.address.host)
    made.advance_until(lambda: third.link_up, 30)
    made.advance(3)
    assert ledger(made).superseded == ()


def test_a_replica_stays_a_holder_while_no_other_has_its_writes() -> None:
    made, _, confirming, _ = with_a_lagging_replica()
    made.kill(confirming.address)
    made.advance(30)
    assert confirming.address not in ledger(made).superseded


def with_a_tool(made: Deployment, monkeypatch: pytest.MonkeyPatch) -> None:
    info, first = FakeServer.info, master(made)
    tool = (Address("192.0.2.99", 0),)
    monkeypatch.setattr(FakeServer, "info", lambda self: replace(info(self), readers=tool * (self is first)))
    made.advance(3)


@pytest.mark.long
@pytest.mark.parametrize("w", [1, 2])
def test_a_tool_that_counts_for_wait_prevents_a_failover_without_the_master(
    monkeypatch: pytest.MonkeyPatch, w: int
) -> None:
    made = deployment(replicas=2 * w, durable_replicas=w)
    with_a_tool(made, monkeypatch)
    first = master(made)
    for name in made.sentinels:
        made.kill(name)
    made.kill(first.address)
    for name in made.sentinels:
        made.restart(name)
    made.advance(90)
    assert not happened(made, e.PromotionSent)
    assert "192.0.2.99:0" in report(made).failover.reasons[0].fields["servers"]
    monkeypatch.undo()
    made.restart(first.address)
    assert_recovers(made)
    made.advance(3)
    assert ledger(made).readers == ()


# ---------------------------------------------------------------- append-only files


def with_files(*, served: bool = True, flushes: bool = False, **options) -> Deployment:
    made = Deployment(durable=1, **options)
    for server in servers(made):
        server.disk.mode, server.disk.period_ms, server.tail_is_counted = Persistence.AOF, 1000 * (not flushes), served
    made.cluster.add_meter()
    durable.begin(made.cluster)
    made.start_writing(0.05)
    made.advance(12)
    return made


def lose_power(made: Deployment, *files: FakeServer) -> None:
    """All hosts lose power. `files` were synced just before, and the others some writes ago."""
    for server in servers(made):
        server.save()
    made.advance(0.21)  # between two writes, so that none is in flight
    for server in files:
        server.save()
    for place in (*made.servers, *made.sentinels):
        made.kill(place, power=True)


def start(made: Deployment, *some: FakeServer) -> None:
    for place in (*made.sentinels, *(one.address for one in some)):
        made.restart(place)


@pytest.mark.long
@pytest.mark.parametrize("longest", [0, 1, 2])
def test_after_a_power_failure_the_longest_file_wins(longest: int) -> None:
    made = with_files()
    best = servers(made)[longest]
    lose_power(made, best)
    start(made, *servers(made))
    assert made.advance_until(lambda: best.accepts_writes) < 4
    assert_recovers(made)
    assert any("last second" in one.loss.summary for one in happened(made, e.DataLossAssessed))


@pytest.mark.long
def test_a_file_may_lack_the_marker_of_a_promotion_that_came_just_before_a_power_failure() -> None:
    made = with_files()
    first, *others = servers(made)
    for server in others:
        server.disk.period_ms = 10_000
    made.kill(first.address, power=True)
    made.advance_until(lambda: any(one.accepts_writes for one in others) and made.master_address("s2") != first.address)
    made.advance(0.2)
    master(made).save()
    for place in (*made.servers[1:], *made.sentinels):
        made.kill(place, power=True)
    start(made, *others)
    assert made.advance_until(lambda: any(one.accepts_writes for one in others)) < 15


@pytest.mark.parametrize("is_replica_away", [False, True])
def test_a_detached_master_is_salvaged_only_if_no_replica_could_follow_it(is_replica_away: bool) -> None:
    made = with_files()
    first, _, third = servers(made)
    if is_replica_away:
        made.kill(third.address, power=True)
        made.advance(8)
    for state in (one.engine.state for one in made.cluster.each_up()):
        state.extras = replace(state.extras, salvage=Salvage(dir="salvage"))
    plans, plan = [], salvage.plan
    with mock.patch.object(salvage, "plan", lambda *given: plans.append(plan(*given))):
        made.kill(first.address, power=True)
        made.restart(first.address)
        made.advance_until(lambda: master(made) is not first and first.master == master(made).address)
    assert any(plans) is not is_replica_away


def test_without_serve_the_markers_decide() -> None:
    made = with_files(served=False)
    first, second, third = servers(made)
    old = first.copy()
    cut(made, first.address.host, third.address.host)
    made.advance(3)
    lose_power(made, second)
    first.put_back(Copy(first.configured_master, old.dump))
    made.heal()
    start(made, *servers(made))
    assert_recovers(made)
    assert master(made) is second


@pytest.mark.long
def test_a_longer_file_of_an_older_epoch_loses() -> None:
    """The power fails just after a promotion, and the old master has many unconfirmed writes."""
    made = with_files()
    first, *others = servers(made)
    made.partition([first.address])
    for _ in range(100):
        first.write()
    first.write_marker(0)
    made.advance_until(lambda: any(one.accepts_writes for one in others))
    next(one for one in others if one.accepts_writes).write()
    made.advance(0.005)
    for server in servers(made):
        server.save()
    for place in (*made.servers, *made.sentinels):
        made.kill(place, power=True)
    made.heal()
    start(made, *servers(made))
    assert_recovers(made)
    assert master(made) is not first


@pytest.mark.long
def test_after_a_power_failure_one_missing_server_is_awaited_for_a_limited_time() -> None:
    made = with_files()
    first, second, _ = servers(made)
    lose_power(made, first, second)
    start(made, first, second)
    assert 9 < made.advance_until(lambda: first.accepts_writes or second.accepts_writes) < 14
    assert_recovers(made)


@pytest.mark.long
def test_the_wait_for_a_missing_server_begins_when_the_others_answer() -> None:
    made = with_files()
    first, second, third = servers(made)
    lose_power(made, third)
    for one in (first, second):
        made.restart(one.address)
    made.advance(30)
    start(made)
    made.advance(8)
    made.restart(third.address)
    assert_recovers(made)


@pytest.mark.long
def test_after_a_power_failure_a_server_is_awaited_for_as_long_as_it_loads() -> None:
    made = with_files()
    first, second, third = servers(made)
    lose_power(made, third)
    start(made, first, second)
    third.restart(made.cluster.new_id(), loading_ms=40_000)
    made.advance(20)
    made.freeze(third.address)  # as on a large key, or a slow disk
    made.advance(8)
    third.thaw()
    assert 12 < made.advance_until(lambda: any(one.accepts_writes for one in servers(made))) < 25
    assert third.accepts_writes
    assert_recovers(made)


@pytest.mark.long
def test_a_server_that_keeps_crashing_while_it_loads_is_not_awaited_forever() -> None:
    made = with_files()
    first, second, third = servers(made)
    lose_power(made, first, second)
    start(made, first, second)
    for _ in range(4):
        third.restart(made.cluster.new_id(), loading_ms=40_000)
        made.advance(7)
        made.kill(third.address)
        made.advance(1)
    assert first.accepts_writes or second.accepts_writes


def test_the_writes_after_a_rewrite_count(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    second = servers(made)[1]
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    master(made).write()
    made.advance(0.01)
    for one in servers(made):
        one.rewrite_aof()
    lose_power(made, second)
    monkeypatch.undo()
    start(made, *servers(made))
    assert_recovers(made)


@pytest.mark.long
def test_the_masters_whole_file_wins_whatever_a_rewrite_has_left_to_count(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    first, *others = servers(made)
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    made.advance(0.5)
    first.rewrite_aof()
    for one in servers(made):
        made.kill(one.address)
    monkeypatch.undo()
    for one in (first, *others):
        made.restart(one.address)
    assert_recovers(made)
    assert not any("last second" in one.loss.summary for one in happened(made, e.DataLossAssessed))


def test_a_master_that_has_started_before_the_sentinels_is_recognised_without_delay() -> None:
    made = with_files()
    first = master(made)
    lose_power(made, first)
    first.configured_master = detach_address.UNASSIGNED
    start(made, *servers(made))
    assert made.advance_until(lambda: first.accepts_writes) < 4


def test_a_cut_file_is_not_whole_after_a_clean_exit() -> None:
    made = with_files()
    first, second, _ = servers(made)
    lose_power(made, second)
    made.restart(first.address)
    made.kill(first.address)
    start(made, *servers(made))
    assert_recovers(made)


def test_a_longer_file_beats_the_masters_whole_one() -> None:
    """A server postpones writes to its file while an fsync is slow."""
    made = with_files()
    first = master(made)
    with mock.patch.object(FakeServer, "write_marker"):
        made.advance(0.1)
        postponed = first.copy()
        made.advance(1)
        for address in made.servers:
            made.kill(address)
    first.put_back(Copy(first.configured_master, postponed.dump))
    for address in made.servers:
        made.restart(address)
    assert_recovers(made)


@pytest.mark.long
def test_a_running_replica_beats_the_masters_whole_file_if_it_has_more() -> None:
    made = with_files(crash_after_s=0.25)
    first, second, third = servers(made)
    with mock.patch.object(FakeServer, "write_marker"):
        made.advance(0.1)
        postponed = {one: one.copy() for one in (first, second)}
        made.advance(0.2)
        for one in postponed:
            made.kill(one.address)
    made.advance(3)
    for one, copy in postponed.items():
        one.put_back(Copy(one.configured_master, copy.dump))
        made.restart(one.address)
    assert_recovers(made)
    assert master(made) is third


@pytest.mark.long
def test_a_replica_that_waits_for_its_snapshot_does_not_prevent_a_failover() -> None:
    made = with_files()
    first, second, third = servers(made)
    third.resync_ms = (20_000, 20_000)
    made.kill(third.address)
    made.restart(third.address)
    made.advance(6)
    assert third.syncing
    made.kill(first.address, power=True)
    assert made.advance_until(lambda: second.master is None) < 10
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize("returns", [True, False])
def test_a_replica_that_caught_up_behind_a_partition_is_not_overwritten(returns: bool) -> None:
    made = with_files(down_after_s=5)
    first, second, third = servers(made)
    third.resync_ms = (8000, 8000)
    made.kill(third.address)
    made.restart(third.address)
    made.advance(6)
    made.partition([first.address, third.address])
    made.advance_until(lambda: third.link_up and first.accepts_writes)
    made.advance(1.5)
    writes = [first.write() for _ in range(20)]
    made.advance(0.1)
    for one in (first, third):
        made.kill(one.address)
    made.heal()
    for one in (first, third)[: 2 * returns]:
        made.restart(one.address)
    made.advance(30)
    assert second.master is not None
    assert master(made).has(writes[-1]) if returns else happened(made, e.PromotionSent) == []


@pytest.mark.long
def test_two_hosts_lose_power_and_one_returns() -> None:
    made = with_files()
    first, second, third = servers(made)
    for one in (first, second):
        made.kill(one.address, power=True)
    made.restart(first.address)
    assert 9 < made.advance_until(lambda: third.accepts_writes) < 14
    assert_recovers(made)


@pytest.mark.long
def test_a_master_that_rejects_the_sentinels_is_awaited_after_a_power_failure_of_the_others() -> None:
    made = with_files()
    first, *others = servers(made)
    first.limits.at_maxclients = True
    for place in (*(one.address for one in others), "s2", "s3"):
        made.kill(place, power=True)
    start(made, *others)
    made.advance(60)
    assert happened(made, e.PromotionSent) == []


@pytest.mark.long
def test_a_retired_replica_is_forgotten_instead_of_a_rescue() -> None:
    made = deployment(replicas=3)
    first, *_, retired = servers(made)
    made.kill(retired.address, power=True)
    made.advance(12)
    made.kill(first.address, power=True)
    made.advance(10)
    found = report(made).diagnosis
    assert "could still confirm writes" in found.cause.text
    assert f"trio-sentinel forget mymaster {retired.address}" in repr(found)
    assert "rescue" not in repr(found)
    override(made, Forget(master=made.name, replica=retired.address))
    assert_recovers(made)


@pytest.mark.long
def test_a_replica_that_missed_a_restore_does_not_undo_it() -> None:
    made = with_files()
    first, second, third = servers(made)
    backup = first.copy()
    made.advance(60)
    made.kill(third.address)
    override(made, Pause(master=made.name), length_ms=30_000)
    made.advance(1)
    first.shut_down()
    first.put_back(Copy(None, backup.dump))
    made.restart(first.address)
    made.advance(35)
    written = first.write()
    made.advance(1)
    for address in (first.address, second.address):
        made.kill(address)
    for address in (second.address, third.address):
        made.restart(address)
    made.advance_until(lambda: second.accepts_writes or third.accepts_writes, 60)
    assert second.accepts_writes and second.has(written)


@pytest.mark.long
def test_empty_holders_wait_for_a_superseded_replica() -> None:
    made, first, second, third = without_one_replica()
    for server in (first, second):
        made.kill(server.address)
    for server in (first, second):
        made.restart(server.address, empty=True)
    made.advance(30)
    assert not any(one.accepts_writes for one in servers(made))
    made.restart(third.address)
    made.advance_until(lambda: third.accepts_writes)


@pytest.mark.long
def test_a_sentinel_that_never_saw_a_superseded_replica_counts_it_for_the_fence() -> None:
    made = with_files()
    first = master(made)
    made.kill("s2")
    added = made._add_server(4, first.address, 0)
    made.advance(20)
    made.kill(added.address, power=True)
    made.advance(10)
    made.restart("s2")
    made.advance(60)
    assert ledger(made).superseded == (added.address,)
    made.partition([first.address, added.address])
    made.restart(added.address)
    made.advance(40)
    assert first.accepts_writes
    assert not happened(made, e.PromotionSent)


@pytest.mark.long
def test_files_from_before_the_last_failover_are_no_power_failure() -> None:
    made = with_files()
    old = [one.copy() for one in servers(made)]
    made.failover()
    made.advance(8)
    stale = [(one, copy) for one, copy in zip(servers(made), old, strict=True) if one is not master(made)]
    lose_power(made)
    for one, copy in stale:
        one.put_back(Copy(one.configured_master, copy.dump))
    start(made, *(one for one, _ in stale))
    made.advance(60)
    assert not any(one.accepts_writes for one in servers(made))


@pytest.mark.long
@pytest.mark.parametrize("phase_s", [0, 0.3, 0.6, 0.9, 1.5])
def test_a_running_replica_that_lags_loses_to_the_files_of_two_crashed_servers(phase_s: float) -> None:
    made = with_files()
    first, second, third = servers(made)
    made.advance(phase_s)
    cut(made, first.address.host, third.address.host)
    made.advance(0.06)
    for one in (first, second):
        made.kill(one.address)
    made.heal()
    for one in (first, second):
        made.restart(one.address)
    assert_recovers(made)
    assert not any("last second" in one.loss.summary for one in happened(made, e.DataLossAssessed))


@pytest.mark.long
@pytest.mark.parametrize("marker", [None, Position(0, 1)], ids=["evicted", "restored"])
def test_the_higher_marker_of_a_superseded_file_does_not_count(marker: Position | None) -> None:
    made, first, second, third = without_one_replica()
    made.advance(60)
    for place in (*made.sentinels, first.address):
        made.kill(place)
    first.disk.file = first.disk.file._replace(data=first.data._replace(marker=marker))
    second.data = second.data._replace(marker=marker)
    start(made, third, first)
    assert_recovers(made)


def test_a_file_without_a_marker_is_not_taken_for_an_older_one() -> None:
    made = with_files()
    first, _, third = servers(made)
    cut(made, first.address.host, third.address.host)
    made.advance(1)
    lose_power(made, *servers(made))
    for one in servers(made)[:2]:
        one.disk.file = one.disk.file._replace(data=one.data._replace(marker=None))
    made.heal()
    start(made, *servers(made))
    assert_recovers(made)


def test_a_file_wins_by_its_count_over_a_running_replica_that_lags(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    first, second, third = servers(made)
    first.write_marker(0)
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    made.advance(0.01)
    cut(made, first.address.host, third.address.host)
    made.advance(1)
    for one in (first, second):
        one.save()
        made.kill(one.address, power=True)
    monkeypatch.undo()
    made.heal()
    for one in (first, second):
        made.restart(one.address)
    assert_recovers(made)


@pytest.mark.long
@pytest.mark.parametrize(("seen", "away_s"), [(False, 0), (True, 90), (False, 90)])
def test_a_restarted_sentinel_does_not_take_a_restarted_replica_for_intact(seen: bool, away_s: float) -> None:
    made, first, confirming, _ = with_a_lagging_replica()
    old = confirming.copy()
    made.advance(1)
    for place in (*made.sentinels, first.address, confirming.address):
        made.kill(place)
    confirming.put_back(old)
    made.restart(confirming.address)
    confirming.never_linked = False  # as if its resynchronisation had just begun
    if seen:
        start(made)
        made.advance(5)
        for name in made.sentinels:
            made.kill(name)
    made.advance(away_s)  # until its uptime no longer shows the restart
    start(made)
    made.advance(30)
    assert not happened(made, e.PromotionSent)


@pytest.mark.long
def test_without_saved_processes_a_short_uptime_reveals_a_restart() -> None:
    """As after an upgrade from a version that saved none."""
    with mock.patch.object(membership, "processes", return_value=()):
        test_a_restarted_sentinel_does_not_take_a_restarted_replica_for_intact(seen=False, away_s=0)


def test_the_masters_whole_file_wins_over_a_replica_whose_offset_is_only_messages(monkeypatch) -> None:
    made = with_files()
    first, second, third = servers(made)
    first.write_marker(0)
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    first.propagate(100_000)
    made.advance(0.01)
    cut(made, first.address.host, third.address.host)
    made.advance(0.5)
    for one in (first, second):
        made.kill(one.address)
    monkeypatch.undo()
    made.heal()
    for one in (first, second):
        made.restart(one.address)
    assert_recovers(made)


@pytest.mark.long
def test_no_file_is_chosen_before_all_markers_are_read(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    lose_power(made, servers(made)[1])
    monkeypatch.setattr(FakeServer, "_read_marker", lambda *_: None)
    start(made, *servers(made))
    made.advance(10)
    assert not any(one.accepts_writes for one in servers(made))


@pytest.mark.long
def test_a_sentinel_that_has_missed_the_return_of_a_replica_counts_it_as_its_peers_do() -> None:
    made, first, second, third = without_one_replica()
    made.advance(60)
    made.kill("s1")
    made.restart(third.address)
    made.advance(3)
    cut(made, first.address.host, second.address.host)
    made.advance(1)
    made.kill(third.address)
    made.kill(first.address)
    made.heal()
    made.restart("s1")
    made.advance(90)
    assert ledger(made).superseded == (third.address,)
    assert "No action" not in report(made).next_step
    assert not happened(made, e.PromotionSent)


def test_a_promotion_raises_the_epoch_above_that_of_a_restored_marker() -> None:
    made = with_files()
    first = master(made)
    first.data = first.data._replace(marker=Position(50, 1))
    made.advance(3)
    made.kill(first.address)
    made.advance_until(lambda: master(made) is not first)
    assert master(made).data.marker.epoch == 51


@pytest.mark.long
def test_where_markers_have_stopped_the_count_of_an_older_master_does_not_win(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    first, *others = servers(made)
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    made.advance(3)
    made.kill(first.address, power=True)
    made.advance(20)
    for one in others:
        one.rewrite_aof()
    made.kill(next(one for one in others if one is not master(made)).address)
    lose_power(made, *servers(made))
    start(made, *servers(made))
    assert_recovers(made)


def test_where_markers_have_stopped_the_masters_rewritten_file_wins(monkeypatch: pytest.MonkeyPatch) -> None:
    made = with_files()
    monkeypatch.setattr(FakeServer, "write_marker", lambda *_, **__: None)
    made.failover()
    made.advance(5)
    master(made).rewrite_aof()
    lose_power(made, master(made))
    start(made, *servers(made))
    assert_recovers(made)


def test_restarted_sentinels_know_that_a_detached_master_is_intact() -> None:
    made = deployment()
    first, second, _ = servers(made)
    for place in (*made.sentinels, second.address):
        made.kill(place)
    first.follow(detach_address.mark(0))
    start(made)
    assert_recovers(made)


@pytest.mark.long
def test_an_election_that_keeps_the_master_attaches_every_server_that_it_has_compared() -> None:
    """Else that server is a reason for the next election, which interrupts the resynchronisations of the others."""
    result = run_options(draw(9500034, "durable"))
    assert not result.broken


def test_an_idle_master_gets_no_marker_and_neither_does_one_with_dumps() -> None:
    made = Deployment(durable=1)
    made.advance(10)
    assert master(made).data.marker is None
    master(made).disk.mode = Persistence.AOF
    made.advance(5)
    marker = master(made).data.marker
    made.advance(30)
    assert master(made).data.marker == marker is not None


def test_without_the_permissions_for_the_marker_the_masters_file_is_chosen() -> None:
    made = Deployment(durable=1)
    for server in servers(made):
        server.disk.mode, server.refuses_marker = Persistence.AOF, True
    made.cluster.add_meter()
    made.start_writing()
    made.advance(12)
    assert [one.code for one in report(made).problems] == ["no-marker"]
    lose_power(made, *servers(made))
    start(made, *servers(made))
    assert_recovers(made)
    assert master(made) is servers(made)[0]


# ---------------------------------------------------------------- leaders


def until_detached(made: Deployment) -> str:
    """The sentinels cannot reach the master, which works. Returns the leader, which waits for the fence."""
    for sentinel in made.cluster.sentinels:
        cut(made, sentinel, servers(made)[0].address.host)
    made.advance_until(lambda: happened(made, e.PositionsFrozen))
    assert all(detach_address.is_mark(one.master) for one in servers(made)[1:])
    return next(one.sentinel for one in made.events if isinstance(one.event, e.PositionsFrozen))


def test_a_dead_leader_leaves_no_server_detached() -> None:
    made = deployment()
    leader = until_detached(made)
    made.kill(leader)
    made.heal()
    made.advance(5)
    made.restart(leader)
    assert_recovers(made)
    assert happened(made, e.MasterReinstated)


@pytest.mark.long
def test_a_leader_that_wakes_up_late_changes_nothing() -> None:
    made = deployment()
    leader = until_detached(made)
    made.freeze(leader)
    made.heal()
    made.advance(20)
    before = [list(one.history) for one in servers(made)]
    made.thaw(leader)
    made.advance(30)
    assert [one.history for one in servers(made)] == before
    assert_recovers(made)


def test_a_leader_that_loses_its_voters_promotes_nobody() -> None:
    """It cannot know that no newer leader has been elected."""
    made = deployment(latency_ms=(20, 20))
    made.kill(made.servers[0])
    made.advance_until(lambda: happened(made, e.LeaderElected))
    leader = next(one.sentinel for one in made.events if isinstance(one.event, e.LeaderElected))
    for other in made.cluster.sentinels:
        cut(made, made._sentinel(leader).address.host, other)
    made.advance(20)
    promoters = {one.sentinel for one in made.events if isinstance(one.event, e.PromotionSent)}
    assert promoters
    assert leader not in promoters
    made.heal()
    assert_recovers(made)


def test_only_a_leader_attaches_what_a_leader_has_detached() -> None:
    """Another sentinel reaches the master, which works, all the time."""
    made = deployment()
    old = master(made)
    for name in ("s2", "s3"):
        cut(made, made._sentinel(name).address.host, old.address.host)
    made.advance_until(lambda: master(made) is not old, 7)
    assert all(event.to != old.address for event in happened(made, e.ServerAttached))


@pytest.mark.long
def test_a_sentinel_that_has_missed_a_failover_attaches_no_unassigned_server() -> None:
    made = with_files()
    old, *others = servers(made)
    made.partition([old.address, "s1"])
    made.advance(15)
    for place in ("s2", "s3", *(one.address for one in others)):
        made.kill(place)
    made.heal()
    for one in others:
        one.configured_master = detach_address.UNASSIGNED
        made.restart(one.address)
    made.advance(20)
    assert [one.master for one in others] == [detach_address.UNASSIGNED] * 2
    made.restart("s2")
    made.restart("s3")
    assert_recovers(made)


def test_sentinels_that_have_lost_their_epochs_continue_above_those_of_the_servers() -> None:
    made = deployment()
    for server in servers(made):
        server.follow(detach_address.mark(700))
    assert_recovers(made)
    assert made._sentinel("s1").master(made.name).config_epoch > 700


@pytest.mark.long
@pytest.mark.parametrize(("replicas", "confirmations"), [(2, 1), (4, 2)])
@pytest.mark.parametrize("coordinated", [False, True])
def test_a_manual_failover_is_a_switchover(replicas: int, confirmations: int, coordinated: bool) -> None:
    made = deployment(replicas=replicas, durable_replicas=confirmations)
    old = master(made)
    made.failover(coordinated=coordinated)
    made.advance_until(lambda: master(made) is not old, 1)
    assert master(made).accepts_writes
    assert_recovers(made)
    assert made.writes.lost == 0
    assert master(made).configured_master is not None


# ---------------------------------------------------------------- forgetting


def knows(made: Deployment, address: Address) -> bool:
    return address in made._sentinel("s1").master(made.name).replicas


@pytest.mark.long
@pytest.mark.parametrize("how", ["forget", "reset"])
def test_a_replica_is_not_forgotten_while_no_other_has_its_writes(how: str) -> None:
    made, _, confirming, _ = with_a_lagging_replica()
    made.kill(confirming.address)
    made.advance(3)
    if how == "forget":
        override(made, Forget(master=made.name, replica=confirming.address))
    else:
        made._sentinel("s1").ask(lambda n: i.ResetAsked(n, (made.name,)))
    made.advance(15)
    assert knows(made, confirming.address)
    made.heal()
    made.advance(15)
    if how == "reset":
        made._sentinel("s1").ask(lambda n: i.ResetAsked(n, (made.name,)))
        made.advance(3)
    assert not knows(made, confirming.address)


@pytest.mark.long
@pytest.mark.parametrize("epoch", [0, 1, 255, 256, 2**24 - 1, 2**24, 2**40 + 5])
def test_an_epoch_is_read_back_from_its_address(epoch: int) -> None:
    made = Deployment(durable=1)
    observed = made._sentinel("s1").engine.observations.servers[made.name, made.servers[1]]
    observed.master_host, observed.master_port = detach_address.mark(epoch)
    assert [detach_address.detached_in(observed, max(0, epoch + off)) for off in (-3, 0, 3)] == [epoch] * 3


@pytest.mark.long
def test_only_a_replica_that_falls_behind_reports_lag_under_heavy_writes() -> None:
    """The master is asked for its offset every second, and an idle replica only every ten."""
    made, lags = deployment(latency_ms=(5, 10)), []
    for step in range(200):
        if step == 160:
            cut(made, made.servers[0].host, made.servers[2].host)
        master(made).propagate(2_000_000)
        for _ in range(10):
            made.advance(0.01)
            lags.append([one.lag_bytes for one in report(made).replicas] if step % 3 == 0 else lags[-1])
    assert max(first for first, _ in lags) <= 4_100_000
    assert lags[-1][1] > 20_000_000


def test_a_failed_lookup_of_the_master_is_the_next_step_while_it_has_no_replicas() -> None:
    made = deployment()
    for server in made.servers[1:]:
        made.freeze(server)
    made.advance(6)
    made._sentinel("s1").engine.observations.unresolvable.add(made.servers[0].host)
    assert "DNS" in report(made).next_step
