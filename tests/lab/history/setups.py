"""The deployments that are checked, and how one is started."""

from __future__ import annotations

import enum
import sys
from pathlib import Path

from attrs import frozen

from tests.lab.harness.lab import MASTER, Flavour, Kind, Lab
from tests.lab.harness.machines import SERVER_PORT, Machine
from tests.lab.harness.served import ServedServer
from tests.lab.history.relayed import DISCOVERY_PORT, RELAY_PORT
from tests.lab.hosts.site import Site

DOWN_AFTER_MS = 1000
FAILOVER_TIMEOUT_MS = 5000
SALVAGE = "salvage"
"""The directory on each host."""


class Side(enum.Enum):
    """The sentinels of a deployment."""

    DURABLE = "durable"
    DEFAULT = "default"
    STOCK = "stock"
    RELAY = "relay"
    """Durable mode, with clients behind the relay."""
    RELAY_NO_WAIT = "relay-no-wait"
    """The same with ``host_after``, and without the wait for the fence."""

    @property
    def is_relayed(self) -> bool:
        return self in (Side.RELAY, Side.RELAY_NO_WAIT)

    @property
    def is_durable(self) -> bool:
        return self is Side.DURABLE or self.is_relayed


@frozen
class Setup:
    """Hosts with a server and a sentinel each. The first one has the master."""

    hosts: int
    confirmations: int
    """W: the number that clients pass to WAIT, and the setting of durable mode."""
    flavour: Flavour
    sync_delay_s: int
    """``repl-diskless-sync-delay``. With 0, replicas copy a restarted master immediately."""
    served: bool = False
    """The servers run under ``serve``, except with stock sentinels."""
    append_only: bool = False
    """With ``appendfsync always``, so a kill loses nothing. Otherwise there is a dump every ten seconds."""
    preferred: str = ""
    """The host with a better ``replica-priority``."""


SETUPS = {
    "3-valkey": Setup(3, 1, Flavour.VALKEY9, 0),
    "3-redis": Setup(3, 1, Flavour.REDIS70, 5, preferred="b"),
    "3-valkey-serve": Setup(3, 1, Flavour.VALKEY9, 5, served=True),
    "3-redis-aof": Setup(3, 1, Flavour.REDIS70, 0, append_only=True),
    "5-w1-valkey": Setup(5, 1, Flavour.VALKEY9, 0, preferred="c"),
    "5-w1-redis-serve": Setup(5, 1, Flavour.REDIS70, 0, served=True),
    "5-w2-redis": Setup(5, 2, Flavour.REDIS70, 0),
    "5-w2-valkey-aof": Setup(5, 2, Flavour.VALKEY9, 5, append_only=True),
}


def start(lab: Lab, setup: Setup, side: Side) -> Site:
    """Start all processes, without waiting for them."""
    machines = lab.add_machines("abcde"[: setup.hosts])
    site = Site({machine.name: machine for machine in machines})
    for machine in machines:
        _add_sentinel(machine, machines[0], setup, side)
        _add_server(machine, machines, setup, side)
    for child in (*(one.server for one in machines), *(one.sentinel for one in machines)):
        site.start(child)
    return site


def _add_sentinel(machine: Machine, master: Machine, setup: Setup, side: Side) -> None:
    stock = Kind.VALKEY if setup.flavour is Flavour.VALKEY9 else Kind.REDIS7
    machine.add_sentinel(
        stock if side is Side.STOCK else Kind.OURS,
        f"sentinel monitor {MASTER} {master.address} {SERVER_PORT} {setup.hosts // 2 + 1}",
        f"sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}",
        f"sentinel failover-timeout {MASTER} {FAILOVER_TIMEOUT_MS}",
    )
    extras = f'[salvage]\ndir = "{SALVAGE}"\n'
    if side.is_durable:
        extras += f"[durable]\n{MASTER} = {setup.confirmations}\n"
    if side.is_relayed:
        extras += f"[relay]\nsentinel_port = {DISCOVERY_PORT}\nports = {{ {MASTER} = {RELAY_PORT} }}\n"
    if side is Side.RELAY_NO_WAIT:
        extras += "[detect]\nhost_after = 0.5\nwait_for_fence = false\n"
    (machine.directory / "sentinel.toml").write_text(extras)


def _add_server(machine: Machine, machines: list[Machine], setup: Setup, side: Side) -> None:
    lines = ["appendonly yes", "appendfsync always", 'save ""'] if setup.append_only else ["save 10 1"]
    lines.append(f"repl-diskless-sync-delay {setup.sync_delay_s}")
    if machine.name == setup.preferred:
        lines.append("replica-priority 50")

    def serve(conf: Path) -> list[str]:
        options = ["--sentinels", ",".join(one.address for one in machines), "--salvage-dir", SALVAGE]
        options += ["--relay-port", str(RELAY_PORT)] * side.is_relayed
        return [sys.executable, "-m", "trio_sentinel", "serve", MASTER, *options, "--", *setup.flavour.command(conf)]

    if side.is_relayed or (setup.served and side is not Side.STOCK):
        machine.add_server(setup.flavour, *lines, command=serve, kind=ServedServer)
    else:
        follow = [] if machine is machines[0] else [f"replicaof {machines[0].address} {SERVER_PORT}"]
        machine.add_server(setup.flavour, *lines, *follow)
