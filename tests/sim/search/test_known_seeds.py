"""Runs that no schedule reproduces. Any new message can change them, so one that passes by itself proves nothing."""

import pytest

from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import run_options

EXCUSED = {
    "a promoted replica frees its backlog unseen, and is foreign": ("serve", 9201805),
    "a replica restarts as a master twice between two INFOs": ("servers", 9500230),
    "a dump has a replication ID that no sentinel has saved": ("durable", 9501106),
    "all servers are empty, and serve awaits one that is down": ("serve", 9500411),
    "a replica stays foreign for a round trip after a missed failover": ("init", 9800169),
}


@pytest.mark.long
@pytest.mark.parametrize(("profile", "seed"), EXCUSED.values(), ids=EXCUSED)
def test_a_limit_is_no_finding(profile: str, seed: int) -> None:
    assert run_options(draw(seed, profile)).broken is None


def test_the_flushed_file_of_a_replaced_master_is_no_proof_that_nothing_was_lost() -> None:
    assert run_options(draw(9300398, "serve")).broken is None


@pytest.mark.long
def test_a_clean_stop_is_no_proof_once_the_server_has_copied_another_between_two_infos() -> None:
    assert run_options(draw(9400424, "init")).broken is None
