"""Measures the replication lag of a master's replicas, while a client wants to read from them.

A replica reports how many bytes of the master's writes it has. Its lag is the time since the master had that many.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Mapping
from contextlib import suppress
from typing import Any, Final

from attrs import frozen

from trio_sentinel.follow.lines import connect, read_some, text_of
from trio_sentinel.follow.settings import Settings
from trio_sentinel.follow.talk import ServerTalk
from trio_sentinel.model.values import Address
from trio_sentinel.wire.fields import info_fields, number

ASK_EVERY_S: Final = 0.5
REMEMBERED: Final = 3600
"""At most this many offsets of the master are kept."""


@frozen
class Replication:
    """What a server says of itself."""

    is_replica: bool
    offset: int
    """Bytes of the master's writes that it has."""
    link_down_s: float | None = 0.0
    """Since when it has no connection to its master; 0 while it has one, None if it never had one."""


def replication_of(info: str) -> Replication:
    """What the reply to INFO replication says."""
    fields = info_fields(info)
    is_replica = fields.get("role") == "slave"
    offset = number(fields, "slave_repl_offset" if is_replica else "master_repl_offset", -1)
    down: float | None = 0.0
    if is_replica and fields.get("master_link_status") != "up":
        seconds = number(fields, "master_link_down_since_seconds", -1)
        down = None if seconds < 0 else float(seconds)
    return Replication(is_replica, offset, down)


class Lags:
    """The replicas of one master. Pure: times are seconds of a clock that never jumps back."""

    def __init__(self) -> None:
        self._written: deque[tuple[float, int]] = deque(maxlen=REMEMBERED)
        """When the master had how many bytes."""
        self._said: dict[Address, tuple[float, Replication]] = {}

    def master_moved(self) -> None:
        """What the old master had says nothing about the new one."""
        self._written.clear()

    def master_told(self, offset: int, now: float) -> None:
        """The master has written this many bytes."""
        if self._written and self._written[-1][1] > offset:  # it has restarted
            self._written.clear()
        if not self._written or self._written[-1][1] < offset:
            self._written.append((now, offset))

    def replica_told(self, replica: Address, said: Replication, now: float) -> None:
        self._said[replica] = now, said

    def lost(self, replica: Address) -> None:
        """It does not answer, or is no longer a replica."""
        self._said.pop(replica, None)

    def seconds(self) -> Mapping[Address, float]:
        return {
            address: max(said.link_down_s, self._behind(said.offset, at))
            for address, (at, said) in self._said.items()
            if said.is_replica and said.link_down_s is not None
        }

    def _behind(self, offset: int, at: float) -> float:
        """How long before `at` the master had more than `offset`."""
        since = at
        for written_at, written in reversed(self._written):
            if written <= offset:
                break
            since = written_at
        return max(0.0, at - since)


class Replicas:
    """Calls `changed` when there is something new."""

    def __init__(
        self,
        settings: Settings,
        start: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
        changed: Callable[[], object],
    ) -> None:
        self._settings = settings
        self._start = start
        self._changed = changed
        self._lags = Lags()
        self._master: Address | None = None
        self._probes: dict[Address, asyncio.Task[None]] = {}
        self._problems: dict[Address, str] = {}
        self._withheld = ""

    def watch(self, master: Address, replicas: frozenset[Address], withheld: str) -> None:
        """Ask these, and no others."""
        if master != self._master:
            self._master = master
            self._lags.master_moved()
            self._lags.lost(master)
        self._withheld = withheld
        wanted = replicas | {master}
        for server in self._probes.keys() - wanted:
            self._probes.pop(server).cancel()
            self._problems.pop(server, None)
            self._lags.lost(server)
        for server in wanted - self._probes.keys():
            self._probes[server] = self._start(self._probe(server))

    def end(self) -> None:
        """Stop asking."""
        for probe in self._probes.values():
            probe.cancel()
        self._probes.clear()

    def seconds(self) -> Mapping[Address, float]:
        return self._lags.seconds()

    def problems(self) -> str:
        """Why a replica cannot be read, for people."""
        told = [f"replica {where}: {problem}" for where, problem in self._problems.items() if where != self._master]
        if self._withheld:
            told.append(f"a sentinel refused to list the replicas: {self._withheld}")
        return "; ".join(told) or "the sentinels report no replicas"

    async def _probe(self, server: Address) -> None:
        while True:
            try:
                await self._ask(server)
                problem = "the connection was closed"
            except TimeoutError:
                problem = f"no answer within {self._settings.answer_timeout:g} s"
            except Exception as error:
                problem = text_of(error)
            self._problems[server] = problem
            self._lags.lost(server)
            self._changed()
            await asyncio.sleep(ASK_EVERY_S)

    async def _ask(self, server: Address) -> None:
        """Ask again and again, until the server does not answer in time or ends the connection."""
        login, timeout = self._settings.server_login, self._settings.answer_timeout
        talk = ServerTalk(login.user, login.password, "INFO", "replication")
        reader, writer = await asyncio.wait_for(connect(server, login), timeout)
        try:
            writer.write(talk.greeting)
            while True:
                writer.write(talk.question)
                async with asyncio.timeout(timeout):
                    while (reply := talk.feed(await read_some(reader))) is None:
                        pass
                self._heard(server, replication_of(str(reply)))
                with suppress(TimeoutError):
                    async with asyncio.timeout(ASK_EVERY_S):
                        talk.feed(await read_some(reader))  # it says nothing now, but the connection may end
        finally:
            writer.transport.abort()

    def _heard(self, server: Address, said: Replication) -> None:
        now = asyncio.get_running_loop().time()
        self._problems.pop(server, None)
        if server == self._master:
            self._lags.master_told(said.offset, now)
        else:
            self._lags.replica_told(server, said, now)
            if not said.is_replica:
                self._problems[server] = "it is a master"
            elif said.link_down_s is None:
                self._problems[server] = "its initial sync has not finished"
        self._changed()
