"""A *term*: the time in which one server process is the master under one replication ID.

Every tunnel belongs to one term, and is closed the moment that it ends. That drops its held replies, whose commands
have been executed. So a term with clients ends only when the server is gone, or may no longer be the master.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Final

import trio
from attrs import Factory, define
from trio_util import AsyncBool, move_on_when

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, open_connection
from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.sockets.dialing import Dialing
from trio_sentinel.runtime.sockets.reactor import Reactor
from trio_sentinel.serve.relay.barriers import Barriers
from trio_sentinel.serve.relay.replacement import Replacement
from trio_sentinel.serve.relay.tunnels import Tunnels
from trio_sentinel.wire import barrier, resp
from trio_sentinel.wire.replies import ErrorText

CHECK_S: Final = 0.25
"""How often the server is checked ..."""
CHECK_LATE_S: Final = 0.05
"""... and how often while requests are held back."""
SUBSCRIBE_S: Final = 1.0
HOLD_S: Final = barrier.DRAIN_S + 0.25
"""How long requests are held back for a switchover. By then, the leader has paused the server's writes."""


@define(eq=False)
class Term:
    """One attempt to serve clients. It may end before any was connected."""

    _reactor: Reactor
    _tunnels: Tunnels
    _server: Address
    _access: Callable[[], Access]
    _replacement: Replacement
    _warn: Callable[[str], None]
    why: str = ""
    """Why it has ended."""
    has_served: bool = False
    disconnected: int = 0
    _dialing: Dialing | None = None
    _barriers: Barriers | None = None
    _is_late: AsyncBool = Factory(AsyncBool)
    _is_draining: bool = False
    _scope: trio.CancelScope = Factory(trio.CancelScope)

    async def run(self) -> None:
        """Return when it has ended."""
        with self._scope:
            async with trio.open_nursery() as nursery:
                place, connected = (await self._resolve(), self._server.port), partial(self._connected, nursery)
                self._dialing = self._reactor.dial(place, connected, on_failed=self._end, tls=self._access().tls)
                nursery.start_soon(self._end_when_replaced)
                while True:
                    await trio.sleep(CHECK_LATE_S if self._is_late.value else CHECK_S)
                    if self._barriers is not None:
                        self._check(self._barriers)

    @property
    def denial(self) -> str:
        """The error with which the server refuses its barriers, if an operator has to act."""
        error = "" if self._barriers is None or self.why else self._barriers.error
        return error if barrier.is_denial(error) else ""

    def _end(self, why: str) -> None:
        if not self.why:
            self.why, self.has_served = why, self._tunnels.is_admitting
            self.disconnected = self._tunnels.disconnect()
            self._tunnels.counters.replicas = 0
            self._scope.cancel()
            if self._dialing is not None:
                self._dialing.close()
            if self._barriers is not None:
                self._barriers.lost(why)

    def _connected(self, nursery: trio.Nursery, transport: Transport) -> Handler:
        def ready() -> None:
            self._tunnels.counters.replicas = barriers.replicas
            self._tunnels.open(barriers.begin)
            nursery.start_soon(self._drain_for_switchovers)
            nursery.start_soon(self._replacement.read_settings)

        barriers = Barriers(transport, self._reactor.stopwatch_s, ready, self._tunnels.confirmed, self._end)
        if (password := self._access().password) is not None:
            barriers.log_in(resp.bulks(("AUTH", self._access().user or "default", password)))
        barriers.check()
        self._barriers = barriers
        return barriers

    def _check(self, barriers: Barriers) -> None:
        if self.why:
            return
        why = barriers.why_late()
        if not self._tunnels.is_admitting and barrier.is_denial(barriers.error):
            self._end(why)  # no reply is held yet, and the next term reads the credentials again
            return
        if bool(why) != self._is_late.value:
            self._warn(f"The relay delays its clients: {why}" if why else "The relay no longer delays its clients")
        self._is_late.value = bool(why)
        self._hold_or_forward()
        self._tunnels.counters.replicas = barriers.replicas
        barriers.check()

    def _hold_or_forward(self) -> None:
        """While barriers are late the fence may close, so a request would only get ``NOREPLICAS``. A task may still
        run once after the term has ended, and the tunnels then belong to the next one."""
        if not self.why:
            self._tunnels.hold_requests(holds=self._is_late.value or self._is_draining)

    async def _end_when_replaced(self) -> None:
        """Clients ask the sentinels again only when their connection is closed."""
        while True:
            await self._is_late.wait_value(True)
            async with move_on_when(self._is_late.wait_value, False):
                self._end(await self._replacement.wait())

    async def _resolve(self) -> str:
        """``bind`` accepts names."""
        with suppress(OSError):
            found = await trio.socket.getaddrinfo(self._server.host, self._server.port, type=socket.SOCK_STREAM)
            return str(found[0][4][0])
        return self._server.host

    async def _drain_for_switchovers(self) -> None:
        """A paused master confirms no barrier, so the replies to its last writes would be dropped. The leader therefore
        announces the pause, and waits until the relay has delivered them and closed its subscription."""
        while True:
            resume_at_s = None
            with suppress(NoAnswer):
                opening = open_connection(self._server, self._access(), resp3=False, endless=True, longest=FOUND_SERVER)
                async with opening as subscriber:
                    if not isinstance(await subscriber.ask("SSUBSCRIBE", barrier.DRAIN_CHANNEL), ErrorText):
                        await subscriber.hear()
                        self._is_draining, resume_at_s = True, trio.current_time() + HOLD_S
                        self._hold_or_forward()
                        with trio.move_on_at(resume_at_s):
                            await self._tunnels.wait_answered()
            await trio.sleep_until(resume_at_s or trio.current_time() + SUBSCRIBE_S)
            self._is_draining = False
            self._hold_or_forward()
