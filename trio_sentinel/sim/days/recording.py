"""Turns the run of a profile into a day.

A profile's faults are programs that draw random numbers, and set traps for later. So this watches what they do to the
processes and the network until the repair, and notes each effect with the role that its host had at that moment.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from contextlib import suppress
from typing import Any, Final

from attrs import define, evolve

from trio_sentinel.sim.days.client import NAME
from trio_sentinel.sim.days.day import Day, Fault, Kind, Role, SetUp
from trio_sentinel.sim.days.faults import all_hosts, links, lone_sentinels, named_master
from trio_sentinel.sim.days.saved import OPTIONS, PLAIN, SavedDay
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel
from trio_sentinel.sim.fast.following_client import add_following_client
from trio_sentinel.sim.fast.persistence import Dump
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.search.options import Options
from trio_sentinel.sim.search.report import Report, checking, past_findings
from trio_sentinel.sim.search.runs import CLIENTS, WARM_UP_MS, play, populate

RECORDED: Final = frozenset(
    {
        *("kill server", "power off server", "freeze server", "server loses data", "older file", "quick restart"),
        *("death in synchronisation", "cold start", "replica restarts as master", "master restarts with older data"),
        *("long load", "process crash", "reboot", "power failure", "crash sentinel", "power off sentinel"),
        *("freeze sentinel", "isolate host", "brief partition", "partition", "full listen queue", "operator failover"),
        "host death",
    }
)
"""The faults whose effects a day can express. Of any other, it has at most the restarts and the isolated hosts."""
ENDINGS: Final = {
    (True, True): Kind.STOP,
    (True, False): Kind.REBOOT,
    (False, True): Kind.CRASH,
    (False, False): Kind.POWER_FAILURE,
}
"""By whether the exit was clean, and whether the host is still up."""


def record(options: Options) -> tuple[SavedDay, list[str]]:
    """The day of a run, and what it leaves out. It may have no faults."""
    cluster, report = Cluster(World(options.seed), options.latency_ms), Report(options=options)
    with past_findings(), checking(report, cluster):
        populate(cluster, options)
        add_following_client(cluster, NAME, options.seed, f"{CLIENTS}.1")
        recorder = Recorder(cluster)
        with suppress(Exception):  # the error that ends a run is its finding, and the faults until then are wanted
            recorder.watch(play(cluster, options, report))
    happened = {name.removeprefix("fault ") for name in cluster.coverage if name.startswith("fault ")}
    unsaved = {"other masters": options.masters > 1, "host names": options.named, "the migration": options.cutover_ms}
    left_out = sorted((happened - RECORDED) | recorder.left_out) + [name for name, has in unsaved.items() if has]
    kept = evolve(PLAIN, **{name: getattr(options, name) for name in OPTIONS})
    set_up: SetUp = "serve" if options.serve else "default"
    if options.is_recommended:
        set_up, kept = "durable" if options.durable else "available", evolve(kept, shares_hosts=True, durable=0)
    faults = tuple(recorder.faults(2 * WARM_UP_MS if options.durable else WARM_UP_MS))
    day = Day(
        options=kept,
        hardware=options.hardware,
        faults=faults,
        has_second_client=True,
        is_new=True,
        is_exact=True,
        shares_disk=options.fsync_ms > 0,
    )
    return SavedDay(day=day, set_up=set_up), left_out


@define(eq=False)
class Effect:
    """A fault, as far as it has been seen."""

    fault: Fault
    host: str
    at_ms: int
    counts_from_ms: int
    """The length of a clean stop begins at the exit."""

    def add(self, **values: Any) -> None:
        self.fault = evolve(self.fault, **values)


class Recorder:
    """Looks at a cluster every millisecond, and changes nothing in it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.world = cluster, cluster.world
        self.left_out: set[str] = set()
        self._began_ms = self.world.now_ms
        self._servers = [one for one in cluster.servers.values() if cluster.master_names[one.address] == NAME]
        self._hosts = list(dict.fromkeys((*(one.address.host for one in self._servers), *cluster.sentinels)))
        self._effects: list[Effect] = []
        self._open: dict[Hashable, Effect] = {}
        self._exits: dict[FakeServer, tuple[Effect, Dump | None, bool]] = {}
        """Of each server that is down: the fault, its file at the exit, and whether it was a replica."""
        self._cut: set[tuple[str, str]] = set()
        self._failovers = 0

    def watch(self, phases: Iterator[int]) -> None:
        """Run the phases until the repair."""
        for length_ms in phases:
            for _ in range(length_ms):
                self.world.run_for(1)
                for server in self._servers:
                    self._look_at_server(server)
                for sentinel in self.cluster.sentinels.values():
                    self._look_at_sentinel(sentinel)
                self._look_at_network()
                self._look_at_operators()
                if self.cluster.is_repaired:
                    return

    def faults(self, warm_up_ms: int) -> Iterator[Fault]:
        """In their order. The two processes of a host, or the two directions of a partition, become one fault if they
        begin and end together."""
        merged: dict[Hashable, Effect] = {}
        for effect in self._effects:
            fault = effect.fault
            if fault.kind is Kind.STALL and fault.length_ms is None:
                effect.add(length_ms=self.world.now_ms - effect.at_ms)
            has_halves = fault.kind in (Kind.REBOOT, Kind.POWER_FAILURE, Kind.PARTITION)
            key = (effect.host, fault.kind, effect.counts_from_ms, fault.length_ms) if has_halves else effect
            if merged.setdefault(key, effect) is not effect:
                merged[key].add(only=None, drops=None)
        last_ms = self._began_ms + warm_up_ms
        for effect in merged.values():
            yield evolve(effect.fault, after_ms=max(0, effect.at_ms - last_ms))
            last_ms = effect.at_ms

    def _begin(self, host: str, kind: Kind, **more: Any) -> Effect:
        master = self._servers[0]
        with suppress(KeyError, ValueError):  # an operator may have removed the master, or given it a foreign address
            master = named_master(self.cluster)
        replicas = [one.address.host for one in self._servers if one is not master]
        if host == master.address.host:
            fault = Fault(kind=kind, role=Role.MASTER, **more)
        elif host in replicas:
            fault = Fault(kind=kind, role=Role.REPLICA, replica=replicas.index(host), **more)
        else:
            index = lone_sentinels(self.cluster).index(self.cluster.sentinels[host])
            fault = Fault(kind=kind, role=Role.SENTINEL, sentinel=index, drops=more.get("drops"))
        self._effects.append(Effect(fault, host, self.world.now_ms, self.world.now_ms))
        return self._effects[-1]

    def _track(self, host: str, what: str, holds: bool, kind: Kind, **more: Any) -> None:
        """A fault lasts for as long as a condition holds."""
        if holds and (host, what) not in self._open:
            self._open[host, what] = self._begin(host, kind, **more)
        elif not holds and (effect := self._open.pop((host, what), None)) is not None:
            effect.add(length_ms=self.world.now_ms - effect.counts_from_ms)

    def _look_at_server(self, server: FakeServer) -> None:
        host, served = server.address.host, server if isinstance(server, ServedServer) else None
        is_off = not (server.up or (served is not None and served.is_waiting))
        kind = ENDINGS[server.saves_at_exit, server.host_up]
        only = "server" if host in self.cluster.sentinels and not server.host_up else None
        if is_off and server not in self._exits and (stop := self._open.get((host, "stop"))) is not None:
            stop.counts_from_ms = self.world.now_ms
            if server.saves_at_exit:  # otherwise another fault has ended it first
                stop.add(kind=kind, only=only)
                self._open[host, "exit"] = self._open.pop((host, "stop"))
        if not is_off:
            self._track(host, "stop", served is not None and served.is_stepping_down, Kind.STOP)
        self._track(host, "exit", is_off, kind, only=only)
        self._track(host, "stall", server.frozen, Kind.STALL)
        self._track(host, "queue", host in self.cluster.network.full, Kind.NO_CONNECTIONS, is_silent=True)
        if is_off:
            self._exits[server] = self._open[host, "exit"], server.disk.file, server.master is not None
        elif server.up and server in self._exits:
            effect, before, was_replica = self._exits.pop(server)
            file = server.disk.file
            effect.add(
                loading_ms=0 if server.load is None else server.load.length_ms,
                loses_files=file is None and before is not None,
                loses_writes=max(0, before.data.offset - file.data.offset) if before and file else 0,
                loses_replicaof=was_replica and server.master is None and served is None,
            )

    def _look_at_sentinel(self, sentinel: SimSentinel) -> None:
        host, kind = sentinel.address.host, ENDINGS[not sentinel.was_killed, sentinel.host_up]
        self._track(host, "sentinel's exit", not sentinel.up, kind, only="sentinel")
        self._track(host, "sentinel's stall", sentinel.frozen, Kind.STALL, only="sentinel")

    def _look_at_network(self) -> None:
        if self._cut == self.cluster.cut:
            return
        self._cut, hosts = set(self.cluster.cut), set(all_hosts(self.cluster))
        unexplained = {pair for pair in self._cut if set(pair) <= set(self._hosts)}
        for host in self._hosts:
            for direction in ("incoming", "outgoing"):
                its = set(links(self.cluster, host, direction))
                self._track(host, direction, its <= self._cut, Kind.PARTITION, drops=direction)
                if its <= self._cut:
                    unexplained -= its
        if unexplained:
            self.left_out.add("partitions that isolate no single host")
        if any(not set(pair) <= hosts for pair in self._cut):
            self.left_out.add("partitions of clients")

    def _look_at_operators(self) -> None:
        if self._failovers < self.cluster.coverage["fault operator failover"]:
            self._failovers += 1
            self._begin(self._hosts[0], Kind.FAILOVER).add(role=Role.MASTER, replica=0)
