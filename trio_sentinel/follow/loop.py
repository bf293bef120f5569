"""The private asyncio loop of the followers. It works under gevent, and after the main thread has ended."""

from __future__ import annotations

import _thread
import asyncio
import os
import selectors
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import Any


class Loop(asyncio.SelectorEventLoop):
    """Under gevent its thread is a greenlet, and asyncio keeps the running loop for each native thread. All other
    greenlets would see this loop as theirs: Django then refuses its queries, and no second loop can start. So it counts
    as running only while its own code runs."""

    def __init__(self) -> None:
        selector: Any = selectors.DefaultSelector()
        selector.select = partial(self._select, selector.select, os.getpid())
        self._other: asyncio.AbstractEventLoop | None = None
        """The loop that the other greenlets of this thread are running, if any."""
        self._lookups: dict[object, Future[Any]] = {}
        super().__init__(selector)

    def _select(self, select: Callable[[float | None], object], pid: int, timeout: float | None) -> object:
        with self.hidden():
            events = select(timeout)
            if os.getpid() != pid:  # a greenlet survives a fork, and must not read from the parent's sockets
                threading.Event().wait()
        return events

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Run the loop inside this block."""
        self._other = asyncio._get_running_loop()
        asyncio._set_running_loop(None)
        try:
            yield
        finally:
            asyncio._set_running_loop(self._other)

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """For calls on the loop that may block, and so let other greenlets run."""
        asyncio._set_running_loop(self._other)
        try:
            yield
        finally:
            self._other = asyncio._get_running_loop()
            asyncio._set_running_loop(self)

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """In a thread of its own: Python shuts asyncio's executor down when the main thread ends. Retries share a
        lookup that is in flight, so a DNS server that does not answer costs one thread for each address."""
        key = (host, port, *options.items())

        def look_up() -> None:
            try:
                lookup.set_result(socket.getaddrinfo(host, port, **options))
            except Exception as error:
                lookup.set_exception(error)

        self._lookups = {key: one for key, one in self._lookups.items() if not one.done()}
        lookup = self._lookups.setdefault(key, Future())
        if not (lookup.running() or lookup.done()):
            lookup.set_running_or_notify_cancel()  # from now on no caller's timeout cancels it
            try:
                _thread.start_new_thread(look_up, ())  # `Thread.start` would block
            except RuntimeError:  # the process is exiting, or has too many threads
                look_up()
        return await asyncio.wrap_future(lookup, loop=self)
