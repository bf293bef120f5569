"""A client's login at a sentinel or server, without I/O."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from trio_sentinel.wire.replies import ErrorText

NO_PASSWORD_THERE: Final = re.compile("without any password configured|no password is set")
"""The other side lets everybody in, so a password does no harm."""


class Handshake:
    """Send `request` and pass its reply to `on_reply`, until `request` is empty."""

    def __init__(
        self,
        user: str | None,
        password: str | None,
        *,
        resp3: bool = True,
        falls_back: Callable[[ErrorText], bool] = lambda _: False,
    ) -> None:
        """`falls_back` decides after which errors of HELLO the login continues in RESP2. A client that sends more
        commands without waiting for the reply cannot fall back."""
        self._auth = [] if password is None else ["AUTH", password] if user is None else ["AUTH", user, password]
        self._falls_back = falls_back
        credentials = [] if password is None else ["AUTH", user or "default", password]
        self.request = ["HELLO", "3", *credentials] if resp3 else self._auth

    def on_reply(self, reply: object) -> ErrorText | None:
        """Returns the error if the login is refused."""
        was_hello, self.request = self.request[0] == "HELLO", []
        if not isinstance(reply, ErrorText):
            return None
        if not was_hello:
            return None if NO_PASSWORD_THERE.search(reply.text) else reply
        if not self._falls_back(reply):
            return reply
        self.request = self._auth
        return None
