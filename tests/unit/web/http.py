"""A sentinel with its HTTP port inside the test, and requests to it."""

from __future__ import annotations

import base64
import http.client
import json
import ssl
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import trio
from attrs import frozen

from trio_sentinel.adapters import disk
from trio_sentinel.interfaces import Log
from trio_sentinel.library.sentinel import Sentinel
from trio_sentinel.running import Running, run_sentinel
from trio_sentinel.web import Http, serving

NOBODY = 9
LIMIT_S = 60
LOCAL = Http(listen="127.0.0.1:0")


@frozen
class Answer:
    """What came back."""

    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def document(self) -> Any:
        return json.loads(self.body)


@frozen
class Port:
    """The HTTP port under test."""

    running: Running
    number: int

    @property
    def sentinel(self) -> Sentinel:
        return Sentinel(self.running)

    async def ask(self, path: str, method: str = "GET", *, tls: ssl.SSLContext | None = None, **headers: str) -> Answer:
        """One request; an underscore in the name of a header stands for a hyphen."""
        return await trio.to_thread.run_sync(self.ask_now, path, method, headers, tls)

    def ask_now(self, path: str, method: str, headers: Mapping[str, str], tls: ssl.SSLContext | None) -> Answer:
        """The same, for a thread."""
        if tls is None:
            connection = http.client.HTTPConnection("localhost", self.number, timeout=LIMIT_S)
        else:
            connection = http.client.HTTPSConnection("localhost", self.number, timeout=LIMIT_S, context=tls)
        try:
            connection.request(method, path, headers={key.replace("_", "-"): word for key, word in headers.items()})
            answer = connection.getresponse()
            return Answer(answer.status, {key.lower(): word for key, word in answer.getheaders()}, answer.read())
        finally:
            connection.close()


@asynccontextmanager
async def open_port(
    directory: Path, *lines: str, http: Http | None = None, log: Log = lambda level, text: None
) -> AsyncIterator[Port]:
    """A sentinel that watches a master which is not there, and its HTTP port."""
    conf = directory / "sentinel.conf"
    usual = ("port 0", f"unixsocket {directory}/s", f"sentinel monitor mymaster 127.0.0.1 {NOBODY} 2")
    conf.write_text("\n".join((*usual, *lines, "")))
    configuration = disk.load_file(str(conf), open_log=False)
    async with run_sentinel(configuration) as running, serving(running, http or LOCAL, log) as where:
        yield Port(running, where.port)


def basic(user: str, password: str) -> str:
    """The value of ``Authorization`` for a user."""
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()
