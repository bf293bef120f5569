"""What keeps two masters apart (`fence.py`, `originals.py`, `detach_address.py`, `unsettled.py` of durable mode)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    A_BY_NAME,
    LONG_AGO,
    NOW,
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
    running,
    silent,
    wiped,
)
from tests.unit.model.given import NAME, P1, given, master_info, replica_info
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.observations import NEVER_MS, Contact, Restart
from trio_sentinel.model.observe.history.durability import note_fence
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.durable import (
    detach_address,
    fence,
    originals,
    unsettled,
)
from trio_sentinel.model.settings import Detect, ExtraSettings
from trio_sentinel.model.values import Address


def settings(replicas, lag, ping, title=None):
    values = {"min-replicas-to-write": replicas, "min-replicas-max-lag": lag, "repl-ping-replica-period": ping}
    return {name: str(value) for name, value in (values | {TITLE_SETTING: title}).items() if value is not None}


@pytest.mark.parametrize("w", [1, 2])
def test_a_fence_needs_w_replicas_and_both_periods(w) -> None:
    found = settings(w, 2, 1, "{title}"), settings(w - 1, 2, 1), settings(w, 10, 1), settings(w, 2, 10), {}
    view = View(*(running(settings=one) for one in found), w=w)
    assert [one for one in (M, A, B, C, D) if view.ask(fence.is_set, view[one])] == [M]


@pytest.mark.parametrize("w", [1, 2])
def test_only_a_master_with_w_replicas_is_writable(w) -> None:
    view = View(leading(good_replicas=w), leading(good_replicas=w - 1), running(good_replicas=w), w=w)
    assert [one for one in (M, A, B) if view.ask(fence.is_writable, view[one])] == [M]


@pytest.mark.parametrize(
    ("fields", "is_unsaved"),
    [
        ({}, False),
        ({"settings_error": "ERR Rewriting config file: Permission denied"}, True),
        ({"settings_error": "NOPERM"}, False),
        ({"settings": {fence.UNSAVED: "yes"}}, True),
        ({"settings": {fence.UNSAVED: "yes"}, "has_config_file": False}, False),
    ],
)
def test_a_fence_that_could_not_be_saved_is_noticed(fields, is_unsaved) -> None:
    assert fence.is_unsaved(View(running(**fields))[M]) is is_unsaved


def test_the_fence_closes_four_seconds_after_the_last_contact_of_any_replica() -> None:
    early, late = (running(contact=Contact(M, at_ms, linked=True)) for at_ms in (NOW - 900, NOW))
    servers = silent(), early, late, early, leading()
    assert View(*servers).ask(fence.closed_at_ms, [A, B, C, D]) == NOW + 4000
    view = View(*servers, detect=Detect(wait_for_fence=False))
    assert view.ask(fence.closed_at_ms, [A, B, C, D]) == 0
    assert not view.ask(fence.have_masters_stopped, [A, B, C, D])


@pytest.mark.parametrize(("lag_ms", "is_stalled"), [(1000, False), (2000, True)])
def test_a_missed_acknowledgement_of_the_second_replica_is_noticed_before_the_fence_closes(lag_ms, is_stalled) -> None:
    view = View(leading(), following(), following(), w=2)
    view.ask(note_fence, view[M], master_info(replicas=(A, B), heard_ago_ms=(0, lag_ms), good_replicas=2))
    assert (view[M].durability.stall is not None) is is_stalled


def test_a_replica_can_be_heard_for_three_seconds_longer_than_its_info_suggests() -> None:
    kit = given(extras=ExtraSettings(durable={NAME: 1}))
    kit.info(A, replica_info(master_silent_ms=5000))
    s = situation_at(kit.engine.state, kit.engine.observations, kit.now_ms)
    assert fence.closed_at_ms(s, kit.master, [A]) == kit.now_ms - 5000 + 3000 + 4000


@pytest.mark.parametrize(
    ("master", "source", "linked", "has_stopped"),
    [
        pytest.param(running(), M, True, True, id="detached"),
        pytest.param(gone(), M, False, True, id="crashed"),
        pytest.param(file(loading=True), M, False, True, id="restarting"),
        pytest.param(silent(), M, False, False, id="partitioned"),
        pytest.param(silent(has_restarted=True), M, False, False, id="restarted long ago"),
        pytest.param(leading(loading=True), M, False, False, id="reloading"),
        pytest.param(gone(), M, True, False, id="behind a firewall"),
        pytest.param(gone(), A_BY_NAME, False, False, id="a replica has followed another master"),
        pytest.param(running(), A, False, False, id="the same, and the master is detached"),
        pytest.param(silent(), Address("127.0.0.3", 0), False, False, id="first seen detached"),
        pytest.param(running(), Address("127.0.0.3", 0), False, True, id="the same, and so is the master"),
    ],
)
def test_the_wait_is_skipped_only_for_a_master_that_is_known_to_have_stopped(
    master, source, linked, has_stopped
) -> None:
    view = View(master, silent(), running(contact=Contact(source, NOW, linked)), leading())
    assert view.ask(fence.have_masters_stopped, view.detached) is has_stopped
    assert view.ask(fence.closed_at_ms, view.detached) == (0 if has_stopped else NOW + 4000)


@pytest.mark.parametrize(
    ("report", "has_stopped"),
    [
        pytest.param({"answering": (A,)}, True, id="it has lost the server too"),
        pytest.param({"answering": (M, A)}, False, id="it reaches the server"),
        pytest.param({"is_down": True}, False, id="it is rejected too"),
        pytest.param(None, False, id="it has reported nothing"),
    ],
)
def test_a_refusal_replaces_the_fence_only_if_the_sentinel_on_that_host_agrees(report, has_stopped) -> None:
    view = View(gone(), running(contact=Contact(M, NOW, linked=False)), silent())
    view.master.peers[P1].address = M._replace(port=26379)
    if report is not None:
        view.with_report(M, A, **report)
    assert view.ask(fence.have_masters_stopped, view.detached) is has_stopped


# ---------------------------------------------------------------- the operator's own settings


def test_the_operators_settings_are_noted_once() -> None:
    assert originals.noting(settings(1, 7, 5, "x relay=9")) == {TITLE_SETTING: "x relay=9 unfenced=1,7,5"}
    for found in (settings(2, 2, 1, "x unfenced=1,7,5"), settings(1, 7, 5), settings(1, None, 5, "x")):
        assert originals.noting(found) == {}


@pytest.mark.parametrize(
    ("found", "restored"),
    [
        pytest.param(settings(2, 2, 1, "x unfenced=1,7,5 relay=9"), settings(1, 7, 5, "x relay=9"), id="noted"),
        pytest.param(settings(2, 2, 1), settings(0, 10, 10), id="without a note"),
        pytest.param(settings(1, 2, 10), {}, id="other periods"),
        pytest.param(settings(0, 2, 1), {}, id="no replicas"),
        pytest.param(settings(None, 2, 1), {}, id="not reported"),
        pytest.param(settings(3, 8, None, "x unfenced=1,7,5"), settings(3, 8, None, "x"), id="changed since"),
        pytest.param(settings(2, 2, 1, "x unfenced=1,2,1"), settings(1, 2, 1), id="the operator's own fence"),
        pytest.param(settings(1, 2, 1, "x unfenced=1,2,1"), {}, id="the same, already restored"),
    ],
)
def test_leaving_durable_mode_keeps_the_operators_own_protection(found, restored) -> None:
    assert originals.restoring(found) == restored


# ---------------------------------------------------------------- detached servers


@pytest.mark.parametrize(
    ("epoch", "host"),
    [(0, "127.0.0.0"), (0x0102FF, "127.1.2.255"), (0xFEC864, "127.254.200.100"), (2**24 + 3, "127.0.0.3")],
)
def test_every_sentinel_reads_the_leaders_epoch_from_a_detached_server(epoch, host) -> None:
    assert detach_address.mark(epoch) == Address(host, 0)
    for distance in (0, 5, -5, 2**23, 1 - 2**23):
        assert detach_address.detached_in(View(running(master_host=host))[M], epoch + distance) == epoch


@pytest.mark.parametrize(
    "fields",
    [{"master_port": 6379}, {"master_host": "10.0.0.3"}, {"master_host": "127.0.0.3.example"}, {"as_master": True}],
)
def test_a_server_that_can_still_receive_writes_is_not_detached(fields) -> None:
    server = View(running(**fields))[M]
    assert not detach_address.is_detached(server)
    assert detach_address.detached_in(server, 3) is None


# ---------------------------------------------------------------- elections while the master answers


def election_at_ms(*servers, **fields):
    return View(*servers, **fields).ask(unsettled.unsettled_at_ms)


def test_a_detached_master_needs_an_election_once_it_can_be_compared() -> None:
    assert election_at_ms(running(conf_changed_at_ms=NOW - 1), running(), overrides=[Pause()]) == NOW - 1
    for master in (running(loading=True), running(foreign_reason="other"), running(info_at_ms=None), following(of=A)):
        assert election_at_ms(master, running()) == NEVER_MS


def test_a_restarted_master_needs_an_election_before_its_replicas_copy_it() -> None:
    assert election_at_ms(leading(restart=Restart(NOW - 1, NOW, None)), following()) == NOW - 1
    assert election_at_ms(leading(restart=Restart(LONG_AGO, LONG_AGO, None)), following()) == NEVER_MS


def test_the_work_of_a_dead_leader_is_finished_unless_that_would_stop_a_writable_master() -> None:
    assert election_at_ms(leading(), running(), running(conf_changed_at_ms=NOW)) == LONG_AGO + 1000
    assert election_at_ms(leading(), running(), running(), overrides=[Pause()]) == NEVER_MS
    assert election_at_ms(leading(), running(), running(), config_epoch=3) == NEVER_MS
    assert election_at_ms(leading(), wiped(), silent()) == NEVER_MS
    assert election_at_ms(leading(good_replicas=0), wiped(), silent()) == LONG_AGO + 1000


@pytest.mark.parametrize("w", [1, 2])
def test_a_master_with_too_few_replicas_gets_stray_ones_back_by_an_election(w) -> None:
    fenced, stray = leading(good_replicas=w - 1), following(of=UNLISTED)
    assert election_at_ms(fenced, stray, stray | {"conf_changed_at_ms": NOW}, w=w) == LONG_AGO + 3000
    assert election_at_ms(fenced, stray, w=w, role_since_ms=NOW, config_epoch=0) == NOW + 3000
    assert election_at_ms(fenced, stray | {"ping_since_ms": LONG_AGO}, w=w) == NEVER_MS
    assert election_at_ms(leading(good_replicas=w), stray, w=w) == NEVER_MS


def test_an_election_does_not_abort_a_resynchronisation_that_will_make_the_master_writable() -> None:
    def at_ms(stray=None, listed=(A,), good_replicas=0, w=1, **fields):
        arriving = following(**{"master_link_up": False, "syncing_at_ms": NOW, "linked_at_ms": NOW - 60_000} | fields)
        master = leading(good_replicas=good_replicas, listed=listed)
        return election_at_ms(master, arriving, stray or wiped(master_host=UNLISTED.host, master_port=1), w=w)

    soon, later = LONG_AGO + unsettled.STRAY_MS, NOW + unsettled.RESYNC_PAUSE_MS
    assert at_ms() == at_ms(master_link_up=True) == at_ms(w=2, good_replicas=1) == later
    assert at_ms(syncing_at_ms=0, conf_changed_at_ms=NOW) == later, "its snapshot has not begun"
    assert at_ms(sync_failed_at_ms=NOW - 2, linked_at_ms=NOW - 1) == later, "that was another resynchronisation"
    assert at_ms(syncing_at_ms=0, conf_changed_at_ms=NOW, master_link_up=True) == soon, "it has needed no snapshot"
    assert at_ms(sync_failed_at_ms=NOW - 1) == at_ms(listed=()) == at_ms(w=2) == at_ms(w=3) == soon
    assert at_ms(linked_at_ms=LONG_AGO) == LONG_AGO + unsettled.RESYNC_LIMIT_MS, "its snapshot hangs"
    assert at_ms(stray=following(of=UNLISTED)) == soon, "the stray can confirm writes immediately"
    assert at_ms(stray=following(3000, of=UNLISTED)) == soon, "the stray has writes that the master lacks"


@pytest.mark.parametrize(
    ("syncing", "is_linked", "has_failed"), [(True, False, False), (False, True, False), (False, False, True)]
)
def test_a_resynchronisation_has_failed_if_it_ends_without_a_link(syncing, is_linked, has_failed) -> None:
    kit = given()
    kit.info(A, replica_info(master_link_up=False))
    kit.info(A, replica_info(master_link_up=False, syncing=True))
    kit.info(A, replica_info(master_link_up=is_linked, syncing=syncing))
    s = situation_at(kit.engine.state, kit.engine.observations, kit.now_ms)
    assert (s.server(kit.master, A).sync_failed_at_ms == kit.now_ms) is has_failed
