"""A Celery or kombu broker and result backend that follow a master. In Celery's settings::

broker_url = "sentinel://user:password@10.0.0.1,10.0.0.2/mymaster"
broker_transport = "trio_sentinel.follow.celery:Transport"
result_backend = "trio_sentinel.follow.celery:Backend+sentinel://user:password@10.0.0.1,10.0.0.2/mymaster"
"""

from __future__ import annotations

from typing import Any, Final

from celery.backends.redis import RedisBackend
from kombu.transport import redis as broker

from trio_sentinel.follow import url
from trio_sentinel.follow.pools import RedisPool

POOL_OPTIONS: Final = (
    "max_connections",
    "socket_timeout",
    "socket_connect_timeout",
    "socket_keepalive",
    "socket_keepalive_options",
    "health_check_interval",
    "retry_on_timeout",
    "client_name",
)
"""Transport options that kombu passes to redis-py."""


class Channel(broker.Channel):
    """A channel whose pools do not retry, because kombu reconnects by itself."""

    def _get_pool(self, asynchronous: bool = False) -> RedisPool:
        options = {name: getattr(self, name) for name in POOL_OPTIONS}
        pool = RedisPool.from_url(self.connection.client.hostname, retry=None, **options)
        if asynchronous:
            pool.connection_class = self._polled(pool.connection_class)
        self.keyprefix_fanout = self.keyprefix_fanout.format(db=pool.connection_kwargs.get("db", 0))
        return pool

    def _polled(self, base: Any) -> Any:
        """The event loop of kombu must forget a socket that is closed."""
        channel: Any = self

        class Connection(base):  # type: ignore[misc]
            def disconnect(self, *args: Any, **options: Any) -> None:
                super().disconnect(*args, **options)
                if channel._registered:
                    channel._on_connection_disconnect(self)

        return Connection


class Transport(broker.Transport):
    """The transport to name in ``broker_transport``."""

    Channel = Channel
    can_parse_url = True

    @property
    def supports_batch_publish(self) -> bool:
        """A batch must not be sent twice."""
        client: Any = self.client
        return not client.transport_options.get("retry_on_timeout")

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """The URL to show in logs."""
        return uri if include_password else url.without_password(uri, mask)


class Backend(RedisBackend):  # type: ignore[misc]
    """The result backend. Put its name before the URL in ``result_backend``."""

    def _params_from_url(self, address: str, defaults: dict[str, Any]) -> dict[str, Any]:
        url.read(address)  # a mistake is reported at the start
        kept = {name: value for name, value in defaults.items() if name not in ("host", "port", "db", "password")}
        return {**kept, "url": address}

    def _get_pool(self, **options: Any) -> RedisPool:
        return RedisPool.from_url(**options)

    def as_uri(self, include_password: bool = False) -> str:
        """The URL to show in logs."""
        return str(self.url) if include_password else url.without_password(str(self.url))
