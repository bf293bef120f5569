"""What a sentinel in durable mode sends to the servers between failovers (`model/decide/durable.py`)."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import NOW, A, B, M, View, following, leading, running
from tests.unit.model.given import ME, NAME, P1, peer_address
from trio_sentinel.model import events as e
from trio_sentinel.model.decide import durable
from trio_sentinel.model.observations import Restart
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.records.title import TITLE_SETTING
from trio_sentinel.model.servers.durable import detach_address, fence, membership
from trio_sentinel.model.values import Hello

OWN = {fence.REQUIRED: "0", "min-replicas-max-lag": "7", "repl-ping-replica-period": "5", TITLE_SETTING: "x"}
NOTE = {TITLE_SETTING: "x unfenced=0,7,5"}
READ = {"settings_are_current": True, "settings_read_at_ms": NOW}
UNFENCED, FENCED = READ | {"settings": OWN}, READ | {"settings": fence.settings(1) | NOTE}
REFUSED = {"settings_error": "NOPERM", "logged_error": "NOPERM"}
UNSAVED = READ | {"settings": FENCED["settings"] | {fence.UNSAVED: "yes"}}
SETTING_AND_LIFTING = pytest.mark.parametrize(("w", "found"), [(1, UNFENCED), (0, FENCED)], ids=["set", "lift"])


def agreed(*servers, **fields) -> View:
    """A peer has just advertised the same master, which makes a majority."""
    view = View(*servers, **fields)
    opinion, peer = view.watched.opinions[P1], peer_address(P1)
    about = {"master": NAME, "master_host": M.host, "master_port": M.port, "config_epoch": view.master.config_epoch}
    opinion.known_hello = Hello(host=peer.host, port=peer.port, run_id=P1, current_epoch=3, **about)
    opinion.hello_at_ms = NOW
    return view


def detached_in(epoch, **fields):
    return running(master_host=detach_address.mark(epoch).host, **fields)


def sent(view: View) -> list:
    return list(view.ask(durable.check))


def told(view: View) -> list:
    return [event.address for event in sent(view)]


def test_a_sentinel_adopts_the_highest_epoch_of_its_own_detached_servers() -> None:
    (event,) = sent(View(detached_in(5), detached_in(7), detached_in(9, foreign_reason="other data")))
    assert (type(event), event.epoch) == (e.EpochRaised, 7)


# ---------------------------------------------------------------- attaching


def test_a_detached_server_is_attached_to_the_master_of_its_epoch() -> None:
    (event,) = sent(View(leading(), detached_in(2), following()))
    assert (type(event), event.address, event.to, event.epoch) == (e.ServerAttached, A, M, 2)


@pytest.mark.parametrize(
    "server",
    [
        pytest.param(detached_in(3), id="held by a newer leader"),
        pytest.param(detached_in(2, foreign_reason="other data"), id="foreign"),
        pytest.param(detached_in(2, ping_since_ms=NOW - 1000), id="busy"),
        pytest.param(following(of=B, failover_state="failover-in-progress"), id="handing over"),
        pytest.param(leading(), id="a master, whose writes may be salvaged"),
    ],
)
def test_a_stray_server_that_others_may_be_handling_is_not_attached(server) -> None:
    assert told(agreed(leading(), server, following())) == []


def test_nothing_is_attached_to_a_master_that_is_down() -> None:
    assert told(agreed(leading(), detached_in(2), following(), s_down=True)) == []


def test_only_a_majority_takes_a_replica_away_from_another_master() -> None:
    servers = leading(), following(of=B), following()
    assert (told(View(*servers)), told(agreed(*servers))) == ([], [A])


@pytest.mark.parametrize(
    ("voted_for", "ago_ms", "expected"),
    [(P1, durable.LEADER_MS - 1, []), (P1, durable.LEADER_MS, [A]), (ME, 0, [A]), (None, 0, [A])],
)
def test_the_leader_gets_the_first_chance_to_attach_the_servers(voted_for, ago_ms, expected) -> None:
    view = View(leading(), detached_in(2), following(), voted_for=voted_for, role_since_ms=NOW - ago_ms)
    assert told(view) == expected


@pytest.mark.parametrize(
    ("gap_ms", "changed_ago_ms", "expected"), [(501, 500, [B]), (500, 500, [A, B]), (501, 499, [A, B])]
)
def test_a_server_that_has_ignored_the_command_gets_it_again_after_a_pause(gap_ms, changed_ago_ms, expected) -> None:
    times = {"corrected_at_ms": NOW - 500, "correction_gap_ms": gap_ms, "conf_changed_at_ms": NOW - changed_ago_ms}
    assert told(View(leading(), detached_in(2, **times), detached_in(2))) == expected


# ---------------------------------------------------------------- setting and lifting the fence


@pytest.mark.parametrize("w", [1, 2])
def test_each_server_gets_the_fence_for_w_replicas_and_a_note_of_its_own_settings(w) -> None:
    events = sent(agreed(leading(**UNFENCED), following(), following(**UNFENCED), w=w))
    assert [(one.address, one.restarts_detached) for one in events] == [(M, True), (B, False)]
    assert all((one.replicas, dict(one.settings)) == (w, fence.settings(w) | NOTE) for one in events)


def test_turning_durable_mode_off_restores_the_settings_of_each_server() -> None:
    events = sent(View(leading(**FENCED), following(**UNFENCED), following(**FENCED), w=0))
    assert [(one.address, one.restarts_detached) for one in events] == [(M, False), (B, False)]
    assert all((one.replicas, dict(one.settings)) == (0, OWN) for one in events)


@pytest.mark.parametrize(("w", "expected"), [(1, []), (2, [A])])
def test_a_fence_is_replaced_when_w_changes(w, expected) -> None:
    server = following(**FENCED | {"settings_read_at_ms": NOW - 1})
    assert told(View(leading(), server, following(), w=w)) == expected


def test_a_sentinel_without_the_durable_setting_leaves_the_fence_alone() -> None:
    view = View(leading(**FENCED), w=0)
    view.s.state.extras.durable.clear()
    assert told(view) == []


def test_the_fence_stays_while_any_peer_is_in_durable_mode() -> None:
    assert told(View(leading(**FENCED), w=0).with_report(M)) == []


@pytest.mark.parametrize(("left_ms", "expected"), [(1, []), (0, [M])])
def test_a_sentinel_that_has_just_started_waits_for_its_peers_before_it_lifts_the_fence(left_ms, expected) -> None:
    view = View(leading(**FENCED), w=0)
    view.watched.since_ms = NOW - membership.INFORMED_MS + left_ms
    assert told(view) == expected


@SETTING_AND_LIFTING
def test_no_setting_is_changed_during_a_pause(w, found) -> None:
    assert told(View(leading(), following(**found), w=w, overrides=[Pause()])) == []


@SETTING_AND_LIFTING
@pytest.mark.parametrize(
    "flaw",
    [{"foreign_reason": "other data"}, {"settings_are_current": False}, {"settings_read_at_ms": NOW - 1}],
    ids=str,
)
def test_settings_are_changed_only_on_our_own_servers_and_right_after_reading_them(w, found, flaw) -> None:
    assert told(View(leading(), following(**found | flaw), following(**found), w=w)) == [B]


@SETTING_AND_LIFTING
def test_a_refusal_is_reported_once_and_retried_later(w, found) -> None:
    def after(ago_ms, **fields):
        return sent(View(leading(), following(**found | REFUSED | fields, settings_set_at_ms=NOW - ago_ms), w=w))

    assert [(one.address, one.error) for one in after(0, logged_error="")] == [(A, "NOPERM")]
    assert after(durable.REFUSED_MS - 1) == []
    assert [one.repeated for one in after(durable.REFUSED_MS)] == [True]
    assert [one.repeated for one in after(0, settings_error="")] == [False]


def test_a_failed_save_is_retried_on_a_master_only_if_its_fence_must_change() -> None:
    servers = leading(**UNSAVED), following(**UNSAVED), following(**UNSAVED, settings_set_at_ms=NOW)
    assert (told(agreed(*servers)), told(agreed(*servers, w=2))) == ([A], [M, A])


def test_a_master_that_has_refused_a_part_of_the_command_gets_it_again() -> None:
    assert told(agreed(leading(**FENCED, **REFUSED), w=1)) == [M]


@pytest.mark.parametrize(
    "view",
    [
        pytest.param(View(leading(**UNFENCED), w=1), id="no majority"),
        pytest.param(agreed(leading(**UNFENCED), w=1, s_down=True), id="down"),
        pytest.param(agreed(leading(**UNFENCED, failover_state="waiting-for-sync"), w=1), id="handing over"),
        pytest.param(agreed(leading(**UNFENCED, restart=Restart(NOW, NOW, None)), w=1), id="just restarted"),
        pytest.param(agreed(leading(), leading(**UNFENCED)), id="replaced"),
    ],
)
def test_a_master_whose_role_is_in_doubt_is_not_reconfigured(view) -> None:
    assert told(view) == []


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        pytest.param({"has_config_file": False}, False, id="no file"),
        pytest.param({"settings_set_at_ms": NOW - durable.REFUSED_MS}, False, id="a retry"),
        pytest.param({"settings_set_at_ms": NOW - 2 * durable.REFUSED_MS}, True, id="a later change"),
        pytest.param({"settings_set_at_ms": NOW - 1, "seen_at_ms": NOW - 1}, False, id="the same process"),
        pytest.param({"settings_set_at_ms": NOW - 1, "seen_at_ms": NOW}, True, id="a new process"),
    ],
)
def test_a_master_is_made_to_restart_detached_without_disconnecting_its_clients_repeatedly(fields, expected) -> None:
    (event,) = sent(agreed(leading(**UNFENCED, **fields), w=1))
    assert event.restarts_detached is expected
