"""The master of the available set-up crashes while a firewall affects its replicas, and restarts within seconds."""

from __future__ import annotations

import re
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab.harness.generated import Generated, Host, open_generated
from tests.lab.harness.machines import SERVER_PORT, dropping, hosts_missing
from tests.lab.harness.servers import Flavour, redis7_missing
from tests.lab.harness.waiting import check, wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long, pytest.mark.ours_only]

SETTINGS = 'setup = "available"\ndown_after_ms = 60000'


@pytest.fixture
def deployment(tmp_path: Path) -> Iterator[Generated]:
    if missing := hosts_missing() or redis7_missing():
        pytest.skip(missing)
    with open_generated(tmp_path, Flavour.REDIS70, SETTINGS) as generated:
        for host in generated.hosts:
            host.boot()
        yield generated


def ask(deployment: Generated, host: Host, *words: object) -> object:
    """Repeated if a busy machine delays the connection."""
    return wait_until(lambda: [deployment.call(host, SERVER_PORT, *words, user="app")], f"{host} answers")[0]


def overload_sentinels(deployment: Generated) -> None:
    """A sentinel whose timers were late puts off for some seconds what it can."""
    for number in (signal.SIGSTOP, signal.SIGCONT):
        for host in deployment.hosts:
            host.services["sentinel"].signal_all(number)
        time.sleep(0.5)


def crash_and_find_master(deployment: Generated, crashed: Host) -> Host:
    crashed.crash_server()

    def master() -> Host:
        check(crashed.services["server"].exits, "serve is still running")
        (found,) = (one for one in deployment.hosts if deployment.info(one)["role"] == "master")
        check(deployment.info(found)["loading"] == "0", "it is loading")
        return found

    return wait_until(master, "the crashed server is back", seconds=120, pause=0.2)


def test_it_keeps_the_writes_that_silent_links_did_not_carry(deployment: Generated) -> None:
    master = deployment.wait_settled()
    ports = re.findall(
        r" addr=[0-9.]+:([0-9]+)", deployment.call(master, SERVER_PORT, "CLIENT", "LIST", "TYPE", "replica")
    )
    assert len(ports) == 2
    with dropping([f"tcp {end} {port}" for port in ports for end in ("sport", "dport")]):
        for number in range(6):
            time.sleep(1)
            ask(deployment, master, "SET", "counter", number)
        assert ask(deployment, crash_and_find_master(deployment, master), "GET", "counter") == "5"


@pytest.mark.parametrize("has_firewall", [True, False], ids=["firewall", "none"])
def test_it_is_replaced_only_if_the_replicas_accept_new_connections(deployment: Generated, has_firewall: bool) -> None:
    master = deployment.wait_settled()
    ask(deployment, master, "SET", "key", 1)
    firewalled = deployment.others(master)[0]
    new = f"ip daddr {firewalled.address} tcp dport {SERVER_PORT} tcp flags & (syn | ack) == syn"
    with dropping([f"{new} ip saddr {one.address}" for one in deployment.others(firewalled) if has_firewall]):
        overload_sentinels(deployment)
        assert (crash_and_find_master(deployment, master) is master) is has_firewall
