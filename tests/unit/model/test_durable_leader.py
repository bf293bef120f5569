"""What the leader of a durable failover sends to the servers, and when it must not (`model/decide/durable.py`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    NOW,
    UNREAD,
    A,
    B,
    M,
    View,
    file,
    following,
    gone,
    leading,
    running,
    silent,
    wiped,
)
from tests.unit.model.given import P1, P2, peer_address
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import durable, election
from trio_sentinel.model.evolve import evolve
from trio_sentinel.model.observations import Contact
from trio_sentinel.model.servers.durable import detach_address, fence
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Failover, FailoverMode, SelectingReplica, Switchover, WaitingForPromotion

EPOCH = 3
DETACHING, FROZEN = SelectingReplica(), SelectingReplica(frozen=(A, B))
COMMANDED = {"commanded_in": EPOCH}
SAVING = COMMANDED | {"role_change_at_ms": NOW - 2000, "ping_since_ms": NOW - 2000}
OLDER, NEWER = ({"master_host": detach_address.mark(EPOCH + step).host} for step in (-1, 1))


def leader(
    *servers, phase=FROZEN, confirmed=EPOCH, mode=FailoverMode.AUTOMATIC, waited_ms=0, order=None, **fields
) -> View:
    """`confirmed`: the epoch for which both peers have repeated their votes."""
    failover = Failover(epoch=EPOCH, mode=mode, phase=phase, phase_since_ms=NOW - waited_ms, order=order)
    view = View(*servers, failover=failover, **fields)
    for opinion in view.watched.opinions.values():
        opinion.confirmed = confirmed
    return view


def steps(view: View) -> list[type]:
    return [type(event) for event in view.ask(durable.check)]


def test_a_leader_detaches_every_server_that_answers_with_its_own_epoch() -> None:
    servers = leading(), following(commanded_in=EPOCH - 1), running(**OLDER), running(), following(identified=False)
    view = leader(*servers, phase=DETACHING, s_down=True)
    sent = [(type(one), one.address, one.epoch) for one in view.ask(durable.check)]
    assert sent == [(e.ServerDetached, one, EPOCH) for one in (M, A, B)]


def test_a_server_that_answers_late_is_detached_before_positions_are_frozen() -> None:
    view = leader(leading(), running(), running(), phase=DETACHING, s_down=True, waited_ms=durable.ANSWERS_MS)
    assert steps(view) == [e.ServerDetached]


@pytest.mark.parametrize(
    ("replica", "mode", "expected"),
    [
        pytest.param(following(commanded_in=EPOCH - 1), FailoverMode.AUTOMATIC, [e.FailoverAborted], id="not begun"),
        pytest.param(following(**COMMANDED), FailoverMode.AUTOMATIC, [e.ServerDetached] * 2, id="begun"),
        pytest.param(following(), FailoverMode.FORCED, [e.ServerDetached] * 3, id="forced"),
        pytest.param(following(), FailoverMode.COORDINATED, [], id="switchover"),
    ],
)
def test_a_working_master_is_detached_only_if_the_failover_has_begun_or_is_forced(replica, mode, expected) -> None:
    assert steps(leader(leading(), replica, following(), phase=DETACHING, mode=mode)) == expected


def test_positions_are_frozen_as_soon_as_all_servers_that_answer_are_detached() -> None:
    assert steps(leader(gone(), running(), running(), phase=DETACHING)) == [e.PositionsFrozen]


@pytest.mark.parametrize("slow", [COMMANDED, SAVING], ids=["answers", "saves its role"])
def test_a_slow_server_is_awaited_briefly_and_then_does_not_count(slow) -> None:
    servers = leading(**slow), running(), running()
    early = leader(*servers, phase=DETACHING, waited_ms=durable.STRAGGLER_MS - 1)
    assert (steps(early), min(early.ask(durable.due))) == ([], NOW + 1)
    (frozen,) = leader(*servers, phase=DETACHING, waited_ms=durable.STRAGGLER_MS).ask(durable.check)
    assert frozen.servers == (A, B)


@pytest.mark.parametrize(
    ("other", "limit_ms", "timed_out"),
    [(following(**COMMANDED), durable.ANSWERS_MS, True), (gone(), durable.STRAGGLER_MS, False)],
    ids=["still attached", "gone"],
)
def test_a_leader_that_cannot_detach_enough_servers_aborts(other, limit_ms, timed_out) -> None:
    assert steps(leader(gone(), running(), other, phase=DETACHING, waited_ms=limit_ms - 1)) == []
    (event,) = leader(gone(), running(), other, phase=DETACHING, waited_ms=limit_ms).ask(durable.check)
    assert (event.reason, event.timed_out) == (e.Abort.NO_GOOD_REPLICA, timed_out)
    assert str(B) in event.why
    assert event.retry_at_ms > NOW


def test_a_reinstated_master_has_time_to_report_its_role_even_if_the_agreement_begins_again() -> None:
    view = leader(file(31), file(30), file(30), phase=SelectingReplica(frozen=(M, A, B)), s_down=True)
    (reinstated,) = view.ask(durable.check)
    agreed = e.AgreedDown(subject=reinstated.subject, agreed=2, quorum=2, stand_at_ms=NOW, at_ms=NOW)
    for event in (reinstated, agreed):
        evolve(view.s.state, event)
    assert view.ask(election.election_due_ms) == reinstated.retry_at_ms


@pytest.mark.parametrize(
    "slow",
    [following(**SAVING), running(role_change_at_ms=NOW, **UNREAD), running(marker_detached_at_ms=NOW)],
    ids=["saves its role", "owes its marker", "owes its count"],
)
def test_a_leader_waits_for_a_needed_server_with_a_slow_disk(slow) -> None:
    view = leader(gone(), file(30), slow, phase=DETACHING, waited_ms=durable.ANSWERS_MS)
    assert steps(view) == []
    assert min(view.ask(durable.due)) > NOW


def test_a_leader_whose_voters_stay_silent_aborts() -> None:
    view = leader(gone(), running(), running(), confirmed=None, waited_ms=durable.ANSWERS_MS)
    (event,) = view.ask(durable.check)
    assert (event.reason, event.timed_out) == (e.Abort.NOT_ELECTED, True)


def test_a_promotion_needs_repeated_votes_for_this_epoch() -> None:
    assert steps(leader(gone(), running(), running())) == [e.ReplicaSelected]
    assert steps(leader(gone(), running(), running(), confirmed=EPOCH - 1)) == []


def test_two_ids_at_one_address_confirm_only_one_vote() -> None:
    view = leader(gone(), running(), running())
    view.master.settings = MasterSettings(quorum=3)
    assert steps(view) == [e.ReplicaSelected]
    view.master.peers[P2].address = peer_address(P1)
    assert steps(view) == []


def test_a_leader_stops_at_any_sign_of_a_newer_one() -> None:
    assert steps(leader(running(**NEWER), running(), running())) == [e.FailoverAborted]
    assert steps(leader(gone(), running(), running(), leader_epoch=EPOCH + 1)) == [e.FailoverAborted]


def test_neither_its_own_vote_nor_the_epoch_of_a_foreign_server_stops_a_leader() -> None:
    foreign = gone(master_port=0, foreign_reason="other data", **NEWER)
    assert steps(leader(foreign, running(), running(), leader_epoch=EPOCH)) == [e.ReplicaSelected]


@pytest.mark.parametrize(
    "server",
    [following(), running(**OLDER), running(loading=True), running(identified=False)],
    ids=["attached again", "held by an older leader", "loading", "not identified"],
)
def test_a_position_counts_only_while_this_leader_holds_its_server(server) -> None:
    assert steps(leader(gone(), running(), server)) == [e.FailoverAborted]


def test_a_server_that_was_detached_after_the_voters_were_asked_does_not_count() -> None:
    assert steps(leader(gone(), running(), running(), phase=SelectingReplica(frozen=(A,)))) == [e.FailoverAborted]


@pytest.mark.parametrize(("left_ms", "expected"), [(1, []), (0, [e.ReplicaSelected])])
def test_a_promotion_waits_until_a_partitioned_master_refuses_writes(left_ms, expected) -> None:
    replica = running(contact=Contact(M, NOW - fence.FENCE_MS + left_ms, linked=True))
    assert steps(leader(silent(), replica, replica)) == expected


def test_a_replica_that_must_first_copy_confirmed_writes_is_not_promoted() -> None:
    copy, end = leader(gone(), running(2001, priority=0), running()).ask(durable.check)
    assert (copy.address, copy.source, copy.epoch, type(end)) == (B, A, EPOCH, e.FailoverAborted)


def test_no_copy_begins_while_a_partitioned_master_may_accept_writes() -> None:
    contact = Contact(M, NOW - fence.FENCE_MS + 1, linked=True)
    view = leader(silent(), running(2001, priority=0, contact=contact), running(contact=contact))
    assert (steps(view), min(view.ask(durable.due))) == ([], NOW + 1)


def test_the_replica_with_the_most_writes_is_promoted() -> None:
    (event,) = leader(gone(), running(), running(2001)).ask(durable.check)
    assert (event.address, event.doubt) == (B, "")


@pytest.mark.parametrize("to", [A, B])
def test_a_rescue_promotes_the_server_that_was_shown_to_the_operator(to) -> None:
    order = Switchover(until_ms=2 * NOW, to=to, rescue=True)
    view = leader(gone(), running(), running(), mode=FailoverMode.FORCED, order=order)
    assert [one.address for one in view.ask(durable.check)] == [to]


def test_a_master_with_the_most_writes_is_reinstated() -> None:
    view = leader(file(31), file(30), file(30), phase=SelectingReplica(frozen=(M, A, B)))
    (event,) = view.ask(durable.check)
    assert (type(event), event.epoch) == (e.MasterReinstated, EPOCH)
    assert event.retry_at_ms > NOW


@pytest.mark.parametrize(("master", "expected"), [(file(None), e.MasterReinstated), (wiped(), e.ReplicaSelected)])
def test_a_guessed_choice_is_reported_as_one(master, expected) -> None:
    view = leader(master, file(None), file(None), phase=SelectingReplica(frozen=(M, A, B)))
    (event,) = view.ask(durable.check)
    assert (type(event), bool(event.doubt)) == (expected, True)


@pytest.mark.parametrize(
    ("chosen", "other", "expected"),
    [
        pytest.param(leading(), running(), [e.ServerAttached], id="promoted"),
        pytest.param(running(), running(), [], id="not promoted yet"),
        pytest.param(leading(run_id_changed_at_ms=NOW), running(), [], id="restarted as a master"),
        pytest.param(leading(), running(**NEWER), [], id="held by a newer leader"),
        pytest.param(leading(), running(attached_in=EPOCH), [], id="already told"),
        pytest.param(leading(), running(run_id="a" * 40), [], id="the same process at another address"),
        pytest.param(leading(), leading(), [], id="a master, whose writes may be salvaged"),
    ],
)
def test_a_leader_attaches_only_its_own_servers_to_the_process_that_it_has_promoted(chosen, other, expected) -> None:
    assert steps(leader(gone(), chosen | {"run_id": "a" * 40}, other, phase=WaitingForPromotion(A))) == expected


@pytest.mark.parametrize(("mode", "expected"), [(FailoverMode.AUTOMATIC, [M, B]), (FailoverMode.COORDINATED, [B])])
def test_the_old_master_is_attached_too_unless_it_hands_over_by_itself(mode, expected) -> None:
    view = leader(running(), leading(run_id="a" * 40), running(), phase=WaitingForPromotion(A), mode=mode)
    sent = [(one.address, one.to, one.epoch) for one in view.ask(durable.check)]
    assert sent == [(one, A, EPOCH) for one in expected]


@pytest.mark.parametrize(("waited_ms", "timed_out"), [(durable.ANSWERS_MS - 1, False), (durable.ANSWERS_MS, True)])
def test_being_replaced_counts_as_a_timeout_only_for_a_slow_leader(waited_ms, timed_out) -> None:
    (event,) = leader(gone(), running(), running(), leader_epoch=EPOCH + 1, waited_ms=waited_ms).ask(durable.check)
    assert (event.reason, event.timed_out) == (e.Abort.NOT_ELECTED, timed_out)


def test_only_a_durable_leader_that_is_still_choosing_has_deadlines() -> None:
    servers = gone(), running(), running()
    assert NOW + durable.ANSWERS_MS in leader(*servers).ask(durable.due)
    for view in (View(*servers), leader(*servers, w=0), leader(*servers, phase=WaitingForPromotion(A))):
        assert list(view.ask(durable.due)) == []
