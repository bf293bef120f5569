"""The connection to one sentinel, which all followers of this process share."""

from __future__ import annotations

import asyncio
import os
import ssl
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any, Protocol

from trio_sentinel.follow.rules import Answer
from trio_sentinel.follow.settings import Login, Settings
from trio_sentinel.follow.talk import SentinelTalk
from trio_sentinel.model.values import Address

BYTES_AT_ONCE = 65536


class Listener(Protocol):
    """An object that asks for a master, and gets the answers."""

    settings: Settings

    def heard(self, sentinel: Address, answer: Answer) -> None:
        """An answer to a question."""

    def switched(self, sentinel: Address, old: Address) -> None:
        """The master has left `old`."""

    def lost(self, sentinel: Address, problem: str) -> None:
        """The connection has ended, and this listener did not end it."""


class Line:
    """Questions and answers. It ends when the sentinel does, or when it is no longer needed, and calls `ended`."""

    def __init__(
        self,
        sentinel: Address,
        login: Login,
        start: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
        ended: Callable[[], object],
    ) -> None:
        self._sentinel = sentinel
        self._login = login
        self._ended = ended
        self._talk = SentinelTalk(login.user, login.password)
        self._listeners: set[Listener] = set()
        self._asked: deque[Listener] = deque()
        """Whose questions have no answer yet, in their order."""
        self._unsent = self._talk.greeting
        self._heard_at = float("-inf")
        self._writer: asyncio.StreamWriter | None = None
        self._task = start(self._run())

    def ask(self, listener: Listener) -> None:
        """Ask for the master of `listener`, which hears of it from now on."""
        self._listeners.add(listener)
        self._asked.append(listener)
        question = self._talk.question(listener.settings.name)
        if self._writer is None:
            self._unsent += question
        else:
            self._writer.write(question)

    def leave(self, listener: Listener) -> None:
        """It needs this connection no more, or its question was not answered in time. Where nothing else came in that
        time, either, the sentinel answers no client."""
        self._listeners.discard(listener)
        timeout = listener.settings.answer_timeout
        if listener in self._asked and asyncio.get_running_loop().time() - self._heard_at >= timeout:
            self._end(f"no answer within {timeout:g} s")
        elif not self._listeners:
            self._end("")

    def _end(self, problem: str) -> None:
        self._ended()
        self._task.cancel()
        listeners = tuple(self._listeners)
        self._listeners.clear()
        self._asked.clear()
        for listener in listeners:
            listener.lost(self._sentinel, problem)

    async def _run(self) -> None:
        """Connect, subscribe, ask, and hear until the connection ends."""
        problem = "the connection was closed"
        try:
            reader, self._writer = await connect(self._sentinel, self._login)
            self._writer.write(self._unsent)
            while data := await reader.read(BYTES_AT_ONCE):
                self._hear(data)
        except Exception as error:  # also an unexpected one, which would otherwise look like a timeout
            problem = text_of(error)
        finally:
            if self._writer is not None:
                self._writer.transport.abort()
        self._end(problem)

    def _hear(self, data: bytes) -> None:
        self._heard_at = asyncio.get_running_loop().time()
        for heard in self._talk.feed(data):
            if isinstance(heard, Answer):
                listener = self._asked.popleft()
                if listener in self._listeners:
                    listener.heard(self._sentinel, heard)
            else:
                for listener in tuple(self._listeners):
                    if listener.settings.name == heard.name:
                        listener.switched(self._sentinel, heard.old)


async def connect(where: Address, login: Login) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """A connection to a sentinel or a server. Its user ends it with ``writer.transport.abort()``.

    TLS is started separately: a cancelled ``open_connection`` would wait for the peer to end TLS, and the socket would
    outlive the loop."""
    reader, writer = await asyncio.open_connection(where.host, where.port)
    if login.tls is not None:
        await writer.start_tls(login.tls, server_hostname=where.host)
    return reader, writer


async def read_some(reader: asyncio.StreamReader) -> bytes:
    """The next bytes. Raises OSError, also at the end of the connection."""
    if data := await reader.read(BYTES_AT_ONCE):
        return data
    raise ConnectionResetError("the connection was closed")


def text_of(error: BaseException) -> str:
    """What the system says, for people. asyncio has its own text, with the address once more."""
    if isinstance(error, ssl.SSLError) and error.reason == "WRONG_VERSION_NUMBER":
        return "it is not a TLS port"
    if isinstance(error, OSError) and not isinstance(error, ssl.SSLError) and error.errno:
        return os.strerror(error.errno) if error.errno > 0 else str(error.strerror)
    return str(error) or "the connection was closed"
