"""What a stock sentinel answers is judged by the rules of the model."""

from __future__ import annotations

import pytest

from trio_sentinel.reports.status import MasterReport
from trio_sentinel.reports.stock import Told, status_of_stock

MASTER = {"name": "mm", "ip": "10.0.0.1", "port": "6379", "flags": "master", "quorum": "2", "runid": "1" * 40}
REPLICA = {
    "ip": "10.0.0.2",
    "port": "6379",
    "flags": "slave",
    "runid": "2" * 40,
    "role-reported": "slave",
    "master-link-status": "ok",
    "slave-priority": "100",
    "last-ok-ping-reply": "100",
    "info-refresh": "500",
}
PEER = {"runid": "b" * 40, "ip": "10.0.0.3", "port": "26379", "flags": "sentinel"}


def report(master: dict[str, str], replica: dict[str, str], peer: dict[str, str]) -> MasterReport:
    told = Told(master=MASTER | master, replicas=(REPLICA | replica,), peers=(PEER | peer,))
    (found,) = status_of_stock("a" * 40, (told,)).masters
    return found


def test_all_is_well() -> None:
    found = report({}, {}, {})
    assert (found.state, found.address, found.failover.possible) == ("ok", "10.0.0.1:6379", True)
    assert found.failover.successor == "10.0.0.2:6379"


@pytest.mark.parametrize(
    ("master", "replica", "peer"),
    [
        ({}, {"slave-priority": "0"}, {}),
        ({}, {"flags": "slave,s_down,disconnected"}, {}),
        ({}, {"last-ok-ping-reply": "9000"}, {}),
        ({}, {"info-refresh": "90000"}, {}),
        ({}, {}, {"flags": "sentinel,s_down"}),
        ({"quorum": "3"}, {}, {}),
    ],
)
def test_what_stands_in_the_way_of_a_failover(
    master: dict[str, str], replica: dict[str, str], peer: dict[str, str]
) -> None:
    found = report(master, replica, peer)
    assert not found.failover.possible
    assert found.failover.reasons


def test_in_a_failover_clients_are_sent_to_the_promoted_replica() -> None:
    running = {"flags": "master,s_down,o_down,failover_in_progress", "failover-state": "reconf_slaves"}
    found = report(running, {"flags": "slave,promoted"}, {})
    assert (found.state, found.address, found.failover.phase) == ("failover", "10.0.0.2:6379", "reconf_slaves")


def test_nonsense_is_no_crash() -> None:
    odd = {"port": "many", "flags": "", "quorum": "\x1b", "config-epoch": "9" * 30, "s-down-time": "-"}
    assert report(odd, dict.fromkeys(REPLICA, "?"), {"port": "-1"}).address == "10.0.0.1:0"
