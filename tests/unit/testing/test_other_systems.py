"""Sentinels fail over docs/examples/store.py, a system that is not Redis: simulated and for real."""

from __future__ import annotations

import importlib.util
import os
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest
import redis
import trio
from attrs import Factory, define

from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address
from trio_sentinel.sim.full.cluster import DaemonCluster
from trio_sentinel.sim.full.network import Endpoint, StreamNetwork
from trio_sentinel.sim.full.sentinel import DaemonSentinel
from trio_sentinel.sim.full.world import EPOCH_MS, TrioWorld, repeatable
from trio_sentinel.testing import LocalDeployment

EXAMPLE = Path(__file__).resolve().parents[3] / "docs/examples/store.py"
PORT = 6379


def example() -> Any:
    spec = importlib.util.spec_from_file_location("store", EXAMPLE)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


class VirtualStream(trio.abc.Stream):
    """One end of a simulated connection, as a program on Trio uses it."""

    def __init__(self, end: Endpoint) -> None:
        self.end = end
        self.end.user = self
        self.change = trio.Event()

    def changed(self) -> None:
        self.change.set()
        self.change = trio.Event()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        await trio.lowlevel.checkpoint()
        while not (data := self.end.read(max_bytes or 65536)):
            if self.end.ended or self.end.broken or self.end.closed:
                return b""
            await self.change.wait()
        return data

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        await trio.lowlevel.checkpoint()
        rest = bytes(data)
        while rest := rest[self.end.send(rest) :]:
            await self.change.wait()

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.checkpoint()

    async def aclose(self) -> None:
        self.end.close()
        await trio.lowlevel.checkpoint()


@define(eq=False)
class VirtualStore:
    """The example as a process on a simulated host."""

    cluster: DaemonCluster
    address: Address
    master: Address | None
    up: bool = True
    host_up: bool = True
    frozen: bool = False
    life: int = 0
    connections: dict[int, Any] = Factory(dict)
    scope: trio.CancelScope = Factory(trio.CancelScope)
    store: Any = None
    nursery: trio.Nursery | None = None

    @property
    def process(self) -> VirtualStore:
        return self

    def take(self, connection: Any, item: Any) -> Any:
        raise AssertionError("bytes come over streams")

    async def run(self) -> None:
        self.cluster.network.processes[self.address] = self
        self.cluster.streams.listeners[self.address] = self
        self.store = example().Store(self.address, self.connect, self.master)
        with self.scope:
            async with trio.open_nursery() as self.nursery:
                await self.store.follow()

    def accepted(self, end: Endpoint) -> None:
        assert self.nursery is not None
        self.nursery.start_soon(self.store.serve, VirtualStream(end))

    async def connect(self, host: str, port: int) -> VirtualStream:
        change = _Change()
        network: StreamNetwork = self.cluster.streams
        end = network.connect(self, self.address.host, Address(host, port), change)
        while not end.connected:
            if end.broken:
                raise OSError(end.broken, "cannot connect")
            await change.event.wait()
        return VirtualStream(end)

    def kill(self) -> None:
        self.up = False
        self.cluster.network.die(self, quietly=False)
        self.scope.cancel()


class _Change:
    def __init__(self) -> None:
        self.event = trio.Event()

    def changed(self) -> None:
        self.event.set()
        self.event = trio.Event()


async def _fails_over(clock: trio.testing.MockClock) -> None:
    async with trio.open_nursery() as nursery:
        cluster = DaemonCluster(TrioWorld(4, clock), nursery)
        nursery.start_soon(cluster.world.run)
        addresses = [Address(f"192.0.2.{number}", PORT) for number in (1, 2, 3)]
        stores = [VirtualStore(cluster, one, None if one == addresses[0] else addresses[0]) for one in addresses]
        for store in stores:
            nursery.start_soon(store.run)
        await trio.sleep(1)
        settings = MasterSettings(quorum=2, down_after_ms=1000, failover_timeout_ms=5000)
        for number in (1, 2, 3):
            cluster.add_sentinel(f"198.51.100.{number}", {"store": addresses[0]}, settings)
        await trio.sleep(5)
        stores[0].store.write(b"order", b"paid")
        await trio.sleep(1)
        stores[0].kill()
        await trio.sleep(10)
        promoted = [store for store in stores[1:] if store.store.master is None]
        assert len(promoted) == 1
        (new,) = promoted
        assert new.store.data == {b"order": b"paid"}
        (other,) = (store for store in stores[1:] if store is not new)
        assert (other.store.master, other.store.linked) == (new.address, True)
        for sentinel in cluster.daemons():
            assert isinstance(sentinel, DaemonSentinel)
            assert sentinel.engine.state.masters["store"].current_address == new.address
        assert cluster.error is None
        nursery.cancel_scope.cancel()


def test_it_fails_over_on_virtual_time() -> None:
    clock = trio.testing.MockClock(autojump_threshold=0)
    clock.jump(EPOCH_MS / 1000)
    with repeatable(4):
        trio.run(_fails_over, clock, clock=clock)


@pytest.mark.long
@pytest.mark.real
def test_it_fails_over_for_real() -> None:
    with LocalDeployment(server=[sys.executable, str(EXAMPLE)]) as deployment:
        with redis.Redis(*deployment.master, protocol=2) as store:
            assert store.set("order", "paid")
        replicas = [redis.Redis(*address, protocol=2, socket_timeout=10) for address in deployment.servers[1:]]
        while {replica.get("order") for replica in replicas} != {b"paid"}:
            time.sleep(0.01)
        old = deployment.kill()
        with redis.Redis(*deployment.wait_master(other_than=old), protocol=2) as store:
            assert store.get("order") == b"paid"
            assert store.set("order", "sent")


@pytest.mark.real
@pytest.mark.long
def test_the_program_of_the_page_shows_a_failover() -> None:
    page = EXAMPLE.parent.parent / "other-systems.md"
    (program,) = re.findall(r"^```python\n(.*?)^```$", page.read_text(), re.DOTALL | re.MULTILINE)
    env = {**os.environ, "PYTHONPATH": str(page.parent.parent)}
    command = [sys.executable, "-c", program]
    done = subprocess.run(command, cwd=EXAMPLE.parent, env=env, capture_output=True, text=True, check=False)
    assert re.fullmatch(r"the master was \S+ and is now \S+\n", done.stdout), done.stderr
