"""What a sentinel in durable mode sends to the servers, and when it must not (`model/decide/durable.py`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import NOW, A, B, M, View, following, gone, leading, running, silent
from tests.unit.model.given import P1, P2, peer_address
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import durable
from trio_sentinel.model.observations import Contact
from trio_sentinel.model.servers.durable import detach_address, fence
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Failover, FailoverMode, SelectingReplica, WaitingForPromotion

EPOCH = 3
FROZEN = SelectingReplica(frozen=(A, B))
OLDER, NEWER = ({"master_host": detach_address.mark(EPOCH + step).host} for step in (-1, 1))


def leader(*servers, phase=FROZEN, confirmed=EPOCH, **fields) -> View:
    """`confirmed`: the epoch for which both peers have repeated their votes."""
    failover = Failover(epoch=EPOCH, mode=FailoverMode.AUTOMATIC, phase=phase, phase_since_ms=NOW)
    view = View(*servers, failover=failover, **fields)
    for opinion in view.watched.opinions.values():
        opinion.confirmed = confirmed
    return view


def steps(view: View) -> list[type]:
    return [type(event) for event in view.ask(durable.check)]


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
    assert steps(leader(gone(), running(2001, priority=0), running())) == [e.CopyOrdered, e.FailoverAborted]


@pytest.mark.parametrize(
    ("chosen", "other", "expected"),
    [
        pytest.param(leading(), running(), [e.ServerAttached], id="promoted"),
        pytest.param(running(), running(), [], id="not promoted yet"),
        pytest.param(leading(run_id_changed_at_ms=NOW), running(), [], id="restarted as a master"),
        pytest.param(leading(), running(**NEWER), [], id="held by a newer leader"),
    ],
)
def test_a_leader_attaches_only_its_own_servers_to_the_process_that_it_has_promoted(chosen, other, expected) -> None:
    assert steps(leader(gone(), chosen | {"run_id": "a" * 40}, other, phase=WaitingForPromotion(A))) == expected


@pytest.mark.parametrize("w", [1, 2])
def test_a_server_is_told_to_refuse_writes_without_w_replicas(w) -> None:
    (event,) = View(leading(), following(settings_are_current=True), following(), w=w).ask(durable.check)
    assert (event.address, dict(event.settings)[fence.REQUIRED]) == (A, str(w))
