"""Which servers have every confirmed write (`completeness.py`, `copies.py` and `streams.py` of durable mode)."""

from __future__ import annotations

from itertools import pairwise

import pytest

from tests.unit.model.durable_views import (
    EARLIER,
    FLUSHES,
    LATER,
    MARKER,
    NEW,
    NEXT,
    OLD,
    OLD_MARKER,
    OTHER,
    TOOL,
    UNLISTED,
    UNREAD,
    A,
    B,
    C,
    D,
    M,
    View,
    dump,
    file,
    flushed,
    gone,
    result,
    resynchronised,
    running,
    wiped,
)
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.ledger import Fork
from trio_sentinel.model.servers.durable import (
    copies,
    holders,
)
from trio_sentinel.model.values import Position

SINCE_MARKER = "the writes since the last position marker"
BEHIND = file(0, EARLIER)


def compared(view):
    return view.ask(copies.compare, view.detached, view.ask(holders.conditions, view.detached))


def proven(*servers, **fields):
    found = compared(View(*servers, **fields))
    assert not found.rivals
    return sorted(found.complete)


def guessed(*servers, **fields):
    found = compared(View(*servers, **fields))
    assert found.rivals
    return sorted(found.complete)


# ---------------------------------------------------------------- by offsets


def test_one_byte_counts_if_w_plus_one_servers_can_have_it() -> None:
    ahead = running(2001)
    assert proven(gone(), running(), ahead) == [B]
    assert proven(ahead, running(), ahead) == [M, B]
    assert proven(ahead, running(), running()) == [M, A, B]
    assert proven(gone(), gone(), running(), running(), ahead) == [D]
    assert proven(gone(), wiped(), running(), running(), ahead) == [D]
    assert proven(gone(), running(), running(), ahead, ahead) == [C, D]
    assert proven(gone(), running(), running(), running(), ahead) == [A, B, C, D]


def test_tools_and_servers_that_only_a_peer_knows_can_have_confirmed_a_write() -> None:
    assert proven(running(2001), *[running()] * 4, readers=(TOOL,)) == [M]
    assert compared(View(running(2001), running(), running()).with_report(UNLISTED)).complete == [M]


def test_the_data_of_restarted_servers_counts_only_if_more_than_w_are_in_doubt() -> None:
    assert proven(dump(replid=OTHER), running(), running()) == [A, B]
    assert proven(dump(2001), wiped(), running()) == [M]
    assert proven(dump(replid=OTHER), wiped(), running(), running(), running()) == [B, C, D]
    assert proven(dump(2001), wiped(), wiped(), running(), running()) == [M]
    assert proven(file(0, LATER), running(), running()) == [A, B]
    assert proven(file(0, LATER), file(), running(), running(), running()) == [B, C, D]
    assert proven(file(0, LATER), file(), file(), running(1400), running(1400)) == [M]


def test_flushall_is_a_write_but_a_new_disk_is_not() -> None:
    assert proven(wiped(), dump(), running(2001, keys=0)) == [B]
    assert proven(gone(), wiped(intact=True), running()) == [B]
    assert proven(wiped(), file(1), file(2, keys=0, key=None)) == [B]
    assert proven(wiped(), file(1), running(tail=2, keys=0, key=None)) == [B]
    assert proven(file(1), file(2), wiped(intact=True)) == [A]
    assert proven(file(1), file(2), resynchronised(keys=0, marker=None)) == [A]


def test_writes_that_the_last_failover_left_behind_do_not_count() -> None:
    for offset in (499, 501, 9000):
        assert proven(gone(), running(offset, OLD), running(501)) == [B]
    assert proven(gone(), running(499, OLD), running(500, OLD)) == [B]
    assert proven(gone(), running(500, OLD), running(501, OLD)) == [A, B]
    assert proven(gone(), running(500, OLD), running(500)) == [A, B]
    assert proven(gone(), running(9000, OTHER), running(), forks={OTHER: Fork(OLD, 400, 400)}) == [B]


def test_a_replica_that_has_the_new_id_may_still_lack_writes_from_before_the_fork() -> None:
    assert proven(gone(), running(499), running(500, OLD)) == [B]


def test_offsets_begin_again_after_a_start_from_a_file() -> None:
    forks = {NEXT: Fork(NEW, 2000, 0)}
    assert proven(gone(), running(), running(1, NEXT), forks=forks) == [B]
    assert proven(gone(), running(2001), running(1, NEXT), forks=forks, promotions={NEXT: None}) == [B]


def test_offsets_need_no_markers_and_overrule_them() -> None:
    assert proven(dump(**UNREAD), dump(2001, **UNREAD), dump(**UNREAD)) == [A]
    assert proven(gone(), running(), running(2001, marker=OLD_MARKER)) == [B]  # a client has restored that key


def test_offsets_decide_before_the_ledger_has_an_entry() -> None:
    assert proven(gone(), running(), running(2001), entries=()) == [B]


def test_only_a_promotion_by_a_leader_makes_the_rest_of_a_stream_worthless() -> None:
    forks, promotions = {NEXT: Fork(NEW, 2000, 2000)}, {NEXT: None, OTHER: None}
    assert proven(gone(), running(), running(2001, NEXT), forks=forks) == [B]
    assert result(gone(), running(2001), running(2001, NEXT), forks=forks) is Code.DIVERGED
    for offset, complete in ((2001, [B]), (2000, [A, B]), (1999, [A])):
        assert proven(gone(), running(2001), running(offset, NEXT), forks=forks, promotions=promotions) == complete
    assert proven(gone(), running(1, OTHER), running(2001, NEXT), forks=forks, promotions=promotions) == []


@pytest.mark.parametrize(
    ("marker", "complete"),
    [(Position(3, 0, 10), [B]), (OLD_MARKER, [A]), (LATER, []), (None, []), (Position(4, 0, 60), [])],
    ids=["later", "earlier", "the same", "unknown", "from a backup"],
)
def test_only_the_epoch_orders_unrelated_streams(marker, complete) -> None:
    assert proven(gone(), running(), running(replid=OTHER, marker=marker)) == complete


# ---------------------------------------------------------------- by markers


def test_files_are_ordered_by_epoch_then_process_then_marker_then_writes() -> None:
    ascending = [(900, Position(1, 9000, 90)), (200, EARLIER), (0, MARKER), (1, MARKER), (0, Position(2, 0, 51))]
    for less, more in pairwise(ascending):
        assert proven(file(*less, whole=True), file(*more), file(*less)) == [A]
        assert proven(*[file(*less)] * 3, file(*more), file(*more)) == [C, D]


def test_a_count_orders_a_running_server_among_files() -> None:
    for tail, complete in ((29, [M]), (30, [M, B]), (31, [B])):
        assert proven(file(30, whole=True), BEHIND, running(tail=tail)) == complete


def test_a_running_server_without_a_count_has_at_most_its_part_of_the_stream() -> None:
    assert proven(file(30), BEHIND, running(1030)) == [M]
    assert result(file(30), BEHIND, running(1031)) == (B, "31 B of writes")


def test_offsets_still_decide_between_the_running_servers() -> None:
    assert proven(file(), file(), file(), running(), running(2001)) == [D]
    assert proven(file(5), file(), file(), running(tail=9), running(2001)) == [D]
    assert proven(file(), file(), file(), running(tail=9), running(replid=OTHER, tail=8)) == [C]


def test_nothing_is_chosen_until_every_marker_is_read() -> None:
    for unread in (file(**UNREAD), running(**UNREAD), file(keys=0, **UNREAD)):
        assert proven(file(1), file(), unread) == []


def test_the_file_of_a_superseded_replica_counts_only_if_that_was_returning() -> None:
    assert proven(file(), file(0, LATER), file(1), superseded=(A,)) == [B]
    assert proven(file(), file(0, LATER), file(1), superseded=(A,), returning=(A,)) == [A]
    assert proven(file(), running(marker=LATER), file(1), superseded=(A,)) == [A]


def test_an_intact_master_is_complete_unless_another_server_is_certainly_ahead() -> None:
    assert proven(running(), file(30), file(None)) == [M]
    assert proven(flushed(marker=None), flushed(30), flushed(30)) == [M]
    assert proven(flushed(rewritten=True), flushed(0, LATER, rewritten=True), file(None, LATER)) == [A]


def test_a_proof_may_leave_out_at_most_w_holders() -> None:
    uncounted = flushed(1, rewritten=True)
    assert proven(gone(), flushed(2), flushed(2), flushed(2), uncounted) == [A, B, C]
    assert guessed(gone(), flushed(2), flushed(2), uncounted, uncounted) == [A, B]
    assert guessed(gone(), gone(), flushed(2), flushed(2), uncounted) == [B, C]
    assert proven(gone(), file(None), flushed(2), flushed(2), flushed(1)) == [B, C]
    assert guessed(gone(), running(), flushed(2), superseded=(A,)) == [B]
    assert guessed(file(None), *[flushed(2)] * 4, readers=(TOOL,)) == [A, B, C, D]


def test_a_server_that_is_certainly_behind_never_wins() -> None:
    assert proven(file(None), flushed(1), flushed(2), flushed(0), flushed(0)) == [B]
    assert guessed(file(None), file(None), running(900, marker=EARLIER)) == [M]


def test_a_server_that_is_behind_the_best_one_can_still_be_ahead_of_an_uncounted_one() -> None:
    """Then it may have confirmed a write together with the best one."""
    assert proven(gone(), flushed(1, rewritten=True), flushed(2), flushed(3), flushed(1)) == [C]
    assert proven(gone(), running(1100), running(1200, tail=2), flushed(3), flushed(0)) == [B, C]
    assert guessed(file(3), flushed(1, rewritten=True), flushed(2)) == [M]


def test_a_guess_prefers_the_server_that_can_lack_least() -> None:
    assert guessed(file(30, whole=True), BEHIND, running()) == [M]
    assert guessed(file(30), file(30, whole=True), running()) == [B]
    assert guessed(file(30), resynchronised(1020), running()) == [B]
    assert guessed(file(30), BEHIND, resynchronised()) == [B]
    assert guessed(file(30), file(None, EARLIER), resynchronised()) == [B]
    assert guessed(file(marker=None), file(30), running()) == [B]
    assert guessed(file(marker=None), file(30), file(30)) == [M]
    assert guessed(file(1, rewritten=True), file(2, rewritten=True), BEHIND) == [A]
    assert guessed(file(None), file(None), file(None)) == [M]


def test_a_guess_does_not_prefer_a_server_whose_data_may_be_of_any_age() -> None:
    assert guessed(file(30), BEHIND, dump()) == [M]
    assert guessed(file(30, rewritten=True), BEHIND, resynchronised()) == [M]
    assert guessed(file(30), BEHIND, running(), superseded=(B,)) == [M]
    assert guessed(file(30), BEHIND, running(), superseded=(B,), returning=(B,)) == [B]
    assert guessed(file(30, whole=True, **FLUSHES), BEHIND, running()) == [B]
    assert guessed(dump(replid=OTHER, marker=None), file(30), BEHIND) == [A]


def test_a_file_without_a_marker_is_overwritten_only_if_some_server_has_followed_to_the_end() -> None:
    unmarked = file(marker=None)
    assert result(wiped(), unmarked, file()) is Code.DIVERGED
    assert result(wiped(), unmarked, running()) == (B, SINCE_MARKER)
    assert result(unmarked, unmarked, unmarked) == (M, SINCE_MARKER)
    assert result(file(0, OLD_MARKER), unmarked, file()) == (B, SINCE_MARKER)
    assert result(wiped(), unmarked, file(), file(), file(1)) == (D, SINCE_MARKER)
    assert result(wiped(), unmarked, unmarked, file(), file(1)) is Code.DIVERGED
    assert result(wiped(), dump(), file(30)) == (B, "970 B of writes")


def test_what_no_replica_has_received_was_not_confirmed_by_a_missing_one() -> None:
    forks = {OTHER: Fork(NEW, 2000, 2000)}
    assert proven(gone(), running(2500, OTHER), running(), forks=forks) == [A]
    assert proven(gone(), running(2500, OTHER, unreplicated=(OTHER,)), running(), forks=forks) == [A, B]
    assert proven(gone(), running(2500, OTHER, unreplicated=(OTHER,)), running(1999), forks=forks) == [A]
