"""All machines of a deployment are replaced by new ones with other addresses, one after the other. A client writes.

By address, a new machine is started before the old one is stopped. By name, the new one gets the name of the old one,
so that one is stopped first. Nobody orders a RESET. Each old machine is forgotten by order, as docs/maintenance.md
says, or else the clock of the sentinels is put forward to the moments at which they are to forget it by themselves.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
from pathlib import Path

from attrs import define, field

from tests.lab.harness.drop_in import (
    IN_MEMORY,
    start_sentinels,
)
from tests.lab.harness.lab import MASTER, Flavour, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine
from tests.lab.harness.processes import REPOSITORY, Address
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.harness.writer import Client, Writer
from tests.lab.moves.clock import new_clock
from tests.lab.moves.name_service import NameService

LIMIT_S = 180.0
HOUR_S = 3600.0
WEEK_S = 7 * 24 * HOUR_S
NOBODY = "nobody is listed who is gone"
AWAKE_S = 200.0
"""After a leap of the clock nothing is decided for half a minute. Then all must have been connected for a minute before
anybody is forgotten."""


@define(eq=False)
class Membership:
    """The machines that are in service, each with a server and a sentinel, and how one joins or leaves."""

    flavour: Flavour
    clock_path: Path
    names: NameService | None
    forgets: bool
    """Whether an operator orders to forget the old machines."""
    machines: list[Machine] = field(factory=list)
    sentinels: list[Address] = field(factory=list)
    """Of `machines`, for the client."""

    def place(self, machine: Machine) -> str:
        """Its address or host name. The machines ``redis-1.old`` and ``redis-1.new`` have the same host name."""
        return machine.address if self.names is None else f"{machine.name.partition('.')[0]}.test"

    def add(self, machine: Machine) -> None:
        """Start a new machine beside the present master, and wait until all know it."""
        if self.names is not None:
            self.names.addresses[self.place(machine)] = machine.address
        master = self.place(self.master() if self.machines else machine)
        lines = [*IN_MEMORY, f"replica-announce-ip {self.place(machine)}"]
        if master != self.place(machine):
            lines.append(f"replicaof {master} {SERVER_PORT}")
        machine.add_server(self.flavour, *lines).spawn()
        by_name = ("resolve-hostnames yes", "announce-hostnames yes", f"announce-ip {self.place(machine)}")
        lines = [] if self.names is None else [f"sentinel {setting}" for setting in by_name]
        words = [sys.executable, "-m", "tests.lab.moves.clock", str(self.clock_path)]
        start_sentinels([machine], master, *lines, down_after_ms=5000, command=lambda conf: [*words, str(conf)])
        self.sentinels.append(machine.sentinel.listens_at)
        self.machines.append(machine)

    def remove(self, machine: Machine) -> None:
        """Stop an old machine for good. A master hands over before."""
        if machine is self.master():
            words = [sys.executable, "-m", "trio_sentinel", "switchover", MASTER]
            subprocess.run(machine.command(*words), cwd=REPOSITORY, check=True)
            wait_until(lambda: self.master() is not machine, "all name another master", seconds=LIMIT_S)
        self.machines.remove(machine)
        self.sentinels.remove(machine.sentinel.listens_at)
        machine.server.terminate()
        machine.sentinel.terminate()
        machine.unplug()
        if self.forgets:
            for port in (SERVER_PORT, SENTINEL_PORT):
                wait_until(
                    lambda port=port: self._forget(f"{machine.address}:{port}"),
                    f"{machine}:{port} is forgotten",
                    seconds=LIMIT_S,
                )

    def _forget(self, address: str) -> bool:
        words = [sys.executable, "-m", "trio_sentinel", "forget", MASTER, address]
        command = self.machines[0].command(*words)
        return subprocess.run(command, cwd=REPOSITORY, capture_output=True, check=False).returncode == 0

    def master(self) -> Machine:
        """The one that all sentinels name, and that is a master. Raises ConnectionError when there is none."""
        named = {machine.sentinel.address()[0] for machine in self.machines}
        for machine in self.machines:
            if named == {self.place(machine)} and machine.server.role == "master":
                return machine
        raise ConnectionError(f"no master: the sentinels name {', '.join(named)}")

    def is_complete(self) -> bool:
        """Whether all that run know each other, and have the data."""
        master = self.master()
        replicas = {self.place(machine) for machine in self.machines if machine is not master}
        ids = {machine.sentinel.id for machine in self.machines}
        for machine in self.machines:
            if machine is not master and machine.server.info()["master_link_status"] != "up":
                return False
            if not (replicas <= self._replicas(machine) and ids <= self._sentinels(machine)):
                return False
        return True

    def left_behind(self) -> str:
        """How many that are no more each sentinel lists; empty if there are none."""
        here = {self.place(machine) for machine in self.machines}
        ids = {machine.sentinel.id for machine in self.machines}
        found = []
        for machine in self.machines:
            replicas, sentinels = self._replicas(machine) - here, self._sentinels(machine) - ids
            if replicas or sentinels:
                found.append(f"{machine} lists {len(replicas)} replicas and {len(sentinels)} sentinels that are gone")
        return "; ".join(found)

    def _replicas(self, machine: Machine) -> set[str]:
        return {host for host, _ in machine.sentinel.replicas()}

    def _sentinels(self, machine: Machine) -> set[str]:
        return {*machine.sentinel.peer_ids(), machine.sentinel.id}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--by", default="address", choices=["address", "name"], help="how machines are known")
    parser.add_argument("--forget", action="store_true", help="by command, and not after an hour or a week")
    parser.add_argument("--pause", type=float, default=120.0, help="seconds between two machines, on their clock")


def run(options: argparse.Namespace) -> int:
    """Replace three machines by three others, with a pause between them. A seventh has the client and the DNS."""
    print(f"by {options.by}, {options.servers.value}", flush=True)
    by_name, clock_path = options.by == "name", options.directory / "clock"
    clock = new_clock(clock_path)
    with open_lab(options.directory) as lab:
        *machines, outside = lab.add_machines(
            [*(f"redis-{n}.{age}" for age in ("old", "new") for n in "123"), "client"]
        )
        names = NameService(outside, lab.directory) if by_name else None
        members = Membership(options.servers, clock_path, names, options.forget)
        for machine in machines[:3]:
            members.add(machine)
            lab.wait_until(members.is_complete, "all know each other", seconds=LIMIT_S)
        with Writer(clients=[Client(members.sentinels, 0.02, timeout_s=5.0, machine=outside)]) as writer:
            for old, new in zip(machines[:3], machines[3:], strict=True):
                clock.run_fast(options.pause)
                for step, machine in ((members.remove, old), (members.add, new))[:: 1 if by_name else -1]:
                    step(machine)
                    lab.wait_until(members.is_complete, f"all know each other beside {new}", seconds=LIMIT_S)
                print(f"{new} has replaced {old}", flush=True)
            print(f"now: {members.left_behind() or NOBODY}")
            for length_s, text in ((HOUR_S, "an hour"), (WEEK_S, "a week")):
                if not members.left_behind():
                    break
                clock.put_forward(length_s)
                clock.run_fast(AWAKE_S)
                print(f"after {text}: {members.left_behind() or NOBODY}", flush=True)
            count = len(writer.writes)
            lab.wait_until(lambda: writer.more_than(count), "the client still writes", seconds=LIMIT_S)
        lost = writer.lost_on(members.master().server)
        print(f"{len(writer.writes)} writes, {len(lost)} lost, longest pause {max(writer.gaps()):.1f} s")
        if lost:
            raise Wrong(f"lost: {lost[:10]}")
        if left := members.left_behind():
            raise Wrong(left)
        lab.wait_until(members.is_complete, "all know each other at the end", seconds=LIMIT_S)
    print("verdict: good")
    return 0
