"""A cut line is told in the same way, whichever sentinel is asked."""

from __future__ import annotations

import io
from collections.abc import Callable

import pytest
from msgspec.structs import replace
from rich.console import Console, RenderableType

from tests.unit.cli.test_status import WELL
from trio_sentinel.cli.screens.explain import explain_page
from trio_sentinel.cli.screens.status import status_page, worst
from trio_sentinel.model.diagnosis import partitions
from trio_sentinel.model.reasons.reason import Code, Reason, because, hint_about, noted, with_error
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.model.servers.problems import refusal as refused
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address
from trio_sentinel.reports.cluster import Answer, AskedSentinel, ClusterReport, best_informed, compared
from trio_sentinel.reports.status import MasterReport, OwnReport, SentinelReport, StatusReport
from trio_sentinel.reports.viewpoints import viewpoint

A, B, C = (f"10.1.0.{n}:26379" for n in (1, 2, 3))
MASTER = "10.0.0.1:6379"
REFUSED = Reason(code="refused", text="Connection refused")


def cuts(reports: dict[str, MasterReport]) -> list[Reason]:
    return list(partitions.cuts({address: viewpoint(report) for address, report in reports.items()}))


def told_by(where: str, *, master: str = "ok", missing: tuple[str, ...] = (), epoch: int = 0) -> MasterReport:
    """The report of one sentinel, which reaches all but `missing`."""
    others = (SentinelReport(id=one, address=one, state="down" if one in missing else "ok") for one in (A, B, C))
    own = SentinelReport(id=where, address=where, state="ok")
    sentinels = (own, *(one for one in others if one.address != where))
    return replace(WELL, state=master, sentinels=sentinels, config_epoch=epoch)  # type: ignore[arg-type]


def test_what_only_one_does_not_reach_is_a_cut_line() -> None:
    cut = told_by(B, master="sdown", missing=(A,))
    found = [one.text for one in cuts({A: told_by(A), B: cut, C: told_by(C)})]
    assert found == ["10.1.0.2 is partitioned from 10.0.0.1, 10.1.0.1"]


def test_hosts_that_all_miss_each_other_are_not_said_to_be_reached() -> None:
    (found,) = cuts({here: told_by(here, missing=tuple({A, B, C} - {here})) for here in (A, B, C)})
    assert found.fields["pairs"] == "10.1.0.1 and 10.1.0.2; 10.1.0.1 and 10.1.0.3; 10.1.0.2 and 10.1.0.3"


def test_a_cut_line_is_told_once_whoever_of_both_can_be_asked() -> None:
    one, other = told_by(A, missing=(B,)), told_by(B, missing=(A,))
    (both,) = cuts({A: one, B: other, C: told_by(C)})
    (first,) = cuts({A: one, C: told_by(C)})
    assert both == first


def test_one_process_that_a_firewall_hides_is_named() -> None:
    hidden = replace(told_by(B), replicas=(replace(WELL.replicas[0], address="10.1.0.1:6379", state="down"),))
    seen = replace(hidden, replicas=(replace(hidden.replicas[0], state="ok"),))
    (found,) = cuts({A: replace(seen, sentinels=told_by(A).sentinels), B: hidden})
    assert found.text == f"The sentinel {B} cannot reach 10.1.0.1:6379. Others can"


def test_a_master_that_says_it_is_a_replica_is_reached() -> None:
    """Some sentinels find it down for that a moment before the others."""
    replica = because(Code.MASTER_IS_REPLICA, since="12 s")
    early = replace(told_by(B, master="sdown"), problems=(replica,))
    assert not list(cuts({A: told_by(A), B: early, C: told_by(C)}))


def test_who_is_dead_for_all_is_no_cut_line() -> None:
    dead = {one: told_by(one, master="sdown", missing=(C,)) for one in (A, B)}
    assert not list(cuts(dead))


def test_a_sentinel_with_a_wrong_password_is_not_cut_off() -> None:
    master = Master(name="mm", address=Address("10.0.0.1", 6379), settings=MasterSettings(quorum=2))
    refusal = refused("WRONGPASS invalid username-password pair", master)
    (found,) = cuts({A: told_by(A), B: replace(told_by(B, master="sdown"), name="mm", problems=(refusal,))})
    assert found.text == f"The sentinel {B} cannot authenticate to {MASTER}. Others can"
    assert found.hint.startswith("Set the right password: redis-cli -h 10.1.0.2 -p 26379 SENTINEL SET mm auth-pass")
    assert "each" not in found.hint, "the others have the right one"


def test_an_old_password_for_other_sentinels_is_no_cut_line() -> None:
    refusal = refused("NOAUTH Authentication required.", None)
    own, *others = told_by(C, missing=(A, B)).sentinels
    locked_out = replace(told_by(C), sentinels=(own, *(replace(one, reasons=(refusal,)) for one in others)))
    (found,) = cuts({A: told_by(A), B: told_by(B), C: locked_out})
    assert found.text == Note.ONE_LACKS_SENTINEL_PASS.text.format(sentinel=C, places=f"{A}, {B}")
    assert "sentinel-pass" in found.hint


def test_a_sentinel_that_reaches_nobody_and_answers_is_not_cut_off() -> None:
    """It speaks TLS, for example, and nobody else does."""
    alone = told_by(C, master="sdown", missing=(A, B))
    alone = replace(alone, replicas=(replace(WELL.replicas[0], state="down"),))
    (found,) = cuts({A: told_by(A), B: told_by(B), C: alone})
    assert found.text.startswith(f"The sentinel {C} is reachable, but cannot connect to any server")
    refused = Reason(code="replica-down", text="It is down. It answers with an error: TLS: wrong version number")
    alone = replace(alone, replicas=(replace(alone.replicas[0], reasons=(refused,)),))
    (found,) = cuts({A: told_by(A), B: told_by(B), C: alone})
    assert found.text.endswith("TLS: wrong version number")


def test_a_name_that_one_sentinel_cannot_look_up_is_no_cut_line() -> None:
    unresolved = because(Code.NAME_UNRESOLVED, host="redis-1")
    (found,) = cuts({A: told_by(A), B: replace(told_by(B, master="sdown"), problems=(unresolved,))})
    assert found == noted(unresolved, Note.AT, address=B)


def test_sentinels_that_cannot_look_up_each_other_are_not_partitioned() -> None:
    def nameless(where: str) -> MasterReport:
        report = told_by(where, missing=(A, B, C))
        own, *others = report.sentinels
        failed = (replace(one, reasons=(because(Code.NAME_UNRESOLVED, host=f"n{one.address[7]}"),)) for one in others)
        return replace(report, sentinels=(own, *failed))

    (found,) = cuts({where: nameless(where) for where in (A, B, C)})
    assert (found.code, found.fields["host"]) == (Code.NAME_UNRESOLVED.code, "n1, n2, n3")


def test_a_sentinel_that_finds_no_room_at_the_master_is_not_partitioned() -> None:
    refused = replace(told_by(B, master="sdown"), problems=(because(Code.SENTINEL_TURNED_AWAY),))
    assert cuts({A: told_by(A), B: refused}) == []


def test_a_sentinel_with_another_secret_is_not_cut_off() -> None:
    stranger = told_by(A, missing=(B,))
    rows = (replace(one, proven=False) if one.address == B else one for one in stranger.sentinels)
    assert not list(cuts({A: replace(stranger, sentinels=tuple(rows)), C: told_by(C)}))


FULL = "ERR max number of clients reached"
TURNED_AWAY = with_error(because(Code.REPLICA_DOWN, silent="4 s"), FULL)


@pytest.mark.parametrize(
    "reason",
    [
        TURNED_AWAY,
        replace(TURNED_AWAY, text=f"In other words: {FULL}"),
        Reason(code="replica-down", text=f"It is down. It answers with an error: {FULL}", hint=hint_about(FULL)),
    ],
    ids=["this version", "another wording", "an older sentinel without fields"],
)
def test_an_error_is_quoted_that_only_one_sentinel_gets(reason: Reason) -> None:
    """The server has no place for it, and still talks with the others."""
    full = replace(WELL.replicas[0], address="10.1.0.1:6379", state="down", reasons=(reason,))
    well = replace(told_by(A), replicas=(replace(full, state="ok", reasons=()),))
    (found,) = cuts({A: well, B: replace(told_by(B), replicas=(full,))})
    assert FULL in found.text
    assert found.hint == hint_about(FULL)


@pytest.mark.parametrize(
    "better",
    [told_by(B), told_by(B, master="sdown", missing=(A, C), epoch=1), told_by(B, master="odown")],
    ids=["it reaches more", "it knows a newer master", "it knows that enough agree"],
)
def test_the_sentinel_that_is_informed_best_tells_it(better: MasterReport) -> None:
    worse = told_by(A, master="sdown", missing=(B,))
    assert best_informed({A: worse, B: better}) is best_informed({B: worse, A: better}) is better


def test_a_sentinel_that_knows_a_dead_member_is_better_informed() -> None:
    knowing, new = told_by(B, missing=(C,)), told_by(A)
    new = replace(new, sentinels=tuple(one for one in new.sentinels if one.address != C))
    assert best_informed({A: new, B: knowing}) is knowing


def test_a_leader_that_is_known_to_be_stuck_does_not_tell_that_it_is_at_work() -> None:
    knowing = replace(told_by(B, master="sdown"), problems=(Reason(code="stuck-leader", text=""),))
    assert best_informed({A: told_by(A, master="failover"), B: knowing}) is knowing


def test_equally_informed_sentinels_have_one_that_tells_it_on_each_host() -> None:
    reports = {one: told_by(one) for one in (B, A, C)}
    assert best_informed(reports) is best_informed(dict(reversed(reports.items()))) is reports[A]


def page(
    master: MasterReport, *asked: AskedSentinel, show: Callable[[ClusterReport], RenderableType] = status_page
) -> tuple[str, int]:
    report = compared(
        StatusReport(sentinel=OwnReport(id="1" * 40), masters=(master,)), [Answer(asked=one) for one in asked]
    )
    console = Console(file=io.StringIO(), width=300)
    console.print(show(report))
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue(), worst(report)


def test_explain_names_the_replica_instead_of_referring_to_itself() -> None:
    reason = Reason(code="no-good-replica", text="None", hint="See SENTINEL EXPLAIN one")
    replica = replace(WELL.replicas[0], promotable=False, reasons=(because(Code.PRIORITY_ZERO),))
    failover = replace(WELL.failover, possible=False, reasons=(reason,))
    text, _ = page(replace(WELL, failover=failover, replicas=(replica,)), show=explain_page)
    assert f"Next step: {Code.PRIORITY_ZERO.hint}" in text
    assert "SENTINEL EXPLAIN" not in text


def test_a_cut_off_machine_with_the_old_master_says_so() -> None:
    """There all seems well, and the others have replaced it."""
    text, _ = page(WELL, AskedSentinel(address=B, answers=False))
    assert "This host may be partitioned, and the others may have another master" in text


def test_a_sentinel_that_was_never_logged_in_does_not_call_the_master_down() -> None:
    refusal = because(Code.WRONG_PASSWORD, error="WRONGPASS")
    failover = replace(WELL.failover, possible=False, reasons=(refusal,))
    text, status = page(replace(WELL, state="sdown", failover=failover, sentinels=WELL.sentinels[:1]))
    assert (status, "unknown: authentication failed" in text, "DOWN" in text) == (1, True, False)


def test_a_machine_that_may_be_cut_off_is_not_told_to_start_the_others() -> None:
    down = because(Code.SENTINEL_DOWN, silent="4 s")
    own, *others = told_by(A, missing=(B, C)).sentinels
    silent = replace(told_by(A), sentinels=(own, *(replace(one, reasons=(down,)) for one in others)))
    assert "Restart it" in page(silent, AskedSentinel(address=B, answers=True), show=explain_page)[0]
    assert "Restart it" not in page(silent, AskedSentinel(address=B, answers=False), show=explain_page)[0]


@pytest.mark.parametrize(
    ("asked", "word", "told"),
    [
        (AskedSentinel(address=B, answers=True), "DOWN", ""),
        (AskedSentinel(address=B, answers=False), "unknown: no majority", Code.NOBODY_ELSE.text),
        (AskedSentinel(address=B, answers=False, reason=REFUSED), "DOWN", ""),
    ],
    ids=["nobody reaches it", "nobody answers", "their machines answer"],
)
def test_a_machine_that_may_be_cut_off_says_so(asked: AskedSentinel, word: str, told: str) -> None:
    text, found = page(replace(WELL, state="sdown", degraded=True), asked)
    assert f"  {word}, clients cannot write" in text.splitlines()[0]
    assert told in text
    assert ("partitioned" in text) is ("partitioned" in told)
    assert found == 2


def test_a_sentinel_that_no_other_reaches_does_not_speak_for_them() -> None:
    """In a one-way partition it reaches everything, and would promise a failover that the others refuse."""
    reports = {A: told_by(A), B: told_by(B, missing=(A,)), C: told_by(C, missing=(A,))}
    assert best_informed(reports) is reports[B]
