"""Confirmed writes for coredis, on Trio or asyncio. Its connections never reconnect, but its client shares them between
tasks; here a write keeps its connection until it is confirmed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

import anyio
from coredis import Redis
from coredis._concurrency import QueueFull
from coredis.exceptions import ConnectionError as LostConnection
from coredis.exceptions import DataError, RedisError, ResponseError, WatchError
from coredis.patterns.pipeline import Pipeline
from coredis.retry import NoRetryPolicy

from trio_sentinel.follow.confirmation import (
    POSITION,
    Confirmation,
    OutcomeUnknown,
    Write,
    check_is_no_write,
    foreign_client,
    not_sent,
    unknown,
)
from trio_sentinel.follow.lease import Lease
from trio_sentinel.follow.plugins.coredis_pools import FollowingConnection, FollowingPool, Location, pool_options
from trio_sentinel.follow.plugins.options import relied_on
from trio_sentinel.follow.targets import MasterTarget
from trio_sentinel.follow.waiting import wait_address

_HELD: Final[ContextVar[ConfirmingConnection | None]] = ContextVar("held", default=None)
"""The connection of the command that this task is running. coredis gets it from the pool, and cannot release it."""


def open_client(target: MasterTarget, confirmation: Confirmation, options: dict[str, Any]) -> Redis[Any]:
    """A client with a pool of its own, whose calls return only when replicas have confirmed them."""
    relied_on(Pipeline, "_execute_transaction", "_execute_pipeline", "_immediate_execute_command")
    options = pool_options(target, confirmation.pool_options(options, "stream_timeout"))
    pool = ConfirmingPool(connection_class=ConfirmingConnection, **options)
    return ConfirmingClient(connection_pool=pool, retry_policy=NoRetryPolicy())


class ConfirmingConnection(FollowingConnection):
    """Sends INFO with a write and WAIT after it, and never sends a write again."""

    _retries_fence = False  # the caller gets WriteRefused
    _write: Write | None = None
    _info: Any = None
    """The request for the position of that write."""
    _has_info = True
    _is_sent = _is_in_transaction = False
    _lease: Lease
    pool: ConfirmingPool

    async def confirmed(self, run: Callable[[], Awaitable[Any]], parts: int = 1, *, watching: bool = False) -> Any:
        """What `run` returns or raises, after the confirmation. Raises OutcomeUnknown or WriteRefused. A new
        connection would not be `watching` the keys."""
        write = Write(self.pool.confirmation, parts)
        with self._lease.used():
            try:
                result = await self._apply(write, run)
            except ResponseError:  # a script or a transaction may have written before its error
                await self._confirm(write, may_move=not watching)
                raise
            await self._confirm(write, may_move=not watching)
            return result

    async def _apply(self, write: Write, run: Callable[[], Awaitable[Any]]) -> Any:
        self._write, self._info, self._is_sent, self._is_in_transaction = write, None, False, False
        try:
            return await run()
        except ResponseError, DataError, WatchError:  # the last two: it was not sent, or not run
            raise
        except Exception as error:
            write.check_not_refused()
            raise (unknown(error) if self._is_sent else not_sent(error)) from error
        finally:
            self._write = None

    async def _confirm(self, write: Write, *, may_move: bool) -> None:
        if write.is_demoted:
            self._leave()
        write.check_not_refused()
        try:
            try:
                await self._read_position(write)
                reply = await self._wait()
            except (LostConnection, ResponseError) as error:
                if not (may_move and write.may_be_inherited(error)):
                    raise
                reply = await self._wait_at_successor(write)
        except OutcomeUnknown:
            raise
        except Exception as error:
            self.invalidate("a write was not confirmed")  # WAIT may still block it
            raise unknown(error) from error
        write.check_confirmed(reply)

    async def _read_position(self, write: Write) -> None:
        try:
            write.on_position(None if self._info is None else await self._info)
        except ResponseError:
            self._has_info = False

    async def _wait(self) -> Any:
        send = partial(super().create_request, disconnect_on_cancellation=True)
        message, wait = [send(*command) for command in self.pool.confirmation.commands]
        await message
        return await wait

    async def _wait_at_successor(self, write: Write) -> Any:
        """The address of the old master is handed out again only if it still is the master. The new connection is not
        the pool's, which may have none left."""
        self._leave()
        await wait_address(self._target, write.confirmation.timeout)
        other = ConfirmingConnection(Location(self._target), **self.pool.connection_kwargs)
        other.pool, result = self.pool, None
        async with anyio.create_task_group() as tasks:
            try:
                await tasks.start(other.run)
                write.check_inherited(await other._ask_position())
                result = await other._wait()
            except Exception as error:  # raised below, outside the group
                result = error
            tasks.cancel_scope.cancel()
        if isinstance(result, Exception):
            raise result
        return result

    def _ask_position(self) -> Any:
        return super().create_request(*POSITION, decode=False)

    def create_request(self, command: bytes, *args: Any, **options: Any) -> Any:
        if self._write is None:
            check_is_no_write(command)
        request = super().create_request(command, *args, **options)
        if command in (b"MULTI", b"EXEC"):
            self._is_in_transaction = command == b"MULTI"
        self._note_sent()
        return request

    def create_request_batch(self, *args: Any, **options: Any) -> Any:
        if self._write is None:
            raise foreign_client()
        batch = super().create_request_batch(*args, **options)
        self._note_sent()
        return batch

    def _note_sent(self) -> None:
        """Requests that are queued together are sent in one piece, so the master answers INFO before it pauses."""
        if self._write is not None:
            self._is_sent = True
            self._info = self._ask_position() if self._has_info and not self._is_in_transaction else None

    def _closer(self) -> Callable[[Any], object]:
        self._lease = Lease()
        return self._lease.retire

    def hear_error(self, error: RedisError) -> Exception:
        """After READONLY, the replies to the rest of a pipeline show whether all of it was refused."""
        if self._write is not None:
            self._write.on_error_reply(error)
        return error if self._write is not None and self._write.is_demoted else super().hear_error(error)


class ConfirmingPool(FollowingPool):
    """An error here comes before anything is sent."""

    def __init__(self, *, confirmation: Confirmation, **options: Any) -> None:
        super().__init__(**options)
        self.confirmation = confirmation

    async def get_connection(self, **options: Any) -> ConfirmingConnection:
        if (held := _HELD.get()) is not None:
            return held
        try:
            connection = await super().get_connection(**options)
        except (LostConnection, TimeoutError) as error:
            raise not_sent(error)  # noqa: B904 - it sets the cause
        assert isinstance(connection, ConfirmingConnection)
        connection.pool = self
        return connection

    def release(self, connection: Any) -> None:
        """coredis forgets the slot of a connection that has ended while it was in use."""
        if connection is not _HELD.get():
            with suppress(QueueFull):
                super().release(connection)
                if not connection.usable:
                    self._available_connections.append_nowait(None)


class ConfirmingPipeline(Pipeline[Any]):
    """Its block ends after the confirmation."""

    async def _immediate_execute_command(self, command: Any) -> Any:
        """WATCH, and the loading of scripts."""
        assert isinstance(self._connection, ConfirmingConnection)
        return await self._connection.confirmed(partial(super()._immediate_execute_command, command), watching=True)

    async def _execute_transaction(self, connection: Any, commands: Any) -> None:
        await connection.confirmed(partial(super()._execute_transaction, connection, commands))

    async def _execute_pipeline(self, connection: Any, commands: Any) -> None:
        await connection.confirmed(partial(super()._execute_pipeline, connection, commands), len(commands))


class ConfirmingClient(Redis[Any]):
    """Each call returns after its confirmation."""

    async def execute_command(self, *args: Any, **options: Any) -> Any:
        connection = await self.connection_pool.get_connection()
        assert isinstance(connection, ConfirmingConnection)
        token = _HELD.set(connection)
        try:
            return await connection.confirmed(partial(super().execute_command, *args, **options))
        finally:
            _HELD.reset(token)
            self.connection_pool.release(connection)

    def pipeline(self, transaction: bool = True, *, raise_on_error: bool = True, timeout: float | None = None) -> Any:
        return ConfirmingPipeline(self, transaction, raise_on_error, timeout)
