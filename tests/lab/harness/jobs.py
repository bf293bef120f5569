"""A job queue as Sidekiq and Celery use it: a dropped reply to BRPOP loses a job, and one to LPUSH repeats some."""

from __future__ import annotations

import itertools
import socket
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from typing import NamedTuple

from tests.lab.harness.connection import Conn
from tests.lab.harness.waiting import wait_until

KEY, BATCH, PERIOD_S = "jobs", 5, 0.3


class Tally(NamedTuple):
    acknowledged: int = 0
    lost: int = 0
    repeated: int = 0


class Jobs:
    """A consumer for each function in `connects`, and a producer for the first. They have no timeout, and repeat a
    request whose connection is closed, as redis-py does."""

    def __init__(self, connects: Sequence[Callable[[], Conn]]) -> None:
        self._numbers, self._pending = itertools.count(), []
        self._acknowledged, self._taken = set(), []
        self._empty_at = [0.0] * len(connects)
        """When each consumer last asked in vain."""
        self._producing, self._ending, self._lock = threading.Event(), threading.Event(), threading.Lock()
        steps = [(connects[0], self._produce), *((one, self._consume, n) for n, one in enumerate(connects))]
        for arguments in steps:
            threading.Thread(target=self._run, args=arguments, daemon=True).start()

    def begin(self) -> None:
        """Return once jobs are flowing."""
        self._producing.set()
        wait_until(lambda: self._taken, "a job is taken", seconds=90)

    def finish(self) -> Tally:
        """Stop producing, let the queue run empty, and count the jobs since `begin`."""
        with self._lock:
            self._producing.clear()
        wait_until(lambda: not self._pending, "the last jobs are acknowledged", seconds=90)
        since = time.monotonic()
        wait_until(lambda: min(self._empty_at) > since, "the queue is empty", seconds=90)
        acknowledged, taken, self._acknowledged, self._taken = self._acknowledged, Counter(self._taken), set(), []
        repeated = sum(count > (job in acknowledged) for job, count in taken.items())
        return Tally(len(acknowledged), len(acknowledged - taken.keys()), repeated)

    def close(self) -> None:
        self._ending.set()

    def _run(self, connect: Callable[[], Conn], step: Callable[..., None], *arguments: int) -> None:
        while not self._ending.wait(0.1):
            with suppress(OSError), closing(connect()) as conn:
                _wait_for_as_long_as_the_peer_lives(conn.sock)
                while not self._ending.is_set():
                    step(conn, *arguments)

    def _produce(self, conn: Conn) -> None:
        with self._lock:
            if self._producing.is_set() and not self._pending:
                self._pending = [next(self._numbers) for _ in range(BATCH)]
        if self._pending and isinstance(conn.ask("LPUSH", KEY, *self._pending), int):
            self._acknowledged.update(self._pending)
            self._pending = []
        time.sleep(PERIOD_S)

    def _consume(self, conn: Conn, number: int) -> None:
        asked_at, reply = time.monotonic(), conn.ask("BRPOP", KEY, 0.2)
        if isinstance(reply, list):
            self._taken.append(int(reply[1]))
        elif reply is None:
            self._empty_at[number] = asked_at
        time.sleep(0.05)


def _wait_for_as_long_as_the_peer_lives(sock: socket.socket) -> None:
    """A host that has restarted answers a keepalive with a reset."""
    sock.settimeout(None)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for option, value in ((socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 60)):
        sock.setsockopt(socket.IPPROTO_TCP, option, value)
