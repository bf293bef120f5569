"""Each difference from Redis Sentinel is documented, and pays on the day that it was made for."""

import re

import pytest

from tests.lab.harness.processes import REPOSITORY
from tests.tools.audit.own_days import DAYS, own_gain
from tests.tools.audit.rules import RULES


def test_the_manual_lists_the_audited_rules() -> None:
    assert re.findall(r"(?m)^\| \*\*(.+?):\*\*", (REPOSITORY / "docs/parity.md").read_text()) == [*RULES]


@pytest.mark.long
@pytest.mark.parametrize("name", DAYS)
def test_a_rule_saves_writes_or_time_on_its_own_day(name: str) -> None:
    assert own_gain(name) > (0, 0)
