"""Three hosts with a server and a sentinel each, and HAProxy hosts with clients."""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from attrs import define, field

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
class Deployment:
    """With trio-sentinel and its HAProxy file, or with Valkey Sentinel and the usual recipe."""

    hosts: Sequence[Machine]
    proxies: Sequence[Machine]
    ours: bool
    haproxies: dict[Machine, Child] = field(factory=dict)

    def start(self, flavour: Flavour) -> None:
        master = f"{self.hosts[0].address} {SERVER_PORT}"
        lines = [f"sentinel monitor {MASTER} {master} 2", f"sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}"]
        lines += [f"sentinel failover-timeout {MASTER} 10000", "user default on nopass &* +@all"]
        for host in self.hosts:
            follow = [] if host is self.hosts[0] else [f"replicaof {master}"]
            host.add_server(flavour, 'save ""', "repl-diskless-sync-delay 0", *follow).spawn()
        wait_until(lambda: self.hosts[0].server.info()["connected_slaves"] == 2, "the replicas are connected")
        for host in self.hosts:
            sentinel = host.add_sentinel(Kind.OURS if self.ours else Kind.VALKEY, *lines, sentinel_user("secret"))
            extras = f'[detect]\ncrash_after = {CRASH_AFTER_S}\n[http]\nlisten = "0.0.0.0:{HTTP_PORT}"\n'
            sentinel.conf_path.with_name("sentinel.toml").write_text(extras)
            sentinel.spawn()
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

        def master() -> Machine | None:
            found = next((host for host in self.hosts if host.server.role == "master"), None)
            if found is None or not all(host.server.follows(found.server) for host in self.hosts if host is not found):
                return None
            for host in self.hosts:
                known, replicas = host.sentinel.master(MASTER), host.sentinel.replicas(MASTER).values()
                # Stock learns of a new link only with the next INFO, and can fail over without that.
                states = [(one["flags"], one["master-link-status"] if self.ours else "ok") for one in replicas]
                if (known["ip"], known["flags"], known["num-other-sentinels"]) != (found.address, "master", "2"):
                    return None
                if states != [("slave", "ok")] * 2:
                    return None
            return found

        return wait_until(master, "the deployment is healthy", pause=0.2)

    def set_partition(self, minority: Sequence[Machine], *, healed: bool = False) -> None:
        for one in minority:
            for other in {*self.hosts, *self.proxies} - {*minority}:
                for source, target in ((one, other), (other, one)):
                    (source.unblock if healed else source.block)(target)
