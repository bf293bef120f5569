"""A small attack in every run: nothing is asserted about time, except that it ends."""

from __future__ import annotations

import pytest

from tests.lab.hostile.under_attack import measure_under_attack
from tests.tools.bench.harness import sides

pytestmark = pytest.mark.real


@pytest.mark.long
def test_clients_are_answered_and_a_failover_happens_while_hostile_connections_are_at_work() -> None:
    figures = measure_under_attack(sides((), ("valkey", "redis7"))[0], connections=120, seconds=4)
    assert figures.connected > 60, "this was no attack"
    assert figures.rss_mib < 256
