"""Three hosts with a server and a sentinel each, and HAProxy hosts with clients."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from attrs import define, field

from tests.lab.harness.drop_in import (
    IN_MEMORY,
    add_servers,
    settled_master,
    start_sentinels,
)
from tests.lab.harness.lab import LOOPBACK, MASTER, Flavour, Kind
from tests.lab.harness.machines import SERVER_PORT, Machine
from tests.lab.harness.processes import Child
from tests.lab.harness.waiting import wait_until
from trio_sentinel.haproxy import HTTP_PORT, Service, render_haproxy, sentinel_user
from trio_sentinel.model.values import Address

HAPROXY: Final = shutil.which("haproxy", path="/usr/sbin:/usr/local/sbin:/usr/bin:/usr/local/bin")
CLIENTS: Final = ("redis-cli", "glide")
DOWN_AFTER_MS: Final = 5000
CRASH_AFTER_S: Final = 0.25
USUAL_RECIPE: Final = r"""
defaults
    mode tcp
    timeout connect 3s
    timeout client 30s
    timeout server 30s
listen redis
    bind :6379
    option tcp-check
    tcp-check send INFO\ replication\r\n
    tcp-check expect string role:master
    default-server check inter 1s on-marked-down shutdown-sessions
"""
"""Every server that reports the role of a master gets writes."""


@define(eq=False)
class Client:
    """A running client.py, and the writes that it has reported: the time, and the run ID of the server."""

    child: Child
    _writes: list[tuple[float, str]] = field(factory=list)
    _read: int = 0

    def writes_since(self, since_s: float) -> list[tuple[float, str]]:
        with self.child.out_path.open("rb") as file:
            file.seek(self._read)
            complete = b"".join(file.read().rpartition(b"\n")[:2])
        self._read += len(complete)
        self._writes += [(float(at), run_id) for at, run_id in map(str.split, complete.decode().splitlines())]
        return [write for write in self._writes if write[0] >= since_s]


@define(eq=False)
class Balancers:
    """HAProxy in front of `hosts`: with trio-sentinel and its file, or with Valkey Sentinel and the usual recipe."""

    hosts: Sequence[Machine]
    proxies: Sequence[Machine]
    ours: bool
    haproxies: dict[Machine, Child] = field(factory=dict)

    def start(self, flavour: Flavour) -> None:
        for server in add_servers(self.hosts, flavour, *IN_MEMORY):
            server.spawn()
        wait_until(lambda: self.hosts[0].server.info()["connected_slaves"] == 2, "the replicas are connected")
        start_sentinels(
            self.hosts,
            self.hosts[0].address,
            "user default on nopass &* +@all",
            sentinel_user("secret"),
            down_after_ms=DOWN_AFTER_MS,
            failover_timeout_ms=10_000,
            extras=f'[detect]\ncrash_after = {CRASH_AFTER_S}\n[http]\nlisten = "0.0.0.0:{HTTP_PORT}"\n',
            kind=Kind.OURS if self.ours else Kind.VALKEY,
        )
        self.settle()
        for proxy in self.proxies:
            (proxy.directory / "haproxy.cfg").write_text(self._haproxy_cfg())
            self.haproxies[proxy] = proxy.run("haproxy", str(HAPROXY), "-db", "-f", "haproxy.cfg")

    def _haproxy_cfg(self) -> str:
        servers = [Address(host.address, SERVER_PORT) for host in self.hosts]
        if not self.ours:
            return USUAL_RECIPE + "".join(f"    server {one.host} {one}\n" for one in servers)
        sentinels = [Address(host.address, HTTP_PORT) for host in self.hosts]
        return render_haproxy([Service(name=MASTER, servers=servers, sentinels=sentinels, password="secret")])

    def clients_on(self, proxy: Machine) -> dict[str, Client]:
        """Start both clients, and wait for their first writes."""
        program, began_s = str(Path(__file__).with_name("client.py")), time.monotonic()
        words = LOOPBACK, str(SERVER_PORT), "0.003" if self.ours else "0.03"  # stock takes seconds; save the CPU
        clients = {
            kind: Client(proxy.run(f"{kind}-{began_s:.0f}", sys.executable, program, kind, *words)) for kind in CLIENTS
        }
        wait_until(lambda: all(one.writes_since(began_s) for one in clients.values()), "the clients write")
        return clients

    def settle(self) -> Machine:
        """Wait until all sentinels know one master with two connected replicas; its host."""
        # Stock learns of a new link only with the next INFO, and can fail over without that.
        return wait_until(lambda: settled_master(self.hosts, links_seen=self.ours), "all is healthy", pause=0.2)
