"""Programs that read from replicas, while these are killed, hang or are cut off."""

import asyncio
import time
from collections.abc import Iterator

import coredis
import pytest
import redis
import valkey.asyncio
from redis.backoff import NoBackoff
from redis.retry import Retry

from trio_sentinel import Address, BlockingMaster, follow_master
from trio_sentinel.testing import LocalDeployment

pytestmark = pytest.mark.real
LIMIT_S = 60


@pytest.fixture(scope="module")
def deployment() -> Iterator[LocalDeployment]:
    """One for all tests. Each leaves it whole."""
    with LocalDeployment() as deployment:
        yield deployment


@pytest.fixture
def master(deployment: LocalDeployment) -> Iterator[BlockingMaster]:
    with follow_master("mymaster", deployment.sentinels, timeout=LIMIT_S) as master:
        writer = redis.Redis.from_pool(master.redis_pool())
        writer.set("greeting", "hello")
        while writer.wait(2, 1000) < 2:
            pass
        yield master


def reads_from(client: redis.Redis) -> Address:
    """Where the next command goes."""
    assert client.get("greeting") == b"hello"
    [connection] = client.connection_pool._available_connections
    return Address(connection.host, connection.port)


def wait_read_from(client: redis.Redis, wanted: set[Address]) -> None:
    until = time.monotonic() + LIMIT_S
    while reads_from(client) not in wanted:
        assert time.monotonic() < until, "waited in vain"
        time.sleep(0.05)


@pytest.mark.long
@pytest.mark.parametrize("fault", ["kill", "freeze", "partition"])
def test_reads_go_on_at_another_replica(deployment: LocalDeployment, master: BlockingMaster, fault: str) -> None:
    client = redis.Redis.from_pool(master.replica_pool())
    lost = reads_from(client)
    assert lost in set(deployment.servers) - {deployment.master}
    [other] = set(deployment.servers) - {deployment.master, lost}
    getattr(deployment, fault)([lost] if fault == "partition" else lost)
    wait_read_from(client, {other})
    {"kill": lambda: deployment.restart(lost), "freeze": deployment.thaw, "partition": deployment.heal}[fault]()


def test_without_replicas_the_master_is_read_if_that_was_asked_for(
    deployment: LocalDeployment, master: BlockingMaster
) -> None:
    both = redis.Redis.from_pool(master.replica_pool(or_master=True))
    once = Retry(NoBackoff(), 0)
    with follow_master("mymaster", deployment.sentinels, timeout=2) as hasty:
        strict = redis.Redis.from_pool(hasty.replica_pool(retry=once))
        replicas = set(deployment.servers) - {deployment.master}
        for replica in replicas:
            deployment.kill(replica)
        wait_read_from(both, {deployment.master})
        with pytest.raises(redis.ConnectionError, match=r"^No replica of mymaster within 2 s: replica 127"):
            while True:
                strict.get("greeting")
    for replica in replicas:
        deployment.restart(replica)
    wait_read_from(both, replicas)  # and not the master for ever


def test_reads_go_on_when_the_replica_becomes_the_master(deployment: LocalDeployment, master: BlockingMaster) -> None:
    client = redis.Redis.from_pool(master.replica_pool())
    reads_from(client)
    new = deployment.switchover()
    wait_read_from(client, set(deployment.servers) - {new})


async def test_coredis_reads_from_a_replica(deployment: LocalDeployment, master: BlockingMaster) -> None:
    follower = follow_master("mymaster", deployment.sentinels, timeout=LIMIT_S)
    async with follower as it, coredis.Redis(connection_pool=it.replica_pool("coredis")) as client:
        assert await client.get("greeting") == b"hello"
        assert (await client.role()).role == "slave"


def test_valkey_on_asyncio_reads_from_a_replica(deployment: LocalDeployment, master: BlockingMaster) -> None:
    async def read() -> object:
        follower = follow_master("mymaster", deployment.sentinels, timeout=LIMIT_S)
        async with follower as it, valkey.asyncio.Valkey.from_pool(it.replica_pool("valkey")) as client:
            return (await client.info("replication"))["role"]

    assert asyncio.run(read()) == "slave"


def test_another_library_is_refused(master: BlockingMaster) -> None:
    with pytest.raises(ValueError, match="library must be 'redis' or 'valkey', not 'coredis'"):
        master.replica_pool("coredis")
