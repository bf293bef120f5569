"""A server that runs under ``serve``. The decisions are those of ``serve/rules.py``; its requests take no time."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from attrs import Factory, define
from msgspec.structs import replace

from trio_sentinel.model import inputs as i
from trio_sentinel.model.diagnosis.advice import reaches_majority
from trio_sentinel.model.diagnosis.explain import situation_at
from trio_sentinel.model.records.ledger import Point
from trio_sentinel.model.records.override_kinds import Drain
from trio_sentinel.model.records.title import Title
from trio_sentinel.model.servers.data.positions import is_lagging
from trio_sentinel.model.servers.data.power_failures import is_wiped
from trio_sentinel.model.servers.durable import detach_address
from trio_sentinel.model.servers.overwrites import rescued
from trio_sentinel.model.state import Master
from trio_sentinel.model.values import Address
from trio_sentinel.serve import timing
from trio_sentinel.serve.rules import (
    ALIVE_MS,
    AwaitMajority,
    AwaitReplica,
    Replica,
    Standing,
    Start,
    Vote,
    at_least_left_s,
    can_take_over,
    has_only_copy,
    known_members,
    master_has,
    next_step,
    relief_awaited,
)
from trio_sentinel.serve.saved import Saved
from trio_sentinel.serve.server_conf import STOP_FENCE
from trio_sentinel.sim.fast.cluster import SERVE, Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.fast.guard import Guard
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.properties.standing import is_drained, is_paused

LAUNCH_MS: Final = 300
"""How long ``serve`` needs before its first request."""
POLL_MS, AGAIN_MS = int(1000 * timing.SENTINEL_POLL_S), int(1000 * timing.REPLICA_POLL_S)
REPLACED_MS, HANDOVER_MS = int(1000 * timing.REPLACED_S), int(1000 * timing.HANDOVER_TIMEOUT_S)
SWITCH_MS, TOGETHER_MS = int(1000 * timing.SWITCH_S), int(1000 * timing.TOGETHER_S)
CATCH_UP_MS: Final = 20
"""The time between the pause of a master's writes and its exit."""
ADOPT_MS: Final = 300
"""How long it needs to record the provenance of a new master."""
DRAIN_MS: Final = 3_600_000


@define(eq=False, kw_only=True)
class ServedServer(FakeServer):
    """Its role at a start comes from the sentinels. It is down while ``serve`` waits for them."""

    cluster: Cluster | None = None
    tail_is_counted: bool = True
    is_waiting: bool = False
    """Whether ``serve`` runs, and has not started the server yet."""
    is_stepping_down: bool = False
    guard: Guard = Factory(Guard, takes_self=True)
    _has_stop_fence: bool = False
    _turn: int = 0
    """Changes with each start and exit, which cancels the steps that were planned."""
    _since_s: float | None = None

    # ------------------------------------------------------------ start

    def restart(self, run_id: str, *, empty: bool = False, loading_ms: int = 0, unsaved: int = 0) -> None:
        """Start ``serve``, unless it runs already."""
        if self.is_waiting:
            return
        self._next_turn()
        self.is_waiting = self.host_up = True

        def start() -> None:
            self.is_bypassed = False
            FakeServer.restart(self, run_id, loading_ms=loading_ms, unsaved=unsaved)

        if empty:
            self.delete_files()
        self._later(LAUNCH_MS, lambda: self._try_to_start(start))

    def restart_without_serve(self, run_id: str) -> None:
        """An operator starts the server by hand. CONFIG REWRITE has saved its role, and the notes of its last start."""
        assert not self.up
        self._next_turn()
        self.is_waiting, self.is_bypassed = False, True
        FakeServer.restart(self, run_id)

    def _try_to_start(self, start: Callable[[], None]) -> None:
        step = self._step(starting=True)
        if not isinstance(step, Start):
            self._later(AGAIN_MS if isinstance(step, AwaitReplica) else POLL_MS, lambda: self._try_to_start(start))
            return
        role = "as the master" if step.master is None else f"as a replica of {step.master}"
        self._cluster.note(
            f"serve starts {self.address} {'detached' if step.master and not step.master.port else role}"
        )
        self.is_waiting, self.configured_master = False, step.master
        self.guard.start(is_master=step.master is None)
        if step.master is not None:
            self._keep_files(step.master)
        start()
        self.guard.check(self._guard_of_master())
        self._end_drain()

    def _keep_files(self, master: Address) -> None:
        """Salvage the files, unless the master is known to have all their data (``serve/salvage.py``)."""
        server, info = self._cluster.servers.get(master), {}
        if server is not None and server.responds and self.network.connects(self.address.host, master.host):
            reading = server.info()
            info = {
                "master_replid": reading.replid or "",
                "master_repl_offset": str(server.stream.offset),
                "master_replid2": reading.replid2 or "",
                "second_repl_offset": str(reading.replid2_until),
            }
        saved, file, meter = self._saved(), self.disk.file, self.network.meter
        if saved.any and not master_has(info, saved) and file is not None and meter is not None:
            meter.salvaged(self, file.data.has)

    def _saved(self) -> Saved:
        file = self.disk.file
        history, offset = (file and file.position) or ("", 0)
        is_log = self.disk.mode is Persistence.AOF
        return Saved(
            any=bool(file and file.data.keys),
            is_log=is_log,
            written_at_s=self.written_at_ms / 1000,
            history=history,
            offset=offset,
        )

    def _step(self, *, starting: bool) -> Start | AwaitMajority | AwaitReplica | None:
        """Decide once, and request a failover if that is due. None if no sentinel answers."""
        views = self._views()
        if not views:
            return None
        sentinel, master = views[0]
        named = master.current_address
        saved, votes, reached = self._saved(), [self._vote(one) for _, one in views], self._reached(named)
        is_master_up = reached is not None and reached.master is None
        step = next_step(
            self._standing(sentinel, master) if named == self.address else named,
            saved,
            votes=votes if starting else None,
            has_had_other_masters=self.guard.has_had_other_masters,
            lifts_fence=reached is None or not reached.accepts_writes,
            is_master_up=is_master_up,
            is_member=self.address in known_members(votes, is_master_up=is_master_up),
            now_s=self.world.now_ms / 1000,
            since_s=self._since_s,
            timeout_s=timing.FAILOVER_TIMEOUT_S,
        )
        if not isinstance(step, Start):
            self._since_s = step.since_s
        if isinstance(step, AwaitReplica) and step.requests_failover:
            self._cluster.note(f"serve at {self.address} requests a failover")
            sentinel.ask(lambda n: i.FailoverAsked(n, master.name, False, SERVE))
        return step

    def _reached(self, address: Address) -> FakeServer | None:
        server = self._cluster.servers.get(address)
        is_reached = server is not None and server.responds and self.network.connects(self.address.host, address.host)
        return server if is_reached else None

    # ------------------------------------------------------------ the overwrite guard

    @property
    def title(self) -> bytes:
        """With the provenance."""
        note = None if self.is_bypassed else self.guard.note
        return replace(Title.parse(super().title.decode()), provenance=note).render().encode()

    def follow(self, master: Address | None) -> None:
        """Whoever sends the command has checked that master, or is an operator."""
        self.guard.allowed = master if master != self.master else self.guard.allowed
        super().follow(master)
        self.world.after(ADOPT_MS, self._look, self.life)

    def cron(self, life: int) -> None:
        """With a look of the guard."""
        super().cron(life)
        self._look(life)

    def _link_comes_up(self) -> None:
        super()._link_comes_up()
        self.world.after(ADOPT_MS, self._look, self.life)

    def _look(self, life: int) -> None:
        if life == self.life and self.responds and not self.is_bypassed:
            self.guard.look(self._guard_of_master(), self._is_rescued)

    def _is_rescued(self) -> bool:
        views = ((one.engine, one.clock_ms(), master) for one, master in self._views())
        found = (rescued(situation_at(its.state, its.observations, now_ms), master) for its, now_ms, master in views)
        return self.address in found

    def _sync(self, wanted: Address, life: int) -> None:
        is_due = self.runs and not (self.loading or self.is_bypassed) and (wanted, life) == (self.master, self.life)
        master = self._guard_of_master() if is_due and wanted != self.guard.allowed else None
        if master is not None and (found := self.guard.conflict(master)) is not None:
            self._cluster.note(f"serve detaches {self.address}, because the data of {wanted} {found.value}")
            self.follow(detach_address.UNASSIGNED)
        super()._sync(wanted, life)

    def _guard_of_master(self) -> Guard | None:
        master = self._master_server()
        if not (isinstance(master, ServedServer) and self._reaches_master()) or master.is_bypassed:
            return None
        awaits_election = master.master is not None and not master.master.port and not master.data.all_keys
        return None if awaits_election else master.guard

    # ------------------------------------------------------------ exit

    def kill(self, *, with_host: bool = False) -> None:
        """The server crashes and ``serve`` reports that, or both lose their power."""
        self._exit(with_host=with_host)
        if not (with_host or self.is_bypassed):
            until_ms = self.world.now_ms + REPLACED_MS
            self._later(LAUNCH_MS // 10, lambda: self._see_to_replacement(until_ms))

    def _exit_cleanly(self) -> None:
        """The server has saved, and exits without a switchover."""
        was_served = self.up and self.is_served
        if self.up and self.disk.mode is not Persistence.NONE:
            self.save()
        self._exit(with_host=False)
        if was_served:
            self.side_files.note_exit(self.disk, is_clean=True)
        self._end_drain()

    def _exit(self, *, with_host: bool) -> None:
        self._next_turn()
        self.is_waiting = False
        FakeServer.kill(self, with_host=with_host)

    def _see_to_replacement(self, until_ms: int) -> None:
        if self.world.now_ms < until_ms and not isinstance(self._step(starting=False), Start):
            self._later(AGAIN_MS, lambda: self._see_to_replacement(until_ms))

    def step_down(self, then: Callable[[], None]) -> None:
        """SIGTERM to ``serve``: a master switches over, and a replica is drained. Calls `then` when the server may be
        shut down, unless it has crashed or restarted by then."""
        self.is_stepping_down = True
        views = self._views()
        if self.runs and views and views[0][1].current_address != self.address:
            self._drain(views[0][0])
        self._step_down(self.world.now_ms, then)

    def _step_down(self, began_ms: int, then: Callable[[], None]) -> None:
        waited_ms = self.world.now_ms - began_ms
        if self.runs and waited_ms < HANDOVER_MS and self._is_needed(waited_ms):
            self._later(POLL_MS, lambda: self._step_down(began_ms, then))
            return
        self._set_stop_fence(is_needed=False)
        if self.runs and self.master is None:
            self.paused_until_ms = self.world.now_ms + SWITCH_MS
        self._later(CATCH_UP_MS, then)

    def _is_needed(self, waited_ms: int) -> bool:
        """Whether the server must keep running. For a master, this requests the switchover."""
        views = self._views()
        if not views:
            return False
        sentinel, master = views[0]
        if master.current_address != self.address:
            if master.failover is not None or not self.link_up:
                return master.failover is not None
            return waited_ms < TOGETHER_MS or bool(relief_awaited(self._standing(sentinel, master), [self.address]))
        standing = self._standing(sentinel, master)
        if standing.paused or not any(map(can_take_over, standing.replicas)):
            return False
        self._set_stop_fence(is_needed=has_only_copy(standing))
        if not (standing.failing_over or self._has_stop_fence):
            sentinel.ask(lambda n: i.SwitchoverAsked(n, master.name, None, SWITCH_MS, SERVE))
        return True

    def _set_stop_fence(self, *, is_needed: bool) -> None:
        if self.runs and (self._has_stop_fence or (is_needed and not self.min_replicas)):
            self.configure({"min-replicas-to-write": STOP_FENCE if is_needed else "0"})
            self._has_stop_fence = is_needed

    def _drain(self, sentinel: SimSentinel) -> None:
        what, wall_ms = Drain(host=self.address.host, port=self.address.port), sentinel.wall_ms()
        sentinel.ask(
            lambda n: i.StandingOrderAsked(request=n, what=what, length_ms=DRAIN_MS, origin=SERVE, wall_ms=wall_ms)
        )

    def _end_drain(self) -> None:
        views = (one for one, _ in self._views())
        sentinel = next((one for one in views if is_drained(one.engine.state, self.address, one.clock_ms())), None)
        if sentinel is not None:
            what, wall_ms = Drain(host=self.address.host, port=self.address.port), sentinel.wall_ms()
            sentinel.ask(lambda n: i.StandingOrderEndAsked(request=n, what=what, origin=SERVE, wall_ms=wall_ms))

    def _next_turn(self) -> None:
        self._turn, self._since_s, self.is_stepping_down = self._turn + 1, None, False
        self._has_stop_fence = False

    def _later(self, delay_ms: int, action: Callable[[], None]) -> None:
        turn = self._turn
        self.world.after(delay_ms, lambda: action() if turn == self._turn else None)

    # ------------------------------------------------------------ what it hears

    @property
    def _cluster(self) -> Cluster:
        assert self.cluster is not None
        return self.cluster

    def _views(self) -> list[tuple[SimSentinel, Master]]:
        """The sentinels that answer, with the highest config epoch first."""
        watching = self._cluster.watching(self._cluster.master_names[self.address])
        answering = (
            (one, master)
            for one, master in watching.items()
            if one.runs and self.network.connects(self.address.host, one.address.host)
        )
        return sorted(answering, key=lambda view: (-view[1].config_epoch, view[1].current_address == view[1].address))

    def _vote(self, master: Master) -> Vote:
        return Vote(
            master=master.current_address,
            config_epoch=master.config_epoch,
            sentinels=1 + len(master.peers),
            configured=len(self._cluster.sentinels),
            replicas=len(master.replicas),
            members=frozenset(master.replicas),
            durable=self._cluster.extras.confirmations(master.name),
            leader_epoch=master.leader_epoch,
        )

    def _standing(self, sentinel: SimSentinel, master: Master) -> Standing:
        observed = sentinel.engine.observations.servers[master.name, master.address]
        return Standing(
            address=self.address,
            silent_s=(sentinel.clock_ms() - observed.last_ok_at_ms) / 1000,
            down_after_ms=master.settings.down_after_ms,
            failing_over=master.failover is not None,
            paused=is_paused(sentinel, master.name),
            replicas=tuple(self._replica(sentinel, master, one) for one in master.replicas if one != self.address),
            durable=self._cluster.extras.confirmations(master.name),
            config_epoch=master.config_epoch,
        )

    def _replica(self, sentinel: SimSentinel, master: Master, address: Address) -> Replica:
        """From its own INFO if it answers, and otherwise from the sentinel."""
        is_down, server = master.replicas[address].s_down, self._cluster.servers.get(address)
        drained = is_drained(sentinel.engine.state, address, sentinel.clock_ms())
        observed = sentinel.engine.observations.servers[master.name, address]
        s = situation_at(sentinel.engine.state, sentinel.engine.observations, sentinel.clock_ms())
        lagging = is_lagging(s, master, observed)
        here, there = self.address.host, address.host
        opens = self.network.connects(here, there) and self.network.opens(here, there)
        if server is not None and server.responds and opens and not is_down:
            info = server.info()
            was_linked = server.master is not None and not info.master_link_up and info.master_link_down_ms >= 0
            return Replica(
                address=address,
                is_master=server.master is None,
                follows=server.master,
                is_reached=observed.command.open,
                linked=bool(info.master_link_up),
                heard_at_s=(self.world.now_ms - info.master_silent_ms) / 1000 if info.master_link_up else None,
                unlinked_s=info.master_link_down_ms // 1000 if was_linked else None,
                priority=server.priority,
                point=Point(info.replid or "", info.repl_offset or 0),
                replid2=server.stream.former,
                has_keys=bool(info.keys),
                loading=server.loading,
                loading_left_s=_loading_left_s(server),
                full_sync=server.syncing,
                drained=drained,
                lagging=lagging,
            )
        away = is_down or not observed.command.open
        linked = not away and bool(observed.master_link_up)
        was_linked = observed.master_link_down_ms > 0 and not (linked or away)
        return Replica(
            address=address,
            answers=False,
            is_unconnectable=not (opens or away) and sentinel.clock_ms() - observed.last_ok_at_ms <= ALIVE_MS,
            linked=linked,
            unlinked_s=observed.master_link_down_ms // 1000 if was_linked else None,
            priority=observed.priority,
            reported_offset=observed.repl_offset,
            drained=drained,
            wiped=is_wiped(master, observed) and reaches_majority(s, master),
            lagging=lagging,
            away_s=(sentinel.clock_ms() - observed.last_ok_at_ms) / 1000 if away else None,
        )


def _loading_left_s(server: FakeServer) -> int:
    if server.load is None:
        return 0
    elapsed_ms = server.world.now_ms - server.load.began_ms
    return at_least_left_s((server.load.length_ms - elapsed_ms) // 1000, elapsed_ms // 1000)
