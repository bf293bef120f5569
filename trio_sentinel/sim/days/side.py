"""One side of a day: the deployment with stock sentinels or with ours, from the morning until nothing more changes."""

from __future__ import annotations

import random
from collections.abc import Callable
from itertools import pairwise
from typing import Final

from attrs import frozen

from trio_sentinel.model.diagnosis.explain import outlook
from trio_sentinel.model.engine import Engine
from trio_sentinel.model.events import Abort, Event, FailoverAborted, MasterSwitched, PromotionSent
from trio_sentinel.model.observations import NEVER_MS
from trio_sentinel.sim.days.client import NAME, WRITE_MS, Acknowledged, Client, PooledClient
from trio_sentinel.sim.days.day import Day, SetUp
from trio_sentinel.sim.days.faults import Schedule, named_master
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, GroundTruth, SimSentinel, Write
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.meter.truth import is_reachable
from trio_sentinel.sim.properties import durable, loss_reports
from trio_sentinel.sim.search.durability import judge_writes
from trio_sentinel.sim.search.report import OUTAGE_MS, Report, checking, fill, found
from trio_sentinel.sim.search.runs import CLIENTS, WARM_UP_MS, add_sentinels, add_servers
from trio_sentinel.sim.search.server_setup import set_up_servers

MORNING_MS, MORNING_WRITE_MS = 60_000, 2000
"""Before the sentinels start, the servers get writes, so that dumps have different ages."""
STEP_MS: Final = 1000
STABLE_MS: Final = 4000
"""How long writes must have succeeded before a side may end, besides some fsyncs."""
NOTICED_MS: Final = 3000
"""How long a sentinel needs to act on a fault, besides `down-after-milliseconds`."""
IDLE_MS: Final = 25_000
"""Stock marks a master that reports the role of a replica as down 20 s later than a silent one. It has no longer wait
while it agrees on nothing."""
ACKNOWLEDGED_MS: Final = 3000
"""A replica that the master has not heard for this long does not replicate."""
SHARED_CAUSES = LOADING, NO_SENTINEL = "the master is loading", "no sentinel runs"
"""These delay both sides."""


@frozen(kw_only=True)
class Wait:
    """A second in which the named master accepted no writes, or was about to be replaced."""

    at_ms: int
    faults: str
    """Those that hit last."""
    cause: str
    """One of `SHARED_CAUSES`, or in the words of our sentinels. It never decides a verdict."""
    awaits_confirmed: bool = False
    """As in `Outcome`."""


@frozen(kw_only=True)
class Outcome:
    """The ground truth of one side."""

    report: Report
    ended_at_ms: int
    is_writable: bool
    """Whether the client writes to the named master at the end."""
    has_split_brain: bool
    """Whether the named master accepts writes at the end, but the client writes to one in a minority partition."""
    faults_left: int
    """How many still wait for a master."""
    served_at_ms: tuple[int, ...]
    """The times of the writes since the warm-up, without those that a replaced master accepted in vain."""
    confirmed_at_ms: tuple[int, ...]
    """Those of them for which WAIT would have succeeded."""
    replicas: int
    """How many replicas acknowledge the master's writes at the end."""
    lost_at_ms: tuple[int, ...]
    """The times of the writes that the named master lacks."""
    gone_at_ms: tuple[int, ...]
    """The same if there is a master, and otherwise those that the best server or file lacks."""
    abandoned_at_ms: tuple[int, ...]
    """Those of them whose master was replaced while its process was dead."""
    partitioned_at_ms: tuple[int, ...]
    """Those of them whose master was replaced while it lived, and most sentinels could not reach it."""
    promoted_at_ms: int
    """When the last replica was promoted; NEVER_MS if none was."""
    has_refused_replicas: bool
    """Whether a leader has found no replica to promote."""
    kept_at_ms: tuple[int, ...]
    """The times of the writes that the master has, or, if there is none, the best server or file."""
    awaits_confirmed: bool
    """Whether a confirmed write is only on servers that are down, loading or unreachable."""
    waits: tuple[Wait, ...]

    def outages(self, until_ms: int) -> list[tuple[int, int]]:
        """The beginning and the end of each. A side that has ended earlier stays as it was."""
        return _gaps(self.served_at_ms if self.is_writable else (*self.served_at_ms, until_ms))

    def unconfirmed(self, until_ms: int) -> list[tuple[int, int]]:
        """The outages of an application that needs a replica to confirm its writes."""
        return _gaps(self.confirmed_at_ms if self.is_writable and self.replicas else (*self.confirmed_at_ms, until_ms))


def _gaps(times_ms: tuple[int, ...]) -> list[tuple[int, int]]:
    return [(begin + WRITE_MS, end) for begin, end in pairwise(times_ms) if end - begin > OUTAGE_MS]


class Side:
    """Plays a day with the sentinels of a set-up, or with stock ones for None."""

    def __init__(self, day: Day, set_up: SetUp | None) -> None:
        self.day, self.set_up, self.options = day, set_up, day.options_of(set_up)
        self.world = World(day.random_seed)
        self.cluster = Cluster(self.world, self.options.latency_ms)
        self.client = (PooledClient if day.follows_only_events else Client)(self.cluster)
        self.schedule = Schedule(self.cluster, day)
        self._began_ms = self._busy_at_ms = self.world.now_ms
        self._replaced_at_ms: dict[tuple[FakeServer, int], int] = {}
        """When the sentinels last replaced each process while it lived."""
        self._replaced_dead: set[tuple[FakeServer, int]] = set()
        self._replaced_partitioned: set[tuple[FakeServer, int]] = set()
        self._promoted_at_ms = NEVER_MS
        self._has_refused_replicas = False
        self._unnamed: set[Write] = set()
        """The writes to a server that the newest configuration did not name."""
        self._waits: list[Wait] = []

    def play(self, is_over: Callable[[Side], bool]) -> Outcome:
        """Run until `is_over`, or to the end of the day. An exception is the report's finding."""
        report = Report(options=self.options)
        try:
            with checking(report, self.cluster):
                self._begin()
                while self.quiet_ms < self.day.patience_ms and not is_over(self):
                    self._step()
                self._check_end()
        except Exception as error:  # a run is made to find errors of any kind
            found(error, report, self.cluster)
        fill(report, self.cluster)
        return self._outcome(report)

    def _begin(self) -> None:
        cluster, world = self.cluster, self.world
        masters = add_servers(cluster, self.options)
        set_up_servers(cluster, self.options)
        rng = random.Random(f"dumps {self.options.seed}")
        for server in cluster.servers.values():
            server.limits.output_buffer_writes = self.day.output_buffer_writes
            server.disk.saved_at_ms -= rng.randrange(MORNING_MS - 2 * MORNING_WRITE_MS)
        master = cluster.servers[masters[NAME]]
        if self.day.expiring_keys:
            master.set_expiring_keys(self.day.expiring_keys, MORNING_MS, spread_ms=self.day.patience_ms)
        for _ in range(0 if self.day.is_new else MORNING_MS // MORNING_WRITE_MS):
            self.client.write(master)
            world.run_for(MORNING_WRITE_MS)
        add_sentinels(cluster, self.options, masters)
        cluster.add_meter()
        cluster.subscribers.append(self._hear)
        self.client.begin()
        if self.day.has_second_client:
            cluster.add_writer(NAME, self.options.write_ms, f"{CLIENTS}.2")
        world.run_for(2 * WARM_UP_MS)
        if self.set_up is not None:
            durable.begin(cluster)
            cluster.checker.deadlines.begin()
            cluster.checker.availability.begin()
        self._began_ms = world.now_ms
        self.schedule.begin()

    def _step(self) -> None:
        seen = len(self.client.writes)
        self.world.run_for(STEP_MS)
        master, new = named_master(self.cluster), self.client.writes[seen:]
        self._unnamed.update(one.write for one in new if one.server is not master)
        if self._is_busy():
            self._busy_at_ms = self.world.now_ms
        if not (new and new[-1].server is master and self.schedule.has_master()):
            faults = " and ".join(sorted({fault.name for fault in self.schedule.last}))
            awaits = self._awaits_confirmed()
            self._waits.append(
                Wait(at_ms=self.world.now_ms, faults=faults, cause=self._cause(), awaits_confirmed=awaits)
            )

    def _hear(self, sentinel: SimSentinel, event: Event) -> None:
        if type(event) is MasterSwitched and (old := self.cluster.servers[event.old]).up:
            self._replaced_at_ms[old, old.life] = self.world.now_ms
        elif type(event) is PromotionSent:
            self._promoted_at_ms = self.world.now_ms
            if not is_reachable(GroundTruth(self.cluster), old := named_master(self.cluster)):
                (self._replaced_partitioned if old.up else self._replaced_dead).add((old, old.life))
        elif type(event) is FailoverAborted and event.reason is Abort.NO_GOOD_REPLICA:
            self._has_refused_replicas = True

    def _check_end(self) -> None:
        if self.set_up is not None:
            judge_writes(self.cluster, recovered=self.is_writable)
            if self.is_writable:
                loss_reports.end(self.cluster)
            for sentinel in self.cluster.each_up():
                sentinel.checker.ended(sentinel)

    # ------------------------------------------------------------ when it may end

    @property
    def quiet_ms(self) -> int:
        """The time since the last fault or repair. It is negative while one is planned."""
        return 0 if self.schedule.stopping else self.world.now_ms - self.schedule.changed_at_ms

    @property
    def is_writable(self) -> bool:
        """Whether the client writes to the named master."""
        return self._has_written(named_master(self.cluster), OUTAGE_MS)

    @property
    def has_split_brain(self) -> bool:
        """As in `Outcome`."""
        truth = GroundTruth(self.cluster)
        partitioned = (one for one in self.cluster.servers.values() if one.runs and not is_reachable(truth, one))
        is_served = self.schedule.has_master() and named_master(self.cluster).accepts_writes
        return is_served and any(self._has_written(one, OUTAGE_MS) for one in partitioned)

    def _has_written(self, master: FakeServer, length_ms: int) -> bool:
        later_ms = self.world.now_ms
        for one in reversed(self.client.writes):
            if one.server is not master or later_ms - one.write.at_ms > OUTAGE_MS:
                break
            if self.world.now_ms - (later_ms := one.write.at_ms) >= length_ms:
                return True
        return False

    @property
    def is_settled(self) -> bool:
        """Whether writes succeed, and no fault is left that could end that."""
        if self.schedule.to_come or self.quiet_ms < max(self.options.down_after_ms, STABLE_MS) + NOTICED_MS:
            return False
        stable_ms = STABLE_MS + 4 * self.day.fsync_ms
        return self.schedule.has_master() and self._has_written(named_master(self.cluster), stable_ms)

    @property
    def is_idle(self) -> bool:
        """Whether stock sentinels would do nothing more."""
        idle_ms = min(self.quiet_ms, self.world.now_ms - self._busy_at_ms)
        return idle_ms >= self.options.down_after_ms + IDLE_MS

    def _is_busy(self) -> bool:
        states = [one.engine.state for one in self.cluster.each_up()]
        return (
            any(one.up and (one.loading or one.syncing) for one in self.cluster.servers.values())
            or any(one.tilt_since_ms is not None for one in states)
            or any(one.masters[NAME].o_down or one.masters[NAME].failover is not None for one in states)
        )

    @property
    def replicas(self) -> int:
        """How many replicas acknowledge the writes of the named master."""
        master, fresh_ms = named_master(self.cluster), self.world.now_ms - ACKNOWLEDGED_MS
        return sum(one.link_up and master.heard_at_ms.get(one.address, 0) > fresh_ms for one in master.replicas())

    # ------------------------------------------------------------ the result

    def _cause(self) -> str:
        """What the leader of a failover waits for, or else the diagnosis of the best informed sentinel."""
        master = named_master(self.cluster)
        if master.up and master.loading:
            return LOADING
        serve = "serve holds the master back; " if isinstance(master, ServedServer) and master.is_waiting else ""
        if not (running := self.cluster.each_up()):
            return NO_SENTINEL
        if self.set_up is None:
            return ""

        def rank(one: SimSentinel) -> tuple[bool, bool, int]:
            view = one.engine.state.masters[NAME]
            return view.failover is not None, view.o_down, sum(not peer.s_down for peer in view.peers.values())

        sentinel = max(running, key=rank)
        engine = sentinel.engine
        assert isinstance(engine, Engine)
        view = engine.state.masters[NAME]
        if view.failover is not None:
            return f"{serve}failover: {type(view.failover.phase).__name__}"
        incident = outlook(engine.state, engine.observations, view, sentinel.clock_ms()).incident
        return serve + ("no diagnosis" if incident is None else incident.cause.code)

    def _outcome(self, report: Report) -> Outcome:
        master, servers = named_master(self.cluster), self.cluster.servers.values()
        writes = [one.write for one in self.client.writes if _holds(master, one.write) or not self._is_stale(one)]
        served = [one for one in writes if one.at_ms > self._began_ms]
        confirmed = [one for one in served if one in self.client.confirmed or one is served[-1]]  # too new to tell
        holders = [master] if self.is_writable else servers
        best = max(holders, key=lambda server: sum(_holds(server, one) for one in writes))
        gone = [one for one in self.client.writes if not _holds(best, one.write)]
        return Outcome(
            report=report,
            ended_at_ms=self.world.now_ms,
            is_writable=self.is_writable,
            has_split_brain=self.has_split_brain,
            faults_left=len(self.schedule.to_come),
            served_at_ms=(self._began_ms, *(one.at_ms for one in served)),
            confirmed_at_ms=(self._began_ms, *(one.at_ms for one in confirmed)),
            replicas=self.replicas,
            lost_at_ms=tuple(one.write.at_ms for one in self.client.writes if not master.has(one.write)),
            gone_at_ms=tuple(one.write.at_ms for one in gone),
            abandoned_at_ms=tuple(one.write.at_ms for one in gone if (one.server, one.life) in self._replaced_dead),
            partitioned_at_ms=tuple(
                one.write.at_ms for one in gone if (one.server, one.life) in self._replaced_partitioned
            ),
            promoted_at_ms=self._promoted_at_ms,
            has_refused_replicas=self._has_refused_replicas,
            kept_at_ms=tuple(one.at_ms for one in writes if _holds(best, one)),
            awaits_confirmed=self._awaits_confirmed(),
            waits=tuple(self._waits),
        )

    def _is_stale(self, one: Acknowledged) -> bool:
        """Whether it was not replicated, and its server was replaced while it lived. A write that only a crash has
        lost is not stale."""
        was_replaced = one.write.at_ms <= self._replaced_at_ms.get((one.server, one.life), 0)
        return one.write in self._unnamed or (was_replaced and one.write not in self.client.confirmed)

    def _awaits_confirmed(self) -> bool:
        servers = self.cluster.servers.values()
        reachable = [one for one in servers if is_reachable(GroundTruth(self.cluster), one) and not one.loading]
        missing = (write for write in self.client.confirmed if not any(one.has(write) for one in reachable))
        return any(_holds(one, write) for write in missing for one in servers)


def _holds(server: FakeServer, write: Write) -> bool:
    return server.has(write) if server.up else server.has_on_disk(write)
