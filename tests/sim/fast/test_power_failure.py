"""All servers lose their power and come back one after the other. No data may be lost, though no replica keeps any."""

from __future__ import annotations

import pytest

from trio_sentinel.sim.fast.cluster import simple_cluster


@pytest.mark.long
@pytest.mark.parametrize("later_ms", [300, 4000])
def test_an_empty_replica_that_returns_first_is_not_promoted(later_ms: int) -> None:
    """All sentinels have seen that there was no replica to promote. Looking again at once finds an empty one."""
    cluster = simple_cluster(1, down_after_ms=2000)
    cluster.add_writer("mymaster", 100, "10.0.9.1")
    cluster.world.run_for(10_000)
    master, *replicas = sorted(cluster.servers.values(), key=lambda server: server.master is not None)
    for server in (master, *replicas):
        cluster.kill_server(server)
    cluster.world.run_for(30_000)
    for replica in replicas:
        replica.restart(cluster.new_id(), empty=True)
    cluster.world.run_for(later_ms)
    cluster.restart_server(master)
    cluster.world.run_for(20_000)
    assert {sentinel.engine.state.masters["mymaster"].address for sentinel in cluster.each_up()} == {master.address}
    writes = cluster.writers["mymaster"].writes
    assert len(writes) > 50
    assert all(map(master.has, writes))
