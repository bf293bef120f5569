"""A blocking TCP connect that ends when the master moves.

The libraries' own runs into its timeout if the host is dead, and has none by default in some of them. Only Linux lets
another thread interrupt it. So the socket is made here, with the library's options.
"""

from __future__ import annotations

import math
import os
import selectors
import socket
import time
from collections.abc import Callable
from typing import Any, Final

OPTIONS: Final = (
    "socket_type",
    "socket_keepalive",
    "socket_keepalive_options",
    "socket_connect_timeout",
    "socket_timeout",
)
"""What is read of a connection of redis-py or valkey-py, besides its address."""
CHECK_S: Final = 0.02
"""How often an attempt checks whether its server is still wanted."""


def dial(connection: Any, is_wanted: Callable[[], bool]) -> socket.socket:
    """A socket to the first address of the `connection`'s host that accepts it. Raises OSError."""
    *others, last = socket.getaddrinfo(connection.host, connection.port, connection.socket_type, socket.SOCK_STREAM)
    for found in others:
        try:
            return _dial_one(connection, found, is_wanted)
        except OSError:
            continue
    return _dial_one(connection, last, is_wanted)


def _dial_one(connection: Any, found: tuple[Any, ...], is_wanted: Callable[[], bool]) -> socket.socket:
    family, kind, protocol, _, where = found
    link = socket.socket(family, kind, protocol)
    try:
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if connection.socket_keepalive:
            link.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option, value in connection.socket_keepalive_options.items():
                link.setsockopt(socket.IPPROTO_TCP, option, value)
        link.setblocking(False)
        try:
            link.connect(where)
        except BlockingIOError:
            _wait_connected(link, connection.socket_connect_timeout, is_wanted)
        link.settimeout(connection.socket_timeout)
    except BaseException:
        link.close()
        raise
    return link


def _wait_connected(link: socket.socket, timeout_s: float | None, is_wanted: Callable[[], bool]) -> None:
    until_s = math.inf if timeout_s is None else time.monotonic() + timeout_s
    with selectors.DefaultSelector() as selector:
        selector.register(link, selectors.EVENT_WRITE)
        while not selector.select(min(CHECK_S, until_s - time.monotonic())):
            if not is_wanted():
                raise ConnectionAbortedError("the master has moved")
            if time.monotonic() >= until_s:
                raise TimeoutError("timed out")
    if number := link.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(number, os.strerror(number))
