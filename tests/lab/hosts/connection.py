"""A Trio connection that speaks RESP2 over a unix socket."""

from __future__ import annotations

import hiredis
import trio

from tests.lab.harness.connection import packed

LOST = (OSError, trio.TooSlowError, trio.ClosedResourceError, hiredis.HiredisError)
"""What a question may raise when there is no answer, or an error instead of one."""
PATIENCE_S = 5.0


async def ask(node, *words):
    """The answer of a server or sentinel, whatever the network does. Raises one of `LOST`."""
    with trio.fail_after(PATIENCE_S):
        with await Connection.over_unix(node.socket_path) as connection:
            return (await connection.ask(words))[0]


class Connection:
    """Use it in a `with` block, and under a timeout of yours."""

    def __init__(self, sock):
        self._sock = sock
        self._reader = hiredis.Reader()

    @classmethod
    async def over_unix(cls, path):
        """To a process of this machine, whatever became of the network."""
        sock = trio.socket.socket(trio.socket.AF_UNIX)
        try:
            await sock.connect(str(path))
        except BaseException:
            sock.close()
            raise
        return cls(sock)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._sock.close()

    async def ask(self, *requests):
        """Send some requests together. The answers; an error among them is raised."""
        data = memoryview(b"".join(packed(*request) for request in requests))
        while data:
            data = data[await self._sock.send(data) :]
        answers = [await self.read() for _ in requests]
        for answer in answers:
            for part in (answer, *(answer if isinstance(answer, list) else ())):  # EXEC has a list of answers
                if isinstance(part, hiredis.ReplyError):
                    raise part
        return answers

    async def read(self):
        """The next answer, or the next message of a subscription."""
        while (answer := self._reader.gets()) is False:
            data = await self._sock.recv(65536)
            if not data:
                raise ConnectionResetError("closed by the other end")
            self._reader.feed(data)
        return answer
