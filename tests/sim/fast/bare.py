"""Simulated servers without sentinels, and a connection over which a test sends a sentinel's commands."""

from __future__ import annotations

from typing import Any

from trio_sentinel.model.values import Address, Channel, ServerLink
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, Write
from trio_sentinel.sim.fast.hardware import INSTANT, Hardware
from trio_sentinel.sim.fast.network import Connection, Process
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.fast.world import World


def bare_servers(
    hardware: Hardware = INSTANT, mode: Persistence = Persistence.RDB
) -> tuple[Cluster, FakeServer, FakeServer]:
    """A master and its replica, which both have some keys."""
    cluster = Cluster(World(1), (1, 1))
    master = cluster.add_server("10.0.0.1")
    replica = cluster.add_server("10.0.0.2", master.address)
    written(master)
    cluster.world.run_for(2000)
    for server in (master, replica):
        server.hardware, server.disk.mode, server.repl_timeout_ms = hardware, mode, 60_000
    return cluster, master, replica


def written(master: FakeServer) -> Write:
    write = master.write()
    assert write is not None
    return write


class Caller:
    """One connection from a sentinel's host. Opening it and each `send` take a round trip."""

    address, life, renews_attempts, kind = Address("10.0.1.1", 26379), 1, False, "ours"

    def __init__(self, cluster: Cluster, server: Process) -> None:
        self._cluster = cluster
        self.link = ServerLink("mymaster", server.address)
        self.heard: list[Any] = []
        self.is_lost = False
        self.connection = cluster.network.dial(self, self.link, Channel.COMMAND, server.address)
        cluster.world.run_for(2)

    def send(self, *items: Any) -> None:
        for item in items:
            self._cluster.network.send(self.connection, item)
        self._cluster.world.run_for(2)

    def opened(self, connection: Connection) -> None:
        pass

    def lost(self, connection: Connection, reason: str) -> None:
        self.is_lost = True

    def hear(self, connection: Connection, item: Any) -> None:
        self.heard.append(item)
