"""Elections among sentinels whose disks become slow when the master's host dies."""

from __future__ import annotations

import pytest

from trio_sentinel.model import events as e
from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.world import World

SAVE_MS = 10_000


def election(seed: int) -> tuple[int, int]:
    """The last epoch, and how many saves the winner waited for its votes."""
    cluster = Cluster(World(seed))
    master = cluster.add_server("10.0.0.1")
    for host in ("10.0.0.2", "10.0.0.3"):
        cluster.add_server(host, master.address)
    settings = MasterSettings(quorum=2, down_after_ms=5000, failover_timeout_ms=60_000)
    sentinels = [cluster.add_sentinel(f"10.0.1.{host}", {"mymaster": master.address}, settings) for host in (1, 2, 3)]
    cluster.world.run_for(8000 + 137 * seed)
    for sentinel in sentinels:
        sentinel.save_ms = (SAVE_MS, SAVE_MS + 20)
    master.kill(with_host=True)
    sentinels[0].crash(with_host=True)
    cluster.world.run_for(9 * SAVE_MS)
    last = {type(one.event): one for one in cluster.event_log}
    waited_ms = last[e.LeaderElected].at_ms - last[e.VoteSaved].at_ms
    return max(sentinel.engine.state.current_epoch for sentinel in sentinels), round(waited_ms / SAVE_MS)


@pytest.mark.long
def test_only_the_first_election_may_split_and_most_votes_take_one_save() -> None:
    """The first election starts before any sentinel has measured its disk. A vote takes a second save if a hello that
    travels through a server is faster than the request."""
    epochs, saves = zip(*map(election, range(6)), strict=True)
    assert max(epochs) <= 2
    assert saves.count(1) > len(saves) / 2
