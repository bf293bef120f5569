"""The files in docs/deploy at work, as far as one machine without a container engine allows."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
import redis

from tests.lab.harness.lab import LOOPBACK, Kind, Lab, Monitor, Sentinel
from tests.lab.harness.processes import Child, open_client
from tests.lab.harness.servers import DataServer

pytestmark = pytest.mark.real

DEPLOY: Final = Path(__file__).parents[3] / "docs" / "deploy"
HAPROXY: Final = shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin:/usr/bin:/usr/local/bin")


# ---------------------------------------------------------------- HAProxy


@pytest.fixture
def proxy(lab: Lab) -> Iterator[Child]:
    """HAProxy with the example, not yet started; the file is written by `example_for`."""
    if HAPROXY is None:
        pytest.skip("haproxy is not installed (apt-get install haproxy)")
    path = lab.directory / "haproxy.cfg"
    words = [HAPROXY, "-db", "-f", str(path)]
    child = Child("haproxy", words, out_path=lab.directory / "haproxy.out", cwd=lab.directory)
    yield child
    child.clean_up()


def example_for(
    servers: list[DataServer], sentinels: list[Sentinel], master_port: int, replica_port: int, votes_port: int
) -> str:
    """The example with the addresses of this test."""
    text = (DEPLOY / "haproxy.cfg").read_text()
    for number, server in enumerate(servers, 1):
        text, found = re.subn(rf"\b10\.0\.0\.{number}:6379\b", f"{LOOPBACK}:{server.port}", text)
        assert found == 2
        named = rf"{LOOPBACK}\r\n${len(str(server.port))}\r\n{server.port}"
        text = text.replace(rf"10.0.0.{number}\r\n$4\r\n6379", named)
        text = text.replace(f"10.0.0.{number}:26379", f"{LOOPBACK}:{sentinels[number - 1].port}")
    text = re.sub(r"\b8099\b", str(votes_port), text)
    assert "10.0.0." not in text
    for usual, port in ((6379, master_port), (6380, replica_port)):
        text, found = re.subn(rf"bind :{usual}\b", f"bind {LOOPBACK}:{port}", text)
        assert found == 1
    return text


@pytest.mark.long
def test_haproxy_leads_clients_to_the_new_master(lab: Lab, proxy: Child) -> None:
    servers = list(lab.trio_of_servers())
    sentinels = lab.quorum([Kind.OURS, Kind.OURS, Kind.VALKEY], Monitor(servers[0].port))
    ports = [lab.ports.claim() for _ in range(3)]
    (lab.directory / "haproxy.cfg").write_text(example_for(servers, sentinels, *ports))
    proxy.spawn()
    through, reading = open_client(ports[0]), open_client(ports[1])

    def port_behind(client: redis.Redis) -> int:
        return int(client.info("server")["tcp_port"])

    lab.wait_until(lambda: port_behind(through) == servers[0].port, "HAProxy finds the master")
    lab.wait_until(lambda: port_behind(reading) in {s.port for s in servers[1:]}, "HAProxy finds a replica")
    servers[0].kill()
    new, _ = lab.wait_agreement(sentinels, servers)
    lab.wait_until(lambda: port_behind(through) == new.port, "HAProxy finds the new master")
    assert through.set("written", "after the failover")

    through.close()
    reading.close()

    lab.start(servers[0])  # it comes back as a master, and must not get writes
    written = 0

    def write() -> bool:
        nonlocal written
        with open_client(ports[0]) as client:  # a new connection, which HAProxy may refuse
            written += bool(client.incr("counter"))
        return servers[0].follows(new)

    lab.wait_until(write, "the old master is a replica, and clients are let in", pause=0.005)
    assert new.ask("GET", "counter") == str(written)


# ---------------------------------------------------------------- containers

CONTAINER: Final = """
set -e
mount --bind "$1" /srv
mount --bind "$2" /mnt
mount -o remount,bind,ro /srv
mount -o remount,bind,ro /
shift 2
cd /
exec setpriv --reuid=65532 --regid=65532 --clear-groups --no-new-privs --bounding-set=-all --inh-caps=-all "$@"
"""
"""The rules of Containerfile, compose.yaml and kubernetes.yaml: nothing is writable but the state, no root, no
capabilities."""


def as_in_a_container(sentinel: Sentinel) -> Path:
    """Let `sentinel` start by these rules; the directory of its state."""
    unshare = ["unshare", "--mount", "--propagation", "private"]
    ours = [sys.executable, "-c", "import trio_sentinel"]
    probe = subprocess.run(
        [*unshare, "sh", "-c", CONTAINER, "sh", "/srv", "/mnt", *ours],
        check=False,
        capture_output=True,
        text=True,
        env=sentinel.environment,
    )
    if probe.returncode:
        pytest.skip(f"the rules of a container, which are not permitted here ({probe.stderr.strip()[-200:]})")
    state = sentinel.directory / "state"
    state.mkdir()
    shutil.chown(state, 65532, 65532)
    text = re.sub(r"^(dir|logfile) .*\n", "", sentinel.conf(), flags=re.MULTILINE)
    sentinel.conf_path.write_text(text)
    sentinel.conf_path.chmod(0o644)
    program = [sys.executable, "-m", "trio_sentinel", "/srv/sentinel.conf"]
    sentinel.argv = [*unshare, "sh", "-c", CONTAINER, "sh", str(sentinel.conf_path.parent), str(state), *program]
    sentinel.environment["TRIO_SENTINEL_STATE_DIR"] = "/mnt"
    return state


@pytest.mark.long
@pytest.mark.ours_only
def test_a_sentinel_does_its_part_by_the_rules_of_the_container(lab: Lab) -> None:
    servers = lab.trio_of_servers()
    monitor = Monitor(servers[0].port)
    contained, other = (lab.sentinel(Kind.OURS, monitor, start=False) for _ in range(2))
    state = as_in_a_container(contained)
    before = contained.conf()
    lab.start(contained, other)
    lab.wait_acquainted([contained, other], replicas=2)
    servers[0].kill()
    new, _ = lab.wait_agreement([contained, other], servers)
    run_id = contained.id
    ping = [sys.executable, "-m", "trio_sentinel", "ping", f"{LOOPBACK}:{contained.port}"]
    assert subprocess.run(ping, check=False, capture_output=True, cwd=DEPLOY.parents[1]).returncode == 0
    assert contained.terminate() == 0
    assert {path.name for path in state.iterdir()} == {"sentinel.conf", "operator.conf", "sentinel.conf.journal"}
    lab.start(contained)
    assert (contained.id, contained.address()) == (run_id, (LOOPBACK, new.port))
    assert contained.conf() == before
