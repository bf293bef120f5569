"""`RedisPool` and `Redis`, for redis-py applications that are configured with a class name and a URL::

sentinel://user:password@10.0.0.1,10.0.0.2/mymaster
sentinel://user:password@10.0.0.1,10.0.0.2/mymaster?replicas=yes    read-only
"""

from __future__ import annotations

import weakref
from typing import Any, Self, cast

import redis

from trio_sentinel.follow import hub, url
from trio_sentinel.follow.known import Known
from trio_sentinel.follow.plugins.blocking_pools import connection_class
from trio_sentinel.follow.plugins.options import pool_options
from trio_sentinel.follow.start import settings_of
from trio_sentinel.follow.targets import MasterTarget, ReplicaTarget


class RedisPool(redis.ConnectionPool):
    """Connections to the master that a URL names, or to its replicas."""

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Options are those of redis-py's ``ConnectionPool``."""
        pool: Self = _open(cls, url, options)
        return pool


class Redis(redis.Redis):
    """A client of the master that a URL names, or of its replicas."""

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Options are those of redis-py's ``ConnectionPool``."""
        client: Any = cls.from_pool(RedisPool.from_url(url, **options))
        return cast("Self", client)


def _open(pool_class: type[Any], address: str, options: dict[str, Any]) -> Any:
    """What follows for the pool ends with it."""
    given, reading = url.reading(address)
    known = Known(settings_of(**url.read(given)))
    hub.join(known)
    target = MasterTarget(known) if reading is None else ReplicaTarget(known, *reading)
    pool = pool_class(connection_class=connection_class(redis), **pool_options(redis, target, options))
    weakref.finalize(pool, hub.leave, known).atexit = False
    return pool
