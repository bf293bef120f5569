"""``python storm.py HOST PORT CA COUNT GROUP``: open TLS connections all at once, and log in on each as `app`.

The password is on standard input. It prints the seconds until the last login, its processor time, and how many
connections were closed before their login. It verifies each certificate, and creates only one TLS context.
"""

from __future__ import annotations

import resource
import selectors
import socket
import ssl
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from selectors import EVENT_READ, EVENT_WRITE

SILENCE_S = 120


def _log_in(sock: ssl.SSLSocket, password: bytes) -> Iterator[int]:
    """Yields the event that it waits for."""
    yield from _retried(sock.do_handshake)
    sock.sendall(b"AUTH app %b\r\n" % password)
    yield EVENT_READ
    reply = yield from _retried(partial(sock.recv, 100))
    if reply != b"+OK\r\n":
        raise ConnectionError(reply)


def _retried(step: Callable[[], object]) -> Iterator[int]:
    while True:
        try:
            return step()
        except ssl.SSLWantReadError:
            yield EVENT_READ
        except ssl.SSLWantWriteError:
            yield EVENT_WRITE


def main(host: str, port: str, ca: str, count: str, group: str) -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    password, tls = sys.stdin.buffer.read(), ssl.create_default_context(cafile=ca)
    if group:
        tls.set_groups(group)
    selector, sockets, failed = selectors.DefaultSelector(), [], 0
    began_s, used_s = time.monotonic(), time.process_time()
    for _ in range(int(count)):
        sock = tls.wrap_socket(socket.socket(), server_hostname=host, do_handshake_on_connect=False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        sock.setblocking(False)
        sock.connect_ex((host, int(port)))
        sockets.append(sock)
        selector.register(sock, EVENT_WRITE, _log_in(sock, password))
    while selector.get_map():
        ready = selector.select(SILENCE_S)
        assert ready, f"{len(selector.get_map())} connections got no answer"
        for key, _ in ready:
            try:
                selector.modify(key.fileobj, next(key.data), key.data)
            except (StopIteration, OSError) as end:
                failed += isinstance(end, OSError)
                selector.unregister(key.fileobj)
    print(time.monotonic() - began_s, time.process_time() - used_s, failed)
    for sock in sockets:
        sock.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
