"""The processes of the full simulation: whole daemons and servers behind ports, in one Trio run."""

from __future__ import annotations

import random
from typing import Any

import trio
from attrs import frozen
from msgspec.structs import replace

from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address, Epoch, RunId
from trio_sentinel.sim.fast.cluster import Cluster
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.fast.server import FakeServer
from trio_sentinel.sim.full.clients import RespWriter
from trio_sentinel.sim.full.network import StreamNetwork
from trio_sentinel.sim.full.sentinel import DaemonSentinel
from trio_sentinel.sim.full.server import RespServer
from trio_sentinel.sim.full.world import TrioWorld

SCRIPT = "/usr/bin/tell"


@frozen(kw_only=True)
class ExtraOptions:
    """Options that only the full simulation has, drawn from the seed."""

    fragmented: bool = False
    scripts: bool = False
    server_password: str | None = None
    port_password: str | None = None
    attacker: bool = False
    in_place: bool = False
    """Whether sentinel.conf can only be written in place, as when it is mounted alone into a container."""

    @classmethod
    def drawn(cls, seed: int) -> ExtraOptions:
        rng = random.Random(f"scenery {seed}")
        return cls(
            fragmented=rng.random() < 0.5,
            scripts=rng.random() < 0.3,
            server_password="secret" if rng.random() < 0.3 else None,
            port_password="open sesame" if rng.random() < 0.3 else None,
            attacker=rng.random() < 0.5,
            in_place=rng.random() < 0.3,
        )


class DaemonCluster(Cluster):
    """The processes of the full simulation."""

    network_class = StreamNetwork
    server_class = RespServer
    sentinel_class = DaemonSentinel
    writer_class = RespWriter
    world: TrioWorld

    def __init__(
        self,
        world: TrioWorld,
        nursery: trio.Nursery,
        latency_ms: tuple[int, int] = (0, 2),
        extra: ExtraOptions | None = None,
    ) -> None:
        super().__init__(world, latency_ms)
        self.nursery = nursery
        self.extra = ExtraOptions() if extra is None else extra
        self.streams.fragmented = self.extra.fragmented
        self.streams.hash = self.checker.hash
        self.error: BaseException | None = None
        self.asked_as: dict[tuple[RunId | None, Address, Epoch], str] = {}
        """The candidate's name for the master at an address, because a question contains only the address."""
        self.scripts_run = 0

    def broke(self, error: BaseException) -> None:
        """End the run, because a property is broken or a daemon has failed."""
        if self.error is None:
            self.error = error
        self.nursery.cancel_scope.cancel(reason="a finding")

    @property
    def streams(self) -> StreamNetwork:
        """The network, which carries bytes here."""
        assert isinstance(self.network, StreamNetwork)
        return self.network

    def daemons(self) -> list[DaemonSentinel]:
        return [sentinel for sentinel in self.sentinels.values() if isinstance(sentinel, DaemonSentinel)]

    def resp_server(self, address: Address) -> RespServer:
        server = self.servers[address]
        assert isinstance(server, RespServer)
        return server

    def add_server(self, host: str, master: Address | None = None, *, master_name: str = "mymaster") -> FakeServer:
        server = super().add_server(host, master, master_name=master_name)
        assert isinstance(server, RespServer)
        server.password = self.extra.server_password
        server.listen()
        return server

    def add_sentinel(
        self, host: str, masters: dict[str, Address], settings: MasterSettings, **more: Any
    ) -> SimSentinel:
        extra = self.extra
        script = SCRIPT if extra.scripts else None
        settings = replace(
            settings, auth_pass=extra.server_password, notification_script=script, client_reconfig_script=script
        )
        return super().add_sentinel(host, masters, settings, **more)
