"""Objectively down, epochs, votes and who leads (protocol/monitoring.md 7.2, 7.3, protocol/failover.md 1, 2, 3.1)."""

from __future__ import annotations

import itertools

import pytest
from msgspec.structs import replace

from tests.unit.model.given import (
    DOWN_AFTER_MS,
    FAILOVER_TIMEOUT_MS,
    MASTER,
    ME,
    NAME,
    P1,
    P2,
    P3,
    P4,
    R1,
    UNKNOWN_ID,
    Given,
    Heard,
    Server,
    given,
    master_info,
    peer_address,
)
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide.election import REFUSAL_MS
from trio_sentinel.model.peers.candidacy import MOST_TELLING_MS, TELLING_MS
from trio_sentinel.model.settings import GlobalSettings
from trio_sentinel.model.state import FailoverMode, WaitingForVotes
from trio_sentinel.model.values import MAX_EPOCH, Address, PeerLink, RunId

PEERS = (P1, P2, P3, P4)


def muffled(*, peers: int = 2, quorum: int = 2, epoch: int = 0) -> Given:
    """The master is down here; what the peers say is fed by the test."""
    kit = given(peers=peers, quorum=quorum, epoch=epoch)
    kit.muted.add(fx.AskPeer)
    kit.master_down()
    return kit


# ---------------------------------------------------------------- objectively down


@pytest.mark.parametrize(
    ("peers", "quorum", "say_so"),
    [(p, q, n) for p in range(5) for q in range(1, 6) for n in range(p + 1)],
)
def test_master_is_objectively_down_iff_those_who_say_so_and_i_make_a_quorum(
    peers: int, quorum: int, say_so: int
) -> None:
    kit = muffled(peers=peers, quorum=quorum)
    for run_id in PEERS[:say_so]:
        kit.opinion(run_id, down=True)
    assert kit.master.o_down == (1 + say_so >= quorum)


def test_odown_says_how_many_of_how_many() -> None:
    kit = muffled(peers=2, quorum=2)
    agreed = kit.opinion(P1, down=True).one(e.AgreedDown)
    assert (agreed.agreed, agreed.quorum) == (2, 2)


def test_master_that_is_up_here_is_never_objectively_down() -> None:
    kit = given(quorum=1)
    for run_id in (P1, P2):
        assert not kit.opinion(run_id, down=True).has(e.AgreedDown)


def test_opinion_counts_for_five_asking_periods_and_not_a_millisecond_longer() -> None:
    kit = muffled(peers=2, quorum=2)
    kit.opinion(P1, down=True)
    assert not kit.wait(5000).has(e.NoLongerAgreed)
    assert kit.master.o_down
    assert kit.wait(1).has(e.NoLongerAgreed)


def test_agreement_ends_when_opinions_grow_old_though_nothing_else_happens() -> None:
    kit = given(replicas=0)  # whose INFO would make the rules look once a second
    kit.muted.add(fx.AskPeer)
    kit.master_down()
    kit.opinion(P1, down=True)
    assert kit.wait(5001, look=False).has(e.NoLongerAgreed)


def test_error_in_reply_to_a_question_does_not_keep_an_opinion_fresh() -> None:
    kit = muffled(peers=2, quorum=2)
    kit.opinion(P1, down=True)
    for _ in range(6):
        kit.wait(1000)
        kit.opinion(P1, down=None)
    assert not kit.master.o_down


def test_peer_that_changes_its_mind_ends_the_agreement() -> None:
    kit = muffled(peers=2, quorum=2)
    kit.opinion(P1, down=True)
    assert kit.opinion(P1, down=False).has(e.NoLongerAgreed)


def test_agreement_ends_when_the_master_is_back() -> None:
    kit = muffled(peers=2, quorum=2)
    kit.opinion(P1, down=True)
    kit.servers[MASTER].reachable = True
    heard = kit.wait(1500)
    assert heard.kinds.index(e.CameBack) < heard.kinds.index(e.NoLongerAgreed)


def test_malformed_reply_says_nothing() -> None:
    kit = muffled(peers=2, quorum=2)
    assert not kit.opinion(P1, down=None).events
    assert not kit.opinion(UNKNOWN_ID, down=True).events


def test_q15_reply_about_another_address_says_nothing() -> None:
    kit = muffled(peers=2, quorum=2)
    assert not kit.opinion(P1, down=True, about=R1).events
    assert not kit.master.o_down


def test_q15_reports_about_the_old_master_are_not_credited_to_the_new_one() -> None:
    kit = muffled(peers=2, quorum=2)
    kit.opinion(P1, down=True)
    kit.hello(P2, epoch=7, config_epoch=7, master=R1)
    assert not any(opinion.master_down for opinion in kit.engine.observations.opinions.values())
    late = i.OpinionHeard(PeerLink(P1), NAME, MASTER, True, None, 0)
    kit.hear(late)
    assert not any(opinion.master_down for opinion in kit.engine.observations.opinions.values())


# ---------------------------------------------------------------- asking


def test_peers_are_asked_without_a_candidate_while_no_failover_runs() -> None:
    kit = given(quorum=3, epoch=4)
    asks = kit.master_down().all(fx.AskPeer)
    assert {ask.peer.run_id for ask in asks} == {P1, P2}
    for ask in asks:
        assert (ask.address, ask.epoch, ask.candidate) == (MASTER, 4, None)


def test_peers_are_asked_once_in_an_asking_period() -> None:
    kit = given(quorum=3)
    kit.master_down()
    asks = [ask for ask in kit.wait(10_000).all(fx.AskPeer) if ask.peer == PeerLink(P1)]
    assert 9 <= len(asks) <= 11


def test_nobody_is_asked_while_the_master_is_up() -> None:
    assert not given().wait(60_000).has(fx.AskPeer)


def test_q1_votes_are_asked_for_under_the_epoch_of_the_attempt() -> None:
    kit = given(peers=4)
    kit.agree(P1)
    kit.peers[P1].votes = False
    kit.master_down()
    kit.wait(100)
    kit.hello(P4, epoch=9)
    asks = kit.wait(3000).all(fx.AskPeer)
    assert asks
    assert {(ask.epoch, ask.candidate) for ask in asks} == {(1, ME)}


def test_q4_nobody_is_asked_before_my_own_vote_is_saved() -> None:
    kit = given(quorum=2)
    kit.agree()
    kit.saving = None
    heard = kit.master_down()
    heard.effects += kit.wait(300).effects
    assert any(isinstance(event, e.VoteCast) for event in kit.log)
    assert all(ask.candidate is None for ask in heard.all(fx.AskPeer))
    saved = kit.save_answered()
    assert {ask.candidate for ask in saved.all(fx.AskPeer)} == {ME}


def test_q9_unanswered_question_is_not_repeated() -> None:
    kit = given(quorum=3)
    kit.peers[P1].says = None
    asks = kit.master_down().all(fx.AskPeer) + kit.wait(4000).all(fx.AskPeer)
    assert len([ask for ask in asks if ask.peer == PeerLink(P1)]) == 1


# ---------------------------------------------------------------- answering


def test_answer_says_whether_the_master_is_down_here() -> None:
    kit = given(quorum=3)
    before = kit.vote_asked(None, 0).one(fx.AnswerOpinion)
    assert (before.down, before.leader, before.leader_epoch) == (False, None, 0)
    kit.master_down()
    after = kit.vote_asked(None, 0).one(fx.AnswerOpinion)
    assert (after.down, after.leader, after.leader_epoch) == (True, None, 0)


def test_question_without_a_candidate_raises_no_epoch_and_gives_no_vote() -> None:
    kit = given()
    heard = kit.vote_asked(None, 50)
    assert not heard.events
    assert kit.engine.state.current_epoch == 0


def test_unknown_address_changes_nothing() -> None:
    """Property 28."""
    kit = given()
    heard = kit.vote_asked(P1, 50, about=Address("10.9.9.9", 6379))
    assert not heard.events
    answer = heard.one(fx.AnswerOpinion)
    assert (answer.down, answer.leader, answer.leader_epoch) == (False, None, 0)


def test_vote_is_given_to_anybody_although_the_master_is_up_here() -> None:
    """Rule R1: being stricter would stall others, and coordinated failovers."""
    kit = given()
    answer = kit.vote_asked(UNKNOWN_ID, 1).one(fx.AnswerOpinion)
    assert (answer.down, answer.leader, answer.leader_epoch) == (False, UNKNOWN_ID, 1)


def test_first_candidate_of_an_epoch_keeps_the_vote() -> None:
    kit = given()
    kit.vote_asked(P1, 3)
    answer = kit.vote_asked(P2, 3).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (P1, 3)


def test_candidate_of_an_older_epoch_is_told_the_newer_vote() -> None:
    kit = given()
    kit.vote_asked(P1, 3)
    answer = kit.vote_asked(P2, 2).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (P1, 3)


EPOCHS = range(4)


@pytest.mark.parametrize(("leader_epoch", "current_epoch", "asked"), [*itertools.product(EPOCHS, EPOCHS, EPOCHS)])
def test_vote_rule_whole(leader_epoch: int, current_epoch: int, asked: int) -> None:
    """Every small case of 10.2 against the rule as the specification words it."""
    if leader_epoch > current_epoch:
        return  # never so: a file like that is read with a raised current epoch
    kit = given(epoch=current_epoch, leader_epoch=leader_epoch)
    kinds = kit.vote_asked(P1, asked).kinds
    now = max(current_epoch, asked)
    given_now = leader_epoch < asked and now <= asked
    assert (e.EpochRaised in kinds) == (asked > current_epoch)
    assert (e.VoteCast in kinds) == given_now
    assert kit.engine.state.current_epoch == now
    assert kit.master.leader_epoch == (asked if given_now else leader_epoch)
    assert kit.master.voted_for == (P1 if given_now else None)


def test_vote_is_kept_per_master_so_one_epoch_may_serve_two() -> None:
    kit = given(names=(NAME, "other"))
    kit.vote_asked(P1, 3)
    answer = kit.vote_asked(P2, 3, about=Address("10.0.0.1", 6380)).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (P2, 3)


def test_an_election_for_another_master_takes_no_votes_from_a_candidate() -> None:
    """Stock refuses every epoch below the current one. Where many masters fall at once, hardly anybody wins then."""
    kit = given(names=(NAME, "other"))
    kit.vote_asked(P1, 5, about=Address("10.0.0.1", 6380))
    answer = kit.vote_asked(P2, 3).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (P2, 3)
    assert kit.engine.state.current_epoch == 5
    assert not kit.vote_asked(P1, 3).has(e.VoteCast)


def test_nobody_is_elected_under_an_older_epoch_than_that_of_the_configuration() -> None:
    kit = given()
    kit.hello(P1, epoch=5, master=R1, config_epoch=5)
    assert not kit.vote_asked(P2, 4, about=R1).has(e.VoteCast)
    assert kit.vote_asked(P2, 6, about=R1).has(e.VoteCast)


def test_after_a_start_no_epoch_below_the_current_one_gets_a_vote() -> None:
    """The file may have been edited: a master that was taken out and came back has no line that tells my vote."""
    kit = given(names=(NAME, "other"))
    kit.vote_asked(P1, 5, about=Address("10.0.0.1", 6380))
    kit.restart()
    assert not kit.vote_asked(P2, 4).has(e.VoteCast)
    assert kit.vote_asked(P2, 5).has(e.VoteCast)


def test_vote_survives_a_restart_as_its_epoch_only() -> None:
    kit = given()
    kit.vote_asked(P1, 3)
    kit.restart()
    answer = kit.vote_asked(P2, 3).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (None, 3)


def test_q19_two_names_at_one_address_answer_by_the_lowest_name() -> None:
    kit = given(names=(NAME, "zebra"))
    kit.servers[MASTER] = Server(info=master_info())
    kit.ask(lambda n: i.MonitorAsked(n, "alpha", MASTER, 2))
    voted = kit.vote_asked(P1, 5).one(e.VoteCast)
    assert voted.subject.master == "alpha"


def test_q19_a_second_name_gives_no_second_vote_when_the_first_one_has_moved() -> None:
    """Property 3 of the servers, not of their names: candidates ask by address, and the second name is still there."""
    kit = given(peers=3)
    kit.ask(lambda n: i.MonitorAsked(n, "zebra", MASTER, 2))
    assert kit.vote_asked(P1, 5).one(e.VoteCast).subject.master == NAME
    kit.hello(P1, epoch=5, master=R1, config_epoch=5)
    assert kit.master.address == R1
    refused = kit.vote_asked(P2, 5, about=MASTER)
    assert not refused.has(e.VoteCast)
    assert refused.one(fx.AnswerOpinion).leader is None
    assert kit.vote_asked(P2, 6, about=MASTER).one(e.VoteCast).candidate == P2


def test_q19_a_later_vote_under_a_second_name_forbids_older_epochs() -> None:
    """Which candidate had my vote before that one is not known any more."""
    kit = given(peers=3)
    kit.ask(lambda n: i.MonitorAsked(n, "zebra", MASTER, 2))
    kit.hello(P1, epoch=5, master=R1, config_epoch=5)
    assert kit.vote_asked(P1, 8, about=MASTER).one(e.VoteCast).subject.master == "zebra"
    assert not kit.vote_asked(P2, 7, about=R1).has(e.VoteCast)
    assert kit.vote_asked(P2, 9, about=R1).one(e.VoteCast).subject.master == NAME


def test_q19_the_vote_of_a_second_name_outlives_it() -> None:
    """The answer may wait for a save that no longer knows that name."""
    kit = given(peers=3)
    kit.ask(lambda n: i.MonitorAsked(n, "alpha", MASTER, 2))
    assert kit.vote_asked(P1, 5).one(e.VoteCast).subject.master == "alpha"
    kit.ask(lambda n: i.RemoveAsked(n, "alpha"))
    assert kit.master.leader_epoch == 5
    refused = kit.vote_asked(P2, 5)
    assert not refused.has(e.VoteCast)
    assert refused.one(fx.AnswerOpinion).leader == P1


def test_a_candidate_that_means_another_master_by_a_name_that_leads_here_gets_no_vote() -> None:
    """The name leads to the wrong server. The vote would count in another deployment, too."""
    here, there = Address("redis-a", 6379), Address("redis-c", 6379)
    kit = given(names=(NAME, "other"), address=here, globals_=GlobalSettings(resolve_hostnames=True), settled=False)
    for host in (here.host, there.host):
        kit.hear(i.NameResolved(host, "10.0.0.1"))
    kit.hello(P1, name="other", master=there)
    kit.hello(P2, name=NAME, master=there)
    refused = kit.vote_asked(P1, 3, about=there)
    assert not refused.has(e.VoteCast)
    assert refused.one(fx.AnswerOpinion).leader is None
    assert kit.vote_asked(P2, 3, about=there).one(e.VoteCast).subject.master == NAME, "an alias is as good"
    assert kit.vote_asked(P1, 4, about=here).one(e.VoteCast).candidate == P1


def test_q6_when_no_epoch_is_left_nothing_wraps() -> None:
    """Only a file can still say so: see tests/unit/model/test_trust.py."""
    kit = given(quorum=1, epoch=MAX_EPOCH)
    kit.agree()
    heard = kit.master_down()
    heard.events += kit.wait(3 * FAILOVER_TIMEOUT_MS).events
    assert not heard.has(e.FailoverStarted)
    refused = kit.failover()
    assert not refused.events
    assert refused.one(fx.Answer).error


# ---------------------------------------------------------------- standing for election


def test_attempt_is_told_in_the_order_of_stock() -> None:
    kit = given(peers=0, quorum=1)
    kit.kill_master()
    told = kit.wait(DOWN_AFTER_MS + 1).told
    assert told[:6] == [e.WentDown, e.AgreedDown, e.EpochRaised, e.FailoverStarted, e.VoteCast, e.VoteSaved]
    assert told[6:8] == [e.LeaderElected, e.SelectionBegun]


def test_attempt_takes_the_next_epoch_and_my_own_vote() -> None:
    kit = given(epoch=8)
    kit.agree()
    kit.master_down()
    kit.wait(200)
    started = next(event for event in kit.log if isinstance(event, e.FailoverStarted))
    voted = next(event for event in kit.log if isinstance(event, e.VoteCast))
    assert (started.epoch, started.mode) == (9, FailoverMode.AUTOMATIC)
    assert (voted.candidate, voted.epoch, voted.attempt_at_ms) == (ME, 9, None)
    assert kit.engine.state.current_epoch == 9


@pytest.mark.parametrize(
    ("answer_ms", "save_ms", "step_ms"),
    [(0, 0, 100), (30, 0, 100), (60, 0, 180), (500, 0, 1000), (0, 40, 100), (0, 200, 400), (60, 200, 580)],
)
def test_where_votes_take_long_candidates_stand_further_apart(answer_ms: int, save_ms: int, step_ms: int) -> None:
    """A vote takes some answers, and a save on either side. A candidate that stands before the vote for another one can
    arrive splits the votes."""
    kit = given()
    kit.muted.add(fx.AskPeer)
    kit.vote_asked(P1, 2)  # an election that led to nothing, so that it is not my turn to be the first
    kit.master_down()
    asked_at_ms = kit.engine.observations.opinions[NAME, P1].asking.sent_at_ms
    assert asked_at_ms is not None
    kit.wait_until(asked_at_ms + answer_ms)
    kit.hear(i.ConfigSaved(kit.engine.version, save_ms))
    agreed = kit.opinion(P1).one(e.AgreedDown)
    turn = (sorted([ME, *kit.peers]).index(ME) + 2) % (len(kit.peers) + 1)
    assert turn > 0
    assert 0 <= agreed.stand_at_ms - agreed.at_ms - turn * step_ms < 10


def test_attempt_that_was_not_elected_is_given_up_after_the_election_timeout() -> None:
    kit = given(peers=4)
    kit.agree(P1)
    kit.peers[P1].votes = False
    kit.master_down()
    kit.wait(200)
    started = next(event for event in kit.log if isinstance(event, e.FailoverStarted))
    assert not kit.wait_until(started.attempt_at_ms + 10_000).has(e.FailoverAborted)
    assert kit.wait(1).one(e.FailoverAborted).reason is e.Abort.NOT_ELECTED
    assert kit.master.failover is None


def test_short_failover_timeout_shortens_the_election() -> None:
    kit = given(peers=4, failover_timeout_ms=6000)
    kit.agree(P1)
    kit.peers[P1].votes = False
    kit.master_down()
    kit.wait(200)
    started = next(event for event in kit.log if isinstance(event, e.FailoverStarted))
    assert not kit.wait_until(started.attempt_at_ms + 6000).has(e.FailoverAborted)
    assert kit.wait(1).has(e.FailoverAborted)


def test_failing_disk_keeps_me_from_standing() -> None:
    kit = given()
    kit.saving = False
    kit.vote_asked(P1, 1)
    kit.agree()
    kit.master_down()
    assert not kit.wait(30_000).has(e.FailoverStarted)


# ---------------------------------------------------------------- counting


@pytest.mark.parametrize(
    ("peers", "quorum", "votes"),
    [(p, q, v) for p in range(5) for q in range(1, 6) for v in range(p + 1)],
)
def test_leader_has_a_majority_of_all_known_voters_and_the_quorum(peers: int, quorum: int, votes: int) -> None:
    """The whole small space; the failover is coordinated, so that the quorum is needed for the election only."""
    kit = given(peers=peers, quorum=quorum)
    kit.muted.add(fx.AskPeer)
    kit.failover(coordinated=True)
    for run_id in PEERS[:votes]:
        kit.opinion(run_id, down=False, leader=ME, epoch=1)
    voters = peers + 1
    assert any(isinstance(x, e.LeaderElected) for x in kit.log) == (
        1 + votes >= quorum and 1 + votes >= voters // 2 + 1
    )


def candidate() -> Given:
    """I stand under epoch 5; two more votes are needed; the test gives the answers of the peers."""
    kit = muffled(peers=4, quorum=3, epoch=4)
    kit.opinion(P3, down=True)
    kit.opinion(P4, down=True)
    kit.wait(200)
    assert kit.master.failover is not None and isinstance(kit.master.failover.phase, WaitingForVotes)
    return kit


def test_votes_for_me_in_this_epoch_elect_me() -> None:
    kit = candidate()
    assert not kit.opinion(P1, leader=ME, epoch=5).has(e.LeaderElected)
    elected = kit.opinion(P2, leader=ME, epoch=5).one(e.LeaderElected)
    assert (elected.votes, elected.voters) == (3, 5)


@pytest.mark.parametrize(("leader", "epoch"), [(ME, 4), (ME, 6), (P1, 5), (UNKNOWN_ID, 5)])
def test_vote_of_another_epoch_or_for_another_does_not_count(leader: RunId, epoch: int) -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    assert not kit.opinion(P2, leader=leader, epoch=epoch).has(e.LeaderElected)


def test_voter_is_counted_once() -> None:
    kit = candidate()
    for _ in range(3):
        assert not kit.opinion(P1, leader=ME, epoch=5).has(e.LeaderElected)


def test_process_known_under_two_ids_counts_once() -> None:
    """Properties 7 and 12. A file may hold a dead sentinel at the address of one that lives; stock counts both."""
    kit = given(peers=4, quorum=3)
    assert kit.disk is not None
    known = kit.disk.masters[0]
    twice = replace(known, peers=tuple((run_id, peer_address(P2)) for run_id in (P1, P2)) + known.peers[2:])
    kit.restart(disk=replace(kit.disk, masters=(twice,)))
    kit.muted.add(fx.AskPeer)
    kit.master_down()
    kit.opinion(P1)
    assert not kit.opinion(P2).has(e.AgreedDown), "I and one process"
    assert kit.opinion(P3).one(e.AgreedDown).agreed == 3
    kit.wait(200)
    for run_id in (P1, P2):
        assert not kit.opinion(run_id, leader=ME, epoch=1).has(e.LeaderElected), "I and one process"
    assert kit.opinion(P3, leader=ME, epoch=1).one(e.LeaderElected).votes == 3
    assert kit.master.voters == 5, "nobody is forgotten for it"


def test_vote_of_an_unknown_peer_does_not_count() -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    assert not kit.opinion(UNKNOWN_ID, leader=ME, epoch=5).has(e.LeaderElected)


def test_vote_older_than_five_asking_periods_does_not_count() -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    kit.wait(5001)
    assert not kit.opinion(P2, leader=ME, epoch=5).has(e.LeaderElected)


def test_vote_of_exactly_five_asking_periods_counts() -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    kit.wait(5000)
    assert kit.opinion(P2, leader=ME, epoch=5).has(e.LeaderElected)


def test_reply_without_a_leader_leaves_the_stored_vote_alone() -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    kit.opinion(P1, leader=None, epoch=0)
    assert kit.opinion(P2, leader=ME, epoch=5).has(e.LeaderElected)


def test_q2_epoch_that_moves_on_does_not_take_my_votes_away() -> None:
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    kit.hello(P4, epoch=30)
    assert kit.opinion(P2, leader=ME, epoch=5).has(e.LeaderElected)


def test_forced_failover_needs_no_votes_but_its_epoch_on_disk() -> None:
    kit = given(peers=4, quorum=5)
    kit.saving = None
    assert not kit.failover().has(e.LeaderElected)
    assert kit.save_answered().has(e.LeaderElected)


def test_q2_two_masters_that_fall_together_are_both_led_under_one_epoch() -> None:
    kit = given(names=(NAME, "other"), replicas=1)
    other = Address(MASTER.host, MASTER.port + 1)
    kit.agree()
    for address in (MASTER, other):
        kit.servers[address].silent()
    kit.wait(DOWN_AFTER_MS + 2000)
    started = {x.subject.master: x.epoch for x in kit.log if isinstance(x, e.FailoverStarted)}
    elected = [x.subject.master for x in kit.log if isinstance(x, e.LeaderElected)]
    assert started == {NAME: 1, "other": 1}
    assert sorted(elected) == sorted(started) == [NAME, "other"]


@pytest.mark.parametrize("removed", [True, False])
def test_q19_older_epochs_stay_forbidden_when_the_name_with_my_votes_is_forgotten(removed: bool) -> None:
    """After a reset, nothing shows any more that both names mean the same servers."""
    kit = given(peers=3)
    kit.ask(lambda n: i.MonitorAsked(n, "zebra", MASTER, 2))
    kit.hello(P1, epoch=5, master=R1, config_epoch=5)
    kit.vote_asked(P1, 7, about=R1)
    kit.vote_asked(P2, 8, about=R1)
    kit.ask(lambda n: i.ResetAsked(n, (NAME, "zebra")))
    if removed:
        kit.ask(lambda n: i.RemoveAsked(n, NAME))
    assert not kit.vote_asked(P3, 7, about=MASTER).has(e.VoteCast)
    assert kit.vote_asked(P3, 9, about=MASTER).has(e.VoteCast)


# ---------------------------------------------------------------- Q25


def test_q25_master_that_is_removed_and_monitored_again_gives_no_second_vote() -> None:
    kit = given()
    kit.vote_asked(P1, 3)
    kit.ask(lambda n: i.RemoveAsked(n, NAME))
    kit.ask(lambda n: i.MonitorAsked(n, NAME, MASTER, 2))
    answer = kit.vote_asked(P2, 3).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (None, 3)


def test_vote_survives_a_reset_as_its_epoch_only() -> None:
    """Property 2."""
    kit = given()
    kit.vote_asked(P1, 3)
    kit.ask(lambda n: i.ResetAsked(n, (NAME,)))
    answer = kit.vote_asked(P2, 3).one(fx.AnswerOpinion)
    assert (answer.leader, answer.leader_epoch) == (None, 3)


def test_a_vote_that_was_given_where_a_peer_does_not_live_any_more_is_not_its_vote() -> None:
    """It had another sentinel's address, and that one's vote is counted under its own id."""
    kit = candidate()
    kit.opinion(P1, leader=ME, epoch=5)
    kit.hello(P1, at=Address("10.0.2.9", 26379))
    assert not kit.opinion(P2, leader=ME, epoch=5).has(e.LeaderElected)
    assert kit.opinion(P1, leader=ME, epoch=5).has(e.LeaderElected), "asked at its own address it counts"


# ---------------------------------------------------------------- split votes


def split(kit: Given, epoch: int) -> list[e.FailoverAborted]:
    """Five sentinels, and three others stood as well: each has its own vote, and the last one's makes no majority."""
    heard = Heard()
    for run_id in (P1, P2, P3):
        heard.events += kit.opinion(run_id, leader=run_id, epoch=epoch).events
    return heard.all(e.FailoverAborted)


def stood(kit: Given) -> list[int]:
    return [event.epoch for event in kit.log if isinstance(event, e.FailoverStarted)]


def keep_agreeing(kit: Given, length_ms: int) -> None:
    """Time passes, and the peers go on to say that the master is down."""
    for _ in range(length_ms // 100):
        kit.wait(100)
        for run_id in kit.peers:
            kit.opinion(run_id, down=True)


def test_election_that_nobody_won_is_repeated_soon_under_a_new_epoch() -> None:
    kit = candidate()
    assert len(split(kit, 5)) == 1
    assert kit.master.failover is None
    keep_agreeing(kit, 200)
    assert stood(kit) == [5, 6]


def test_election_that_another_may_have_won_is_not_repeated_soon() -> None:
    """A leader at work must not be overtaken."""
    kit = candidate()
    for run_id in (P1, P2, P3):
        kit.opinion(run_id, leader=P1, epoch=5)
    assert kit.master.failover is None
    keep_agreeing(kit, 5000)
    assert stood(kit) == [5]


def test_one_vote_unheard_may_have_made_another_the_leader() -> None:
    """Three of five are needed: two are known to be his, and one peer has not said whom it voted for. If he has won,
    his new master is known soon."""
    kit = candidate()
    assert kit.master.failover is not None
    began_ms = kit.master.failover.phase_since_ms
    kit.opinion(P1, leader=P1, epoch=5)
    kit.opinion(P2, leader=P1, epoch=5)
    retry_at_ms = kit.opinion(P4, leader=UNKNOWN_ID, epoch=5).one(e.FailoverAborted).retry_at_ms
    assert retry_at_ms is not None
    assert TELLING_MS <= retry_at_ms - began_ms <= MOST_TELLING_MS


def rivals() -> Given:
    """Three sentinels. The master dies, P2 stands as well, and nobody has heard of P1 yet."""
    kit = given()
    kit.peers[P2].says = (True, P2, 1)
    return kit


def test_a_peer_that_is_gone_may_have_voted_for_another() -> None:
    """It died with the master, and the two others split their votes. Or I alone cannot reach it, and its vote has made
    another the leader: then I must not stand again before I could know that."""
    kit = rivals()
    kit.wait(500)
    kit.peers[P1].silent()
    kit.master_down()
    kit.wait(200)
    assert stood(kit) == [1]
    assert not kit.master.peers[P1].s_down, "it answered a PING that the master did not get any more"
    assert kit.master.failover is None, "the election is lost"
    kit.wait(TELLING_MS - 200)
    assert stood(kit) == [1]
    kit.wait(500)
    assert stood(kit) == [1, 2]


def test_a_peer_that_cannot_save_a_vote_keeps_nobody_waiting() -> None:
    kit = rivals()
    kit.peers[P1].says = (True, None, 0)
    kit.master_down()
    kit.wait(REFUSAL_MS - 100)
    assert stood(kit) == [1]
    kit.wait(1500)
    assert stood(kit) == [1, 2]


def test_vote_that_may_still_come_keeps_the_attempt_alive() -> None:
    kit = candidate()
    kit.opinion(P1, leader=P1, epoch=5)
    kit.opinion(P2, leader=P1, epoch=5)
    assert kit.master.failover is not None
    kit.opinion(P3, leader=ME, epoch=5)
    assert kit.opinion(P4, leader=ME, epoch=5).has(e.LeaderElected)


def test_a_busy_peer_whose_answers_are_late_may_still_decide_the_election() -> None:
    """P2 votes for itself, so the vote of P1 decides, and P1 has not answered the last PING yet."""
    kit = given()
    for peer in kit.peers.values():
        peer.says = None
    kit.master_down()
    kit.peers[P1].pong = None
    kit.wait(1100)
    assert kit.engine.observations.peers[P1].ping_since_ms is not None
    kit.opinion(P2, leader=P2, epoch=1)
    kit.wait(300)
    assert stood(kit) == [1]
    assert kit.master.failover is not None
    assert kit.opinion(P1, leader=ME, epoch=1).has(e.LeaderElected)


def test_vote_for_another_ends_my_own_attempt_and_my_haste() -> None:
    kit = candidate()
    heard = kit.vote_asked(P1, 6)
    heard.events += kit.wait(100).events
    assert heard.has(e.FailoverAborted)
    keep_agreeing(kit, 5000)
    assert stood(kit) == [5]


def test_no_attempt_of_mine_comes_soon_after_my_vote_for_another() -> None:
    """One vote for the other candidate is known already: with mine it has two of three, and leads."""
    kit = given()
    for peer in kit.peers.values():
        peer.says = (True, None, 0)
    kit.master_down()
    kit.wait(300)
    assert kit.master.failover is not None
    kit.opinion(P1, leader=P2, epoch=7)
    heard = kit.vote_asked(P2, 7)
    assert heard.one(e.VoteCast).candidate == P2
    assert heard.has(e.FailoverAborted)
    assert not kit.wait(9_999).has(e.FailoverStarted)
