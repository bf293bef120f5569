"""Keeps an exception in an optional service away from monitoring and voting.

Notifications, HTTP, Kubernetes, scripts and the journal are optional: no failover depends on them. An exception in one
is logged, reported as a problem of this sentinel, and restarts that service with an exponential backoff.
"""

from __future__ import annotations

import traceback
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Final

import trio
from attrs import Factory, define
from trio_util import AsyncValue

from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level

FIRST_DELAY_S: Final = 1.0
MAX_DELAY_S: Final = 30.0
STABLE_S: Final = 60.0
"""A service that has run this long since its restart is healthy again, and its backoff is reset."""


@define(eq=False, repr=False)
class OptionalServices:
    """Runs the optional services of one sentinel. Each has a name, which operators read."""

    _log: Log
    _report: Callable[[str | None], None]
    """Gets the services that are not healthy, as one string; None when all are."""
    _restarts: bool = True
    """If false, an exception propagates like any other."""
    _failed: dict[str, str] = Factory(dict)
    """By service: the type of its last exception. The exception's text may have secrets, and goes only to the log."""
    _raised_outside: defaultdict[str, AsyncValue[Exception | None]] = Factory(
        lambda: defaultdict(lambda: AsyncValue(None))
    )

    async def run(
        self,
        name: str,
        serve: Callable[[], Awaitable[None]],
        *,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Run `serve` until it returns or is cancelled, and call it again after each exception."""
        task_status.started()
        if not self._restarts:
            return await serve()
        delay_s = FIRST_DELAY_S
        while True:
            try:
                return await self._run_once(name, serve)
            except* Exception as group:
                delay_s = min(2 * delay_s, MAX_DELAY_S) if name in self._failed else FIRST_DELAY_S
                self._record(name, group, delay_s)
            await trio.sleep(delay_s)
            self._raised_outside[name].value = None

    def fail(self, name: str, error: Exception) -> None:
        """Code of the service has raised `error` in another task. It counts as if the service's own task had."""
        if not self._restarts:
            raise error
        self._raised_outside[name].value = error

    def guarded[**P](self, name: str, function: Callable[P, None]) -> Callable[P, None]:
        """`function` of a service, for callers that must not see its exceptions."""

        def call(*args: P.args, **kwargs: P.kwargs) -> None:
            try:
                function(*args, **kwargs)
            except Exception as error:
                self.fail(name, error)

        return call

    @contextmanager
    def last_attempt(self, name: str) -> Iterator[None]:
        """Code of the service that runs after `run` has ended. Its exception is only logged."""
        try:
            yield
        except Exception as error:
            if not self._restarts:
                raise
            self._log(Level.WARNING, f"Optional service failed: {name}: {type(error).__name__}: {error}")

    async def _run_once(self, name: str, serve: Callable[[], Awaitable[None]]) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._raise_from_outside, name, name=f"errors of {name}")
            if name in self._failed:
                nursery.start_soon(self._clear_when_stable, name)
            await serve()
            nursery.cancel_scope.cancel()

    async def _raise_from_outside(self, name: str) -> None:
        error = await self._raised_outside[name].wait_value(lambda error: error is not None)
        assert error is not None
        raise error

    async def _clear_when_stable(self, name: str) -> None:
        await trio.sleep(STABLE_S)
        del self._failed[name]
        self._report_all()

    def _record(self, name: str, error: BaseException, delay_s: float) -> None:
        """The traceback is logged once, not at each restart."""
        while isinstance(error, BaseExceptionGroup):
            error = error.exceptions[0]
        kind = type(error).__name__
        self._log(Level.WARNING, f"Optional service failed: {name}: {kind}: {error}. Restarting it in {delay_s:g} s")
        if self._failed.get(name) != kind:
            for line in "".join(traceback.format_exception(error)).splitlines():
                self._log(Level.WARNING, line)
            self._failed[name] = kind
            self._report_all()

    def _report_all(self) -> None:
        self._report(", ".join(f"{name} ({kind})" for name, kind in self._failed.items()) or None)
