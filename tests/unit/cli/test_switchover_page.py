"""What `trio-sentinel switchover` and `rescue` show."""

from __future__ import annotations

import io
from collections.abc import Callable

import pytest
from rich.console import Console, RenderableType

from trio_sentinel.cli.screens.page import rendered
from trio_sentinel.cli.screens.switchover import rescue_page, switchover_page
from trio_sentinel.reports.switchover import SwitchoverReport


@pytest.mark.parametrize("page", [switchover_page, rescue_page])
def test_the_numbers_of_a_plan_stand_alone_in_their_column(page: Callable[[SwitchoverReport], RenderableType]) -> None:
    steps = ("The master " + "waits and " * 10 + "hands over", "Then the others follow")
    plan = SwitchoverReport(master="m", result="possible", old_address="a:1", new_address="b:1", steps=steps)
    _, *lines = rendered(Console(file=io.StringIO(), width=80), page(plan)).splitlines()
    assert [line[:5].strip() for line in lines] == ["1.", "", "2."]
