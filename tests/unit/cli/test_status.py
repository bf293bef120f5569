"""What `trio-sentinel status` says of many masters in one line each, and of a sentinel in TILT."""

from __future__ import annotations

import io

import pytest
from msgspec.structs import replace
from rich.console import Console

from trio_sentinel.cli.client.access import CRITICAL
from trio_sentinel.cli.screens.status import SHOWN_WHOLE, status_page, worst
from trio_sentinel.model.reasons.reason import Code, Reason
from trio_sentinel.reports.cluster import AskedSentinel, ClusterReport, compared
from trio_sentinel.reports.status import (
    FailoverReport,
    MasterReport,
    OwnReport,
    ReplicaReport,
    SentinelReport,
    StatusReport,
)

WELL = MasterReport(
    name="one",
    address="10.0.0.1:6379",
    state="ok",
    quorum=2,
    failover=FailoverReport(possible=True),
    replicas=(ReplicaReport(address="10.0.0.2:6379", state="ok", link="up", promotable=True),),
    sentinels=tuple(SentinelReport(id=str(n) * 40, address=f"10.1.0.{n}:26379", state="ok") for n in (1, 2, 3)),
)


def merged(*masters: MasterReport) -> ClusterReport:
    return compared(StatusReport(sentinel=OwnReport(id="1" * 40), masters=masters), ())


def shown(*masters: MasterReport) -> str:
    report = merged(*masters)
    console = Console(file=io.StringIO(), width=200)
    console.print(status_page(report))
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue()


def with_sentinel(reason: Reason) -> MasterReport:
    first, second, third = WELL.sentinels
    return replace(WELL, degraded=True, sentinels=(first, second, replace(third, reasons=(reason,))))


@pytest.mark.parametrize(
    ("master", "problem"),
    [
        (with_sentinel(Reason(code=Code.TILT.value, text="Its clock jumped")), "10.1.0.3:26379: its clock jumped"),
        (
            replace(
                WELL,
                degraded=True,
                replicas=(
                    replace(
                        WELL.replicas[0], problems=(Reason(code=Code.LINK_DOWN.value, text="It has lost its master"),)
                    ),
                ),
            ),
            "10.0.0.2:6379: it has lost its master",
        ),
        (replace(WELL, degraded=True), "a server or sentinel is missing"),
    ],
)
def test_one_line_says_what_is_wrong_and_where(master: MasterReport, problem: str) -> None:
    others = [replace(WELL, name=f"other{n}") for n in range(SHOWN_WHOLE)]
    lines = [line for line in shown(master, *others).splitlines() if "10.0.0.1:6379" in line]
    assert [line.partition("10.0.0.1:6379")[2].strip() for line in lines] == [problem]


@pytest.mark.parametrize(("code", "state"), [(Code.TILT, "TILT"), (Code.DISK, "no votes")])
def test_a_sentinel_in_tilt_is_not_said_to_give_no_votes(code: Code, state: str) -> None:
    above, line = [
        line
        for line in shown(with_sentinel(Reason(code=code.value, text="So it is"))).splitlines()
        if "10.1.0.3" in line
    ]
    assert "10.1.0.3:26379: so it is." in above
    assert state in line


def test_a_master_that_loads_its_data_is_no_master_for_its_clients() -> None:
    loading = replace(
        WELL, degraded=True, problems=(Reason(code=Code.LOADING.value, text="The master loads its data"),)
    )
    assert "one  10.0.0.1:6379  LOADING" in shown(loading)
    assert worst(merged(WELL, loading)) == CRITICAL


@pytest.mark.parametrize("other", ["0.2.0", "0.1.0", "redis-sentinel 7.0.15", ""])
def test_the_versions_of_the_sentinels_are_shown_if_they_differ(other: str) -> None:
    own = OwnReport(id="1" * 40, address="10.1.0.1:26379", version="0.2.0")
    asked = (AskedSentinel(address="10.1.0.2:26379", answers=True, version=other),)
    console = Console(file=(file := io.StringIO()), width=200)
    console.print(status_page(ClusterReport(sentinel=own, masters=(WELL,), asked=asked)))
    table = f"VERSION SENTINELS 0.2.0 10.1.0.1:26379 {other} 10.1.0.2:26379"
    shown = " ".join(file.getvalue().split())
    assert "VERSION" not in shown if other in ("0.2.0", "") else table in shown
