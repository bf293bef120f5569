"""Listens for the relay's clients, and runs one term after the other while there are any."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final

import trio

from trio_sentinel.adapters.network import open_listeners
from trio_sentinel.adapters.system import fit_descriptors, keep_freed_memory
from trio_sentinel.client.access import Access, Unusable
from trio_sentinel.client.connection import FOUND_SERVER, NoAnswer, open_connection
from trio_sentinel.interfaces import Log
from trio_sentinel.model.values import Level
from trio_sentinel.serve.relay.barriers import LATE_S, NOT_MASTER, TOO_FEW, why_unready
from trio_sentinel.serve.relay.eager_reactor import EagerReactor
from trio_sentinel.serve.relay.metrics import Counters
from trio_sentinel.serve.relay.replacement import Replacement
from trio_sentinel.serve.relay.self_test import why_denied
from trio_sentinel.serve.relay.term import Term
from trio_sentinel.serve.relay.tunnels import Tunnels
from trio_sentinel.serve.supervisor import Plan
from trio_sentinel.wire import barrier, relay_probe
from trio_sentinel.wire.conf.directives import DEFAULT_BIND, Directives

MAX_CLIENTS: Final = 10_000
"""The default of a server. Each needs two file descriptors."""
SPARE_BYTES: Final = 8 * 1024 * 1024
"""Without spare memory, page faults take a quarter of the relay's time for large replies."""
PATIENCE_S: Final = 2.0
"""How long a new client waits for a master that has too few replicas, as just after a promotion."""
AGAIN_S: Final = 0.05
RETRY_S: Final = 1.0
"""Clients that were refused are expected back within this time."""
REREAD_S: Final = 1.0
TEST_S: Final = 2.0


class Relay:
    """The relay of the server in `plan`. `reread` returns its credentials as its files now have them.
    Raises StartupError if it cannot listen."""

    def __init__(self, port: int, plan: Plan, reread: Callable[[], Access], log: Log) -> None:
        conf = plan.conf
        # Only on the server's own addresses: on any other, a tunnel could lead to another server than the barriers do.
        listeners = open_listeners(Directives(port=port, bind=conf.bind or DEFAULT_BIND))
        fit_descriptors(2 * MAX_CLIENTS)
        keep_freed_memory(SPARE_BYTES)
        self.counters: Final = Counters()
        self._server, self._access, self._log = conf.here, plan.servers, log
        self._replacement = Replacement(plan.settings.name, conf, plan.settings.sentinels, plan.sentinels)
        self._reactor = EagerReactor()
        self._tunnels = Tunnels(self._reactor, conf.here.port, self.counters, self._answer_probe, self._warn)
        self._reread, self._is_rereading = reread, False
        self._logged = self._denial = ""
        self._term: Term | None = None
        self._probed = trio.Event()
        for sock in listeners.plain:
            self._reactor.listen(sock, self._tunnels.accept, on_trouble=self._cannot_accept)

    async def run(self) -> None:
        """Serve until cancelled."""
        async with trio.open_nursery() as nursery:
            await nursery.start(self._reactor.run)
            nursery.start_soon(self._test_while_probed)
            while True:
                await self._wait_for_clients()
                began_s = trio.current_time()
                term = Term(
                    self._reactor, self._tunnels, self._server, lambda: self._access, self._replacement, self._warn
                )
                self._term = term
                await term.run()
                if term.has_served:
                    self._logged = ""
                if term.why not in (NOT_MASTER, TOO_FEW) and not self._is_rereading:
                    self._is_rereading = True
                    nursery.start_soon(self._renew_access_and_rest)
                if term.disconnected:
                    self.counters.interruptions += 1
                    self._warn(f"The relay has disconnected its clients ({term.disconnected}): {term.why}")
                await self._refuse(began_s, term.why)
                if term.why in (NOT_MASTER, TOO_FEW):
                    await self._refuse_while_unready()

    async def _refuse_while_unready(self) -> None:
        """Return when a term might succeed, or no client tries any more. A term for each attempt would cost the server
        a TLS handshake, while it loads or sends the data for which the clients are waiting."""
        if not await self._has_clients_soon():
            return
        with suppress(NoAnswer):
            opening = open_connection(self._server, self._access, resp3=False, endless=True, longest=FOUND_SERVER)
            async with opening as connection:
                while await self._has_clients_soon():
                    began_s, why = trio.current_time(), ""
                    with trio.move_on_after(LATE_S):  # only a term notices that a silent server has been replaced
                        why = why_unready(*await connection.ask_all(barrier.CHECK_WORDS))
                    if not why:
                        return
                    await self._refuse(began_s, why)

    async def _has_clients_soon(self) -> bool:
        with trio.move_on_after(RETRY_S):
            await self._wait_for_clients()
        return bool(self._tunnels.waiting)

    async def _wait_for_clients(self) -> None:
        while not self._tunnels.waiting:
            await self._tunnels.arrived.park()

    def _answer_probe(self) -> bytes:
        """A relay that waits for its server or for replicas is usable: another master would not help."""
        self._probed.set()
        return relay_probe.DENIED if self._denial or (self._term and self._term.denial) else relay_probe.USABLE

    async def _test_while_probed(self) -> None:
        while True:
            await self._probed.wait()
            if denial := await why_denied(self._server, self._access, is_logged_in=False):
                await self._renew_access()
                denial = await why_denied(self._server, self._access, is_logged_in=self._tunnels.is_admitting)
            if denial and denial != self._denial:
                self._log(Level.WARNING, f"The relay is unusable: the server refuses its masteruser: {denial}")
            self._denial, self._probed = self._denial if denial is None else denial, trio.Event()
            await trio.sleep(TEST_S)

    async def _renew_access(self) -> None:
        """A password or a certificate may have been rotated."""
        with suppress(Unusable):
            self._access = await trio.to_thread.run_sync(self._reread, abandon_on_cancel=True)

    async def _renew_access_and_rest(self) -> None:
        """The next term does not wait for the disk."""
        await self._renew_access()
        await trio.sleep(REREAD_S)
        self._is_rereading = False

    async def _refuse(self, began_s: float, why: str) -> None:
        """After a failed attempt. A client that came during it may know of a promotion, so it gets another one."""
        accepted_before_s = trio.current_time() - PATIENCE_S if why == TOO_FEW else began_s
        for tunnel in [one for one in self._tunnels.waiting if one.accepted_at_s <= accepted_before_s]:
            self._warn(f"The relay refuses clients: {why}")
            tunnel.close()
        await trio.sleep(AGAIN_S)

    def _cannot_accept(self, reason: str) -> None:
        self._warn(f"The relay cannot accept clients: {reason}. Raise 'ulimit -n' to twice the number of clients")

    def _warn(self, text: str) -> None:
        """A text is not repeated until there was another one."""
        if text != self._logged:
            self._log(Level.WARNING, text)
        self._logged = text
