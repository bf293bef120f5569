"""The sentinel that leads a switchover dies, and the servers complete it on their own."""

from __future__ import annotations

import pytest

from trio_sentinel.model.inputs import SwitchoverAsked
from trio_sentinel.model.state import WaitingForPromotion
from trio_sentinel.model.values import Address, Origin
from trio_sentinel.sim.fast.cluster import simple_cluster


@pytest.mark.long
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("to", [Address("10.0.0.2", 6379), Address("10.0.0.3", 6379)], ids=str)
def test_the_others_confirm_the_new_master_within_seconds(to: Address, restarts: bool) -> None:
    cluster = simple_cluster(1, down_after_ms=30_000)
    cluster.world.run_for(12_000)
    leader = next(iter(cluster.each_up()))
    leader.ask(lambda n: SwitchoverAsked(n, "mymaster", to, 10_000, Origin()))
    master = leader.engine.state.masters["mymaster"]
    while master.failover is None or not isinstance(master.failover.phase, WaitingForPromotion):
        cluster.world.run_for(1)
    cluster.world.run_for(1)
    leader.crash()
    if restarts:
        cluster.restart_later(leader)
    cluster.world.run_for(11_500 if restarts else 7000)
    assert {one.engine.state.masters["mymaster"].current_address for one in cluster.each_up()} == {to}
