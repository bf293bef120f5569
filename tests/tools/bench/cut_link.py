"""A server that can be cut off from sentinels and replicas, while clients still reach it."""

from __future__ import annotations

import contextlib
import socket
import threading

from tests.tools.bench.harness import LOOPBACK


class CutLink:
    """Forwards a port to the server behind it. After `cut`, only what clients say still passes."""

    def __init__(self, port: int, server: int) -> None:
        self.port = port
        self._server = server
        self._is_cut = threading.Event()
        self._listener = socket.create_server((LOOPBACK, port))
        threading.Thread(target=self._accept, daemon=True).start()

    def cut(self) -> None:
        """From now on sentinels and replicas hear nothing. Their connections stay open."""
        self._is_cut.set()

    def close(self) -> None:
        """Accept no more."""
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, _ = self._listener.accept()
                threading.Thread(target=self._serve, args=[near], daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with contextlib.suppress(OSError), near, socket.create_connection((LOOPBACK, self._server)) as far:
            for link in (near, far):
                link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            first = near.recv(65536)
            # Client libraries introduce themselves. Sentinels and replicas begin with a PING or with their name.
            is_client = b"HELLO" in first or b"SETINFO" in first
            threading.Thread(target=self._forward, args=[far, near, is_client], daemon=True).start()
            if is_client or not self._is_cut.is_set():
                far.sendall(first)
            self._forward(near, far, is_client)

    def _forward(self, source: socket.socket, target: socket.socket, is_client: bool) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_client or not self._is_cut.is_set():
                    target.sendall(data)
            target.shutdown(socket.SHUT_WR)
