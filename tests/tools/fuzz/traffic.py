"""Connections that send mutated streams, read sometimes, and end in every way there is."""

from __future__ import annotations

import contextlib
import random
import socket
import time
from collections.abc import Iterator
from typing import Final

from attrs import define

from tests.tools.bench.harness import LOOPBACK
from tests.tools.fuzz.corpus_files import kept
from tests.tools.fuzz.mutation import Mutator
from tests.tools.fuzz.recording import Recording
from tests.tools.fuzz.seeds import TARGETS

CONNECTIONS: Final = 40
LIFETIME: Final = 50  # pieces a connection sends at most
_PAUSE: Final = b"pause"  # CLIENT PAUSE would silence everybody for as long as it says
_ENDS: Final = (b"shutdown", b"simulate", _PAUSE)
_RARE: Final = b"monitor"  # each makes a master that is watched from then on, and there is no end of names
_RARE_SHARE: Final = 0.3


@define
class Count:
    """What was sent and what came back."""

    pieces: int = 0
    sent: int = 0
    received: int = 0
    connections: int = 0


@define(eq=False)
class _Connection:
    """One connection: its number on the recording, and how many pieces it still sends."""

    number: int
    sock: socket.socket
    left: int


class Traffic:
    """Sends over many connections, and records everything that it sends."""

    def __init__(self, port: int, seed: int) -> None:
        self._port = port
        self._die = random.Random(seed)
        target = TARGETS["session"]
        corpus = [*target.seeds, *(data for _, data in kept("session"))]
        self._mutator = Mutator(corpus, target.tokens, seed)
        self._connections: list[_Connection] = []
        self.count = Count()
        self.recording = Recording()

    def send_for(self, seconds: float) -> None:
        """Send for a while."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            while len(self._connections) < CONNECTIONS:
                self._connect()
            for connection in list(self._connections):
                self._one(connection)

    def close(self) -> None:
        """End all connections."""
        for connection in list(self._connections):
            self._end(connection)

    def _connect(self) -> None:
        sock = socket.create_connection((LOOPBACK, self._port), 30.0)
        sock.setblocking(False)
        self.count.connections += 1
        self._connections.append(_Connection(self.count.connections, sock, self._die.randrange(1, LIFETIME)))

    def _one(self, connection: _Connection) -> None:
        die, sock = self._die, connection.sock
        try:
            for piece in self._pieces():
                self.count.sent += sock.send(piece)
                self.count.pieces += 1
                self.recording.sent(connection.number, piece)
            if die.random() < 0.7:
                data = sock.recv(1 << 20)
                self.count.received += len(data)
                if not data:
                    self._end(connection)
                    return
        except BlockingIOError:
            pass
        except OSError:
            self._end(connection)
            return
        connection.left -= 1
        if connection.left <= 0:
            if die.random() < 0.3:
                with contextlib.suppress(OSError):
                    sock.shutdown(socket.SHUT_WR)
                connection.left = 2
            else:
                self._end(connection)

    def _pieces(self) -> Iterator[bytes]:
        data = self._mutator.next()
        lowered = data.lower()
        if any(word in lowered for word in _ENDS) or (_RARE in lowered and self._die.random() > _RARE_SHARE):
            return
        if self._die.random() < 0.3:
            cut = self._die.randrange(len(data) + 1)
            yield data[:cut]
            data = data[cut:]
        yield data

    def _end(self, connection: _Connection) -> None:
        self._connections.remove(connection)
        self.recording.ended(connection.number)
        if self._die.random() < 0.3:  # with a reset in place of a goodbye
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
        connection.sock.close()
