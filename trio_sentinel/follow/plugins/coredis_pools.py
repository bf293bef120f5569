"""coredis on Trio or asyncio: its connections open the stream in ``_connect``, which is made to be overridden."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from anyio.abc import ByteStream, SocketAttribute
from coredis.connection import TCPConnection, TCPLocation
from coredis.exceptions import ConnectionError as LostConnection
from coredis.exceptions import RedisError
from coredis.pool import ConnectionPool

from trio_sentinel.follow.known import shut_down
from trio_sentinel.follow.plugins.options import Patience, relied_on
from trio_sentinel.follow.targets import MasterTarget
from trio_sentinel.follow.waiting import until_moved, wait_address
from trio_sentinel.model.values import Address


def open_pool(target: MasterTarget, options: dict[str, Any]) -> ConnectionPool[Any]:
    """A pool whose connections lead to the target."""
    return FollowingPool(connection_class=FollowingConnection, **pool_options(target, options))


def pool_options(target: MasterTarget, given: dict[str, Any]) -> dict[str, Any]:
    """The options of a pool, with the target and its credentials."""
    settings = target.settings
    login = settings.server_login
    defaults = {"username": login.user, "password": login.password, "ssl_context": login.tls, "db": settings.db}
    return {**defaults, **given, "location": Location(target)}


class Location(TCPLocation):
    """Wherever the target is."""

    def __init__(self, target: MasterTarget) -> None:
        super().__init__(target.settings.name, 0)
        self.target = target


class FollowingPool(ConnectionPool["FollowingConnection"]):
    """Waits for a server in the task that needs it."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        assert isinstance(self.location, Location)
        self._target = self.location.target
        self._patience = Patience(self._target.settings.timeout)

    async def get_connection(self, **options: Any) -> FollowingConnection:
        with self._patience.waiting(LostConnection) as left_s:
            await wait_address(self._target, left_s)
        return await super().get_connection(**options)


class FollowingConnection(TCPConnection):
    """Leads to where the target is when it is opened."""

    _retries_fence = True
    """Whether NOREPLICAS becomes a connection error."""

    def __init__(self, location: Location, **options: Any) -> None:
        super().__init__(location, **options)
        self._target = location.target
        self._address: Address | None = None
        relied_on(self, "_connect", "_parser", "invalidate")
        self._parser: Any = _Listening(relied_on(self._parser, "feed", "on_disconnect", "parse"), self)

    @property
    def reusable(self) -> bool:
        return super().reusable and (self._address is None or self._target.keeps(self._address))

    async def _connect(self) -> ByteStream:
        has_failed = False
        while True:
            with Patience(self._target.settings.timeout).waiting(LostConnection) as left_s:
                address = await wait_address(self._target, left_s)
            self.host, self.port = address
            self.location = TCPLocation(*address)
            try:
                with until_moved(self._target, address):
                    stream = await super()._connect()
            except OSError:  # it has just died; when there is a new one, or it is back, the second try succeeds
                if not self._target.connections.allows(address):
                    continue  # the master has moved, which has ended the attempt
                self._target.failed(address)
                if has_failed:
                    raise
                has_failed = True
                continue
            if self._target.connections.add(self, address, stream.extra(SocketAttribute.raw_socket), self._closer()):
                self._address = address
                return stream
            await stream.aclose()  # the master has moved meanwhile

    def _closer(self) -> Callable[[Any], object]:
        """What ends a new socket when the master moves."""
        return shut_down

    def hear_error(self, error: RedisError) -> Exception:
        """What the program gets for an error reply."""
        if self._retries_fence and self._target.tells_fence(error):
            return LostConnection(str(error))  # the connection stays, because other tasks read over it
        if self._address is None or not self._target.tells_demotion(error):
            return error
        self._leave()
        return LostConnection("the master has become a replica")

    def _leave(self) -> None:
        """Disconnect from a server that may no longer be the master."""
        if self._address is not None:
            self._target.failed(self._address)
        self.invalidate("the master has become a replica")


class _Listening:
    """A parser of coredis, which shows its connection each error reply."""

    def __init__(self, parser: Any, connection: FollowingConnection) -> None:
        self.feed, self.on_disconnect = parser.feed, parser.on_disconnect
        self._parse = parser.parse
        self._connection = connection

    def parse(self, **options: Any) -> Any:
        response = self._parse(**options)
        if isinstance(response, tuple) and isinstance(response[1], RedisError):
            return response[0], self._connection.hear_error(response[1])
        return response
