"""The two event loops of a sentinel with an HTTP port, and how one calls the other."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from importlib.metadata import version
from typing import TYPE_CHECKING, Any, Final, TypeVar

import trio
from attrs import define, field

from trio_sentinel.errors import StartupError
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.reports.history import HistoryReport, JournalEntry
from trio_sentinel.running import Running
from trio_sentinel.web.access import Access
from trio_sentinel.web.entries import PAGE, Entries, follow
from trio_sentinel.web.reports import PATIENCE_S, Collector, NoReport, Reports

if TYPE_CHECKING:
    from trio_sentinel.web.server import Server

T = TypeVar("T")

ASKING: Final = 4
"""At most this many requests ask for the history at once; the others wait."""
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


class SentinelSide:
    """The loop that monitors: tasks that tell the server what it asks for. `nursery` is theirs.

    An exception in the answer to one request goes to that request. Any other restarts the HTTP service.
    """

    def __init__(self, sentinel: Running, loop: Loop, nursery: trio.Nursery, log: Log) -> None:
        self.sentinel: Final = sentinel
        self.loop: Final = loop
        self.thread_ended: Final = trio.Event()
        self._nursery = nursery
        self._log = log
        self._reported: set[str] = set()

    def start(self, task: Callable[[], Awaitable[None]]) -> None:
        """Run a task there. Called from the thread of the server."""
        self.loop.call(self._start, task)

    def _start(self, task: Callable[[], Awaitable[None]]) -> None:
        if not self._nursery.cancel_scope.cancel_called:
            self._nursery.start_soon(task)

    async def ask(self, question: Callable[[], Awaitable[T]]) -> T:
        """Await something there, for a request. Raises what `question` raises, and NoReport when it takes too long."""
        own_loop, answered = Loop(), trio.Event()
        found: list[T] = []
        failed: list[Exception] = []

        async def run() -> None:
            try:
                found.append(await question())
            except Exception as error:
                failed.append(error)
            own_loop.call(answered.set)

        self.start(run)
        with trio.move_on_after(PATIENCE_S):
            await answered.wait()
            if failed:
                raise failed[0]
            return found[0]
        raise NoReport

    def report_bug(self, error: Exception) -> None:
        """Log it, once. May be called from both threads."""
        text = f"A bug in the HTTP port, which goes on: {error!r}"
        if text not in self._reported and len(self._reported) < MAX_REPORTED:
            self._reported.add(text)
            self.loop.call(self._log, Level.WARNING, text)


def server_class() -> type[Server]:
    """Our side of anycorn, which does not promise to keep the classes that it needs."""
    try:
        from trio_sentinel.web.server import Server
    except ImportError as error:
        found = f"anycorn {version('anycorn')} is too new, or too old: {error}"
        raise StartupError(f"The HTTP port does not answer. {found}. Install another version") from error
    return Server


class ServerThread:
    """The thread of the server, with its own loop."""

    def __init__(
        self,
        side: SentinelSide,
        listener: socket.socket,
        access: Access,
        tls: Callable[[], ssl.SSLContext | None] | None,
    ) -> None:
        self._side = side
        self._listener = listener
        self._access = access
        self._tls = tls
        self._lock = threading.Lock()
        self._stop: Callable[[], None] | None = None
        self._stopping = False
        self.error: Exception | None = None
        """What has ended the thread."""

    def start(self) -> None:
        """Begin to serve; returns at once."""
        threading.Thread(target=self._run, name="http", daemon=True).start()

    def stop(self) -> None:
        """Begin to stop; `SentinelSide.thread_ended` is set when that is done."""
        with self._lock:
            self._stopping = True
            if self._stop is not None:
                self._stop()

    # ------------------------------------------------------------ in the thread

    def _run(self) -> None:
        try:
            trio.run(self._serve)
        except Exception as error:
            self.error = error
        finally:
            self._listener.close()
            self._side.loop.call(self._side.thread_ended.set)

    async def _serve(self) -> None:
        from trio_sentinel.web.app import application, probe_answers
        from trio_sentinel.web.metrics import Counters
        from trio_sentinel.web.routes import Routes

        server_kind = server_class()
        side, sentinel, loop = self._side, self._side.sentinel, Loop()
        asking = trio.CapacityLimiter(ASKING)

        async def history(master: str | None, after: int | None, limit: int) -> HistoryReport:
            async with asking:
                return await side.ask(lambda: sentinel.journal.history(master, after=after, limit=limit))

        collector = Collector(sentinel, lambda delivery: loop.call(reports.receive, delivery))
        reports = Reports(lambda kind, names: side.loop.call(collector.ask, kind, names))
        entries = Entries(lambda after: history(None, after, PAGE))
        counters = Counters(sentinel.id)
        routes = Routes(
            reports=reports,
            entries=entries,
            counters=counters,
            access=self._access,
            ask_history=history,
            ask_beat=lambda callback: side.loop.call(loop.call, callback),
        )
        server = server_kind(
            self._listener,
            application(routes, self._access),
            self._tls,
            report_bug=side.report_bug,
            answer_probe=probe_answers(routes),
        )

        def receive(news: tuple[JournalEntry, ...]) -> None:
            reports.forget({entry.master for entry in news if entry.master is not None})
            counters.receive(news)
            entries.receive(news)

        def stop() -> None:
            server.stopping.set()
            entries.end()

        side.start(collector.run)
        side.start(lambda: follow(sentinel, lambda news: loop.call(receive, news)))
        with self._lock:
            if self._stopping:
                return
            self._stop = lambda: loop.call(stop)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(routes.beat)
            await server.run()
            nursery.cancel_scope.cancel()
