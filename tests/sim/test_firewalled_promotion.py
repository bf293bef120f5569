"""Durable mode: a promoted server to which no replica can connect is replaced (``servers/durable/lockout.py``)."""

from __future__ import annotations

from unittest.mock import patch

import pytest

from tests.sim.test_durable import assert_recovers, deployment, happened, master, servers
from trio_sentinel.model import events as e
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.servers.data.ranking import rank
from trio_sentinel.sim import Deployment
from trio_sentinel.sim.fast.server import FakeServer

pytestmark = pytest.mark.slow


def block(made: Deployment, server: FakeServer, *, silently: bool = False) -> None:
    sources = [one.address.host for one in servers(made)]
    made.cluster.network.block_new_connections(server.address.host, sources, silently=silently)


@pytest.mark.parametrize("silently", [False, True], ids=["rejected", "dropped"])
def test_it_becomes_the_replica_of_the_other_server(silently: bool) -> None:
    made = deployment(failover_timeout_s=180)
    old, firewalled, other = servers(made)
    firewalled.priority = 1
    made.advance(11.05)
    block(made, firewalled, silently=silently)
    made.kill(old.address, power=True)
    made.advance_until(lambda: other.accepts_writes, 30)
    assert_recovers(made)
    assert [one.address for one in happened(made, e.ReplicaSelected)] == [firewalled.address, other.address]


def test_one_sentinel_that_has_noticed_it_keeps_any_leader_from_promoting_it() -> None:
    made = deployment()
    old, firewalled, other = servers(made)
    firewalled.priority = 1
    witness, *others = made.cluster.sentinels.values()
    made.cluster.network.block_new_connections(firewalled.address.host, [witness.address.host])
    made.advance(60)
    for one in others:
        state = one.engine.state
        situation = situation_at(state, one.engine.observations, one.clock_ms())
        assert rank(situation, state.masters[made.name]).best == other.address
    made.kill(old.address, power=True)
    made.advance_until(lambda: other.accepts_writes, 30)
    assert [one.address for one in happened(made, e.ReplicaSelected)] == [other.address]


def test_it_stays_if_it_may_have_the_only_copy_of_a_confirmed_write() -> None:
    made = deployment()
    old, firewalled, lagging = servers(made)
    made.cluster.cut.add((old.address.host, lagging.address.host))
    made.advance(1)
    block(made, firewalled)
    made.kill(old.address, power=True)
    made.advance(40)
    assert master(made) is firewalled
    made.heal()
    assert_recovers(made)


class NamedDeployment(Deployment):
    def _add_server(self, number, master, min_replicas):
        self.cluster.network.names.add(f"db{number}.example", f"10.9.0.{number}")
        with patch("trio_sentinel.sim.deployment.SERVER_HOST", "db{}.example"):
            return super()._add_server(number, master, min_replicas)


def test_it_stays_for_as_long_as_no_name_resolves() -> None:
    made = NamedDeployment(durable=1, down_after_s=5)
    old, firewalled, other = servers(made)
    firewalled.priority, names = 1, made.cluster.network.names
    made.start_writing()
    made.advance(11.05)
    names.failing |= set(names.addresses)
    block(made, firewalled)
    made.kill(old.address, power=True)
    made.advance(60)
    assert [one.address for one in happened(made, e.ReplicaSelected)] == [firewalled.address]
    names.failing.clear()
    made.advance_until(lambda: other.accepts_writes, 40)


def test_two_such_servers_do_not_take_turns() -> None:
    made = deployment()
    old, *others = servers(made)
    made.advance(0.05)
    for one in others:
        block(made, one)
    made.kill(old.address, power=True)
    made.advance(90)
    assert len(happened(made, e.ReplicaSelected | e.MasterReinstated)) == 2
