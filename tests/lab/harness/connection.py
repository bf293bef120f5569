"""A raw connection, for when a client library would hide what happens or cost too much time."""

from __future__ import annotations

import socket
from typing import Any

import hiredis

from tests.lab.harness.processes import LOOPBACK


class Conn:
    """A blocking connection that speaks RESP2. Raises OSError when it breaks or after `timeout_s`."""

    def __init__(self, port: int, host: str = LOOPBACK, timeout_s: float | None = 2.0) -> None:
        self.sock = socket.create_connection((host, port), timeout_s)
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._reader = hiredis.Reader(encoding="utf-8", errors="surrogateescape")

    def send(self, *words: object) -> None:
        """One command, without waiting."""
        self.sock.sendall(packed(*words))

    def read(self) -> Any:
        """The next reply; an error reply is returned as a hiredis.ReplyError."""
        while (reply := self._reader.gets()) is False:
            data = self.sock.recv(65536)
            if not data:
                raise ConnectionResetError("closed by the other end")
            self._reader.feed(data)
        return reply

    def ask(self, *words: object) -> Any:
        """Send one command and read its reply."""
        self.send(*words)
        return self.read()

    def close(self) -> None:
        self.sock.close()


def packed(*words: object) -> bytes:
    """One command in RESP."""
    parts = [str(word).encode(errors="surrogateescape") for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts)
