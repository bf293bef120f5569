"""When a sentinel stands for election, and how long it waits after an attempt. It follows from what is known."""

from __future__ import annotations

import pytest

from tests.unit.model.given import (
    DOWN_AFTER_MS,
    FAILOVER_TIMEOUT_MS,
    MASTER,
    ME,
    P1,
    P2,
    P3,
    P4,
    R1,
    R2,
    Given,
    Heard,
    given,
    master_info,
    replica_info,
)
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.peers.candidacy import (
    GONE_MS,
    MOST_RETRY_STEP_MS,
    RETRY_MS,
    SHORT_STEP_MS,
    STAND_JITTER_MS,
    STAND_STEP_MS,
)
from trio_sentinel.model.reasons.wording import Note, Phrase
from trio_sentinel.model.situation import LEAST_ELECTION_MS
from trio_sentinel.model.values import RunId

ELECTION_MS = 10_000


def stood(kit: Given) -> list[int]:
    """The epochs of my attempts."""
    return [event.epoch for event in kit.log if isinstance(event, e.FailoverStarted)]


def delay_ms(kit: Given) -> int:
    """How long I wait for others when the master is found down for all."""
    kit.agree()
    agreed = kit.master_down().one(e.AgreedDown)
    return agreed.stand_at_ms - agreed.at_ms


# ---------------------------------------------------------------- whose turn it is


@pytest.mark.parametrize("epoch", range(5))
def test_candidates_stand_one_after_the_other_and_the_order_moves_with_each_epoch(epoch: int) -> None:
    place = (sorted([ME, P1, P2]).index(ME) + epoch) % 3
    waits_ms = delay_ms(given(epoch=epoch, leader_epoch=epoch))
    assert 0 <= waits_ms - place * STAND_STEP_MS < STAND_JITTER_MS


def test_nobody_waits_for_a_sentinel_that_died_with_the_master() -> None:
    """It would have been the first; its machine is that of the master."""
    kit = given(epoch=1, leader_epoch=1)
    assert max([ME, P1, P2]) == P2, "so it is the first one after one election"
    kit.peers[P2].silent()
    kit.agree(P1)
    agreed = kit.master_down().one(e.AgreedDown)
    assert agreed.stand_at_ms == agreed.at_ms


@pytest.mark.parametrize(("agreeing", "waits_ms"), [((P1,), SHORT_STEP_MS), ((P1, P2), STAND_STEP_MS)])
def test_the_wait_for_the_first_candidate_is_short_while_it_says_that_the_master_is_up(agreeing, waits_ms) -> None:
    """Its last PING may have been answered a quarter of a second after mine."""
    kit = given(epoch=1, leader_epoch=1)  # P2 is the first one, and I am the second
    kit.agree(*agreeing)
    at_ms = kit.master_down().one(e.AgreedDown).at_ms
    kit.wait_until(at_ms + waits_ms - 1)
    assert not stood(kit)
    kit.wait(STAND_JITTER_MS)
    assert stood(kit)


@pytest.mark.long
@pytest.mark.parametrize("lacking", ["priority", "link", "all", "data", "loaded"])
def test_who_sees_nobody_to_promote_leaves_it_to_those_who_do(lacking: str) -> None:
    kit = given(replicas=0 if lacking == "all" else 1)
    match lacking:
        case "priority":
            kit.info(R1, replica_info(priority=0))
        case "link":
            kit.lose(R1)
        case "data":
            kit.info(R1, replica_info(keys=0, master_link_up=False, master_link_down_ms=-1000))
        case "loaded":
            kit.servers[R1].pong = "LOADING"
            kit.wait(1100)
    kit.agree()
    kit.master_down()
    assert not kit.wait(ELECTION_MS).has(e.FailoverStarted)
    tried = kit.wait(1000)
    assert tried.one(e.FailoverAborted).reason is e.Abort.NO_GOOD_REPLICA, "it is told all the same"
    assert not kit.wait(2 * FAILOVER_TIMEOUT_MS - 2000).has(e.FailoverStarted)


def test_a_replica_that_can_be_promoted_now_is_promoted_now() -> None:
    """Its data are loaded, its priority was mended, or it is back: whatever it was."""
    kit = given(replicas=1)
    kit.info(R1, replica_info(priority=0))
    kit.agree()
    kit.master_down()
    kit.wait(ELECTION_MS + 5000)
    assert kit.info(R1, replica_info()).one(e.PromotionSent).address == R1


def test_a_replica_that_has_loaded_its_data_is_promoted_at_once() -> None:
    kit = given(replicas=1)
    kit.agree()
    kit.servers[R1].pong = "LOADING"
    kit.wait(1100)
    kit.master_down()
    kit.wait(3000)
    assert not stood(kit)
    kit.servers[R1].pong = "PONG"
    assert kit.wait(1500).one(e.PromotionSent).address == R1


def test_a_master_that_a_replica_has_found_again_is_not_replaced_before_it_could_answer() -> None:
    """All servers were started again, and the replicas were quicker to find the master than this sentinel."""
    kit = given()
    kit.agree()
    kit.info(R1, replica_info(priority=0))
    kit.info(R2, replica_info(master_link_up=False, priority=0))
    kit.master_down()
    kit.servers[MASTER].reachable = True
    assert kit.info(R2, replica_info()).has(e.CameBack)
    assert not stood(kit)
    assert not kit.wait(2000).has(e.FailoverStarted)


# ---------------------------------------------------------------- after a vote for another


def voted(candidate: RunId = P1, **settings: object) -> Given:
    """The master is down for all, and another sentinel got my vote before it was my turn."""
    kit = given(epoch=1, leader_epoch=1, **settings)
    kit.agree()
    kit.master_down()
    assert kit.master.o_down
    kit.vote_asked(candidate, 7)
    return kit


def test_who_got_my_vote_has_the_time_of_an_election() -> None:
    kit = voted()
    voted_at_ms = kit.now_ms
    assert not kit.wait_until(voted_at_ms + ELECTION_MS - 1).has(e.FailoverStarted)
    assert kit.wait_until(voted_at_ms + ELECTION_MS + 3 * STAND_STEP_MS).has(e.FailoverStarted)


def test_who_got_my_vote_has_time_for_two_saves_however_short_the_failover_timeout_is() -> None:
    kit = voted(failover_timeout_ms=1500)
    voted_at_ms = kit.now_ms
    assert not kit.wait_until(voted_at_ms + LEAST_ELECTION_MS - 1).has(e.FailoverStarted)
    assert kit.wait_until(voted_at_ms + LEAST_ELECTION_MS + 3 * STAND_STEP_MS).has(e.FailoverStarted)


def test_who_got_my_vote_and_died_is_not_waited_for() -> None:
    kit = voted()
    voted_at_ms = kit.now_ms
    kit.peers[P1].silent()
    assert not kit.wait_until(voted_at_ms + GONE_MS - 1).has(e.FailoverStarted)
    assert kit.wait_until(voted_at_ms + GONE_MS + 3 * STAND_STEP_MS).has(e.FailoverStarted)


def test_those_who_voted_for_one_that_died_do_not_stand_in_the_same_moment() -> None:
    waits = []
    for place, candidate in enumerate((P2, P1)):
        kit = voted(candidate)
        kit.peers[candidate].silent()
        voted_at_ms = kit.now_ms
        started = kit.wait(GONE_MS + 1000).one(e.FailoverStarted)
        waits.append(started.at_ms - voted_at_ms - GONE_MS)
        assert waits[place] < (place + 1) * STAND_STEP_MS
    assert waits[1] - waits[0] >= STAND_STEP_MS - STAND_JITTER_MS


# ---------------------------------------------------------------- after a lost election


def rivals(kit: Given, epoch: int) -> Heard:
    """Everybody voted for itself."""
    heard = Heard()
    for run_id in kit.peers:
        heard.events += kit.opinion(run_id, leader=run_id, epoch=epoch).events
    return heard


def candidate() -> Given:
    kit = given(peers=4, quorum=3, epoch=4)
    for script in kit.peers.values():
        script.says = (True, None, 0)
    kit.muted.add(fx.AskPeer)
    kit.master_down()
    for run_id in (P1, P2, P3, P4):
        kit.opinion(run_id, down=True)
    kit.wait(5 * STAND_STEP_MS)
    assert stood(kit) == [5]
    return kit


def test_after_an_election_that_nobody_won_the_losers_stand_again_one_after_the_other() -> None:
    kit = candidate()
    assert kit.master.failover is not None
    took_ms = kit.now_ms - kit.master.failover.phase_since_ms
    lost = rivals(kit, 5).one(e.FailoverAborted)
    assert lost.retry_at_ms is not None
    place = (sorted([ME, *kit.peers]).index(ME) + 5) % 5
    assert lost.retry_at_ms - kit.now_ms - RETRY_MS - place * 3 * took_ms < STAND_JITTER_MS


def test_losers_stand_further_apart_each_time_but_never_wait_for_minutes() -> None:
    """Or saves that are slower than the distance would split the votes again and again."""
    kit, waits = candidate(), []
    for epoch in range(5, 15):
        lost = rivals(kit, epoch).one(e.FailoverAborted)
        assert lost.retry_at_ms is not None
        waits.append(lost.retry_at_ms - kit.now_ms)
        while kit.master.failover is None:
            kit.wait(100)
            for run_id in kit.peers:
                kit.opinion(run_id, down=True)
    assert max(waits) <= RETRY_MS + 4 * MOST_RETRY_STEP_MS + STAND_JITTER_MS


def test_without_a_majority_attempts_are_as_rare_as_in_stock_until_there_is_one() -> None:
    kit = given(peers=2, quorum=1)
    for script in kit.peers.values():
        script.silent()
        script.reachable = False
    kit.wait(DOWN_AFTER_MS + 2000)
    kit.master_down()
    kit.wait(15_000)
    assert stood(kit) == [1]
    kit.wait(20_000)
    assert stood(kit) == [1]
    kit.peers[P1].reachable, kit.peers[P1].pong, kit.peers[P1].takes_hellos = True, "PONG", True
    kit.agree(P1)
    assert kit.wait(3000).has(e.PromotionSent)


def test_a_master_that_others_reach_is_not_replaced_by_a_sentinel_that_has_never_heard_it() -> None:
    """Two sentinels on either side of a broken network would replace each other's master again and again."""
    kit = given(quorum=1)
    kit.lose(R1)
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    heard = kit.wait(DOWN_AFTER_MS + 40_000)
    assert heard.has(e.AgreedDown)
    assert not heard.has(e.FailoverStarted)
    told = outlook(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms)
    (reason,) = told.reasons
    assert reason.text == Note.OPINIONS.text.format(
        text="1 of 3 sentinels see the master as down, and 2 must agree, because this one has never reached it",
        opinions=", ".join(Phrase.SAYS_UP(address=one) for one in ("10.0.1.2:26379", "10.0.1.3:26379")),
    )
    kit.agree(P1)
    assert kit.wait(3000).has(e.PromotionSent)


def test_a_replica_that_refuses_its_promotion_again_and_again_gives_way_to_one_with_older_data() -> None:
    kit = given()
    kit.info(MASTER, master_info(replid="new", replid2="old", replid2_until=1001))
    kit.info(R1, replica_info(replid="new"))
    kit.info(R2, replica_info(replid="old", repl_offset=900, master_link_up=False, master_link_down_ms=40_000))
    kit.agree()
    kit.master_down()
    kit.wait(14_000)
    tried = [event.address for event in kit.log if isinstance(event, e.PromotionSent)]
    assert tried == [R1, R1, R2]


def test_without_info_of_a_replica_attempts_are_as_rare_as_in_stock() -> None:
    kit = given(replicas=1)
    kit.servers[R1].info = None
    kit.agree()
    kit.master_down()
    kit.wait(60_000)
    assert len(stood(kit)) <= 3
