"""Which other sentinels to believe (docs/decisions/0008-proven-peers.md)."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, ME, NAME, P1, P2, P3, R1, R2, given, master_info, peer_address
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.peers.trust import EPOCH_STEP, HIGH_EPOCH
from trio_sentinel.model.settings import PeerRules
from trio_sentinel.model.values import MAX_EPOCH, Address, Hello, PeerLink, Proof, RunId, ServerLink
from trio_sentinel.reports.status import strangers_of

REQUIRED = PeerRules(proves=True, required=True)
STRANGER = RunId("f" * 40)
EVIL = Address("10.6.6.6", 6379)


def test_a_stranger_changes_nothing_where_proofs_are_required() -> None:
    kit = given(peer_rules=REQUIRED)
    before = kit.engine.snapshot()
    for run_id in (STRANGER, P1):
        assert not kit.hello(run_id, at=EVIL, epoch=90, config_epoch=91, master=EVIL).events
        asked = kit.vote_asked(run_id, 92)
        assert not asked.events
        assert asked.one(fx.AnswerOpinion).leader is None
    assert kit.engine.snapshot() == before
    assert [one.address for one in kit.engine.observations.strangers.values()] == [EVIL, EVIL], "they are shown"


def test_the_list_of_strangers_has_a_limit() -> None:
    kit = given(peer_rules=REQUIRED)
    for number in range(200):
        kit.hello(RunId(f"{number:040x}"), at=EVIL)
    assert len(kit.engine.observations.strangers) == 32


def test_a_sentinel_that_proves_itself_becomes_a_voter_and_gets_votes() -> None:
    kit = given(peer_rules=REQUIRED)
    assert kit.hello(P3, epoch=4, proof=Proof.LIVE).has(e.PeerFound)
    assert kit.master.voters == 4
    assert kit.vote_asked(P3, 5, sender=P3).one(e.VoteCast).candidate == P3
    assert not kit.vote_asked(P1, 6, sender=P3).events, "nobody may ask in the name of another"


def test_a_recorded_hello_tells_of_a_failover_and_makes_nobody_a_voter() -> None:
    """Where it comes from may be long gone; what was decided is still true."""
    kit = given(peer_rules=REQUIRED)
    heard = kit.hello(P3, epoch=4, config_epoch=4, master=R1, proof=Proof.SIGNED)
    assert heard.one(e.MasterSwitched).new == R1
    assert P3 not in kit.master.peers
    assert not kit.hello(P1, at=EVIL, epoch=4, master=R1, proof=Proof.SIGNED).events, "and nobody has moved"
    assert kit.master.peers[P1].address == peer_address(P1)


def test_a_recording_moves_no_master_that_was_removed_and_is_monitored_again() -> None:
    """Its configuration begins at epoch 0 again, and everything that was ever signed would overrule it."""
    kit = given(peer_rules=REQUIRED)
    kit.hello(P1, epoch=4, config_epoch=4, master=R1, proof=Proof.SIGNED)
    kit.ask(lambda n: i.RemoveAsked(n, NAME))
    kit.servers[R2].info = master_info()
    kit.ask(lambda n: i.MonitorAsked(n, NAME, R2, 2))
    for _ in ("at first", "after a vote"):
        assert not kit.hello(P1, epoch=4, config_epoch=4, master=R1, proof=Proof.SIGNED).has(e.MasterSwitched)
        kit.restart()
        assert not kit.hello(P1, epoch=4, config_epoch=4, master=R1, proof=Proof.SIGNED).has(e.MasterSwitched)
        kit.vote_asked(P1, 5, sender=P1)
    assert kit.master.address == R2
    assert kit.hello(P1, epoch=6, config_epoch=6, master=R1, proof=Proof.SIGNED).has(e.MasterSwitched), "that is new"


def test_a_recording_with_an_old_address_keeps_nobody_from_being_called() -> None:
    kit = given(peer_rules=REQUIRED)
    assert kit.hello(P3, at=EVIL, proof=Proof.SIGNED).has(fx.Introduce)
    assert kit.hello(P3, proof=Proof.SIGNED).one(fx.Introduce).address == peer_address(P3)


def test_who_signs_a_hello_and_is_no_peer_yet_is_called_once_a_second() -> None:
    kit = given(peer_rules=REQUIRED)
    called = kit.hello(P3, proof=Proof.SIGNED).one(fx.Introduce)
    assert (called.run_id, called.address, called.hello.run_id) == (P3, peer_address(P3), ME)
    assert not kit.hello(P3, proof=Proof.SIGNED).has(fx.Introduce)
    kit.wait(1000)
    assert kit.hello(P3, proof=Proof.SIGNED).has(fx.Introduce)
    kit.hello(P3, proof=Proof.LIVE)
    kit.wait(1000)
    assert not kit.hello(P3, proof=Proof.SIGNED).has(fx.Introduce), "it is a peer now"


def test_the_votes_of_a_peer_count_only_where_it_has_proven_itself() -> None:
    kit = given(peer_rules=REQUIRED)
    kit.engine.observations.peers[P1].proven = False
    kit.hear(i.OpinionHeard(PeerLink(P1), NAME, MASTER, True, ME, 7))
    assert not kit.engine.observations.opinions[NAME, P1].master_down
    kit.hear(i.OpinionHeard(PeerLink(P2), NAME, MASTER, True, ME, 7))
    assert kit.engine.observations.opinions[NAME, P2].master_down


def test_a_restart_or_a_reset_makes_no_majority_smaller() -> None:
    """The others are out of reach. Who forgot them would elect itself."""
    kit = given(peers=4, quorum=1, peer_rules=REQUIRED)
    for peer in kit.peers.values():
        peer.reachable = False
    kit.restart()
    kit.ask(lambda n: i.ResetAsked(n, (NAME,)))
    assert kit.master.voters == 5
    kit.lose(MASTER)
    heard = kit.wait(60_000)
    assert heard.has(e.FailoverStarted)
    assert not heard.has(e.LeaderElected)


def test_admitted_members_need_no_proof() -> None:
    rules = PeerRules(
        proves=True, required=True, admitted_ids=frozenset({P3}), admitted_addresses=(peer_address(STRANGER),)
    )
    kit = given(peer_rules=rules)
    assert kit.hello(P3).has(e.PeerFound)
    assert kit.hello(STRANGER).has(e.PeerFound)
    assert kit.vote_asked(STRANGER, 3).one(e.VoteCast).candidate == STRANGER
    assert not kit.hello(RunId("6" * 40), at=EVIL).events


def test_a_sentinel_that_has_proven_itself_is_not_moved_to_the_address_of_an_admitted_one() -> None:
    """Anybody may say hello with that address, and would part it from the others."""
    kit = given(peer_rules=PeerRules(proves=True, required=True, admitted_addresses=(peer_address(P3),)))
    kit.hello(P3)
    assert kit.engine.observations.peers[P1].proven
    assert not kit.hello(P1, at=peer_address(P3)).events
    assert kit.hello(P1, at=EVIL, proof=Proof.LIVE).has(e.PeerMoved), "it says so itself"


def test_a_made_up_sentinel_is_forgotten_on_request() -> None:
    """Forty announced sentinels would be a majority that never votes."""
    kit = given()
    made_up = tuple(RunId(f"{number:040x}") for number in range(100, 140))
    for run_id in made_up:
        kit.hello(run_id, at=Address("10.6.6.6", int(run_id, 16)))
    assert kit.master.votes_needed == 22
    unknown = kit.ask(lambda n: i.ForgetAsked(n, NAME, (P1, STRANGER)))
    assert unknown.one(fx.Answer).error == "ERR No such sentinel for that master. SENTINEL SENTINELS lists their IDs"
    assert kit.ask(lambda n: i.ForgetAsked(n, NAME, made_up)).one(fx.Answer).error is None
    assert kit.master.votes_needed == 2
    assert kit.disk is not None
    assert len(kit.disk.masters[0].peers) == 2, "also after a restart"


@pytest.mark.parametrize("way", ["question", "hello"])
def test_a_made_up_epoch_prevents_no_failover(way: str) -> None:
    kit = given()
    for _ in range(20):
        if way == "question":
            assert kit.vote_asked(STRANGER, MAX_EPOCH).one(fx.AnswerOpinion).leader is None
        else:
            kit.hello(P1, epoch=MAX_EPOCH, config_epoch=MAX_EPOCH, master=EVIL)
    assert kit.engine.state.current_epoch == HIGH_EPOCH + EPOCH_STEP, "a flood leads no further than one message"
    assert kit.master.address == MASTER
    assert kit.failover().one(e.PromotionSent).address == R1


def test_whoever_is_behind_a_made_up_epoch_catches_up() -> None:
    """The other sentinel was flooded for three seconds. It says hello every two, and asks every second."""
    kit, high = given(), HIGH_EPOCH + 3 * EPOCH_STEP + 1
    for _ in range(2):
        kit.hello(P1, epoch=high)
        assert kit.vote_asked(P1, high + 1).one(fx.AnswerOpinion).leader is None, "too far at once"
        kit.wait(2000)
    kit.hello(P1, epoch=high)
    assert kit.vote_asked(P1, high + 1).one(fx.AnswerOpinion).leader == P1


def test_the_winner_of_an_election_in_which_i_voted_is_believed_when_only_the_servers_tell_of_it() -> None:
    """My configuration is at epoch 0, as after REMOVE and MONITOR, where recordings move no master. But a vote of this
    process shows that the epoch is new."""
    kit = given(peer_rules=REQUIRED)
    kit.ask(lambda n: i.RemoveAsked(n, NAME))
    kit.ask(lambda n: i.MonitorAsked(n, NAME, MASTER, 2))
    assert kit.vote_asked(P1, 5, sender=P1).has(e.VoteCast)
    told = kit.hello(P1, epoch=5, config_epoch=5, master=R1, proof=Proof.SIGNED)
    assert told.one(e.MasterSwitched).new == R1


def test_a_sentinel_whose_hellos_came_with_imported_data_is_not_said_to_lack_the_secret() -> None:
    kit = given(peer_rules=REQUIRED)
    for named, is_shown in ((Address("10.9.9.1", 6379), False), (R1, True)):
        hello = Hello(
            host="10.9.9.9",
            port=26379,
            run_id=STRANGER,
            current_epoch=7,
            master=NAME,
            master_host=named.host,
            master_port=named.port,
            config_epoch=7,
        )
        assert not kit.hear(i.HelloHeard(hello, server=ServerLink(NAME, MASTER))).events
        assert bool(strangers_of(kit.engine.observations)) == is_shown
