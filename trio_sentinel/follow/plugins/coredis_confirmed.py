"""Confirmed writes for coredis, on Trio or asyncio. Its connections never reconnect, but its client shares them between
tasks; here a write keeps its connection until it is confirmed."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from functools import partial
from typing import Any, Final

from coredis import Redis
from coredis.exceptions import ConnectionError as LostConnection
from coredis.exceptions import DataError, RedisError, ResponseError, WatchError
from coredis.patterns.pipeline import Pipeline
from coredis.retry import NoRetryPolicy

from trio_sentinel.follow.confirmation import Confirmation, Write, not_sent, unknown
from trio_sentinel.follow.plugins.coredis_pools import FollowingConnection, FollowingPool, pool_options
from trio_sentinel.follow.plugins.options import relied_on
from trio_sentinel.follow.targets import MasterTarget

_HELD: Final[ContextVar[ConfirmingConnection | None]] = ContextVar("held", default=None)
"""The connection of the command that this task is running. coredis gets it from the pool, and cannot release it."""


def open_client(target: MasterTarget, confirmation: Confirmation, options: dict[str, Any]) -> Redis[Any]:
    """A client with a pool of its own, whose calls return only when replicas have confirmed them."""
    relied_on(Pipeline, "_execute_transaction", "_execute_pipeline")
    options = pool_options(target, confirmation.pool_options(options, "stream_timeout"))
    pool = ConfirmingPool(connection_class=ConfirmingConnection, **options)
    return ConfirmingClient(connection_pool=pool, retry_policy=NoRetryPolicy())


class ConfirmingConnection(FollowingConnection):
    """Sends WAIT after a write."""

    _write: Write | None = None
    confirmation: Confirmation

    async def confirmed(self, run: Callable[[], Awaitable[Any]], parts: int = 1) -> Any:
        """What `run` returns or raises, after the confirmation. Raises OutcomeUnknown or WriteRefused."""
        self._write = write = Write(self.confirmation, parts)
        try:
            try:
                result = await run()
            except (DataError, WatchError):  # it was not sent, or not run
                raise
            except ResponseError:  # a script or a transaction may have written before its error
                await self._confirm(write)
                raise
            except Exception as error:
                write.check_not_refused()
                raise unknown(error) from error
            await self._confirm(write)
            return result
        finally:
            self._write = None

    async def _confirm(self, write: Write) -> None:
        write.check_not_refused()
        try:
            commands = self.confirmation.commands
            message, wait = [self.create_request(*command, disconnect_on_cancellation=True) for command in commands]
            await message
            reply = await wait
        except Exception as error:
            self.invalidate("a write was not confirmed")  # WAIT may still block it
            raise unknown(error) from error
        write.check_confirmed(reply)

    def hear_error(self, error: RedisError) -> Exception:
        if self._write is not None:
            self._write.on_error_reply(error)
        return super().hear_error(error)


class ConfirmingPool(FollowingPool):
    """An error here comes before anything is sent."""

    def __init__(self, *, confirmation: Confirmation, **options: Any) -> None:
        super().__init__(**options)
        self._confirmation = confirmation

    async def get_connection(self, **options: Any) -> ConfirmingConnection:
        if (held := _HELD.get()) is not None:
            return held
        try:
            connection = await super().get_connection(**options)
        except (LostConnection, TimeoutError) as error:
            raise not_sent(error)  # noqa: B904 - it sets the cause
        assert isinstance(connection, ConfirmingConnection)
        connection.confirmation = self._confirmation
        return connection

    def release(self, connection: Any) -> None:
        if connection is not _HELD.get():
            super().release(connection)


class ConfirmingPipeline(Pipeline[Any]):
    """Its block ends after the confirmation."""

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
