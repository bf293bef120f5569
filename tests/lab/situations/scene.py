"""Three hosts on which something is wrong, and what the commands for operators say on each of them."""

from __future__ import annotations

import fcntl
import os
import pty
import struct
import subprocess
import sys
import termios
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
from attrs import define, field, frozen

from tests.lab.harness.drop_in import (
    SYNC_AT_ONCE,
    add_servers,
    start_sentinels,
)
from tests.lab.harness.lab import MASTER, Flavour, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, cut_links
from tests.lab.harness.processes import NO_ANSWER, REPOSITORY
from tests.lab.harness.waiting import wait_until

COLUMNS = 80
DOWN_AFTER_MS = 2000


@frozen
class Page:
    """What somebody reads at a terminal."""

    text: str
    status: int

    @property
    def heading(self) -> str:
        """The first line about the master: its name, its address and its state."""
        lines = (line for line in self.text.splitlines() if line.startswith(f"{MASTER}  "))
        return next(lines, "")

    @property
    def words(self) -> str:
        """The text without its line breaks."""
        return " ".join(self.text.split())


@define
class Scene:
    """What a fault can be made with."""

    machines: dict[str, Machine]
    home: Path
    kept: list[redis.Redis] = field(factory=list)
    """Connections that are in use."""
    passwords: dict[str, str] = field(factory=dict)
    """Of all that are a `server` or a `sentinel`."""

    def __getitem__(self, name: str) -> Machine:
        return self.machines[name]

    def cut(self, name: str, others: str = "abc") -> None:
        """Partition a host from these others."""
        cut_links([self[name]], [self[other] for other in others])

    def ask(self, name: str, *words: str, seconds: float = 30.0) -> Page:
        """Run ``trio-sentinel`` on a host, in a terminal."""
        command = self[name].command(sys.executable, "-m", "trio_sentinel", *words)
        return in_terminal(command, seconds, self.passwords.get("sentinel", ""))

    def order(self, name: str, *words: object, what: str = "server") -> object:
        """A command for the `server` or the `sentinel` of a host, whatever the network does."""
        with self.client(name, what) as client:
            return client.execute_command(*map(str, words))

    def client(self, name: str, what: str = "server") -> redis.Redis:
        """For orders that need no network."""
        path, password = str(getattr(self[name], what).socket_path), self.passwords.get(what)
        return redis.Redis(unix_socket_path=path, password=password, decode_responses=True, socket_timeout=5.0)

    def everywhere(self, *words: object, what: str = "server") -> None:
        """The same command for all."""
        for name in self.machines:
            self.order(name, *words, what=what)

    def master(self, name: str = "c") -> str:
        """The host that this sentinel names."""
        address, _ = self.order(name, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER, what="sentinel")
        return next(one.name for one in self.machines.values() if one.address == address)

    def fail_over(self) -> None:
        """Make another server the master, and wait until all know it."""
        old = self.master()
        self.order("c", "SENTINEL", "FAILOVER", MASTER, what="sentinel")
        self.until(lambda: {self.master(name) for name in "abc"} == {self.master()} != {old}, "all name another master")
        self.until(self.is_well, "all follow the new master")

    def restart_sentinel(self, name: str, change: Callable[[str], str] = str, *more: str) -> None:
        """End the sentinel of a host, change the text of its file, and start it."""
        machine = self[name]
        assert machine.sentinel is not None
        machine.sentinel.terminate()
        conf = machine.directory / "sentinel.conf"
        conf.write_text(change(conf.read_text()))
        machine.sentinel.spawn(*more)

    def is_well(self) -> bool:
        """Whether every sentinel knows all others and both replicas, and all of them answer."""
        with suppress(*NO_ANSWER):
            for name in self.machines:
                client = self.client(name, "sentinel")
                known = client.execute_command("SENTINEL", "REPLICAS", MASTER)
                known += client.execute_command("SENTINEL", "SENTINELS", MASTER)
                flags = [one if isinstance(one, dict) else dict(zip(one[::2], one[1::2], strict=True)) for one in known]
                links = {one.get("master-link-status", "ok") for one in flags}
                if len(flags) != 4 or links != {"ok"} or any("_" in one["flags"] for one in flags):
                    return False
            return True
        return False

    def until(self, condition: Callable[[], bool], what: str) -> None:
        wait_until(condition, what, seconds=180.0, pause=0.2)


@contextmanager
def open_scene(home: Path, flavour: Flavour) -> Iterator[Scene]:
    """Three hosts, a, b and c, with a server and a sentinel each. The master is at a, and all is well."""
    for name in ADDRESS:
        disk = home / name
        disk.mkdir(parents=True)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "tmpfs", disk], check=True)
    with open_lab(home) as lab:
        machines = lab.add_machines("abc")
        lab.start(*add_servers(machines, flavour, "save 10 1", SYNC_AT_ONCE))
        start_sentinels(machines, ADDRESS["a"], down_after_ms=DOWN_AFTER_MS, failover_timeout_ms=10_000)
        scene = Scene({one.name: one for one in machines}, home)
        scene.until(scene.is_well, "the sentinels have found each other")
        yield scene


def in_terminal(command: list[str], seconds: float, password: str) -> Page:
    """Run a command in a terminal without colours; all that it writes."""
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", 24, COLUMNS, 0, 0))
    environment = {**os.environ, "NO_COLOR": "1", "TERM": "dumb", "PYTHONPATH": str(REPOSITORY)}
    environment["TRIO_SENTINEL_PASSWORD"] = password
    child = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, env=environment)
    os.close(theirs)
    said = bytearray()
    with suppress(OSError):  # how a terminal says that the other end is closed
        while data := os.read(ours, 65536):
            said += data
    os.close(ours)
    return Page(said.decode(errors="replace").replace("\r\n", "\n"), child.wait(seconds))


ADDRESS = {name: f"10.0.0.{number}" for number, name in enumerate("abc", 1)}
SERVER = {name: f"{address}:{SERVER_PORT}" for name, address in ADDRESS.items()}
SENTINEL = {name: f"{address}:{SENTINEL_PORT}" for name, address in ADDRESS.items()}
