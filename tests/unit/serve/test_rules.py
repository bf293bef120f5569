"""Who may have newer data than a master that starts again, and who could take its place."""

from __future__ import annotations

import pytest
from attrs import evolve

from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.values import Address
from trio_sentinel.serve.rules import (
    MAJORITY_S,
    SLACK_S,
    AwaitMajority,
    AwaitReplica,
    Lead,
    Replica,
    Standing,
    Start,
    Vote,
    can_take_over,
    is_in_sync,
    lead_of,
    master_has,
    may_force,
    next_step,
    relief_awaited,
    replica_of_info,
    replica_of_sentinel,
    standing_of,
)
from trio_sentinel.serve.saved import Saved

MASTER, OTHER = Address("10.0.0.1", 6379), Address("10.0.0.2", 6379)
DUMP = Saved()
"""A file that does not tell from when it is."""
FOLLOWED = Replica(address=OTHER, unlinked_s=2, point=Point("h", 100), has_keys=True)
"""It lost its link when the master died."""
STARTED = Replica(address=OTHER, point=Point("h", 100), has_keys=True)
"""It was started after the master had died, with the data of its own disk."""
AWAY = Replica(address=OTHER, answers=False, away_s=600.0)


def lead(replica: Replica, saved: Saved = DUMP, *, paused: bool = False) -> Lead:
    return lead_of(Standing(address=MASTER, silent_s=2.0, paused=paused, replicas=(replica,)), replica, saved)


def test_a_replica_that_followed_until_the_end_has_more_than_a_dump_without_a_position() -> None:
    assert lead(FOLLOWED) is Lead.CERTAIN
    assert lead(evolve(FOLLOWED, linked=True, unlinked_s=None)) is Lead.CERTAIN, "it has not noticed the end yet"


def test_a_replica_that_lost_its_link_long_before_has_less() -> None:
    assert not lead(evolve(FOLLOWED, unlinked_s=600))


def test_after_a_power_failure_of_all_the_master_has_most() -> None:
    assert not lead(STARTED)


@pytest.mark.parametrize(
    "replica", [STARTED, evolve(STARTED, priority=0), evolve(STARTED, has_keys=False, loading=True), AWAY]
)
def test_a_master_without_data_never_overwrites_a_replica_that_has_or_may_have_some(replica: Replica) -> None:
    assert lead(replica, Saved(any=False)) is Lead.CERTAIN


def starts_after(replica: Replica, saved: Saved, waited_s: float, paused: bool = False) -> bool:
    standing = Standing(address=MASTER, replicas=(replica,), paused=paused)
    return isinstance(
        next_step(standing, saved, votes=[Vote(master=MASTER)], now_s=waited_s, since_s=0, timeout_s=60), Start
    )


def test_a_replica_that_had_no_file_and_has_lost_power_is_not_awaited_forever() -> None:
    wiped, nothing = evolve(AWAY, wiped=True), Saved(any=False)
    assert [starts_after(wiped, nothing, waited_s) for waited_s in (9, 10)] == [False, True]
    assert not starts_after(wiped, nothing, 3600, paused=True)
    assert not starts_after(AWAY, nothing, 3600)


def test_a_replica_that_will_still_be_loading_when_the_wait_ends_is_not_awaited() -> None:
    loading = evolve(STARTED, loading=True)
    assert [starts_after(evolve(loading, loading_left_s=left_s), DUMP, 2) for left_s in (50, 170)] == [False, True]


@pytest.mark.parametrize(("now_s", "left_s"), [(1001, 0), (1004, 75)])
def test_an_early_estimate_of_a_load_is_not_trusted(now_s: int, left_s: int) -> None:
    info = {"loading_start_time": "1000", "loading_eta_seconds": "100", "server_time_usec": f"{now_s}000000"}
    assert replica_of_info(OTHER, info).loading_left_s == left_s


def test_at_the_very_first_start_the_master_does_not_wait() -> None:
    assert not lead(evolve(STARTED, has_keys=False), Saved(any=False))


def test_the_position_in_the_dump_of_the_master_shows_whether_it_has_all() -> None:
    """As after an orderly stop. After a power failure of all, another server may have the newest dump."""
    for replica in (FOLLOWED, STARTED, evolve(FOLLOWED, unlinked_s=600)):
        assert not lead(replica, Saved(history="h", offset=100))
        assert lead(replica, Saved(history="h", offset=99)) is Lead.CERTAIN
    assert lead(FOLLOWED, Saved(history="other", offset=200)) is Lead.CERTAIN
    assert lead(evolve(STARTED, replid2=("older", 51)), Saved(history="older", offset=40)) is Lead.CERTAIN


def test_a_master_with_a_dump_waits_a_while_for_a_replica_that_stopped_together_with_it() -> None:
    assert lead(evolve(AWAY, away_s=3.0)) is Lead.POSSIBLE
    assert not lead(AWAY)


def test_while_failovers_are_paused_a_master_with_a_log_of_its_writes_goes_on() -> None:
    assert lead(FOLLOWED, Saved(is_log=True)) is Lead.POSSIBLE
    assert not lead(FOLLOWED, Saved(is_log=True), paused=True)
    assert lead(FOLLOWED, Saved(any=False, is_log=True), paused=True) is Lead.CERTAIN, "it has lost its disk"
    assert lead(FOLLOWED, paused=True) is Lead.CERTAIN, "an old dump lacks writes"


@pytest.mark.parametrize(("failing_over", "expected"), [(False, Lead.NONE), (True, Lead.POSSIBLE)])
def test_a_firewalled_replica_is_awaited_only_once_a_failover_is_in_flight(failing_over: bool, expected: Lead) -> None:
    """TILT can hold up a requested failover for 30 s, and it would then replace a master that takes writes."""
    firewalled = evolve(FOLLOWED, is_unconnectable=True)
    standing = Standing(address=MASTER, replicas=(firewalled,), failing_over=failing_over)
    assert lead_of(standing, firewalled, Saved(is_log=True)) is expected


def test_an_append_only_file_does_not_wait_for_a_replica_that_is_known_to_lag() -> None:
    lagging = evolve(FOLLOWED, lagging=True)
    assert not lead(lagging, Saved(is_log=True))
    assert lead(lagging) is Lead.CERTAIN, "it still has more than an old dump"


def test_a_replica_that_sentinels_never_promote_does_not_keep_a_master_with_data_waiting() -> None:
    assert not lead(evolve(FOLLOWED, priority=0))


def test_a_replica_that_is_being_promoted_is_waited_for() -> None:
    assert lead(Replica(address=OTHER, is_master=True, replid2=("former", 1))) is Lead.POSSIBLE


def test_a_link_to_another_server_does_not_show_that_a_replica_is_in_sync() -> None:
    third = Address("10.0.0.9", 6379)
    info = {"role": "slave", "master_host": third.host, "master_port": "6379", "master_link_status": "up"}
    replica = replica_of_info(OTHER, info)
    standing = Standing(address=Address("10.0.0.8", 6379), replicas=(replica,))
    assert is_in_sync(standing, replica)
    assert not is_in_sync(evolve(standing, replicas=(replica, Replica(address=third, is_master=True))), replica)


@pytest.mark.parametrize("is_reached", [True, False])
def test_no_failover_is_forced_among_restarted_replicas_until_the_sentinel_reaches_all(is_reached: bool) -> None:
    replicas = STARTED, evolve(STARTED, is_reached=is_reached)
    assert may_force(Standing(address=Address("10.0.0.8", 6379), replicas=replicas), replicas) is is_reached


def test_a_replaced_master_that_has_started_as_a_master_is_not_waited_for() -> None:
    assert lead(Replica(address=OTHER, is_master=True)) is Lead.NONE


@pytest.mark.parametrize(("changes", "is_forced"), [({}, True), ({"priority": 0}, False), ({"drained": True}, False)])
def test_no_failover_is_forced_if_only_an_empty_replica_could_be_promoted(changes: dict, is_forced: bool) -> None:
    full, empty = evolve(FOLLOWED, **changes), evolve(STARTED, has_keys=False)
    assert may_force(Standing(address=MASTER, replicas=(full, empty)), [full]) is is_forced


def test_no_failover_is_forced_to_a_restarted_replica_while_another_one_is_away() -> None:
    assert may_force(Standing(address=MASTER, replicas=(STARTED,)), [STARTED])
    assert not may_force(Standing(address=MASTER, replicas=(STARTED, AWAY)), [STARTED])
    assert may_force(Standing(address=MASTER, replicas=(FOLLOWED, AWAY)), [FOLLOWED, AWAY])


@pytest.mark.parametrize(
    ("replica", "can"),
    [
        (evolve(FOLLOWED, linked=True), True),
        (STARTED, True),
        (evolve(STARTED, answers=False, linked=True, priority=1), True),
        (evolve(STARTED, answers=False), False),
        (evolve(FOLLOWED, is_master=True), False),
        (evolve(FOLLOWED, linked=True, priority=0), False),
    ],
)
def test_who_can_take_over_from_a_master_that_runs(replica: Replica, can: bool) -> None:
    assert can_take_over(replica) is can


def test_stock_sentinels_are_told_only_long_before_they_find_the_master_dead_themselves() -> None:
    standing = Standing(address=MASTER, silent_s=1.0, down_after_ms=5000, is_stock=True)
    assert may_force(standing, ())
    assert may_force(evolve(standing, silent_s=9.0, is_stock=False), ())
    assert not may_force(evolve(standing, silent_s=3.0), ())
    assert not may_force(evolve(standing, down_after_ms=1000), ())
    assert not may_force(evolve(standing, failing_over=True), ())
    assert not may_force(evolve(standing, paused=True), ())


INFO = {
    "role": "slave",
    "uptime_in_seconds": "50",
    "master_link_status": "down",
    "master_link_down_since_seconds": "3",
    "slave_repl_offset": "99",
    "master_replid": "h",
    "slave_priority": "7",
    "db0": "keys=1,expires=0",
}


def test_info_of_a_replica() -> None:
    assert replica_of_info(OTHER, INFO) == Replica(
        address=OTHER, unlinked_s=3, priority=7, point=Point("h", 99), has_keys=True
    )
    assert replica_of_info(OTHER, INFO | {"master_link_status": "up"}).linked


@pytest.mark.parametrize("since", ["-1", "1790000000"])
def test_a_replica_that_never_had_a_link_says_so_in_two_ways(since: str) -> None:
    """The second one is that of old servers: the seconds since 1970."""
    assert replica_of_info(OTHER, INFO | {"master_link_down_since_seconds": since}).unlinked_s is None


def test_where_a_replica_cannot_be_asked_the_sentinel_tells_what_it_knows() -> None:
    fields = {"ip": OTHER.host, "port": "6379", "flags": "slave", "master-link-status": "err"}
    told = replica_of_sentinel(fields | {"master-link-down-time": "4000"})
    assert told == Replica(address=OTHER, answers=False, unlinked_s=4)
    assert replica_of_sentinel(fields | {"flags": "s_down,slave,disconnected", "last-ok-ping-reply": "600000"}) == AWAY


def test_the_answer_of_a_sentinel() -> None:
    fields = {"ip": MASTER.host, "port": "6379", "flags": "master,failover_in_progress"}
    fields |= {"last-ok-ping-reply": "1500", "down-after-milliseconds": "5000"}
    standing = standing_of(fields, [STARTED])
    assert standing == Standing(
        address=MASTER, silent_s=1.5, down_after_ms=5000, failing_over=True, replicas=(STARTED,)
    )


@pytest.mark.parametrize(
    ("history", "offset", "has"),
    [("B", 2000, True), ("A", 1000, True), ("A", 1001, False), ("B", 2001, False), ("C", 0, False), ("", 0, False)],
)
def test_files_need_no_salvage_only_if_the_master_is_known_to_have_their_data(
    history: str, offset: int, has: bool
) -> None:
    info = {"master_replid": "B", "master_repl_offset": "2000", "master_replid2": "A", "second_repl_offset": "1001"}
    assert master_has(info, Saved(history=history, offset=offset)) is has
    assert not master_has({}, Saved(history=history, offset=offset))


def test_a_master_whose_keys_were_deleted_on_purpose_does_not_wait() -> None:
    assert not lead(STARTED, Saved(any=False, history="h", offset=100))
    assert lead(STARTED, Saved(any=False, history="h", offset=99)) is Lead.CERTAIN
    assert lead(AWAY, Saved(any=False, history="h", offset=100)) is Lead.CERTAIN


def test_a_master_with_a_dump_waits_for_a_replica_that_is_loading_its_snapshot() -> None:
    loading = evolve(STARTED, loading=True, has_keys=False)
    assert lead(evolve(loading, full_sync=True)) is Lead.CERTAIN
    assert lead(loading) is Lead.POSSIBLE, "it is loading its own files"


def test_the_offset_that_a_sentinel_saw_shows_that_a_replica_has_more() -> None:
    unasked = Replica(address=OTHER, answers=False, unlinked_s=2, reported_offset=100)
    assert lead(unasked, Saved(history="h", offset=99), paused=True) is Lead.CERTAIN
    assert lead(unasked, Saved(history="h", offset=100), paused=True) is Lead.POSSIBLE


LOG, NOTHING, FLUSHED = Saved(is_log=True), Saved(any=False), Saved(any=False, history="h", offset=100)
UNASKED = Replica(address=OTHER, answers=False, reported_offset=100)
LEADS = {
    "a log, and a replica that loads": (evolve(STARTED, loading=True, full_sync=True), LOG, Lead.NONE),
    "a log, and a replica that stopped too": (evolve(AWAY, away_s=2.0), LOG, Lead.NONE),
    "unlinked just within the slack": (evolve(FOLLOWED, unlinked_s=2 + SLACK_S), LOG, Lead.POSSIBLE),
    "unlinked before that": (evolve(FOLLOWED, unlinked_s=3 + SLACK_S), LOG, Lead.NONE),
    "away just within the slack": (evolve(AWAY, away_s=2 + SLACK_S), DUMP, Lead.POSSIBLE),
    "an unfinished snapshot": (evolve(STARTED, full_sync=True), DUMP, Lead.NONE),
    "the best priority": (evolve(FOLLOWED, priority=1), DUMP, Lead.CERTAIN),
    "an offset from another time": (UNASKED, Saved(history="h", offset=99), Lead.NONE),
    "an offset, and a dump without one": (evolve(UNASKED, linked=True), DUMP, Lead.POSSIBLE),
    "flushed, but another lineage": (evolve(STARTED, point=Point("other", 1)), FLUSHED, Lead.CERTAIN),
    "flushed, but it is loading": (evolve(STARTED, loading=True), FLUSHED, Lead.CERTAIN),
    "flushed, but it was promoted": (evolve(STARTED, is_master=True), FLUSHED, Lead.CERTAIN),
    "neither has a lineage": (evolve(STARTED, point=Point("", 0)), NOTHING, Lead.CERTAIN),
    "reported as wiped, but it has keys": (evolve(STARTED, wiped=True), NOTHING, Lead.CERTAIN),
    "both empty, and in sync": (evolve(FOLLOWED, has_keys=False), NOTHING, Lead.POSSIBLE),
    "both empty, and it was promoted": (evolve(STARTED, has_keys=False, is_master=True), NOTHING, Lead.POSSIBLE),
}


@pytest.mark.parametrize(("replica", "saved", "expected"), LEADS.values(), ids=LEADS)
def test_the_edges_of_a_lead(replica: Replica, saved: Saved, expected: Lead) -> None:
    assert lead(replica, saved) is expected


def test_an_empty_master_does_not_wait_for_an_empty_replica_during_a_pause() -> None:
    assert not lead(evolve(FOLLOWED, has_keys=False), NOTHING, paused=True)


def step(standing: Standing | Address, **changes: object) -> Start | AwaitMajority | AwaitReplica:
    """For a server with a dump, which began to wait at 1000 s."""
    usual = {"votes": [Vote(master=MASTER)], "now_s": 1000, "since_s": 1000, "timeout_s": 60}
    return next_step(standing, DUMP, **usual | changes)


def test_the_time_limit_does_not_run_while_any_replica_certainly_has_more() -> None:
    possible, certain = evolve(STARTED, loading=True), evolve(STARTED, loading=True, full_sync=True, has_keys=False)
    found = step(Standing(address=MASTER, replicas=(possible, certain)), now_s=5000, timeout_s=0)
    assert found == AwaitReplica(replica=certain, lead=Lead.CERTAIN, since_s=5000, requests_failover=False)


def test_a_master_waits_the_whole_time_if_one_replica_can_finish_loading() -> None:
    quick, slow = (evolve(STARTED, loading=True, loading_left_s=left_s) for left_s in (0, 600))
    standing = Standing(address=MASTER, replicas=(evolve(AWAY, away_s=1.0), slow, quick))
    assert [type(step(standing, now_s=now_s)) for now_s in (1059, 1060)] == [AwaitReplica, Start]


def test_the_signal_file_makes_no_second_master() -> None:
    assert step(MASTER, forced=True) == Start(master=MASTER)


def test_only_durable_mode_starts_without_a_majority_and_only_detached() -> None:
    standing, votes = Standing(address=MASTER), [Vote(master=MASTER, sentinels=3, durable=True), Vote(master=OTHER)]
    assert step(standing, votes=votes, now_s=999 + MAJORITY_S) == AwaitMajority(agreeing=1, needed=2, since_s=1000)
    assert step(standing, votes=votes, now_s=1000 + MAJORITY_S) == Start(master=detach_address.UNASSIGNED)
    assert isinstance(step(standing, votes=[], now_s=5000), AwaitMajority)


def test_an_election_detaches_a_replica_only_in_durable_mode_and_until_it_is_announced() -> None:
    voted = Vote(master=MASTER, leader_epoch=2, durable=True)
    assert step(MASTER, votes=[evolve(voted, durable=False)]) == Start(master=MASTER)
    assert step(MASTER, votes=[voted, evolve(voted, config_epoch=2)]) == Start(master=MASTER)


def test_the_first_durable_master_needs_no_election() -> None:
    assert step(Standing(address=MASTER, durable=1)) == Start(master=None)


@pytest.mark.parametrize("replica", [evolve(FOLLOWED, loading=True), evolve(STARTED, has_keys=False)])
def test_no_failover_is_forced_to_a_replica_without_its_data(replica: Replica) -> None:
    assert not may_force(Standing(address=MASTER, replicas=(replica,)), [replica])


LINKED = evolve(STARTED, linked=True)


@pytest.mark.parametrize(
    ("confirmations", "others", "awaited"),
    [
        (1, [STARTED], 1),
        (1, [evolve(FOLLOWED, loading=True), evolve(FOLLOWED, full_sync=True)], 2),
        (1, [FOLLOWED, AWAY, evolve(STARTED, is_master=True)], 0),
        (1, [LINKED, STARTED], 0),
        (1, [evolve(LINKED, drained=True), STARTED], 1),
        (2, [LINKED, STARTED], 1),
        (2, [STARTED], 0),
    ],
)
def test_a_stopping_replica_waits_for_those_that_complete_w(confirmations: int, others: list, awaited: int) -> None:
    me = evolve(LINKED, address=Address("10.0.0.3", 6379))
    standing = Standing(address=MASTER, durable=confirmations, replicas=(me, *others))
    assert relief_awaited(standing, [me.address]) == [OTHER] * awaited


@pytest.mark.parametrize(
    ("info", "changes"),
    [
        ({"role": "master"}, {"is_master": True}),
        ({"loading": "1"}, {"loading": True}),
        ({"master_sync_in_progress": "1"}, {"full_sync": True}),
        ({"master_link_down_since_seconds": "0"}, {"unlinked_s": 0}),
        ({"master_link_down_since_seconds": "51"}, {"unlinked_s": 51}),
        ({"master_replid2": "g", "second_repl_offset": "1"}, {"replid2": ("g", 1)}),
    ],
)
def test_each_field_of_info_is_read(info: dict[str, str], changes: dict) -> None:
    assert replica_of_info(OTHER, INFO | info) == evolve(replica_of_info(OTHER, INFO), **changes)


@pytest.mark.parametrize(
    ("flags", "status", "down_ms", "expected"),
    [
        ("slave", "ok", "0", evolve(UNASKED, linked=True)),
        ("slave", "err", "0", UNASKED),
        ("slave,disconnected", "ok", "0", evolve(UNASKED, away_s=0)),
        ("slave,s_down", "err", "1000", evolve(UNASKED, away_s=0)),
    ],
)
def test_a_link_counts_only_while_the_sentinel_reaches_the_replica(flags, status, down_ms, expected: Replica) -> None:
    fields = {"ip": OTHER.host, "port": "6379", "flags": flags, "slave-repl-offset": "100"}
    assert replica_of_sentinel(fields | {"master-link-status": status, "master-link-down-time": down_ms}) == expected


def test_next_to_an_empty_replica_a_failover_is_forced_only_for_one_that_answers() -> None:
    silent, empty = evolve(FOLLOWED, answers=False, has_keys=None), evolve(STARTED, has_keys=False)
    assert may_force(Standing(address=MASTER, replicas=(silent, STARTED)), [silent])
    assert not may_force(Standing(address=MASTER, replicas=(silent, empty)), [silent])
