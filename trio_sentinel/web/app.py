"""What holds for every request: who may ask, the headers of an answer, errors as JSON."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final

import trio
from starlette.applications import Starlette
from starlette.datastructures import Headers, MutableHeaders
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from trio_sentinel.web.access import Access, Refused
from trio_sentinel.web.reports import NoReport
from trio_sentinel.web.routes import PROBES, Routes
from trio_sentinel.web.server import CERTIFICATE, Application, Message, Receive, Send
from trio_sentinel.wire.documents import as_json

STATIC: Final = Path(__file__).with_name("static")
WRONG_PASSWORD_S: Final = 1.0
"""How long the answer to a wrong password takes."""
HEADERS: Final = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    ),
    "cross-origin-resource-policy": "same-origin",
    "referrer-policy": "no-referrer",
    "x-content-type-options": "nosniff",
}
"""In every answer."""


def probe_answers(routes: Routes) -> Callable[[bytes], bytes | None]:
    """Answers ``GET /liveness`` and ``GET /readiness`` from the bytes of the request, which takes microseconds. Other
    requests cost a hundred times as much, and wait while there are too many: an orchestrator would take that for a
    sentinel that hangs, and end it."""
    checks = {b"/liveness": routes.why_dead, b"/readiness": routes.why_not_ready}
    usual = "".join(f"{name}: {text}\r\n" for name, text in HEADERS.items())

    def answer(request: bytes) -> bytes | None:
        method, _, rest = request.partition(b" ")
        check = checks.get(rest.partition(b" ")[0])
        is_whole = request.find(b"\r\n\r\n") == len(request) - 4
        if check is None or method != b"GET" or not is_whole or b"\norigin:" in request.lower():
            return None
        why_not = check()
        body = as_json({"error": why_not} if why_not else {"ok": True})
        status = "503 Service Unavailable" if why_not else "200 OK"
        head = f"HTTP/1.1 {status}\r\ncontent-type: application/json\r\ncontent-length: {len(body)}\r\n"
        return f"{head}cache-control: no-store\r\n{usual}connection: close\r\n\r\n".encode() + body

    return answer


def application(routes: Routes, access: Access) -> Application:
    """The ASGI application."""
    inner = Starlette(
        routes=[
            *(Route(path, answer, methods=["GET", "HEAD", "OPTIONS"]) for path, answer in routes.table().items()),
            Mount("/", StaticFiles(directory=STATIC, html=True)),
        ],
        exception_handlers={Refused: _refused, NoReport: _no_report},
    )

    async def guarded(scope: Message, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(raw=message.setdefault("headers", []))
                headers.update(HEADERS)
                headers.setdefault("cache-control", "no-store")
            await send(message)

        headers = Headers(scope=scope)
        try:
            access.check_origin(headers)
            if scope["path"] not in PROBES:
                client = (scope.get("client") or ("",))[0]
                scope["account"] = access.user_of(headers, client, scope[CERTIFICATE])
        except Refused as refused:
            if "authorization" in headers:
                await trio.sleep(WRONG_PASSWORD_S)
            await _error(refused)(scope, receive, send_with_headers)
        else:
            await inner(scope, receive, send_with_headers)

    return guarded


def _error(refused: Refused) -> Response:
    headers = {"www-authenticate": 'Basic realm="trio-sentinel", charset="UTF-8"'} if refused.status == 401 else None
    return JSONResponse({"error": refused.reason}, refused.status, headers)


async def _refused(request: Request, error: Exception) -> Response:
    assert isinstance(error, Refused)
    return _error(error)


async def _no_report(request: Request, error: Exception) -> Response:
    return JSONResponse({"error": "The sentinel is overloaded. Try again later"}, 503)
