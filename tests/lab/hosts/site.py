"""Hosts with a server and a sentinel each. They can be killed, frozen, and cut off from each other."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from attrs import define, field, frozen

from tests.lab.harness.hosts import Host, open_hosts
from tests.lab.harness.processes import Child
from tests.lab.harness.sentinels import REPOSITORY, Kind

SERVER_PORT, SENTINEL_PORT = 6379, 26379
MASTER = "mymaster"
NOBODY = "02:00:00:00:00:01"
"""The address of a network card that no host has. Packets to it vanish without an error, as on a cut line."""


@frozen
class Change:
    """What ran, and who reached whom, from this moment on."""

    at: float
    running: frozenset[str]
    """Processes that are neither dead nor frozen, such as ``server a``."""
    cut: frozenset[tuple[str, str]]
    """Pairs of hosts, each in both orders."""


@define
class Machine:
    """One host, its server and its sentinel."""

    name: str
    host: Host
    directory: Path
    server: Child
    sentinel: Child | None
    """None on a host that has only a replica."""
    first_conf: str
    """The configuration of the server when it was new."""

    @property
    def address(self) -> str:
        return self.host.address

    def socket(self, what: str) -> Path:
        """Where the `server` or the `sentinel` listens beside its port."""
        return self.directory / f"{what}.sock"


@define
class Site:
    """All hosts, and a record of what was done to them."""

    machines: dict[str, Machine]
    changes: list[Change] = field(factory=list)
    off: Counter[str] = field(factory=Counter)
    """How many faults keep a host without power now."""
    _cuts: Counter[tuple[str, str]] = field(factory=Counter)
    """How many faults cut a pair of hosts now."""

    def note(self) -> None:
        """Write down what runs now."""
        running = {
            f"{what} {machine.name}"
            for machine in self.machines.values()
            for what, child in (("server", machine.server), ("sentinel", machine.sentinel))
            if child is not None and child.alive and not child.stopped
        }
        cut = {pair for one, other in +self._cuts for pair in ((one, other), (other, one))}
        self.changes.append(Change(time.time(), frozenset(running), frozenset(cut)))

    def start(self, child: Child, *more: str) -> None:
        """Start a process, with `more` words on its command line."""
        child.spawn(*more)
        self.note()

    def kill(self, *children: Child | None) -> None:
        """SIGKILL. A frozen one ends as well."""
        for child in filter(None, children):
            if child.alive:
                child.kill()
        self.note()

    def freeze(self, *children: Child | None) -> None:
        """SIGSTOP: connections stay open, and nobody answers."""
        for child in filter(None, children):
            if child.alive and not child.stopped:
                child.stop()
        self.note()

    def thaw(self, *children: Child | None) -> None:
        """SIGCONT."""
        for child in filter(None, children):
            if child.alive and child.stopped:
                child.cont()
        self.note()

    def forget_data(self, machine: Machine) -> None:
        """Make the dead server a new one: without data, and with the configuration of its first start."""
        (machine.directory / "dump.rdb").unlink(missing_ok=True)
        (machine.directory / "server.conf").write_text(machine.first_conf)

    def cut(self, *pairs: tuple[str, str]) -> None:
        """Packets between these hosts are lost from now on."""
        for one, other in pairs:
            self._cuts[one, other] += 1
            if self._cuts[one, other] == 1:
                self._aim(one, other, f"replace {{}} lladdr {NOBODY} nud permanent")
        self.note()

    def mend(self, *pairs: tuple[str, str]) -> None:
        """Take back one `cut` of each pair."""
        for one, other in pairs:
            self._cuts[one, other] -= 1
            if self._cuts[one, other] == 0:
                self._aim(one, other, "delete {}")
        self.note()

    def _aim(self, one: str, other: str, order: str) -> None:
        for here, there in ((one, other), (other, one)):
            words = order.format(self.machines[there].address).split()
            command = ["ip", "-n", self.machines[here].host.namespace, "neighbour", *words, "dev", "eth0"]
            subprocess.run(command, check=True)

    @property
    def voters(self) -> list[Machine]:
        """The hosts that have a sentinel."""
        return [machine for machine in self.machines.values() if machine.sentinel is not None]

    def around(self, *zone: str) -> list[tuple[str, str]]:
        """The lines between the hosts of a zone and all others."""
        return [(min(one, other), max(one, other)) for one in zone for other in self.machines if other not in zone]


@contextmanager
def open_site(
    directory: Path, binary: str, copy_delay_s: int, kinds: list[Kind | None], settings: list[str]
) -> Iterator[Site]:
    """A host for each of `kinds`, which are the kinds of their sentinels, or None. The first one has the master.

    `settings` are lines of sentinel.conf about the master, without ``sentinel`` and its name."""
    names = "abcdefgh"[: len(kinds)]
    quorum = len(list(filter(None, kinds))) // 2 + 1
    with ExitStack() as stack:
        hosts = stack.enter_context(open_hosts([f"10.0.0.{number}" for number in range(1, len(names) + 1)]))
        machines = {}
        for name, host, kind in zip(names, hosts, kinds, strict=True):
            home = directory / name
            home.mkdir(exist_ok=True)
            first_conf = _server_conf(home, copy_delay_s, None if host is hosts[0] else hosts[0].address)
            (home / "server.conf").write_text(first_conf)
            (home / "sentinel.conf").write_text(_sentinel_conf(home, hosts[0].address, quorum, settings))
            server = _child("server", name, host, [binary, str(home / "server.conf")], home)
            stack.callback(server.clean_up)
            sentinel = None
            if kind is not None:
                sentinel = _child("sentinel", name, host, kind.command(home / "sentinel.conf"), home)
                stack.callback(sentinel.clean_up)
            machines[name] = Machine(name, host, home, server, sentinel, first_conf)
        site = Site(machines)
        for machine in machines.values():
            site.start(machine.server, "--repl-diskless-sync-delay", "0")  # only the first copies are made at once
            if machine.sentinel is not None:
                site.start(machine.sentinel)
        yield site


def _child(what: str, name: str, host: Host, words: list[str], home: Path) -> Child:
    child = Child(f"{what} {name}", host.command(*words), out_path=home / f"{what}.out", cwd=home)
    child.environment["PYTHONPATH"] = str(REPOSITORY)
    return child


def _server_conf(home: Path, copy_delay_s: int, master: str | None) -> str:
    lines = [f"port {SERVER_PORT}", "protected-mode no", f"unixsocket {home}/server.sock", f"dir {home}"]
    lines += [f"logfile {home}/server.log", "save 10 1", f"repl-diskless-sync-delay {copy_delay_s}"]
    if master is not None:
        lines.append(f"replicaof {master} {SERVER_PORT}")
    return "\n".join(lines) + "\n"


def _sentinel_conf(home: Path, master: str, quorum: int, settings: list[str]) -> str:
    lines = [f"port {SENTINEL_PORT}", "protected-mode no", f"unixsocket {home}/sentinel.sock", f"dir {home}"]
    lines += [f"logfile {home}/sentinel.log", f"sentinel monitor {MASTER} {master} {SERVER_PORT} {quorum}"]
    for setting in settings:
        name, value = setting.split(" ", 1)
        lines.append(f"sentinel {name} {MASTER} {value}")
    return "\n".join(lines) + "\n"


def send_quietly(child: Child, number: signal.Signals) -> None:
    """A signal to a process that may have ended."""
    if child.alive:
        os.kill(child.pid, number)
