"""One supervisor per master: the task that owns all work for that master until it is removed. It has three kinds of
child scope:

    probing     the links to the master and its replicas; permission checks; user lists; relay probes; salvages
    gossip      the links to the other sentinels, shared between masters; introductions
    failover    one per attempt, cancelled when it ends: connection trials, handovers, draining a relay, and logging

Links need no tasks, because the link reactor serves them. A short conversation (`conversation.py`) is a task in one of
these scopes. The model starts it, and receives its result as an input.
"""

from __future__ import annotations

from contextlib import AbstractContextManager
from functools import partial
from typing import Final, TypeAlias

import trio
from attrs import Factory, define, field

from trio_sentinel.interfaces import Log, Model
from trio_sentinel.model.effects import (
    CheckPermissions,
    Introduce,
    PauseWriters,
    PollInfo,
    ProbeRelay,
    ReadUsers,
    Repoint,
    RequestAcks,
    TryConnections,
)
from trio_sentinel.model.events import Event, MasterRemoved
from trio_sentinel.model.state import PHASE_WORDS, Failover
from trio_sentinel.model.values import Epoch, Level, Millis
from trio_sentinel.runtime.links.acknowledgements import request_acknowledgements
from trio_sentinel.runtime.links.connection_trial import try_connections
from trio_sentinel.runtime.links.legacy_handover import LegacyHandover
from trio_sentinel.runtime.links.manager import LinkManager
from trio_sentinel.runtime.links.peers import Prover, introduce
from trio_sentinel.runtime.links.permission_check import check_permissions
from trio_sentinel.runtime.links.relay_drain import drain_relay
from trio_sentinel.runtime.links.relay_probe import probe_relay
from trio_sentinel.runtime.links.salvage import SalvageStore, Salvaging
from trio_sentinel.runtime.links.scope import Scope
from trio_sentinel.runtime.links.user_list import list_users

SLOW_PHASE_S: Final = 5.0
"""A failover that stays in one phase for longer than this gets a line in the log."""
MAX_INTRODUCTIONS: Final = 64
"""At most this many introductions are in flight, for all masters together. The model repeats those that are dropped."""
SALVAGE_THREADS: Final = 4

ConversationEffect: TypeAlias = (
    CheckPermissions | ReadUsers | ProbeRelay | Introduce | TryConnections | PauseWriters | RequestAcks | Repoint
)


@define(eq=False, repr=False)
class Attempt:
    """One failover attempt of this sentinel."""

    epoch: Epoch
    scope: Scope = Factory(Scope)
    handover: LegacyHandover | None = None
    _phase: tuple[str, Millis] = ("", 0)
    """The name of its phase, and when that began."""
    _patience: trio.CancelScope = Factory(trio.CancelScope)

    def note_phase(self, failover: Failover) -> None:
        """Restart the timer for slow phases if the phase has changed."""
        phase = PHASE_WORDS[type(failover.phase)], failover.phase_since_ms
        if phase != self._phase:
            self._phase = phase
            self._patience.deadline = trio.current_time() + SLOW_PHASE_S

    async def log_slow_phases(self, name: str, log: Log) -> None:
        """Log a line each time the failover of the master `name` has stayed in one phase for `SLOW_PHASE_S`."""
        while True:
            with trio.move_on_after(SLOW_PHASE_S) as self._patience:
                await trio.sleep_forever()
            await trio.lowlevel.checkpoint_if_cancelled()
            phase, since_ms = self._phase
            length_ms = int(trio.current_time() * 1000) - since_ms
            log(Level.NOTICE, f"Failover of {name} is still in {phase} after {length_ms} ms")


@define(eq=False, repr=False)
class Supervisor:
    """The scopes of one master. The others are children of `scope`."""

    scope: Scope = Factory(Scope)
    probing: Scope = Factory(Scope)
    gossip: Scope = Factory(Scope)
    attempt: Attempt | None = None


@define(eq=False, repr=False)
class Supervisors:
    """The supervisors of all masters. Their tasks run in `nursery`, which is set before the first master is added."""

    _model: Model
    _links: LinkManager
    _log: Log
    _prover: Prover | None = None
    _salvage_store: SalvageStore | None = None
    nursery: trio.Nursery = field(init=False)
    _salvage_threads: trio.CapacityLimiter = field(init=False, factory=lambda: trio.CapacityLimiter(SALVAGE_THREADS))
    _by_name: dict[str, Supervisor] = field(init=False, factory=dict)
    _introductions: int = field(init=False, default=0)

    def add(self, name: str) -> None:
        """Start the supervisor of a new master. The links that the model asks for next need its leases."""
        if self.nursery.cancel_scope.cancel_called:
            return  # it is saved, and monitored after the next start
        supervisor = self._by_name[name] = Supervisor()
        supervisor.scope.start(f"probing of {name}", supervisor.probing.run, _hold, self._links.lease_master(name))
        supervisor.scope.start(f"gossip of {name}", supervisor.gossip.run, _hold, self._links.lease_peers(name))
        self.nursery.start_soon(supervisor.scope.run, name=f"master {name}")

    def on_events(self, events: tuple[Event, ...]) -> None:
        """Cancel the supervisor of a master that was removed, and follow the failovers of the others."""
        for event in events:
            subject = getattr(event, "subject", None)
            if subject is None or subject.master not in self._by_name:
                continue
            if isinstance(event, MasterRemoved):
                self._by_name.pop(subject.master).scope.cancel()
            else:
                self._current_attempt(subject.master)

    def execute(self, effect: ConversationEffect) -> None:
        """Start or continue a conversation, in the scope it belongs to. Never calls the model."""
        name = effect.hello.master if isinstance(effect, Introduce) else effect.link.master
        if (supervisor := self._by_name.get(name)) is None:
            return
        match effect:
            case CheckPermissions(link):
                task = f"permission check of {link.address}"
                if not supervisor.probing.is_running(task):
                    supervisor.probing.start(task, check_permissions, self._model, link, self._links.connect(link))
            case ReadUsers(link):
                task = f"user list of {link.address}"
                if not supervisor.probing.is_running(task):
                    supervisor.probing.start(task, list_users, self._model, link, self._links.connect(link))
            case ProbeRelay(link, port):
                relay = self._links.connect_plainly(link.address._replace(port=port))
                supervisor.probing.start(f"relay probe of {link.address}", probe_relay, self._model, link, relay)
            case Introduce():
                supervisor.gossip.start(f"introduction to {effect.address}", self._introduce, effect)
            case TryConnections(link):
                if (attempt := self._current_attempt(name)) is not None:
                    task, connect = f"connection trial of {link.address}", partial(self._links.connect, link)
                    attempt.scope.start(task, try_connections, self._model, link, connect)
            case PauseWriters(link, drains_relay=True):
                if (attempt := self._current_attempt(name)) is not None:
                    attempt.scope.start(f"relay drain of {link.address}", self._drain_and_pause, effect)
            case PauseWriters(link, pause_ms):
                task = f"legacy handover of {link.address}"
                if (attempt := self._current_attempt(name)) is not None and not attempt.scope.is_running(task):
                    attempt.handover = LegacyHandover(self._model, link, pause_ms)
                    attempt.scope.start(task, attempt.handover.run, partial(self._links.connect, link))
            case RequestAcks(link, for_ms):
                if (attempt := self._current_attempt(name)) is not None:
                    task, replica = f"acknowledgements of {link.address}", self._links.connect(link)
                    attempt.scope.start(task, request_acknowledgements, replica, for_ms / 1000)
            case Repoint(exchange=False):
                self._salvage(supervisor, effect)
            case Repoint(_, host, port):
                if (attempt := self._current_attempt(name)) is not None and attempt.handover is not None:
                    attempt.handover.demote(host, port)

    async def _drain_and_pause(self, effect: PauseWriters) -> None:
        """An attempt that has ended must not pause the master. The model expects an INFO in any case."""
        command: PauseWriters | PollInfo = PollInfo(effect.link)
        try:
            await drain_relay(self._links.connect(effect.link))
            await trio.lowlevel.checkpoint_if_cancelled()
            command = effect
        finally:
            self._links.execute(command)
            self._links.flush()

    def _salvage(self, supervisor: Supervisor, effect: Repoint) -> None:
        """It runs in `probing`, because it outlasts the failover, and sentinels that did not lead it demote too."""
        settings, store, task = (
            self._model.state.extras.salvage,
            self._salvage_store,
            f"salvage of {effect.link.address}",
        )
        if settings is None or store is None or effect.salvage is None:
            self._links.execute(effect)
            return
        self._links.execute(PollInfo(effect.link))  # the model expects one after each Repoint
        if not supervisor.probing.is_running(task):
            salvaging = Salvaging(
                model=self._model,
                effect=effect,
                plan=effect.salvage,
                connect=partial(self._links.connect, effect.link),
                store=store,
                threads=self._salvage_threads,
                timeout_s=settings.timeout,
                log=self._log,
            )
            supervisor.probing.start(task, salvaging.run)

    def _current_attempt(self, name: str) -> Attempt | None:
        """The attempt that the model's state has now. Cancels the scope of an earlier one, and opens that of a new one.
        Effects are executed before their events are passed on, so both call this."""
        supervisor, master = self._by_name[name], self._model.state.masters.get(name)
        failover = None if master is None else master.failover
        if supervisor.attempt is not None and (failover is None or failover.epoch != supervisor.attempt.epoch):
            supervisor.attempt.scope.cancel()
            supervisor.attempt = None
        if failover is None:
            return None
        if supervisor.attempt is None:
            new = supervisor.attempt = Attempt(failover.epoch)
            supervisor.scope.start(f"failover of {name}", new.scope.run, new.log_slow_phases, name, self._log)
        supervisor.attempt.note_phase(failover)
        return supervisor.attempt

    async def _introduce(self, effect: Introduce) -> None:
        if self._prover is None or self._introductions >= MAX_INTRODUCTIONS:
            return
        self._introductions += 1
        try:
            await introduce(self._model, self._prover, effect, self._links.connect_anonymously(effect.address))
        finally:
            self._introductions -= 1


async def _hold(lease: AbstractContextManager[object]) -> None:
    """Keep the links of a lease open until cancelled."""
    with lease:
        await trio.sleep_forever()
