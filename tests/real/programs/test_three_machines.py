"""The configuration that the README gives for three machines works on three machines: each is a host of its own."""

from __future__ import annotations

import re
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest

from tests.lab.harness.hosts import Host, hosts_missing, open_hosts
from tests.lab.harness.processes import Child
from tests.lab.harness.servers import valkey_binary

pytestmark = pytest.mark.real

ROOT = Path(__file__).resolve().parents[3]
MASTER = "10.0.0.1"
"""As in the README."""
ADDRESSES = (MASTER, "10.0.0.2", "10.0.0.3")
LIMIT_S = 60


def shown_configuration() -> str:
    """The sentinel.conf of the README."""
    (shown,) = re.findall(r"^ *```\n(.*?)^ *```$", (ROOT / "README.md").read_text(), re.DOTALL | re.MULTILINE)
    return "\n".join(line.strip() for line in shown.splitlines()) + "\n"


def wait_until(condition: Callable[[], bool], what: str) -> None:
    """Wait until `condition` holds; a server that does not answer yet is not there yet."""
    end = time.monotonic() + LIMIT_S
    while time.monotonic() < end:
        try:
            if condition():
                return
        except subprocess.CalledProcessError:
            pass
        time.sleep(0.2)
    pytest.fail(f"not within {LIMIT_S} s: {what}")


def start(host: Host, name: str, words: list[str], directory: Path, running: ExitStack) -> Child:
    """Run `words` on `host`, in a directory of their own."""
    child = Child(f"{name} on {host.address}", host.command(*words), out_path=directory / f"{name}.out", cwd=directory)
    child.environment["PYTHONPATH"] = str(ROOT)
    child.spawn()
    running.callback(child.clean_up)
    return child


def test_the_readme_configuration_fails_over_between_three_machines(tmp_path: Path) -> None:
    missing = hosts_missing()
    if missing is not None:
        pytest.skip(f"left out: three hosts, because {missing}")
    configuration = shown_configuration()
    assert f"monitor mymaster {MASTER} 6379 2" in configuration
    with ExitStack() as running:
        hosts = running.enter_context(open_hosts(ADDRESSES))
        servers = {}
        for host in hosts:
            (directory := tmp_path / host.address).mkdir()
            server = [valkey_binary(), "--protected-mode", "no", "--save", "", "--repl-diskless-sync-delay", "0"]
            if host.address != MASTER:
                server += ["--replicaof", f"{MASTER} 6379"]
            servers[host.address] = start(host, "server", server, directory, running)
            (directory / "sentinel.conf").write_text(configuration)
            start(host, "sentinel", [sys.executable, "-m", "trio_sentinel", "sentinel.conf"], directory, running)
        client = hosts[2]

        def master_of(sentinel: str) -> str:
            return client.ask(sentinel, 26379, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")

        def is_ready(sentinel: str) -> bool:
            quorum = client.ask(sentinel, 26379, "SENTINEL", "CKQUORUM", "mymaster")
            replicas = client.ask(sentinel, 26379, "SENTINEL", "REPLICAS", "mymaster")
            return "3 usable Sentinels" in quorum and replicas.count("'master-link-status': 'ok'") == 2

        def has_switched(sentinel: str) -> bool:
            return MASTER not in master_of(sentinel)

        for address in ADDRESSES:
            wait_until(partial(is_ready, address), f"{address} knows the others")
            assert master_of(address) == f"['{MASTER}', '6379']"
        servers[MASTER].kill()
        for address in ADDRESSES:
            wait_until(partial(has_switched, address), f"{address} names another master")
        (new_master,) = {master_of(address) for address in ADDRESSES}
        assert new_master in {f"['{address}', '6379']" for address in ADDRESSES[1:]}
