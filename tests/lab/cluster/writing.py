"""Clients that write numbers and remember which were acknowledged, and a watcher that counts writable masters.

They run in the network of the cluster, on its first node.
"""

from __future__ import annotations

import re
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count, pairwise
from typing import Any

import redis

CONNECT_S = 0.3
ANSWER_S = 1.0
PAUSE_S = 0.02
WAIT_MS = 100
STALL_S = 0.25
"""A longer gap between two writes counts as downtime even without an error."""
LOOK_S = 0.1


class Refused(OSError):
    """An error reply."""


class Connection:
    """A minimal client."""

    def __init__(self, host: str, port: int, password: str, tls: ssl.SSLContext | None = None) -> None:
        self._sock = socket.create_connection((host, port), CONNECT_S)
        self._sock.settimeout(ANSWER_S)
        if tls is not None:
            self._sock = tls.wrap_socket(self._sock)
        self._lines = self._sock.makefile("rb")
        if password:
            self.ask("AUTH", "default", password)

    def ask(self, *words: object) -> Any:
        """The reply to a command. Raises OSError."""
        parts = [str(word).encode() for word in words]
        self._sock.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return self._read()

    def _read(self) -> Any:
        line = self._lines.readline()
        if not line:
            raise OSError("closed")
        kind, rest = line[:1], line[1:].strip().decode()
        if kind == b"-":
            raise Refused(rest)
        if kind == b"$":
            return None if rest == "-1" else self._lines.read(int(rest) + 2)[:-2].decode()
        if kind == b"*":
            return None if rest == "-1" else [self._read() for _ in range(int(rest))]
        return int(rest) if kind == b":" else rest

    def close(self) -> None:
        """Disconnect."""
        self._lines.close()
        self._sock.close()


class LibraryConnection:
    """redis-py's Sentinel client, with timeouts and otherwise its defaults."""

    def __init__(self, host: str, port: int, master: str, password: str) -> None:
        options = {"password": password, "socket_timeout": ANSWER_S, "socket_connect_timeout": CONNECT_S}
        self._sentinels = redis.Sentinel([(host, port)], sentinel_kwargs=options, **options)
        self._master = self._sentinels.master_for(master)

    def ask(self, *words: object) -> Any:
        """The reply to a command. Raises OSError."""
        try:
            return self._master.execute_command(*words)
        except redis.RedisError as error:
            raise OSError(str(error)) from error

    def close(self) -> None:
        """Disconnect."""
        for client in (self._master, *self._sentinels.sentinels):
            client.close()


Connect = Callable[[], Connection | LibraryConnection]


@dataclass
class Clients:
    """How the clients of a release connect. A scenario changes this when an operator would reconfigure them."""

    domain: str
    password: str = ""
    sentinel_password: str | None = None
    """None if it is the same."""
    tls: ssl.SSLContext | None = None
    service_tls: tuple[int, ssl.SSLContext] | None = None
    """Another port of the Service."""
    notes: str = ""
    """What Helm has printed."""

    def server(self, host: str) -> Connection:
        """A connection to a server."""
        return Connection(host, 6379, self.password, self.tls)

    def sentinel(self, host: str = "") -> Connection:
        """A connection to a sentinel; by default to any."""
        return Connection(
            host or f"shop-sentinel.{self.domain}", 26379, self.sentinel_password or self.password, self.tls
        )

    def named_master(self) -> str:
        """The host name that a sentinel returns."""
        with closing(self.sentinel()) as sentinel:
            found = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        if not found:
            raise OSError("the sentinels know no master")
        return str(found[0])

    def by_service(self) -> Connection:
        """A connection through the master's Service."""
        port, tls = self.service_tls or (6379, self.tls)
        return Connection(f"shop-master.{self.domain}", port, self.password, tls)

    def by_sentinels(self) -> Connection:
        """A connection as a Sentinel-aware client makes it."""
        master = self.server(self.named_master())
        if master.ask("ROLE")[0] != "master":
            master.close()
            raise OSError("no master yet")
        return master

    def by_notes(self) -> LibraryConnection:
        """An application that uses the sentinels' address in the notes."""
        ((host, port, master),) = re.findall(r"^Sentinels +(\S+):(\d+), master name (\S+)", self.notes, re.MULTILINE)
        return LibraryConnection(f"{host}.svc.cluster.local", int(port), master, self.password)


def write(connect: Connect, over: threading.Event) -> dict[str, Any]:
    """Write until it is `over`, each write followed by WAIT. A library sends none, and relies on every reply. Downtime
    is measured between writes that survived."""
    key, began = f"numbers:{connect.__name__}:{time.time()}", time.monotonic()
    acknowledged: dict[int, float] = {}
    confirmed: set[int] = set()
    connection, error = None, ""
    for number in count():
        if over.wait(PAUSE_S):
            break
        try:
            connection = connection or connect()
            connection.ask("SADD", key, number)
            acknowledged[number], error = time.monotonic(), ""
            if isinstance(connection, LibraryConnection) or connection.ask("WAIT", 1, WAIT_MS):
                confirmed.add(number)
        except (OSError, ValueError) as problem:
            if connection is not None:
                connection.close()
            connection, error = None, str(problem)
    ended = time.monotonic()
    found = _members(connect, key)
    kept = [(-1, began), *(one for one in acknowledged.items() if one[0] in found), (number, ended)]
    gaps = [(at, until) for (one, at), (other, until) in pairwise(kept) if other > one + 1 or until - at > STALL_S]
    return {
        "acknowledged": len(acknowledged),
        "lost": len(acknowledged.keys() - found),
        "confirmed_lost": len(confirmed - found),
        "s": round(sum(until - at for at, until in gaps), 2),
        "gaps": [(round(at - began, 1), round(until - at, 2)) for at, until in gaps],
        "last_error": error,
    }


def _members(connect: Connect, key: str) -> set[int]:
    for _ in range(100):
        with suppress(OSError), closing(connect()) as connection:
            return set(map(int, connection.ask("SMEMBERS", key)))
        time.sleep(0.2)
    return set()


def watch_masters(clients: Clients, over: threading.Event) -> float:
    """Write to every server until it is `over`; the time in which more than one accepted writes."""
    connections: dict[str, Connection | None] = {}
    two_s, last, before = 0.0, time.monotonic(), 0
    while not over.wait(LOOK_S):
        with suppress(OSError):
            for *_, (host, *_) in socket.getaddrinfo(f"shop-server.{clients.domain}", 6379, type=socket.SOCK_STREAM):
                connections.setdefault(str(host), None)
        writable = 0
        for host, known in list(connections.items()):
            try:
                connections[host] = connection = known or clients.server(host)
                writable += connection.ask("SET", "watched", "1") == "OK"
            except Refused:
                pass
            except OSError:
                del connections[host]
        now = time.monotonic()
        two_s += now - last if min(before, writable) > 1 else 0.0  # one may take over between two questions
        last, before = now, writable
    return round(two_s, 2)
