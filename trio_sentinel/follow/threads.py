"""Where the master is, for programs without Trio and asyncio."""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, overload

from trio_sentinel.follow.confirmation import Confirmation
from trio_sentinel.follow.known import MasterAddress
from trio_sentinel.follow.targets import Followed, ReplicaTarget

if TYPE_CHECKING:
    import redis
    import valkey


class BlockingMaster(Followed):
    """The master of one name, until `close`. Any thread may use it, also in a forked process. Its methods are those of
    `FollowedMaster` without `await`, and its pools those of `redis.Redis` and `valkey.Valkey`; coredis has none."""

    def address(self) -> MasterAddress:
        """Where the master is, as soon as a sentinel names it and the server says that it is a master.

        Raises:
            NoMaster: there was none for `timeout` seconds.
            FollowerClosed: after the end.
        """
        found = self._target.wait(self.settings.timeout)
        assert isinstance(found, MasterAddress)
        return found

    def changes(self) -> Iterator[MasterAddress]:
        """Where the master is now, and then each address to which it moves. The loop waits for the next one, so give it
        a thread of its own. It ends with the follower.

        Raises:
            NoMaster: there was none at the beginning, for `timeout` seconds.
            FollowerClosed: it had ended before.
        """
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
        """Connections to the master for ``redis.Redis(connection_pool=...)``. `options` are those of its
        ``ConnectionPool``, without host, port and ssl. Without `retry` it has the retries of ``redis.Redis()``."""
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
        self, library: Literal["redis"] = "redis", *, replicas: int = ..., wait_timeout: float = ..., **options: Any
    ) -> redis.Redis: ...
    @overload
    def confirmed_client(
        self, library: Literal["valkey"], *, replicas: int = ..., wait_timeout: float = ..., **options: Any
    ) -> valkey.Valkey: ...
    def confirmed_client(
        self,
        library: Literal["redis", "valkey"] = "redis",
        *,
        replicas: int = 1,
        wait_timeout: float = 1.0,
        **options: Any,
    ) -> Any:
        """A client whose calls return only after `replicas` replicas have confirmed them: each command, pipeline or
        transaction is followed by ``WAIT`` on the same connection. Otherwise the call raises `OutcomeUnknown`, or
        `WriteRefused` if nothing was applied. Nothing is retried. The client has a pool of its own; close it as usual.

        Args:
            library: whose client it is: ``"redis"`` or ``"valkey"``.
            replicas: how many must confirm. In durable mode, use the number in ``[durable]``.
            wait_timeout: seconds to wait for them.
            options: those of the library's ``ConnectionPool``, as for `redis_pool`, but no retries. The socket timeout
                must be longer than `wait_timeout`; by default it is five seconds longer.
        """
        from trio_sentinel.follow.plugins.blocking_confirmed import open_client

        return open_client(_library(library), self._target, Confirmation(replicas, wait_timeout), options)

    @overload
    def replica_pool(
        self, library: Literal["redis"] = "redis", *, max_lag: float = ..., or_master: bool = ..., **options: Any
    ) -> redis.ConnectionPool: ...
    @overload
    def replica_pool(
        self, library: Literal["valkey"], *, max_lag: float = ..., or_master: bool = ..., **options: Any
    ) -> valkey.ConnectionPool: ...
    def replica_pool(
        self,
        library: Literal["redis", "valkey"] = "redis",
        *,
        max_lag: float = 10.0,
        or_master: bool = False,
        **options: Any,
    ) -> Any:
        """Connections to replicas, to read from them: each new one leads to a replica with few connections. One that is
        lost is left at once, and the next command goes to another.

        Args:
            library: whose pool it is: ``"redis"`` or ``"valkey"``.
            max_lag: replicas that are more seconds behind the master are not used.
            or_master: read from the master while there is no such replica. Otherwise a command waits for one, and
                fails after `timeout` seconds with the library's ``ConnectionError``, which has the reasons.
            options: those of the library's ``ConnectionPool``, as for `redis_pool`.
        """
        from trio_sentinel.follow.plugins.blocking_pools import open_pool

        return open_pool(_library(library), ReplicaTarget(self._known, max_lag, or_master), options)


def _library(name: str) -> ModuleType:
    if name not in ("redis", "valkey"):
        raise ValueError(f"library must be 'redis' or 'valkey', not {name!r}")
    return importlib.import_module(name)
