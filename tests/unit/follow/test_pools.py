"""The pools of each client library: their retries, a master that was demoted, no master at all, and the end."""

import asyncio

import coredis
import pytest
import redis
import redis.asyncio
import valkey
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.unit.follow.fakes import FakeSentinel, FakeServer
from trio_sentinel import FollowerClosed, NoMaster, follow_master
from trio_sentinel.follow.plugins import options

READONLY = b"-READONLY You can't write against a read only replica.\r\n"


def test_pools_have_the_retries_of_the_library_itself() -> None:
    """A client with a pool uses those of the pool, and ignores its own."""
    with follow_master("orders", ["127.0.0.1:1"]) as master:
        assert master.redis_pool().make_connection().retry == redis.Redis().connection_pool.make_connection().retry
        assert master.redis_pool().make_connection().retry.get_retries() > 0
        mine = Retry(NoBackoff(), 7)
        assert master.redis_pool(retry=mine).make_connection().retry == mine
        retry = master.valkey_pool().make_connection().retry
        assert retry._retries == valkey.Valkey().connection_pool.make_connection().retry._retries


async def test_coredis_goes_on_at_the_new_master_when_the_old_one_was_demoted() -> None:
    with FakeServer() as old, FakeServer() as new, FakeSentinel(old.address) as sentinel:
        master = follow_master("orders", [sentinel.address])
        async with master as it, coredis.Redis(connection_pool=it.coredis_pool()) as client:
            assert await client.incr("orders") == 1
            old.role, old.refusal = "slave", READONLY
            sentinel.moved["orders"] = new.address, 2  # and nobody tells it
            assert await client.incr("orders") == 1
            assert ["INCR", "orders"] in new.heard


async def test_coredis_tells_why_there_is_no_master_after_one_timeout() -> None:
    master = follow_master("orders", ["127.0.0.1:1"], timeout=2)
    async with master as it, coredis.Redis(connection_pool=it.coredis_pool()) as client:
        with pytest.raises(coredis.exceptions.ConnectionError, match=r"No master orders within .*refused"):
            await client.incr("orders")


def test_the_library_does_not_wait_again_for_each_of_its_retries() -> None:
    """Ten retries would make ten seconds two minutes."""
    waits = []

    class Counting(Retry):
        def call_with_retry(self, *arguments, **options):
            waits.append(1)
            return super().call_with_retry(*arguments, **options)

    with follow_master("orders", ["127.0.0.1:1"], timeout=2) as master:
        client = redis.Redis.from_pool(master.redis_pool(retry=Counting(NoBackoff(), 10)))
        with pytest.raises(redis.ConnectionError, match=r"^No master orders within 2 s: .*refused"):
            client.incr("orders")
    assert waits == []


async def _incr(url: str) -> None:
    async with follow_master(url) as master, redis.asyncio.Redis.from_pool(master.redis_pool()) as client:
        await client.incr("orders")


def test_on_asyncio_there_is_one_wait_too() -> None:
    with pytest.raises(redis.ConnectionError, match=r"^No master orders within 2 s: .*refused"):
        asyncio.run(_incr("sentinel://127.0.0.1:1/orders?timeout=2"))


def test_a_server_in_the_place_of_a_sentinel_is_called_so() -> None:
    with FakeServer() as server, follow_master("orders", [server.address], timeout=2) as master:
        server.refusal = b"-ERR unknown command 'SENTINEL', with args beginning with: 'MYID'\r\n"
        with pytest.raises(NoMaster, match="it is a data server, not a sentinel"):
            master.address()


def test_after_the_end_everything_says_closed() -> None:
    with FakeServer() as server, FakeSentinel(server.address) as sentinel:
        follower = follow_master("orders", [sentinel.address])
        with follower as master:
            client = redis.Redis.from_pool(master.redis_pool())
            assert client.incr("orders") == 1
            with pytest.raises(RuntimeError, match="already in use"):
                follower.__enter__()
        for use in (master.address, client.ping, lambda: next(master.changes()), master.redis_pool().get_connection):
            with pytest.raises(FollowerClosed, match=r"'orders'\) is closed"):
                use()
        assert master.current is None
        with follower as again:
            assert again.address() == server.address, "one block after the other is right"


async def test_after_its_block_a_follower_on_trio_says_closed() -> None:
    with FakeServer() as server, FakeSentinel(server.address) as sentinel:
        follower = follow_master("orders", [sentinel.address])
        async with follower as master:
            assert await master.address() == server.address
            with pytest.raises(RuntimeError, match="already in use"):
                await follower.__aenter__()
            changes = master.changes()
            assert await anext(changes) == server.address
        assert [one async for one in changes] == []
        with pytest.raises(FollowerClosed):
            await master.address()
        with pytest.raises(FollowerClosed):
            await anext(master.changes())


def test_retries_of_a_command_share_one_timeout() -> None:
    now = 100.0
    patience = options.Patience(10.0, lambda: now)
    with pytest.raises(OSError, match="nobody"), patience.waiting(OSError) as left_s:
        assert left_s == 10.0
        now += 10
        raise NoMaster("nobody")
    now += 0.5
    with patience.waiting(OSError) as left_s:
        assert left_s == options.LEAST_S, "the library tries again"
    with pytest.raises(OSError, match="nobody"), patience.waiting(OSError) as left_s:
        assert left_s == 10.0, "the master was there, and is lost again"
        raise NoMaster("nobody")
    now += 60
    with patience.waiting(OSError) as left_s:
        assert left_s == 10.0, "another command"
