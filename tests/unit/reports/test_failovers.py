"""One record tells a failover: in the journal of its leader all of it, in the others its result."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from tests.unit.reports.journals import journal, records
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.reports.failovers import failovers
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster
from trio_sentinel.sim.search.faults.orders import order

MASTER = Address("10.0.0.1", 6379)
SWITCHED: dict[str, object] = {
    "old_host": MASTER.host,
    "old_port": MASTER.port,
    "new_host": "10.0.0.2",
    "new_port": 6379,
}
ME, WINNER = RunId("a" * 40), RunId("b" * 40)


def after_a_crash(cluster: Cluster) -> Cluster:
    """The master has crashed, and a while has passed."""
    cluster.world.run_for(10_000)
    cluster.kill_server(cluster.servers[MASTER])
    cluster.world.run_for(30_000)
    return cluster


def test_every_sentinel_has_one_record_of_a_failover_and_names_the_same_leader() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    told = records(cluster)
    assert [len(of_one) for of_one in told.values()] == [1, 1, 1]
    (leader,) = {record.leader for (record,) in told.values()}
    assert leader is not None
    successor = str(cluster.each_up()[0].engine.state.masters["mymaster"].address)
    for (record,) in told.values():
        assert (record.result, record.epoch, record.mode) == ("switched", 1, "automatic")
        assert (record.old_address, record.new_address) == (str(MASTER), successor)
        assert record.cause == "2 sentinels marked the master as down, quorum 2"
    (full,) = told[leader]
    assert [phase.name for phase in full.phases] == [
        "agreement",
        "election",
        "selection",
        "promotion",
        "reconfiguration",
    ]
    assert full.ended_at is not None
    assert sum(phase.ms for phase in full.phases) == (full.ended_at - full.started_at).total_seconds() * 1000
    assert full.not_chosen.keys() == {str(one) for one in cluster.servers} - {str(MASTER), successor}


def test_the_time_of_a_pause_is_not_that_of_the_election() -> None:
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(10_000)
    order(cluster.each_up()[0], Pause(), 20_000)
    told = records(after_a_crash(cluster))
    (full,) = next(found for my_id, found in told.items() if found[0].leader == my_id)
    times = {phase.name: phase.ms for phase in full.phases}
    assert times["pause"] > 5000
    assert times["election"] < 2000


def test_a_pause_does_not_lengthen_the_next_outage() -> None:
    """Its end is also in the journals of those that did not lead the failover after it."""
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(10_000)
    order(cluster.each_up()[0], Pause(), 20_000)
    (first,) = {found[0].leader for found in records(after_a_crash(cluster)).values()}
    next(one for one in cluster.each_up() if one.engine.state.my_id == first).crash()
    next(one for one in cluster.servers.values() if one.up and one.master is None).kill()
    cluster.world.run_for(20_000)
    led = [found[-1] for my_id, found in records(cluster).items() if my_id != first and found[-1].leader == my_id]
    assert [sum(part.ms for part in one.gap()) < 5000 for one in led] == [True]


def test_the_time_without_a_master_begins_with_its_silence_and_ends_with_the_new_address() -> None:
    """Also where another sentinel led: then the parts are fewer, and still add up."""
    told = records(after_a_crash(simple_cluster(1, down_after_ms=2000)))
    for my_id, (record,) in told.items():
        parts = {part.name: part.ms for part in record.gap()}
        assert 2000 < parts["detection"] < 2200
        assert ("promotion" in parts) is (record.leader == my_id)
        assert ("failover" in parts) is (record.leader != my_id)
        assert "reconfiguration" not in parts, "writers do not wait for that"
        assert record.ended_at is not None
        whole_ms = (record.ended_at - record.started_at).total_seconds() * 1000
        assert sum(parts.values()) - parts["detection"] <= whole_ms


def test_a_master_that_refused_the_login_is_said_to_have_done_so() -> None:
    """It worked, and was replaced all the same."""
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.world.run_for(10_000)
    error = "NOAUTH Authentication required."
    for sentinel in cluster.each_up():
        link = sentinel.engine.state.masters["mymaster"].link()
        sentinel.engine.observations.servers[link.master, link.address].denied = (error,)
    cluster.kill_server(cluster.servers[MASTER])
    cluster.world.run_for(30_000)
    causes = {record.cause for of_one in records(cluster).values() for record in of_one}
    assert causes == {
        f"2 sentinels marked the master as down, quorum 2: it rejects this sentinel's credentials: {error}"
    }


def test_a_failover_without_a_usable_replica_says_why_it_was_given_up() -> None:
    cluster = simple_cluster(1, down_after_ms=2000, replicas=0)
    given_up = [record for of_one in records(after_a_crash(cluster)).values() for record in of_one]
    assert {record.result for record in given_up} == {"given-up"}
    assert {record.given_up_because for record in given_up} == {"no replica could be promoted"}


def test_a_failover_that_the_end_of_its_leader_interrupted_is_unknown_unless_it_had_promoted() -> None:
    cluster = after_a_crash(simple_cluster(1, down_after_ms=2000))
    (leader,) = {record.leader for (record,) in records(cluster).values()}
    assert leader is not None
    entries = journal(cluster, next(one for one in cluster.each_up() if one.engine.state.my_id == leader))
    started = next(entry for entry in entries if entry.event == "sentinel-started")
    for last, result in (("+elected-leader", "unknown"), ("+promoted-slave", "switched")):
        until = next(number for number, entry in enumerate(entries) if entry.event == last)
        (record,) = failovers([*entries[: until + 1], started], RunId(leader))
        assert record.result == result


def entries(*told: tuple[int, str, dict[str, object]]) -> list[JournalEntry]:
    """A journal of one master: seconds, event and fields."""
    return [
        JournalEntry(
            id=number, at=datetime.fromtimestamp(at_s, UTC), event=event, epoch=1, master="m", text="", fields=fields
        )
        for number, (at_s, event, fields) in enumerate(told, 1)
    ]


def test_a_second_attempt_has_a_record_of_its_own_that_begins_with_the_silence_of_the_master() -> None:
    down = {"instance_type": "master", "host": MASTER.host, "port": MASTER.port, "failing_ms": 5000}
    found = failovers(
        entries(
            (1, "+sdown", down),
            (2, "+odown", {**down, "sentinels_down": 2, "quorum": 2}),
            (3, "+try-failover", {**down, "mode": "automatic", "epoch": 1}),
            (9, "-failover-abort-slave-timeout", down),
            (20, "+try-failover", {**down, "mode": "automatic", "epoch": 2}),
            (21, "+promoted-slave", down),
            (21, "+switch-master", SWITCHED),
        ),
        ME,
    )
    assert [(one.epoch, one.result) for one in found] == [(1, "given-up"), (2, "switched")]
    gap = {part.name: part.ms for part in found[1].gap()}
    assert gap == {"detection": 5000, "waiting": 19_000, "promotion": 1000}


def test_who_waited_until_a_replica_was_there_held_no_long_election() -> None:
    down = {"instance_type": "master", "host": MASTER.host, "port": MASTER.port, "failing_ms": 5000}
    agreed = (1, "+odown", {**down, "sentinels_down": 2, "quorum": 2})
    started = (25, "+try-failover", {**down, "mode": "automatic", "epoch": 2})
    (found,) = failovers(entries((1, "+sdown", down), agreed, started, (26, "+elected-leader", down)), ME)
    assert {phase.name: phase.ms for phase in found.phases} == {"agreement": 0, "waiting": 24_000, "election": 1000}


@pytest.mark.parametrize("end", ["", "-sdown", "+reset-master"])
def test_the_silence_counts_where_an_operator_ordered_the_failover_of_a_dead_master(end: str) -> None:
    down = {"instance_type": "master", "host": MASTER.host, "port": MASTER.port, "failing_ms": 5000}
    ordered = (600, "+try-failover", {**down, "mode": "forced", "epoch": 1})
    more = [(9, end, down)] if end else []
    told = [(1, "+sdown", down), *more, ordered, (601, "+promoted-slave", down), (601, "+switch-master", SWITCHED)]
    (found,) = failovers(entries(*told), ME)
    assert sum(part.ms for part in found.gap()) == (1000 if end else 605_000)


def test_the_winner_is_the_leader_for_a_sentinel_that_had_voted_for_itself() -> None:
    (found,) = failovers(
        entries(
            (1, "+vote-for-leader", {"epoch": 1, "voted_for": ME}),
            (2, "+switch-master", {**SWITCHED, "config_epoch": 1, "reported_by": WINNER}),
        ),
        ME,
    )
    assert found.leader == WINNER


@pytest.mark.parametrize("epoch", [1, 2])
def test_a_lost_election_and_the_winners_switch_are_one_failover(epoch: int) -> None:
    down = {"instance_type": "master", "host": MASTER.host, "port": MASTER.port}
    (found,) = failovers(
        entries(
            (1, "+sdown", down),
            (2, "+try-failover", {**down, "mode": "automatic", "epoch": 1}),
            (2, "-failover-abort-not-elected", down),
            (3, "+switch-master", {**SWITCHED, "config_epoch": epoch, "reported_by": WINNER}),
        ),
        ME,
    )
    assert (found.result, found.leader, found.given_up_because) == ("switched", WINNER, None)


def test_a_switch_after_the_master_came_back_is_not_the_end_of_a_lost_election() -> None:
    down = {"instance_type": "master", "host": MASTER.host, "port": MASTER.port}
    found = failovers(
        entries(
            (1, "+sdown", down),
            (2, "+try-failover", {**down, "mode": "automatic", "epoch": 1}),
            (2, "-failover-abort-not-elected", down),
            (3, "-sdown", down),
            (5, "+switch-master", {**SWITCHED, "config_epoch": 2, "reported_by": WINNER}),
        ),
        ME,
    )
    assert [one.result for one in found] == ["given-up", "switched"]
