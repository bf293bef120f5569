"""The configuration that the README gives for three machines works on three machines: each is a host of its own."""

from __future__ import annotations

import re
import sys
from functools import partial

import pytest

from tests.lab.harness.lab import Lab
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.sentinels import pairs
from tests.lab.harness.servers import valkey_binary

pytestmark = pytest.mark.real

MASTER = "10.0.0.1"
"""As in the README."""
ADDRESSES = (MASTER, "10.0.0.2", "10.0.0.3")


def shown_configuration() -> str:
    """The sentinel.conf of the README."""
    (shown,) = re.findall(r"^ *```\n(.*?)^ *```$", (REPOSITORY / "README.md").read_text(), re.DOTALL | re.MULTILINE)
    return "\n".join(line.strip() for line in shown.splitlines()) + "\n"


def test_the_readme_configuration_fails_over_between_three_machines(lab: Lab) -> None:
    machines = lab.add_machines("abc")
    configuration = shown_configuration()
    assert f"monitor mymaster {MASTER} 6379 2" in configuration
    servers = {}
    for machine in machines:
        server = [valkey_binary(), "--protected-mode", "no", "--save", "", "--repl-diskless-sync-delay", "0"]
        if machine.address != MASTER:
            server += ["--replicaof", f"{MASTER} 6379"]
        servers[machine.address] = machine.run("server", *server)
        (machine.directory / "sentinel.conf").write_text(configuration)
        machine.run("sentinel", sys.executable, "-m", "trio_sentinel", "sentinel.conf")
    client = machines[2]

    def master_of(sentinel: str) -> tuple[str, ...]:
        return tuple(client.ask(sentinel, 26379, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"))

    def is_ready(sentinel: str) -> bool:
        if "3 usable Sentinels" not in str(client.ask(sentinel, 26379, "SENTINEL", "CKQUORUM", "mymaster")):
            return False
        replicas = client.ask(sentinel, 26379, "SENTINEL", "REPLICAS", "mymaster")
        return [pairs(one)["master-link-status"] for one in replicas] == ["ok", "ok"]

    def has_switched(sentinel: str) -> bool:
        return MASTER not in master_of(sentinel)

    for address in ADDRESSES:
        lab.wait_until(partial(is_ready, address), f"{address} knows the others")
        assert master_of(address) == (MASTER, "6379")
    servers[MASTER].kill()
    for address in ADDRESSES:
        lab.wait_until(partial(has_switched, address), f"{address} names another master")
    (new_master,) = {master_of(address) for address in ADDRESSES}
    assert new_master in {(address, "6379") for address in ADDRESSES[1:]}
