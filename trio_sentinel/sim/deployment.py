"""A simulated deployment for tests of applications: one master, its replicas and sentinels, on virtual time.

    deployment = Deployment(sentinels=3, replicas=2)
    old = deployment.master_address()
    deployment.kill(old)
    deployment.advance_until(lambda: deployment.master_address() != old)
    deployment.write(deployment.master_address())

Time passes in ``advance``, in the methods that say so, and with Trio's fake clock. The same calls with the same seed
give the same results. The sentinels run the real model, or a model of stock ones; servers and network are simulated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Annotated, TypeAlias

from attrs import frozen

from trio_sentinel.arguments import (
    AS_GIVEN,
    AddressLike,
    Seconds,
    address_text,
    checked,
    is_pair,
    synchronous,
    to_address,
    to_seconds,
)
from trio_sentinel.errors import CommandRefused, SentinelError
from trio_sentinel.follow.confirmation import OutcomeUnknown
from trio_sentinel.model import effects as fx
from trio_sentinel.model import inputs as i
from trio_sentinel.model.conversion import convert
from trio_sentinel.model.events import Event
from trio_sentinel.model.observe.pace import PINGS_A_SECOND
from trio_sentinel.model.settings import Detect, ExtraSettings, MasterSettings
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import Cluster, FakeServer, SimSentinel, Writer
from trio_sentinel.sim.fast.fake_clock import SharedTime
from trio_sentinel.sim.fast.relay import Barrier, RelayedWriter
from trio_sentinel.sim.fast.server import Condition, Write
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.plan import MOST, require
from trio_sentinel.sim.stock.state import Flavour

__all__ = ["CLIENT", "ConditionTimeout", "Deployment", "Place", "SentinelEvent", "ServerUnreachable", "Writes"]

CLIENT = "client"
"""Stands for your application in `partition`."""
Place: TypeAlias = AddressLike
"""A server by its address, a sentinel by its name (``s1``, ``s2`` ...), or the ``CLIENT``."""

WARM_UP_S = 15.0
STEP_MS = 10
LONGEST_S = 1e9
"""The longest time that a method accepts."""
# Addresses that are reserved for documents (RFC 5737): a test that connects to one by mistake reaches no host.
SERVER_HOST = "192.0.2.{}"
SENTINEL_HOST = "198.51.100.{}"
CLIENT_HOST = "203.0.113.1"


class ServerUnreachable(SentinelError, ConnectionError):
    """The server is down, frozen or partitioned."""


class ConditionTimeout(SentinelError, TimeoutError):
    """The condition was not met in time."""


@frozen
class Writes:
    """The results of the simulated client."""

    acknowledged: int
    failed: int
    lost: int
    """Acknowledged writes missing from the current master."""
    longest_gap_s: float
    """The longest time without an acknowledged write."""


@frozen
class SentinelEvent:
    """One event of one sentinel."""

    at_s: float
    sentinel: str
    event: Event


class Deployment:
    """A simulated master with its replicas and sentinels.

    Under Trio's fake clock, ``await trio.sleep(60)`` advances the deployment. A test that calls `advance` or
    `advance_until` takes over the time, and its sleeps no longer count, unless it sets `follow_clock`.
    """

    @checked
    def __init__(
        self,
        *,
        sentinels: int = 3,
        replicas: int = 2,
        quorum: int | None = None,
        down_after: Seconds | None = None,
        crash_after: Seconds | None = None,
        host_after: Seconds | None = None,
        wait_for_fence: bool = True,
        failover_timeout: Seconds | None = None,
        latency_ms: tuple[int, int] = (0, 2),
        min_replicas_to_write: int = 0,
        durable: int = 0,
        relay: bool = False,
        stock: Annotated[Sequence[str | None], AS_GIVEN] = (),
        name: str = "mymaster",
        seed: int | float | str | bytes | None = 0,
        follow_clock: bool | None = None,
        down_after_s: Seconds | None = None,
        crash_after_s: Seconds | None = None,
        failover_timeout_s: Seconds | None = None,
    ) -> None:
        """Start the deployment and advance 15 s, until the sentinels know each other. Raises ValueError for an
        impossible deployment.

        Args:
            quorum: defaults to a majority.
            down_after, failover_timeout: as in `Monitor`; they default to 1 and 10 seconds.
            crash_after, host_after, wait_for_fence: crash and host detection, as in `Detect`.
            latency_ms: the minimum and maximum packet delay.
            durable: how many replicas must confirm a write in durable mode; 0 disables it.
            relay: acknowledge a write only once it is confirmed, as the relay does. Needs `durable`.
            stock: for each sentinel, None for trio-sentinel, ``"redis 7"`` or ``"valkey 9"``.
            seed: determines all random delays and orderings. With None, each run differs.
            follow_clock: True shares one time with Trio's fake clock, also after `advance`. False ignores that clock.
            down_after_s, crash_after_s, failover_timeout_s: other names for the options without ``_s``.
        """
        require(1 <= sentinels <= MOST, f"sentinels must be between 1 and {MOST}, not {sentinels}")
        require(0 <= replicas < MOST, f"replicas must be between 0 and {MOST - 1}, not {replicas}")
        require(quorum is None or quorum >= 1, f"quorum must be 1 or more, not {quorum}")
        require(durable > 0 or not relay, "relay=True needs durable=1 or more")
        require(
            0 <= latency_ms[0] <= latency_ms[1], f"latency_ms must be (min, max) with 0 <= min <= max, not {latency_ms}"
        )
        require(min_replicas_to_write >= 0, f"min_replicas_to_write must be 0 or more, not {min_replicas_to_write}")
        flavours = _flavours(stock, sentinels)
        self.name = name
        self._relay = relay
        self._cluster = Cluster(World(seed), latency_ms)
        self._time = SharedTime(self._cluster.world, follows=follow_clock)
        self.cluster.pings_a_second = PINGS_A_SECOND
        detect = Detect(
            crash_after=_duration(crash_after=crash_after, crash_after_s=crash_after_s),
            host_after=_duration(host_after=host_after),
            wait_for_fence=wait_for_fence,
        )
        self.cluster.extras = ExtraSettings(detect=detect, durable={name: durable} if durable else {})
        master = self._add_server(1, None, min_replicas_to_write)
        for n in range(replicas):
            self._add_server(n + 2, master.address, min_replicas_to_write)
        for server in self.cluster.servers.values():
            server.wait_replicas = max(1, durable)
        down_s = _duration(down_after=down_after, down_after_s=down_after_s) or 1
        failover_s = _duration(failover_timeout=failover_timeout, failover_timeout_s=failover_timeout_s) or 10
        self.settings = MasterSettings(
            quorum=sentinels // 2 + 1 if quorum is None else quorum,
            down_after_ms=round(down_s * 1000),
            failover_timeout_ms=round(failover_s * 1000),
        )
        self._sentinels: dict[str, SimSentinel] = {}
        for n in range(sentinels):
            self._sentinels[f"s{n + 1}"] = self.cluster.add_sentinel(
                SENTINEL_HOST.format(n + 1), {name: master.address}, self.settings, stock=flavours[n]
            )
        self._writer = (RelayedWriter if relay else Writer)(self.cluster, name, 100, [], host=CLIENT_HOST)
        self._writing = False
        self._began_ms = self.cluster.world.now_ms
        self.cluster.world.run_for(round(WARM_UP_S * 1000))

    def _add_server(self, number: int, master: Address | None, min_replicas: int) -> FakeServer:
        server = self.cluster.add_server(SERVER_HOST.format(number), master, master_name=self.name)
        server.min_replicas = min_replicas
        return server

    # ------------------------------------------------------------ time

    @property
    def cluster(self) -> Cluster:
        """The simulated processes themselves, for what this class does not offer."""
        self._time.catch_up()  # every method reaches the processes through here, or through `_sentinel`
        return self._cluster

    @property
    def now_s(self) -> float:
        """Elapsed virtual time, in seconds."""
        return (self.cluster.world.now_ms - self._began_ms) / 1000

    def advance(self, seconds: Seconds) -> None:
        """Advance virtual time. No other task runs meanwhile."""
        length_s: float = convert("seconds", seconds, float)
        require(0 <= length_s <= LONGEST_S, f"seconds must be finite and 0 or more, not {seconds}")
        self._time.take_over()
        self._time.advance(round(length_s * 1000))

    @checked
    def advance_until(self, condition: Callable[[], object], timeout_s: Seconds = 60.0) -> float:
        """Advance until `condition` holds, and return the elapsed time. Raises ConditionTimeout after `timeout_s`."""
        self._time.take_over()
        return self._wait_until(condition, to_seconds("timeout_s", timeout_s))

    def _wait_until(self, condition: Callable[[], object], timeout_s: float) -> float:
        began_ms = self.cluster.world.now_ms
        while not synchronous("condition", condition()):
            if self.cluster.world.now_ms - began_ms >= timeout_s * 1000:
                raise ConditionTimeout(f"the condition was not met within {timeout_s} s of virtual time")
            self._time.advance(STEP_MS)
        return (self.cluster.world.now_ms - began_ms) / 1000

    def wait_master(self, *, other_than: AddressLike, timeout: Seconds = 30.0) -> Address:
        """Advance until a sentinel reports another master, and all that it can reach agree. Returns that master, even
        if the client is partitioned from it. Raises ConditionTimeout."""
        old = self._process(to_address("other_than", other_than)).address
        self._wait_until(lambda: self._successors(old), to_seconds("timeout", timeout))
        return self._successors(old)[0]

    def _successors(self, old: Address) -> list[Address]:
        """Only the highest epoch counts, since a partitioned sentinel may still report an earlier master."""
        known = {one.address.host: master for one, master in self.cluster.watching(self.name).items() if one.runs}
        epoch, connects = max((one.config_epoch for one in known.values()), default=0), self.cluster.network.connects
        return [
            master.current_address
            for host, master in known.items()
            if master.config_epoch == epoch and master.current_address != old
            if all(known[peer].current_address == master.current_address for peer in known if connects(host, peer))
        ]

    # ------------------------------------------------------------ roles

    @property
    def servers(self) -> tuple[Address, ...]:
        """All servers; the first is the initial master."""
        return tuple(self.cluster.servers)

    @property
    def sentinels(self) -> tuple[str, ...]:
        """The sentinels' names."""
        return tuple(self._sentinels)

    @property
    def master(self) -> Address:
        """The same as ``master_address()``."""
        return self.master_address()

    def master_address(self, sentinel: str | None = None) -> Address:
        """The master according to `sentinel`, or to the first that answers. Raises ServerUnreachable."""
        for process in map(self._sentinel, self.sentinels if sentinel is None else [sentinel]):
            master = process.master(self.name)
            if master is not None and self._answers(process):
                return master.current_address
        raise ServerUnreachable("no sentinel is reachable" if sentinel is None else f"no answer from {sentinel}")

    def replica_addresses(self) -> tuple[Address, ...]:
        """The current master's connected replicas."""
        master = self.master_address()
        return tuple(a for a, server in self.cluster.servers.items() if server.master == master and server.link_up)

    def role(self, server: AddressLike) -> str:
        """``master`` or ``replica``, as the server reports it. Raises ServerUnreachable."""
        return "master" if self._connected(server).master is None else "replica"

    @property
    def events(self) -> tuple[SentinelEvent, ...]:
        """All sentinels' events, in order."""
        names = {self._sentinel(name).name: name for name in self.sentinels}
        began_ms = self._began_ms
        return tuple(SentinelEvent((t.at_ms - began_ms) / 1000, names[t.who], t.event) for t in self.cluster.event_log)

    # ------------------------------------------------------------ writing

    def write(self, server: AddressLike, *, timeout: Seconds = 5.0) -> Write:
        """Perform an acknowledged write. Raises ServerUnreachable, or CommandRefused with a code such as READONLY,
        LOADING or NOREPLICAS. With the relay, it advances until the write is confirmed, and raises OutcomeUnknown if
        that takes longer than `timeout`."""
        timeout = to_seconds("timeout", timeout)
        target = self._connected(server)
        if target.condition is not Condition.WELL:
            raise CommandRefused(*target.condition.value.split(" ", 1))
        if target.master is not None:
            raise CommandRefused("READONLY", "You can't write against a read only replica.")
        if target.paused:
            raise ServerUnreachable(f"writes to {server} are paused")
        write = target.write()
        if write is None:
            raise CommandRefused("NOREPLICAS", "Not enough good replicas to write.")
        if self._relay and not self._is_confirmed(target, timeout):
            raise OutcomeUnknown(f"the relay of {target.address} did not confirm the write")
        return write

    def _is_confirmed(self, server: FakeServer, timeout_s: float) -> bool:
        outcome: list[bool] = []
        Barrier.send(server, lambda: outcome.append(True), lambda: outcome.append(False))
        with suppress(ConditionTimeout):
            self._wait_until(lambda: outcome, timeout_s)
        return any(outcome)

    @checked
    def is_lost(self, write: Write) -> bool:
        """Whether an acknowledged write is missing from the current master."""
        return not self.cluster.servers[self.master_address()].has(write)

    @checked
    def start_writing(self, every_s: Seconds = 0.1) -> None:
        """Start a client that looks up the master and writes every `every_s` seconds."""
        period_s = _duration(every_s=every_s)
        assert period_s is not None
        self._time.catch_up()  # at the previous rate
        self._writer.period_ms = round(period_s * 1000)
        if not self._writing:
            self._writing = True
            self._writer.last_ok_at_ms = self.cluster.world.now_ms
            self.cluster.world.after(self._writer.period_ms, self._writer.run)

    @property
    def writes(self) -> Writes:
        """The results since `start_writing`."""
        holder = self.cluster.servers[self.master_address()]
        return Writes(
            acknowledged=len(self._writer.writes),
            failed=self._writer.refused,
            lost=sum(1 for write in self._writer.writes if not holder.has(write)),
            longest_gap_s=self._writer.gap_ms / 1000 if self._writing else 0.0,
        )

    # ------------------------------------------------------------ faults

    @checked
    def kill(self, place: Place | None = None, *, power: bool = False) -> Address:
        """Kill a server or sentinel, by default the master. Returns its address. With `power`, its host loses power and
        connections are not closed."""
        process = self._process(self.master if place is None else place)
        if isinstance(process, FakeServer):
            process.kill(with_host=power)
        else:
            process.crash(with_host=power)
        return process.address

    @checked
    def restart(self, place: Place, *, empty: bool = False) -> None:
        """Restart a killed process with its old role and data, or with an `empty` disk."""
        process = self._process(place)
        if isinstance(process, SimSentinel):
            process.start()
        elif not process.up:
            process.restart(self.cluster.new_id(), empty=empty)

    def freeze(self, place: Place | None = None) -> Address:
        """Stop a process like SIGSTOP, by default the master. Returns its address."""
        process = self._process(self.master if place is None else place)
        if isinstance(process, FakeServer):
            process.frozen = True
        else:
            process.freeze(None)
        return process.address

    def thaw(self, place: Place | None = None) -> None:
        """Resume a frozen process, by default all."""
        places: list[Place] = [*self.servers, *self.sentinels] if place is None else [place]
        for one in places:
            self._process(one).thaw()

    def partition(self, *groups: Iterable[Place]) -> None:
        """Partition the network; unlisted members form one more group. Earlier partitions remain."""
        group_of: dict[str, int] = {}
        for n, group in enumerate(groups):
            require(not (isinstance(group, str) or is_pair(group)), f"each group must be a list, such as [{group!r}]")
            for place in group:
                host = self._host(place)
                require(group_of.setdefault(host, n) == n, f"{place} is in two groups")
        hosts = [*(address.host for address in self.cluster.network.processes), CLIENT_HOST]
        for one in hosts:
            for other in hosts:
                if group_of.get(one) != group_of.get(other):
                    self.cluster.network.cut.add((one, other))

    def heal(self) -> None:
        """End all partitions."""
        self.cluster.network.heal()

    # ------------------------------------------------------------ operators

    @checked
    def failover(self, sentinel: str = "s1", *, coordinated: bool = False) -> None:
        """Send ``SENTINEL FAILOVER`` and advance until the reply. Raises CommandRefused or ServerUnreachable."""
        answers: list[fx.Answer] = []
        process = self._sentinel(sentinel)
        if not process.runs:
            raise ServerUnreachable(f"no answer from {sentinel}")
        process.ask(lambda n: i.FailoverAsked(n, self.name, coordinated), answers.append)
        self._wait_until(lambda: answers, 30)
        if answers[0].error is not None:
            raise CommandRefused(*answers[0].error.split(" ", 1))

    # ------------------------------------------------------------ places

    def _process(self, place: Place) -> FakeServer | SimSentinel:
        require(place != CLIENT, "the client is not a process of the deployment")
        text, cluster = address_text("place", place), self.cluster
        if text in self.sentinels:
            return self._sentinel(text)
        processes: list[FakeServer | SimSentinel] = [*cluster.servers.values(), *cluster.sentinels.values()]
        for process in processes:
            if str(process.address) == text:
                return process
        sentinels, servers = ", ".join(self.sentinels), ", ".join(map(str, self.servers))
        raise ValueError(f"{place!r} is not in this deployment; its members are {sentinels}, {servers}")

    def _sentinel(self, name: str) -> SimSentinel:
        require(name in self.sentinels, f"{name!r} is not one of the sentinels {', '.join(self.sentinels)}")
        self._time.catch_up()
        return self._sentinels[name]

    def _host(self, place: Place) -> str:
        return CLIENT_HOST if place == CLIENT else self._process(place).address.host

    def _answers(self, process: FakeServer | SimSentinel) -> bool:
        return process.runs and self.cluster.network.connects(CLIENT_HOST, process.address.host)

    def _connected(self, given: AddressLike) -> FakeServer:
        address = to_address("server", given)
        server = self.cluster.servers.get(address)
        if server is None or not self._answers(server):
            raise ServerUnreachable(f"no answer from {address}")
        return server


def _duration(**spellings: Seconds | None) -> float | None:
    """The seconds of an option, under whichever of its names it was given."""
    given = {name: to_seconds(name, value) for name, value in spellings.items() if value is not None}
    require(len(given) <= 1, f"{' and '.join(given)} are the same option: pass only one")
    for name, seconds in given.items():
        require(0.001 <= seconds <= LONGEST_S, f"{name} must be finite and at least 0.001, not {seconds}")
    return next(iter(given.values()), None)


def _flavours(stock: Sequence[str | None], sentinels: int) -> list[Flavour | None]:
    kinds = [flavour.value for flavour in Flavour]
    require(not isinstance(stock, str), f"stock must have one entry per sentinel, such as ({stock!r}, None)")
    stock = convert("stock", stock, Sequence[str | None])
    require(len(stock) <= sentinels, f"stock has {len(stock)} entries for {sentinels} sentinels")
    for kind in stock:
        require(kind is None or kind in kinds, f"stock entries must be None or one of {kinds}, not {kind!r}")
    chosen = [None if kind is None else Flavour(kind) for kind in stock]
    return [*chosen, *[None] * (sentinels - len(chosen))]
