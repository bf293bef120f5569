"""What must happen in time: a lost connection is opened again ("reconnect"), a master does not stay objectively down
when the reports are gone (12), the next replica is reconfigured when one dies during its synchronisation ("next
replica"), and clients that are paused for a coordinated failover continue ("writers").

The time counts only while nothing prevents it: no network fault, no fault of one of the two processes, no TILT.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import TYPE_CHECKING, Any, Final

from attrs import frozen

from trio_sentinel.model import events as e
from trio_sentinel.model.effects import UnpauseWriters
from trio_sentinel.model.observations import PeerObservation, ServerObservation
from trio_sentinel.model.state import Master, Reconf, ReconfiguringReplicas, SendingPromotion
from trio_sentinel.model.values import Address
from trio_sentinel.sim.properties.broken import MISDIRECTED, abstain, require
from trio_sentinel.sim.properties.detection import down_reports

if TYPE_CHECKING:
    from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
    from trio_sentinel.sim.fast.network import Process
    from trio_sentinel.sim.properties.records import ReplayedSentinel

LOOK_EVERY_MS: Final = 1000
SLACK_MS: Final = 3000
"""Covers the network's delay, clocks that are 2 % slow, PINGs once a second, and checks once a second."""
RELEASE_MS: Final = 100
"""How long UNPAUSE takes, besides the network's delay."""
UNREACHED: Final = "a fault blocks the command"
ENDS: Final = frozenset({e.FailoverAborted, e.MasterReset, e.MasterRemoved})
"""Events after which the sentinel has forgotten a coordinated failover."""


@frozen
class Wait:
    """Something that is missing now."""

    key: Hashable
    """Identifies what is missing. The time counts from the first check with this key."""
    limit_ms: int
    number: str
    what: str


class Deadlines:
    """Checks all our sentinels once a second."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self._since_ms: dict[Hashable, int] = {}

    def begin(self) -> None:
        self.cluster.world.every(LOOK_EVERY_MS, self._look)

    def _look(self) -> None:
        now_ms, since_ms = self.cluster.world.now_ms, dict[Hashable, int]()
        for sentinel in self.cluster.each_up():
            if sentinel.kind != "ours" or sentinel.frozen or sentinel.engine.state.tilt_since_ms is not None:
                if sentinel.kind == "ours":
                    for number in ("reconnect", "12"):
                        abstain(number, "the sentinel is frozen or in TILT")
                continue
            for wait in (*self._unconnected(sentinel), *self._outdated(sentinel), *self._held_up(sentinel)):
                key = sentinel.name, sentinel.life, wait.key
                since_ms[key] = began_ms = self._since_ms.get(key, now_ms)
                waited_ms = now_ms - began_ms
                require(waited_ms <= wait.limit_ms, wait.number, f"{sentinel.name} {wait.what} for {waited_ms} ms")
        self._since_ms = since_ms

    # ------------------------------------------------------------ connections

    def _unconnected(self, sentinel: SimSentinel) -> Iterator[Wait]:
        """Connections that could be open. A hanging attempt ends after fifteen seconds, or after half of
        `down-after-milliseconds`, and the next one succeeds."""
        observations, timing = sentinel.engine.observations, sentinel.engine.state.timing
        minimum_ms = timing.min_link_reconnect_period_ms
        known: list[ServerObservation | PeerObservation]
        known = [*observations.servers.values(), *observations.peers.values()]
        for observed in known:
            if observed.command.open:
                continue
            process = self.cluster.network.processes.get(sentinel.place_of(observed.address))
            if process is not None and self._reaches(sentinel, process):
                yield Wait(
                    key=(observed.link, process.address, process.life, observed.command.opened_at_ms),
                    limit_ms=max(minimum_ms, observed.down_after_ms // 2) + SLACK_MS,
                    number="reconnect",
                    what=f"has had no connection to {process.address}, which is reachable,",
                )

    def _reaches(self, sentinel: SimSentinel, process: Process) -> bool:
        server = self.cluster.servers.get(process.address)
        is_full = server is not None and server.limits.is_full(self.cluster.world.now_ms)
        well = process.up and process.host_up and not process.frozen and not is_full
        return well and self.cluster.network.is_clear(sentinel.address.host, process.address.host)

    # ------------------------------------------------------------ opinions

    def _outdated(self, sentinel: SimSentinel) -> Iterator[Wait]:
        """Property 12: masters that are still objectively down although there are not enough reports."""
        state = sentinel.engine.state
        for master in state.masters.values():
            if master.o_down and (agreed := down_reports(sentinel, state, master)) < master.settings.quorum:
                yield Wait(
                    key=(master.name, master.o_down_since_ms),
                    limit_ms=0,
                    number="12",
                    what=f"has kept {master.name} objectively down with {agreed} reports",
                )

    # ------------------------------------------------------------ replicas

    def _held_up(self, sentinel: SimSentinel) -> Iterator[Wait]:
        """Masters with a replica that died during its synchronisation. The others wait until it is marked as down."""
        for master in sentinel.engine.state.masters.values():
            dead = self._dead_in_synchronisation(master)
            if any(one.host in self.cluster.network.names.misdirected for one in dead):
                abstain("next replica", MISDIRECTED)
            elif dead and self._has_room(sentinel, master, len(dead)):
                yield Wait(
                    key=(master.name, master.failover_epoch, dead),
                    limit_ms=master.settings.down_after_ms + SLACK_MS,
                    number="next replica",
                    what=f"has reconfigured no replica of {master.name} since {', '.join(map(str, dead))} died,",
                )

    def _dead_in_synchronisation(self, master: Master) -> tuple[Address, ...]:
        servers = self.cluster.servers
        return tuple(
            address
            for address, replica in master.replicas.items()
            if replica.reconf is Reconf.IN_PROGRESS and address in servers and not servers[address].up
        )

    def _has_room(self, sentinel: SimSentinel, master: Master, dead: int) -> bool:
        """Whether another replica could be reconfigured at the same time as the living ones."""
        running = master.failover
        if running is None or not isinstance(running.phase, ReconfiguringReplicas) or not running.phase.published:
            return False
        if master.leader_epoch > running.epoch:
            return False  # the rest is done by a newer leader
        busy = sum(replica.being_reconfigured for replica in master.replicas.values()) - dead
        observations = sentinel.engine.observations.servers
        return busy < master.settings.parallel_syncs and any(
            replica.reconf is Reconf.NONE
            and address != running.promoted
            and observations[master.name, address].command.open
            for address, replica in master.replicas.items()
        )

    # ------------------------------------------------------------ writers

    def ended(self, sentinel: SimSentinel, replayed: ReplayedSentinel, event: Any) -> None:
        """One of ENDS happens; `replayed` has the state before it. If the master was not ordered to hand over yet, its
        clients must be released."""
        master = replayed.master(event)
        phase = None if master.failover is None else master.failover.phase
        if not isinstance(phase, SendingPromotion) or phase.paused_at_ms is None:
            return
        server, now_ms = self.cluster.servers.get(master.address), self.cluster.world.now_ms
        if server is None or server.old:
            abstain("writers", "the server is too old for UNPAUSE")
            return  # nothing ends the pause of an old server, which is short, before its time
        is_late = UnpauseWriters in self.cluster.network.late
        if is_late or not self._obeys(sentinel, server) or not sentinel.is_connected(master.link()):
            abstain("writers", UNREACHED)
            return
        paused_at_ms = now_ms - (sentinel.clock_ms() - phase.paused_at_ms)
        if server.held_at_ms is None or server.held_at_ms >= paused_at_ms:  # an older pause may hold up the order
            sent_ms = now_ms + self.cluster.network.latency_ms[1]
            late_ms = sent_ms + self.cluster.network.latency_ms[1] + RELEASE_MS
            self.cluster.coverage["writes are about to be unpaused"] += 1
            self.cluster.world.at(late_ms, self._released, sentinel, sentinel.life, server, server.life, sent_ms)

    def _obeys(self, sentinel: SimSentinel, server: FakeServer) -> bool:
        return server.obeys and server.touched_at_ms < self.cluster.world.now_ms and self._reaches(sentinel, server)

    def _released(self, sentinel: SimSentinel, life: int, server: FakeServer, its_life: int, sent_ms: int) -> None:
        if (sentinel.life, server.life) != (life, its_life) or not self._obeys(sentinel, server):
            abstain("writers", UNREACHED)
            return
        held_at_ms = server.held_at_ms
        held = server.paused and held_at_ms is not None and held_at_ms <= sent_ms
        require(not held, "writers", f"{sentinel.name} left the clients of {server.address} paused")
