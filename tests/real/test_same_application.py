"""One application, unchanged, with a local deployment, with stock sentinels, and with a sentinel inside it."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import pytest
import redis
import trio

from tests.lab.harness.lab import LOOPBACK, MASTER, Kind, Lab, Monitor
from trio_sentinel import follow_master, open_sentinel
from trio_sentinel.testing import LocalDeployment

pytestmark = pytest.mark.real


def take_orders(sentinels: Sequence[tuple[str, int]], disaster: Callable[[], object]) -> None:
    """The application: it takes orders before and after the master is replaced."""
    with follow_master(MASTER, sentinels) as master, redis.Redis.from_pool(master.redis_pool()) as client:
        first = master.address()
        client.incr("orders")
        disaster()
        while master.current in (first, None):
            try:
                client.incr("orders")
            except redis.ConnectionError:
                time.sleep(0.01)
        assert client.incr("orders") > 0
        assert master.address() != first


def test_with_a_local_deployment(local_deployment: LocalDeployment) -> None:
    take_orders(local_deployment.sentinels, local_deployment.kill)


def test_with_stock_sentinels(lab: Lab) -> None:
    master, *_ = lab.trio_of_servers()
    sentinels = lab.quorum([Kind.VALKEY] * 3, Monitor(master.port))
    take_orders([(LOOPBACK, sentinel.port) for sentinel in sentinels], master.kill)


def test_with_a_sentinel_in_the_same_program(lab: Lab, tmp_path: Path) -> None:
    master, *_ = lab.trio_of_servers()
    conf = tmp_path / "sentinel.conf"
    port = lab.ports.claim()
    conf.write_text("\n".join([f"port {port}", f"bind {LOOPBACK}", *Monitor(master.port, quorum=1).lines()]) + "\n")

    async def program() -> None:
        async with open_sentinel(conf) as sentinel:
            while not sentinel.status().masters[0].failover.possible:
                await trio.sleep(0.01)
            await trio.to_thread.run_sync(partial(take_orders, [(LOOPBACK, port)], master.kill))

    trio.run(program)
