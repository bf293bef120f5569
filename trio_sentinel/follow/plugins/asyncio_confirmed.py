"""Confirmed writes for redis-py and valkey-py on asyncio: ``blocking_confirmed.py`` with ``await``."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import cache, partial
from types import ModuleType
from typing import Any

from trio_sentinel.follow.confirmation import (
    POSITION,
    Confirmation,
    OutcomeUnknown,
    Write,
    WriteRefused,
    check_is_no_write,
    foreign_client,
    not_sent,
    unknown,
)
from trio_sentinel.follow.lease import Lease
from trio_sentinel.follow.plugins import asyncio_pools
from trio_sentinel.follow.plugins.options import WRAPPED, client_of, confirmed_options, relied_on, with_position
from trio_sentinel.follow.targets import MasterTarget
from trio_sentinel.follow.waiting import wait_address


def open_client(library: ModuleType, target: MasterTarget, confirmation: Confirmation, options: dict[str, Any]) -> Any:
    """A client of `library` with a pool of its own, whose calls return only when replicas have confirmed them."""
    options = confirmed_options(library, target, confirmation, options)
    pool = _pool_class(library)(connection_class=_connection_class(library), **options)
    return _client_class(library).from_pool(pool)


@cache
def _connection_class(library: ModuleType) -> type[Any]:
    base: Any = asyncio_pools.connection_class(library)

    class ConfirmingConnection(base):  # type: ignore[misc]
        """Sends INFO with a write and WAIT after it, and never sends a write again."""

        _retries_fence = False  # the caller gets WriteRefused

        def __init__(self, *, confirmation: Confirmation, **options: Any) -> None:
            self._confirmation = confirmation
            self._write: Write | None = None
            self._lease = Lease()
            self._has_info = True
            """Whether the user may run INFO, as far as this socket has shown."""
            super().__init__(**options)

        async def confirmed(self, run: Callable[[], Awaitable[Any]], parts: int = 1, *, watching: bool = False) -> Any:
            """What `run` returns or raises, after the confirmation. Raises OutcomeUnknown or WriteRefused. A new
            connection would not be `watching` the keys."""
            try:
                if not self.is_connected:
                    await self.connect()
                await self.check_health()
            except (library.ConnectionError, library.TimeoutError) as error:
                raise not_sent(error)  # noqa: B904 - it sets the cause
            write = Write(self._confirmation, parts)
            with self._lease.used():
                try:
                    result = await self._apply(write, run)
                except library.ResponseError:  # a script or a transaction may have written before its error
                    await self._confirm(write, may_move=not watching)
                    raise
                await self._confirm(write, may_move=not watching)
                return result

        async def _apply(self, write: Write, run: Callable[[], Awaitable[Any]]) -> Any:
            self._write = write
            try:
                return await run()
            except library.ResponseError:
                raise
            except library.DataError, library.WatchError:  # it was not sent, or not run
                if write.awaits_position and self.is_connected:
                    await self._read_position(write)
                raise
            except BaseException as error:
                await self.disconnect(nowait=True)
                if not isinstance(error, Exception):
                    raise
                write.check_not_refused()
                raise unknown(error) from error
            finally:
                self._write = None

        async def _read_position(self, write: Write) -> None:
            write.awaits_position = False
            try:
                write.on_position(await self.read_response())
            except library.ResponseError:
                self._has_info = False

        async def _confirm(self, write: Write, *, may_move: bool) -> None:
            try:
                try:
                    if write.awaits_position:
                        await self._read_position(write)
                    write.check_not_refused()
                    reply = await self._wait()
                except (library.ConnectionError, library.ResponseError) as error:
                    write.check_not_refused()
                    if not (may_move and write.may_be_inherited(error)):
                        raise
                    reply = await self._wait_at_successor(write)
                write.check_confirmed(reply)
            except WriteRefused:
                if write.is_demoted:
                    await self._leave()
                raise
            except BaseException as error:
                await self.disconnect(nowait=True)  # a reply may be unread
                if isinstance(error, OutcomeUnknown) or not isinstance(error, Exception):
                    raise
                raise unknown(error) from error

        async def _wait(self) -> Any:
            if not self.is_connected:  # WAIT on a new connection would confirm nothing
                raise library.ConnectionError("the connection was closed")
            await self.send_packed_command(super().pack_commands(self._confirmation.commands), check_health=False)
            await self.read_response()
            return await self.read_response()

        async def _wait_at_successor(self, write: Write) -> Any:
            """The address of the old master is handed out again only if it still is the master."""
            await self._leave()
            await wait_address(self._target, self._confirmation.timeout)
            await self.connect()
            await self.send_packed_command(self.pack_command(*POSITION), check_health=False)
            write.check_inherited(await self.read_response())
            return await self._wait()

        async def _connect(self) -> Any:
            if self._write is not None:  # the library would send the write again
                raise library.ConnectionError("the connection was closed")
            return await super()._connect()

        def _closer(self) -> Callable[[Any], object]:
            self._lease, self._has_info = Lease(), True
            return self._lease.retire

        def _must_leave(self, error: Exception) -> bool:
            """After READONLY, the replies to the rest of a pipeline show whether all of it was refused."""
            if self._write is not None:
                self._write.on_error_reply(error)
            return (self._write is None or not self._write.is_demoted) and bool(super()._must_leave(error))

        async def send_packed_command(self, command: Any, check_health: bool = True) -> None:
            write = self._write
            if write is not None and write.awaits_position:  # the library has prepared the write with another command
                await self._read_position(write)
            if write is not None and self._has_info:  # in one piece, so that the master answers both before it pauses
                command, write.awaits_position = with_position(command, self.pack_command(*POSITION)), True
            await super().send_packed_command(command, check_health and write is None)

        async def send_command(self, *args: Any, **options: Any) -> None:
            if self._write is None:
                check_is_no_write(args[0])
            await super().send_command(*args, **options)

        def pack_commands(self, commands: Any) -> Any:
            if self._write is None:
                raise foreign_client()
            return super().pack_commands(commands)

    return ConfirmingConnection


@cache
def _pool_class(library: ModuleType) -> type[Any]:
    base: Any = library.ConnectionPool

    class ConfirmingPool(base):  # type: ignore[misc]
        """An error here comes before anything is sent."""

        async def get_connection(self, *args: Any, **options: Any) -> Any:
            try:
                return await super().get_connection(*args, **options)
            except (library.ConnectionError, library.TimeoutError) as error:
                raise not_sent(error)  # noqa: B904 - it sets the cause

    return ConfirmingPool


@cache
def _client_class(library: ModuleType) -> type[Any]:
    client: Any = client_of(library)
    pipeline: Any = relied_on(library.client.Pipeline, *WRAPPED)

    class ConfirmingPipeline(pipeline):  # type: ignore[misc]
        """`execute` returns after the confirmation, and so does each command between WATCH and MULTI."""

        async def _send_command_parse_response(self, connection: Any, *args: Any, **options: Any) -> Any:
            return await self._confirmed(
                connection, partial(super()._send_command_parse_response, connection, *args, **options), watching=True
            )

        async def _execute_transaction(self, connection: Any, *args: Any) -> Any:
            return await self._confirmed(connection, partial(super()._execute_transaction, connection, *args))

        async def _execute_pipeline(self, connection: Any, commands: Any, *args: Any) -> Any:
            run = partial(super()._execute_pipeline, connection, commands, *args)
            return await self._confirmed(connection, run, len(commands))

        async def _confirmed(
            self, connection: Any, run: Callable[[], Awaitable[Any]], parts: int = 1, *, watching: bool = False
        ) -> Any:
            try:
                return await connection.confirmed(run, parts, watching=watching)
            except OutcomeUnknown, WriteRefused:
                if (
                    not connection.is_connected
                ):  # or it would connect to send UNWATCH, and that error would hide this one
                    self.watching = False
                raise

    class ConfirmingClient(client):  # type: ignore[misc]
        """Each call returns after its confirmation."""

        async def _send_command_parse_response(self, connection: Any, *args: Any, **options: Any) -> Any:
            return await connection.confirmed(
                partial(super()._send_command_parse_response, connection, *args, **options)
            )

        def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Any:
            return ConfirmingPipeline(self.connection_pool, self.response_callbacks, transaction, shard_hint)

    return ConfirmingClient
