"""The judge of the table finds hosts that disagree, and sentences that are missing."""

from __future__ import annotations

import pytest
from attrs import evolve

from tests.lab.situations.faults import nothing
from tests.lab.situations.run import judge
from tests.lab.situations.scene import Page
from tests.lab.situations.table import DEGRADED, TABLE, Situation

CUT = Situation("a line is cut", nothing, DEGRADED, ("do not reach each other",), apart={"c": "may be cut off"})
SAYS = "mymaster  10.0.0.1:6379  {}\n  10.0.0.1 and 10.0.0.2 do not\n  reach each other."
GOOD = {
    "a": Page(SAYS.format("degraded"), 1),
    "b": Page(SAYS.format("degraded"), 1),
    "c": Page("mymaster  10.0.0.3:6379  DOWN from here for 3 s\n  This machine may be cut off.", 2),
}


def test_all_is_right_if_each_host_says_the_same_or_what_it_cannot_know() -> None:
    assert judge(CUT, GOOD) == []


@pytest.mark.parametrize(
    ("host", "page", "found"),
    [
        ("a", Page(SAYS.format("ok"), 0), "not 'degraded'"),
        ("b", Page(SAYS.format("degraded").replace("10.0.0.1:6379", "10.0.0.2:6379"), 1), "the hosts disagree"),
        ("b", Page(SAYS.format("degraded"), 2), "the hosts disagree"),
        ("a", Page("mymaster  10.0.0.1:6379  degraded", 1), "does not say 'do not reach each other'"),
        ("c", Page("mymaster  10.0.0.3:6379  ok", 0), "does not say 'may be cut off'"),
    ],
    ids=["another state", "another master", "another exit status", "no cause", "a cut-off host that knows everything"],
)
def test_what_would_mislead_is_found(host: str, page: Page, found: str) -> None:
    assert any(found in one for one in judge(CUT, GOOD | {host: page}))


def test_the_table_has_every_situation_once() -> None:
    assert len({one.name for one in TABLE}) == len(TABLE) >= 30
    assert evolve(CUT, make=TABLE[1].make).name == TABLE[1].name
