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
    """The server in the newest configuration that any sentinel has."""
    views = cluster.watching(NAME).values()
    newest = max(views, key=lambda view: (view.config_epoch, view.current_address != view.address))
    return cluster.servers[newest.current_address]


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
        if not self.has_master():
            self.world.after(VACANCY_MS, self._hit)
            return
        self.changed_at_ms = max(self.changed_at_ms, self.world.now_ms)
        faults = [self.to_come.popleft()]
        while self.to_come and not self.to_come[0].after_ms:
            faults.append(self.to_come.popleft())
        self.last = tuple(faults)
        aimed = [(one, self._hosts(one.role, one), self._hosts(one.stays_off, one)) for one in faults]
        for fault, servers, staying_off in aimed:
            self.cluster.note(f"{fault.text}: {', '.join(one.address.host for one in servers) or 'no such host'}")
            for server in servers:
                ACTIONS[fault.kind](self, server, evolve(fault, length_ms=None) if server in staying_off else fault)
            if fault.role is Role.ALL and fault.kind in (Kind.REBOOT, Kind.POWER_FAILURE):
                self._restart_lone_sentinels(fault)
        if self.to_come:
            self._later(self.to_come[0].after_ms, self._hit)

    def _hosts(self, role: Role | None, fault: Fault) -> list[FakeServer]:
        """Those that are on, each by its server."""
        master = named_master(self.cluster)
        replicas = [one for one in self.cluster.servers.values() if one is not master and not self._off[one]]
        one = [replicas[fault.replica % len(replicas)]] if replicas else []
        roles = {Role.MASTER: [master], Role.REPLICA: one, Role.REPLICAS: replicas, Role.ALL: [master, *replicas]}
        return [] if role is None else roles[role]

    def _sentinel(self, server: FakeServer) -> SimSentinel:
        return self.cluster.sentinels[server.address.host]

    def _dice(self, server: FakeServer) -> random.Random:
        """The same on both sides. Run IDs decide between equal replicas."""
        return random.Random(f"{self.day.random_seed} {server.address} {server.life}")

    def _links(self, server: FakeServer) -> Iterator[tuple[str, str]]:
        """From and to the other hosts."""
        for host in self.cluster.sentinels:
            if host != server.address.host:
                yield server.address.host, host
                yield host, server.address.host

    # ------------------------------------------------------------ processes and hosts

    def _crash(self, server: FakeServer, fault: Fault) -> None:
        assert fault.length_ms is not None
        if server.up:
            server.kill()
            self._finish_stop(server)
        if fault.with_sentinel:
            self._sentinel(server).crash()
        self._later(fault.length_ms, self._start, server)

    def _start(self, server: FakeServer) -> None:
        if self._off[server]:
            return
        self._sentinel(server).start()
        if not server.up:
            self.cluster.note(f"{server.address.host} starts")
            server.restart(f"{self._dice(server).getrandbits(160):040x}", empty=not self.day.has_volumes)

    def _restart_lone_sentinels(self, fault: Fault) -> None:
        """Those on hosts without a server."""
        taken = {address.host for address in self.cluster.servers}
        for sentinel in (one for host, one in self.cluster.sentinels.items() if host not in taken):
            if fault.kind is Kind.REBOOT:
                sentinel.shut_down()
            else:
                sentinel.crash(with_host=True)
            sentinel.host_up = False
            if fault.length_ms is not None:
                self._later(fault.length_ms, sentinel.start)

    def _shut_down(self, server: FakeServer, fault: Fault) -> None:
        def shut_down() -> None:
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
            if fault.kind is Kind.REBOOT:
                self._sentinel(server).shut_down()
                server.host_up = self._sentinel(server).host_up = False
            self._plan_boot(server, fault)

    def _cut_power(self, server: FakeServer, fault: Fault) -> None:
        self._off[server] += 1
        self.cluster.coverage[POWER_FAILURE] += 1
        server.kill(with_host=True)
        self._sentinel(server).crash(with_host=True)
        self._sentinel(server).host_up = False
        self._finish_stop(server)
        self._plan_boot(server, fault)

    def _plan_boot(self, server: FakeServer, fault: Fault) -> None:
        def boot() -> None:
            self._off[server] -= 1
            self._start(server)

        if fault.length_ms is not None:
            self._later(fault.length_ms + self._dice(server).randrange(BOOT_SPREAD_MS), boot)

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
        if fault.with_sentinel:
            self._sentinel(server).freeze(fault.length_ms)

    def _request_failover(self, server: FakeServer, fault: Fault) -> None:
        for sentinel in self.cluster.each_up()[-1:]:
            sentinel.ask(lambda request: FailoverAsked(request, NAME, False, OPERATOR))

    # ------------------------------------------------------------ disks and limits

    def _equip(self, server: FakeServer, hardware: Hardware) -> None:
        server.hardware = hardware
        self._sentinel(server).hardware = hardware if self.day.shares_disk else INSTANT

    def _slow_down(self, server: FakeServer, fault: Fault) -> None:
        self._equip(server, evolve(self.day.hardware, fsync_ms=max(fault.fsync_ms, self.day.hardware.fsync_ms)))

    def _fill_clients(self, server: FakeServer, fault: Fault) -> None:
        server.limits.at_maxclients = True

    def _fill_memory(self, server: FakeServer, fault: Fault) -> None:
        def free() -> None:
            self.cluster.note(f"{server.address.host} has memory again")
            server.limits.above_maxmemory = False

        server.limits.above_maxmemory = True
        if fault.length_ms is not None:
            self._later(fault.length_ms, free)

    # ------------------------------------------------------------ the network

    def _partition(self, server: FakeServer, fault: Fault) -> None:
        def change(by: int) -> None:
            self._cuts.update(dict.fromkeys(self._links(server), by))
            self.cluster.cut.clear()
            self.cluster.cut.update(+self._cuts)
            if by < 0:
                self.cluster.note(f"the partition of {server.address.host} ends")

        change(1)
        if fault.length_ms is not None:
            self._later(fault.length_ms, change, -1)

    def _break_link(self, server: FakeServer, fault: Fault) -> None:
        server.has_wrong_password = True
        server.lose_link()

    def _forget_connections(self, server: FakeServer, fault: Fault) -> None:
        self.cluster.network.forget_connections(server.address.host)

    def _refuse_connections(self, server: FakeServer, fault: Fault) -> None:
        """From the other hosts, but not from the client."""
        self.cluster.network.block_new_connections(
            server.address.host, self.cluster.sentinels, silently=fault.is_silent
        )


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
    Kind.MAXCLIENTS: Schedule._fill_clients,
    Kind.MAXMEMORY: Schedule._fill_memory,
    Kind.FIREWALL: Schedule._forget_connections,
    Kind.NO_CONNECTIONS: Schedule._refuse_connections,
}
