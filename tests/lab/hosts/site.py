"""Hosts with a server and a sentinel each. They can be killed, frozen, and cut off from each other."""

from __future__ import annotations

import time
from collections import Counter

from attrs import define, field, frozen

from tests.lab.harness.lab import MASTER, Flavour, Kind, Lab
from tests.lab.harness.machines import SERVER_PORT, Machine
from tests.lab.harness.processes import Child


@frozen
class Change:
    """What ran, and who reached whom, from this moment on."""

    at: float
    running: frozenset[str]
    """Processes that are neither dead nor frozen, such as ``server a``."""
    cut: frozenset[tuple[str, str]]
    """Pairs of hosts, each in both orders."""
    frozen: frozenset[str] = frozenset()


@define
class Site:
    """All hosts, and a record of what was done to them."""

    machines: dict[str, Machine]
    changes: list[Change] = field(factory=list)
    off: Counter[str] = field(factory=Counter)
    """How many faults keep a host without power now."""
    _cuts: Counter[tuple[str, str]] = field(factory=Counter)
    """How many faults drop the packets from one host to another now."""

    def note(self) -> None:
        """Write down what runs now."""
        alive = {
            f"{what} {machine.name}": child
            for machine in self.machines.values()
            for what, child in (("server", machine.server), ("sentinel", machine.sentinel))
            if child is not None and child.alive
        }
        stopped = frozenset(name for name, child in alive.items() if child.stopped)
        cut = {pair for one, other in +self._cuts for pair in ((one, other), (other, one))}
        self.changes.append(Change(time.time(), frozenset(alive) - stopped, frozenset(cut), stopped))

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
        machine.server.conf_path.write_text(machine.server.first_conf)

    def cut(self, *pairs: tuple[str, str]) -> None:
        """Packets between these hosts are lost from now on."""
        self.block(*pairs, *(pair[::-1] for pair in pairs))

    def mend(self, *pairs: tuple[str, str]) -> None:
        """Take back one `cut` of each pair."""
        self.unblock(*pairs, *(pair[::-1] for pair in pairs))

    def block(self, *pairs: tuple[str, str]) -> None:
        """Packets from the first host of each pair to the second are lost from now on."""
        for one, other in pairs:
            self._cuts[one, other] += 1
            if self._cuts[one, other] == 1:
                self.machines[one].block(self.machines[other])
        self.note()

    def unblock(self, *pairs: tuple[str, str]) -> None:
        """Take back one `block` of each pair."""
        for one, other in pairs:
            self._cuts[one, other] -= 1
            if self._cuts[one, other] == 0:
                self.machines[one].unblock(self.machines[other])
        self.note()

    @property
    def voters(self) -> list[Machine]:
        """The hosts that have a sentinel."""
        return [machine for machine in self.machines.values() if machine.sentinel is not None]

    def around(self, *zone: str) -> list[tuple[str, str]]:
        """The lines between the hosts of a zone and all others."""
        return [(min(one, other), max(one, other)) for one in zone for other in self.machines if other not in zone]


def start_site(lab: Lab, flavour: Flavour, copy_delay_s: int, kinds: list[Kind | None], settings: list[str]) -> Site:
    """A host for each of `kinds`, which are the kinds of their sentinels, or None. The first one has the master.

    `settings` are lines of sentinel.conf about the master, without ``sentinel`` and its name."""
    machines = lab.add_machines("abcdefgh"[: len(kinds)])
    master = f"{machines[0].address} {SERVER_PORT}"
    settings = [f"monitor {master} {len(list(filter(None, kinds))) // 2 + 1}", *settings]
    lines = ["sentinel " + setting.replace(" ", f" {MASTER} ", 1) for setting in settings]
    site = Site({machine.name: machine for machine in machines})
    for machine, kind in zip(machines, kinds, strict=True):
        follow = [] if machine is machines[0] else [f"replicaof {master}"]
        server = machine.add_server(flavour, "save 10 1", f"repl-diskless-sync-delay {copy_delay_s}", *follow)
        site.start(server, "--repl-diskless-sync-delay", "0")  # only the first copies are made at once
        if kind is not None:
            site.start(machine.add_sentinel(kind, *lines))
    return site
