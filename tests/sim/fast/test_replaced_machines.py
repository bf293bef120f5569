"""All machines of a deployment are replaced by others with new addresses, one after the other, without RESET."""

from __future__ import annotations

import pytest

from trio_sentinel.model import inputs as i
from trio_sentinel.model.decide import member_expiry
from trio_sentinel.sim.fast.cluster import Cluster, simple_cluster

HOUR_MS = 3_600_000


@pytest.mark.parametrize("before", [False, True], ids=["the old one goes first", "the new one comes first"])
@pytest.mark.long
def test_nothing_is_left_of_the_old_machines(before: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """A new sentinel that finds old and new servers at once cannot tell them apart, and keeps the old ones for longer;
    a week would take too long here."""
    monkeypatch.setattr(member_expiry, "LOST_MS", HOUR_MS + (600_000 if before else 100 * HOUR_MS))
    cluster = simple_cluster(7, down_after_ms=1000, failover_timeout_ms=10_000)
    cluster.add_writer("mymaster", 500, "10.0.9.1")
    cluster.world.run_for(90_000)
    for n in (2, 3, 1):  # the master last
        _replace(cluster, n, before=before)
    cluster.world.run_for(60_000)
    assert {len(one.engine.state.masters["mymaster"].peers) for one in cluster.each_up()} != {2}
    cluster.world.run_for(HOUR_MS + (900_000 if before else 300_000))

    for sentinel in cluster.each_up():
        master = sentinel.engine.state.masters["mymaster"]
        servers = {master.address.host, *(address.host for address in master.replicas)}
        assert servers == {"10.0.0.11", "10.0.0.12", "10.0.0.13"}
        peers = {peer.address.host for peer in master.peers.values()} | {sentinel.address.host}
        assert peers == {"10.0.1.11", "10.0.1.12", "10.0.1.13"}


def _replace(cluster: Cluster, n: int, *, before: bool) -> None:
    """The machine with a server and a sentinel is replaced by another one."""
    if not before:
        _stop(cluster, n)
    master = next(iter(cluster.each_up())).engine.state.masters["mymaster"].address
    cluster.add_server(f"10.0.0.{n + 10}", master)
    cluster.add_sentinel(f"10.0.1.{n + 10}", {"mymaster": master}, cluster.settings["mymaster"])
    cluster.world.run_for(90_000)
    if before:
        _stop(cluster, n)


def _stop(cluster: Cluster, n: int) -> None:
    """The master hands over before, as operators do."""
    old = next(server for server in cluster.servers.values() if server.address.host == f"10.0.0.{n}")
    if old.master is None:
        cluster.each_up()[-1].ask(lambda number: i.FailoverAsked(number, "mymaster", True))
        cluster.world.run_for(30_000)
    old.kill(with_host=True)
    cluster.sentinels[f"10.0.1.{n}"].crash()
    cluster.world.run_for(15_000)
