"""The thread of the HTTP server, and what it and the monitoring loop send each other without being asked."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from importlib.metadata import version
from typing import TYPE_CHECKING, Any, Final

import trio
from attrs import define, field

from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.reports.history import JournalEntry
from trio_sentinel.running import Running
from trio_sentinel.web.access import Access
from trio_sentinel.web.entries import PAGE, Entries, follow
from trio_sentinel.web.reports import Reports
from trio_sentinel.web.switches import Announce, Switch, Switches

if TYPE_CHECKING:
    from trio_sentinel.web.server import Server

STOP_S: Final = 1.0
"""How long the sentinel waits for the thread when it stops. A thread that takes longer does not keep the process."""
MAX_REPORTED: Final = 100
"""At most this many different bugs are logged: clients may cause them."""


@define(eq=False)
class Loop:
    """An event loop, as another thread sees it."""

    token: trio.lowlevel.TrioToken = field(factory=trio.lowlevel.current_trio_token)
    guard: Callable[[Callable[..., None]], Callable[..., None]] = lambda function: function
    """Wraps what is called there. Without it, an exception in such a call ends that loop."""

    def call(self, function: Callable[..., None], *arguments: Any) -> None:
        """Call `function` there soon, unless that loop has ended."""
        with suppress(trio.RunFinishedError):
            self.token.run_sync_soon(self.guard(function), *arguments)


def server_class() -> type[Server]:
    """Our side of anycorn, which does not promise to keep the classes that it needs."""
    try:
        from trio_sentinel.web.server import Server
    except ImportError as error:
        found = f"anycorn {version('anycorn')} is not compatible: {error}"
        raise StartupError(f"Cannot start the HTTP server. {found}. Install another version") from error
    return Server


@define(eq=False)
class ServerThread:
    """One run of the server, in a thread with its own loop. Created on the monitoring loop."""

    _sentinel: Running
    _monitoring: Loop
    _listener: socket.socket
    _access: Access
    _tls: Callable[[], ssl.SSLContext | None] | None
    _log: Log
    _reported: set[str] = field(factory=set, init=False)
    _ended: trio.Event = field(factory=trio.Event, init=False)
    _error: Exception | None = field(default=None, init=False)
    _lock: threading.Lock = field(factory=threading.Lock, init=False)
    _stopping: bool = field(default=False, init=False)
    _stop: Callable[[], None] = field(default=lambda: None, init=False)
    _deliver: Callable[[tuple[JournalEntry, ...]], None] = field(default=lambda entries: None, init=False)
    _announce: Announce = field(default=lambda switches: None, init=False)
    """The thread replaces these three when it is ready."""
    _switches: Switches = field(factory=Switches, init=False)

    async def run(self) -> None:
        """Serve until cancelled, and raise the exception that ends the thread."""
        threading.Thread(target=self._main, name="http", daemon=True).start()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(follow, self._sentinel, lambda entries: self._deliver(entries))  # noqa: PLW0108
                nursery.start_soon(self._switches.watch, self._sentinel, lambda news: self._announce(news))  # noqa: PLW0108
                await self._ended.wait()
                raise self._error or RuntimeError("the HTTP server thread has exited")
        finally:
            with self._lock:
                self._stopping = True
                self._stop()
            with trio.move_on_after(STOP_S, shield=True):
                await self._ended.wait()

    # ------------------------------------------------------------ in the thread

    def _main(self) -> None:
        try:
            trio.run(self._serve)
        except Exception as error:
            self._error = error
        finally:
            self._listener.close()
            self._monitoring.call(self._ended.set)

    def _report_bug(self, error: Exception) -> None:
        """Log an exception that a request has raised, once."""
        text = f"Internal error in an HTTP request (please report this bug): {error!r}"
        if text not in self._reported and len(self._reported) < MAX_REPORTED:
            self._reported.add(text)
            self._monitoring.call(self._log, Level.WARNING, text)

    async def _serve(self) -> None:
        from trio_sentinel.web.app import application, probe_answers
        from trio_sentinel.web.metrics import Counters
        from trio_sentinel.web.routes import Routes

        loop, reports = Loop(), Reports(self._sentinel, self._monitoring.token)
        entries = Entries(lambda after: reports.history(None, after, PAGE))
        counters = Counters(self._sentinel.id)
        routes = Routes(
            reports=reports,
            entries=entries,
            counters=counters,
            access=self._access,
            ask_beat=lambda callback: self._monitoring.call(loop.call, callback),
            switches=self._switches,
        )
        server = server_class()(
            self._listener,
            application(routes, self._access),
            self._tls,
            report_bug=self._report_bug,
            answer_probe=probe_answers(routes),
        )

        def receive(news: tuple[JournalEntry, ...]) -> None:
            reports.invalidate({entry.master for entry in news if entry.master is not None})
            counters.receive(news)
            entries.receive(news)

        def announce(switches: Mapping[str, Switch]) -> None:
            reports.invalidate(switches)
            self._switches.wake(switches)

        def stop() -> None:
            server.stopping.set()
            entries.end()

        with self._lock:
            if self._stopping:
                return
            self._stop, self._deliver = partial(loop.call, stop), partial(loop.call, receive)
            self._announce = partial(loop.call, announce)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(routes.beat)
            await server.run()
            nursery.cancel_scope.cancel()
