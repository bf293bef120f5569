"""The parts of the full simulation: streams as in TCP, a poller like epoll, a disk that can lose data, a process that
can be frozen."""

from __future__ import annotations

import errno
import inspect
import random
import re

import pytest
import trio
import trio.testing

from trio_sentinel.model.settings import MasterSettings
from trio_sentinel.model.values import Address
from trio_sentinel.runtime.sockets.poller import READ, TROUBLE, WRITE
from trio_sentinel.sim.fast.network import SYN_RETRIES_MS
from trio_sentinel.sim.fast.world import World
from trio_sentinel.sim.full.clients import ClientProcess, RespClient, commands_of
from trio_sentinel.sim.full.cluster import SCRIPT, DaemonCluster, ExtraOptions
from trio_sentinel.sim.full.disk import CONF, TEMPORARY, InPlace, VirtualDisk
from trio_sentinel.sim.full.host import Stopwatch
from trio_sentinel.sim.full.network import WINDOW, Endpoint, StreamNetwork
from trio_sentinel.sim.full.sentinel import DaemonSentinel
from trio_sentinel.sim.full.sockets import Kernel, VirtualSocket
from trio_sentinel.sim.full.world import EPOCH_MS, TrioWorld, repeatable
from trio_sentinel.sim.search.faults import operators
from trio_sentinel.wire.replies import ErrorReply, Reply

HERE, THERE = Address("10.0.0.1", 1), Address("10.0.0.2", 2)


class Listener:
    """Keeps new connections."""

    def __init__(self, process: ClientProcess) -> None:
        self.process = process
        self.ends: list[Endpoint] = []

    def accepted(self, end: Endpoint) -> None:
        self.ends.append(end)


class IgnoringUser:
    """Ignores all changes."""

    def changed(self) -> None:
        pass


class Pair:
    """Two processes and a stream between them."""

    def __init__(self, *, fragmented: bool = False) -> None:
        self.world = World(1)
        self.network = StreamNetwork(self.world)
        self.network.fragmented = fragmented
        self.near_process, self.far_process = ClientProcess(HERE), ClientProcess(THERE)
        self.network.processes[HERE], self.network.processes[THERE] = self.near_process, self.far_process
        listening = self.network.listeners[THERE] = Listener(self.far_process)
        self.near = self.network.connect(self.near_process, HERE.host, THERE, IgnoringUser())
        self.run(20)
        (self.far,) = listening.ends
        assert self.near.connected

    def run(self, length_ms: int) -> None:
        self.world.run_for(length_ms)

    def send_all(self, data: bytes) -> None:
        while data:
            data = data[self.near.send(data) :]


def test_bytes_keep_their_order_when_they_are_split() -> None:
    pair = Pair(fragmented=True)
    sent = bytes(random.Random(3).randbytes(5000))
    for at in range(0, len(sent), 50):
        pair.send_all(sent[at : at + 50])
        pair.run(1)
    pair.run(100)
    assert pair.far.read(10_000) == sent


def test_bytes_wait_during_a_cut_and_the_window_fills() -> None:
    pair = Pair()
    pair.network.cut.add((HERE.host, THERE.host))
    assert pair.near.send(b"x" * (WINDOW + 10)) == WINDOW
    assert pair.near.send(b"y") == 0
    pair.run(5000)
    assert not pair.far.inbox
    pair.network.cut.clear()
    pair.run(1000)
    assert len(pair.far.read(WINDOW)) == WINDOW
    assert pair.near.send(b"y") == 1


def test_late_bytes_arrive_in_order_at_the_repair() -> None:
    pair = Pair()
    pair.network.slow[HERE.host, THERE.host] = 30_000
    pair.send_all(b"one ")
    pair.run(100)
    pair.send_all(b"two ")
    pair.run(100)
    pair.network.heal()
    pair.send_all(b"three")
    pair.run(10)
    assert pair.far.read(99) == b"one two three"
    pair.run(60_000)
    assert pair.far.read(99) == b""


def test_a_process_that_dies_sends_an_end_or_a_reset_when_something_was_unread() -> None:
    quiet, busy = Pair(), Pair()
    busy.send_all(b"unread")
    for pair in (quiet, busy):
        pair.run(10)
        pair.far_process.up = False
        pair.network.die(pair.far_process, quietly=False)
        pair.run(10)
    assert (quiet.near.ended, quiet.near.broken) == (True, 0)
    assert busy.near.broken == errno.ECONNRESET


def test_a_host_without_power_sends_a_reset_only_after_its_restart() -> None:
    pair = Pair()
    pair.far_process.up = pair.far_process.host_up = False
    pair.network.die(pair.far_process, quietly=True)
    pair.send_all(b"anybody there?")
    pair.run(60_000)
    assert not pair.near.ended
    assert not pair.near.broken
    pair.far_process.up = pair.far_process.host_up = True
    pair.far_process.life += 1
    pair.run(2000)
    assert pair.near.broken == errno.ECONNRESET


@pytest.mark.parametrize(("silent", "error"), [(False, errno.ECONNREFUSED), (True, errno.ETIMEDOUT)])
def test_a_connection_is_refused_by_a_host_and_times_out_without_one(silent: bool, error: int) -> None:
    pair = Pair()
    pair.far_process.up = False
    pair.far_process.host_up = not silent
    end = pair.network.connect(pair.near_process, HERE.host, THERE, IgnoringUser())
    pair.run(100)
    assert bool(end.broken) is not silent
    pair.run(SYN_RETRIES_MS[-1])
    assert end.broken == error


# ---------------------------------------------------------------- the kernel


async def test_the_poller_reports_a_socket_for_as_long_as_it_is_ready() -> None:
    pair = Pair()
    kernel = Kernel(pair.network, pair.near_process)
    poller = kernel.make_poller()
    sock = VirtualSocket(kernel, pair.near)
    poller.watch(sock.fileno(), READ, known=False)
    assert poller.ready(9) == []
    pair.far.send(b"hello")
    pair.run(10)
    await poller.wait()
    assert poller.ready(9) == [(sock.fileno(), READ)]
    assert sock.recv(2) == b"he"
    assert poller.ready(9) == [(sock.fileno(), READ)]
    assert sock.recv(9) == b"llo"
    assert poller.ready(9) == []
    poller.watch(sock.fileno(), READ | WRITE, known=True)
    assert poller.ready(9) == [(sock.fileno(), WRITE)]
    poller.watch(sock.fileno(), 0, known=True)
    pair.far.close()
    pair.run(10)
    assert poller.ready(9) == []
    pair.network.die(pair.near_process, quietly=False)
    pair.near.broken = errno.ECONNRESET
    kernel.poke(sock.fileno())
    assert poller.ready(9) == [(sock.fileno(), TROUBLE)]


async def test_file_descriptors_are_used_again_and_closed_ones_are_not_polled() -> None:
    pair = Pair()
    kernel = Kernel(pair.network, pair.near_process)
    poller = kernel.make_poller()
    one, other = kernel.stream(0), kernel.stream(0)
    poller.watch(one.fileno(), READ, known=False)
    number = one.fileno()
    one.close()
    assert one.fileno() == -1
    assert poller.ready(9) == []
    third = kernel.stream(0)
    assert (third.fileno(), other.fileno()) == (number, number + 1)
    with pytest.raises(OSError, match="known"):
        poller.watch(third.fileno(), READ, known=True)


async def test_the_poller_of_a_frozen_process_does_not_wake() -> None:
    pair = Pair()
    kernel = Kernel(pair.network, pair.near_process)
    poller = kernel.make_poller()
    sock = VirtualSocket(kernel, pair.near)
    poller.watch(sock.fileno(), READ, known=False)
    pair.near_process.frozen = True
    woken = trio.Event()

    async def wait() -> None:
        await poller.wait()
        woken.set()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait)
        await trio.testing.wait_all_tasks_blocked()
        pair.far.send(b"hello")
        pair.run(10)
        await trio.testing.wait_all_tasks_blocked()
        assert not woken.is_set()
        pair.near_process.frozen = False
        kernel.thaw()
        await trio.testing.wait_all_tasks_blocked()
        assert woken.is_set()


# ---------------------------------------------------------------- the disk


def _after_power_failure(synced: bool) -> set[bytes]:
    """A power failure between the rename and the sync of the directory leaves the old file or the new one."""
    found = set()
    for seed in range(40):
        disk = VirtualDisk({CONF: b"old"})
        disk.write(TEMPORARY, b"new")
        if synced:
            disk.sync(TEMPORARY)
        disk.rename(TEMPORARY, CONF)
        assert (disk.read(CONF), disk.kept(CONF)) == (b"new", b"old")
        disk.lose_power(random.Random(seed))
        found.add(disk.read(CONF))
        assert disk.kept(CONF) == disk.read(CONF)
    return found


def test_a_power_failure_may_take_back_what_was_not_durable() -> None:
    assert _after_power_failure(synced=True) == {b"old", b"new"}
    assert _after_power_failure(synced=False) == {b"old", b"new", b"ne", b"n", b""}


def test_a_synced_file_survives_a_power_failure() -> None:
    for seed in range(10):
        disk = VirtualDisk({CONF: b"old"})
        disk.write(TEMPORARY, b"new")
        disk.sync(TEMPORARY)
        disk.rename(TEMPORARY, CONF)
        disk.sync_directory()
        disk.lose_power(random.Random(seed))
        assert disk.read(CONF) == b"new"


def test_a_power_failure_during_a_save_in_place_leaves_the_old_content_or_the_new_one() -> None:
    old, new = b"old\n" * 300, b"newer\n" * 300
    found = set()
    for seed in range(200):
        disk = VirtualDisk({CONF: old})
        way = InPlace(disk, new)
        steps = [way.begin, way.replace, way.finish][: seed % 4]
        for step in steps:
            step()
        kept = disk.kept(CONF)
        assert kept == (old if len(steps) < 2 else new)
        disk.lose_power(random.Random(seed))
        found.add((len(steps), disk.read(CONF).rstrip(b"\n") + b"\n"))
    assert found == {(0, old), (1, old), (1, new), (2, new), (3, new)}


# ---------------------------------------------------------------- the operator


def test_an_operator_has_commands_for_every_request_of_a_fault() -> None:
    asked = set(re.findall(r"\bi\.(\w+Asked)\b", inspect.getsource(operators)))
    assert asked
    assert asked <= set(re.findall(r"case i\.(\w+)", inspect.getsource(commands_of)))


# ---------------------------------------------------------------- whole daemons


class Deployment:
    """One daemon that watches a master and a replica."""

    def __init__(self, nursery: trio.Nursery, clock: trio.testing.MockClock, extra: ExtraOptions) -> None:
        self.cluster = DaemonCluster(TrioWorld(4, clock), nursery, (0, 2), extra)
        nursery.start_soon(self.cluster.world.run)
        master = self.cluster.add_server("10.0.0.1")
        self.cluster.add_server("10.0.0.2", master.address)
        settings = MasterSettings(quorum=1, down_after_ms=1000, failover_timeout_ms=5000)
        sentinel = self.cluster.add_sentinel("10.9.1.1", {"mymaster": master.address}, settings)
        assert isinstance(sentinel, DaemonSentinel)
        self.sentinel = sentinel

    async def ask(self, *words: str) -> Reply:
        """One command to the daemon's port."""
        replies: list[Reply] = []
        person = ClientProcess(Address("10.3.3.3", 1))
        client = RespClient(
            self.cluster.streams, person, self.sentinel.address, replies.append, lambda: None, self.sentinel.password
        )
        client.say(*words)
        while not replies:
            await trio.sleep(0.001)
        client.close()
        return replies[0]


def _in_deployment(story: object, extra: ExtraOptions) -> None:
    clock = trio.testing.MockClock(autojump_threshold=0)
    clock.jump(EPOCH_MS / 1000)

    async def perform() -> None:
        async with trio.open_nursery() as nursery:
            await story(Deployment(nursery, clock, extra))  # type: ignore[operator]
            nursery.cancel_scope.cancel()

    with repeatable(4):
        trio.run(perform, clock=clock)


def test_a_simulated_daemon_fails_over_and_restarts_with_its_file() -> None:
    async def story(deployment: Deployment) -> None:
        await trio.sleep(3)
        assert await deployment.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [b"10.0.0.1", b"6379"]
        deployment.cluster.kill_server(next(iter(deployment.cluster.servers.values())))
        await trio.sleep(10)
        assert await deployment.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [b"10.0.0.2", b"6379"]
        assert deployment.cluster.scripts_run > 0
        deployment.sentinel.crash(with_host=True)
        deployment.sentinel.start()
        await trio.sleep(1)
        assert await deployment.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [b"10.0.0.2", b"6379"]
        assert deployment.cluster.error is None

    _in_deployment(story, ExtraOptions(fragmented=True, scripts=True, server_password="one", port_password="other"))


def test_a_frozen_daemon_answers_after_it_continues() -> None:
    async def story(deployment: Deployment) -> None:
        await trio.sleep(3)
        deployment.sentinel.freeze(4000)
        began_s = trio.current_time()
        assert await deployment.ask("PING") == b"PONG"
        assert trio.current_time() - began_s >= 4
        assert isinstance(await deployment.ask("INFO", "sentinel"), bytes)
        info = await deployment.ask("INFO", "sentinel")
        assert isinstance(info, bytes)
        assert b"sentinel_tilt:1" in info
        assert deployment.cluster.error is None

    _in_deployment(story, ExtraOptions())


def test_a_save_that_fails_after_the_rename_is_reported_and_its_file_is_read_after_a_crash() -> None:
    async def story(deployment: Deployment) -> None:
        await trio.sleep(3)
        deployment.sentinel.disk_fails = True
        outcomes = set()
        for number in range(12):
            reply = await deployment.ask("SENTINEL", "SET", "mymaster", "parallel-syncs", str(number + 2))
            kept = f"parallel-syncs mymaster {number + 2}".encode() in deployment.sentinel.files.read(CONF)
            outcomes.add((reply == b"OK", kept))
        assert outcomes == {(False, False), (False, True)}
        assert deployment.cluster.coverage["a save that failed after its rename"]

    _in_deployment(story, ExtraOptions())


def test_the_first_lines_of_the_file_have_scripts_for_every_master() -> None:
    async def story(deployment: Deployment) -> None:
        await trio.sleep(1)
        assert deployment.sentinel.engine.state.masters["mymaster"].settings.notification_script == SCRIPT

    _in_deployment(story, ExtraOptions(scripts=True))


def test_a_master_with_a_host_name_is_found_with_a_slow_resolver_and_at_a_new_address() -> None:
    async def story(deployment: Deployment) -> None:
        cluster, ask = deployment.cluster, ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "named")
        names = cluster.network.names
        names.addresses["db"] = "10.0.0.1"
        await trio.sleep(1)
        assert await deployment.ask("SENTINEL", "CONFIG", "SET", "resolve-hostnames", "yes") == b"OK"
        assert await deployment.ask("SENTINEL", "MONITOR", "named", "db", "6379", "1") == b"OK"
        assert isinstance(await deployment.ask("SENTINEL", "MONITOR", "nobody", "unknown", "6379", "1"), ErrorReply)
        await trio.sleep(2)
        assert await deployment.ask(*ask) == [b"10.0.0.1", b"6379"]
        names.delay_ms = (3000, 3000)
        deployment.sentinel.crash()
        deployment.sentinel.start()
        await trio.sleep(10)
        assert await deployment.ask(*ask) == [b"10.0.0.1", b"6379"]
        assert b"named" in deployment.sentinel.files.read(CONF)
        assert deployment.sentinel.engine.state.masters["named"].replicas
        assert cluster.error is None

    _in_deployment(story, ExtraOptions())


def test_the_stopwatch_runs_between_two_commands() -> None:
    """Otherwise a client that must wait for the time of its commands would wait for ever."""
    world = World(1)
    stopwatch = Stopwatch(world)
    began_s = stopwatch()
    world.run_for(5000)
    assert stopwatch() - began_s >= 5
