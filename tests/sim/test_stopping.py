"""Two machines stop at once, as when a node of Kubernetes is emptied."""

from __future__ import annotations

import pytest

from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import simple_cluster
from trio_sentinel.sim.search.faults.orders import ask_to_stop

MASTER, REPLICA, LAST = (Address(f"10.0.0.{n}", 6379) for n in (1, 2, 3))


@pytest.mark.long
@pytest.mark.parametrize("later_ms", range(0, 60, 6))
def test_no_machine_stops_to_which_a_master_is_just_moving(later_ms: int) -> None:
    """The leader of the move does not know yet that the other machine is about to stop as well."""
    cluster = simple_cluster(later_ms)
    cluster.servers[LAST].priority = 200  # else the master may move there at once
    cluster.world.run_for(15_000)
    for sentinel, address, at_ms in zip(cluster.each_up(), (MASTER, REPLICA), (0, later_ms), strict=False):
        server = cluster.servers[address]
        cluster.world.after(at_ms, ask_to_stop, sentinel, server, server.kill)
    cluster.world.run_for(8000)
    assert [one.up for one in cluster.servers.values()] == [False, False, True]
    assert cluster.coverage["a replica may stop"] == 2
    assert cluster.servers[LAST].writable
