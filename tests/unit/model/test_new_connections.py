"""A sentinel risks its connection to a durable master only if a failover could follow."""

import pytest

from tests.sim.test_durable import cut, deployment, override, servers
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.observe.probes import new_connections
from trio_sentinel.model.records.override_kinds import Pause
from trio_sentinel.model.servers.durable import lockout


@pytest.mark.long
@pytest.mark.parametrize("obstacle", [None, "pause", "changed password"])
def test_it_reconnects_when_the_replicas_cannot(obstacle, monkeypatch):
    monkeypatch.setattr(lockout, "fails_to_connect", lambda *_: False)  # until the call below
    made = deployment()
    first, *replicas = servers(made)
    if obstacle == "pause":
        override(made, Pause(master=made.name))
    for replica in replicas:
        cut(made, first.address.host, replica.address.host)
    made.advance(120)
    monkeypatch.undo()

    sentinel, effects = made._sentinel("s1"), []
    master = sentinel.master(made.name)
    s = situation_at(sentinel.engine.state, sentinel.engine.observations, sentinel.clock_ms())
    if obstacle == "changed password":
        s.server(master).next_login = "WRONGPASS"
    new_connections.reconnect(s, master, s.server(master), effects)
    assert bool(effects) == (obstacle is None)
