"""A Trio loop in a thread of its own, for what must go on while a test does anything."""

from __future__ import annotations

import sys
import threading
import traceback
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from types import TracebackType
from typing import Final

import trio

NOT_BEGUN: Final = "the deployment runs only inside its with block"
ENDED: Final = "the deployment has stopped"
END_LIMIT_S: Final = 30.0
"""Sentinels end within some milliseconds, or seconds where the disk hangs."""


class LoopThread:
    """The thread runs inside the block. Then all its tasks are cancelled, and it has ended."""

    def __init__(self, name: str) -> None:
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._nursery: Future[trio.Nursery] = Future()
        self._token: trio.lowlevel.TrioToken
        self._task: trio.lowlevel.Task
        self._error: BaseException | None = None

    def __enter__(self) -> LoopThread:
        self._thread.start()
        try:
            self._nursery.result()
        except BaseException:  # Ctrl-C
            self._stop()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._stop()
        if self._error is not None and error is None:
            raise self._error

    @property
    def nursery(self) -> trio.Nursery:
        """For tasks that live as long as the thread; only for functions that run in it."""
        return self._nursery.result()

    def call[*Arguments, Result](
        self, function: Callable[[*Arguments], Awaitable[Result]], *arguments: *Arguments
    ) -> Result:
        """Run an async function in the thread, and wait for its result. Raises what it raises."""
        if not self._nursery.done():
            raise RuntimeError(NOT_BEGUN)
        answer: Future[Result] = Future()

        async def work() -> None:
            try:
                result = await function(*arguments)
            except Exception as error:
                answer.set_exception(error)
            except BaseException:
                answer.set_exception(RuntimeError(ENDED))
                raise
            else:
                answer.set_result(result)

        def start() -> None:
            try:
                self.nursery.start_soon(work)
            except RuntimeError:  # it is closed
                answer.set_exception(RuntimeError(ENDED))

        try:
            self._token.run_sync_soon(start)
        except trio.RunFinishedError:
            raise RuntimeError(ENDED) from self._error
        return answer.result()

    def _stop(self) -> None:
        """Raises TimeoutError, with what still runs, instead of holding up the test run."""
        if self._nursery.exception() is None:
            with suppress(trio.RunFinishedError):
                self._token.run_sync_soon(self.nursery.cancel_scope.cancel)
        self._thread.join(END_LIMIT_S)
        if self._thread.is_alive():
            raise TimeoutError("\n".join([f"the deployment did not stop within {END_LIMIT_S:g} s:", *self._stacks()]))

    def _stacks(self) -> Iterator[str]:
        """Where the thread is, and where its tasks wait. They may go on meanwhile."""
        frame = sys._current_frames().get(self._thread.ident or 0)
        yield "".join(traceback.format_stack(frame))
        tasks = [self._task]
        while tasks:
            task = tasks.pop()
            tasks += [child for nursery in task.child_nurseries for child in nursery.child_tasks]
            if not task.child_nurseries:
                frames = traceback.StackSummary.extract(task.iter_await_frames())
                yield f"{task.name}\n{''.join(frames.format())}"

    def _run(self) -> None:
        try:
            trio.run(self._main)
        except BaseException as error:
            self._error = error
            if not self._nursery.done():  # such as without a free file descriptor
                self._nursery.set_exception(error)

    async def _main(self) -> None:
        self._token, self._task = trio.lowlevel.current_trio_token(), trio.lowlevel.current_task()
        async with trio.open_nursery() as nursery:
            self._nursery.set_result(nursery)
            await trio.sleep_forever()
