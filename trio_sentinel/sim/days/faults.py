"""Carries out the faults of a day on one side.

A fault that is aimed at a role waits while there is no master. Otherwise it would hit the new master of the quicker
side, and only the dead one of the slower side.
"""

from __future__ import annotations

import random
from collections import Counter, deque
from collections.abc import Callable, Iterator
from typing import Final

from attrs import evolve

from trio_sentinel.model.inputs import FailoverAsked
from trio_sentinel.sim.days.client import NAME
from trio_sentinel.sim.days.day import Day, Fault, Kind, Role
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, GroundTruth, SimSentinel
from trio_sentinel.sim.fast.hardware import INSTANT, Hardware
from trio_sentinel.sim.fast.serve import ServedServer
from trio_sentinel.sim.meter.truth import is_reachable
from trio_sentinel.sim.search.faults.hosts import POWER_FAILURE
from trio_sentinel.sim.search.faults.orders import OPERATOR

VACANCY_MS: Final = 500
"""How often a fault that waits looks for a master."""
BOOT_SPREAD_MS: Final = 2000
"""Hosts that went down together do not come back at the same moment."""


def named_master(cluster: Cluster) -> FakeServer:
    """The server in the newest configuration of a running sentinel, or of any if none runs. A sentinel that is off
    may be the only one with its configuration, and the others then go on with an older one."""
    watching = cluster.watching(NAME)
    views = [view for sentinel, view in watching.items() if sentinel.up] or watching.values()
    newest = max(views, key=lambda view: (view.config_epoch, view.current_address != view.address))
    return cluster.servers[newest.current_address]


def lone_sentinels(cluster: Cluster) -> list[SimSentinel]:
    """Those on hosts without a server."""
    taken = {address.host for address in cluster.servers}
    return [one for host, one in cluster.sentinels.items() if host not in taken]


def all_hosts(cluster: Cluster) -> list[str]:
    """Those of the servers and the sentinels."""
    return list(dict.fromkeys((*(address.host for address in cluster.servers), *cluster.sentinels)))


def links(cluster: Cluster, host: str, direction: str | None = None) -> Iterator[tuple[str, str]]:
    """From and to the other hosts, or only the "incoming" or "outgoing" ones."""
    for other in all_hosts(cluster):
        if other != host and direction != "incoming":
            yield host, other
        if other != host and direction != "outgoing":
            yield other, host


class Schedule:
    """The faults that are still to come, and the repairs of the earlier ones."""

    def __init__(self, cluster: Cluster, day: Day) -> None:
        self.cluster, self.world, self.day = cluster, cluster.world, day
        self.to_come = deque(day.faults)
        self.last: tuple[Fault, ...] = ()
        """The faults that hit last."""
        self.changed_at_ms = self.world.now_ms
        """The time of the last fault or repair that has happened or is planned."""
        self.stopping: dict[FakeServer, Fault] = {}
        """The reboots and stops that wait for a switchover, or for the server's last save."""
        self._off: Counter[FakeServer] = Counter()
        """How many faults keep each host off."""
        self._sentinels_off: Counter[SimSentinel] = Counter()
        self._blocks: Counter[tuple[str, bool]] = Counter()
        self._cuts: Counter[tuple[str, str]] = Counter()
        self._stalled_until_ms: dict[FakeServer, int] = {}

    def begin(self) -> None:
        """Give the hosts their hardware, and plan the first fault."""
        for server in self.cluster.servers.values():
            self._equip(server, self.day.hardware)
        self._later(self.to_come[0].after_ms, self._hit)

    def has_master(self) -> bool:
        """Whether the named master runs as one, most sentinels reach it, and none is about to replace it."""
        server = named_master(self.cluster)
        views = (one.engine.state.masters[NAME] for one in self.cluster.each_up())
        if any(view.failover is not None and view.current_address == server.address == view.address for view in views):
            return False
        is_ready = server.master is None and not server.loading and not self._off[server]
        return is_ready and is_reachable(GroundTruth(self.cluster), server)

    def _later(self, delay_ms: int, action: Callable[..., None], *arguments: object) -> None:
        self.changed_at_ms = max(self.changed_at_ms, self.world.now_ms + delay_ms)
        self.world.after(delay_ms, action, *arguments)

    def _hit(self) -> None:
        if not (self.day.is_exact or self.has_master()):
            self.world.after(VACANCY_MS, self._hit)
            return
        self.changed_at_ms = max(self.changed_at_ms, self.world.now_ms)
        faults = [self.to_come.popleft()]
        while self.to_come and not self.to_come[0].after_ms:
            faults.append(self.to_come.popleft())
        self.last = tuple(faults)
        aimed = [(one, self._hosts(one.role, one), self._hosts(one.stays_off, one)) for one in faults]
        for fault, servers, staying_off in aimed:
            lone = self._lone_sentinels(fault)
            hosts = [one.address.host for one in servers] + [one.address.host for one in lone]
            self.cluster.note(f"{fault.text}: {', '.join(hosts) or 'no such host'}")
            for server in servers:
                its = evolve(fault, length_ms=None) if server in staying_off else fault
                if fault.only != "sentinel":
                    ACTIONS[fault.kind](self, server, its)
                else:
                    for sentinel in self._sentinels(server):
                        self._hit_sentinel(sentinel, its)
            for sentinel in lone:
                self._hit_sentinel(sentinel, fault)
        if self.to_come:
            self._later(self.to_come[0].after_ms, self._hit)

    def _hosts(self, role: Role | None, fault: Fault) -> list[FakeServer]:
        """Those that are on, each by its server."""
        master = named_master(self.cluster)
        replicas = [one for one in self.cluster.servers.values() if one is not master]
        replicas = [one for one in replicas if self.day.is_exact or not self._off[one]]
        one = [replicas[fault.replica % len(replicas)]] if replicas else []
        roles = {Role.MASTER: [master], Role.REPLICA: one, Role.REPLICAS: replicas, Role.ALL: [master, *replicas]}
        return [] if role is None else roles.get(role, [])

    def _lone_sentinels(self, fault: Fault) -> list[SimSentinel]:
        lone = lone_sentinels(self.cluster)
        if fault.role is Role.SENTINEL:
            return lone[fault.sentinel :][:1]
        hits_sentinels = fault.only == "sentinel" if fault.only else fault.kind in (Kind.REBOOT, Kind.POWER_FAILURE)
        return lone if fault.role is Role.ALL and hits_sentinels else []

    def _sentinels(self, server: FakeServer, fault: Fault | None = None) -> list[SimSentinel]:
        """The one on its host, if there is one and `fault` does not spare it."""
        sentinel = self.cluster.sentinels.get(server.address.host)
        return [] if sentinel is None or (fault is not None and fault.only == "server") else [sentinel]

    def _dice(self, server: FakeServer) -> random.Random:
        """The same on both sides. Run IDs decide between equal replicas."""
        return random.Random(f"{self.day.random_seed} {server.address} {server.life}")

    def _repair_later(self, fault: Fault, action: Callable[..., None], *arguments: object) -> None:
        if fault.length_ms is not None:
            self._later(fault.length_ms, action, *arguments)

    # ------------------------------------------------------------ processes and hosts

    def _crash(self, server: FakeServer, fault: Fault) -> None:
        if server.up:
            server.kill()
            self._finish_stop(server)
        for sentinel in self._sentinels(server) if fault.with_sentinel else ():
            sentinel.crash()
        self._repair_later(fault, self._start, server, fault)

    def _start(self, server: FakeServer, fault: Fault) -> None:
        if self._off[server]:
            return
        for sentinel in self._sentinels(server):
            self._start_sentinel(sentinel)
        if not server.up:
            self.cluster.note(f"{server.address.host} starts")
            if fault.loses_replicaof:
                server.configured_master = None
            server.restart(
                f"{self._dice(server).getrandbits(160):040x}",
                empty=fault.loses_files or not self.day.has_volumes,
                loading_ms=fault.loading_ms,
                unsaved=fault.loses_writes,
            )

    def _hit_sentinel(self, sentinel: SimSentinel, fault: Fault) -> None:
        def start() -> None:
            self._sentinels_off[sentinel] -= 1
            self._start_sentinel(sentinel)

        if fault.kind is Kind.PARTITION:
            self._isolate(sentinel.address.host, fault)
        elif fault.kind is Kind.STALL:
            sentinel.freeze(None)
            self._repair_later(fault, sentinel.thaw, sentinel.life)
        else:
            self._sentinels_off[sentinel] += 1
            _end_sentinel(sentinel, fault.kind)
            self._repair_later(fault, start)

    def _start_sentinel(self, sentinel: SimSentinel) -> None:
        if not self._sentinels_off[sentinel]:
            sentinel.start()

    def _take_host_down(self, server: FakeServer, fault: Fault) -> list[SimSentinel]:
        """Returns the sentinel that goes down with it, if any."""
        server.host_up = False
        for sentinel in (sentinels := self._sentinels(server, fault)):
            self._sentinels_off[sentinel] += 1
            _end_sentinel(sentinel, fault.kind)
        return sentinels

    def _shut_down(self, server: FakeServer, fault: Fault) -> None:
        def shut_down() -> None:
            if fault.saves and server.runs:
                server.save()
            server.shut_down(lambda: self._finish_stop(server))

        if not self._off[server]:
            self._off[server] += 1
            self.stopping[server] = fault
            if isinstance(server, ServedServer) and server.up:
                server.step_down(shut_down)
            else:
                shut_down()

    def _finish_stop(self, server: FakeServer) -> None:
        """The server has exited, or another fault has ended it meanwhile."""
        if (fault := self.stopping.pop(server, None)) is not None:
            self.cluster.note(f"{server.address.host} has shut down")
            self._plan_boot(server, fault, self._take_host_down(server, fault) if fault.kind is Kind.REBOOT else [])

    def _cut_power(self, server: FakeServer, fault: Fault) -> None:
        self._off[server] += 1
        self.cluster.coverage[POWER_FAILURE] += 1
        server.kill(with_host=True)
        sentinels = self._take_host_down(server, fault)
        self._finish_stop(server)
        self._plan_boot(server, fault, sentinels)

    def _plan_boot(self, server: FakeServer, fault: Fault, sentinels: list[SimSentinel]) -> None:
        def boot() -> None:
            self._off[server] -= 1
            self._sentinels_off.subtract(sentinels)
            self._start(server, fault)

        if fault.length_ms is not None:
            late_ms = 0 if self.day.is_exact else self._dice(server).randrange(BOOT_SPREAD_MS)
            self._later(fault.length_ms + late_ms, boot)

    def _stall(self, server: FakeServer, fault: Fault) -> None:
        def thaw(life: int) -> None:
            if server.up and server.life == life and self.world.now_ms >= self._stalled_until_ms[server]:
                server.thaw()

        assert fault.length_ms is not None
        if server.up:
            until_ms = self.world.now_ms + fault.length_ms
            server.frozen, server.touched_at_ms = True, self.world.now_ms
            self._stalled_until_ms[server] = max(until_ms, self._stalled_until_ms.get(server, 0))
            self._later(fault.length_ms, thaw, server.life)
        for sentinel in self._sentinels(server) if fault.with_sentinel else ():
            sentinel.freeze(fault.length_ms)

    def _request_failover(self, server: FakeServer, fault: Fault) -> None:
        for sentinel in self.cluster.each_up()[-1:]:
            sentinel.ask(lambda request: FailoverAsked(request, NAME, False, OPERATOR))

    # ------------------------------------------------------------ disks and limits

    def _equip(self, server: FakeServer, hardware: Hardware) -> None:
        server.hardware = hardware
        for sentinel in self._sentinels(server):
            sentinel.hardware = hardware if self.day.shares_disk else INSTANT

    def _rewrite(self, server: FakeServer, fault: Fault) -> None:
        if server.runs and not (server.loading or server.rewrites_aof):
            server.rewrite_aof()
            server.save()

    def _slow_down(self, server: FakeServer, fault: Fault) -> None:
        self._equip(server, evolve(self.day.hardware, fsync_ms=max(fault.fsync_ms, self.day.hardware.fsync_ms)))

    def _fill_clients(self, server: FakeServer, fault: Fault) -> None:
        server.limits.at_maxclients = True

    def _fill_memory(self, server: FakeServer, fault: Fault) -> None:
        def free() -> None:
            self.cluster.note(f"{server.address.host} has memory again")
            server.limits.above_maxmemory = False

        server.limits.above_maxmemory = True
        self._repair_later(fault, free)

    # ------------------------------------------------------------ the network

    def _partition(self, server: FakeServer, fault: Fault) -> None:
        self._isolate(server.address.host, fault)

    def _isolate(self, host: str, fault: Fault) -> None:
        def change(by: int) -> None:
            self._cuts.update(dict.fromkeys(links(self.cluster, host, fault.drops), by))
            self.cluster.cut.clear()
            self.cluster.cut.update(+self._cuts)
            if by < 0:
                self.cluster.note(f"the partition of {host} ends")

        change(1)
        self._repair_later(fault, change, -1)

    def _break_link(self, server: FakeServer, fault: Fault) -> None:
        server.has_wrong_password = True
        server.lose_link()

    def _forget_connections(self, server: FakeServer, fault: Fault) -> None:
        self.cluster.network.forget_connections(server.address.host)

    def _refuse_connections(self, server: FakeServer, fault: Fault) -> None:
        """From the other hosts, but not from the client."""
        network, host = self.cluster.network, server.address.host

        def admit() -> None:
            self._blocks[host, fault.is_silent] -= 1
            if not self._blocks[host, fault.is_silent]:
                self.cluster.note(f"{host} accepts connections again")
                blocked = network.hanging if fault.is_silent else network.rejecting
                blocked.difference_update(links(self.cluster, host, "incoming"))

        self._blocks[host, fault.is_silent] += 1
        network.block_new_connections(host, all_hosts(self.cluster), silently=fault.is_silent)
        self._repair_later(fault, admit)


def _end_sentinel(sentinel: SimSentinel, kind: Kind) -> None:
    if kind in (Kind.STOP, Kind.REBOOT):
        sentinel.shut_down()
    else:
        sentinel.crash(with_host=kind is not Kind.CRASH)
    if kind not in (Kind.STOP, Kind.CRASH):
        sentinel.host_up = False


ACTIONS: Final[dict[Kind, Callable[[Schedule, FakeServer, Fault], None]]] = {
    Kind.CRASH: Schedule._crash,
    Kind.REBOOT: Schedule._shut_down,
    Kind.STOP: Schedule._shut_down,
    Kind.BROKEN_LINK: Schedule._break_link,
    Kind.FAILOVER: Schedule._request_failover,
    Kind.DEATH: Schedule._cut_power,
    Kind.POWER_FAILURE: Schedule._cut_power,
    Kind.PARTITION: Schedule._partition,
    Kind.STALL: Schedule._stall,
    Kind.SLOW_DISK: Schedule._slow_down,
    Kind.REWRITE: Schedule._rewrite,
    Kind.MAXCLIENTS: Schedule._fill_clients,
    Kind.MAXMEMORY: Schedule._fill_memory,
    Kind.FIREWALL: Schedule._forget_connections,
    Kind.NO_CONNECTIONS: Schedule._refuse_connections,
}
