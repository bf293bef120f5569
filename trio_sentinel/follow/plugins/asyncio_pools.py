"""redis-py and valkey-py on asyncio. Both let a subclass of ``Connection`` open the stream."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from types import ModuleType
from typing import Any

from trio_sentinel.follow.known import shut_down
from trio_sentinel.follow.plugins.options import NoAddress, Patience, pool_options, relied_on
from trio_sentinel.follow.targets import MasterTarget
from trio_sentinel.follow.waiting import until_moved, wait_address
from trio_sentinel.model.values import Address


def open_pool(library: ModuleType, target: MasterTarget, options: dict[str, Any]) -> Any:
    """A pool of `library` whose connections lead to the target."""
    options = pool_options(library, target, options)
    return library.ConnectionPool(connection_class=connection_class(library), **options)


@cache
def connection_class(library: ModuleType) -> type[Any]:
    """The class of its connections."""
    base: Any = relied_on(library.Connection, "_connect", "_connection_arguments", "read_response")

    class FollowingConnection(base):  # type: ignore[misc]
        """Leads to the target, even when it connects again."""

        _retries_fence = True
        """Whether NOREPLICAS becomes a connection error."""

        def __init__(self, *, target: MasterTarget, **options: Any) -> None:
            self._target = target
            self._patience = Patience(target.settings.timeout)
            self._address: Address | None = None
            super().__init__(**options)
            relied_on(self, "_writer")

        def _connection_arguments(self) -> dict[str, Any]:
            tls = self._target.settings.server_login.tls
            return {**super()._connection_arguments(), **({} if tls is None else {"ssl": tls})}

        async def connect(self) -> None:
            """Pools call it before each use."""
            self._target.check_open()
            if self.is_connected and self._address is not None and not self._target.keeps(self._address):
                await self.disconnect()
            if not self.is_connected:
                try:
                    await self._find()  # here, because the library repeats what fails below
                except NoAddress as error:
                    raise library.ConnectionError(str(error)) from error
            await super().connect()

        async def _connect(self) -> None:
            has_failed = False
            while True:
                self.host, self.port = address = await self._find()
                try:
                    with until_moved(self._target, address):
                        await super()._connect()
                except OSError:  # it has just died; when there is a new one, or it is back, the second try succeeds
                    if not self._target.connections.allows(address):
                        continue  # the master has moved, which has ended the attempt
                    self._target.failed(address)
                    if has_failed:
                        raise
                    has_failed = True
                    continue
                if self._target.connections.add(self, address, self._writer.get_extra_info("socket"), self._closer()):
                    self._address = address
                    return
                await self.disconnect(nowait=True)  # the master has moved meanwhile

        async def _find(self) -> Address:
            with self._patience.waiting(NoAddress) as left_s:
                return await wait_address(self._target, left_s)

        def _error_message(self, exception: BaseException) -> str:
            return str(exception) if isinstance(exception, NoAddress) else str(super()._error_message(exception))

        async def read_response(self, *args: Any, **options: Any) -> Any:
            try:
                return await super().read_response(*args, **options)
            except library.ResponseError as error:
                if self._retries_fence and self._target.tells_fence(error):
                    await self.disconnect(nowait=True)
                    raise library.ConnectionError(str(error)) from error
                if not self._must_leave(error):
                    raise
                await self._leave()
                raise library.ConnectionError("the master has become a replica") from error

        def _closer(self) -> Callable[[Any], object]:
            """What ends a new socket when the master moves."""
            return shut_down

        def _must_leave(self, error: Exception) -> bool:
            return self._address is not None and self._target.tells_demotion(error)

        async def _leave(self) -> None:
            """Disconnect from a server that may no longer be the master."""
            if self._address is not None:
                self._target.failed(self._address)
            await self.disconnect(nowait=True)

    return FollowingConnection
