"""``serve --readiness-port``: an HTTP port that reports whether the server has its data.

An open server port says little: a server listens while it loads, and a replica before its first synchronisation. A
rolling update that trusts it stops the next server too early.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, open_connection
from trio_sentinel.model.values import Address
from trio_sentinel.wire.fields import Fields, info_fields

REQUEST_S: Final = 10.0
MAX_REQUEST: Final = 8192
FRESH_S: Final = 0.25
"""The port needs no password, so the server is asked at most this often, however many requests arrive."""


def why_not_ready(info: Fields) -> str:
    """What a server with this INFO still lacks; empty if it is ready."""
    if info.get("loading") == "1" or info.get("async_loading") == "1":
        return "The server is loading its data"
    if info.get("role") == "master" or info.get("master_link_status") == "up":
        return ""
    if info.get("master_sync_in_progress") == "1":
        return "The replica is in a full synchronisation"
    return "The replica has no link to a master"


class Readiness:
    """Answers every HTTP request with 200 or 503, and the reason. With `metrics`, ``GET /metrics`` returns those."""

    def __init__(self, server: Address, access: Access, metrics: Callable[[], str] | None = None) -> None:
        self._metrics = metrics
        self._server = server
        self._access = access
        self._asking = trio.Lock()
        self._problem = ""
        self._valid_until_s = float("-inf")

    async def answer(self, stream: trio.SocketStream) -> None:
        """Serve one connection; for `trio.serve_listeners`."""
        with trio.move_on_after(REQUEST_S), suppress(trio.BrokenResourceError):
            request = b""
            while b"\r\n\r\n" not in request:
                received = await stream.receive_some()
                request += received
                if not received or len(request) > MAX_REQUEST:
                    return
            if self._metrics is not None and request.startswith((b"GET /metrics ", b"GET /metrics?")):
                status, body = "200 OK", self._metrics()
            else:
                problem = await self._check()
                status, body = "503 Service Unavailable" if problem else "200 OK", f"{problem or 'Ready'}\n"
            head = f"HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {len(body)}\r\nConnection: close"
            await stream.send_all(f"{head}\r\n\r\n{'' if request.startswith(b'HEAD ') else body}".encode())

    async def _check(self) -> str:
        async with self._asking:
            if trio.current_time() >= self._valid_until_s:
                self._problem = await self._ask()
                self._valid_until_s = trio.current_time() + FRESH_S
            return self._problem

    async def _ask(self) -> str:
        try:
            async with open_connection(self._server, self._access, resp3=False, longest=FOUND_SERVER) as connection:
                reply = await connection.ask("INFO")
        except NoAnswer:
            return "The server has not started, is not responding, or rejects the credentials"
        return why_not_ready(info_fields(reply)) if isinstance(reply, str) else "The server rejects INFO"
