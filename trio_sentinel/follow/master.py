"""Where the master is, for programs on Trio or asyncio."""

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
    """The master of one name, while the block of `follow_master` runs."""

    async def address(self) -> MasterAddress:
        """Where the master is, as soon as a sentinel names it and the server says that it is a master.

        Raises:
            NoMaster: there was none for `timeout` seconds.
            FollowerClosed: after the end of the block.
        """
        found = await wait_address(self._target, self.settings.timeout)
        assert isinstance(found, MasterAddress)
        return found

    async def changes(self) -> AsyncIterator[MasterAddress]:
        """Where the master is now, and then each address to which it moves. It ends with the block of `follow_master`.

        Raises:
            NoMaster: there was none at the beginning, for `timeout` seconds.
            FollowerClosed: the block had ended before.
        """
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
        """Connections to the master for ``redis.asyncio.Redis(connection_pool=...)``. `options` are those of its
        ``ConnectionPool``, without host, port and ssl. Without `retry` it has the retries of ``redis.asyncio.Redis()``.
        """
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
        """The same for ``coredis.Redis(connection_pool=...)``, on Trio or asyncio. The client has the retries."""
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
        """A client whose calls return only after `replicas` replicas have confirmed them: each command, pipeline or
        transaction is followed by ``WAIT`` on the same connection. Otherwise the call raises `OutcomeUnknown`, or
        `WriteRefused` if nothing was applied. Nothing is retried. The client has a pool of its own; close it as usual.

        Args:
            library: whose client it is: ``"redis"``, ``"valkey"`` or ``"coredis"``.
            replicas: how many must confirm. In durable mode, use the number in ``[durable]``.
            wait_timeout: seconds to wait for them.
            options: those of the library's ``ConnectionPool``, as for `redis_pool`, but no retries. The socket timeout
                must be longer than `wait_timeout`; by default it is five seconds longer.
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
        """Connections to replicas, to read from them: each new one leads to a replica with few connections. One that is
        lost is left at once, and the next command goes to another.

        Args:
            library: whose pool it is: ``"redis"``, ``"valkey"`` or ``"coredis"``.
            max_lag: replicas that are more seconds behind the master are not used.
            or_master: read from the master while there is no such replica. Otherwise a command waits for one, and
                fails after `timeout` seconds with the library's ``ConnectionError``, which has the reasons.
            options: those of the library's ``ConnectionPool``, as for `redis_pool`.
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
