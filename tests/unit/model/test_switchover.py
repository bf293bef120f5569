"""SWITCHOVER: an operator names the replica that takes over, and hears what came of it."""

from __future__ import annotations

import pytest

from tests.unit.model.given import MASTER, NAME, P1, P2, R1, R2, Given, Heard, given, master_info, replica_info
from trio_sentinel.model import effects as fx
from trio_sentinel.model import events as e
from trio_sentinel.model import inputs as i
from trio_sentinel.model.reasons.reason import Code, because
from trio_sentinel.model.reasons.refusals import Refused
from trio_sentinel.model.servers.data.ranking import SOON_BYTES
from trio_sentinel.model.values import Address, Channel, Origin, ServerLink
from trio_sentinel.reports.switchover import plan_of

ORIGIN = Origin(user="ops", name="alice@ops1", address="10.0.9.9:5000", reason="new kernel")


def ready(*, votes: bool = True) -> Given:
    """A healthy master with two replicas, and peers that will vote."""
    kit = given(replicas=2)
    for script in kit.peers.values():
        script.votes = votes
    kit.servers[R1].info = kit.servers[R2].info = replica_info()
    kit.wait(11_000)
    return kit


def order(kit: Given, to: Address | None = R2, *, timeout_ms: int = 10_000) -> Heard:
    return kit.ask(lambda n: i.SwitchoverAsked(n, NAME, to, timeout_ms, ORIGIN))


def hand_over(kit: Given, to: Address) -> Heard:
    """The master does what it was told."""
    for address in (MASTER, R1, R2):
        kit.servers[address].info = master_info() if address == to else replica_info(to)
    return kit.wait(1500)


def error(heard: Heard) -> str:
    text = heard.one(fx.Answer).error
    assert text is not None
    return text


def test_the_named_replica_takes_over_and_the_answer_comes_when_it_is_done() -> None:
    kit = ready()
    heard = order(kit)
    heard.effects += kit.wait(20).effects
    assert heard.one(fx.HandOver).port == R2.port
    assert (heard.one(fx.HandOver).host, heard.has(fx.Answer)) == (R2.host, False)
    heard = hand_over(kit, R2)
    moved = heard.one(fx.Answer).moved
    assert moved is not None
    assert (moved.old, moved.new, moved.follow) == (MASTER, R2, True)
    assert 0 < moved.paused_ms <= moved.took_ms < 1500


def test_the_best_replica_takes_over_where_none_is_named() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(priority=10)
    kit.wait(11_000)
    order(kit, None)
    assert hand_over(kit, R2).one(e.MasterSwitched).new == R2


def test_a_replica_that_accepts_no_new_connection_is_passed_over() -> None:
    kit = ready()
    kit.servers[R2].info, kit.servers[R2].accepts_connections = replica_info(priority=10), False
    kit.wait(11_000)
    heard = order(kit, None)
    heard.effects += kit.wait(20).effects
    assert heard.one(fx.HandOver).host == R1.host


def test_writes_are_not_paused_for_a_replica_that_accepts_no_new_connection() -> None:
    kit = ready()
    kit.servers[R2].accepts_connections = False
    heard = order(kit)
    heard.effects += kit.wait(11_000).effects
    assert not heard.has(fx.PauseWriters)
    assert f"{R2} accepted no new connection" in error(heard)


def test_a_switchover_goes_on_once_the_replica_accepts_a_connection() -> None:
    kit = ready()
    kit.servers[R2].accepts_connections = False
    assert not (order(kit).has(fx.PauseWriters) or kit.wait(3000).has(fx.PauseWriters))
    assert kit.hear(i.ConnectionTried(ServerLink(NAME, R2), True)).has(fx.PauseWriters)


def chosen(kit: Given, *, ran_s: dict[Address, int], lag: dict[Address, int] | None = None, lag_ms: int = 0) -> Address:
    """Who takes over when the replicas have run for so long, and have been so many bytes behind for `lag_ms`."""
    written = 10**9
    for address, seconds in ran_s.items():
        offset = written - (lag or {}).get(address, 0)
        kit.servers[address].info = replica_info(uptime_ms=1000 * seconds, repl_offset=offset)
    kit.wait(11_000)
    kit.info(MASTER, master_info(written_offset=written))
    kit.wait(lag_ms)
    heard = order(kit, None)
    heard.events += kit.wait(400).events
    return heard.one(e.ReplicaSelected).address


@pytest.mark.parametrize("youngest", [R1, R2])
def test_the_replica_that_was_started_last_takes_over(youngest: Address) -> None:
    """In a rolling update its next turn is the farthest away. A few bytes do not matter: writers wait for them."""
    assert chosen(ready(), ran_s={R1: 900, R2: 900} | {youngest: 40}, lag={youngest: 5000}) == youngest


def test_a_replica_that_still_has_much_to_read_does_not_take_over() -> None:
    assert chosen(ready(), ran_s={R1: 900, R2: 40}, lag={R2: SOON_BYTES + 1}) == R1


def test_a_replica_that_does_not_catch_up_does_not_take_over() -> None:
    assert chosen(ready(), ran_s={R1: 900, R2: 40}, lag={R2: 5000}, lag_ms=11_000) == R1


def test_a_replica_that_crashes_again_and_again_does_not_take_over() -> None:
    kit = ready()
    for run_id in ("a" * 40, "b" * 40):
        kit.info(R2, replica_info(run_id=run_id, uptime_ms=5000))
        kit.wait(20_000)
    assert chosen(kit, ran_s={R1: 900, R2: 5}) == R1


def test_with_the_order_of_a_rolling_update_the_master_moves_as_seldom_as_possible() -> None:
    """Three servers are restarted again and again, the last one first. The first of them must move its master to one
    that is still to come, and no choice could spare that. All others can move it out of the way."""
    moves = []
    started_s, now_s, master = [0, 1, 2], 100, 0
    for _ in range(5):
        moves.append(0)
        for number in (2, 1, 0):
            if number == master:
                others = [one for one in range(3) if one != number]
                ran_s = dict(zip((R1, R2), (now_s - started_s[one] for one in others), strict=True))
                master = others[[R1, R2].index(chosen(ready(), ran_s=ran_s))]
                moves[-1] += 1
            started_s[number] = now_s
            now_s += 40
    assert moves == [1, 1, 2, 1, 2]


def test_a_plan_names_the_replicas_that_may_be_better_when_the_move_begins() -> None:
    """Until they are connected, as right after another move, nobody knows which one will take over."""
    kit = ready()
    kit.servers[R1].info = replica_info(uptime_ms=900_000)
    kit.servers[R2].info = replica_info(uptime_ms=40_000, master_link_up=False)
    kit.wait(11_000)
    state, observations = kit.engine.state, kit.engine.observations
    plan = plan_of(state, observations, kit.master, kit.now_ms, None)
    assert (plan.new_address, plan.steps[1]) == (str(R1), f"{R2} may take over instead, if ready within 3 s")
    assert not any(str(R2) in step for step in plan_of(state, observations, kit.master, kit.now_ms, R1).steps[:-1])
    order(kit, None)
    kit.servers[R2].info = replica_info(uptime_ms=40_000)
    assert kit.wait(1100).one(e.ReplicaSelected).address == R2


def test_the_event_says_who_ordered_it_and_why() -> None:
    started = order(ready()).one(e.FailoverStarted)
    assert started.order is not None
    assert started.order.origin == ORIGIN
    assert str(ORIGIN) == "by alice@ops1 (user ops, 10.0.9.9:5000): new kernel"


def test_a_master_that_is_there_already_is_no_failure() -> None:
    kit = ready()
    heard = order(kit, MASTER)
    moved = heard.one(fx.Answer).moved
    assert moved is not None
    assert moved.old == moved.new == MASTER
    assert not heard.has(e.FailoverStarted)


@pytest.mark.parametrize(
    ("harm", "to", "words"),
    [
        (
            lambda kit: kit.servers[R2].silent(),
            R2,
            f"cannot take over: {because(Code.REPLICA_DOWN, silent='6 s').text}",
        ),
        (lambda kit: kit.lose(MASTER), R2, "The master does not answer"),
        (
            lambda kit: None,
            Address("10.0.0.9", 6379),
            Refused(because(Code.UNKNOWN_REPLICA, address="10.0.0.9:6379", master=NAME, known=f"{R1}, {R2}")).value,
        ),
        (
            lambda kit: [kit.peers[one].silent() for one in (P1, P2)],
            R2,
            "1 of 3 sentinels are reachable",
        ),
        (order, R1, Refused(because(Code.FAILOVER_RUNNING)).value),
    ],
)
def test_what_cannot_work_is_refused_with_the_reason(harm, to, words) -> None:  # type: ignore[no-untyped-def]
    kit = ready()
    harm(kit)
    if kit.master.failover is None:
        kit.wait(6000)
    heard = order(kit, to)
    assert words in error(heard)
    assert not heard.has(e.FailoverStarted)


def test_a_move_without_votes_is_given_up_and_says_so() -> None:
    kit = ready(votes=False)
    assert not order(kit, timeout_ms=3000).has(fx.Answer)
    heard = kit.wait(3100)
    assert error(heard) == (
        "GIVENUP The switchover was aborted: too few sentinels voted for it (no vote from 10.0.1.2:26379, "
        "10.0.1.3:26379). 10.0.0.1:6379 is still the master"
    )


def test_a_master_that_dies_during_its_move_is_not_called_the_master_still() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(master_link_up=False)
    order(kit)
    kit.agree()
    heard = kit.lose(MASTER)
    heard.effects += kit.wait(7000).effects
    told = error(heard)
    assert "10.0.0.1:6379 is down" in told
    assert "still the master" not in told


def test_no_writer_waits_for_a_replica_that_hangs() -> None:
    kit = ready()
    kit.servers[R2].info = None
    assert not order(kit).has(e.WritersPaused)
    assert not kit.wait(2000).has(e.WritersPaused)
    assert kit.info(R2, replica_info()).has(e.WritersPaused)


def test_no_writer_waits_for_a_replica_that_is_far_behind() -> None:
    kit = ready()
    kit.servers[MASTER].info = master_info(written_offset=90_000_000)
    kit.wait(11_000)
    heard = order(kit, timeout_ms=4000)
    heard.events += kit.wait(4000).events
    heard.effects += kit.wait(10).effects
    assert not heard.has(e.WritersPaused)


def test_a_move_waits_a_while_for_replicas_that_are_connecting() -> None:
    """Servers know the last two histories. One that misses a change of master needs a full copy after the next one."""
    kit = ready()
    kit.servers[R1].info = replica_info(master_link_up=False)
    assert not order(kit).has(e.WritersPaused)
    assert not kit.wait(1500).has(e.WritersPaused)
    kit.servers[R1].info = replica_info()
    assert kit.wait(1100).has(e.WritersPaused)


def test_a_replica_that_cannot_connect_keeps_no_move_from_happening() -> None:
    kit = ready()
    kit.servers[R1].info = replica_info(master_link_up=False)
    order(kit)
    assert kit.wait(4000).has(e.WritersPaused)


def test_the_time_is_up_when_the_operator_said_so_whatever_the_failover_timeout_is() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(master_link_up=False)
    order(kit, timeout_ms=4000)
    assert not kit.wait(2900).has(fx.Answer)
    assert "10.0.0.3:6379 had no link to it" in error(kit.wait(200))


def test_a_move_that_was_given_up_keeps_no_automatic_failover_from_happening() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(master_link_up=False)
    order(kit, timeout_ms=2000)
    assert kit.wait(2500).has(e.FailoverAborted)
    kit.servers[R2].info = replica_info(repl_offset=2000)
    kit.wait(11_000)
    kit.elected()
    selected = [event.address for event in kit.log if isinstance(event, e.ReplicaSelected)]
    assert selected == [R2, R2], "it has more data, and was not to blame"


def test_an_order_without_a_name_right_after_a_move_does_not_move_it_back() -> None:
    kit = ready()
    order(kit, None)
    assert hand_over(kit, R1).has(e.MasterSwitched)
    assert "The master was changed" in error(order(kit, None))


def test_a_reset_ends_it_for_whoever_waits() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(master_link_up=False)
    order(kit)
    heard = kit.ask(lambda n: i.ResetAsked(n, (NAME,)))
    assert [answer.error for answer in heard.all(fx.Answer) if answer.error] == [
        "GIVENUP The switchover was aborted: it was cancelled by SENTINEL RESET or REMOVE"
    ]


# ---------------------------------------------------------------- several orders in the same moment


def split(to: Address | None = R2) -> Given:
    """Another operator ordered a move elsewhere in the same moment, and nobody is elected."""
    kit = ready()
    for run_id in (P1, P2):
        kit.peers[run_id].says = (False, run_id, 1)
    heard = order(kit, to)
    heard.effects += kit.wait(20).effects
    assert (heard.one(e.FailoverAborted).reason, heard.has(fx.Answer)) == (e.Abort.NOT_ELECTED, False)
    return kit


def switched_elsewhere(kit: Given, to: Address) -> Heard:
    return kit.hello(P1, master=to, config_epoch=2, epoch=2)


def test_a_move_that_met_another_candidate_is_tried_again() -> None:
    kit = split()
    kit.wait(1000)
    assert hand_over(kit, R2).one(fx.Answer).moved is not None


def test_a_forced_failover_is_not_reported_as_the_switchover_that_awaits_its_retry() -> None:
    kit = split()
    heard = kit.ask(lambda n: i.FailoverAsked(n, NAME, False))
    assert heard.has(e.FailoverStarted)
    answers = [one for one in (*heard.effects, *hand_over(kit, R1).effects) if isinstance(one, fx.Answer)]
    assert not any(one.moved for one in answers)
    assert any("another failover" in (one.error or "") for one in answers)


def test_a_move_of_another_sentinel_is_not_disturbed() -> None:
    kit = split()
    kit.vote_asked(P1, 2)
    assert not kit.wait(3000).has(e.FailoverStarted)
    assert "another sentinel promoted 10.0.0.2:6379" in error(switched_elsewhere(kit, R1))


@pytest.mark.parametrize("to", [R1, None])
def test_what_another_sentinel_has_done_meanwhile_is_no_failure(to: Address | None) -> None:
    moved = switched_elsewhere(split(to), R1).one(fx.Answer).moved
    assert moved is not None
    assert moved.old == moved.new == R1


def test_a_move_whose_rival_tells_nothing_is_tried_once_more_before_its_end() -> None:
    kit = split()
    kit.vote_asked(P1, 2)
    assert kit.wait(9000).has(e.FailoverStarted)
    assert hand_over(kit, R2).one(fx.Answer).moved is not None


# ---------------------------------------------------------------- masters without FAILOVER


def old(*, behind: bool = False) -> Given:
    """The servers are Redis 6.0; R2 may not have the last writes."""
    kit = given(replicas=2)
    for script in kit.peers.values():
        script.votes = True
    kit.servers[MASTER].info = master_info(failover_state=None)
    kit.servers[R1].info = replica_info(failover_state=None)
    kit.servers[R2].info = replica_info(failover_state=None, repl_offset=999 if behind else 1000)
    kit.wait(11_000)
    for observed in kit.engine.observations.servers.values():
        observed.failover_state = None
    return kit


def test_an_old_master_is_a_replica_before_the_other_one_is_a_master() -> None:
    kit = old()
    heard = order(kit)
    heard.effects += kit.wait(30).effects
    sent = [x for x in heard.effects if isinstance(x, fx.PauseWriters | fx.Repoint | fx.Promote | fx.HandOver)]
    assert [type(x) for x in sent] == [fx.PauseWriters, fx.Repoint, fx.Promote]
    assert [x.link.address for x in sent] == [MASTER, MASTER, R2]
    moved = hand_over(kit, R2).one(fx.Answer).moved
    assert moved is not None
    assert moved.new == R2


def test_the_link_of_an_old_master_to_the_new_one_is_not_cut() -> None:
    """CLIENT KILL would end it: a replica counts as a normal client until it has asked for the data."""
    kit = old()
    heard = order(kit)
    heard.effects += kit.wait(30).effects
    kit.servers[R2].info = master_info(failover_state=None)
    kit.servers[MASTER].info = kit.servers[R1].info = replica_info(R2, failover_state=None)
    heard.effects += kit.wait(1500).effects
    assert heard.one(fx.Promote).keeps_clients
    assert {x.link.address: x.keeps_clients for x in heard.all(fx.KillClients)} == {MASTER: False, R2: True}


def test_an_old_master_that_wrote_more_than_the_replica_has_is_the_master_again() -> None:
    """Somebody wrote between the end of the pause and the order to be a replica."""
    heard = stopped_late(old())
    assert not heard.has(fx.Promote)
    assert heard.one(fx.UnpauseWriters).restore


def stopped_late(kit: Given) -> Heard:
    """The old master has written something after the pause, which the replica will never get: it has lost the link."""
    kit.servers[MASTER].stops_at = 1001
    heard = order(kit)
    kit.servers[R2].info = replica_info(failover_state=None, master_link_up=False)
    heard.effects += kit.wait(100).effects
    return heard


def test_the_last_writes_of_an_old_master_may_still_be_on_their_way() -> None:
    kit = old()
    kit.servers[MASTER].stops_at = 1001
    heard = order(kit)
    heard.effects += kit.wait(100).effects
    assert not heard.has(fx.Promote) and not heard.has(fx.UnpauseWriters)
    kit.servers[R2].info = replica_info(failover_state=None, master_link_up=False, repl_offset=1001)
    assert kit.wait(20).one(fx.Promote).link.address == R2


def test_what_was_late_is_tried_again_until_the_time_is_up() -> None:
    kit = old()
    stopped_late(kit)
    kit.servers[R2].info = replica_info(failover_state=None)
    kit.servers[MASTER].stops_at = 1000
    assert kit.wait(1000).has(fx.Promote)
    assert hand_over(kit, R2).one(fx.Answer).moved is not None


def test_a_retry_is_not_aborted_because_of_the_role_that_the_last_attempt_gave_the_master() -> None:
    """An INFO saw the old master as a replica just before it was made the master again."""
    kit = old()
    kit.servers[MASTER].stops_at = 1001
    order(kit)
    kit.wait(20)
    kit.info(MASTER, replica_info(R2, failover_state=None))
    kit.servers[MASTER].info, kit.servers[MASTER].stops_at = master_info(failover_state=None), 1000
    assert kit.info(R2, replica_info(failover_state=None, master_link_up=False)).one(fx.UnpauseWriters).restore
    kit.servers[R2].info = replica_info(failover_state=None)
    assert kit.wait(1500).has(fx.Promote)


def test_the_clients_of_an_old_master_are_held_back_for_a_short_time_only() -> None:
    """Nothing can end such a pause before its time, so it is short, and goes on only while the replica catches up."""
    kit = old(behind=True)
    heard = order(kit)
    heard.effects += kit.wait(900).effects
    assert (heard.one(fx.PauseWriters).pause_ms, heard.has(fx.UnpauseWriters)) == (10, False)
    heard.effects += kit.wait(2000).effects
    assert not heard.has(fx.Repoint)
    assert "did not catch up in time" in error(heard)


def test_an_old_master_with_a_late_replica_hands_over_as_soon_as_that_has_everything() -> None:
    kit = old(behind=True)
    assert not order(kit).has(fx.Repoint)
    assert not kit.wait(300).has(fx.Repoint)
    kit.servers[R2].info = replica_info(failover_state=None)
    assert kit.wait(50).has(fx.Repoint)


def moved_to(kit: Given, address: Address, *, tells: bool = True) -> None:
    """Another sentinel has moved the master. Its replicas got the order to follow, which ends their connections; unless
    `tells`, they do not answer INFO any more."""
    for server in (MASTER, R1, R2):
        kit.servers[server].info = master_info() if server == address else replica_info(address)
    kit.muted = {fx.PollInfo}
    kit.hello(P1, epoch=1, master=address, config_epoch=1)
    assert kit.master.address == address
    kit.muted = set()
    for server in (MASTER, R1, R2):
        if server != address:
            kit.servers[server].info = replica_info(address) if tells else None
            kit.hear(*(i.LinkLost(ServerLink(NAME, server), channel, "closed by peer") for channel in Channel))


def test_a_move_right_after_another_one_asks_again_for_an_info_that_was_lost() -> None:
    kit = ready()
    moved_to(kit, R1)
    kit.wait(100)
    heard = order(kit, R2)
    heard.events += kit.wait(20).events
    assert heard.one(e.ReplicaSelected).address == R2


def test_a_move_waits_for_a_late_info_because_the_master_works() -> None:
    kit = ready()
    moved_to(kit, R1, tells=False)
    heard = order(kit, R2)
    heard.events += kit.wait(3000).events
    assert not heard.has(e.FailoverAborted)
    assert kit.info(R2, replica_info(R1)).one(e.ReplicaSelected).address == R2


@pytest.mark.parametrize("to", [R2, None])
def test_an_info_that_never_comes_ends_a_move_and_is_told(to: Address | None) -> None:
    kit = ready()
    moved_to(kit, R1, tells=False)
    kit.wait(2500)
    order(kit, to, timeout_ms=5000)
    text = error(kit.wait(5000))
    assert "the replica can no longer take over" in text
    assert "INFO" in text


def test_a_connection_that_the_master_has_just_closed_is_no_silence() -> None:
    kit = ready()
    kit.muted.add(fx.OpenLink)
    kit.hear(i.LinkLost(ServerLink(NAME, MASTER), Channel.COMMAND, "closed"))
    assert order(kit).has(e.FailoverStarted)


def test_a_replica_that_replicates_from_another_replica_is_named_as_the_cause() -> None:
    kit = ready()
    kit.servers[R2].info = replica_info(R1)
    heard = order(kit)
    heard.effects += kit.wait(400).effects
    assert because(Code.FOLLOWS_ANOTHER, leader=R1).text in error(heard)
    assert not heard.has(fx.PauseWriters)
    plan = plan_of(kit.engine.state, kit.engine.observations, kit.master, kit.now_ms, R2)
    assert [one.code for one in plan.reasons] == ["follows-another"]


@pytest.mark.parametrize("late", [R1, MASTER], ids=["the new master", "the old master"])
@pytest.mark.parametrize("is_outdated", [True, False])
def test_a_role_that_was_in_flight_during_the_last_switchover_is_read_again(late: Address, is_outdated: bool) -> None:
    kit = ready()
    before = kit.servers[late].info
    after = {MASTER: replica_info(R1), R1: master_info(), R2: replica_info(R1)}
    for address, reading in after.items():
        kit.servers[address].info = before if address == late else reading
    kit.hello(P1, epoch=1, config_epoch=1, master=R1)
    kit.wait(50)
    kit.servers[late].info = after[late] if is_outdated else before
    heard = order(kit, MASTER)
    heard.effects += kit.wait(1200).effects
    assert heard.has(fx.HandOver) if is_outdated else heard.has(fx.Answer) and not heard.has(fx.HandOver)


def test_a_request_that_is_replaced_between_two_attempts_is_answered() -> None:
    kit = ready(votes=False)
    for run_id in (P1, P2):
        kit.peers[run_id].says = False, run_id, kit.engine.state.current_epoch + 1
    order(kit, timeout_ms=60_000)
    while kit.master.failover is not None:
        assert not kit.wait(10).has(fx.Answer)
    assert "a later request has replaced it" in error(order(kit))
