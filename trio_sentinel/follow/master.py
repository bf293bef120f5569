"""Following a master on Trio or asyncio."""

from __future__ import annotations

import importlib
from collections.abc import AsyncIterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, overload

from trio_sentinel.follow.confirmation import Confirmation
from trio_sentinel.follow.known import MasterAddress
from trio_sentinel.follow.targets import Followed, ReplicaTarget
from trio_sentinel.follow.waiting import wait_address, wait_change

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
        import redis.asyncio

        from trio_sentinel.follow.plugins.asyncio_pools import open_pool

        pool: redis.asyncio.ConnectionPool = open_pool(redis.asyncio, self._target, options)
        return pool

    def valkey_pool(self, **options: Any) -> valkey.asyncio.ConnectionPool:
        """The same for ``valkey.asyncio.Valkey(connection_pool=...)``."""
        import valkey.asyncio

        from trio_sentinel.follow.plugins.asyncio_pools import open_pool

        pool: valkey.asyncio.ConnectionPool = open_pool(valkey.asyncio, self._target, options)
        return pool

    def coredis_pool(self, **options: Any) -> coredis.pool.ConnectionPool[Any]:
        """The same for ``coredis.Redis(connection_pool=...)``, on Trio or asyncio. Configure retries on the client."""
        from trio_sentinel.follow.plugins.coredis_pools import open_pool

        return open_pool(self._target, options)

    @overload
    def confirmed_client(
        self, library: Literal["redis"] = "redis", *, replicas: int = ..., wait_timeout: float = ..., **options: Any
    ) -> redis.asyncio.Redis: ...
    @overload
    def confirmed_client(
        self, library: Literal["valkey"], *, replicas: int = ..., wait_timeout: float = ..., **options: Any
    ) -> valkey.asyncio.Valkey: ...
    @overload
    def confirmed_client(
        self, library: Literal["coredis"], *, replicas: int = ..., wait_timeout: float = ..., **options: Any
    ) -> coredis.Redis[Any]: ...
    def confirmed_client(
        self,
        library: Literal["redis", "valkey", "coredis"] = "redis",
        *,
        replicas: int = 1,
        wait_timeout: float = 1.0,
        **options: Any,
    ) -> Any:
        """A client that sends ``WAIT`` after each call, and raises `OutcomeUnknown` or `WriteRefused` unless the write
        is confirmed. Nothing is retried. Close it as usual.

        Args:
            replicas: how many must confirm. In durable mode, use the number in ``[durable]``.
            wait_timeout: seconds to wait for them.
            options: as for `redis_pool`, without retries. The socket timeout must exceed `wait_timeout`; by default it
                is five seconds longer.
        """
        confirmation = Confirmation(replicas, wait_timeout)
        if library == "coredis":
            from trio_sentinel.follow.plugins import coredis_confirmed

            return coredis_confirmed.open_client(self._target, confirmation, options)
        from trio_sentinel.follow.plugins import asyncio_confirmed

        return asyncio_confirmed.open_client(_on_asyncio(library), self._target, confirmation, options)

    @overload
    def replica_pool(
        self, library: Literal["redis"] = "redis", *, max_lag: float = ..., or_master: bool = ..., **options: Any
    ) -> redis.asyncio.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["valkey"], *, max_lag: float = ..., or_master: bool = ..., **options: Any
    ) -> valkey.asyncio.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["coredis"], *, max_lag: float = ..., or_master: bool = ..., **options: Any
    ) -> coredis.pool.ConnectionPool[Any]: ...
    def replica_pool(
        self,
        library: Literal["redis", "valkey", "coredis"] = "redis",
        *,
        max_lag: float = 10.0,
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


def _on_asyncio(library: str) -> ModuleType:
    if library not in ("redis", "valkey"):
        raise ValueError(f"library must be 'redis', 'valkey' or 'coredis', not {library!r}")
    return importlib.import_module(f"{library}.asyncio")
