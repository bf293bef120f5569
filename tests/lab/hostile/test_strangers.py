"""Strangers at a port delay no failover. Each attack is a row of `strangers.ROWS`."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.lab.hostile.comparison import MAX_RATIO, OURS, compare, deployment
from tests.lab.hostile.strangers import PLACES, ROWS, idle_connections
from tests.tools.bench.harness import connect_when_up, wait_for

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.mark.parametrize("name", ROWS)
@pytest.mark.long
def test_a_master_is_replaced_as_soon_as_without_the_attack(name: str) -> None:
    row = ROWS[name]
    found = compare(OURS, row.attack, lines=row.lines, extras=row.extras)
    assert found.ratio <= MAX_RATIO, found
    assert found.rss_mib < row.most_mib, found


@pytest.mark.long
def test_a_sentinel_that_starts_again_finds_the_others_while_strangers_hold_all_places() -> None:
    """A sentinel that is refused now could give no vote, and would not be asked for one."""
    with deployment(OURS, masters=1, lines=(f"maxclients {PLACES}",)) as here, idle_connections(here):
        restarted = here.sentinels[0]
        restarted.kill()
        restarted.spawn()
        with closing(connect_when_up(here.ports[0])) as conn:
            wait_for(lambda: str(conn.ask("SENTINEL", "CKQUORUM", here.target.name)).startswith("OK 3"), "all three")
        assert here.replace_next()
