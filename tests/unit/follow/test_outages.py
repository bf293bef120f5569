"""Each kind of pool outlasts a master that refuses writes, and one that never completes a connection."""

import gc
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from typing import Any

import anyio
import coredis
import pytest
import redis
import redis.asyncio
import valkey
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.unit.follow.fakes import LIMIT_S, FakeServer
from trio_sentinel.follow.known import Known, MasterAddress, Told
from trio_sentinel.follow.plugins import asyncio_pools, blocking_pools, coredis_pools
from trio_sentinel.follow.start import settings_of
from trio_sentinel.follow.targets import MasterTarget

KINDS = ["redis", "valkey", "redis on asyncio", "coredis on trio"]
NOREPLICAS = b"-NOREPLICAS Not enough good replicas to write.\r\n"


def incr(kind: str, target: MasterTarget) -> Any:
    """One command through a pool that has no timeouts and no retries."""
    options = {"socket_timeout": None, "socket_connect_timeout": None, "retry": None}

    async def on_asyncio() -> Any:
        async with redis.asyncio.Redis.from_pool(asyncio_pools.open_pool(redis.asyncio, target, options)) as client:
            return await client.incr("orders")

    async def on_trio() -> Any:
        pool = coredis_pools.open_pool(target, {})
        async with coredis.Redis(connection_pool=pool, retry_policy=coredis.retry.NoRetryPolicy()) as client:
            try:
                return await client.incr("orders")
            except coredis.exceptions.RedisError as error:
                failure = error
        raise failure

    if kind == "redis on asyncio":
        return anyio.run(on_asyncio)
    if kind == "coredis on trio":
        return anyio.run(on_trio, backend="trio")
    library = redis if kind == "redis" else valkey
    with library.Redis.from_pool(blocking_pools.open_pool(library, target, options)) as client:
        return client.incr("orders")


def following(address: tuple[str, int], **settings: Any) -> MasterTarget:
    """Without a sentinel: the test says where the master is."""
    known = Known(settings_of("orders", ["127.0.0.1:1"], user=None, password=None, **settings))
    known.joined = True
    known.tell(told(address))
    return MasterTarget(known)


def told(address: tuple[str, int]) -> Told:
    return Told(named=MasterAddress(*address), address=MasterAddress(*address))


@contextmanager
def silent_port(*, accepts: bool) -> Iterator[socket.socket]:
    """Like a frozen server; or like a dead host, because Linux drops the SYN if the listener's queue is full."""
    with ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=5 if accepts else 0))
        if not accepts:
            stack.enter_context(socket.create_connection(listener.getsockname()))
        yield listener


@contextmanager
def greeted(listener: socket.socket) -> Iterator[None]:
    """From the first byte of a client. Old versions of anyio leave a socket open if cancelled before that."""
    listener.settimeout(LIMIT_S)
    with listener.accept()[0] as connection:
        connection.settimeout(LIMIT_S)
        assert connection.recv(1)
        yield


@pytest.mark.parametrize("kind", KINDS)
def test_noreplicas_is_a_connection_error_that_names_its_cause(kind: str) -> None:
    errors = (redis.ConnectionError, valkey.ConnectionError, coredis.exceptions.ConnectionError)
    with FakeServer() as server:
        server.refusal = NOREPLICAS
        with pytest.raises(errors, match="NOREPLICAS"):
            incr(kind, following(server.address))


def test_the_library_retries_a_write_that_was_refused_for_lack_of_replicas() -> None:
    class Recovering(FakeServer):
        def answer(self, words: list[str]) -> bytes:
            return NOREPLICAS if words[0] == "INCRBY" and self.heard.count(words) < 3 else super().answer(words)

    with Recovering() as server:
        pool = blocking_pools.open_pool(redis, following(server.address), {"retry": Retry(NoBackoff(), 2)})
        assert redis.Redis.from_pool(pool).incr("orders") == 1


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.filterwarnings("ignore:Unclosed <MemoryObject:ResourceWarning")  # coredis, after a failed handshake
@pytest.mark.parametrize("step", ["TCP", "TLS"])
def test_a_connection_attempt_ends_when_the_master_moves(kind: str, step: str) -> None:
    tls = ssl.create_default_context() if step == "TLS" else None
    with silent_port(accepts=step == "TLS") as old, socket.create_server(("127.0.0.1", 0)) as new:
        target = following(old.getsockname(), tls=tls)

        def write() -> None:
            with pytest.raises(BaseException):  # noqa: B017 - the new master only accepts the connection
                incr(kind, target)

        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        with greeted(old) if tls else nullcontext():
            writer.join(0.2)
            target.known.tell(told(new.getsockname()))
            with greeted(new):
                target.known.close()
        writer.join()
    gc.collect()
