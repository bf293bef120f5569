"""The second half of a host probe (``model/servers/host_silence.py``): whether new connections get any answer."""

from __future__ import annotations

import errno
import os
from collections import deque
from collections.abc import Callable
from typing import Final

from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.runtime.sockets.dialing import Dialing, MakeHandler

MAX_PENDING: Final = 5
"""Each probe starts a new attempt, because TCP would repeat a lost SYN only after a second."""
LONGEST_S: Final = 0.9
NO_HOST: Final = os.strerror(errno.EHOSTUNREACH)


class HostProbe:
    """Connection attempts to one host, in one series of misses. They send no data, and use no TLS."""

    def __init__(
        self,
        dial: Callable[[MakeHandler, Callable[[str], None]], Dialing],
        call_later: Callable[[Callable[[], None], float], None],
    ) -> None:
        self._dial = dial
        self._call_later = call_later
        self._attempts: deque[Dialing] = deque()
        self._is_answered = False

    def is_unanswered(self) -> bool:
        """Whether no attempt has been accepted or refused. If so, start another one."""
        for attempt in tuple(self._attempts):
            attempt.read_now()
        if self._is_answered:
            return False
        if len(self._attempts) == MAX_PENDING:
            self._attempts.popleft().close()
        attempt = self._dial(self._accepted, self._failed)
        self._attempts.append(attempt)
        self._call_later(attempt.close, LONGEST_S)  # the series may end with this probe
        return True

    def close(self) -> None:
        """End all attempts."""
        while self._attempts:
            self._attempts.pop().close()

    def _accepted(self, transport: Transport) -> Handler:
        self._is_answered = True
        transport.close()
        return _Unread()

    def _failed(self, reason: str) -> None:
        """A local error, such as EMFILE, says nothing against the host, so it ends the series too."""
        self._is_answered |= reason != NO_HOST


class _Unread:
    """The handler of a connection that is closed already."""

    def received(self, data: bytes) -> None: ...

    def ended(self) -> None: ...

    def drained(self) -> None: ...

    def lost(self, reason: str) -> None: ...
