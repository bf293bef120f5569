"""A *term*: the time in which one server process is the master under one replication ID, and confirms barriers.

Every tunnel belongs to one term, and is closed the moment that it ends.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, Final

import trio
from attrs import Factory, define

from trio_sentinel.client.access import Access
from trio_sentinel.client.connection import FOUND_SERVER, Connection, NoAnswer, open_connection
from trio_sentinel.interfaces import Handler, Transport
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.sockets.dialing import Dialing
from trio_sentinel.runtime.sockets.reactor import Reactor
from trio_sentinel.serve.relay.barriers import NOT_MASTER, TOO_FEW, Barriers
from trio_sentinel.serve.relay.tunnels import Tunnels
from trio_sentinel.wire import barrier, resp
from trio_sentinel.wire.fields import fields_of
from trio_sentinel.wire.replies import ErrorText

CHECK_S: Final = 1.0
"""How often W and the role are read. That also closes the idle clients of a master that is isolated or replaced."""
HOLD_S: Final = barrier.DRAIN_S + 0.25
"""How long requests are held back for a switchover. By then, the leader has paused the server's writes."""
FOREVER_S: Final = float("inf")
"""A busy server delays the relay's clients as it does all others, but is no reason to disconnect them."""


@define(eq=False)
class Term:
    """One attempt to serve clients. It may end before any was connected."""

    _reactor: Reactor
    _tunnels: Tunnels
    _server: Address
    _access: Access
    why: str = ""
    """Why it has ended."""
    has_served: bool = False
    disconnected: int = 0
    _dialing: Dialing | None = None
    _barriers: Barriers | None = None
    _scope: trio.CancelScope = Factory(trio.CancelScope)

    async def run(self) -> None:
        """Return when it has ended."""
        with self._scope:
            async with trio.open_nursery() as nursery:
                try:
                    async with self._connect() as control:
                        await self._serve(control, nursery)
                except NoAnswer as error:
                    self._end(error.reason.text)

    def _connect(self) -> AbstractAsyncContextManager[Connection]:
        return open_connection(self._server, self._access, resp3=False, endless=True, longest=FOUND_SERVER)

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

    async def _serve(self, control: Connection, nursery: trio.Nursery) -> None:
        replid, replicas = await self._read_master(control)
        nursery.start_soon(self._drain_for_switchovers)

        def connected(transport: Transport) -> Handler:
            self._barriers = barriers = Barriers(transport, replid, replicas, self._tunnels.confirmed, self._end)
            if (password := self._access.password) is not None:
                barriers.log_in(resp.bulks(("AUTH", self._access.user or "default", password)))
            self._tunnels.counters.replicas = replicas
            self._tunnels.open(barriers.begin)
            return barriers

        place = (await self._resolve(), self._server.port)
        await trio.lowlevel.checkpoint_if_cancelled()
        self._dialing = self._reactor.dial(place, connected, on_failed=self._end, tls=self._access.tls)
        while True:
            await trio.sleep(CHECK_S)
            now, replicas = await self._read_master(control)
            if now != replid:
                self._end(NOT_MASTER)
            elif self._barriers is not None:
                self._barriers.replicas = self._tunnels.counters.replicas = replicas
                self._barriers.keep_alive()

    async def _read_master(self, control: Connection) -> tuple[bytes, int]:
        """The replication ID and W. Ends the term, and so is cancelled, unless the server accepts writes."""
        info = resp.encode(await self._ask(control, ("INFO", "replication")))
        replicas = barrier.confirmations(fields_of(await self._ask(control, ("CONFIG", "GET", *barrier.SETTINGS))))
        if (replid := barrier.replid_as_master(info)) is None:
            self._end(NOT_MASTER)
        elif barrier.is_fence_closed(info, replicas):
            self._end(TOO_FEW)
        await trio.lowlevel.checkpoint()
        assert replid is not None
        return replid, replicas

    async def _ask(self, control: Connection, words: Sequence[str]) -> Any:
        reply = await control.ask_and_wait(words, FOREVER_S)
        if isinstance(reply, ErrorText):
            self._end(f"the server refuses {words[0]}: {reply.text[:200]}")
        await trio.lowlevel.checkpoint()
        return reply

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
            try:
                async with self._connect() as subscriber:
                    await self._ask(subscriber, ("SSUBSCRIBE", barrier.DRAIN_CHANNEL))
                    await subscriber.hear()
                    resume_at_s = trio.current_time() + HOLD_S
                    with trio.move_on_at(resume_at_s):
                        await self._tunnels.drain()
            except NoAnswer:
                await trio.sleep(CHECK_S)
            else:
                await trio.sleep_until(resume_at_s)
                self._tunnels.resume()
