"""Confirmed writes for redis-py and valkey-py with blocking calls.

Both run a command, a transaction or a pipeline in one method that gets the connection. Each of these is wrapped, inside
the library's retry loop and before the connection returns to its pool.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, partial
from types import ModuleType
from typing import Any

from trio_sentinel.errors import SentinelError
from trio_sentinel.follow.confirmation import Confirmation, OutcomeUnknown, Write, WriteRefused, not_sent, unknown
from trio_sentinel.follow.plugins import blocking_pools
from trio_sentinel.follow.plugins.options import FOREIGN_PIPELINE, WRAPPED, client_of, confirmed_options, relied_on
from trio_sentinel.follow.targets import MasterTarget


def open_client(library: ModuleType, target: MasterTarget, confirmation: Confirmation, options: dict[str, Any]) -> Any:
    """A client of `library` with a pool of its own, whose calls return only when replicas have confirmed them."""
    options = confirmed_options(library, target, confirmation, options)
    pool = _pool_class(library)(connection_class=_connection_class(library), **options)
    return _client_class(library).from_pool(pool)


@cache
def _connection_class(library: ModuleType) -> type[Any]:
    base: Any = blocking_pools.connection_class(library)

    class ConfirmingConnection(base):  # type: ignore[misc]
        """Sends WAIT after a write, and never connects again between the two."""

        def __init__(self, *, confirmation: Confirmation, **options: Any) -> None:
            self._confirmation = confirmation
            self._write: Write | None = None
            super().__init__(**options)

        def confirmed(self, run: Callable[[], Any], parts: int = 1) -> Any:
            """What `run` returns or raises, after the confirmation. Raises OutcomeUnknown or WriteRefused."""
            if self._sock is None:
                self.connect()
            self._write = write = Write(self._confirmation, parts)
            try:
                try:
                    result = run()
                except (library.DataError, library.WatchError):  # it was not sent, or not run
                    raise
                except library.ResponseError:  # a script or a transaction may have written before its error
                    self._confirm(write)
                    raise
                except Exception as error:
                    self.disconnect()
                    write.check_not_refused()
                    raise unknown(error) from error
                self._confirm(write)
                return result
            finally:
                self._write = None

        def _confirm(self, write: Write) -> None:
            write.check_not_refused()
            try:
                self.send_packed_command(self.pack_commands(self._confirmation.commands), check_health=False)
                self.read_response()
                write.check_confirmed(self.read_response())
            except BaseException as error:
                self.disconnect()  # a reply may be unread
                if isinstance(error, OutcomeUnknown) or not isinstance(error, Exception):
                    raise
                raise unknown(error) from error

        def _connect(self) -> Any:
            if self._write is not None:  # WAIT on a new connection would confirm nothing
                raise library.ConnectionError("the connection was closed")
            return super()._connect()

        def _on_error_reply(self, error: Exception) -> None:
            if self._write is not None:
                self._write.on_error_reply(error)

        def pack_commands(self, commands: Any) -> Any:
            if self._write is None:
                raise SentinelError(FOREIGN_PIPELINE)
            return super().pack_commands(commands)

    return ConfirmingConnection


@cache
def _pool_class(library: ModuleType) -> type[Any]:
    base: Any = library.ConnectionPool

    class ConfirmingPool(base):  # type: ignore[misc]
        """An error here comes before anything is sent."""

        def get_connection(self, *args: Any, **options: Any) -> Any:
            try:
                return super().get_connection(*args, **options)
            except (library.ConnectionError, library.TimeoutError) as error:
                raise not_sent(error)  # noqa: B904 - it sets the cause

    return ConfirmingPool


@cache
def _client_class(library: ModuleType) -> type[Any]:
    client: Any = client_of(library)
    pipeline: Any = relied_on(library.client.Pipeline, *WRAPPED)

    class ConfirmingPipeline(pipeline):  # type: ignore[misc]
        """`execute` returns after the confirmation, and so does each command between WATCH and MULTI."""

        def _send_command_parse_response(self, connection: Any, *args: Any, **options: Any) -> Any:
            return self._confirmed(
                connection, partial(super()._send_command_parse_response, connection, *args, **options)
            )

        def _execute_transaction(self, connection: Any, *args: Any) -> Any:
            return self._confirmed(connection, partial(super()._execute_transaction, connection, *args))

        def _execute_pipeline(self, connection: Any, commands: Any, *args: Any) -> Any:
            run = partial(super()._execute_pipeline, connection, commands, *args)
            return self._confirmed(connection, run, len(commands))

        def _confirmed(self, connection: Any, run: Callable[[], Any], parts: int = 1) -> Any:
            try:
                return connection.confirmed(run, parts)
            except (OutcomeUnknown, WriteRefused):
                if connection._sock is None:  # or it would connect to send UNWATCH, and that error would hide this one
                    self.watching = False
                raise

    class ConfirmingClient(client):  # type: ignore[misc]
        """Each call returns after its confirmation."""

        def _send_command_parse_response(self, connection: Any, *args: Any, **options: Any) -> Any:
            return connection.confirmed(partial(super()._send_command_parse_response, connection, *args, **options))

        def pipeline(self, transaction: bool = True, shard_hint: Any = None) -> Any:
            return ConfirmingPipeline(self.connection_pool, self.response_callbacks, transaction, shard_hint)

    return ConfirmingClient
