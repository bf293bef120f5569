"""The code of the README runs as it stands there. Hosts are network namespaces, so no address or port is changed."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.lab.harness.lab import Lab, check
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine
from tests.lab.harness.processes import REPOSITORY, Child
from tests.lab.harness.sentinels import pairs
from tests.lab.harness.servers import valkey_binary

pytestmark = pytest.mark.real

README = (REPOSITORY / "README.md").read_text()
# A block or command that is added to the README fails here until it has a test.
CONFIGURATION, LIBRARY, FAKE_CLOCK = re.findall(r"^```\w*\n(.*?)^```$", README, re.DOTALL | re.MULTILINE)
RUN, STATUS, SWITCHOVER = (shlex.split(one, comments=True) for one in re.findall(r"(?m)^    trio-sentinel .*", README))
ENVIRONMENT = {
    "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    "PYTHONPATH": str(REPOSITORY),
    "PYTHONUNBUFFERED": "1",
    "TRIO_SENTINEL_PROFILE": "none",
}


def start_server(host: Machine, *options: str, name: str = "server") -> Child:
    usual = ("--protected-mode", "no", "--save", "", "--repl-diskless-sync-delay", "0")
    return host.run(name, valkey_binary(), *usual, *options)


def succeeds(words: list[str], directory: Path) -> str:
    """The output of a command, which must exit with 0."""
    done = subprocess.run(
        words, cwd=directory, env=os.environ | ENVIRONMENT, capture_output=True, text=True, check=False
    )
    check(done.returncode == 0, done.stdout + done.stderr)
    return done.stdout


def has_replicas(host: Machine, name: str, count: int) -> bool:
    replicas = host.ask(host.address, SENTINEL_PORT, "SENTINEL", "REPLICAS", name)
    return [pairs(one)["master-link-status"] for one in replicas] == ["ok"] * count


@pytest.mark.long
def test_three_hosts_switch_over_and_fail_over(lab: Lab) -> None:
    hosts = lab.add_machines("abc")
    servers = {host.address: start_server(host, "--replicaof", f"{hosts[0].address} 6379") for host in hosts[1:]}
    start_server(hosts[0])
    for host in hosts:
        (host.directory / "sentinel.conf").write_text(CONFIGURATION)
        host.run("sentinel", *RUN, **ENVIRONMENT)
    here = hosts[2]

    def ask_all(command: str) -> list[list[str]]:
        return [here.ask(host.address, SENTINEL_PORT, "SENTINEL", command, "mymaster") for host in hosts]

    def is_healthy() -> bool:
        check(all(len(peers) == 2 for peers in ask_all("SENTINELS")), "a sentinel is not known yet")
        check(all(has_replicas(host, "mymaster", 2) for host in hosts), "a replica is not connected yet")
        return "A failover would work now" in succeeds(here.command(*STATUS), here.directory)

    def successor_of(old: str) -> str:
        named = {address for address, _ in ask_all("GET-MASTER-ADDR-BY-NAME")}
        check(len(named) == 1 and old not in named, named)
        return named.pop()

    lab.wait_until(is_healthy, "the status is ok")
    here.ask(hosts[0].address, SERVER_PORT, "SET", "key", "value")
    succeeds(here.command(*SWITCHOVER), here.directory)
    second = lab.wait_until(partial(successor_of, hosts[0].address), "all sentinels know of the switchover")
    lab.wait_until(is_healthy, "the status is ok again")
    servers[second].kill()
    third = lab.wait_until(partial(successor_of, second), "all sentinels know of the failover")
    assert here.ask(third, SERVER_PORT, "GET", "key") == "value"


@pytest.mark.long
def test_the_embedded_sentinel_reports_a_failover(lab: Lab) -> None:
    (here,) = lab.add_machines("a")
    master = start_server(here)
    start_server(here, "--port", "6380", "--replicaof", "127.0.0.1 6379", name="replica")
    program = here.run("program", sys.executable, "-c", LIBRARY, **ENVIRONMENT)
    lab.wait_until(lambda: "the master is 127.0.0.1:6379\n" in program.output(), "it prints the master")
    lab.wait_until(partial(has_replicas, here, "orders", 1), "it knows the replica")
    master.kill()
    lab.wait_until(lambda: "the master is now 127.0.0.1:6380\n" in program.output(), "it prints the new master")


def test_the_test_with_a_fake_clock_passes(tmp_path: Path) -> None:
    (tmp_path / "test_shown.py").write_text(FAKE_CLOCK)
    assert "1 passed" in succeeds([sys.executable, "-m", "pytest", "-q"], tmp_path)
