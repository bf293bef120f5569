"""What a marker and the notes of `serve` prove about a position (`model/servers/durable/markers.py`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    EARLIER,
    ENTRIES,
    LATER,
    LONG_AGO,
    MARKER,
    NEW,
    NEXT,
    NOW,
    OLD,
    OLD_MARKER,
    OTHER,
    PROMOTION,
    RUN_ID,
    UNREAD,
    A,
    B,
    M,
    View,
    dump,
    file,
    following,
    gone,
    leading,
    resynchronised,
    running,
    silent,
)
from trio_sentinel.model.effects import WriteMarker
from trio_sentinel.model.records.ledger import NO_END, Entry, Fork, Point
from trio_sentinel.model.records.loss import FileStart
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.data import file_starts
from trio_sentinel.model.servers.durable import (
    fence,
    markers,
)
from trio_sentinel.model.values import Applied, FileEnd, Marker, Position

THREE_EPOCHS = (Entry(OTHER, 0), *ENTRIES)


def about(server):
    view = View(gone(), server)
    return view.master, view[A]


def range_of(server, *others, **fields):
    view = View(server, *others, **fields)
    return markers.ranges_of(view.master, view.watched.servers.values())[view[M]]


def after(marker, least, most):
    return (*marker.rank, least), (*marker.rank, most)


def test_one_append_only_file_is_enough_to_need_markers() -> None:
    assert View(dump(), silent(data=None), file()).ask(markers.are_needed)
    assert View(file(), dump(), dump()).ask(markers.are_needed)
    assert not View(dump(), silent(data=None), dump()).ask(markers.are_needed)


@pytest.mark.parametrize("w", [1, 2])
def test_the_marker_of_a_promotion_has_the_new_epoch_and_restores_the_whole_fence(w) -> None:
    view = View(gone(), running(settings=fence.settings(w)), running(), w=w)
    assert view.ask(markers.for_promotion, A, 3) == WriteMarker(view[A].link, 3, is_promoted=True, fence=w)
    assert view.ask(markers.for_promotion, B, 3).fence == 0


def test_a_server_has_only_its_file_until_it_has_been_in_a_stream() -> None:
    for server in (file(), file(marker=None), file(aof_bytes=90), leading(0, OTHER, intact=False)):
        assert markers.is_from_file(*about(server))
    for server in (file(intact=True), file(replid=NEW), file(replid2=OLD), resynchronised(replid=OTHER)):
        assert not markers.is_from_file(*about(server))
    for server in (dump(replid=OTHER), silent(data=None)):
        assert not markers.is_from_file(*about(server))


def test_a_file_without_keys_counts_if_it_has_writes_and_may_have_a_marker() -> None:
    assert markers.is_from_file(*about(file(keys=0, key=None, aof_bytes=91)))
    assert markers.is_from_file(*about(file(keys=0, **UNREAD)))
    assert not markers.is_from_file(*about(file(keys=0, key=None, aof_bytes=90)))
    assert not markers.is_from_file(*about(file(keys=0, marker=None)))


@pytest.mark.parametrize(
    ("server", "is_read"),
    [
        (running(), True),
        (running(marker_read_at=Point(NEW, 1999)), False),
        (running(marker_detached_at_ms=None), False),
        (following(marker_read_at=Point(NEW, 1999)), True),
        (following(marker_read_at=Point(OLD, 2000)), False),
        (following(**UNREAD), False),
        (following(data=None), False),
    ],
)
def test_a_marker_counts_only_for_the_data_with_which_it_was_read(server, is_read) -> None:
    view = View(gone(), server)
    assert markers.is_read(view[A]) is view.ask(markers.is_current, view[A]) is is_read


def test_a_file_of_the_previous_epoch_is_current_only_if_the_power_failed_just_after_the_promotion() -> None:
    def is_current(master, epoch=1, entries=THREE_EPOCHS):
        view = View(master, file(0, Position(epoch, 300)), entries=entries)
        return view.ask(markers.is_current, view[A])

    cut = file(0, PROMOTION)
    assert is_current(cut)
    assert not is_current(cut, epoch=0)
    assert not is_current(cut, entries=(Entry(OLD, 1), Entry(NEW, 2, Fork(OLD, 500, 0))))
    assert not is_current(cut, entries=ENTRIES[1:])
    assert not is_current(cut, entries=(Entry(OLD, 1), Entry(NEW, 2)))
    assert not is_current(cut | {"marker_read_at": None})
    assert not is_current(file(0, PROMOTION, whole=True))
    assert not is_current(file(0, PROMOTION._replace(offset=501)))
    assert not is_current(file(0, OLD_MARKER))
    assert not is_current(running(marker=PROMOTION))
    assert is_current(gone(), epoch=0, entries=())


FILES = {
    "without serve": (file(None), Marker(MARKER)),
    "evicted without serve": (file(None, None), None),
    "after a power failure": (file(30), Marker(MARKER, 30)),
    "after a crash": (file(30, whole=True), Marker(MARKER, 30, is_whole=True)),
    "a note of 0.2.0": (file(at_start=FileEnd(Position(2, 1000), 30)), Marker(MARKER, 30)),
    "rewritten": (file(30, whole=True, rewritten=True), Marker(MARKER, 30, is_whole=True, is_rewritten=True)),
    "carried": (file(30, rewritten=True, carried=Marker(MARKER, 5)), Marker(MARKER, 35, is_rewritten=True)),
    "carried earlier": (file(30, rewritten=True, carried=Marker(EARLIER, 5)), Marker(MARKER, 30, is_rewritten=True)),
    "rewritten and evicted": (file(30, rewritten=True, key=None), None),
    "evicted": (file(30, whole=True, key=None), Marker(MARKER, 30, is_whole=True)),
    "a skipped transaction": (file(30, key=EARLIER), Marker(MARKER, 30)),
    "a key after the note": (file(30, key=LATER), Marker(LATER)),
    "the same offset in a later epoch": (file(30, key=Position(3, 1000)), Marker(Position(3, 1000))),
    "a note of an unknown start": (file(key=EARLIER, at_start=FileEnd(MARKER, 30)), None),
}
RUNNING = {
    "counted": (running(tail=30), Marker(MARKER, 30)),
    "counted at its start": (running(at_start=FileEnd(MARKER, 30)), Marker(MARKER)),
    "counted at another offset": (running(applied=Applied(RUN_ID, 1999, MARKER, 30)), Marker(MARKER)),
    "counted for another process": (running(applied=Applied(OTHER, 2000, MARKER, 30)), Marker(MARKER)),
    "counted in its previous file": (running(tail=30, key=LATER), Marker(LATER)),
    "counted during a rewrite": (running(tail=30, aof_rewriting=True), Marker(MARKER, 30)),
    "counted and evicted": (running(tail=30, key=None), Marker(MARKER, 30)),
    "counted and evicted during a rewrite": (running(tail=30, key=None, aof_rewriting=True), None),
}


@pytest.mark.parametrize("name", FILES | RUNNING)
def test_a_note_counts_only_if_it_is_about_the_present_data(name) -> None:
    server, marker = (FILES | RUNNING)[name]
    assert markers.marker_of(*about(server)) == marker


def test_a_position_is_exact_only_with_a_complete_count() -> None:
    assert range_of(file(30)) == range_of(running(tail=30)) == after(MARKER, 30, 30)
    assert range_of(file(30, rewritten=True)) == after(MARKER, 30, NO_END)
    assert range_of(file(None, Position(2, 0))) == after(Position(2, 0), 0, NO_END)
    assert range_of(running(1200)) == after(MARKER, 0, 200)
    assert range_of(running(1000)) == after(MARKER, 0, 0)
    assert range_of(running(999)) == after(MARKER, 0, NO_END)  # its offset was reset


def test_servers_are_placed_by_what_came_from_the_master_unless_one_reports_only_its_whole_tail() -> None:
    restarted = file(at_start=FileEnd(MARKER, 600, replicated_bytes=20))
    detached = running(applied=Applied(RUN_ID, 2000, MARKER, 600, 20))
    for server in (restarted, detached):
        assert range_of(server, restarted, detached, running(), gone()) == after(MARKER, 20, 20)
        assert range_of(server, file(30)) == range_of(server, running(tail=30)) == after(MARKER, 600, 600)
    rewritten = file(at_start=FileEnd(None, 600, replicated_bytes=20), carried=Marker(MARKER, 5))
    assert range_of(rewritten) == after(MARKER, 25, NO_END)


def test_a_loss_report_compares_files_by_the_same_counts() -> None:
    def start(tail_bytes, replicated_bytes=None):
        notes = Title(position=FileEnd(MARKER, tail_bytes, replicated_bytes=replicated_bytes), clean_start_s=60)
        return FileStart(seen_at_ms=NOW, entry=ENTRIES[-1], writer=M, has_only_file=True, notes=notes)

    def is_same(at_master, promoted):
        view = View(file(file_start=at_master), file(file_start=promoted))
        return view.ask(file_starts.has_all_data, view[A], promoted)

    assert is_same(start(30, 30), start(90, 30)) and not is_same(start(90, 90), start(90, 30))
    assert is_same(start(90), start(90, 30)) and not is_same(start(30), start(90, 30))


def test_the_size_of_a_range_is_known_only_within_one_marker() -> None:
    assert markers.Range(*after(MARKER, 10, 30)).bytes == 20
    assert markers.Range(*after(MARKER, 10, NO_END)).bytes is None
    assert markers.Range((*EARLIER.rank, 10), (*MARKER.rank, 30)).bytes is None


def test_a_running_server_that_has_evicted_its_marker_is_placed_by_the_markers_of_others() -> None:
    files = file(0, EARLIER), file(0, MARKER)
    assert range_of(running(1137, marker=None), *files) == after(MARKER, 0, 137)
    assert range_of(running(1136, marker=None), *files) == after(EARLIER, 0, 436)
    low, high = range_of(running(836, marker=None), *files)
    assert low < range_of(file(0, OLD_MARKER)).low < high < range_of(file(0, EARLIER)).low


def test_an_offset_is_never_compared_with_a_marker_of_another_stream() -> None:
    def is_placed(replid, marker=MARKER, entries=ENTRIES):
        return range_of(running(replid=replid, marker=None), file(0, marker), entries=entries) != markers.UNKNOWN

    assert not is_placed(OLD)
    assert not is_placed(NEW, OLD_MARKER)
    assert not is_placed(NEW, Position(3, 1000))
    assert is_placed(NEW, entries=(Entry(NEW, 2),))
    assert is_placed(NEXT, entries=(*ENTRIES, Entry(NEXT, 2, Fork(NEW, 1500, 1500))))
    assert not is_placed(NEXT, entries=(*ENTRIES, Entry(NEXT, 2, Fork(NEW, 1500, 0))))  # a restart from a file
    assert not is_placed(NEXT, entries=(*ENTRIES, Entry(NEXT, 2)))  # a restore


def test_a_count_is_expected_only_from_a_detached_server_that_runs_with_a_file() -> None:
    def until_ms(server, **fields):
        view = View(gone(), server, **fields)
        return view.ask(markers.measured_until_ms, view[A])

    assert until_ms(running()) == LONG_AGO + 3000
    assert until_ms(running(), timeouts=1) == LONG_AGO + 6000
    for server in (running(tail=0), running(aof_bytes=None), running(data=None), following(), file(None)):
        assert until_ms(server) == 0
