"""What the sentinels report after a crash, a clean stop and a power failure, with the settings of `init`."""

from __future__ import annotations

import pytest
from attrs import evolve
from msgspec.structs import replace

from tests.unit.reports.journals import merged_history
from tests.unit.reports.test_failover_endings import after_a_cold_start
from trio_sentinel.model import inputs as i
from trio_sentinel.model.events import DataLossAssessed
from trio_sentinel.model.observe.history import durability
from trio_sentinel.model.records.loss import FileStart, Loss
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.data import file_starts
from trio_sentinel.model.servers.durable import confirmers
from trio_sentinel.model.values import Address
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.days.day import draw_day
from trio_sentinel.sim.days.side import Side
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.crash_points import PlannedCrash
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.properties import loss_reports
from trio_sentinel.sim.properties.broken import Broken
from trio_sentinel.sim.search.faults.orders import OPERATOR
from trio_sentinel.sim.search.options import draw, with_appendfsync
from trio_sentinel.sim.search.runs import build

each_start = pytest.mark.parametrize(("durable", "with_sentinels"), [(1, True), (1, False), (0, True), (0, False)])


def reports(cluster: Cluster) -> list[Loss]:
    return [one.event.loss for one in cluster.event_log if isinstance(one.event, DataLossAssessed)]


def running(seed: int = 1, **changes: int) -> Cluster:
    cluster = build(evolve(with_appendfsync(draw(seed, "init"), "everysec"), lasting=0, **changes))
    cluster.world.run_for(12_000)
    return cluster


@pytest.mark.long
@each_start
@pytest.mark.parametrize("seed", range(2))
def test_a_clean_stop_of_all_hosts_is_no_loss(seed: int, durable: int, with_sentinels: bool) -> None:
    cluster = after_a_cold_start(seed, power_fails=False, with_sentinels=with_sentinels, durable=durable)
    assert {one.verdict for one in reports(cluster)} == {"none"}
    loss_reports.end(cluster)


@pytest.mark.long
@each_start
@pytest.mark.parametrize("seed", range(2))
def test_a_power_failure_of_all_hosts_puts_confirmed_writes_at_risk(
    seed: int, durable: int, with_sentinels: bool
) -> None:
    found = reports(after_a_cold_start(seed, power_fails=True, with_sentinels=with_sentinels, durable=durable))
    assert any(one.confirmed == "at-risk" and "last second may be missing" in one.summary for one in found)
    assert {(one.verdict, one.bytes) for one in found} == {("unknown", None)}


def test_the_property_finds_a_power_failure_that_is_called_clean(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(file_starts, "is_clean", lambda start: True)
    with pytest.raises(Broken, match=loss_reports.PROPERTY):
        loss_reports.end(after_a_cold_start(0, power_fails=True, with_sentinels=True, durable=0))


@pytest.mark.long
def test_a_master_that_comes_late_from_a_clean_stop_shows_that_nothing_was_lost() -> None:
    cluster = running()
    master, *replicas = cluster.servers.values()
    master.pause(60_000)
    cluster.world.run_for(100)
    for server in (master, *replicas):
        server.shut_down()
    for server in replicas:
        server.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert {(one.verdict, one.confirmed) for one in reports(cluster)} == {("unknown", "unknown")}
    master.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert reports(cluster)[-1].verdict == "none"


@pytest.mark.long
@pytest.mark.parametrize("sentinel_restarts", [False, True])
def test_a_replica_that_is_promoted_and_detached_again_has_not_written_its_file(sentinel_restarts: bool) -> None:
    """On this day, it is stopped cleanly without the master's last writes, and is elected twice."""
    side = Side(draw_day(1798713116), "durable")
    if sentinel_restarts:  # it first sees that server as a master
        world, sentinels = side.cluster.world, side.cluster.sentinels
        world.after(1_093_000 - world.now_ms, lambda: next(iter(sentinels.values())).crash())
        world.after(1_093_100 - world.now_ms, lambda: next(iter(sentinels.values())).start())
    report = side.play(lambda _: False).report
    assert report.lost > 0
    assert report.broken is None


@pytest.mark.long
@pytest.mark.parametrize("durable", [1, 0])
@pytest.mark.parametrize("seed", range(3))
def test_a_restart_of_the_master_is_no_unknown_loss(seed: int, durable: int) -> None:
    cluster = running(seed, durable=durable)
    master = next(iter(cluster.servers.values()))
    master.step_down(master.shut_down)
    cluster.world.run_for(20_000)
    master.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert {one.verdict for one in reports(cluster)} == {"none"}


def after_a_crash(cluster: Cluster) -> set[str]:
    master = next(iter(cluster.servers.values()))
    master.kill()
    cluster.world.run_for(10_000)
    master.restart(cluster.new_id())
    cluster.world.run_for(40_000)
    return {one.confirmed for one in reports(cluster)}


@pytest.mark.long
@pytest.mark.parametrize(("durable", "confirmed"), [(1, "kept"), (0, "unknown")])
def test_a_crash_loses_no_confirmed_write_in_durable_mode(durable: int, confirmed: str) -> None:
    assert after_a_crash(running(durable=durable)) == {confirmed}


def test_that_is_not_claimed_while_a_replica_is_missing() -> None:
    cluster = running()
    [*cluster.servers.values()][-1].kill(with_host=True)
    cluster.world.run_for(20_000)
    assert after_a_crash(cluster) == {"unknown"}


def test_nor_if_a_tool_could_acknowledge_writes(monkeypatch: pytest.MonkeyPatch) -> None:
    """The tool has left by the time of the crash, but the sentinels do not know how much it had."""
    cluster, note = running(), durability.note_confirmers

    def with_tool(s, master, observed) -> None:
        with monkeypatch.context() as patch:
            everyone = confirmers.membership.everyone(s, master)
            patch.setattr(confirmers.membership, "everyone", lambda *_: [*everyone, Address("10.0.0.9", 0)])
            note(s, master, observed)

    monkeypatch.setattr(durability, "note_confirmers", with_tool)
    cluster.world.run_for(2000)
    monkeypatch.setattr(durability, "note_confirmers", note)
    assert after_a_crash(cluster) == {"unknown"}


@pytest.mark.long
def test_a_sentinel_that_starts_after_a_rescue_does_not_take_the_new_master_for_the_old_one() -> None:
    """The new master was stopped cleanly, long before the last writes."""
    cluster = running()
    master, stale, other = cluster.servers.values()
    stale.shut_down()
    cluster.world.run_for(20_000)
    master.kill()
    other.kill()
    stale.restart(cluster.new_id())
    cluster.world.run_for(20_000)
    first, *_ = cluster.sentinels.values()
    first.ask(lambda n: i.SwitchoverAsked(n, "mymaster", None, 10_000, OPERATOR, rescue=True))
    cluster.world.run_for(30_000)
    assert stale.master is None
    first.crash()
    first.start()
    cluster.world.run_for(10_000)
    assert {one.confirmed for one in reports(cluster)} == {"unknown"}


@pytest.mark.parametrize(("started_at_s", "is_clean"), [(1001, True), (90_000, False)])
def test_the_note_of_a_clean_stop_counts_for_one_start(started_at_s: int, is_clean: bool) -> None:
    """CONFIG REWRITE saves it, and only ``serve`` removes it."""
    cluster = running()
    master = next(iter(cluster.sentinels.values())).master("mymaster")
    start = FileStart(
        seen_at_ms=0,
        entry=master.ledger.entries[-1],
        writer=master.address,
        has_only_file=True,
        notes=Title(clean_start_s=1000).of_process(started_at_s),
    )
    assert file_starts.is_clean(start) is is_clean


def power_cut(cluster: Cluster, *, missing: int) -> None:
    """All hosts lose power, and all but one come back."""
    for sentinel in cluster.sentinels.values():
        sentinel.crash()
    for server in cluster.servers.values():
        server.kill(with_host=True)
    cluster.world.run_for(3000)
    for number, (sentinel, server) in enumerate(zip(cluster.sentinels.values(), cluster.servers.values(), strict=True)):
        if number != missing:
            sentinel.start()
            server.restart(cluster.new_id())
    cluster.world.run_for(40_000)


@pytest.mark.long
def test_the_report_on_a_promoted_file_does_not_limit_the_loss_to_a_second() -> None:
    cluster = running(durable=0)
    power_cut(cluster, missing=0)
    cluster.world.run_for(400_000)
    (summary,) = {one.summary for one in reports(cluster)}
    assert "If it was lagging, the loss can be much more than a second" in summary


def after_a_missed_power_cut(seed: int, durable: int) -> Cluster:
    """The third host misses the recovery from a power failure, and is back for a clean restart of the others."""
    cluster = running(seed, durable=durable)
    power_cut(cluster, missing=2)
    for sentinel in cluster.each_up():
        sentinel.crash()
    for server in [*cluster.servers.values()][:2]:
        server.pause(60_000)
        cluster.world.after(100, server.shut_down)
    cluster.world.run_for(3000)
    for sentinel, server in zip(cluster.sentinels.values(), cluster.servers.values(), strict=True):
        sentinel.start()
        server.restart(cluster.new_id())
    cluster.world.run_for(40_000)
    return cluster


@pytest.mark.long
@pytest.mark.parametrize("durable", [1, 0])
@pytest.mark.parametrize("seed", range(3))
def test_a_later_clean_stop_is_not_reported_for_the_id_that_a_power_failure_cut(seed: int, durable: int) -> None:
    cluster = after_a_missed_power_cut(seed, durable)
    cut, *later = reports(cluster)
    assert cut.confirmed == "at-risk"
    assert any(one.verdict == "none" for one in later)
    assert [one for one in later if one.verdict == "none" and one.replid == cut.replid] == []
    loss_reports.end(cluster)


def test_the_property_finds_a_false_none_that_names_another_server() -> None:
    cluster = after_a_cold_start(0, power_fails=True, with_sentinels=True, durable=0)
    recorded = next(one for one in cluster.event_log if isinstance(one.event, DataLossAssessed))
    loss = replace(recorded.event.loss, verdict="none", confirmed="kept", why=file_starts.STOPPED_CLEANLY)
    subject = replace(recorded.event.subject, host=[*cluster.servers][-1].host)
    event = replace(recorded.event, subject=subject, loss=loss)
    cluster.event_log.append(type(recorded)(at_ms=cluster.world.now_ms, who=recorded.who, event=event))
    with pytest.raises(Broken, match=loss_reports.PROPERTY):
        loss_reports.end(cluster)


@pytest.mark.long
@pytest.mark.parametrize("hears_hello_first", [False, True])
def test_the_sentinel_of_a_missing_master_adds_no_second_report_of_a_power_failure(hears_hello_first: bool) -> None:
    cluster = running()
    power_cut(cluster, missing=0)
    old, *others = cluster.servers.values()
    (new,) = (one for one in others if one.master is None)
    new.frozen = hears_hello_first
    next(iter(cluster.sentinels.values())).start()
    cluster.world.run_for(3000)
    new.thaw()
    old.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert [(one.server, one.confirmed) for one in merged_history(cluster).data_losses] == [
        (str(old.address), "at-risk")
    ]


@pytest.mark.long
@pytest.mark.parametrize("leader_restarts", [False, True])
def test_a_rescue_is_reported_before_a_replica_attaches(leader_restarts: bool) -> None:
    cluster = running()
    master, stale, other = cluster.servers.values()
    stale.frozen = True
    cluster.world.run_for(5000)
    cluster.network.cut |= {(master.address.host, stale.address.host), (stale.address.host, master.address.host)}
    cluster.world.run_for(100)
    stale.thaw()
    assert all(master.write() for _ in range(2000))
    cluster.world.run_for(11_000)
    master.kill()
    other.kill()
    cluster.network.heal()
    *_, leader = cluster.sentinels.values()
    if leader_restarts:
        leader.crash()
        leader.start()
    cluster.world.run_for(20_000)
    leader.ask(lambda n: i.SwitchoverAsked(n, "mymaster", None, 10_000, OPERATOR, rescue=True))
    cluster.world.run_for(3000)
    assert stale.master is None
    (loss,) = merged_history(cluster).data_losses
    assert (loss.server, loss.verdict) == (str(master.address), "unknown")
    assert loss.confirmed == "unknown" and loss.summary.startswith("confirmed writes may be affected")


@pytest.mark.long
def test_a_replaced_master_that_returns_with_a_file_from_before_a_rewrite_has_lost_nothing() -> None:
    cluster = running()
    master = next(iter(cluster.servers.values()))
    cluster.world.run_for(60_000)
    backup = master.copy()
    master.rewrite_aof()
    cluster.world.run_for(11_000)
    master.pause(5000)
    cluster.world.run_for(200)
    master.kill()
    master.put_back(backup)
    cluster.world.run_for(5000)
    master.restart(cluster.new_id())
    cluster.world.run_for(30_000)
    assert "lost" not in {one.verdict for one in reports(cluster)}


@pytest.mark.long
def test_a_promotion_that_the_next_leader_undoes_has_lost_nothing() -> None:
    """No replica was attached to the promoted server, so its fence has refused every write."""
    made = Deployment(durable=2, replicas=4, sentinels=5)
    master, *replicas = made.cluster.servers.values()
    for server in (master, *replicas):
        server.disk.mode = Persistence.AOF
    made.start_writing(0.05)
    made.advance(12)
    made.kill(master.address)
    made.advance(1)
    for sentinel in made.cluster.sentinels.values():
        sentinel.planned_crash = PlannedCrash("after WriteMarker", 1)
    made.advance_until(lambda: not all(one.master for one in replicas))
    for sentinel in made.cluster.sentinels.values():
        sentinel.planned_crash = None
    next(one for one in replicas if one.master is None).priority = 0
    made.advance(60)
    assert "lost" not in {one.verdict for one in reports(made.cluster)}


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_clean_stop_does_not_vouch_for_a_backup_that_replaces_the_file(is_restored: bool) -> None:
    cluster = running()
    *_, server = cluster.servers.values()
    backup = server.copy()
    cluster.world.run_for(1000)
    server.shut_down()
    cluster.world.run_for(1000)
    if is_restored:
        server.put_back(backup)
    server.restart(cluster.new_id())
    cluster.world.run_for(1000)
    assert server.up
    assert (Title.parse(server.title.decode()).clean_start_s is None) == is_restored
