"""A switchover while a firewall drops new connections to one replica, and spares the open ones."""

from __future__ import annotations

import pytest
import redis

from tests.lab.harness.drop_in import IN_MEMORY, add_servers, settled_master, start_sentinels
from tests.lab.harness.lab import MASTER, Lab
from tests.lab.harness.machines import SERVER_PORT, dropping
from tests.lab.harness.servers import DEFAULT

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long, pytest.mark.ours_only]


def test_the_other_replica_takes_over_and_writes_are_not_paused_in_vain(lab: Lab) -> None:
    old, firewalled, other = machines = lab.add_machines("abc")
    lab.start(*add_servers(machines, DEFAULT, *IN_MEMORY))
    firewalled.server.client.config_set("replica-priority", 1)
    start_sentinels(machines, old.address, down_after_ms=20_000)
    lab.wait_until(lambda: settled_master(machines), "the deployment has settled")

    def switch_over(*words: object) -> None:
        with old.inside(), redis.Redis(*old.sentinel.listens_at, socket_timeout=90) as leader:
            leader.execute_command("SENTINEL", "SWITCHOVER", MASTER, *words)

    route = f"ip saddr {old.address} ip daddr {firewalled.address} tcp dport {SERVER_PORT}"
    with dropping([f"{route} tcp flags & (syn | ack) == syn"]):
        with pytest.raises(redis.ResponseError, match=r"accepted no new connection.*Writes were not paused"):
            switch_over("TO", firewalled.address, SERVER_PORT)
        switch_over("TIMEOUT", 60_000)
        assert other.server.role == "master"
