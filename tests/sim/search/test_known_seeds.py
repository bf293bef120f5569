"""Runs that no schedule reproduces. Any new message can change them, so one that passes by itself proves nothing."""

import pytest

from trio_sentinel.sim.search.against_stock import pair
from trio_sentinel.sim.search.options import draw
from trio_sentinel.sim.search.runs import run_options

UNREPAIRED = {
    ("servers", 8500593): "a replica whose leader died after promoting it frees its backlog unseen, and is foreign",
    ("durable", 8500247): "restarted sentinels cannot place an old master that has freed its backlog unseen",
    ("durable", 8500668): "a master that has freed its backlog saves a dump without a position",
    ("servers", 9200656): "a replica that restarted as a master frees its backlog, restarts again, and is foreign",
    ("durable", 9200836): "a master promoted from a dump has no backlog yet, and saves a dump without a position",
    ("durable", 9201054): "a master promoted from a dump has no backlog yet, and saves a dump without a position",
    ("durable", 9201326): "a master changes its replication ID unseen, and restarts from a dump",
    ("mixed", 9200467): "a restarted old master is foreign if a replica that all have forgotten follows it",
    ("mixed", 9201409): "sentinels told to monitor a replica that has replicas take it for a migration",
    ("mixed", 9200955): "peers with new IDs make a master that restarted from its append-only file look foreign",
    ("serve", 9200055): "serve awaits a stale replica, and forces no failover while another is empty",
    ("serve", 9201805): "a replica whose leader died after promoting it frees its backlog unseen, and is foreign",
    ("serve", 9201236): "all servers are empty, and serve awaits one that is down because it cannot know that",
    ("init", 9800169): "a sentinel that learns of a missed failover marks an answering replica as down for 1 ms",
}


def failing(runs: dict[tuple[str, int], str]) -> list:
    return [pytest.param(*run, marks=pytest.mark.xfail(reason=why, raises=AssertionError)) for run, why in runs.items()]


@pytest.mark.long
@pytest.mark.usefixtures("fixed_save_delay")
@pytest.mark.parametrize(("profile", "seed"), failing(UNREPAIRED))
def test_a_run_breaks_no_property(profile: str, seed: int) -> None:
    assert run_options(draw(seed, profile)).broken is None


UNREPAIRED_WITH_REAL_SAVE_DELAY = {
    ("durable", 9500352): "a promoted replica restarts from a dump whose replication ID no sentinel has saved",
    ("servers", 9500230): "a replica restarts as a master twice between two INFOs, and is foreign",
    ("serve", 9500411): "all servers are empty, and serve awaits one that is down because it cannot know that",
    ("durable", 9500922): "a promoted replica frees its backlog unseen, and it and the old master restart from dumps",
    ("durable", 9501106): "a promoted replica restarts from a dump whose replication ID no sentinel has saved",
    ("mixed", 9500063): "all sentinels lose their state during a switchover, and take the old master for a migration",
    ("mixed", 9500075): "after two missed failovers, replicas stay foreign for 3 ms beyond the switch to their master",
}


@pytest.mark.long
@pytest.mark.parametrize(("profile", "seed"), failing(UNREPAIRED_WITH_REAL_SAVE_DELAY))
def test_a_run_with_the_real_save_delay_breaks_no_property(profile: str, seed: int) -> None:
    assert run_options(draw(seed, profile)).broken is None


@pytest.mark.long
@pytest.mark.xfail(reason="it is foreign, and stays a master until an operator attaches it", raises=AssertionError)
def test_a_replica_that_restarted_as_a_master_is_attached_after_a_power_failure_of_all_hosts() -> None:
    ours, _ = pair(draw(9900933, "servers"))
    assert run_options(ours).broken is None


def test_the_flushed_file_of_a_replaced_master_is_no_proof_that_nothing_was_lost() -> None:
    assert run_options(draw(9300398, "serve")).broken is None


@pytest.mark.long
def test_a_clean_stop_is_no_proof_once_the_server_has_copied_another_between_two_infos() -> None:
    assert run_options(draw(9400424, "init")).broken is None
