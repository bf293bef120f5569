"""When a sentinel in durable mode uses markers, reads settings and closes connections (`model/observe/probes/`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    ENTRIES,
    FLUSHES,
    LATER,
    NEW,
    NOW,
    OTHER,
    UNLISTED,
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
)
from tests.unit.model.given import DOWN_AFTER_MS, FAILOVER_TIMEOUT_MS, NAME, P1, P2, peer_address
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model import observations as o
from trio_sentinel.model.observe.probes import fence as fence_probe
from trio_sentinel.model.observe.probes import markers as marker_probe
from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.records.loss import FileStart
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.servers.durable import fence, markers, originals
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Failover, FailoverMode, WaitingForPromotion
from trio_sentinel.model.values import MarkerReading, PeerLink, ServerLink
from trio_sentinel.wire.marker import with_notes

TO_M, TO_A = ServerLink(NAME, M), ServerLink(NAME, A)
FOREIGN = {"foreign_reason": "other data"}
CLOSED = {"good_replicas": 0, "settings": fence.settings(1)}


def sent(view: View, probe, to=M, *, after_ms=0) -> list:
    effects = []
    view.s.now_ms += after_ms
    view.ask(probe, view[to], effects)
    return effects


def switchover(epoch) -> Failover:
    return Failover(epoch=epoch, mode=FailoverMode.COORDINATED, phase=WaitingForPromotion(A), phase_since_ms=NOW)


def partitioned(view: View, *lost) -> View:
    """The `lost` peers have been silent for long, and the others answer."""
    view.master.settings = MasterSettings(
        quorum=2, down_after_ms=DOWN_AFTER_MS, failover_timeout_ms=FAILOVER_TIMEOUT_MS
    )
    for run_id, peer in view.master.peers.items():
        peer.s_down = run_id in lost
        at_ms = view.watched.opinions[run_id].hello_at_ms = 0 if peer.s_down else NOW
        view.s.observations.peers[run_id] = o.PeerObservation(
            link=PeerLink(run_id),
            address=peer_address(run_id),
            command=o.ChannelObservation(open=not peer.s_down),
            last_ok_at_ms=at_ms,
            last_pong_at_ms=at_ms,
            ping_since_ms=None,
            down_after_ms=DOWN_AFTER_MS,
        )
    return view


# ---------------------------------------------------------------- markers


@pytest.mark.parametrize("failover", [None, switchover(3)])
def test_a_marker_has_the_epoch_in_which_its_master_was_promoted(failover) -> None:
    assert sent(View(leading(), w=1, failover=failover), marker_probe.write) == [fx.WriteMarker(TO_M, 2)]


@pytest.mark.parametrize(
    ("view", "to"),
    [
        pytest.param(View(leading(), leading()), A, id="replaced"),
        pytest.param(View(leading(), following(), failover=switchover(2)), M, id="the epoch is its successor's"),
        pytest.param(View(leading(good_replicas=1), w=2), M, id="fewer than W replicas"),
        pytest.param(View(leading(replid=OTHER), w=1), M, id="another replication ID"),
        pytest.param(View(leading(**FOREIGN), w=1), M, id="foreign"),
        pytest.param(View(leading(aof_bytes=None), w=1), M, id="no append-only files"),
    ],
)
def test_no_marker_is_written_where_it_would_be_misleading_or_useless(view, to) -> None:
    assert sent(view, marker_probe.write, to) == []


def test_a_refused_marker_is_retried_later() -> None:
    view = View(leading(), w=1)
    assert sent(view, marker_probe.write)
    marker_probe.written(view.s, i.MarkerWritten(TO_M, "NOPERM"))
    assert not sent(view, marker_probe.write, after_ms=marker_probe.REFUSED_MS - 1)
    assert sent(view, marker_probe.write, after_ms=1)
    marker_probe.written(view.s, i.MarkerWritten(TO_M))
    assert sent(view, marker_probe.write)


@pytest.mark.parametrize(
    ("master", "server", "is_asked"),
    [
        pytest.param(leading(), following(**UNREAD), False, id="no election"),
        pytest.param(gone(), following(**UNREAD), True, id="master down"),
        pytest.param(leading(), running(**UNREAD), True, id="detached"),
        pytest.param(gone(), running(**UNREAD, **FOREIGN), False, id="foreign"),
        pytest.param(gone(), running(**UNREAD, loading=True), False, id="loading"),
        pytest.param(gone(aof_bytes=None), running(**UNREAD, aof_bytes=None), False, id="no append-only files"),
        pytest.param(gone(), following(), False, id="read"),
        pytest.param(gone(), running(), False, id="read, and its offset is enough"),
        pytest.param(file(), running(tail=5), False, id="read and counted"),
        pytest.param(gone(), running(marker_detached_at_ms=None), True, id="read before it was detached"),
        pytest.param(gone(), running(marker_read_at=Point(NEW, 1999)), True, id="read before its last write"),
    ],
)
def test_a_marker_is_read_once_for_each_dataset_that_an_election_may_compare(master, server, is_asked) -> None:
    view = View(master, server)
    assert sent(view, marker_probe.read, A) == [fx.ReadMarker(TO_A)] * is_asked
    assert sent(view, marker_probe.read, A) == []


def test_the_markers_of_replicas_are_read_when_they_cannot_connect_to_their_master() -> None:
    replica = following(**UNREAD, master_link_up=False, master_link_down_ms=NOW)
    view = View(leading(**UNREAD), replica, replica)
    assert [one for one in (M, A, B) if sent(view, marker_probe.read, one)] == [A, B]


def hear_marker(view: View) -> None:
    assert marker_probe.heard(view.s, i.MarkerHeard(TO_A, MarkerReading(key=LATER))) == (NAME,)


@pytest.mark.parametrize(("offset", "counts"), [(2000, True), (1999, False)])
def test_a_marker_counts_only_for_the_data_that_its_server_had_when_it_was_asked(offset, counts) -> None:
    view = View(gone(), running(2000, **UNREAD, marker_asked_at=Point(NEW, offset)))
    hear_marker(view)
    assert (markers.is_read(view[A]), view[A].durability.marker.key) == (counts, LATER)
    assert view[A] in view.s.due_sooner


def test_a_marker_of_an_attached_server_does_not_count_after_it_is_detached() -> None:
    view = View(gone(), following(marker_asked_at=Point(NEW, 2000), marker_detached_at_ms=NOW - 1))
    hear_marker(view)
    view[A].master_host, view[A].master_port = "127.0.0.3", 0
    assert not markers.is_read(view[A])


@pytest.mark.parametrize("outdated", [{"marker_detached_at_ms": None}, {"marker_read_at": Point(NEW, 1999)}], ids=str)
def test_a_missing_count_is_requested_again_for_a_limited_time(outdated) -> None:
    view = View(file(), running(**outdated))
    for after_ms in (0, marker_probe.AGAIN_MS, markers.MEASURE_MS - marker_probe.AGAIN_MS):
        assert sent(view, marker_probe.read, A, after_ms=after_ms)
        hear_marker(view)
        assert not sent(view, marker_probe.read, A)
    assert not sent(view, marker_probe.read, A, after_ms=NOW)


def test_with_flushing_a_count_is_requested_for_as_long_as_a_rewrite_takes() -> None:
    view = View(gone(), running(**FLUSHES, aof_rewriting=True, marker_heard_at_ms=NOW))
    assert view.ask(marker_probe.read, view[A], []) == NOW + marker_probe.LATE_AGAIN_MS
    assert sent(view, marker_probe.read, A, after_ms=marker_probe.LATE_AGAIN_MS)


# ---------------------------------------------------------------- closing connections

SHORT, LONG = (o.Stall(DOWN_AFTER_MS - fence.ROUNDING_MS + step, is_in_backlog=False) for step in (-1, 0))
IN_BACKLOG = o.Stall(SHORT.length_ms, is_in_backlog=True)
VOTED = {"leader_epoch": 3, "attempt_at_ms": NOW - FAILOVER_TIMEOUT_MS}


@pytest.mark.parametrize(
    ("master", "vote", "lost", "drops"),
    [
        pytest.param(leading(**CLOSED, stall=SHORT), VOTED, [], True, id="an election"),
        pytest.param(leading(**CLOSED, stall=SHORT), VOTED | {"leader_epoch": 2}, [], False, id="a finished one"),
        pytest.param(leading(**CLOSED, stall=SHORT), VOTED | {"attempt_at_ms": 1}, [], False, id="an expired one"),
        pytest.param(leading(**CLOSED, stall=SHORT, **FOREIGN), VOTED, [], False, id="foreign"),
        pytest.param(leading(stall=SHORT), VOTED, [], False, id="writable"),
        pytest.param(leading(**CLOSED, stall=IN_BACKLOG), {}, [P1, P2], True, id="minority"),
        pytest.param(leading(**CLOSED, stall=IN_BACKLOG), {}, [P1], False, id="majority"),
        pytest.param(leading(**CLOSED, stall=SHORT), {}, [P1, P2], False, id="minority, would need a full sync"),
        pytest.param(leading(stall=LONG), {}, [P1, P2], True, id="minority, down for the others"),
        pytest.param(leading(stall=LONG), {}, [P1], False, id="majority, long stall"),
    ],
)
def test_a_master_that_may_be_replaced_drops_replicas_whose_late_acks_would_reopen_it(
    master, vote, lost, drops
) -> None:
    view = partitioned(View(master, w=1, **vote), *lost)
    assert sent(view, fence_probe.keep_closed) == [fx.DropReplicas(TO_M)] * drops
    assert sent(view, fence_probe.keep_closed) == []


@pytest.mark.parametrize(
    ("fields", "failover", "drops"),
    [
        ({}, None, True),
        ({"good_replicas": 1}, None, False),
        ({"was_master": False}, None, False),
        ({}, switchover(3), False),
    ],
)
def test_a_replaced_master_drops_its_stalled_replicas_but_a_promoted_one_does_not(fields, failover, drops) -> None:
    view = View(leading(), leading(**CLOSED, stall=SHORT, was_master=True) | fields, failover=failover)
    assert sent(view, fence_probe.keep_closed, A) == [fx.DropReplicas(TO_A)] * drops


@pytest.mark.parametrize(("lost", "expected"), [([P1, P2], [6, 1]), ([P1], [])])
def test_a_minority_disconnects_the_clients_after_each_newly_refused_write(lost, expected) -> None:
    view = partitioned(View(leading(**CLOSED), w=1), *lost)

    def drops(count, good_replicas=0):
        view[M].info_text = b"\r\nerrorstat_NOREPLICAS:count=%d\r\n" % count if count else b""
        view[M].durability.good_replicas = good_replicas
        return sent(view, fence_probe.drop_writers)

    assert drops(4) == drops(5, good_replicas=1) == []
    assert [count for count in (5, 6, 6, 0, 1) if drops(count)] == expected


FULL = leading(
    **CLOSED,
    info_text=b"\r\nconnected_clients:100\r\nmaxclients:100\r\n",
    recent_refusals=o.RecentRefusals(maxclients=(NOW,)),
)


def test_clients_that_keep_the_replicas_out_are_disconnected_at_growing_intervals() -> None:
    view = View(FULL | {"listed": (A,)}, following(), following(), w=2)
    seconds = [second for second in range(160) if sent(view, fence_probe.drop_writers, after_ms=1000)]
    assert seconds == [0, 3, 9, 21, 45, 93, 153]


def test_only_the_identified_master_has_its_clients_disconnected() -> None:
    view = View(FULL | {"identified": False}, FULL, following())
    assert sent(view, fence_probe.drop_writers, M) == sent(view, fence_probe.drop_writers, A) == []


@pytest.mark.parametrize(
    "view",
    [
        pytest.param(View(FULL | {"listed": (A,)}, following()), id="enough replicas"),
        pytest.param(View(FULL | {"info_text": b""}, following()), id="free slots"),
        pytest.param(View(FULL | {"recent_refusals": o.RecentRefusals()}, following()), id="no refusal"),
        pytest.param(View(FULL | {"settings": {}}, following()), id="no fence"),
        pytest.param(View(FULL | {"as_master": False}, following()), id="no master"),
        pytest.param(View(FULL | FOREIGN, following()), id="foreign"),
        pytest.param(View(FULL, following(), overrides=[Pause()]), id="paused"),
        pytest.param(View(FULL, following(), running(), w=2), id="too few replicas would connect"),
        pytest.param(View(FULL, following(loading=True), following(**FOREIGN), following(s_down=True), w=1), id="none"),
    ],
)
def test_clients_stay_connected_unless_their_slots_would_open_the_fence(view) -> None:
    assert sent(view, fence_probe.drop_writers) == []


# ---------------------------------------------------------------- settings


def read_settings(s, master, observed, effects):
    return fence_probe.ask(s, observed, effects)


def read_title(s, master, observed, effects):
    return fence_probe.ask_title(s, observed, effects)


@pytest.mark.parametrize("flaw", [FOREIGN, {"loading": True}], ids=str)
def test_a_foreign_or_loading_server_is_not_asked_for_its_settings(flaw) -> None:
    assert sent(View(leading(**flaw), w=1), read_settings) == []


@pytest.mark.parametrize("w", [0, 1])
@pytest.mark.parametrize("is_fenced", [False, True])
def test_settings_count_once_all_are_read_and_are_read_again_sooner_while_they_must_change(w, is_fenced) -> None:
    view = View(leading(), w=w)
    known = view[M].durability
    title, values = ("x unfenced=0,10,10", fence.settings(1)) if is_fenced else ("x", originals.DEFAULTS)
    (request,) = sent(view, read_settings)
    for name, value in ((TITLE_SETTING, title), *((name, values[name]) for name in request.names)):
        assert not known.settings_are_current
        affected = fence_probe.answered(view.s, i.SettingHeard(TO_M, name, value))
    assert (affected, known.settings_are_current, known.settings_read_at_ms) == ((NAME,), True, NOW)
    period_ms = view.s.state.timing.info_period_ms if is_fenced == bool(w) else fence_probe.REREAD_MS
    assert view.ask(read_settings, view[M], []) == NOW + period_ms
    assert not sent(view, read_settings, after_ms=period_ms - 1)
    assert sent(view, read_settings, after_ms=1) == [request]


@pytest.mark.parametrize(("set_at_ms", "expected"), [(None, ""), (NOW, "NOPERM")])
def test_reading_the_settings_does_not_hide_a_failure_to_set_them(set_at_ms, expected) -> None:
    view = View(leading(settings_set_at_ms=set_at_ms), w=1)
    fence_probe.answered(view.s, i.SettingHeard(TO_M, error="NOPERM"))
    fence_probe.answered(view.s, i.SettingHeard(TO_M, fence_probe.NAMES[-1], "1"))
    assert view[M].durability.settings_error == expected


def test_the_title_of_one_server_shows_whether_all_are_part_of_an_import() -> None:
    view = View(leading(), following())
    for stage, expected in (("copying", True), ("finished", False)):
        fence_probe.answered(view.s, i.SettingHeard(TO_M, TITLE_SETTING, f"x migration=0,{stage},{UNLISTED},2,"))
        assert view[M].is_in_import is view[A].is_in_import is expected


@pytest.mark.parametrize(
    ("fields", "is_asked"),
    [({}, False), ({"run_id_changed_at_ms": NOW}, True), ({"settings": {TITLE_SETTING: "x unrestored=replica"}}, True)],
)
def test_in_default_mode_the_title_is_read_after_a_restart_or_a_skipped_restore(fields, is_asked) -> None:
    view = View(leading(polling=o.Probe(sent_at_ms=NOW), **fields), w=0)
    assert sent(view, read_title) == [fx.ReadSettings(TO_M, ())] * is_asked
    assert sent(view, read_title) == []


@pytest.mark.parametrize(("started_at_s", "is_own"), [(None, True), (30, True), (90, True), (29, False), (91, False)])
def test_the_notes_of_another_process_are_dropped_however_they_arrive(started_at_s, is_own) -> None:
    title = "position=2:1000+5 since=50,noted=60 flushes=1,complete=1,started=60 stopped=clean,started=60 restored=60"
    title += " provenance=7:1,started=60 relay=9379"
    start = FileStart(seen_at_ms=NOW, entry=ENTRIES[-1], writer=M, has_only_file=True)
    view = View(file(file_start=start, started_at_s=started_at_s))
    fence_probe.answered(view.s, i.SettingHeard(TO_M, TITLE_SETTING, title))
    marker_probe.heard(view.s, i.MarkerHeard(TO_M, with_notes(LATER, title)))
    assert view[M].notes == start.notes == (Title.parse(title) if is_own else Title(title, relay_port=9379))
    assert view[M].durability.marker == with_notes(LATER, title * is_own)


@pytest.mark.parametrize(
    ("reply", "expected"), [({"name": TITLE_SETTING, "value": "x"}, "x"), ({"error": "NOPERM"}, "")]
)
def test_a_loss_report_uses_the_first_title_after_a_start_from_a_file(reply, expected) -> None:
    start = FileStart(seen_at_ms=NOW, entry=ENTRIES[-1], writer=M, has_only_file=True)
    view = View(file(file_start=start), w=0)
    assert sent(view, read_title) == [fx.ReadSettings(TO_M, ())]
    assert sent(view, read_title) == []
    for fields in ({"name": fence.REQUIRED, "value": "1"}, reply, {"name": TITLE_SETTING, "value": "later"}):
        fence_probe.answered(view.s, i.SettingHeard(TO_M, **fields))
    assert start.notes.source == expected


def test_a_sentinel_remembers_that_clients_have_used_wait() -> None:
    view = View(leading(), w=1)
    for has_waits, expected in ((False, False), (True, True), (False, True)):
        fence_probe.answered(view.s, i.SettingHeard(TO_M, fence.UNSAVED, "no", has_waits=has_waits))
        assert view.watched.lineage.uses_wait is expected


def test_a_late_reply_of_a_forgotten_server_is_ignored() -> None:
    s = View(leading(), w=1).s
    assert fence_probe.answered(s, i.SettingHeard(TO_A, TITLE_SETTING, "x")) is None
    assert marker_probe.heard(s, i.MarkerHeard(TO_A, MarkerReading())) is None
    assert marker_probe.written(s, i.MarkerWritten(TO_A)) is None
