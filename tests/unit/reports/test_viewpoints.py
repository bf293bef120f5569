"""A problem that one sentinel sees is in ``status``, whichever sentinel is asked."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.cli.test_reach import MASTER, A, B, C, told_by
from trio_sentinel.cli.screens.status import worst
from trio_sentinel.model.reasons.reason import Code, Reason, because, noted
from trio_sentinel.model.reasons.wording import Note
from trio_sentinel.reports.cluster import Answer, AskedSentinel, ClusterReport, compared
from trio_sentinel.reports.status import FailoverReport, MasterReport, OwnReport, StatusReport

NEW = Reason(code="of-a-later-version", text="It is broken")
REPLICA = told_by(A).replicas[0]


def status_at(first: str, *changed: MasterReport) -> ClusterReport:
    reports = {one: told_by(one) for one in (A, B, C)} | {one.sentinels[0].address: one for one in changed}
    answers = [
        Answer(asked=AskedSentinel(address=at, id=at, answers=True), masters={"one": MASTER}, reports={"one": report})
        for at, report in reports.items()
        if at != first
    ]
    return compared(StatusReport(sentinel=OwnReport(id=first, address=first), masters=(reports[first],)), answers)


def problems(*changed: MasterReport) -> list[str]:
    (found,) = {status_at(first, *changed).masters[0].problems for first in (A, B, C)}
    return [one.text for one in found]


@pytest.mark.parametrize(
    ("changes", "place"),
    [
        ({"problems": (NEW,)}, ""),
        ({"failover": FailoverReport(possible=False, reasons=(NEW,))}, ""),
        ({"replicas": (replace(REPLICA, problems=(NEW,)),)}, f"{REPLICA.address}: "),
        ({"replicas": (replace(REPLICA, reasons=(NEW,)),)}, f"{REPLICA.address}: "),
        (
            {"sentinels": (*told_by(C).sentinels[:2], replace(told_by(C).sentinels[2], reasons=(NEW,)))},
            f"{B}: ",
        ),
    ],
)
def test_any_problem_that_only_one_sentinel_sees_is_shown(changes: dict, place: str) -> None:
    report = replace(told_by(C), **changes)
    assert problems(report) == [Note.SEEN_BY.text.format(text=f"{place}{NEW.text}", sentinel=C)]
    assert [worst(status_at(first, report)) for first in (A, B, C)] == [1, 1, 1]


def test_a_problem_is_shown_once_for_each_server_and_with_its_error() -> None:
    vague = because(Code.FENCE_NEVER_SAVED, address=MASTER)
    exact, other = (because(Code.FENCE_NOT_SAVED, address=at, error="ERR why") for at in (MASTER, REPLICA.address))
    reports = (
        replace(told_by(at), problems=found) for at, found in ((A, (vague,)), (B, (exact,)), (C, (exact, other)))
    )
    assert problems(*reports) == [
        f"{exact.text}. Reported by the sentinel {B}",
        noted(other, Note.SEEN_BY, sentinel=C).text,
    ]


def test_a_partition_is_reported_as_such_and_hides_no_other_problem() -> None:
    silent = because(Code.MASTER_SILENT, since="9 s")
    report = replace(told_by(C, missing=(A,)), state="ok", problems=(silent, NEW))
    seen, partition = problems(report)
    assert seen.startswith(NEW.text)
    assert "cannot reach" in partition


def test_a_sentinel_that_is_out_of_date_adds_nothing() -> None:
    behind = replace(told_by(C), problems=(NEW,))
    assert problems(behind, told_by(A, master="failover")) == []
    assert problems(behind, replace(told_by(A, epoch=1), address="10.0.0.9:6379")) == []
