"""When a server counts, is attached or is forgotten (`membership.py` and `confirmers.py` of durable mode)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    A_BY_NAME,
    ENTRIES,
    NEW,
    NEXT,
    NOW,
    OLD,
    OTHER,
    RUN_ID,
    TOOL,
    UNLISTED,
    A,
    B,
    C,
    D,
    M,
    View,
    file,
    following,
    gone,
    leading,
    resynchronised,
    running,
    silent,
    wiped,
)
from tests.unit.model.given import NAME, P1, P2
from trio_sentinel.model.records.ledger import NO_END, NOTHING, Entry, Fork, Point, Process
from trio_sentinel.model.records.loss import Holding
from trio_sentinel.model.servers.durable import (
    confirmers,
    detach_address,
    membership,
)
from trio_sentinel.model.state import Failover, FailoverMode, SelectingReplica, WaitingForPromotion
from trio_sentinel.model.values import Hello

HEALTHY = leading(), following(), following()
LEFT_AT = Point(NEW, 2000)


def test_a_superseded_replica_is_no_holder_but_could_still_confirm_writes() -> None:
    view = View(*HEALTHY, leading(upstream=True), superseded=(M, A), readers=(TOOL,))
    assert view.ask(membership.all_holders) == [M, B, TOOL]
    assert view.ask(membership.everyone) == [M, A, B, TOOL]


@pytest.mark.parametrize("function", [membership.all_holders, membership.everyone])
def test_a_server_that_only_peers_know_counts_once_while_they_report_it(function) -> None:
    def counted(at_ms):
        view = View(*HEALTHY).with_report(A_BY_NAME, UNLISTED, at_ms=at_ms)
        return view.with_report(UNLISTED, peer=P2, at_ms=at_ms).ask(function)

    assert counted(NOW - 25_000) == [M, A, B, UNLISTED]
    assert counted(NOW - 25_001) == [M, A, B]
    assert 2 * membership.ANNOUNCE_MS < membership.ANNOUNCED_MS  # one report may be lost


def test_a_replica_is_a_holder_until_every_running_sentinel_has_seen_it_superseded() -> None:
    def counted(**report):
        return View(*HEALTHY, superseded=(A,)).with_report(A, UNLISTED, **report).ask(membership.all_holders)

    assert counted() == [M, B, A, UNLISTED]
    assert counted(superseded=(A, B)) == counted(is_down=True) == [M, B, UNLISTED]


@pytest.mark.parametrize(("listened_ms", "expected"), [(9_999, False), (10_000, True)])
def test_a_majority_without_state_first_listens_for_a_sentinel_that_knows_more(listened_ms, expected) -> None:
    view = View(wiped(seen_at_ms=NOW - listened_ms), w=1, entries=()).with_report(M)
    assert view.ask(membership.is_informed) is expected


def test_a_new_sentinel_waits_for_the_members_of_all_peers() -> None:
    view = View(*HEALTHY).with_report()
    assert view.ask(membership.informed_at_ms) == view.watched.since_ms + 3000
    assert view.with_report(peer=P2).ask(membership.informed_at_ms) == 0


# ---------------------------------------------------------------- restarts


def test_the_ledger_remembers_whether_each_process_has_caught_up() -> None:
    def saved(server, *before):
        view = View(leading(), server, following(), processes=before)
        return membership.processes(view.master, view[A])

    behind, caught_up, other = Process(A, RUN_ID, False), Process(A, RUN_ID, True), Process(B, OTHER, False)
    assert saved(file(), Process(A, OTHER, True), other, Process(UNLISTED, OTHER, True)) == (behind, other)
    assert saved(following(), behind, other) == (caught_up, other)
    assert saved(resynchronised(loading=True), caught_up) == (caught_up,)
    assert saved(following(intact=False), other) == saved(following(run_id=None), other) == (other,)


def test_only_an_empty_replica_outside_the_timeline_is_blank() -> None:
    view = View(leading(0, OTHER, keys=0), wiped(), running(400, OLD, keys=0), file(), silent(data=None))
    assert [one for one in (M, A, B, C, D) if view.ask(membership.is_blank, view[one])] == [A]


def test_a_replica_is_polled_often_while_a_failover_depends_on_its_progress() -> None:
    def is_polled(server, **fields):
        view = View(leading(), server, gone(), **fields)
        return membership.needs_fresh_info(view.master, view[A])

    assert is_polled(resynchronised())
    assert is_polled(following(), out_of_sync=((B, None),))
    assert is_polled(following(), readers=(TOOL,))
    assert not is_polled(following(), superseded=(B,))


def test_a_replica_has_caught_up_with_all_that_later_failovers_have_kept() -> None:
    def has_reached(server, point, **fields):
        view = View(leading(), server, **fields)
        return view.ask(membership.has_reached, view[A], point)

    for point, enough in ((LEFT_AT, 2000), (Point(OLD, 400), 400), (Point(OLD, 600), 500)):
        assert has_reached(following(enough), point)
        assert not has_reached(following(enough - 1), point)
    assert not has_reached(following(9000, OLD), Point(NEW, 0))
    assert not has_reached(following(599, OLD), Point(OLD, 600))
    assert not has_reached(following(), None)
    assert not has_reached(silent(data=None), LEFT_AT)
    assert has_reached(following(1, NEXT), LEFT_AT, entries=(*ENTRIES, Entry(NEXT, 3)))
    assert has_reached(following(1, NEXT), LEFT_AT, entries=(*ENTRIES, Entry(NEXT, 3, Fork(NEW, 1900, 0))))


# ---------------------------------------------------------------- attaching


def detached(epoch, *position, **fields):
    return running(*position, master_host=detach_address.mark(epoch).host, **fields)


def promoting(address, mode=FailoverMode.AUTOMATIC):
    phase = WaitingForPromotion(address) if address else SelectingReplica()
    return Failover(epoch=3, mode=mode, phase=phase, phase_since_ms=NOW)


def may_attach(server, master=None, **fields):
    """By default to a master without replicas, which may have been replaced."""
    return View(master or leading(good_replicas=0), server, silent(), **fields).ask(membership.may_attach, A, M)


def test_a_server_that_a_newer_leader_has_detached_is_left_alone() -> None:
    assert may_attach(detached(2))
    assert not may_attach(detached(3), leading())
    assert not may_attach(detached(3), leading(), failover=promoting(B))


def test_a_leader_attaches_only_the_servers_that_it_has_detached() -> None:
    servers = following(), leading(good_replicas=0), detached(2), detached(3, 9000, OTHER), detached(4)
    view = View(*servers, failover=promoting(A))
    assert [one for one in (M, B, C, D) if view.ask(membership.may_attach, one, A)] == [C]


def test_unknown_writes_are_overwritten_only_by_the_sentinel_that_has_compared_them() -> None:
    forks = {NEXT: Fork(NEW, 2000, 2000)}
    assert not may_attach(detached(2, 2001, NEXT), forks=forks)
    assert not may_attach(detached(2, 2001, NEXT, compared_in=1), forks=forks)
    assert not may_attach(detached(2, 2001, NEXT), silent(data=None), forks=forks)
    assert may_attach(detached(2, 2001, NEXT, compared_in=2), forks=forks)
    assert may_attach(detached(2, 2000, NEXT), forks=forks)
    assert may_attach(detached(2, 2001, NEXT), leading(2001, NEXT, good_replicas=0), forks=forks)
    assert may_attach(detached(2, 1, OTHER, intact=False))
    assert may_attach(detached(2, data=None))


@pytest.mark.parametrize("w", [1, 2])
@pytest.mark.parametrize(
    ("server", "evidence"),
    [
        pytest.param(detached(1), "info_asked_at_ms", id="detached in an earlier epoch"),
        pytest.param(leading(600, OLD), "info_asked_at_ms", id="the previous master"),
        pytest.param(running(master_host="127.255.255.255"), "replicas_heard_at_ms", id="never compared"),
        pytest.param(leading(replid=NEXT), "replicas_heard_at_ms", id="a possible successor"),
        pytest.param(following(of=B), "replicas_heard_at_ms", id="the replica of a possible successor"),
    ],
)
def test_any_other_server_is_attached_only_to_a_master_that_has_had_w_replicas_since(server, evidence, w) -> None:
    def master(replicas, at_ms, other_ms):
        times = {"info_asked_at_ms": other_ms, "replicas_heard_at_ms": other_ms, evidence: at_ms}
        return leading(good_replicas=replicas, **times)

    for changed in ({"conf_changed_at_ms": NOW}, {"role_since_ms": NOW}):
        assert may_attach(server | changed, master(w, NOW, NOW - 1), w=w)
        assert not may_attach(server | changed, master(w, NOW - 1, NOW), w=w)
        assert not may_attach(server | changed, master(w - 1, NOW, NOW), w=w)


def test_the_old_master_is_attached_only_if_its_successor_has_had_w_replicas_since_it_became_a_master() -> None:
    view = View(leading(), leading(good_replicas=0), following())
    assert not view.ask(membership.may_attach, M, A)
    for asked_at_ms, is_allowed in ((NOW - 1, False), (NOW, True)):
        view = View(leading(), leading(info_asked_at_ms=asked_at_ms), following(), role_since_ms=NOW)
        assert view.ask(membership.may_attach, M, A) is is_allowed


def test_a_promoted_server_is_not_taken_for_a_replica_of_its_last_master() -> None:
    assert may_attach(following())
    assert not may_attach(following(as_master=True))


def test_in_a_switchover_the_masters_replicas_are_attached_once_the_target_has_taken_over() -> None:
    def attached(target, promoted=A):
        servers = running(), target, following(), following(of=UNLISTED), following(as_master=True)
        view = View(*servers, failover=promoting(promoted, FailoverMode.COORDINATED))
        return [one for one in (B, C, D) if view.ask(membership.may_attach, one, A)]

    assert attached(leading(good_replicas=0)) == [B]
    assert attached(following()) == attached(leading(good_replicas=0), promoted=D) == []


def test_a_server_is_attached_once_in_a_failover() -> None:
    def is_attached(server, **fields):
        return View(gone(), leading(), server, **{"failover": promoting(A)} | fields).ask(membership.is_attached, B)

    assert is_attached(following(of=A))
    assert is_attached(running(attached_in=3))
    for server in (running(attached_in=2), following(), silent(of=A), following(of=A, as_master=True)):
        assert not is_attached(server)
    for fields in ({"w": 0}, {"failover": None}, {"failover": promoting(None)}):
        assert not is_attached(running(attached_in=3), **fields)


def test_a_stray_replica_answers_and_does_not_follow_the_master() -> None:
    def strays(*replicas):
        return [one.address for one in View(leading(), *replicas, run_id=OTHER).ask(membership.strays)]

    assert strays(following(), running(), leading(), following(of=A)) == [B, C, D]
    assert strays(running(s_down=True), running(loading=True), running(info_at_ms=None), leading(run_id=OTHER)) == []


@pytest.mark.parametrize(("advertised", "is_confirmed"), [(M, True), (A, False)])
def test_a_majority_must_advertise_the_same_master(advertised, is_confirmed) -> None:
    view = View(*HEALTHY)
    master = {"master": NAME, "master_host": advertised.host, "master_port": advertised.port, "config_epoch": 2}
    opinion = view.watched.opinions[P1]
    opinion.known_hello, opinion.hello_at_ms = Hello(host="peer", port=1, run_id=P1, current_epoch=2, **master), NOW
    assert view.ask(membership.is_confirmed_by_peers) is is_confirmed


# ---------------------------------------------------------------- leaving


@pytest.mark.parametrize("w", [1, 2])
def test_a_replica_is_forgotten_only_when_w_intact_and_connected_replicas_have_passed_it(w) -> None:
    def may_leave(last, left_at=LEFT_AT, **fields):
        view = View(leading(), last, gone(disconnect_point=left_at), *[following()] * (w - 1), w=w, **fields)
        return view.ask(membership.may_leave, B)

    assert may_leave(following())
    for last in (following(1999), following(9000, OLD), following(intact=False), following(disconnect_point=LEFT_AT)):
        assert not may_leave(last)
    assert not may_leave(following(), left_at=None)
    assert not may_leave(following(), s_down=True)


def test_without_a_master_only_a_replica_that_cannot_have_its_last_writes_is_forgotten() -> None:
    servers = gone(), gone(), gone(), gone(), gone(upstream=True)
    view = View(*servers, superseded=(A, B, C), returning=(B,)).with_report(returning=(A_BY_NAME,))
    assert [one for one in (A, B, C, D) if view.ask(membership.may_leave, one)] == [C, D]
    assert View(*servers, w=0).ask(membership.may_leave, A)


# ---------------------------------------------------------------- the proof that no confirmed write was lost


def after_failover(*ends, servers=None, **fields):
    """`A` was the master. `ends`: how much of its stream each other server had; the failover has kept 500."""
    known = {A: NOTHING} | dict(zip((M, B, C, D), ends, strict=False))
    return View(*servers or [following()] * len(known), confirmers={OLD: known}, **fields)


def prove(view, replids=(OLD,)):
    return view.ask(confirmers.prove, replids, {OLD: 500, OTHER: 500})


def test_discarded_writes_were_unconfirmed_if_fewer_than_w_replicas_had_them() -> None:
    assert prove(after_failover(500, 500)) is True
    assert prove(after_failover(500, 501)) is False
    assert prove(after_failover(500, 500, 500, 501)) is True
    assert prove(after_failover(500, 500, 501, 501)) is False


def test_nothing_is_proven_about_unknown_servers_or_streams() -> None:
    assert prove(after_failover(500, 500, 500, 500, readers=(TOOL,))) is False
    assert prove(after_failover(500, 500).with_report(UNLISTED)) is False
    assert prove(after_failover(500, servers=HEALTHY, superseded=(B,))) is False
    assert prove(after_failover(500, 500, 501, servers=HEALTHY)) is False  # it was forgotten since
    assert prove(after_failover(500, 500), (OLD, OTHER)) is False
    assert after_failover(500, 500).ask(confirmers.prove, [OLD], {}) is False
    assert prove(after_failover(500, 500, w=0)) is False


def test_the_proof_waits_for_a_replica_that_is_about_to_report_where_it_left_the_stream() -> None:
    def verdict(replica, after_ms):
        view = after_failover(500, NO_END, NO_END, servers=[leading(), gone(), replica, gone()])
        view.watched.followed_at_ms = NOW - after_ms
        return prove(view)

    assert verdict(running(), 11_999) is None
    assert verdict(running(), 12_000) is False
    assert verdict(gone(), 0) is False
    assert verdict(following(holdings={NEW: Holding(offset=2000, run_id=RUN_ID, reached_at_ms=NOW)}), 0) is False
