"""Who may have a confirmed write, and who is awaited (`holders.py` and `rule.py` in `model/servers/durable/`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    A_BY_NAME,
    FLUSHES,
    LONG_AGO,
    NEW,
    NOW,
    OLD_MARKER,
    OTHER,
    TOOL,
    UNREAD,
    A,
    B,
    M,
    View,
    dump,
    file,
    flushed,
    following,
    gone,
    resynchronised,
    running,
    silent,
    wiped,
)
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.servers.durable import (
    holders,
    rule,
)
from trio_sentinel.model.servers.durable.rule import Holder

INTACT, FROM_FILE, DAMAGED, MISSING = Holder


def conditions(*servers, **fields):
    view = View(*servers, **fields)
    return view.ask(holders.conditions, view.detached)


def ask(view, function):
    return view.ask(function, view.ask(holders.conditions, view.detached))


@pytest.mark.parametrize("w", [1, 2, 3])
@pytest.mark.parametrize(
    ("w_of_them", "one_more", "immediately", "after_waiting", "needs_superseded"),
    [
        (MISSING, INTACT, True, True, False),
        (MISSING, FROM_FILE, False, True, True),
        (MISSING, DAMAGED, False, False, True),
        (MISSING, MISSING, False, False, True),
        (DAMAGED, MISSING, False, False, True),
        (DAMAGED, DAMAGED, True, True, True),
        (FROM_FILE, DAMAGED, True, True, True),
        (FROM_FILE, FROM_FILE, True, True, False),
    ],
)
def test_the_rule_at_its_edge(w, w_of_them, one_more, immediately, after_waiting, needs_superseded) -> None:
    known = [w_of_them] * w + [one_more] + [INTACT] * w
    assert rule.may_choose(known, w, waited=False) is immediately
    assert rule.may_choose(known, w, waited=True) is after_waiting
    assert rule.need_superseded(known, w) is needs_superseded


@pytest.mark.parametrize(
    ("server", "condition"),
    [
        (running(), INTACT),
        (flushed(), INTACT),
        (flushed(marker=None), INTACT),
        (file(), FROM_FILE),
        (file(None), FROM_FILE),
        (silent(), MISSING),
        (dump(), DAMAGED),
        (wiped(), DAMAGED),
        (resynchronised(), DAMAGED),
        (file(marker=None), DAMAGED),
        (flushed(**UNREAD), DAMAGED),
        pytest.param(file(marker=OLD_MARKER), DAMAGED, id="an old copy"),
        pytest.param(flushed(marker=OLD_MARKER), DAMAGED, id="an old snapshot of the volume"),
        pytest.param(file(**FLUSHES), DAMAGED, id="it flushes, but had not stored its last resynchronisation"),
    ],
)
def test_what_a_server_can_have_lost(server, condition) -> None:
    assert conditions(gone(), server, running()) == {M: MISSING, A: condition, B: INTACT}


def test_a_file_of_an_earlier_epoch_counts_only_if_its_age_is_explained_or_harmless() -> None:
    old = file(marker=OLD_MARKER)
    assert conditions(file(), old, gone())[A] is FROM_FILE
    assert conditions(old, old, file())[A] is DAMAGED
    assert conditions(gone(), old, file(), superseded=(A,))[A] is FROM_FILE
    assert conditions(gone(), old, file(), out_of_sync=((A, None),))[A] is DAMAGED
    assert conditions(gone(), flushed(marker=OLD_MARKER), file(), out_of_sync=((A, None),))[A] is INTACT


def test_a_tool_is_doubted_but_not_awaited() -> None:
    assert conditions(file(), file(), file(), readers=(TOOL,))[TOOL] is DAMAGED


def test_a_superseded_replica_counts_again_if_those_that_passed_it_may_have_lost_data() -> None:
    assert A not in conditions(gone(), gone(), running(), superseded=(A,))
    assert A not in conditions(file(), gone(), file(), superseded=(A,))
    assert A in conditions(wiped(), gone(), file(), superseded=(A,))
    assert A not in conditions(gone(), gone(), wiped(), running(), running(), superseded=(A,))
    assert A in conditions(gone(), gone(), wiped(), file(), running(), superseded=(A,))
    assert A in conditions(file(), gone(), running(), running(), running(), superseded=(A,), readers=(TOOL,))


def test_a_replica_that_awaited_its_snapshot_may_have_confirmed_writes_unless_it_is_still_loading_that() -> None:
    def counts(server):
        return A in conditions(gone(), server, running(), superseded=(A,), returning=(A,))

    assert not counts(following(loading=True, syncing=True))
    assert counts(silent(loading=True, syncing=True))
    assert counts(following(loading=True))
    assert counts(following(syncing=True, ping_since_ms=LONG_AGO))
    assert not counts(file())


def test_with_flushing_any_superseded_replica_may_have_reconnected_before_the_power_failed() -> None:
    def counts(server):
        return A in conditions(gone(), server, flushed(), superseded=(A,))

    assert counts(gone())
    assert counts(file())
    assert not counts(running())
    assert A not in conditions(running(), gone(upstream=True), flushed())
    assert not counts(file(catch_up_point=Point(NEW, 0)))  # the master was heard after its restart


@pytest.mark.parametrize(
    ("sign", "is_given_up"),
    [
        ({"rejected_at_ms": NOW - 5000}, False),
        ({"rejected_at_ms": NOW - 5001}, True),
        ({"open": True, "denied": ("WRONGPASS",)}, False),
        ({"open": True, "denied_commands": ("NOPERM",)}, False),
        ({"open": True}, True),
        ({"denied": ("WRONGPASS",)}, True),
    ],
)
def test_a_server_that_rejects_this_sentinel_has_not_lost_power(sign, is_given_up) -> None:
    view = View(gone(), silent(**sign), file(rejected_at_ms=NOW), file(), file())
    assert ask(view, holders.may_be_given_up) is is_given_up


def test_a_server_that_has_answered_a_peer_since_the_last_restart_has_not_lost_power() -> None:
    def is_given_up(master, at_ms, answering=(M,)):
        others = file(seen_at_ms=NOW - 5000), file(), running(seen_at_ms=NOW)
        return ask(View(master, *others).with_report(at_ms=at_ms, answering=answering), holders.may_be_given_up)

    assert not is_given_up(silent(), NOW - 5000)
    assert is_given_up(silent(), NOW - 5001)
    assert is_given_up(silent(), NOW, answering=(A, B))
    assert is_given_up(running(loading=True), NOW)  # it answers here too, so the wait covers it


def test_peers_are_told_which_servers_have_answered_within_ten_seconds() -> None:
    view = View(running(last_ok_at_ms=NOW - 9999), running(last_ok_at_ms=NOW - 10_000), running(foreign_reason="other"))
    assert view.ask(holders.answering) == (M,)
    view.with_report(answering=(M, A_BY_NAME))
    assert [one for one in (M, A, B) if view.ask(holders.has_answered_a_peer, view[one])] == [A]


@pytest.mark.parametrize("sign", ["seen_at_ms", "last_ok_at_ms", "loading_changed_at_ms"])
def test_the_wait_begins_again_with_each_sign_of_life_from_a_connected_server(sign) -> None:
    def until_ms(**fields):
        view = View(file(seen_at_ms=NOW - 4000), silent(**{sign: NOW}, **fields), running(seen_at_ms=NOW))
        return ask(view, holders.awaited_until_ms)

    assert until_ms(open=True) == NOW + 10_000
    assert until_ms() == NOW + 6000
    assert until_ms(open=True, foreign_reason="other") == NOW + (10_000 if sign == "seen_at_ms" else 6000)


def test_a_refusal_lists_the_servers_to_bring_back() -> None:
    def refusal(*servers, **fields):
        reason = View(*servers, **fields).choice.refusal
        return *(reason.fields[name] for name in ("servers", "count", "needed")), "rescue" in reason.hint

    assert refusal(gone(), gone(), wiped(), running(), running()) == (f"{A}, {B} (not caught up)", "2", "3", True)
    assert refusal(running(), gone(), running(), readers=(TOOL,)) == (f"{A}, {TOOL}", "2", "3", False)
    assert refusal(gone(), w=1) == (str(M), "0", "1", True)


# ---------------------------------------------------------------- new disks


@pytest.mark.parametrize(
    ("master", "newest_replid", "expected"),
    [
        pytest.param(flushed(), NEW, M, id="its flushed file"),
        pytest.param(running(), NEW, M, id="its memory"),
        pytest.param(flushed(), None, Code.MISSING_REPLICA, id="the peer has lost its state"),
        pytest.param(flushed(), OTHER, Code.MISSING_REPLICA, id="the peer has seen another master"),
        pytest.param(flushed(marker=OLD_MARKER), NEW, Code.MISSING_REPLICA, id="an older file"),
        pytest.param(wiped(aof_bytes=88), NEW, Code.MISSING_REPLICA, id="a new disk"),
    ],
)
def test_the_masters_own_data_stands_in_for_an_emptied_replica(master, newest_replid, expected) -> None:
    view = View(master, wiped(aof_bytes=88), silent())
    view.with_report(M, A, B, newest_replid=newest_replid, votes=(view.master.config_epoch, ()))
    assert view.result == expected


@pytest.mark.parametrize("voters", [2, 4], ids=["the peer is new", "this sentinel is new"])
def test_a_sentinel_that_has_not_met_all_the_others_is_no_witness(voters: int) -> None:
    view = View(running(), wiped(aof_bytes=88), silent())
    view.with_report(M, A, B, newest_replid=NEW, votes=(view.master.config_epoch, ()), voters=voters)
    assert view.result is Code.MISSING_REPLICA


def test_it_does_not_stand_in_for_a_missing_replica_or_one_that_has_only_restarted() -> None:
    for other in (silent(), dump(replid=OTHER), wiped()):
        view = View(flushed(), other, silent()).with_report(M, A, B, newest_replid=NEW)
        assert view.result is Code.MISSING_REPLICA


@pytest.mark.parametrize("flaw", [None, "third candidate", "unknown votes", "own choice", "newer epoch"])
@pytest.mark.parametrize("file", [{}, {"aof_bytes": 88}], ids=["damaged", "new disk"])
def test_it_stands_in_for_a_damaged_replica_only_if_the_votes_exclude_a_successor(flaw, file) -> None:
    view = View(flushed(), wiped(**file), silent())
    epoch, me = view.master.config_epoch, view.s.state.my_id
    view.watched.unaccounted_epoch = epoch + (flaw == "own choice")
    flawed = {"third candidate": (epoch, (me, "f" * 40)), "unknown votes": None, "newer epoch": (epoch + 1, ())}
    view.with_report(M, A, B, newest_replid=NEW, votes=flawed.get(flaw, (epoch, (me,))))
    assert view.result == (Code.MISSING_REPLICA if flaw else M)


def test_a_new_sentinel_does_not_choose_an_empty_master_before_it_knows_the_other_servers() -> None:
    assert View(wiped(), w=1, entries=()).result is Code.MISSING_REPLICA
    assert View(wiped(), w=1, entries=()).with_report(M, A, B).result is Code.MISSING_REPLICA
    assert View(wiped(), w=1, entries=()).with_report(M).result == M, "no replica has ever joined"
