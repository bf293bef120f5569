"""Standing orders in a quorum with a stock sentinel, and in a file that a stock sentinel takes over."""

from __future__ import annotations

import time

import pytest

from tests.lab.harness.lab import Flavour, Kind, Lab, Monitor

pytestmark = [pytest.mark.real, pytest.mark.ours_only]
QUIET_S = 6.0
"""Without a pause, the master is replaced within a second or two."""


@pytest.mark.long
@pytest.mark.parametrize(
    ("stock", "flavour"),
    [
        pytest.param(Kind.VALKEY, Flavour.VALKEY9, id="valkey"),
        pytest.param(Kind.REDIS7, Flavour.REDIS70, id="redis7", marks=pytest.mark.needs_redis7),
    ],
)
def test_a_pause_holds_against_a_stock_sentinel(lab: Lab, stock: Kind, flavour: Flavour) -> None:
    servers = lab.trio_of_servers(flavour)
    sentinels = lab.quorum([stock, Kind.OURS, Kind.OURS], Monitor(servers[0].port))
    lab.wait_acquainted(sentinels, replicas=2)
    _, first, second = sentinels
    assert first.ask("SENTINEL", "PAUSE", "mymaster", "10m", "REASON", "new switch") == "pause mymaster"
    lab.wait_until(lambda: "new switch" in str(second.ask("SENTINEL", "ORDERS")), "the other one of ours knows it")
    servers[0].kill()
    time.sleep(QUIET_S)
    ports = {one.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1] for one in sentinels}
    assert ports == {str(servers[0].port)}
    assert second.ask("SENTINEL", "RESUME", "mymaster") == "pause mymaster"
    lab.wait_until(lambda: lab.wait_agreement(sentinels, servers)[0] is not servers[0], "another master")
