"""What each path answers."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from functools import partial
from typing import Final, TypeAlias

import trio
from attrs import define, field
from starlette.requests import Request
from starlette.responses import Response, StreamingResponse

from trio_sentinel.reports.status import MasterReport
from trio_sentinel.web import metrics, openapi, roles
from trio_sentinel.web.access import Access, Refused
from trio_sentinel.web.entries import Entries
from trio_sentinel.web.reports import Reports
from trio_sentinel.web.switches import Switches
from trio_sentinel.wire.documents import as_json
from trio_sentinel.wire.resp import Argv, encode

Answer: TypeAlias = Callable[[Request], Awaitable[Response]]

PROBES: Final = frozenset({"/health", "/liveness", "/readiness"})
"""Paths that need no login, because they only tell whether this sentinel works."""
ALIVE_S: Final = 10.0
"""A loop that has not reacted for this long hangs."""
BEAT_S: Final = 1.0
RECHECK_S: Final = 0.25
"""A held role check wakes up when the master changes, and this often for lag and for the loss of the majority."""
SUCCESSOR_FIRST_S: Final = 0.005
"""A server is reported down this much later than its successor is reported up. The load balancer closes connections
then, and their clients reconnect immediately."""
MAX_STREAMS: Final = 300
"""The other connections are left for probes and pages."""
MAX_ENTRIES: Final = 1000
REPORTS_A_SECOND: Final = 3.0
"""How many reports metrics may cause where nothing happens: with a thousand masters each is at most 5 minutes old."""
STATUS: Final[tuple[Argv, ...]] = ((b"sentinel", b"explain", b"*"),)
HISTORY: Final[tuple[Argv, ...]] = ((b"sentinel", b"history"),)
"""The commands whose replies tell as much."""


@define(eq=False)
class Routes:
    """Answers requests from what was brought here. Lives on the loop of the HTTP server."""

    reports: Reports
    entries: Entries
    counters: metrics.Counters
    access: Access
    ask_beat: Callable[[Callable[[], None]], None]
    """Makes the loop that monitors call back."""
    switches: Switches = field(factory=Switches)
    _beat_at_s: float = field(factory=time.monotonic, init=False)
    _streams: int = field(default=0, init=False)

    def table(self) -> Mapping[str, Answer]:
        """Path -> what answers it."""
        checks = {
            f"/masters/{{name}}/{role}": partial(self.role, why_not=why_not) for role, why_not in roles.CHECKS.items()
        }
        return {
            "/liveness": self.liveness,
            "/readiness": self.readiness,
            "/health": self.health,
            "/metrics": self.metrics,
            **checks,
            "/masters/{name}/majority": self.majority,
            "/api/v1/status": self.status,
            "/api/v1/masters/{name}": self.master,
            "/api/v1/masters/{name}/explain": self.explain,
            "/api/v1/history": self.history,
            "/api/v1/events": self.events,
            "/api/v1/openapi.json": self.description,
        }

    # ------------------------------------------------------------ probes

    async def beat(self) -> None:
        """Ask the loop that monitors once a second how long it takes to react. Until cancelled."""
        while True:
            asked_s = time.monotonic()
            answered = trio.Event()
            self.ask_beat(answered.set)
            await answered.wait()
            self._beat_at_s = time.monotonic()
            self.counters.loop_lag.observe(self._beat_at_s - asked_s)
            await trio.sleep(BEAT_S)

    def why_dead(self) -> str | None:
        """Why only a new start helps: the loop that monitors hangs. None if it runs."""
        return self._silent(ALIVE_S)

    def why_not_ready(self) -> str | None:
        """Why clients get no answer now; None if they do."""
        return self._silent(2 * BEAT_S)

    def _silent(self, limit_s: float) -> str | None:
        silent_s = time.monotonic() - self._beat_at_s
        return None if silent_s < limit_s else f"The event loop has been stalled for {silent_s:.0f} s"

    async def liveness(self, request: Request) -> Response:
        """Whether the loop that monitors runs."""
        return _verdict(request, self.why_dead())

    async def readiness(self, request: Request) -> Response:
        """Whether it answers clients now."""
        return _verdict(request, self.why_not_ready())

    async def health(self, request: Request) -> Response:
        """Whether this sentinel could do its part in a failover."""
        problems = (await self.reports.overview()).process.problems
        return _verdict(request, f"Problems: {', '.join(problems)}" if problems else None)

    # ------------------------------------------------------------ roles

    async def role(self, request: Request, why_not: Callable[[MasterReport, str, int | None], str | None]) -> Response:
        """Whether a server has a role. With ``wait``, the answer is held while it is the one that the client has, and a
        definite no is 409: after a 503 the client should ask another sentinel."""
        name = request.path_params["name"]
        self._allow(request, (b"sentinel", b"get-master-addr-by-name", encode(name)))
        address = roles.address_of(request.query_params, request.headers)
        lag = request.query_params.get("lag")
        limit = None if lag is None else roles.size_of(lag)
        wait_s, was_up = roles.wait_of(request.query_params), roles.was_up(request.query_params, request.headers)
        until_s = trio.current_time() + (wait_s or 0)

        def is_news(master: MasterReport | str) -> bool:
            return isinstance(master, str) or was_up != (why_not(master, address, limit) is None)

        while True:
            coming = self.switches.next(name) if wait_s and name in (await self.reports.overview()).names else None
            master = await self._vouched_master(name)
            if coming is None or isinstance(master, str) or is_news(master) or trio.current_time() >= until_s:
                break
            tick_s = (trio.current_time() // RECHECK_S + 1) * RECHECK_S  # the same for all, so they share the reports
            with trio.move_on_at(min(until_s, tick_s)):
                await coming.happened.wait()
            if coming.switch is not None and is_news(master := roles.after_switch(master, coming.switch)):
                break
        if isinstance(master, str):
            return _verdict(request, master)
        reason = why_not(master, address, limit)
        if wait_s and was_up and reason:
            await trio.sleep(SUCCESSOR_FIRST_S)
        return _verdict(request, reason, 503 if wait_s is None else 409)

    async def _vouched_master(self, name: str) -> MasterReport | str:
        """The report on a master, or why this sentinel cannot answer for it."""
        support = await self.reports.support(name)
        master = roles.why_no_majority(name, support) or await self.reports.master(name) or f"No such master: {name}"
        return master if isinstance(master, str) else roles.with_notice(master, support)

    async def majority(self, request: Request) -> Response:
        """Whether this sentinel can answer role checks."""
        name = request.path_params["name"]
        self._allow(request, (b"sentinel", b"get-master-addr-by-name", encode(name)))
        return _verdict(request, roles.why_no_majority(name, await self.reports.support(name)))

    # ------------------------------------------------------------ documents

    async def status(self, request: Request) -> Response:
        """All that this sentinel knows."""
        self._allow(request, *STATUS)
        return _json(await self.reports.status())

    async def master(self, request: Request) -> Response:
        self._allow(request, *STATUS)
        return _found(await self.reports.master(request.path_params["name"]))

    async def explain(self, request: Request) -> Response:
        """The status with only one master, as the command `explain` shows it."""
        self._allow(request, *STATUS)
        return _found(await self.reports.status_of(request.path_params["name"]))

    async def history(self, request: Request) -> Response:
        """What happened."""
        self._allow(request, *HISTORY)
        query = request.query_params
        limit = min(_number(query.get("limit"), "limit") or 100, MAX_ENTRIES)
        return _json(await self.reports.history(query.get("master"), _number(query.get("after"), "after"), limit))

    async def description(self, request: Request) -> Response:
        """The routes in the form of OpenAPI."""
        return _json(openapi.description())

    async def events(self, request: Request) -> Response:
        """The journal, as it goes on."""
        self._allow(request, *HISTORY)
        if request.method != "GET":
            return Response(media_type="text/event-stream")
        last = request.headers.get("last-event-id") or request.query_params.get("after")
        if self._streams >= MAX_STREAMS:
            raise Refused(503, f"Too many event streams: the limit is {MAX_STREAMS}")
        return StreamingResponse(self._stream(_number(last, "after")), media_type="text/event-stream")

    async def _stream(self, after: int | None) -> AsyncIterator[bytes]:
        self._streams += 1
        try:
            async for chunk in self.entries.stream(after):
                yield chunk
        finally:
            self._streams -= 1

    async def metrics(self, request: Request) -> Response:
        """For Prometheus."""
        self._allow(request, (b"info",), (b"sentinel", b"masters"))
        process, figures = (await self.reports.overview()).process, await self.reports.figures()
        reports = await self.reports.masters(len(figures) / REPORTS_A_SECOND)
        parts = []
        for part in metrics.families(self.counters, figures, reports, process):
            parts.append(part)
            await trio.lowlevel.checkpoint()
        return Response(b"".join(parts), headers={"content-type": metrics.CONTENT_TYPE})

    def _allow(self, request: Request, *requests: Argv) -> None:
        """Raises Refused unless the user may run these requests at the port of the sentinel."""
        self.access.check_rights(request.scope["account"], requests)


def _number(text: str | None, name: str) -> int | None:
    if text is None:
        return None
    if not (text.isascii() and text.isdecimal() and len(text) < 19):
        raise Refused(400, f"{name} must be a number")
    return int(text)


def _verdict(request: Request, why_not: str | None, failed: int = 503) -> Response:
    """200 or `failed`, with the reason for people."""
    body = b"" if request.method != "GET" else as_json({"error": why_not} if why_not else {"ok": True})
    return Response(body, failed if why_not else 200, media_type="application/json")


def _found(document: object | None) -> Response:
    if document is None:
        raise Refused(404, "No such master")
    return _json(document)


def _json(document: object) -> Response:
    return Response(as_json(document), media_type="application/json")
