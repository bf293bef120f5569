"""Who is promoted: each filter at its edge, and the order whole (protocol/failover.md 3.3, defect Q8)."""

from __future__ import annotations

import itertools

import pytest

from tests.unit.model.given import DOWN_AFTER_MS, MASTER, NAME, R1, R2, R3, Given, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.observations import ServerObservation
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.servers.data.ranking import LONG_CUT_OFF_MS, WAIT_MS, rank
from trio_sentinel.model.situation import Situation
from trio_sentinel.model.values import Address, Channel, ServerLink


def ranking(kit: Given) -> tuple[Address | None, dict[Address, Code]]:
    """The best and why each other one lost, now."""
    situation: Situation = kit.engine._s
    result = rank(situation, kit.master)
    return result.best, {address: Code(reason.code) for address, reason in result.not_chosen.items()}


def ranking_after_failure(kit: Given) -> tuple[Address | None, dict[Address, Code]]:
    """The same when the master is down, and the replicas have been asked again."""
    kit.lose(kit.master.address)
    kit.wait(DOWN_AFTER_MS + 1)
    return ranking(kit)


def observed(kit: Given, address: Address) -> ServerObservation:
    return kit.engine.observations.servers[NAME, address]


def test_healthy_replicas_are_ranked_by_offset_and_nobody_is_left_unexplained() -> None:
    best, not_chosen = ranking(given(replicas=3))
    assert best == R1
    assert not_chosen == {R2: Code.LESS_DATA, R3: Code.LESS_DATA}


def test_a_master_that_was_made_a_replica_is_replaced_by_one_with_its_data() -> None:
    """It may copy other data by now. A longer offset belongs to writes that it never had."""
    kit = given(replicas=2)
    kit.info(MASTER, master_info(replid="mine", written_offset=1000))
    kit.info(R1, replica_info(R2, replid="other", repl_offset=9000))
    kit.info(R2, replica_info(R1, replid="mine", repl_offset=1000))
    kit.info(MASTER, replica_info(R1, replid="other"))
    assert ranking(kit)[0] == R2


def test_replica_that_is_down_is_not_chosen() -> None:
    kit = given()
    kit.silence(R1)
    kit.wait(DOWN_AFTER_MS + 1)
    assert ranking(kit) == (R2, {R1: Code.REPLICA_DOWN})


def test_replica_without_a_command_connection_is_not_chosen() -> None:
    kit = given()
    kit.lose(R1)
    assert ranking(kit) == (R2, {R1: Code.UNCONNECTED})


def test_q22_replica_without_its_pubsub_connection_can_be_chosen() -> None:
    kit = given()
    kit.muted.add(i.LinkLost)  # type: ignore[arg-type]
    kit.servers[R1].reachable = False
    kit.hear(i.LinkLost(ServerLink(NAME, R1), Channel.PUBSUB, "closed"))
    assert ranking(kit)[0] == R1


def test_replica_may_be_silent_for_five_ping_periods() -> None:
    kit = given(down_after_ms=60_000)
    kit.silence(R1)
    last_ms = observed(kit, R1).last_ok_at_ms
    kit.wait_until(last_ms + 5000)
    assert ranking(kit)[0] == R1
    kit.wait(1)
    assert ranking(kit) == (R2, {R1: Code.REPLICA_SILENT})


def test_priority_zero_is_never_chosen() -> None:
    kit = given()
    kit.info(R1, replica_info(priority=0, repl_offset=10**9))
    assert ranking(kit) == (R2, {R1: Code.PRIORITY_ZERO})


def test_info_may_be_three_info_periods_old_while_the_master_is_up() -> None:
    kit = given(down_after_ms=60_000)
    kit.servers[R1].info = None
    kit.wait(15_000)
    heard_ms = observed(kit, R1).info_at_ms
    assert heard_ms is not None
    kit.wait_until(heard_ms + 30_000)
    assert ranking(kit)[0] == R1
    kit.wait(1)
    assert ranking(kit) == (R2, {R1: Code.INFO_TOO_OLD})


def test_info_may_be_five_ping_periods_old_while_the_master_is_down() -> None:
    kit = given(quorum=3)
    kit.servers[R1].info = None
    kit.master_down()
    kit.info(R1, replica_info())
    kit.servers[R1].info = None
    kit.wait(5000)
    assert R1 not in dict.fromkeys(a for a, why in ranking(kit)[1].items() if why == Code.INFO_TOO_OLD)
    kit.wait(1)
    assert ranking(kit)[1][R1] == Code.INFO_TOO_OLD


def test_a_replica_without_a_link_comes_after_those_that_receive_the_stream() -> None:
    kit = given()
    kit.info(MASTER, master_info())
    kit.info(R1, replica_info(master_link_down_ms=3000, master_link_up=False, priority=1))
    assert ranking(kit) == (R2, {R1: Code.CUT_OFF})
    kit.info(R2, replica_info(priority=0))
    assert ranking(kit)[0] == R1, "better than none"


@pytest.mark.parametrize(("down_after_ms", "limit_ms"), [(100, 2000), (5000, 45_000), (60_000, LONG_CUT_OFF_MS)])
def test_a_replica_is_stale_by_the_limit_of_stock_and_after_five_minutes_at_most(down_after_ms, limit_ms) -> None:
    kit = given(replicas=1, down_after_ms=down_after_ms)
    kit.info(MASTER, master_info())
    kit.info(R1, replica_info(master_link_down_ms=limit_ms, master_link_up=False))
    assert ranking(kit)[0] == R1
    kit.info(R1, replica_info(master_link_down_ms=limit_ms + 1, master_link_up=False))
    assert ranking(kit) == (None, {R1: Code.CUT_OFF})


@pytest.mark.long
def test_the_time_after_the_death_of_the_master_does_not_count() -> None:
    """All replicas lost their links together, and the sentinels were started again only now."""
    kit = given(replicas=1)
    kit.info(MASTER, master_info())
    wrote_at_ms = kit.now_ms
    kit.agree()
    kit.servers[R1].info = replica_info(priority=0)
    kit.master_down()
    kit.wait(2 * LONG_CUT_OFF_MS)
    lost_at_ms = wrote_at_ms - 45_000
    kit.info(R1, replica_info(master_link_down_ms=kit.now_ms - lost_at_ms + 1, master_link_up=False))
    assert ranking(kit) == (None, {R1: Code.CUT_OFF})
    in_time = replica_info(master_link_down_ms=kit.now_ms - lost_at_ms, master_link_up=False)
    assert kit.info(R1, in_time).has(e.PromotionSent)


def test_an_operator_may_promote_a_replica_with_old_data_when_the_master_is_lost() -> None:
    kit = given(replicas=1, quorum=3)
    kit.info(MASTER, master_info())
    kit.info(R1, replica_info(master_link_down_ms=2 * LONG_CUT_OFF_MS, master_link_up=False))
    assert kit.failover().one(fx.Answer).error
    kit.master_down()
    assert kit.failover().one(fx.Answer).error is None


def test_q8_replica_that_says_it_is_a_master_is_not_chosen() -> None:
    kit = given()
    kit.info(R1, master_info())
    assert ranking(kit) == (R2, {R1: Code.SAYS_MASTER})


def test_q8_replica_that_never_synchronised_comes_last_but_is_better_than_none() -> None:
    kit = given()
    kit.info(R1, replica_info(master_link_down_ms=-1000, priority=1, repl_offset=10**9))
    assert ranking(kit) == (R2, {R1: Code.NEVER_SYNCED})
    kit.info(R2, replica_info(priority=0))
    assert ranking(kit)[0] == R1


# ---------------------------------------------------------------- whose data


NEW = {"replid": "new", "replid2": "old", "replid2_until": 1001}


def test_data_of_the_masters_history_come_first_whatever_offset_and_priority_say() -> None:
    """R1 was cut off with the old master, which went on taking writes."""
    kit = given(replicas=3)
    kit.info(MASTER, master_info(**NEW))
    cut_off = {"master_link_up": False, "master_link_down_ms": 40_000, "priority": 1}
    kit.info(R1, replica_info(replid="old", repl_offset=9000, **cut_off))
    kit.info(R2, replica_info(replid="old", repl_offset=990, **cut_off))
    kit.info(R3, replica_info(replid="new", repl_offset=1500))
    assert ranking(kit) == (R3, {R1: Code.OTHER_HISTORY, R2: Code.OLDER_DATA})


def test_an_old_master_that_was_just_told_to_follow_has_not_the_new_ones_data() -> None:
    """The new master dies before it has sent them, so the link seems to have ended with it."""
    kit = given()
    kit.info(MASTER, master_info(**NEW))
    kit.info(R1, replica_info(replid="old", repl_offset=9000, master_link_up=False, master_link_down_ms=0))
    kit.info(R2, replica_info(replid="new", repl_offset=1500))
    assert ranking(kit) == (R2, {R1: Code.OTHER_HISTORY})


def test_the_master_before_the_last_one_has_not_the_new_ones_data_either() -> None:
    """Two failovers in a row: R1 was promoted first, and its history is none that the present master ever had."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    branch = {"replid": "first", "replid2": "old", "replid2_until": 900}
    kit.info(R1, replica_info(repl_offset=9000, master_link_up=False, master_link_down_ms=0, **branch))
    kit.info(MASTER, master_info(**NEW))
    kit.info(R2, replica_info(replid="old", repl_offset=990, master_link_up=False, master_link_down_ms=40_000))
    assert ranking(kit) == (R2, {R1: Code.OTHER_HISTORY})


def test_a_replica_with_a_link_has_the_masters_data_whatever_the_master_last_said() -> None:
    """The master has begun a new history since its last INFO."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.info(R1, replica_info(replid="new", repl_offset=53))
    kit.info(R2, replica_info(replid="new", repl_offset=50, priority=100))
    assert ranking(kit) == (R1, {R2: Code.LESS_DATA})


def test_a_master_that_was_started_again_and_again_has_what_its_replicas_copied() -> None:
    """It died before it told that, and its history has a name that nobody knows."""
    kit = given()
    kit.info(MASTER, master_info(replid="old", replid2="first", replid2_until=900))
    kit.lose(MASTER)
    kit.info(
        R1, replica_info(replid="aside", replid2="first", replid2_until=900, repl_offset=901, master_link_up=False)
    )
    kit.info(R2, replica_info(replid="new", replid2="between", replid2_until=1100, repl_offset=1200))
    assert ranking_after_failure(kit)[0] == R2


def test_a_replica_that_was_linked_to_the_master_for_longer_than_this_sentinel_has_its_data() -> None:
    """The master was started again, and this sentinel did not reach it."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.lose(MASTER)
    kit.wait(4000)
    kit.info(R1, replica_info(replid="old", repl_offset=1400, master_link_up=False, master_link_down_ms=4000))
    kit.info(R2, replica_info(replid="new", repl_offset=1800, master_link_up=False, master_link_down_ms=0))
    assert ranking_after_failure(kit)[0] == R2


def test_a_leader_knows_the_history_of_the_one_that_it_promoted_at_once() -> None:
    """It may die before its next INFO, or be replaced under a higher epoch. The next master goes on from there."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.info(R1, replica_info(replid="old"))
    kit.elected()
    kit.info(R1, master_info(replid="new", replid2="old", replid2_until=1001))
    assert kit.disk.masters[0].ledger.newest == "new"


def test_a_master_may_begin_a_new_history_unnoticed() -> None:
    """Somebody made it a replica, and the master again, between two INFOs."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.info(R1, replica_info(replid="new", replid2="old", replid2_until=901, repl_offset=1000))
    kit.info(R2, replica_info(replid="new", replid2="old", replid2_until=901, repl_offset=1003))
    assert ranking(kit) == (R2, {R1: Code.LESS_DATA})


def test_nobody_is_promoted_who_lacks_what_another_one_has_beside_the_same_data() -> None:
    """R1 has forked from the replication ID of R2, which has more of that."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    cut_off = {"master_link_up": False, "master_link_down_ms": 40_000}
    kit.info(R1, replica_info(replid="new", replid2="old", replid2_until=14, repl_offset=13, **cut_off))
    kit.info(R2, replica_info(R1, replid="old", repl_offset=18, **cut_off))
    assert ranking(kit) == (R2, {R1: Code.OLDER_DATA})


def test_where_the_master_never_told_its_history_those_who_follow_it_come_first() -> None:
    """This sentinel was started when the master was dead already."""
    kit = given()
    kit.info(R1, replica_info(R3, replid="old", repl_offset=9000, master_link_up=False))
    kit.info(R2, replica_info(replid="new"))
    assert ranking_after_failure(kit) == (R2, {R1: Code.UNKNOWN_DATA})
    kit.info(R1, replica_info(R2, replid="new", repl_offset=9000))
    assert ranking(kit) == (R1, {R2: Code.LESS_DATA}), "it follows another replica, with the same data"


def test_a_replica_that_somebody_has_promoted_is_judged_by_what_it_has_of_the_masters_history() -> None:
    """A leader that died before it told of it has chosen the best one. An operator's mistake may have come long before
    the death of the master."""
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.master_down()
    kit.info(R1, replica_info(replid="old", repl_offset=2000))
    kit.info(R2, master_info(replid="new", replid2="old", replid2_until=2002, written_offset=2001))
    assert ranking(kit) == (R2, {R1: Code.OLDER_DATA})
    kit.info(R1, replica_info(replid="old", repl_offset=2000, keys=20))
    kit.info(R2, master_info(replid="other", replid2="old", replid2_until=1001, written_offset=3000, keys=30))
    assert ranking(kit) == (R1, {R2: Code.OTHER_HISTORY}), "what it has taken since belongs to no master of ours"


def test_one_that_was_only_told_to_follow_the_master_does_not_show_the_masters_history() -> None:
    """This sentinel has heard of the new master R3, and never heard it. The old one took writes while it was cut off,
    and R1 still follows it. R2 has followed the new one."""
    kit = given(replicas=3)
    kit.info(MASTER, master_info(replid="old"))
    for address in (R1, R2, R3):
        kit.info(address, replica_info(replid="old"))
    kit.lose(R3)
    kit.hello(epoch=1, config_epoch=1, master=R3)
    unlinked = {"master_link_up": False, "master_link_down_ms": -1000}
    kit.info(MASTER, replica_info(R3, replid="old", repl_offset=9000, **unlinked))
    kit.info(R1, replica_info(MASTER, replid="old", repl_offset=9000))
    kit.info(R2, replica_info(R3, replid="new", replid2="old", replid2_until=1001, repl_offset=1200))
    assert ranking_after_failure(kit)[0] == R2


def test_of_those_that_left_the_masters_history_the_one_with_most_of_it_is_best() -> None:
    """All were promoted or started again at some time, one after the other."""
    kit = given(replicas=2)
    kit.info(MASTER, master_info(replid="b", replid2="a", replid2_until=140))
    kit.info(MASTER, master_info(replid="c", replid2="b", replid2_until=190))
    unlinked = {"master_link_up": False, "master_link_down_ms": -1000}
    kit.info(R1, replica_info(replid="x", replid2="a", replid2_until=90, repl_offset=5000, keys=9, **unlinked))
    kit.info(R2, replica_info(R3, replid="y", replid2="b", replid2_until=150, repl_offset=149, keys=9, priority=200))
    assert ranking(kit)[0] == R2


def restarted_master(now: dict[str, object]) -> Given:
    """The master had 24 keys and the history "old", and was started again as `now`."""
    kit = given()
    kit.info(MASTER, master_info(run_id="1" * 40, replid="old", keys=24))
    kit.info(MASTER, master_info(run_id="2" * 40, **now))
    return kit


def test_a_replica_that_did_not_follow_the_master_after_its_restart_comes_last() -> None:
    """The master is started again twice, and dies. R1 lost its link in the first of these moments. Its INFO has whole
    seconds, so that may seem to have been the last one."""
    kit = restarted_master({"replid": "new", "replid2": "between", "replid2_until": 26, "keys": 25})
    unlinked = {"master_link_up": False, "master_link_down_ms": 1000}
    kit.info(R1, replica_info(replid="old", repl_offset=24, keys=23, **unlinked))
    kit.info(R2, replica_info(replid="between", repl_offset=25, keys=24, **unlinked))
    assert ranking(kit) == (R2, {R1: Code.OLDER_DATA})


def test_a_master_that_died_before_it_told_what_it_loaded_has_what_its_last_replica_has() -> None:
    """R1 has waited for its first copy since the restart. R2 got one, in the last moment."""
    kit = restarted_master({"loading": True, "replid": "nothing yet", "keys": 13})
    unlinked = {"master_link_up": False, "master_link_down_ms": -1000}
    kit.info(R1, replica_info(replid="old", repl_offset=26, keys=25, **unlinked))
    kit.info(R2, replica_info(replid="new", repl_offset=29, keys=28, master_link_up=False, master_link_down_ms=1000))
    assert ranking_after_failure(kit)[0] == R2


EMPTY = {"keys": 0, "master_link_up": False, "master_link_down_ms": -1000}


@pytest.mark.parametrize("at_master", [None, 42])
def test_an_empty_replica_is_never_promoted_by_itself(at_master: int | None) -> None:
    kit = given(replicas=1)
    kit.info(MASTER, master_info(keys=at_master))
    kit.info(R1, replica_info(**EMPTY))
    assert ranking(kit) == (None, {R1: Code.NO_DATA})


@pytest.mark.parametrize(
    ("at_master", "changes"),
    [
        (0, EMPTY),  # there is nothing to lose
        (42, EMPTY | {"keys": 7}),  # started again with its data
        (42, EMPTY | {"keys": None}),  # a server that does not tell
        (42, {"keys": 0}),  # all was deleted since the last INFO of the master
    ],
)
def test_a_replica_that_may_have_the_data_is_promoted(at_master: int, changes: dict[str, object]) -> None:
    kit = given(replicas=1)
    kit.info(MASTER, master_info(keys=at_master))
    kit.info(R1, replica_info(**changes))
    assert ranking(kit)[0] == R1


def test_a_replica_that_lost_its_link_long_before_the_master_died_and_has_no_keys_has_no_data() -> None:
    """Its copy was broken off when the old data were deleted already."""
    kit = given(replicas=1)
    kit.info(MASTER, master_info(keys=42))
    kit.master_down()
    since_the_death_ms = kit.now_ms - observed(kit, MASTER).last_ok_at_ms
    kit.info(R1, replica_info(keys=0, master_link_up=False, master_link_down_ms=since_the_death_ms + 1000))
    assert ranking(kit)[0] == R1
    kit.info(R1, replica_info(keys=0, master_link_up=False, master_link_down_ms=since_the_death_ms + 5000))
    assert ranking(kit) == (None, {R1: Code.NO_DATA})


def test_an_operator_may_promote_an_empty_replica_when_the_master_is_lost() -> None:
    kit = given(replicas=1, quorum=3)
    kit.info(MASTER, master_info(keys=42))
    kit.info(R1, replica_info(**EMPTY))
    assert kit.failover().one(fx.Answer).error, "the master works, and has the data"
    kit.master_down()
    assert kit.failover().one(fx.Answer).error is None
    kit.wait(500)
    assert any(isinstance(event, e.PromotionSent) for event in kit.log)


def test_an_operator_who_orders_a_failover_gets_no_empty_replica_while_another_one_has_data() -> None:
    """Whatever its history is."""
    kit = given(replicas=2, quorum=3)
    kit.info(MASTER, master_info(keys=42, replid="mine"))
    kit.info(R1, replica_info(replid="mine", **EMPTY))
    kit.info(R2, replica_info(R1, replid="other", keys=40))
    kit.master_down()
    kit.failover()
    kit.wait(500)
    assert [event.address for event in kit.log if isinstance(event, e.PromotionSent)] == [R2]


def test_nobody_is_best_where_nobody_qualifies() -> None:
    assert ranking(given(replicas=0)) == (None, {})


def test_announced_or_not_makes_no_difference() -> None:
    kit = given()
    kit.info(R1, replica_info(announced=False))
    assert ranking(kit)[0] == R1


# ---------------------------------------------------------------- the order, whole


Candidate = tuple[int, int, str | None]
CANDIDATES: list[Candidate] = list(itertools.product((1, 100), (0, 500), (None, "a" * 40, "B" * 40, "c" * 40)))


def better(one: Candidate, other: Candidate) -> bool:
    """The order of 11.3 in plain words."""
    if one[0] != other[0]:
        return one[0] < other[0]
    if one[1] != other[1]:
        return one[1] > other[1]
    if one[2] is None or other[2] is None:
        return one[2] is not None and other[2] is None
    return one[2].lower() < other[2].lower()


def test_order_whole() -> None:
    """Of replicas that receive the stream of a working master."""
    kit = given()
    for pair in itertools.permutations(CANDIDATES, 2):
        for address, (priority, offset, run_id) in zip((R1, R2), pair, strict=True):
            kit.hear(i.InfoHeard(ServerLink(NAME, address), replica_info(priority=priority, repl_offset=offset), b""))
            kit.master.replicas[address].run_id = run_id
        assert (ranking(kit)[0] == R1) == better(*pair), pair


@pytest.mark.parametrize("order", [*itertools.permutations([R1, R2, R3])])
def test_order_in_which_replicas_were_found_decides_nothing(order: tuple[Address, ...]) -> None:
    kit = given(replicas=3)
    known = dict(kit.master.replicas)
    for n, address in enumerate((R1, R2, R3)):
        kit.info(address, replica_info(run_id=f"{n + 1:040x}", repl_offset=7))
    kit.master.replicas.clear()
    kit.master.replicas.update({address: known[address] for address in order})
    assert ranking(kit)[0] == R1


def test_q8_server_that_says_it_is_a_master_is_the_last_resort_while_the_master_is_down() -> None:
    """Found by simulation: an old master came back, the new one was lost, and nobody else was there."""
    kit = given()
    kit.wait(1)
    for address in (R1, R2):
        kit.hear(i.InfoHeard(ServerLink(NAME, address), master_info(), b""))
    assert ranking(kit)[0] is None
    kit.silence(MASTER)
    kit.wait(DOWN_AFTER_MS + 1)
    for address in (R1, R2):
        kit.hear(i.InfoHeard(ServerLink(NAME, address), master_info(), b""))
    assert kit.master.s_down
    assert ranking(kit)[0] in (R1, R2)


UNLINKED = {"master_link_up": False, "master_link_down_ms": 0}


def test_a_history_that_began_unseen_comes_before_less_data() -> None:
    """The master was started twice while this sentinel was cut off from it, and only R2 has followed."""
    kit = given()
    kit.info(MASTER, master_info(replid="old", keys=10))
    kit.silence(MASTER)
    kit.wait(3000)
    kit.info(R1, replica_info(replid="old", repl_offset=1000, keys=10))
    kit.info(R2, replica_info(replid="c", replid2="b", replid2_until=1500, repl_offset=2000, keys=20, **UNLINKED))
    assert ranking_after_failure(kit)[0] == R2


def test_a_replica_that_has_just_loaded_its_file_is_not_chosen_before_it_has_told_what_was_in_it() -> None:
    """A PONG shows that it has loaded. It may be empty."""
    kit = given(replicas=1)
    kit.info(MASTER, master_info(replid="old", keys=10))
    kit.info(R1, replica_info(run_id="7" * 40, loading=True, **UNLINKED))
    kit.servers[R1].info = None
    kit.hear(i.PingAnswered(ServerLink(NAME, R1), "PONG"))
    assert ranking(kit)[0] is None
    kit.info(R1, replica_info(run_id="7" * 40, replid="old", keys=10, loading=False, **UNLINKED))
    assert ranking(kit)[0] == R1


def test_more_data_from_a_file_do_not_come_before_those_of_a_replica_that_had_a_link_since() -> None:
    """This sentinel has not heard the master, and nothing connects the two histories."""
    kit = given()
    kit.silence(MASTER)
    kit.restart()
    started = {"master_link_up": False, "master_link_down_ms": -1000, "uptime_ms": 20_000}
    kit.info(R1, replica_info(replid="lost", repl_offset=9000, keys=20, **started))
    kit.info(R2, replica_info(replid="new", repl_offset=50, keys=5, master_link_up=False, master_link_down_ms=1000))
    assert ranking(kit)[0] == R2


@pytest.mark.parametrize("known_before", [True, False])
def test_a_long_offset_from_before_an_append_only_file_was_loaded_does_not_come_first(known_before: bool) -> None:
    """Offsets begin anew then. Keys were deleted since, and R1 has missed all that."""
    kit = given()
    if known_before:
        kit.info(MASTER, master_info(run_id="1" * 40, replid="old", keys=20))
    kit.info(MASTER, master_info(run_id="2" * 40, replid="new", keys=10))
    kit.info(R1, replica_info(replid="old", repl_offset=9000, keys=20, master_link_up=False, master_link_down_ms=9000))
    kit.info(R2, replica_info(replid="new", repl_offset=50, keys=10))
    kit.wait(WAIT_MS + 2000)
    assert ranking_after_failure(kit)[0] == R2


def test_a_replica_with_a_full_copy_tells_the_history_of_a_new_master_that_was_never_heard() -> None:
    """The master before it is back with writes that nobody else has."""
    kit = given()
    kit.info(R1, replica_info(replid="a"))
    kit.info(MASTER, master_info(run_id="9" * 40, replid="b", replid2="a", replid2_until=1001))
    kit.hello()
    kit.lose(R1)
    kit.hello(epoch=1, config_epoch=1, master=R1)
    kit.wait(DOWN_AFTER_MS + 1)
    kit.info(MASTER, master_info(replid="c", replid2="b", replid2_until=2001, written_offset=2000, keys=9))
    kit.info(R2, replica_info(R1, replid="x", repl_offset=1100))
    assert ranking(kit) == (R2, {MASTER: Code.OLDER_DATA})


def test_a_link_to_a_master_that_was_made_a_replica_shows_nothing() -> None:
    """Somebody made it follow R1, which had other data, and R1 follow it."""
    kit = given()
    kit.info(MASTER, master_info(replid="mine", replid2="a", replid2_until=901))
    fork = {"replid": "fork", "replid2": "a", "replid2_until": 801, "repl_offset": 5000}
    kit.info(MASTER, replica_info(R1, **fork, **UNLINKED))
    kit.info(R1, replica_info(**fork))
    kit.info(R2, replica_info(replid="mine", repl_offset=1000, master_link_up=False, master_link_down_ms=9000))
    assert ranking(kit)[0] == R2


def test_a_deployment_whose_master_has_copied_an_empty_server_gets_a_master() -> None:
    kit = given()
    kit.info(MASTER, master_info(replid="mine", keys=5))
    kit.info(R1, master_info(replid="empty", keys=0))
    kit.info(R2, replica_info(R1, replid="empty", keys=0))
    kit.info(MASTER, replica_info(R1, replid="empty", keys=0))
    kit.wait(20_000)
    assert ranking(kit)[0] == R1


def test_the_file_tells_the_history_of_a_master_that_has_been_a_replica_since_the_start() -> None:
    kit = given()
    kit.info(MASTER, master_info(replid="fork"))
    kit.info(MASTER, master_info(replid="mine"))
    kit.servers[MASTER].info = replica_info(R1, replid="mine", **UNLINKED)
    kit.servers[R1].info = replica_info(replid="fork", repl_offset=9000, **UNLINKED)
    kit.servers[R2].info = replica_info(replid="mine", repl_offset=1100)
    kit.restart()
    kit.wait(1000)
    assert ranking(kit)[0] == R2


def test_more_keys_of_a_fork_do_not_count_while_the_master_tells_what_it_has() -> None:
    """R1 was the master for a while. Now the two follow each other."""
    kit = given()
    kit.info(MASTER, master_info(replid="mine", keys=10))
    kit.info(MASTER, replica_info(R1, replid="mine", keys=10, **UNLINKED))
    fork = {"replid": "fork", "replid2": "mine", "replid2_until": 901, "repl_offset": 5000}
    kit.info(R1, replica_info(keys=20, master_link_up=False, master_link_down_ms=9000, **fork))
    kit.info(R2, replica_info(replid="mine", keys=10))
    assert ranking(kit)[0] == R2


def test_a_replica_whose_name_has_led_to_another_one_is_not_chosen() -> None:
    """The name has the addresses of all servers. The others would be told to follow whoever they find there."""
    kit = given()
    kit.engine.observations.addresses[R1.host] = (R1.host, R2.host)
    assert ranking(kit)[0] == R1
    kit.info(R1, replica_info(run_id=observed(kit, R2).run_id))
    assert ranking(kit) == (R2, {R1: Code.UNCONNECTED})


def test_a_replica_with_a_link_comes_before_more_data_of_an_unknown_history() -> None:
    kit = given()
    kit.info(MASTER, master_info(replid="old"))
    kit.lose(MASTER)
    kit.info(R1, replica_info(R2, replid="unknown", repl_offset=9000, keys=20, **UNLINKED))
    kit.info(R2, replica_info(replid="new", keys=10))
    assert ranking_after_failure(kit)[0] == R2


def test_writes_that_the_master_lost_come_before_more_of_a_fork() -> None:
    """It died right after its promotion, and was started again without what it had written since."""
    kit = given()
    long_unlinked = {"master_link_up": False, "master_link_down_ms": 9000}
    kit.info(R1, replica_info(replid="fork", replid2="a", replid2_until=1001, repl_offset=9000, **long_unlinked))
    kit.info(R2, replica_info(replid="b", replid2="a", replid2_until=1001, repl_offset=1500, **long_unlinked))
    kit.info(MASTER, master_info(replid="c", replid2="b", replid2_until=1001))
    assert ranking(kit)[0] == R2
