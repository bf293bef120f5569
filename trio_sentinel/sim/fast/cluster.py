"""The sentinels, the servers and the clients that write. Everything random comes from one generator, so the same seed
gives the same run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from attrs import Factory, define, frozen

from trio_sentinel.model.events import Event, FailoverStarted, MasterSwitched, TiltEntered
from trio_sentinel.model.settings import ExtraSettings, GlobalSettings, MasterSettings
from trio_sentinel.model.situation import MANY_MASTERS
from trio_sentinel.model.snapshot import MasterSnapshot, Snapshot
from trio_sentinel.model.state import FailoverMode, Master
from trio_sentinel.model.values import Address, RunId
from trio_sentinel.model.values import Origin as Requester
from trio_sentinel.sim.fast.network import Network
from trio_sentinel.sim.fast.sentinel import SimSentinel
from trio_sentinel.sim.fast.server import FakeServer, Write
from trio_sentinel.sim.fast.stock_sentinel import StockSentinel
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.meter.recorder import SAMPLE_MS, Meter
from trio_sentinel.sim.meter.records import Origin
from trio_sentinel.sim.properties.checker import Checker
from trio_sentinel.sim.properties.stock import StockChecker
from trio_sentinel.sim.properties.strangers import stays_the_master
from trio_sentinel.sim.stock.state import Flavour

__all__ = ["Cluster", "FakeServer", "RecordedEvent", "SimSentinel", "Write", "Writer", "simple_cluster"]

SERVER_PORT = 6379
SENTINEL_PORT = 26379
RESTART_MS = (10, 3000)
WELL_FOR_MS = 5000
"""A failover is false when no fault has concerned the master for the detection time and this long."""
STOCK_STALL_MS = 500
"""Stock does nothing else while it saves. When saves take this long and the quorum needs every sentinel, the first
report is too old when the last one arrives."""
STOCK_BLIND_MS = 500
"""At a promotion, stock's own CLIENT KILL disconnects it from the server for some hundred ms. When it calls the server
down in that time, and the quorum is 1, each failover leads to the next."""
SERVE = Requester(name="serve")
PROMOTIONS = {
    FailoverMode.AUTOMATIC: Origin.FAILOVER,
    FailoverMode.FORCED: Origin.FORCED,
    FailoverMode.COORDINATED: Origin.SWITCHOVER,
}


@frozen
class RecordedEvent:
    """One event of one sentinel, for reports and checkers."""

    at_ms: int
    who: str
    event: Event


@define(eq=False)
class Writer:
    """A client that asks a sentinel for a master, writes to it, and remembers the acknowledged writes."""

    cluster: Cluster
    name: str
    period_ms: int
    writes: list[Write]
    refused: int = 0
    last_ok_at_ms: int = 0
    longest_gap_ms: int = 0
    host: str = "10.0.9.1"
    idle_until_ms: int = 0
    rested_at_ms: list[int] = Factory(list)
    """The times of the writes that it has left out."""

    @property
    def is_idle(self) -> bool:
        """Whether it sends nothing for now."""
        return self.cluster.world.now_ms < self.idle_until_ms

    def run(self) -> None:
        """Write once, and plan the next time."""
        world = self.cluster.world
        world.after(self.period_ms, self.run)
        if self.is_idle:
            self.last_ok_at_ms = min(self.last_ok_at_ms + self.period_ms, world.now_ms)  # this is no downtime
            self.rested_at_ms.append(world.now_ms)
            return
        address = self._address()
        server = None if address is None else self.cluster.servers.get(address)
        if server is None:
            self.refused += 1
        else:
            world.after(self.cluster.network.delay_ms(self.host, server.address.host), self._arrive, server)

    def _arrive(self, server: FakeServer) -> None:
        network, there = self.cluster.network, server.address.host
        write = server.write() if network.connects(self.host, there) and server.serves(self.host) else None
        if write is None:
            self.refused += 1
        else:
            self.cluster.world.after(network.delay_ms(there, self.host), self._acknowledged, write, server)

    def _acknowledged(self, write: Write, server: FakeServer) -> None:
        """The answer arrives, unless the network was cut in the meantime."""
        if not self.cluster.network.reaches(server.address.host, self.host):
            self.refused += 1
            return
        self._note(write)

    def _note(self, write: Write) -> None:
        self.writes.append(write)
        if self.cluster.network.meter is not None:
            self.cluster.network.meter.acknowledged(write)
        self.longest_gap_ms, self.last_ok_at_ms = self.gap_ms, self.cluster.world.now_ms

    @property
    def gap_ms(self) -> int:
        """The longest time without an acknowledged write, even when it lasts until now."""
        return max(self.longest_gap_ms, self.cluster.world.now_ms - self.last_ok_at_ms)

    def _address(self) -> Address | None:
        sentinels = list(self.cluster.sentinels.values())
        start = self.cluster.world.random.randrange(len(sentinels))
        for sentinel in sentinels[start:] + sentinels[:start]:
            reachable = self.cluster.network.reaches(self.host, sentinel.address.host)
            if sentinel.runs and reachable and (master := sentinel.master(self.name)) is not None:
                return master.current_address
        return None


@frozen
class GroundTruth:
    """What the loss meter sees of a cluster."""

    cluster: Cluster

    @property
    def now_ms(self) -> int:
        return self.cluster.world.now_ms

    def server_at(self, address: Address) -> FakeServer | None:
        process = self.cluster.network.processes.get(address)
        return process if isinstance(process, FakeServer) else None

    def sentinel_hosts(self) -> list[str]:
        return [sentinel.address.host for sentinel in self.cluster.sentinels.values() if sentinel.up]

    def connects(self, one: str, other: str) -> bool:
        return self.cluster.network.connects(one, other)


class Cluster:
    """All processes of a run. The full simulation uses other classes for them."""

    network_class: type[Network] = Network
    server_class: type[FakeServer] = FakeServer
    sentinel_class: type[SimSentinel] = SimSentinel
    writer_class: type[Writer] = Writer

    def __init__(self, world: World, latency_ms: tuple[int, int] = (0, 2)) -> None:
        self.world = world
        self.network = self.network_class(world, latency_ms)
        self.servers: dict[Address, FakeServer] = {}
        self.master_names: dict[Address, str] = {}
        """The master name to which each server belongs."""
        self.sentinels: dict[str, SimSentinel] = {}
        """By host."""
        self.settings: dict[str, MasterSettings] = {}
        """The settings of each master at the beginning of the run."""
        self.event_log: list[RecordedEvent] = []
        self.coverage: Counter[str] = Counter()
        """Interesting states that were reached."""
        self.notes: list[tuple[int, str]] = []
        """Faults, the repair and the final failover, for the reader of the run."""
        self.faults: list[int] = []
        """Numbers of the faults that happened."""
        self.identities: set[RunId] = set()
        """All ids that sentinels have had."""
        self.writers: dict[str, Writer] = {}
        self.subscribers: list[Callable[[SimSentinel, Event], None]] = []
        """Clients that hear what sentinels publish."""
        self.checker = Checker(self)
        self.stock_checker = StockChecker(self.checker)
        self.is_repaired = False
        self.is_recommended = False
        """Whether it is the deployment of ``init``: durable mode, salvage, and servers under ``serve``."""
        self.read_until_ms: dict[str, int] = {}
        """Until when a sentinel reads each server process for a salvage."""
        self.pings_a_second, self.many_masters = 0, MANY_MASTERS
        """See `Options`."""
        self.extras = ExtraSettings()
        self.false_failovers = 0
        self._branches = [0]
        self._asked_by_serve: set[tuple[SimSentinel, str]] = set()
        """The sentinels and masters whose last failover ``serve`` forced."""
        self.tenants: dict[Address, FakeServer] = {}
        """Servers of others that were given the address of one of ours."""
        self.outsiders: dict[Address, FakeServer] = {}
        """Servers of others that have addresses of their own. No sentinel.conf names them."""

    @property
    def cut(self) -> set[tuple[str, str]]:
        """One-way cuts: (from host, to host)."""
        return self.network.cut

    # ------------------------------------------------------------ building

    def add_server(self, host: str, master: Address | None = None, *, master_name: str = "mymaster") -> FakeServer:
        """A new data server at `host`:6379, running."""
        address = Address(host, SERVER_PORT)
        server = self.server_class(
            world=self.world,
            network=self.network,
            address=address,
            run_id=self.new_id(),
            master=master,
            master_seen_at_ms=self.world.now_ms,
            branches=self._branches,
        )
        self.servers[address] = server
        self.master_names[address] = master_name
        self.network.processes[address] = server
        if master is not None:
            server.join()
        else:
            server.data = server.data._replace(branch=self.new_branch())
        server.start_cron()
        return server

    def new_branch(self) -> int:
        """The number of a new history."""
        self._branches[0] += 1
        return self._branches[0]

    def new_id(self) -> str:
        """40 hexadecimal characters."""
        return f"{self.world.random.getrandbits(160):040x}"

    def add_sentinel(
        self, host: str, masters: dict[str, Address], settings: MasterSettings, *, stock: Flavour | None = None
    ) -> SimSentinel:
        """Start a new sentinel at `host`:26379, or a stock one of the kind `stock`."""
        named = bool(self.network.names.addresses)
        snapshot = Snapshot(
            my_id=RunId(self.new_id()),
            current_epoch=0,
            settings=GlobalSettings(resolve_hostnames=named, announce_hostnames=named),
            masters=tuple(
                MasterSnapshot(name=name, address=address, settings=settings) for name, address in masters.items()
            ),
        )
        assert snapshot.my_id is not None
        self.identities.add(snapshot.my_id)
        self.settings |= dict.fromkeys(masters, settings)
        address = Address(host, SENTINEL_PORT)
        if stock is None:
            sentinel = self.sentinel_class(self, host, address, snapshot)
        else:
            sentinel = StockSentinel(self, host, address, snapshot, stock)
        self.sentinels[host] = sentinel
        self.network.processes[sentinel.address] = sentinel
        sentinel.start()
        return sentinel

    def add_writer(self, name: str, period_ms: int, host: str) -> Writer:
        """A client of `name` that starts now."""
        writer = self.writer_class(self, name, period_ms, [], last_ok_at_ms=self.world.now_ms, host=host)
        self.writers[name] = writer
        self.world.after(period_ms, writer.run)
        return writer

    def add_meter(self) -> Meter:
        """Measure the data loss of the present servers from now on."""
        servers = {
            name: [self.servers[address] for address, home in self.master_names.items() if home == name]
            for name in self.settings
        }
        meter = self.network.meter = Meter(GroundTruth(self), servers)
        self.world.every(SAMPLE_MS, meter.sample)
        return meter

    # ------------------------------------------------------------ what happens

    def note(self, text: str) -> None:
        """Add a note for the reader of the run."""
        self.notes.append((self.world.now_ms, text))

    def hear_events(self, sentinel: SimSentinel, events: tuple[Event, ...]) -> None:
        now_ms = self.world.now_ms
        for event in events:
            self.event_log.append(RecordedEvent(now_ms, sentinel.name, event))
            if type(event) is TiltEntered:
                self.coverage["TILT"] += 1
            elif type(event) is FailoverStarted:
                self._asked_by_serve.discard((sentinel, event.subject.name))
                if event.origin == SERVE:
                    self._asked_by_serve.add((sentinel, event.subject.name))
            for hear in self.subscribers:
                hear(sentinel, event)
        sentinel.checker.events(sentinel, events)

    def leader_elected(self, sentinel: SimSentinel, master: Master, mode: FailoverMode) -> None:
        """Count the failovers of healthy masters."""
        if self.network.meter is not None:
            kind = Origin.SERVE if (sentinel, master.name) in self._asked_by_serve else PROMOTIONS[mode]
            if master.failover is not None and master.failover.order is not None and master.failover.order.rescue:
                kind = Origin.RESCUE
            self.network.meter.failover_begins(master.name, kind, master.address)
        if mode is not FailoverMode.AUTOMATIC or self.network.cut or self.network.slow or self.network.hanging:
            return
        quiet_ms = 2 * master.settings.down_after_ms + WELL_FOR_MS
        for address, name in self.master_names.items():
            server = self.servers[address]
            well = server.runs and self.world.now_ms - server.touched_at_ms > quiet_ms
            if name == master.name and server.master is None and well:
                self.false_failovers += address == master.address
                if sentinel.kind == "ours":  # a stock sentinel may cause its next failover itself
                    stays_the_master(address, self.coverage)

    # ------------------------------------------------------------ actions

    def restart_later(self, sentinel: SimSentinel) -> None:
        """Start a dead process again after a while, as systemd would."""
        delay_ms = self.world.random.randint(*RESTART_MS)
        self.world.after(delay_ms, self._restart, sentinel, sentinel.life)

    def _restart(self, sentinel: SimSentinel, life: int) -> None:
        if sentinel.life == life:
            sentinel.start()

    def follow(self, server: FakeServer, master: Address | None) -> None:
        """Send SLAVEOF to a server."""
        server.follow(master)

    def kill_server(self, server: FakeServer) -> None:
        server.kill()

    def restart_server(self, server: FakeServer) -> None:
        """Start again after a crash."""
        server.restart(self.new_id())

    @property
    def is_liveness_exempt(self) -> bool:
        """Whether this deployment need not recover by itself: all sentinels are stock, an epoch has two addresses
        because of stock, a stock sentinel's clock was set back, or the timeouts do not suit stock
        (``properties/stock.py``)."""
        stock = self._stock()
        alone = len(stock) == len(self.sentinels)
        behind = any(sentinel.stock_engine.clock_fell for sentinel in stock)
        return alone or behind or bool(self.checker.history.contested_by_stock) or any(map(self._is_overtaxed, stock))

    @property
    def has_stock(self) -> bool:
        """Whether a stock sentinel is among them."""
        return bool(self._stock())

    def _stock(self) -> list[StockSentinel]:
        return [sentinel for sentinel in self.sentinels.values() if isinstance(sentinel, StockSentinel)]

    def _is_overtaxed(self, stock: SimSentinel) -> bool:
        """Whether the quorum needs every sentinel although this one is slow to save, or one sentinel is enough although
        this one is disconnected at each promotion for longer than `down-after-milliseconds`."""
        stalls = stock.save_ms[1] + stock.fsyncs_ms >= STOCK_STALL_MS
        return any(
            (stalls and settings.quorum >= len(self.sentinels))
            or (settings.quorum == 1 and settings.down_after_ms < STOCK_BLIND_MS)
            for settings in self.settings.values()
        )

    def can_agree(self, name: str) -> bool:
        """Whether there are enough sentinels for the quorum without the stock ones in TILT. These report nothing as
        down, and a slow disk is enough to bring them into TILT."""
        blind = sum(sentinel.engine.state.tilt_since_ms is not None for sentinel in self._stock())
        return len(self.sentinels) - blind >= self.settings[name].quorum

    def is_migrating(self, name: str) -> bool:
        """Whether the first master of `name` still replicates from a service outside the deployment."""
        first = next(self.servers[address] for address, home in self.master_names.items() if home == name)
        source = first.master if first.up and first.master is not None and first.master.port else None  # 0: detached
        return source is not None and self.master_names.get(source) not in self.settings

    def switches(self) -> int:
        """How many failovers were completed."""
        return sum(1 for one in self.event_log if type(one.event) is MasterSwitched and one.event.by is None)

    def watching(self, name: str) -> dict[SimSentinel, Master]:
        """The sentinels that watch `name`, each with that master as it knows it."""
        return {one: master for one in self.sentinels.values() if (master := one.master(name)) is not None}

    def each_up(self) -> list[SimSentinel]:
        """The running sentinels, in the order in which they were added."""
        return [sentinel for sentinel in self.sentinels.values() if sentinel.up]


def simple_cluster(
    seed: int,
    *,
    sentinels: int = 3,
    replicas: int = 2,
    quorum: int = 2,
    stock: Flavour | None = None,
    **lengths: int,
) -> Cluster:
    """One master, `mymaster`, with its replicas and some sentinels, ours or stock. There are no faults."""
    cluster = Cluster(World(seed))
    master = cluster.add_server("10.0.0.1")
    for n in range(replicas):
        cluster.add_server(f"10.0.0.{n + 2}", master.address)
    settings = MasterSettings(quorum=quorum, **lengths)  # type: ignore[arg-type]
    for n in range(sentinels):
        cluster.add_sentinel(f"10.0.1.{n + 1}", {"mymaster": master.address}, settings, stock=stock)
    return cluster
