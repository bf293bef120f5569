"""Writes numbers to the master, one after the other, and says when that failed and which acknowledged ones are gone.

It runs inside the network of a cluster, as a client would. The target is a Service, or ``sentinels:MASTER@SERVICE``:
then it asks the sentinels behind a Service for the master.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

CONNECT_S = 0.3
ANSWER_S = 1.0
PAUSE_S = 0.02


class Connection:
    """A client without any comfort."""

    def __init__(self, host: str, port: int, password: str) -> None:
        self._sock = socket.create_connection((host, port), CONNECT_S)
        self._sock.settimeout(ANSWER_S)
        self._lines = self._sock.makefile("rb")
        self.peer = self._sock.getpeername()[0]
        if password:
            self.ask("AUTH", password)

    def ask(self, *words: object) -> Any:
        """The reply to a command; an error is raised as OSError."""
        parts = [str(word).encode() for word in words]
        self._sock.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return self._read()

    def _read(self) -> Any:
        line = self._lines.readline()
        if not line:
            raise OSError("closed")
        kind, rest = line[:1], line[1:].strip().decode()
        if kind == b"-":
            raise OSError(rest)
        if kind == b"$":
            return None if rest == "-1" else self._lines.read(int(rest) + 2)[:-2].decode()
        if kind == b"*":
            return None if rest == "-1" else [self._read() for _ in range(int(rest))]
        return int(rest) if kind == b":" else rest

    def close(self) -> None:
        """End it."""
        self._sock.close()


def open_master(target: str, namespace: str, password: str) -> Connection:
    """A connection to the master."""
    way, is_asked, service = target.rpartition("@")
    host = f"{service}.{namespace}.svc.cluster.local"
    if not is_asked:
        return Connection(host, 6379, password)
    sentinel = Connection(host, 26379, password)
    try:
        found = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", way.removeprefix("sentinels:"))
    finally:
        sentinel.close()
    if not found:
        raise OSError("the sentinels know no master")
    master = Connection(found[0], int(found[1]), password)
    if master.ask("ROLE")[0] != "master":
        master.close()
        raise OSError("no master yet")
    return master


def write(target: str, namespace: str, password: str, is_over: Callable[[], bool]) -> dict[str, Any]:
    """Write until `is_over`; what became of it."""
    key = f"numbers:{target}:{time.time()}"
    acknowledged: dict[int, str] = {}
    outages: list[dict[str, Any]] = []
    connection: Connection | None = None
    failed_at: float | None = None
    number, last = 0, time.time()
    while not is_over():
        number += 1
        try:
            if connection is None:
                connection = open_master(target, namespace, password)
            connection.ask("SADD", key, number)
        except (OSError, ValueError, IndexError) as error:
            if failed_at is None:
                failed_at = last
                outages.append({"at": round(last, 3), "why": str(error)})
            if connection is not None:
                connection.close()
            connection = None
        else:
            last = time.time()
            acknowledged[number] = connection.peer
            if failed_at is not None:
                outages[-1]["s"], failed_at = round(last - failed_at, 3), None
        time.sleep(PAUSE_S)
    found: set[int] | None = None
    for _ in range(100):
        with suppress(OSError):
            found = {int(one) for one in open_master(target, namespace, password).ask("SMEMBERS", key)}
            break
        time.sleep(0.2)
    lost = sorted(set(acknowledged) - (found or set()))
    return {
        "acknowledged": len(acknowledged),
        "lost": len(lost),
        "s": round(sum(one.get("s", 99) for one in outages), 3),
        "outages": outages,
    }
