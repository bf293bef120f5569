"""A client of one monitored master that announces replicas of its own, and answers for them. For ``python -m``:

    false_replicas MASTER_PORT COUNT KIND BYTES

It prints how often its INFO was read, once a second, until standard input closes.
"""

from __future__ import annotations

import os
import selectors
import socket
import sys
import time
from collections.abc import Callable
from typing import Any, Final

from trio_sentinel.errors import ProtocolError
from trio_sentinel.wire.resp import Argv, RequestReader, bulk, bulks

LOOPBACK: Final = "127.0.0.1"
CHUNK: Final = 65536
REPLICA: Final = (
    b"# Replication\r\nrole:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:1\r\nmaster_link_status:down\r\n"
    b"master_link_down_since_seconds:1\r\nslave_priority:0\r\n"
)
"""It says that its link to the master is down, so that it is asked for INFO every second."""

KINDS: Final[dict[str, tuple[bytes, Callable[[int], bytes]]]] = {
    "replicas": (b"# Replication\r\nrole:master\r\n", lambda number: b"slave0:ip=\r\n"),
    "names": (b"# Replication\r\nrole:master\r\n", lambda number: b"slave0:ip=%d,port=1\r\n" % number),
    "lines": (REPLICA, lambda number: b"\r\n"),
    "fields": (REPLICA, lambda number: b"slave_priority:0\r\n"),
}
"""The beginning of an INFO, and the line that follows again and again."""


def info(kind: str, size: int) -> bytes:
    """An INFO of about `size` bytes."""
    begin, line = KINDS[kind]
    text = bytearray(b"# Server\r\nrun_id:" + b"a" * 40 + b"\r\n" + begin)
    number = 0
    while len(text) < size:
        text += line(number) * (1 if kind == "names" else 100)
        number += 1
    return bytes(text[:size])


class Visitor:
    """One connection of a sentinel to a false replica."""

    def __init__(self, sock: socket.socket, text: bytes) -> None:
        self.sock = sock
        self.reads = 0
        self.out = memoryview(b"")
        self._queue: list[bytes] = []
        self._info = bulk(text)
        self._answers_info = False
        self._reader = RequestReader(1024)

    def receive(self) -> bool:
        """Answer what came; False when the connection is over."""
        try:
            data = self.sock.recv(CHUNK)
            self._reader.feed(data)
            while data and (argv := self._reader.next(False)) is not None:
                self._queue.append(self._answer(argv))
        except OSError, ProtocolError:
            return False
        return bool(data) and self.send()

    def _answer(self, argv: Argv) -> bytes:
        match argv[0].upper():
            case b"INFO":
                return self._info
            case b"PING":
                return b"+PONG\r\n"
            case b"SUBSCRIBE":
                return b"*3\r\n" + bulks([b"subscribe", argv[1]])[4:] + b":1\r\n"
            case _:
                return b"+OK\r\n"

    def send(self) -> bool:
        """Send as much as the other side takes."""
        while self.out or self._queue:
            if not self.out:
                self.out = memoryview(self._queue.pop(0))
                self._answers_info = len(self.out) == len(self._info)
            try:
                self.out = self.out[self.sock.send(self.out[: 1 << 20]) :]
            except BlockingIOError:
                return True
            except OSError:
                return False
            self.reads += self._answers_info and not self.out
        return True


def announce(master: int, port: int) -> socket.socket:
    """Become a replica of `master` that says it listens on `port`."""
    sock = socket.create_connection((LOOPBACK, master))
    for words in (("listening-port", str(port)), ("ip-address", LOOPBACK)):
        sock.sendall(bulks(["REPLCONF", *words]))
        sock.recv(100)
    sock.sendall(bulks(["PSYNC", "?", "-1"]))
    sock.setblocking(False)
    return sock


def main(master: int, count: int, kind: str, size: int) -> None:
    """Serve until standard input closes."""
    os.nice(19)  # strangers have machines of their own
    text = info(kind, size)
    selector = selectors.DefaultSelector()
    visitors: list[Visitor] = []
    for _ in range(count):
        listener = socket.create_server((LOOPBACK, 0), backlog=16)
        listener.setblocking(False)
        selector.register(listener, selectors.EVENT_READ)
        selector.register(announce(master, listener.getsockname()[1]), selectors.EVENT_READ, "feed")
    selector.register(0, selectors.EVENT_READ, "end")
    told = time.monotonic()
    while True:
        for key, _ in selector.select(0.5):
            if key.data == "end":
                return
            _serve(selector, key, visitors, text)
        if time.monotonic() - told >= 1.0:
            told = time.monotonic()
            os.write(1, b"%d\n" % sum(visitor.reads for visitor in visitors))


def _serve(selector: selectors.BaseSelector, key: selectors.SelectorKey, visitors: list[Visitor], text: bytes) -> None:
    sock: Any = key.fileobj
    visitor = key.data
    if visitor == "feed":
        if not sock.recv(CHUNK):
            selector.unregister(sock)
    elif visitor is None:
        visitor = Visitor(sock.accept()[0], text)
        visitor.sock.setblocking(False)
        visitors.append(visitor)
        selector.register(visitor.sock, selectors.EVENT_READ, visitor)
    elif not (visitor.send() if key.events & selectors.EVENT_WRITE and visitor.out else visitor.receive()):
        selector.unregister(sock)
        sock.close()
    else:
        selector.modify(sock, selectors.EVENT_READ | (selectors.EVENT_WRITE if visitor.out else 0), visitor)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3], int(sys.argv[4]))
