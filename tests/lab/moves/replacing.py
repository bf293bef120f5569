"""All machines of a deployment are replaced by new ones with other addresses, one after the other. A client writes.

By address, a new machine is started before the old one is stopped. By name, the new one gets the name of the old one,
so that one is stopped first. Nobody orders a RESET. Each old machine is forgotten by order, as docs/operations.md
says, or else the clock of the sentinels is put forward to the moments at which they are to forget it by themselves.
"""

from __future__ import annotations

import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from attrs import define, field

from tests.lab.harness.hosts import Host
from tests.lab.harness.processes import NO_ANSWER
from tests.lab.harness.sentinels import REPOSITORY
from tests.lab.harness.servers import Flavour
from tests.lab.moves.clock import new_clock
from tests.lab.moves.machines import MASTER, SENTINEL_PORT, SERVER_PORT, Machine, Wrong, wait_until
from tests.lab.moves.name_service import NameService

HOUR_S = 3600.0
WEEK_S = 7 * 24 * HOUR_S
NOBODY = "nobody is listed who is gone"
AWAKE_S = 200.0
"""After a leap of the clock nothing is decided for half a minute. Then all must have been connected for a minute before
anybody is forgotten."""


@define(eq=False)
class Deployment:
    """Machines with a server and a sentinel each."""

    flavour: Flavour
    clock_path: Path
    names: NameService | None
    forgets: bool
    """Whether an operator orders to forget the old machines."""
    machines: list[Machine] = field(factory=list)

    def place(self, machine: Machine) -> str:
        """How others call it."""
        return machine.address if self.names is None else f"{machine.name}.test"

    def add(self, machine: Machine) -> None:
        """Start a new machine beside the present master, and wait until all know it."""
        if self.names is not None:
            self.names.addresses[self.place(machine)] = machine.address
        master = self.place(self.master() if self.machines else machine)
        lines = ["repl-diskless-sync-delay 0", 'save ""', f"replica-announce-ip {self.place(machine)}"]
        if master != self.place(machine):
            lines.append(f"replicaof {master} {SERVER_PORT}")
        machine.start("server", [self.flavour.binary], *lines)
        settings = [f"monitor {MASTER} {master} {SERVER_PORT} 2", f"down-after-milliseconds {MASTER} 5000"]
        if self.names is not None:
            settings = [
                "resolve-hostnames yes",
                "announce-hostnames yes",
                f"announce-ip {self.place(machine)}",
                *settings,
            ]
        words = [sys.executable, "-m", "tests.lab.moves.clock", str(self.clock_path)]
        machine.start("sentinel", words, *(f"sentinel {setting}" for setting in settings))
        self.machines.append(machine)

    def remove(self, machine: Machine) -> None:
        """Stop an old machine for good. A master hands over before."""
        if machine is self.master():
            words = [sys.executable, "-m", "trio_sentinel", "switchover", MASTER]
            subprocess.run(machine.host.command(*words), cwd=REPOSITORY, check=True)
            wait_until(lambda: self.master() is not machine, "all name another master")
        self.machines.remove(machine)
        machine.stop()
        machine.unplug()
        if self.forgets:
            for port in (SERVER_PORT, SENTINEL_PORT):
                wait_until(
                    lambda port=port: self._forget(f"{machine.address}:{port}"), f"{machine}:{port} is forgotten"
                )

    def _forget(self, address: str) -> bool:
        words = [sys.executable, "-m", "trio_sentinel", "forget", MASTER, address]
        command = self.machines[0].host.command(*words)
        return subprocess.run(command, cwd=REPOSITORY, capture_output=True, check=False).returncode == 0

    def master(self) -> Machine:
        """The one that all sentinels name, and that is a master. Raises ConnectionError when there is none."""
        named = {machine.named_master() for machine in self.machines}
        for machine in self.machines:
            if named == {self.place(machine)} and machine.replication()["role"] == "master":
                return machine
        raise ConnectionError(f"no master: the sentinels name {', '.join(named)}")

    def is_complete(self) -> bool:
        """Whether all that run know each other, and have the data."""
        master = self.master()
        replicas = {self.place(machine) for machine in self.machines if machine is not master}
        ids = {str(machine.ask("sentinel", "SENTINEL", "MYID")) for machine in self.machines}
        for machine in self.machines:
            if machine is not master and machine.replication()["master_link_status"] != "up":
                return False
            if not (replicas <= machine.replicas() and ids <= self._sentinels(machine)):
                return False
        return True

    def left_behind(self) -> str:
        """How many that are no more each sentinel lists; empty if there are none."""
        here = {self.place(machine) for machine in self.machines}
        ids = {str(machine.ask("sentinel", "SENTINEL", "MYID")) for machine in self.machines}
        found = []
        for machine in self.machines:
            replicas, sentinels = machine.replicas() - here, self._sentinels(machine) - ids
            if replicas or sentinels:
                found.append(f"{machine} lists {len(replicas)} replicas and {len(sentinels)} sentinels that are gone")
        return "; ".join(found)

    def _sentinels(self, machine: Machine) -> set[str]:
        told = machine.ask("sentinel", "SENTINEL", "SENTINELS", MASTER)
        ids = {str(fields[fields.index("runid") + 1]) for fields in told}
        return {*ids, str(machine.ask("sentinel", "SENTINEL", "MYID"))}


@define(eq=False)
class Writer:
    """A client that goes on whatever happens, and remembers what was acknowledged."""

    deployment: Deployment
    acknowledged: list[int] = field(factory=list)
    longest_s: float = 0.0
    """The longest time without a write."""
    ends: threading.Event = field(factory=threading.Event)

    def write(self) -> None:
        """Until `ends` is set."""
        number, wrote_at = 0, time.monotonic()
        while not self.ends.is_set():
            number += 1
            try:
                self._send(number)
            except NO_ANSWER:
                time.sleep(0.01)
                continue
            self.acknowledged.append(number)
            self.longest_s = max(self.longest_s, time.monotonic() - wrote_at)
            wrote_at = time.monotonic()
            time.sleep(0.02)

    def _send(self, number: int) -> None:
        """To the master that the first sentinel names which answers."""
        for machine in [*self.deployment.machines]:
            try:
                place = machine.named_master()
            except NO_ANSWER:
                continue
            for server in [*self.deployment.machines]:
                if self.deployment.place(server) == place:
                    server.ask("server", "SADD", "written", number)
                    return
        raise ConnectionError("no sentinel names a server of the deployment")

    def lost(self) -> set[int]:
        """What was acknowledged, and the master does not have."""
        kept: Any = self.deployment.master().ask("server", "SMEMBERS", "written")
        return set(self.acknowledged) - {int(number) for number in kept}


def replace(
    hosts: Sequence[Host], folder: Path, flavour: Flavour, by_name: bool, forgets: bool, pause_s: float
) -> None:
    """Replace three machines by three others, with a pause between them. The last host serves names."""
    clock = new_clock(folder / "clock")
    names = NameService(hosts[-1], folder) if by_name else None
    deployment = Deployment(flavour, folder / "clock", names, forgets)
    numbers = (1, 2, 3, 1, 2, 3) if by_name else range(1, 7)
    machines = [
        Machine(f"redis-{number}", host, folder / f"machine-{n}")
        for n, (number, host) in enumerate(zip(numbers, hosts[:-1], strict=True), 1)
    ]
    writer = Writer(deployment)
    thread = threading.Thread(target=writer.write, name="writer")
    try:
        for machine in machines[:3]:
            deployment.add(machine)
            wait_until(deployment.is_complete, "all know each other")
        thread.start()
        for old, new in zip(machines[:3], machines[3:], strict=True):
            clock.run_fast(pause_s)
            for step, machine in ((deployment.remove, old), (deployment.add, new))[:: 1 if by_name else -1]:
                step(machine)
                wait_until(deployment.is_complete, f"all know each other beside {new}")
            print(f"{new} has replaced {old}", flush=True)
        print(f"now: {deployment.left_behind() or NOBODY}")
        for length_s, text in ((HOUR_S, "an hour"), (WEEK_S, "a week")):
            if not deployment.left_behind():
                break
            clock.put_forward(length_s)
            clock.run_fast(AWAKE_S)
            print(f"after {text}: {deployment.left_behind() or NOBODY}", flush=True)
        writer.ends.set()
        thread.join()
        print(f"{len(writer.acknowledged)} writes, {len(writer.lost())} lost, longest pause {writer.longest_s:.1f} s")
        if lost := writer.lost():
            raise Wrong(f"lost: {sorted(lost)[:10]}")
        if left := deployment.left_behind():
            raise Wrong(left)
        wait_until(deployment.is_complete, "all know each other at the end")
    finally:
        writer.ends.set()
        for machine in machines:
            machine.clean_up()
