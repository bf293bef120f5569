"""Looks host names up, without Trio: the configuration is read before Trio is imported."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable


def ask_system_for_all(host: str) -> tuple[str, ...]:
    """The addresses of `host`, the best one first. Blocks."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:  # an unknown name, or none that can exist: a part of it is empty or too long
        return ()
    return tuple(dict.fromkeys(str(one[4][0]) for one in found))


def ask_system(host: str) -> str | None:
    """The first address of `host`; None when it has none. Blocks."""
    return next(iter(ask_system_for_all(host)), None)


def asking_until(deadline_s: float) -> Callable[[str], str | None]:
    """An `ask_system` that gives up `deadline_s` seconds from now: the deadline is for all names together. Then the
    answer is None, and the thread that waits for DNS goes on alone."""
    until = time.monotonic() + deadline_s

    def ask(host: str) -> str | None:
        import queue  # most configurations need no lookup
        import threading

        left_s = until - time.monotonic()
        if left_s <= 0:
            return None
        answers: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        threading.Thread(target=lambda: answers.put(ask_system(host)), name=f"resolve {host}", daemon=True).start()
        try:
            return answers.get(timeout=left_s)
        except queue.Empty:
            return None

    return ask
