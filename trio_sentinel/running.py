"""The internal interface of a running sentinel, used by the daemon, the HTTP port, notifications and the public
`Sentinel` (`library/sentinel.py`).

There is no global state: several sentinels can run in one process.
"""

from __future__ import annotations

import ssl
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import Any, Final

import trio
from attrs import frozen
from trio_util import AsyncValue

from trio_sentinel.adapters import disk, network, tls
from trio_sentinel.adapters.certificates import CertificateReloader
from trio_sentinel.adapters.users import load_users, warning_of_password
from trio_sentinel.errors import CommandRefused
from trio_sentinel.host import host, name_service, resolve_names
from trio_sentinel.interfaces import Log
from trio_sentinel.model import views
from trio_sentinel.model.diagnosis.config_warnings import about_durable_mode, about_relay
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.diagnosis.location import Location, Outage, locate, outage_of
from trio_sentinel.model.effects import Answer, AnswerOpinion
from trio_sentinel.model.inputs import CatchUpAsked, Request
from trio_sentinel.model.observe.support import Support, support_of
from trio_sentinel.model.servers.problems import problems_of
from trio_sentinel.model.values import Address, Level, RunId
from trio_sentinel.model.views import MasterView
from trio_sentinel.reports.figures import MasterFigures, ProcessFigures, figures_of_master
from trio_sentinel.reports.standing import OrderReport, orders_of
from trio_sentinel.reports.status import (
    MasterReport,
    OwnReport,
    StatusReport,
    StrangerReport,
    own_report,
    report_of_master,
    report_on,
    status,
    strangers_of,
)
from trio_sentinel.runtime.as_raised import as_raised
from trio_sentinel.runtime.assembly import Assembly, announced_port, assemble
from trio_sentinel.runtime.bridge import Bridge
from trio_sentinel.runtime.clients.accounts import AclUsers
from trio_sentinel.wire.acl.file import fresh_selector
from trio_sentinel.wire.conf import Configuration
from trio_sentinel.wire.conf.extras import NO_EXTRAS, Extras
from trio_sentinel.wire.conf.peers import PeerProofs
from trio_sentinel.wire.requests import refuse

NOT_OURS: Final = "This sentinel is embedded in an application, which controls its shutdown"


def no_log(level: Level, text: str) -> None:
    """Used where nothing is to be logged."""


class Masters(Mapping[str, MasterView]):
    """The monitored masters by name, each as it is at the moment it is looked up."""

    def __init__(self, bridge: Bridge) -> None:
        self._bridge = bridge

    def __getitem__(self, name: str) -> MasterView:
        bridge = self._bridge
        return views.view_of_master(bridge.state, bridge.observations, bridge.state.masters[name], bridge.now_ms())

    def __iter__(self) -> Iterator[str]:
        return iter(tuple(self._bridge.state.masters))

    def __len__(self) -> int:
        return len(self._bridge.state.masters)


class Running:
    """One running sentinel, created by `run_sentinel`."""

    def __init__(self, parts: Assembly, ports: tuple[int, ...], *, owns_process: bool) -> None:
        self.bridge: Final[Bridge] = parts.bridge
        self.publisher: Final = parts.publisher
        self.journal: Final = parts.journal
        self.optional_services: Final = parts.service.optional
        self.port: Final = parts.context
        """State shared by all client sessions: users, permissions, limits."""
        self.masters: Final = Masters(parts.bridge)
        self.ports: Final = ports
        """The TCP ports on which it listens."""
        self.certificates: CertificateReloader | None = None
        self.server_tls: ssl.SSLContext | None = None
        """What its listeners use for new connections now."""
        self.http_port: int | None = None
        self.report_problem: Final = parts.host_checks.report
        """Reports a problem of this sentinel that the model cannot see."""
        self._log = parts.log
        self._config_writer = parts.config_writer
        self._owns_process = owns_process
        self._closed = trio.Event()
        self._awaiting_shutdown = 0
        self._is_over = False
        self._waits: set[trio.CancelScope] = set()
        self._version = AsyncValue(parts.bridge.version)
        """Changes with each decision."""
        self.addresses: dict[str, AsyncValue[Address]] = {}
        """Only for the masters whose address a caller has asked for."""

    # ------------------------------------------------------------ reading

    @property
    def id(self) -> RunId:
        """The result of ``SENTINEL MYID``."""
        return self.bridge.state.my_id

    def status(self, name: str | None = None) -> StatusReport:
        """The whole status, or what SENTINEL EXPLAIN answers about one master. Raises KeyError for an unknown one."""
        state, observations, now_ms = self.bridge.state, self.bridge.observations, self.bridge.now_ms()
        known: dict[str, Any] = {
            "version": self.port.identity.version,
            "certificates": self.port.certificates,
            "last_failover": self.journal.last_failover,
            "data_losses": self.journal.data_losses,
        }
        if name is None:
            return status(state, observations, now_ms, **known)
        return report_on(state, observations, state.masters[name], now_ms, **known)

    def own_report(self) -> OwnReport:
        """The status of this sentinel itself."""
        bridge, port = self.bridge, self.port
        return own_report(
            bridge.state, bridge.observations, version=port.identity.version, certificates=port.certificates
        )

    def report(self, name: str) -> MasterReport | None:
        """The status of one master; None if it is unknown."""
        bridge = self.bridge
        master = bridge.state.masters.get(name)
        if master is None:
            return None
        last, losses = self.journal.last_failover, self.journal.data_losses
        return report_of_master(bridge.state, bridge.observations, master, bridge.now_ms(), last, losses)

    def strangers(self) -> tuple[StrangerReport, ...]:
        """The unauthenticated peers."""
        return strangers_of(self.bridge.observations)

    def standing_orders(self) -> tuple[OrderReport, ...]:
        """The active overrides."""
        return orders_of(self.bridge.state, self.bridge.observations, self.bridge.now_ms())

    def figures(self, name: str) -> MasterFigures | None:
        """The metrics of one master; None if it is unknown."""
        bridge = self.bridge
        master = bridge.state.masters.get(name)
        return None if master is None else figures_of_master(bridge.state, bridge.observations, master, bridge.now_ms())

    def process_figures(self) -> ProcessFigures:
        """The process-wide metrics."""
        state, port, saving = self.bridge.state, self.port, self._config_writer
        return ProcessFigures(
            uptime_s=(self.bridge.now_ms() - port.identity.started_at_ms) / 1000,
            clients=len(port.clients),
            tilt=state.tilt_since_ms is not None,
            running_scripts=port.scripts.running,
            queued_scripts=port.scripts.queued,
            crash_flags=state.crash_after_election + 2 * state.crash_after_promotion,
            problems=tuple(dict.fromkeys(one.code for one in problems_of(state, None, self.bridge.observations))),
            saves=saving.saves,
            failed_saves=saving.failed_saves,
            save_s=saving.took_s,
            certificates=port.certificates,
        )

    def address(self, name: str) -> Address:
        """Where clients of a master write. Raises KeyError for an unknown one."""
        master = self.bridge.state.masters[name]
        return Address(self.bridge.state.announced_host(master.current_address.host), master.current_address.port)

    def locate(self, name: str) -> Location | None:
        """Where the master is, if this sentinel is sure that clients may write there."""
        bridge = self.bridge
        master = bridge.state.masters.get(name)
        return None if master is None else locate(bridge.state, bridge.observations, master, bridge.now_ms())

    def support(self, name: str) -> Support | None:
        """How many sentinels report the same master as this one; None if the master is unknown."""
        bridge = self.bridge
        master = bridge.state.masters.get(name)
        s = situation_at(bridge.state, bridge.observations, bridge.now_ms())
        return None if master is None else support_of(s, master)

    def outage(self, name: str) -> Outage | None:
        """The master, if a majority marks it as down and it has no successor yet."""
        bridge = self.bridge
        master = bridge.state.masters.get(name)
        s = situation_at(bridge.state, bridge.observations, bridge.now_ms())
        return None if master is None else outage_of(s, master)

    async def catch_up(self, name: str, address: Address, epoch: int, known_ms: int) -> None:
        """Offer the model an external record with a higher epoch (`model/decide/conflicts.py: catch_up`)."""
        with suppress(CommandRefused):  # the state cannot be saved, which is reported as a problem of its own
            await self.ask(
                lambda request: CatchUpAsked(
                    request=request, name=name, address=address, epoch=epoch, known_ms=known_ms
                )
            )

    @property
    def size(self) -> int:
        """How many masters, replicas and peers it knows; a peer counts once for each of its masters."""
        masters = self.bridge.state.masters.values()
        return sum(1 + len(master.replicas) + len(master.peers) for master in masters)

    # ------------------------------------------------------------ asking and waiting

    async def ask(self, make: Callable[[int], Request]) -> Answer:
        """Feed a request, and return its answer. Raises CommandRefused or ClosedResourceError."""
        self.must_run()
        answers, answered = trio.open_memory_channel[Answer | AnswerOpinion](1)
        self.bridge.ask(make, answers.send_nowait)
        answer = await self.until_over(answered.receive)
        assert isinstance(answer, Answer)
        if answer.error is not None:
            code, _, text = answer.error.partition(" ")
            raise CommandRefused(code, text)
        return answer

    async def resolve(self, host: str) -> str | None:
        """The IP address of `host`, if it resolves."""
        self.must_run()
        answers, answered = trio.open_memory_channel[str | None](1)
        self.bridge.resolve(host, answers.send_nowait)
        return await self.until_over(answered.receive)

    def must_run(self) -> None:
        """Raises ClosedResourceError when it has stopped."""
        if self._is_over:
            raise trio.ClosedResourceError("this sentinel has been stopped")

    async def until_over[T](self, wait: Callable[[], Awaitable[T]]) -> T:
        """What `wait` returns. Raises ClosedResourceError when the sentinel is stopped first."""
        self.must_run()
        with trio.CancelScope() as scope:  # no nursery: Ctrl-C would come out in an exception group
            self._waits.add(scope)
            try:
                return await wait()
            finally:
                self._waits.discard(scope)
        raise trio.ClosedResourceError("this sentinel has been stopped")

    def hear(self) -> None:
        """Called after every decision."""
        self._version.value = self.bridge.version
        for name, address in tuple(self.addresses.items()):  # a subscriber's predicate may add one
            if name in self.bridge.state.masters:
                address.value = self.address(name)

    async def wait_change(self) -> None:
        """Wait for the next decision."""
        await self.until_over(self._version.wait_transition)

    # ------------------------------------------------------------ the end

    async def wait_shutdown(self) -> None:
        """Wait until a client sends SHUTDOWN."""
        self._awaiting_shutdown += 1
        try:
            await self._closed.wait()
        finally:
            self._awaiting_shutdown -= 1

    def shut_down(self, reason: str) -> None:
        """Handle SHUTDOWN. An embedding application is notified if it is waiting for that."""
        if not (self._owns_process or self._awaiting_shutdown):
            raise refuse(NOT_OURS)
        self._log(Level.NOTICE, reason)
        self._closed.set()

    def end(self) -> None:
        """Wake all waiting tasks, because the sentinel has stopped."""
        self._is_over = True
        for scope in self._waits:
            scope.cancel()


@asynccontextmanager
async def run_sentinel(
    configuration: Configuration,
    *,
    log: Log = no_log,
    extras: Extras = NO_EXTRAS,
    listeners: network.Listeners | None = None,
    proofs: PeerProofs | None = None,
    owns_process: bool = False,
) -> AsyncIterator[Running]:
    """Run a sentinel inside the block. Nothing here blocks the event loop for long: files are read in threads.

    Args:
        configuration: its `path` is the file that keeps the votes.
        log: gets every log line with its level.
        extras: the settings of sentinel.toml.
        listeners: sockets that are already listening as configured; the sentinel closes them.
        proofs: how this sentinel and its peers authenticate each other.
        owns_process: whether authorised clients may stop the process.

    Raises:
        StartupError: it cannot listen, or the state cannot be saved.
    """
    directives = configuration.directives
    ask = await name_service(configuration.snapshot, extras.kubernetes)
    names = await resolve_names(configuration.snapshot, ask)
    with (
        as_raised() as callers_block,
        await trio.to_thread.run_sync(_prepared, configuration, extras, listeners) as start,
    ):
        contexts, listeners = start.contexts, start.listeners
        doubts = about_relay(configuration.snapshot, extras, announced_port(directives), names.get)
        durable = about_durable_mode(configuration.snapshot, extras)
        for warning in (*configuration.warnings, *start.warnings, *durable, *doubts):
            log(Level.WARNING, warning)
        async with trio.open_nursery() as resolving:
            parts = assemble(
                configuration,
                host(
                    configuration,
                    start.acl,
                    resolving,
                    log,
                    extras.journal,
                    salvage=extras.salvage,
                    ask=ask,
                    owns_process=owns_process,
                ),
                acl=start.acl,
                log=log,
                on_events=lambda events: running.hear(),
                shutdown=lambda reason: running.shut_down(reason),  # noqa: PLW0108 - it does not exist yet
                may_crash=owns_process,
                names=names,
                client_tls=contexts.client if contexts else None,
                proofs=proofs,
                extras=extras.for_rules(),
            )
            ports = tuple(sock.getsockname()[1] for sock in (*listeners.plain, *listeners.tls))
            running = Running(parts, ports, owns_process=owns_process)
            async with parts.service.run(parts.start):
                for sock in listeners.without_tls:
                    parts.listen(sock)
                for sock in () if directives.tls_port else listeners.discovery:
                    parts.listen(sock, discovery=True)
                if contexts is not None:
                    running.certificates = certificates = _serve_tls(running, parts, start, contexts)
                    if directives.tls_auto_reload_interval:
                        resolving.start_soon(
                            certificates.watch, directives.tls_auto_reload_interval, name="certificates"
                        )
                with callers_block:
                    yield running
                running.end()
                if listeners.unix is not None:
                    log(Level.NOTICE, "Removing the unix socket file.")
                    network.remove_unix_socket(directives.unixsocket)
            resolving.cancel_scope.cancel()


@frozen(eq=False, repr=False, kw_only=True)
class _Start:
    """What is read and opened before a sentinel runs. As a block: the sockets are closed at its end, even if nothing
    has listened on them."""

    acl: AclUsers
    contexts: tls.TlsContexts | None
    listeners: network.Listeners
    warnings: tuple[str, ...]

    def __enter__(self) -> _Start:
        return self

    def __exit__(self, *failure: object) -> None:
        self.listeners.close()


def _prepared(configuration: Configuration, extras: Extras, listeners: network.Listeners | None) -> _Start:
    """Blocks, also for names in ``bind``. Raises StartupError."""
    disk.refuse_unsaved_votes(configuration.path)
    directives = configuration.directives
    acl = AclUsers(load_users(directives), fresh_selector(directives.acl_pubsub_default))
    contexts = tls.make_contexts(directives)
    if listeners is None:
        listeners = network.open_listeners(directives)
    listeners = network.with_discovery(listeners, directives, extras)
    about_password = warning_of_password(directives)
    warnings = [about_password] if about_password else []
    warnings += (*(contexts.warnings if contexts else ()), *listeners.warnings)
    return _Start(acl=acl, contexts=contexts, listeners=listeners, warnings=tuple(warnings))


def _serve_tls(running: Running, parts: Assembly, start: _Start, first: tls.TlsContexts) -> CertificateReloader:
    """Listen with TLS; the returned object renews the certificates."""
    tls_listeners = [parts.listen(sock, first.server) for sock in start.listeners.tls]
    if parts.configuration.directives.tls_port:
        tls_listeners += [parts.listen(sock, first.server, discovery=True) for sock in start.listeners.discovery]

    def use(contexts: tls.TlsContexts) -> None:
        running.server_tls, running.port.certificates = contexts.server, contexts.certificates
        for listener in tls_listeners:
            listener.use(contexts.server)
        parts.service.links.use(contexts.client)

    running.server_tls, running.port.certificates = first.server, first.certificates
    return CertificateReloader(parts.configuration.directives, use, parts.log)
