"""When the connection of a confirmed client to the old master is closed."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from trio_sentinel.follow.confirmation import WriteRefused
from trio_sentinel.follow.known import shut_down

GRACE_S: Final = 0.5
"""After the master has moved, a write in flight may wait this long for the old master's reply."""


class Lease:
    """Keeps a socket open for the write in flight when the master moves, for at most `GRACE_S`. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._is_used = False
        self._retired: Any = None

    def retire(self, link: Any) -> None:
        """The socket `link` leads to the wrong server."""
        with self._lock:
            self._retired, is_used = link, self._is_used
        if is_used:
            timer = threading.Timer(GRACE_S, shut_down, [link])
            timer.daemon = True
            timer.start()
        else:
            self._close_if_retired()

    @contextmanager
    def used(self) -> Iterator[None]:
        """Around one write. Raises WriteRefused if the master has moved."""
        with self._lock:
            if self._retired is not None:
                raise WriteRefused("The write was not sent: the master has changed")
            self._is_used = True
        try:
            yield
        finally:
            with self._lock:
                self._is_used = False
            self._close_if_retired()

    def _close_if_retired(self) -> None:
        if self._retired is not None:
            shut_down(self._retired)
