"""Examples of each step of the choice in durable mode (`model/servers/durable/choice.py`), at its edge."""

from __future__ import annotations

import pytest

from tests.unit.model.durable_views import (
    EARLIER,
    FLUSHES,
    NOW,
    OLD_MARKER,
    OTHER,
    TOOL,
    UNLISTED,
    A,
    B,
    C,
    D,
    M,
    View,
    dump,
    file,
    flushed,
    following,
    gone,
    leading,
    result,
    resynchronised,
    running,
    silent,
    wiped,
)
from trio_sentinel.model.observations import HostSilence, Restart
from trio_sentinel.model.reasons.reason import Code
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.servers.durable import (
    choice,
)
from trio_sentinel.model.settings import Detect, Zones

RESTART = Restart(NOW, NOW, None)


@pytest.mark.parametrize(
    "flaw",
    [
        {"ping_since_ms": NOW - 1001},
        {"ping_since_ms": NOW - 300, "host_silence": HostSilence(NOW - 300, NOW, 3)},
        {"loading": True},
        {"denied_commands": ("NOPERM",)},
        {"ping_error": "BUSY"},
        {"identified": False},
        {"foreign_reason": "other data"},
        {"data": None},
    ],
)
def test_a_server_that_cannot_be_detached_is_not_counted_on(flaw) -> None:
    view = View(running(), running(**flaw), running(ping_since_ms=NOW - 1000), detect=Detect(host_after=0.3))
    assert view.detached == [M, B]


def test_a_slow_server_gets_more_time_after_an_attempt_has_timed_out() -> None:
    assert View(gone(), running(ping_since_ms=NOW - 2000), running(), timeouts=1).detached == [A, B]


def test_a_forecast_can_leave_out_the_master() -> None:
    view = View(leading(), following(), following())
    assert view.ask(choice.expected).address == M
    assert view.ask(choice.expected, master_lost=True).address == A


def test_at_most_w_servers_may_be_missing() -> None:
    assert result(silent(), running(), running(2001)) == B
    assert result(gone(), gone(), running()) is Code.MISSING_REPLICA
    assert result(silent(), silent(), running(), running(), running(2001)) == D
    assert result(gone(), gone(), gone(), running(), running()) is Code.MISSING_REPLICA
    assert result(gone(), gone(), running(), running(), running(), w=1) is Code.MISSING_REPLICA
    assert result(gone(), w=1) is Code.MISSING_REPLICA


@pytest.mark.parametrize("restarted", [wiped(), dump(), resynchronised(), file(marker=None), file(marker=OLD_MARKER)])
def test_a_server_that_may_have_lost_data_is_no_substitute_for_a_missing_one(restarted) -> None:
    assert result(gone(), restarted, running(2001)) is Code.MISSING_REPLICA
    assert result(gone(), restarted, running(2001), running(2001), running(2001)) == B
    assert result(gone(), restarted, gone(), running(), running()) is Code.MISSING_REPLICA


def test_the_tools_of_one_host_can_have_given_all_w_confirmations() -> None:
    assert result(gone(), running(), running(), readers=(TOOL,)) is Code.MISSING_REPLICA
    assert result(gone(), *[running()] * 4, readers=(TOOL,)) is Code.MISSING_REPLICA
    assert result(running(), *[running()] * 4, readers=(TOOL,)) == M


def test_a_master_that_may_run_is_not_replaced_while_w_replicas_could_return_to_it() -> None:
    assert result(silent(), silent(), running(), superseded=(A,)) is Code.UNFENCED_REPLICA
    assert result(gone(), silent(), running(), superseded=(A,)) == B
    assert result(silent(), silent(), silent(), running(), running(), superseded=(A,)) is Code.UNFENCED_REPLICA
    assert result(gone(), silent(), silent(), running(), running(), superseded=(A,)) == C
    view = View(silent(), running(), running()).with_report(UNLISTED, superseded=(UNLISTED,))
    assert view.result is Code.UNFENCED_REPLICA


def test_only_replicas_without_writes_of_their_own_are_offered_for_removal() -> None:
    found = View(silent(), silent(), silent(), running(), running(), superseded=(B,)).choice
    assert (found.forgettable, found.refusal.fields["servers"]) == ((B,), f"{A}, {B}")
    view = View(silent(), silent(), running(), superseded=(A,)).with_report(UNLISTED, superseded=(UNLISTED,))
    assert view.choice.forgettable == ()  # that would not end the refusal


# ---------------------------------------------------------------- waits


def test_a_missing_server_has_ten_seconds_to_return_after_a_power_failure() -> None:
    def after(ago_ms):
        return View(gone(), file(1, seen_at_ms=NOW - ago_ms), file(2))

    assert after(9999).result is Code.AWAITS_HOLDER
    assert after(9999).choice.refusal.fields == {"servers": str(M), "left": "1 ms"}
    assert after(10_000).result == (B, f"the last second on {M}")
    assert result(gone(), gone(), file(), file(1), file()) == (C, f"the last second on {M}, {A}")
    assert result(gone(), gone(), gone(), file(), file()) is Code.MISSING_REPLICA


def test_no_server_is_awaited_that_cannot_have_a_confirmed_write_alone() -> None:
    assert result(gone(), flushed(1, seen_at_ms=NOW), flushed(2)) == B
    assert result(gone(), file(seen_at_ms=NOW), running(), running(), running()) == B
    assert result(file(seen_at_ms=NOW), file(), file(1)) == B


def test_a_server_that_is_loading_is_awaited() -> None:
    assert result(running(loading=True), file(), file()) is Code.AWAITS_LOAD
    assert result(file(), running(loading=True), file()) is Code.AWAITS_LOAD
    assert result(gone(loading=True), file(seen_at_ms=NOW), file()) is Code.AWAITS_HOLDER
    assert result(running(identified=False), file(), file()) is Code.AWAITS_HOLDER


def test_a_server_that_is_known_to_run_is_never_given_up() -> None:
    assert result(silent(rejected_at_ms=NOW), file(), file()) is Code.MISSING_REPLICA


def test_the_count_of_a_running_server_is_awaited_only_if_it_can_decide() -> None:
    def after(ago_ms, tail):
        return View(file(tail), file(0, EARLIER), running(marker_detached_at_ms=NOW - ago_ms))

    assert after(2999, 1).result is Code.AWAITS_POSITION
    assert after(2999, 1).choice.refusal.fields == {"servers": str(B), "left": "1 ms"}
    assert after(3000, 1).result == (B, "1.0 kB of writes")
    assert after(0, 0).result == B
    assert View(*[file(None)] * 3, running(tail=5), running(marker_detached_at_ms=NOW)).choice.address == C
    assert after(0, None).result == (B, "the writes since the last position marker")


def test_with_flushing_nothing_is_guessed_that_a_missing_server_could_settle() -> None:
    rewritten = [flushed(1, rewritten=True), flushed(2, rewritten=True)]
    assert result(gone(), *rewritten) is Code.UNCOMPARED_FILES
    assert View(wiped(), *rewritten).choice.address == B
    doubt = f"the writes since the last position marker, and the last second on {M}"
    assert result(gone(), file(1, rewritten=True), file(2, rewritten=True)) == (B, doubt)


def test_an_election_is_held_if_only_the_detach_can_bring_the_counts() -> None:
    assert View(gone(), flushed(1), following()).ask(choice.blocker) is None
    assert result(gone(), flushed(1), running()) is Code.UNCOMPARED_FILES


def test_with_flushing_no_master_is_chosen_that_could_confirm_a_write_without_any_disk() -> None:
    rewriting = running(2001, aof_rewriting=True, **FLUSHES)
    assert result(gone(), rewriting, rewriting) is Code.AWAITS_REWRITE
    assert result(gone(), rewriting, running()) == A
    assert result(gone(), rewriting, running(2001)) == B
    assert result(gone(), rewriting, following(aof_rewriting=True, **FLUSHES)) == A  # it is not counted yet
    assert result(gone(), gone(), rewriting, rewriting, running()) == B
    assert result(gone(), rewriting, rewriting, rewriting, running()) is Code.AWAITS_REWRITE


def test_a_restarted_master_gets_an_election_even_if_no_server_can_be_chosen() -> None:
    assert View(leading(intact=False), gone(), following()).ask(choice.blocker).code == "missing-replica"
    assert View(leading(intact=False, restart=RESTART), gone(), following()).ask(choice.blocker) is None


# ---------------------------------------------------------------- among the complete servers


def test_priority_decides_only_between_replicas_that_have_every_confirmed_write() -> None:
    assert result(gone(), running(), running(priority=1)) == B
    found = View(gone(), running(2001), running(priority=1)).choice
    assert (found.address, found.preferred, list(found.not_chosen)) == (A, B, [B])
    found = View(file(), running(tail=1), file(2, priority=1)).choice
    assert (found.address, found.preferred, list(found.not_chosen)) == (B, None, [A])
    assert found.not_chosen[A].text == Code.LACKS_CONFIRMED.text


def test_a_complete_master_stays_unless_a_replica_is_better_to_continue_from() -> None:
    assert result(running(), running(), running()) == M
    assert result(running(2001), running(), running()) == M
    assert result(dump(2001), running(), running()) == M
    assert result(dump(), running(), running()) == A
    assert result(running(), running(2001), running()) == A
    assert result(file(1), file(1), file(1)) == M
    assert result(file(1), file(), running(tail=1)) == B


def test_among_equals_a_restarted_master_that_no_peer_reaches_comes_last() -> None:
    def master(tail=0, seen_at_ms=NOW - 3000, reached_at_ms=NOW - 3001):
        return file(tail, seen_at_ms=seen_at_ms, reached_by_peer_at_ms=reached_at_ms)

    assert result(master(), file(), file()) == A
    assert result(master(), file(), file(), peers={}) == M
    for better in (master(tail=1), master(seen_at_ms=NOW - 2999), master(reached_at_ms=NOW - 3000)):
        assert result(better, file(), file()) == M


def test_a_complete_replica_is_promoted_even_if_it_is_empty_or_already_a_master() -> None:
    assert result(gone(), running(2001, keys=0), running()) == A
    assert result(gone(), leading(2001), running()) == A


def test_a_replica_whose_info_is_too_old_is_not_promoted() -> None:
    assert View(gone(), running(2001, info_at_ms=NOW - 5001), running()).choice.address == B


def test_a_drained_replica_is_promoted_only_for_its_data() -> None:
    assert result(gone(), running(), running(), overrides=[Drain(host=A.host)]) == B
    assert result(gone(), running(2001), running(), overrides=[Drain(host=A.host)]) == A


@pytest.mark.parametrize("overrides", [(), (Drain(host=A.host),)])
@pytest.mark.parametrize("barred", [{"priority": 0}, {"zone": "far"}])
def test_confirmed_writes_are_first_copied_from_a_replica_that_may_not_be_promoted(barred, overrides) -> None:
    found = View(gone(), running(2001, **barred), running(), overrides=overrides, zones=Zones(exclude=("far",))).choice
    assert (found.address, found.source) == (B, A)


def test_only_a_detached_and_eligible_server_receives_the_copy() -> None:
    source = running(2001, priority=0)
    assert result(gone(), source, running(priority=0)) is Code.UNPROMOTABLE
    assert View(wiped(), source, running(priority=0)).choice.address == M
    assert View(wiped(), source, running()).choice.address == B
    assert View(gone(), source, running(), running(), running()).ask(choice.choose, [A, C, D]).address == C


def test_no_election_interrupts_the_copy() -> None:
    source, copying = leading(2001, priority=0), following(of=A, master_link_up=False)
    assert result(gone(), source, copying) is Code.COPYING
    for servers in ((source, running()), (source, following(of=A)), (running(2001, priority=0), copying)):
        assert View(gone(), *servers).choice.source == A


# ---------------------------------------------------------------- rescue


def rescued(*servers, ranked=A):
    return View(*servers).ask(choice.most_advanced, ranked)


def test_a_rescue_takes_a_complete_server_whatever_the_ranking_is() -> None:
    assert rescued(gone(), file(1), file(2)) == B
    assert rescued(file(2), file(1), gone()) == M
    assert rescued(running(2001), running(), running(), ranked=B) == B


def test_a_rescue_among_diverged_servers_takes_the_one_with_the_most_of_the_timeline() -> None:
    diverged = running(replid=OTHER)
    assert rescued(dump(2001), dump(), diverged) == M
    assert rescued(dump(), dump(), diverged) == A
    assert rescued(gone(), dump(1999), diverged) == A
    assert rescued(dump(), gone(), diverged, ranked=None) == M
    assert rescued(dump(), running(2001, keys=0), diverged | {"intact": False}) == M
    assert rescued(wiped(), dump(), diverged) == A
    assert rescued(wiped(), running(keys=0), diverged) == A


def test_a_rescue_prefers_only_a_replica_that_was_in_sync_to_a_master_with_unknown_data() -> None:
    assert rescued(dump(replid=OTHER), running(), gone()) == A
    assert rescued(dump(replid=OTHER), dump(), gone()) == M
