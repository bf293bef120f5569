"""What an operator wants of all sentinels together, until when."""

from __future__ import annotations

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from tests.unit.model.given import (
    DOWN_AFTER_MS,
    MASTER,
    ME,
    NAME,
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
    peer_address,
    replica_info,
)
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.refusals import Refusal
from trio_sentinel.model.records.override_kinds import (
    MAX_LENGTH_MS,
    MAX_ORDERS,
    MOST_AHEAD_MS,
    Drain,
    Forget,
    Pause,
    StandingOrder,
)
from trio_sentinel.model.servers.data.ranking import disqualified
from trio_sentinel.model.servers.overrides import active
from trio_sentinel.model.settings import GlobalSettings, PeerRules
from trio_sentinel.model.state import FailoverMode
from trio_sentinel.model.values import Address, Origin, Proof, RunId

MINUTE_MS = 60_000
PAUSE = Pause(master=NAME)
OPS = Origin(name="ops", reason="new kernel")


def pause(kit: Given, length_ms: int = 10 * MINUTE_MS, what: Pause = PAUSE) -> Heard:
    return kit.ask(
        lambda n: i.StandingOrderAsked(request=n, what=what, length_ms=length_ms, origin=OPS, wall_ms=kit.wall_ms)
    )


def resume(kit: Given, what: Pause = PAUSE) -> Heard:
    return kit.ask(lambda n: i.StandingOrderEndAsked(request=n, what=what, origin=OPS, wall_ms=kit.wall_ms))


def told(kit: Given, *orders: StandingOrder, by: RunId = P1, proof: Proof = Proof.NONE) -> Heard:
    left_ms = tuple(max(0, one.until_ms - kit.wall_ms) for one in orders)
    return kit.hear(i.StandingOrdersHeard(by, orders, left_ms, kit.wall_ms, proof))


def order(kit: Given, **changes: object) -> StandingOrder:
    """One that another sentinel got just now."""
    now_ms = kit.wall_ms
    until_ms = now_ms + 10 * MINUTE_MS
    made = StandingOrder(what=PAUSE, given_at_ms=now_ms, by=P1, until_ms=until_ms, length_ms=10 * MINUTE_MS, origin=OPS)
    return replace(made, **changes)


def holds(kit: Given, what: Pause = PAUSE) -> bool:
    return active(kit.engine._s, what) is not None


def test_an_order_is_answered_when_it_is_on_the_disk_and_then_told_to_the_others() -> None:
    kit = given()
    kit.saving = None
    heard = pause(kit)
    assert not heard.has(fx.Answer) and not heard.has(fx.SendOverrides)
    heard = kit.save_answered()
    assert heard.one(fx.Answer).error is None
    assert {one.link.run_id for one in heard.all(fx.SendOverrides)} == {P1, P2}
    assert kit.disk.orders == heard.all(fx.SendOverrides)[0].orders


def test_an_order_that_could_not_be_saved_does_not_hold_later() -> None:
    """Its client was told that it was not taken."""
    kit = given()
    kit.saving = None
    pause(kit)
    heard = kit.save_answered(ok=False)
    assert heard.one(fx.Answer).error == Refusal.NOT_SAVED.value
    assert not (holds(kit) or heard.has(fx.SendOverrides))
    assert pause(kit).one(fx.Answer).error == Refusal.NOT_SAVED.value
    kit.saving = True
    assert not kit.wait(5000).has(fx.SendOverrides)
    assert not holds(kit)


def test_nobody_is_told_anything_without_an_order() -> None:
    kit = given()
    assert not kit.wait(5 * MINUTE_MS).has(fx.SendOverrides)


def test_an_order_holds_until_its_end() -> None:
    kit = given()
    pause(kit, 10 * MINUTE_MS)
    kit.wait(10 * MINUTE_MS - 1)
    assert holds(kit)
    kit.wait(1)
    assert not holds(kit)
    kit.wait(1000)
    assert not kit.engine.state.standing


def test_the_later_of_two_orders_holds_in_whatever_sequence_they_come() -> None:
    first, second = given(), given()
    older, newer = order(first), order(first, given_at_ms=first.wall_ms + 5, by=P2, over=True)
    same = order(first, given_at_ms=first.wall_ms + 5, by=P1)
    for kit, orders in ((first, (older, newer, same)), (second, (same, newer, older))):
        for one in orders:
            told(kit, one)
    assert first.engine.state.standing == second.engine.state.standing
    assert first.engine.state.standing[PAUSE].order == newer


def test_a_sentinel_that_was_away_learns_that_an_order_is_over() -> None:
    away, kit = given(), given()
    told(away, order(away))
    pause(kit)
    resume(kit)
    told(kit, order(kit, given_at_ms=kit.wall_ms - 1))
    assert not holds(kit)
    over = kit.engine.state.standing[PAUSE].order
    told(away, over, by=P2)
    assert not holds(away)
    kit.wait(60 * MINUTE_MS)
    told(kit, order(away))
    assert not holds(kit), "nobody brings it back"


def test_a_restart_keeps_the_orders_and_their_end() -> None:
    kit = given()
    pause(kit, 10 * MINUTE_MS)
    kit.wait(9 * MINUTE_MS)
    assert not kit.restart().has(e.StandingOrderTaken), "nobody hears of it again"
    assert holds(kit)
    kit.wait(MINUTE_MS)
    assert not holds(kit)
    pause(kit, 10 * MINUTE_MS)
    kit.now_ms += 11 * MINUTE_MS
    kit.restart()
    assert not kit.engine.state.standing


def test_a_clock_that_is_wrong_makes_no_order_eternal() -> None:
    kit = given()
    pause(kit, 10 * MINUTE_MS)
    kit.wall_offset_ms = -50 * 365 * 86_400_000
    kit.restart()
    told(kit, order(kit, what=Pause(), until_ms=MAX_LENGTH_MS * 1000))
    assert holds(kit) and holds(kit, Pause())
    kit.wait(10 * MINUTE_MS)
    assert not holds(kit) and not holds(kit, Pause())


def test_an_order_holds_everywhere_though_the_clock_of_its_sentinel_is_an_hour_behind() -> None:
    kit, late = given(), given()
    late.wall_offset_ms = -60 * MINUTE_MS
    pause(late, 10 * MINUTE_MS)
    tells = late.wait(MINUTE_MS).all(fx.SendOverrides)[-1]
    kit.hear(i.StandingOrdersHeard(P1, tells.orders, tells.left_ms, kit.wall_ms))
    kit.wait(8 * MINUTE_MS)
    assert holds(kit)
    kit.wait(2 * MINUTE_MS)
    assert not holds(kit)


def test_an_order_with_a_made_up_time_does_not_rule_out_later_ones() -> None:
    kit = given()
    told(kit, order(kit, given_at_ms=kit.wall_ms + MOST_AHEAD_MS + 1))
    assert not holds(kit)
    highest = order(kit, given_at_ms=kit.wall_ms + MOST_AHEAD_MS)
    told(kit, highest)
    kit.wait(1000)
    assert resume(kit).one(e.StandingOrderEnded).known.order.rank > highest.rank
    other = given()
    other.wait(1000)
    assert told(other, kit.engine.state.standing[PAUSE].order).has(e.StandingOrderEnded), "the others take it, too"


def test_the_number_of_orders_has_a_limit() -> None:
    kit = given()
    told(kit, *(order(kit, what=Pause(master=f"m{n}")) for n in range(MAX_ORDERS + 5)))
    assert len(kit.engine.state.standing) == MAX_ORDERS
    assert pause(kit).one(fx.Answer).error == Refusal.TOO_MANY_ORDERS.value
    resume(kit, Pause(master="m3"))
    assert pause(kit).one(fx.Answer).error is None, "one that is over makes room"
    assert len(kit.engine.state.standing) == MAX_ORDERS


def test_only_known_sentinels_that_are_believed_can_tell_orders() -> None:
    kit = given()
    assert not told(kit, order(kit), by=RunId("9" * 40)).events
    strict = given(peer_rules=PeerRules(proves=True, required=True))
    assert not told(strict, order(strict)).events
    assert told(strict, order(strict), proof=Proof.LIVE).has(e.StandingOrderTaken)


def test_what_is_taken_back_must_have_been_ordered() -> None:
    kit = given()
    assert resume(kit).one(fx.Answer).error == Refusal.NOT_ORDERED.value
    assert pause(kit, 999).one(fx.Answer).error == Refusal.BAD_LENGTH.value
    assert pause(kit, MAX_LENGTH_MS + 1).one(fx.Answer).error == Refusal.BAD_LENGTH.value


def test_a_sentinel_is_told_until_it_knows_the_same_and_again_after_a_new_connection() -> None:
    kit = given()
    given_order = pause(kit).one(e.StandingOrderTaken).known.order
    told(kit, given_order, by=P1)
    assert {one.link.run_id for one in kit.wait(MINUTE_MS).all(fx.SendOverrides)} == {P2}
    link = kit.engine.observations.peers[P1].link
    assert kit.hear(i.LinkLost(link, i.Channel.COMMAND, "reset")).one(fx.SendOverrides).link == link


def test_a_sentinel_that_did_not_know_the_sender_yet_is_soon_told_again() -> None:
    kit = given()
    pause(kit)
    assert {one.link.run_id for one in kit.wait(600).all(fx.SendOverrides)} == {P1, P2}
    assert len(kit.wait(MINUTE_MS).all(fx.SendOverrides)) < 2 * 12, "a stock one is not told all the time"


# ---------------------------------------------------------------- pause


@pytest.mark.long
def test_a_dead_master_is_not_replaced_while_it_is_paused_and_that_is_told() -> None:
    kit = given()
    pause(kit, 10 * MINUTE_MS)
    kit.agree()
    heard = kit.master_down()
    heard.events += kit.wait(MINUTE_MS).events
    assert heard.has(e.AgreedDown) and not heard.has(e.FailoverStarted)
    assert heard.one(e.FailoverHeld).order.origin == OPS
    after = kit.wait(10 * MINUTE_MS)
    assert after.kinds.index(e.FailoverReleased) < after.kinds.index(e.LeaderElected)


def test_a_dead_master_is_replaced_as_soon_as_the_pause_is_taken_back() -> None:
    kit = given()
    pause(kit, what=Pause())
    kit.agree()
    kit.master_down()
    kit.wait(1000)
    heard = resume(kit, Pause())
    assert heard.has(e.FailoverReleased)
    assert heard.has(e.PromotionSent)


def test_an_election_that_is_not_decided_ends_with_a_pause() -> None:
    kit = given()
    for peer in kit.peers.values():
        peer.says = (True, None, 0)
    kit.master_down()
    kit.wait(200)
    assert kit.master.failover is not None
    assert pause(kit).one(e.FailoverAborted).reason is e.Abort.NOT_ELECTED
    assert not kit.wait(MINUTE_MS).has(e.FailoverStarted)


def test_a_manual_failover_works_during_a_pause() -> None:
    kit = given()
    pause(kit)
    kit.agree()
    heard = kit.failover()
    heard.events += kit.wait(1000).events
    assert heard.has(e.PromotionSent)


def test_only_a_candidate_that_knows_of_the_pause_gets_a_vote() -> None:
    """Stock sentinels do not know it, and would replace the master with the votes of the others."""
    kit = given()
    paused = pause(kit).one(e.StandingOrderTaken).known.order
    assert kit.vote_asked(P1, 5).one(fx.AnswerOpinion).leader is None
    told(kit, paused, by=P1)
    assert kit.vote_asked(P1, 6).one(fx.AnswerOpinion).leader == P1, "it stands because an operator wants it"
    assert kit.vote_asked(P2, 7).one(fx.AnswerOpinion).leader is None
    assert kit.master.leader_epoch == 6
    resume(kit)
    assert kit.vote_asked(P2, 8).one(fx.AnswerOpinion).leader == P2


def test_a_candidate_that_knows_one_of_two_pauses_gets_a_vote() -> None:
    """Another operator has just paused all masters for longer, and the candidate does not know that yet."""
    kit = given()
    paused = pause(kit).one(e.StandingOrderTaken).known.order
    pause(kit, 20 * MINUTE_MS, Pause())
    told(kit, paused, by=P1)
    assert kit.vote_asked(P1, 6).one(fx.AnswerOpinion).leader == P1
    assert kit.vote_asked(P2, 7).one(fx.AnswerOpinion).leader is None


def test_a_replica_that_others_have_promoted_during_a_pause_is_left_alone() -> None:
    """The sentinel gave no vote, so it must not take the new master for one that came back by itself."""
    kit = given()
    pause(kit)
    kit.wait(10_000)
    kit.info(R1, replace(master_info(), run_id="f" * 40))
    kit.wait(7000)
    kit.vote_asked(P1, 5)
    assert not kit.wait(6000).has(e.ReplicaConverted), "the hello of the new leader is under way"
    assert kit.wait(10_000).has(e.ReplicaConverted), "nobody was elected"


def test_watching_and_telling_go_on_during_a_pause() -> None:
    kit = given()
    pause(kit)
    kit.kill_master()
    assert kit.wait(DOWN_AFTER_MS + 1).has(e.WentDown)
    assert kit.vote_asked(None, 0).one(fx.AnswerOpinion).down
    assert kit.engine.state.my_id == ME


# ---------------------------------------------------------------- forget


def forget(kit: Given, *, replica: Address | None = None, sentinel: RunId | None = None, **more) -> Heard:
    what = Forget(master=NAME, replica=replica, sentinel=sentinel)
    return kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=what, length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms, **more
        )
    )


def silence_peer(kit: Given, run_id: RunId) -> None:
    kit.peers[run_id].reachable = False
    kit.hear(i.LinkLost(kit.engine.observations.peers[run_id].link, i.Channel.COMMAND, "reset"))
    kit.wait(DOWN_AFTER_MS + 1000)
    assert kit.master.peers[run_id].s_down


def dead_replica() -> Given:
    kit = given()
    kit.lose(R2)
    kit.wait(DOWN_AFTER_MS + 1)
    return kit


def test_a_dead_replica_is_forgotten_and_nothing_else() -> None:
    kit = dead_replica()
    heard = forget(kit, replica=R2)
    assert heard.one(e.ReplicaForgotten).address == R2
    assert set(kit.master.replicas) == {R1}
    assert set(kit.master.peers) == {P1, P2}


def test_a_forgotten_replica_stays_forgotten_until_the_master_hears_from_it_again() -> None:
    kit = dead_replica()
    forget(kit, replica=R2)
    kit.wait(20_000)
    assert not kit.info(MASTER, master_info(replicas=(R1, R2), heard_ago_ms=(0, 25_000))).has(e.ReplicaFound)
    kit.restart()
    kit.wait(100)
    assert not kit.info(MASTER, master_info(replicas=(R1, R2), heard_ago_ms=(0, 26_000))).has(e.ReplicaFound)
    kit.wait(5000)
    heard = kit.info(MASTER, master_info(replicas=(R1, R2), heard_ago_ms=(0, 1000)))
    assert heard.one(e.ReplicaFound).address == R2
    assert heard.one(e.StandingOrderEnded).known.order.over, "so the others find it, too"


def test_an_info_that_was_long_on_its_way_does_not_bring_a_forgotten_replica_back() -> None:
    kit = dead_replica()
    kit.servers[MASTER].info = None
    kit.wait(10_000)
    forget(kit, replica=R2)
    kit.wait(3000)
    assert not kit.info(MASTER, master_info(replicas=(R1, R2), heard_ago_ms=(0, 0))).has(e.ReplicaFound)


def test_a_name_that_leads_to_a_forgotten_replica_for_a_moment_is_not_forgotten() -> None:
    kit = given(replicas=0, globals_=GlobalSettings(resolve_hostnames=True))
    one, other = Address("db2", 6379), Address("db3", 6379)
    kit.info(MASTER, master_info(replicas=(one, other)))
    kit.hear(i.NameResolved(one.host, R1.host), i.NameResolved(other.host, R1.host))
    kit.wait(DOWN_AFTER_MS + 1000)
    forget(kit, replica=other)
    assert set(kit.master.replicas) == {one}


def test_a_forgotten_sentinel_is_no_voter_until_it_goes_on_to_say_hello() -> None:
    """What it said before it died may come late, but all at once."""
    kit = given()
    silence_peer(kit, P2)
    assert forget(kit, sentinel=P2).one(e.PeerForgotten).run_id == P2
    assert kit.master.voters == 2
    for _ in range(5):
        assert not kit.hello(P2).events
    kit.wait(20_000)
    found = []
    for _ in range(4):
        found += kit.hello(P2).kinds
        kit.wait(2000)
    assert found == [e.StandingOrderEnded, e.PeerFound]


def test_a_forgotten_sentinel_that_has_moved_the_master_meanwhile_is_no_stranger() -> None:
    """It was only cut off. If nobody believed it, it would name another master for ever."""
    kit = given()
    kit.info(MASTER, master_info(replid="a" * 40))
    silence_peer(kit, P2)
    forget(kit, sentinel=P2)
    found = []
    for _ in range(4):
        found += kit.hello(P2, epoch=1, master=R1, config_epoch=1).kinds
        kit.wait(2000)
    assert e.PeerFound in found and kit.master.address == R1


def test_a_side_that_is_cut_off_forgets_no_sentinel() -> None:
    """It could be the majority then, and make a second master."""
    kit = given()
    for run_id in (P1, P2):
        silence_peer(kit, run_id)
    told = forget(kit, sentinel=P1).one(fx.Answer).error or ""
    assert "Only 1 of 3 sentinels are reachable" in told
    assert set(kit.master.peers) == {P1, P2}


def test_a_minority_forgets_sentinels_that_the_operator_has_fenced() -> None:
    kit = given(peers=4)
    for run_id in (P1, P2, P3):
        silence_peer(kit, run_id)
    assert forget(kit, sentinel=P1, fenced=True).one(fx.Answer).error is None
    assert P1 not in kit.master.peers
    assert forget(kit, sentinel=P4, fenced=True).one(fx.Answer).error == Refusal.NOT_DOWN.value


def test_nobody_forgets_who_answers() -> None:
    kit = given()
    assert forget(kit, replica=R1).one(fx.Answer).error == Refusal.NOT_DOWN.value
    assert forget(kit, sentinel=P1).one(fx.Answer).error == Refusal.NOT_DOWN.value
    assert forget(kit, replica=MASTER).one(fx.Answer).error == Refusal.NOT_KNOWN.value
    told(kit, order(kit, what=Forget(master=NAME, replica=R1)), by=P2)
    assert R1 in kit.master.replicas
    heard = kit.wait(3000)
    assert heard.one(e.StandingOrderEnded).known.order.origin.reason == "it answers"
    assert not heard.has(e.ReplicaForgotten)


# ---------------------------------------------------------------- drain


def drain(kit: Given, address: Address) -> Heard:
    what = Drain(host=address.host)
    return kit.ask(
        lambda n: i.StandingOrderAsked(request=n, what=what, length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms)
    )


def test_a_master_leaves_a_machine_that_is_about_to_stop() -> None:
    kit = given()
    kit.agree()
    heard = drain(kit, MASTER)
    heard.events += kit.wait(500).events
    started = heard.one(e.FailoverStarted)
    assert started.mode is FailoverMode.COORDINATED
    assert started.order is not None
    assert started.order.origin == OPS


def drain_and_wait(kit: Given, wait_ms: int = 20_000) -> Heard:
    what = Drain(host=MASTER.host)
    return kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=what, length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms, wait_ms=wait_ms
        )
    )


def test_who_waits_is_answered_when_the_machine_may_stop() -> None:
    kit = given(replicas=2)
    kit.agree()
    kit.wait(11_000)
    heard = drain_and_wait(kit)
    heard.effects += kit.wait(200).effects
    assert (heard.has(fx.HandOver), heard.has(fx.Answer)) == (True, False)
    kit.servers[R1].info, kit.servers[MASTER].info = master_info(), replica_info(R1)
    kit.servers[R2].info = replica_info(R1)
    assert not kit.wait(900).has(fx.Answer)
    assert kit.wait(1000).one(fx.Answer).error is None


def test_a_machine_to_which_a_master_is_just_moving_must_not_stop_yet() -> None:
    """Two machines are about to stop, and the leader did not know of this one."""
    kit = given(replicas=2)
    kit.wait(11_000)
    kit.ask(
        lambda n: i.StandingOrderAsked(
            request=n, what=Drain(host=R1.host), length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms, wait_ms=20_000
        )
    )
    assert not kit.wait(300).has(fx.Answer)
    kit.hello(P1, epoch=1, master=R1, config_epoch=1)
    assert kit.master.address == R1
    assert not kit.wait(3000).has(fx.Answer)


def test_a_master_that_has_just_moved_leaves_the_next_machine_at_once() -> None:
    """As when servers are updated one after the other. Only after a move that was given up there is a pause."""
    kit = given(replicas=2)
    kit.agree()
    kit.wait(11_000)
    drain_and_wait(kit)
    kit.wait(200)
    kit.servers[R1].info, kit.servers[MASTER].info = master_info(), replica_info(R1)
    kit.servers[R2].info = replica_info(R1)
    assert kit.wait(1100).has(e.MasterSwitched)
    heard = drain(kit, R1)
    heard.events += kit.wait(200).events
    assert heard.one(e.FailoverStarted).order.origin == OPS


def test_who_waits_for_a_machine_is_told_that_the_order_was_not_saved() -> None:
    kit = given(replicas=0)
    kit.wait(11_000)
    kit.saving = None
    drain_and_wait(kit)
    assert kit.save_answered(ok=False).one(fx.Answer).error == Refusal.NOT_SAVED.value


def test_a_machine_whose_order_was_taken_back_has_no_permission_to_stop() -> None:
    kit = given(replicas=0)
    kit.wait(11_000)
    drain_and_wait(kit)
    asked = i.StandingOrderEndAsked(request=0, what=Drain(host=MASTER.host), origin=OPS, wall_ms=kit.wall_ms)
    assert kit.ask(lambda n: replace(asked, request=n)).one(fx.Answer).error is None
    assert "The drain has ended" in (kit.wait(100).one(fx.Answer).error or "")


def test_a_drain_ends_under_any_name_of_its_host() -> None:
    kit = given(replicas=0, globals_=GlobalSettings(resolve_hostnames=True))
    kit.info(MASTER, master_info(replicas=(Address("db2", R1.port),)))
    kit.hear(i.NameResolved("db2", R1.host))
    drains = [Drain(host=R1.host), Drain(host="DB2"), Drain(host=R1.host, port=R1.port), Drain(host=MASTER.host)]
    told(kit, *(order(kit, what=what) for what in drains))
    asked = i.StandingOrderEndAsked(request=0, what=Drain(host="db2"), origin=OPS, wall_ms=kit.wall_ms)
    assert kit.ask(lambda n: replace(asked, request=n)).one(fx.Answer).error is None
    assert [what for what in drains if active(kit.engine._s, what)] == drains[2:]


def test_who_waits_is_told_why_the_machine_must_not_stop() -> None:
    kit = given(replicas=0)
    kit.wait(11_000)
    assert not drain_and_wait(kit).has(fx.Answer)
    assert not kit.wait(19_900).has(fx.Answer)
    error = kit.wait(200).one(fx.Answer).error
    assert error == "GIVENUP The master mymaster is still on the host. No replica of the master is known"


def test_only_the_sentinel_that_got_the_order_moves_the_master_while_it_is_up() -> None:
    kit = given()
    kit.agree()
    told(kit, order(kit, what=Drain(host=MASTER.host)))
    assert not kit.wait(20_000).has(e.FailoverStarted)
    silence_peer(kit, P1)
    assert any(isinstance(event, e.FailoverStarted) for event in kit.log)


def test_the_sentinel_that_got_the_order_moves_the_master_when_all_know_it() -> None:
    kit = given()
    kit.agree()
    kit.servers[R1].info = replica_info(master_link_up=False)
    taken = drain(kit, MASTER).one(e.StandingOrderTaken).known.order
    for peer in (P1, P2):
        told(kit, taken, by=peer)
    kit.servers[R1].info = replica_info()
    assert kit.wait(20_000).has(e.FailoverStarted)


def test_a_machine_may_stop_as_soon_as_all_other_sentinels_know_the_order() -> None:
    """None of them moves a master there any more."""
    kit = given()
    what = Drain(host=R1.host)
    asked = i.StandingOrderAsked(
        request=0, what=what, length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms, wait_ms=20_000
    )
    taken = kit.ask(lambda n: replace(asked, request=n)).one(e.StandingOrderTaken).known.order
    told(kit, taken, by=P1)
    told(kit, by=P2)
    assert not kit.wait(2000).has(fx.Answer), "it has another order, or none"
    told(kit, taken, by=P2)
    assert kit.wait(50).one(fx.Answer).error is None


def test_who_is_moving_a_master_to_a_machine_does_not_say_yet_that_it_knows_the_order() -> None:
    kit = given()
    kit.elected()
    drained, paused = order(kit, what=Drain(host=R1.host)), order(kit)
    told(kit, drained, paused)
    assert {one.orders for one in kit.wait(1000).all(fx.SendOverrides)} == {(paused,)}
    kit.servers[R1].info, kit.servers[R2].info = master_info(), replica_info(R1)
    kit.muted.add(fx.SayHello)
    heard = kit.wait(2000)
    assert heard.has(e.MasterSwitched)
    assert {one.orders for one in heard.all(fx.SendOverrides)} <= {(paused,)}, "nobody knows yet where the master is"
    kit.muted.clear()
    for run_id in kit.peers:
        kit.hear(i.HelloAccepted(kit.engine.observations.peers[run_id].link, NAME, True))
    assert kit.wait(15_000).all(fx.SendOverrides)[-1].orders == (drained, paused)


def test_nobody_is_promoted_on_a_machine_that_is_about_to_stop() -> None:
    kit = given()
    drain(kit, R1)
    kit.agree()
    kit.master_down()
    heard = kit.wait(500)
    assert R1 not in {event.address for event in heard.all(e.PromotionSent)}
    assert disqualified(kit.engine._s, kit.master, kit.master.replicas[R1]).code == "drained"


def test_a_machine_is_ready_again_when_it_was_started_again() -> None:
    kit = given()
    drain(kit, R1)
    kit.lose(R1)
    kit.wait(DOWN_AFTER_MS + 1)
    assert not kit.find(R1).has(e.StandingOrderEnded), "only the network was down"
    heard = kit.info(R1, replace(kit.servers[R1].info, run_id="f" * 40))
    heard.events += kit.wait(1000, look=False).events
    assert heard.one(e.StandingOrderEnded).known.order.origin.reason == "it restarted"


def test_a_drain_ends_if_the_server_has_restarted_while_the_sentinel_was_down() -> None:
    kit = given()
    drain(kit, R1)
    kit.wait(10_000)
    kit.servers[R1].info = replace(kit.servers[R1].info, run_id="f" * 40, uptime_ms=1000)
    heard = kit.restart()
    heard.events += kit.wait(2000, look=False).events
    assert heard.has(e.StandingOrderEnded)


def test_a_machine_that_nobody_knows_is_not_safe_to_stop() -> None:
    error = drain(given(), Address("10.0.0.77", 1)).one(fx.Answer).error
    assert error is not None
    assert error.startswith(
        "NOSUCHHOST No server and no other sentinel is known on that machine. Known hosts: 10.0.0.1, 10.0.0"
    )


def test_the_port_of_a_sentinel_does_not_seem_to_be_a_server_that_may_stop() -> None:
    kit = given()
    what = Drain(host=peer_address(P1).host, port=peer_address(P1).port)
    ask = i.StandingOrderAsked(request=9, what=what, length_ms=MINUTE_MS, origin=OPS, wall_ms=kit.wall_ms)
    error = kit.ask(lambda n: replace(ask, request=n)).one(fx.Answer).error
    assert error == "NOSUCHHOST No server is known there. Known servers: 10.0.0.1:6379, 10.0.0.2:6379, 10.0.0.3:6379"


def test_a_short_pause_does_not_end_a_longer_one() -> None:
    kit = given()
    pause(kit, MINUTE_MS)
    assert pause(kit, 3000).one(fx.Answer).error is None
    kit.wait(5000)
    assert holds(kit)
    pause(kit, 2 * MINUTE_MS)
    assert kit.engine.state.standing[PAUSE].ends_at_ms == kit.now_ms + 2 * MINUTE_MS


def test_a_peer_of_0_4_0_that_returns_a_removal_without_its_address_is_not_told_again() -> None:
    kit = given()
    removal = order(kit, what=Forget(master=NAME, sentinel=P4), place=peer_address(P4))
    told(kit, removal)
    assert kit.wait(1000).all(fx.SendOverrides)
    told(kit, replace(removal, place=UNSET), by=P2)
    assert not kit.wait(MINUTE_MS).all(fx.SendOverrides)
