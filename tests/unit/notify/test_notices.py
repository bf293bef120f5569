"""What people are told: one message for a failover, by one sentinel, and what nobody else would tell."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from tests.unit.cli.test_status import WELL
from tests.unit.reports.journals import journal
from tests.unit.reports.test_failovers import MASTER, after_a_crash
from trio_sentinel.model.inputs import StandingOrderAsked
from trio_sentinel.model.records.override_kinds import Drain, Pause
from trio_sentinel.model.values import Origin, RunId
from trio_sentinel.notify.messages import Notice, message_of, told_failover, told_loss
from trio_sentinel.notify.notices import DOWN_S, LEADER_S, Notices
from trio_sentinel.reports.history import DataLoss, JournalEntry
from trio_sentinel.reports.status import MasterReport, report_of_master
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.search.faults import orders


def pause(sentinel: SimSentinel) -> None:
    """SENTINEL PAUSE mymaster 30m."""
    what, origin = Pause(master="mymaster"), Origin(name="ops", reason="new kernel")
    sentinel.ask(
        lambda n: StandingOrderAsked(
            request=n, what=what, length_ms=1_800_000, origin=origin, wall_ms=sentinel.wall_ms()
        )
    )


EVERYTHING = ("failover", "down", "problem")


def told(cluster: Cluster, sentinel: SimSentinel, *, gone: RunId | None = None, wait_s: float = 0.0) -> list[Notice]:
    """What one sentinel tells of its journal, `wait_s` after the last entry; `gone` is a peer that is down then."""
    engine = sentinel.engine

    def look(name: str) -> MasterReport | None:
        master = engine.state.masters.get(name)
        if master is None:
            return None
        report = report_of_master(engine.state, engine.observations, master, cluster.world.now_ms)
        seen = [replace(one, state="down") if one.id == gone else one for one in report.sentinels]
        return replace(report, sentinels=tuple(seen))

    notices = Notices(engine.state.my_id, EVERYTHING, look)
    found: list[Notice] = []
    now_s = 0.0
    for entry in journal(cluster, sentinel):
        now_s = entry.at.timestamp()
        found += notices.take(now_s)
        notices.read(entry, now_s)
    return found + notices.take(now_s + wait_s)


def test_a_failover_is_told_once_and_by_its_leader() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    (notice,) = [notice for one in cluster.each_up() for notice in told(cluster, one, wait_s=LEADER_S)]
    assert notice.title == "mymaster: the master changed from 10.0.0.1:6379 to 10.0.0.3:6379"
    assert "Cause: 2 sentinels marked the master as down, quorum 2." in notice.text
    assert "Not chosen: 10.0.0.2:6379. It ties with the chosen replica" in notice.text
    assert "There was no master for 2" in notice.text
    assert notice.failover is not None


def test_the_deputy_tells_a_failover_whose_leader_died() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    (leader,) = [one for one in cluster.each_up() if told(cluster, one)]
    others = [one for one in cluster.each_up() if one is not leader]
    gone = RunId(leader.engine.state.my_id)
    notices = [notice for one in others for notice in told(cluster, one, gone=gone, wait_s=LEADER_S)]
    assert [notice.failover.leader for notice in notices if notice.failover is not None] == [gone]


def test_a_master_that_nothing_replaces_is_told_by_one_sentinel_with_the_reasons() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000, replicas=0))
    (notice,) = [notice for one in cluster.each_up() for notice in told(cluster, one, wait_s=DOWN_S)]
    assert notice.title == "mymaster: the master 10.0.0.1:6379 is down, and was not replaced"
    assert "replica" in notice.text
    down = next(entry for entry in journal(cluster, cluster.each_up()[0]) if entry.event == "+sdown")
    silent_since = down.at - timedelta(milliseconds=down.fields["failing_ms"])
    assert notice.text.startswith(f"Down since {silent_since:%H:%M:%S} UTC\n")


def test_a_dead_master_that_is_paused_is_told_at_once() -> None:
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(5000)
    pause(cluster.each_up()[0])
    cluster.world.run_for(1000)
    after_a_crash(cluster)
    (notice,) = [notice for one in cluster.each_up() for notice in told(cluster, one)]
    assert notice.title == "mymaster: the master 10.0.0.1:6379 is down, and was not replaced"
    assert "by ops: new kernel" in notice.text


def test_a_master_that_loads_its_data_for_long_is_told() -> None:
    """It answers, and no replica can take over, so it does not count as down."""
    cluster = simple_cluster(1, down_after_ms=2000)
    for server in cluster.servers.values():
        server.priority = 0
    cluster.world.run_for(10_000)
    cluster.servers[MASTER].restart(cluster.new_id(), loading_ms=120_000)
    cluster.world.run_for(40_000)
    (notice,) = [notice for one in cluster.each_up() for notice in told(cluster, one, wait_s=DOWN_S)]
    assert notice.title == "mymaster: the master 10.0.0.1:6379 is loading its data, so reads and writes fail"
    cluster.world.run_for(120_000)
    assert [notice for one in cluster.each_up() for notice in told(cluster, one, wait_s=DOWN_S)] == []


def test_masters_that_fail_together_make_one_message() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    (notice,) = [notice for one in cluster.each_up() for notice in told(cluster, one)]
    at = journal(cluster, cluster.each_up()[0])[0].at
    message = message_of([notice] * 300, my_id="a" * 40, at=at)
    assert message.title == f"{notice.title}, and 299 more"
    assert message.text.count("\n") == 20
    assert message_of([notice], my_id="a" * 40, at=at).title == notice.title


def test_the_worst_of_several_things_is_the_title() -> None:
    """A locked telephone shows the title only."""
    notices = [Notice(level=level, title=level, text="") for level in ("info", "failure", "warning")]
    message = message_of(notices, my_id="a" * 40, at=datetime.now(UTC))
    assert (message.title, message.level) == ("failure, and 2 more", "failure")


def test_a_sentinel_tells_its_own_problems() -> None:
    cluster = simple_cluster(1)
    (entry,) = [one for one in journal(cluster, cluster.each_up()[0]) if one.event == "sentinel-started"][:1]
    notices = Notices(RunId("a" * 40), EVERYTHING, lambda name: None, lambda: "10.0.0.7:26379")
    failed = JournalEntry(id=1, at=entry.at, event="disk-failed", text="No space left on device")
    notices.read(failed, 0.0)
    assert [notice.title for notice in notices.take(0.0)] == ["Sentinel 10.0.0.7:26379: No space left on device"]


def test_a_change_of_settings_or_users_is_told_with_who_made_it() -> None:
    origin = {"user": "ops", "name": "alice@ops1", "address": "10.0.0.9:5"}
    by = "alice@ops1 (user ops, 10.0.0.9:5)"
    entries = [
        JournalEntry(
            id=1,
            at=datetime(2026, 12, 17, tzinfo=UTC),
            event="+set",
            master="m",
            text=f"+set master m 10.0.0.1 6379 quorum 3 (was 2), requested by {by}",
            fields={"was": "2", "origin": origin},
        ),
        JournalEntry(
            id=2,
            at=datetime(2026, 12, 17, tzinfo=UTC),
            event="command-run",
            text=f"SHUTDOWN, requested by {by}",
            fields={"detail": "SHUTDOWN", "origin": origin},
        ),
    ]
    for events, count in ((EVERYTHING, 0), (("change",), 2)):
        notices = Notices(RunId("a" * 40), events, lambda name: None, lambda: "10.0.0.5:26379")
        for entry in entries:
            notices.read(entry, 0.0)
        titles = [notice.title for notice in notices.take(0.0)]
        assert (
            titles
            == [
                f"Sentinel 10.0.0.5:26379: +set master m 10.0.0.1 6379 quorum 3 (was 2), requested by {by}",
                f"Sentinel 10.0.0.5:26379: SHUTDOWN, requested by {by}",
            ][:count]
        )


def test_a_switchover_that_a_drain_caused_names_the_drain() -> None:
    cluster = simple_cluster(1)
    cluster.world.run_for(12_000)
    sentinel = next(iter(cluster.each_up()))
    orders.order(sentinel, Drain(host="10.0.0.1"), 60_000)
    cluster.world.run_for(5000)
    (notice,) = told(cluster, sentinel)
    assert "Cause: 10.0.0.1 was drained by operator" in notice.text


def test_an_aborted_switchover_does_not_read_like_an_outage_and_comes_last() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    (switched,) = [notice for one in cluster.each_up() for notice in told(cluster, one)]
    assert switched.failover is not None
    record = replace(switched.failover, result="given-up", mode="coordinated", old_address=WELL.address)
    aborted = told_failover(record, "leader", WELL)
    assert aborted.title == "mymaster: a switchover was aborted; 10.0.0.1:6379 is still the master"
    failed = told_failover(record, "leader", replace(WELL, down_ms=5000))
    assert (aborted.level, failed.level, "still the master" in failed.title) == ("warning", "failure", False)
    message = message_of([failed, switched], my_id="a" * 40, at=datetime.now(UTC))
    assert (message.title, message.text.split("\n")[0]) == (f"{switched.title}, and 1 more", switched.title)


def test_a_loss_names_only_the_times_that_are_known() -> None:
    noon, later = (datetime(2026, 1, 1, hour, tzinfo=UTC) for hour in (12, 13))
    loss = DataLoss(master="m", server="10.0.0.1:6379", at=later, verdict="lost", summary="some", replid="A")
    for since, until, lines in (
        (noon, later, ["Written between 12:00:00 UTC and 13:00:00 UTC"]),
        (noon, None, ["Written after 12:00:00 UTC"]),
        (None, later, ["Written before 13:00:00 UTC"]),
        (None, None, []),
    ):
        assert told_loss(replace(loss, since=since, until=until), "here").text.splitlines()[1:] == lines
