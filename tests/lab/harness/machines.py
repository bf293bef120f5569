"""Machines with addresses of their own: network namespaces on one bridge. Nothing outside of them is touched."""

from __future__ import annotations

import ctypes
import os
import shutil
import subprocess
import uuid
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from attrs import define, field

from tests.lab.harness.connection import Conn
from tests.lab.harness.processes import ANSWER_SECONDS, Child, Command
from tests.lab.harness.sentinels import Kind, Sentinel
from tests.lab.harness.servers import DataServer, Flavour

SERVER_PORT, SENTINEL_PORT = 6379, 26379
NOBODY = "02:00:00:00:00:01"
"""A MAC address that no machine has. Packets to it vanish without an error, as in a network partition."""
_CLONE_NEWNET = 0x40000000
_LIBC = ctypes.CDLL(None, use_errno=True)


def hosts_missing() -> str | None:
    """Why there can be no such machines here; None when there can."""
    if shutil.which("ip") is None:
        return "ip is not installed (Debian: apt-get install iproute2)"
    if os.geteuid() != 0:
        return "only root may make network namespaces"
    name = f"ts-{os.getpid()}-try"
    made = subprocess.run(["ip", "netns", "add", name], capture_output=True, text=True, check=False)
    if made.returncode != 0:
        return f"network namespaces cannot be made: {made.stderr.strip()}"
    subprocess.run(["ip", "netns", "delete", name], check=True)
    return None


@define(eq=False)
class Machine:
    """One host, with at most one server and one sentinel. Their clients work whatever happens to the network."""

    name: str
    namespace: str
    address: str
    directory: Path
    server: DataServer | None = None
    sentinel: Sentinel | None = None
    children: list[Child] = field(factory=list)
    """All of its processes."""

    def __str__(self) -> str:
        return f"{self.name} ({self.address})"

    # -- processes

    def command(self, *words: str) -> list[str]:
        """The command line that runs `words` here."""
        return ["ip", "netns", "exec", self.namespace, *words]

    def add_server(
        self, flavour: Flavour, *lines: str, command: Command | None = None, kind: type[DataServer] = DataServer
    ) -> DataServer:
        """Configure its server; `spawn` starts it."""
        self.server = kind(
            f"server {self.name}", flavour, port=SERVER_PORT, lines=lines, **self._place(command or flavour.command)
        )
        self.children.append(self.server)
        return self.server

    def add_sentinel(self, kind: Kind, *lines: str, command: Command | None = None) -> Sentinel:
        """Configure its sentinel; `spawn` starts it, with the default periods."""
        self.sentinel = Sentinel(
            f"sentinel {self.name}",
            kind,
            port=SENTINEL_PORT,
            monitors=(),
            lines=lines,
            **self._place(command or kind.command),
        )
        self.children.append(self.sentinel)
        return self.sentinel

    def _place(self, command: Command) -> dict[str, Any]:
        return {"directory": self.directory, "host": self.address, "command": lambda conf: self.command(*command(conf))}

    def run(self, name: str, *words: str, **environment: str) -> Child:
        """Start any other program."""
        child = Child(
            f"{name} {self.name}", self.command(*words), out_path=self.directory / f"{name}.out", cwd=self.directory
        )
        child.environment |= environment
        self.children.append(child)
        child.spawn()
        return child

    # -- the network

    @contextmanager
    def inside(self) -> Iterator[None]:
        """Sockets that this thread creates in the block belong to this machine. Nothing may await here."""
        with open("/proc/thread-self/ns/net") as home, open(f"/run/netns/{self.namespace}") as there:
            _enter(there.fileno())
            try:
                yield
            finally:
                _enter(home.fileno())

    def ask(self, address: str, port: int, *words: str) -> Any:
        """The reply that a client on this machine gets over the network, as in `Conn.ask`."""
        with self.inside(), closing(Conn(port, address, ANSWER_SECONDS)) as conn:
            return conn.ask(*words)

    def block(self, other: Machine) -> None:
        """Drop what it sends to `other`. The other direction is not affected."""
        self._ip(f"neighbour replace {other.address} lladdr {NOBODY} nud permanent dev eth0")

    def unblock(self, other: Machine) -> None:
        self._ip(f"neighbour delete {other.address} dev eth0")

    def has_address(self, address: str) -> bool:
        words = ["ip", "-n", self.namespace, "address", "show", "to", address]
        return bool(subprocess.run(words, capture_output=True, check=True).stdout)

    def unplug(self) -> None:
        """Take its address away."""
        self._ip("link set eth0 down")
        self._ip("address flush dev eth0")

    def plug_in(self, address: str) -> None:
        """Give it this address, and announce that to its neighbours."""
        self.address = address
        self._ip(f"address add {address}/24 dev eth0")
        with self.inside():
            Path("/proc/sys/net/ipv4/conf/eth0/arp_notify").write_text("1")
        self._ip("link set eth0 up")

    def connect_to_bridge(self) -> None:
        """Create its network stack. The MAC address is the same each time, so its neighbours' caches stay right."""
        number = int(self.namespace.rpartition("-")[2])
        _ip(f"netns add {self.namespace}")
        self._ip(f"link add eth0 address 02:00:00:00:01:{number:02x} type veth peer name port{number} netns {bridge()}")
        _ip(f"-n {bridge()} link set port{number} master bridge up")
        self._ip("link set lo up")

    def forget_connections(self) -> None:
        """As in a reboot, once it is unplugged and its processes are dead. The kernel would otherwise go on
        retransmitting what they had sent."""
        self._ip("link delete eth0")
        _ip(f"netns delete {self.namespace}")
        self.connect_to_bridge()

    def _ip(self, words: str) -> None:
        _ip(f"-n {self.namespace} {words}")


def cut_links(side: Sequence[Machine], machines: Iterable[Machine]) -> None:
    """Partition `side` from the rest of `machines`, in both directions."""
    for source, target in _links(side, machines):
        source.block(target)


def restore_links(side: Sequence[Machine], machines: Iterable[Machine]) -> None:
    for source, target in _links(side, machines):
        source.unblock(target)


def _links(side: Sequence[Machine], machines: Iterable[Machine]) -> list[tuple[Machine, Machine]]:
    others = [one for one in machines if one not in side]
    return [link for one in side for other in others for link in ((one, other), (other, one))]


def bridge() -> str:
    """The namespace of the switch between the machines of this process."""
    return f"ts-{os.getpid()}-bridge"


@contextmanager
def dropping(matches: Sequence[str]) -> Iterator[None]:
    """The switch drops the packets that one of these nftables expressions matches. Such blocks may overlap."""
    table, nft = f"table bridge t{uuid.uuid4().hex}", ["nsenter", f"--net=/run/netns/{bridge()}", "nft"]
    rules = "".join(f"{match} drop; " for match in matches)
    subprocess.run([*nft, f"{table} {{ chain c {{ type filter hook forward priority 0; {rules}}}; }}"], check=True)
    try:
        yield
    finally:
        subprocess.run([*nft, f"delete {table}"], check=True)


def _ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


def _enter(namespace: int) -> None:
    if _LIBC.setns(namespace, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


@contextmanager
def open_machines(directory: Path, names: Sequence[str]) -> Iterator[list[Machine]]:
    """A machine for each name, at 10.0.0.1, 10.0.0.2 and so on. They and their processes end with the block."""
    machines = [
        Machine(name, f"ts-{os.getpid()}-{n}", f"10.0.0.{n}", directory / name) for n, name in enumerate(names, 1)
    ]
    try:
        _ip(f"netns add {bridge()}")
        _ip(f"-n {bridge()} link add bridge type bridge")
        _ip(f"-n {bridge()} link set bridge up")
        for machine in machines:
            machine.directory.mkdir(exist_ok=True)
            machine.connect_to_bridge()
            machine.plug_in(machine.address)
        yield machines
    finally:
        for machine in machines:
            for child in machine.children:
                child.clean_up()
        for namespace in (bridge(), *(machine.namespace for machine in machines)):
            subprocess.run(["ip", "netns", "delete", namespace], capture_output=True, check=False)
