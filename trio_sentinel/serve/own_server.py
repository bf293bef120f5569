"""The running server, as the background duties of `serve` reach it: one owner of its title, and one reconnect loop.

A duty is an ``async def`` of an `OwnServer`. Each has its own task and connection, so a slow one delays no other.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, TypeAlias

import trio

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, Connection, NoAnswer, open_connection
from trio_sentinel.interfaces import Log
from trio_sentinel.model.records.title import TITLE_SETTING, Title
from trio_sentinel.model.values import Address, Level
from trio_sentinel.serve.server_conf import ServerConf
from trio_sentinel.wire.fields import Fields, fields_of, info_fields
from trio_sentinel.wire.marker import SERVE_NEEDS
from trio_sentinel.wire.replies import ErrorText

Duty: TypeAlias = "Callable[[OwnServer], Awaitable[None]]"


class Session:
    """One connection of one duty. Its methods raise NoAnswer."""

    def __init__(self, connection: Connection, title_lock: trio.Lock) -> None:
        self._connection = connection
        self._title_lock = title_lock
        self.has_answered = False
        """Whether the server has accepted a command."""

    async def ask(self, *words: str) -> Any:
        """One command and its reply, which may be an ErrorText."""
        reply = await self._connection.ask(*words)
        self.has_answered |= not isinstance(reply, ErrorText)
        return reply

    async def info(self, *sections: str) -> Fields | None:
        """None if the server rejects INFO."""
        return info_fields(reply) if isinstance(reply := await self.ask("INFO", *sections), str) else None

    async def change_title(self, change: Callable[[Title], Title]) -> None:
        """Read the title, and write it if `change` changes it. A server has no compare-and-set, so the lock keeps one
        duty from undoing the note of another. Raises PermissionError if the server rejects either command."""
        async with self._title_lock:
            reply = await self.ask("CONFIG", "GET", TITLE_SETTING)
            if not isinstance(reply, ErrorText) and TITLE_SETTING in (settings := fields_of(reply)):
                title = Title.of(settings)
                if (text := change(title).render()) != title.source:
                    reply = await self.ask("CONFIG", "SET", TITLE_SETTING, text)
        if isinstance(reply, ErrorText):
            raise PermissionError(f"{reply.text}. Grant its user {SERVE_NEEDS}")

    async def wait_closed(self) -> None:
        """Send nothing until the server closes the connection."""
        await self._connection.hear()


class OwnServer:
    """One process of the supervised server."""

    def __init__(self, conf: ServerConf, access: Access, log: Log, started_at_s: int = 0) -> None:
        self.conf = conf
        self.log = log
        self.started_at_s = started_at_s
        """By the clock of this host, like the times in the notes of its start."""
        self._access = access
        self._title_lock = trio.Lock()
        self._warned: dict[str, str] = {}

    def warn(self, problem: str, error: Exception) -> None:
        """Log the cause of a problem, unless it is the same as the last time."""
        if self._warned.get(problem) != (cause := str(error) or repr(error)):
            self._warned[problem] = cause
            self.log(Level.WARNING, f"{problem}: {cause}")

    async def info_of(self, other: Address) -> Fields:
        """INFO of another server, with this one's credentials; empty if it does not answer."""
        with suppress(NoAnswer):
            async with open_connection(other, self._access, resp3=False, longest=FOUND_SERVER) as connection:
                return await Session(connection, self._title_lock).info() or {}
        return {}

    async def keep_connected(
        self,
        talk: Callable[[Session], Awaitable[float | None]],
        *,
        pause_s: float,
        most_pause_s: float = 0.0,
        problem: str = "",
    ) -> None:
        """Call `talk` with one connection after another. It returns the pause until the next one, or None when it is
        done. After a failure the pause is `pause_s`, and doubles up to `most_pause_s` while no command is accepted.
        A local error is logged as the cause of `problem`, if there is one."""
        next_pause_s = pause_s
        while True:
            session, wanted_s = None, 0.0
            try:
                async with open_connection(
                    self.conf.here, self._access, resp3=False, endless=True, longest=FOUND_SERVER
                ) as connection:
                    if (result := await talk(session := Session(connection, self._title_lock))) is None:
                        return
                    wanted_s = result
            except NoAnswer:
                pass
            except (OSError, RuntimeError, MemoryError) as error:  # as when no thread can start. `serve` must go on
                if problem:
                    self.warn(problem, error)
            if session is not None and session.has_answered:
                next_pause_s = pause_s
            await trio.sleep(max(wanted_s, next_pause_s))
            next_pause_s = max(pause_s, min(2 * next_pause_s, most_pause_s))
