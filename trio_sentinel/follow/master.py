"""Following a master on Trio or asyncio."""

from __future__ import annotations

import asyncio
import importlib
from collections.abc import AsyncIterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, overload

from trio_sentinel.arguments import Seconds, to_seconds
from trio_sentinel.follow.confirmation import Confirmation
from trio_sentinel.follow.known import MasterAddress
from trio_sentinel.follow.targets import Followed, ReplicaTarget
from trio_sentinel.follow.waiting import trio_token, wait_address, wait_change

if TYPE_CHECKING:
    import coredis.pool
    import redis.asyncio
    import valkey.asyncio


class FollowedMaster(Followed):
    """The result of ``async with follow_master(...)``."""

    async def address(self) -> MasterAddress:
        """Wait until a sentinel reports a master and that server confirms it. Raises `NoMaster` after `timeout`
        seconds, and `FollowerClosed` after `close`."""
        found = await wait_address(self._target, self.settings.timeout)
        assert isinstance(found, MasterAddress)
        return found

    async def changes(self) -> AsyncIterator[MasterAddress]:
        """Yield the current address and then each new one, until `close`. The first iteration raises like `address`."""
        known = self._known
        shown = await self.address()
        while True:
            yield shown
            while (told := known.told).address in (None, shown) and not known.closed:
                await wait_change(known, told)
            if known.closed or told.address is None:
                return
            shown = told.address

    def redis_pool(self, **options: Any) -> redis.asyncio.ConnectionPool:
        """A pool for ``redis.asyncio.Redis(connection_pool=...)``. `options` are those of its ``ConnectionPool``,
        except host, port and ssl. Retries default to those of ``Redis()``."""
        from trio_sentinel.follow.plugins.asyncio_pools import open_pool

        pool: redis.asyncio.ConnectionPool = open_pool(_on_asyncio("redis"), self._target, options)
        return pool

    def valkey_pool(self, **options: Any) -> valkey.asyncio.ConnectionPool:
        """The same for ``valkey.asyncio.Valkey(connection_pool=...)``."""
        from trio_sentinel.follow.plugins.asyncio_pools import open_pool

        pool: valkey.asyncio.ConnectionPool = open_pool(_on_asyncio("valkey"), self._target, options)
        return pool

    def coredis_pool(self, **options: Any) -> coredis.pool.ConnectionPool[Any]:
        """The same for ``coredis.Redis(connection_pool=...)``, on Trio or asyncio. Configure retries on the client."""
        from trio_sentinel.follow.plugins.coredis_pools import open_pool

        return open_pool(self._target, options)

    @overload
    def confirmed_client(
        self, library: Literal["redis"] = "redis", *, replicas: int = ..., wait_timeout: Seconds = ..., **options: Any
    ) -> redis.asyncio.Redis: ...
    @overload
    def confirmed_client(
        self, library: Literal["valkey"], *, replicas: int = ..., wait_timeout: Seconds = ..., **options: Any
    ) -> valkey.asyncio.Valkey: ...
    @overload
    def confirmed_client(
        self, library: Literal["coredis"], *, replicas: int = ..., wait_timeout: Seconds = ..., **options: Any
    ) -> coredis.Redis[Any]: ...
    def confirmed_client(
        self,
        library: Literal["redis", "valkey", "coredis"] = "redis",
        *,
        replicas: int = 1,
        wait_timeout: Seconds = 1.0,
        **options: Any,
    ) -> Any:
        """A client that sends ``WAIT`` after each call, and raises `OutcomeUnknown` or `WriteRefused` unless the write
        is confirmed. Nothing is retried. Close it as usual.

        Args:
            library: on Trio, pass ``"coredis"``; the others need asyncio.
            replicas: how many must confirm. In durable mode, use the number in ``[durable]``.
            wait_timeout: seconds to wait for them.
            options: as for `redis_pool`, without retries. The socket timeout must exceed `wait_timeout`; by default it
                is five seconds longer.
        """
        confirmation = Confirmation(replicas, to_seconds("wait_timeout", wait_timeout))
        if library == "coredis":
            from trio_sentinel.follow.plugins import coredis_confirmed

            return coredis_confirmed.open_client(self._target, confirmation, options)
        from trio_sentinel.follow.plugins import asyncio_confirmed

        return asyncio_confirmed.open_client(_on_asyncio(library), self._target, confirmation, options)

    @overload
    def replica_pool(
        self, library: Literal["redis"] = "redis", *, max_lag: Seconds = ..., or_master: bool = ..., **options: Any
    ) -> redis.asyncio.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["valkey"], *, max_lag: Seconds = ..., or_master: bool = ..., **options: Any
    ) -> valkey.asyncio.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["coredis"], *, max_lag: Seconds = ..., or_master: bool = ..., **options: Any
    ) -> coredis.pool.ConnectionPool[Any]: ...
    def replica_pool(
        self,
        library: Literal["redis", "valkey", "coredis"] = "redis",
        *,
        max_lag: Seconds = 10.0,
        or_master: bool = False,
        **options: Any,
    ) -> Any:
        """A pool that spreads connections over the replicas, and drops those that fail.

        Args:
            max_lag: skip replicas with more replication lag, in seconds.
            or_master: fall back to the master. Otherwise a command waits `timeout` seconds for a replica, then raises
                the library's ``ConnectionError``.
            options: as for `redis_pool`.
        """
        if library == "coredis":
            from trio_sentinel.follow.plugins import coredis_pools

            return coredis_pools.open_pool(ReplicaTarget(self._known, max_lag, or_master), options)
        from trio_sentinel.follow.plugins import asyncio_pools

        return asyncio_pools.open_pool(_on_asyncio(library), ReplicaTarget(self._known, max_lag, or_master), options)


def _has_asyncio_loop() -> bool:
    """Trio can run together with one, in guest mode or with trio-asyncio."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _on_asyncio(library: str) -> ModuleType:
    if library not in ("redis", "valkey"):
        raise ValueError(f"library must be 'redis', 'valkey' or 'coredis', not {library!r}")
    if trio_token() is not None and not _has_asyncio_loop():
        raise RuntimeError(
            f"{library}.asyncio does not run on Trio. Use coredis: coredis_pool(), confirmed_client('coredis') or "
            "replica_pool('coredis')"
        )
    return importlib.import_module(f"{library}.asyncio")
