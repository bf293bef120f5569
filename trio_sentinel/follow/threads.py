"""Following a master from synchronous code."""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, overload

from trio_sentinel.arguments import Seconds, to_seconds
from trio_sentinel.follow.confirmation import Confirmation
from trio_sentinel.follow.known import MasterAddress
from trio_sentinel.follow.targets import Followed, ReplicaTarget

if TYPE_CHECKING:
    import redis
    import valkey


class BlockingMaster(Followed):
    """The result of ``with follow_master(...)``; thread-safe and fork-safe. It has the methods of `FollowedMaster`
    without ``await``, with pools for `redis.Redis` and `valkey.Valkey`."""

    def address(self) -> MasterAddress:
        """Wait until a sentinel reports a master and that server confirms it. Raises `NoMaster` after `timeout`
        seconds, and `FollowerClosed` after `close`."""
        found = self._target.wait(self.settings.timeout)
        assert isinstance(found, MasterAddress)
        return found

    def changes(self) -> Iterator[MasterAddress]:
        """Yield the current address and then each new one, until `close`. This blocks, so use a separate thread. The
        first iteration raises like `address`."""
        known = self._known
        shown = self.address()
        while True:
            yield shown
            with known.changed:
                while known.told.address in (None, shown) and not known.closed:
                    known.changed.wait()
                if known.closed or known.told.address is None:
                    return
                shown = known.told.address

    def redis_pool(self, **options: Any) -> redis.ConnectionPool:
        """A pool for ``redis.Redis(connection_pool=...)``. `options` are those of its ``ConnectionPool``, except host,
        port and ssl. Retries default to those of ``Redis()``."""
        import redis

        from trio_sentinel.follow.plugins.blocking_pools import open_pool

        pool: redis.ConnectionPool = open_pool(redis, self._target, options)
        return pool

    def valkey_pool(self, **options: Any) -> valkey.ConnectionPool:
        """The same for ``valkey.Valkey(connection_pool=...)``."""
        import valkey

        from trio_sentinel.follow.plugins.blocking_pools import open_pool

        pool: valkey.ConnectionPool = open_pool(valkey, self._target, options)
        return pool

    @overload
    def confirmed_client(
        self, library: Literal["redis"] = "redis", *, replicas: int = ..., wait_timeout: Seconds = ..., **options: Any
    ) -> redis.Redis: ...
    @overload
    def confirmed_client(
        self, library: Literal["valkey"], *, replicas: int = ..., wait_timeout: Seconds = ..., **options: Any
    ) -> valkey.Valkey: ...
    def confirmed_client(
        self,
        library: Literal["redis", "valkey"] = "redis",
        *,
        replicas: int = 1,
        wait_timeout: Seconds = 1.0,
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
        from trio_sentinel.follow.plugins.blocking_confirmed import open_client

        return open_client(
            _library(library), self._target, Confirmation(replicas, to_seconds("wait_timeout", wait_timeout)), options
        )

    @overload
    def replica_pool(
        self, library: Literal["redis"] = "redis", *, max_lag: Seconds = ..., or_master: bool = ..., **options: Any
    ) -> redis.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["valkey"], *, max_lag: Seconds = ..., or_master: bool = ..., **options: Any
    ) -> valkey.ConnectionPool: ...
    def replica_pool(
        self,
        library: Literal["redis", "valkey"] = "redis",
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
        from trio_sentinel.follow.plugins.blocking_pools import open_pool

        return open_pool(_library(library), ReplicaTarget(self._known, max_lag, or_master), options)


def _library(name: str) -> ModuleType:
    if name not in ("redis", "valkey"):
        raise ValueError(f"library must be 'redis' or 'valkey', not {name!r}")
    return importlib.import_module(name)
