"""The far end of a conversation, scripted by the test."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from trio.testing import wait_all_tasks_blocked

from tests.unit.runtime.clients.port import RecordingTransport
from trio_sentinel.runtime.sockets.dialing import MakeHandler
from trio_sentinel.wire.resp import RequestReader


class FarEnd:
    """Accepts one connection immediately."""

    def __init__(self) -> None:
        self.transport = RecordingTransport()

    def dial(self, connected: MakeHandler, failed: Callable[[str], None]) -> Any:
        """A `conversation.Dial`."""
        self.handler = connected(self.transport)
        return RecordingTransport()

    async def commands(self) -> list[str]:
        """The commands that have arrived since the last call."""
        await wait_all_tasks_blocked()
        reader = RequestReader(10_000)
        reader.feed(self.transport.take())
        found = []
        while (argv := reader.next(False)) is not None:
            found.append(b" ".join(argv).decode())
        return found

    async def answer(self, text: str) -> None:
        """Send `text`, and wait until it has been handled."""
        await wait_all_tasks_blocked()
        self.handler.received(text.encode())
        await wait_all_tasks_blocked()
