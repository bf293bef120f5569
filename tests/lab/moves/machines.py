"""Machines with a server, a sentinel, or both. Their addresses may change while the processes run."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import redis
from attrs import define, field

from tests.lab.harness.hosts import Host
from tests.lab.harness.processes import NO_ANSWER, Child
from tests.lab.harness.sentinels import REPOSITORY

SERVER_PORT, SENTINEL_PORT = 6379, 26379
MASTER = "mymaster"


class Wrong(Exception):
    """What must not happen has happened."""


@define(eq=False)
class Machine:
    """One machine. What runs on it is asked over sockets in its directory, whatever became of the network."""

    name: str
    host: Host
    home: Path
    address: str = field(init=False)
    children: dict[str, Child] = field(factory=dict, init=False)

    def __attrs_post_init__(self) -> None:
        self.address = self.host.address
        self.home.mkdir()

    def __str__(self) -> str:
        return f"{self.name} ({self.address})"

    def start(self, what: str, command: list[str], *lines: str) -> None:
        """Start the `server` or the `sentinel`, with these lines in its configuration."""
        port = SERVER_PORT if what == "server" else SENTINEL_PORT
        common = [f"port {port}", "protected-mode no", f"unixsocket {self.home}/{what}.sock", f"dir {self.home}"]
        conf = self.home / f"{what}.conf"
        conf.write_text("\n".join([*common, f"logfile {self.log_path(what)}", *lines]) + "\n")
        words = self.host.command(*command, str(conf))
        child = Child(f"{what} {self.name}", words, out_path=self.home / f"{what}.out", cwd=self.home)
        child.environment["PYTHONPATH"] = str(REPOSITORY)
        self.children[what] = child
        child.spawn()

    def runs(self, what: str) -> bool:
        """Whether it has a `server` or a `sentinel` that runs."""
        return what in self.children and self.children[what].alive

    def log_path(self, what: str) -> Path:
        """The log of the `server` or the `sentinel`."""
        return self.home / f"{what}.log"

    def ask(self, what: str, *words: object) -> Any:
        """What the `server` or the `sentinel` answers."""
        path = str(self.home / f"{what}.sock")
        with redis.Redis(unix_socket_path=path, protocol=2, decode_responses=True, socket_timeout=5.0) as client:
            return client.execute_command(*words)

    def replication(self) -> dict[str, Any]:
        """What the server says of its role."""
        return dict(self.ask("server", "INFO", "replication"))

    def named_master(self) -> str:
        """Where the sentinel leads clients: an address or a name."""
        return str(self.ask("sentinel", "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER)[0])

    def replicas(self) -> set[str]:
        """The addresses or names of the replicas that its sentinel knows."""
        told = self.ask("sentinel", "SENTINEL", "REPLICAS", MASTER)
        return {str(fields[fields.index("ip") + 1]) for fields in told}

    def unplug(self) -> None:
        """From now on nobody reaches it, at no address."""
        self._ip("link set eth0 down")
        self._ip("address flush dev eth0")

    def plug_in(self, address: str) -> None:
        """It is reached at this address from now on, and says so to its neighbours."""
        self.address = address
        self._ip(f"address add {address}/24 dev eth0")
        notify = "echo 1 > /proc/sys/net/ipv4/conf/eth0/arp_notify"
        subprocess.run(self.host.command("sh", "-c", notify), check=True)
        self._ip("link set eth0 up")

    def _ip(self, words: str) -> None:
        subprocess.run(["ip", "-n", self.host.namespace, *words.split()], check=True)

    def stop(self) -> None:
        """End what runs on it, as a shutdown does."""
        for child in self.children.values():
            if child.alive:
                child.terminate()

    def clean_up(self) -> None:
        """End what runs on it, whatever its state is."""
        for child in self.children.values():
            child.clean_up()


def wait_until(condition: Callable[[], object], what: str, limit_s: float = 180.0) -> float:
    """Wait until `condition` holds; how long it took. Who does not answer yet is not there yet."""
    begun = time.monotonic()
    while time.monotonic() - begun < limit_s:
        try:
            if condition():
                return time.monotonic() - begun
        except NO_ANSWER:
            pass
        time.sleep(0.2)
    raise Wrong(f"within {limit_s:.0f} s it did not happen that {what}")
