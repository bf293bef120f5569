"""Simulated and real servers behave alike on a slow disk, at their limits, and when a connection goes silent.

As in `test_fake_conformance.py`, the same script is played on both. A real server's fsync waits for as long as a file
exists, so that no result depends on how long anything takes.
"""

from __future__ import annotations

import os
import select
import shutil
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, TypeAlias

import pytest

from tests.lab.harness.disks import compiler_missing
from tests.lab.harness.processes import LOOPBACK, Node
from tests.lab.harness.rigs import HOUR_MS, FakeRig, Line, RealLine, RealRig, shape
from tests.lab.harness.servers import FLAVOURS, Flavour
from trio_sentinel.model.records.profile import read_profile
from trio_sentinel.model.values import Address
from trio_sentinel.sim.fast.cluster import simple_cluster
from trio_sentinel.sim.fast.hardware import INSTANT, Hardware
from trio_sentinel.sim.fast.persistence import Persistence
from trio_sentinel.sim.stock.state import Flavour as StockFlavour
from trio_sentinel.wire import marker

pytestmark = [pytest.mark.real, pytest.mark.any_server, pytest.mark.long]

GATED_FSYNC = r"""
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The files are in the server's directory. The log gets a byte for each call of the main thread. */
static int gated(long call, int file) {
    if (syscall(SYS_gettid) == getpid() && getppid() == TEST_PID) {
        int log = open("fsyncs", O_WRONLY | O_APPEND | O_CREAT, 0600);
        if (write(log, "x", 1) != 1) _exit(1);
        close(log);
    }
    while (access("gate", F_OK) == 0 || (getppid() != TEST_PID && access("gate-of-children", F_OK) == 0)) usleep(2000);
    return syscall(call, file);
}
int fsync(int file) { return gated(SYS_fsync, file); }
int fdatasync(int file) { return gated(SYS_fdatasync, file); }
"""
FSYNC_MS = 10_000
Story: TypeAlias = list[Any]


class Relay(threading.Thread):
    """Passes connections on to a server. Those that it forgets stay open, and carry nothing more."""

    def __init__(self, target: Address) -> None:
        super().__init__(daemon=True)
        self._target, self._listener = target, socket.create_server((LOOPBACK, 0))
        self.port: int = self._listener.getsockname()[1]
        self.peers: dict[socket.socket, socket.socket] = {}
        self.is_over = False

    def run(self) -> None:
        with ExitStack() as sockets:
            sockets.enter_context(self._listener)
            while not self.is_over:
                peers = self.peers
                for one in select.select([self._listener, *peers], [], [], 0.02)[0]:
                    if one is self._listener:
                        near = sockets.enter_context(one.accept()[0])
                        far = sockets.enter_context(socket.create_connection((self._target.host, self._target.port)))
                        self.peers |= {near: far, far: near}
                    elif peers is self.peers:
                        with suppress(OSError):
                            peers[one].sendall(one.recv(65536))


class Real(RealRig):
    """Real servers with the faults of this file."""

    def __init__(self, flavour: Flavour, directory: Path, library: Path) -> None:
        self._library, self._directory = library, directory
        self._relay: Relay | None = None
        self.flavour = flavour
        super().__init__(flavour, directory, "--hz", "100", "--shutdown-timeout", "0")

    def start(self, name: str) -> None:
        self._servers[name].environment["LD_PRELOAD"] = str(self._library)
        super().start(name)

    def sentinel_fsyncs(self) -> int:
        """How many a stock sentinel needs for one save."""
        place = self._directory / "sentinel"
        stock = Node("S", "sentinel", self.flavour.command, port=self._ports.claim(), directory=place, lines=())
        stock.environment["LD_PRELOAD"] = str(self._library)
        stock.spawn("--sentinel")
        try:
            self.wait(lambda: "Sentinel ID is" in stock.log())
            stock.ask("PING")
            before = self.fsyncs("sentinel")
            stock.ask("SENTINEL", "FLUSHCONFIG")
            return self.fsyncs("sentinel") - before
        finally:
            stock.client.close()
            stock.kill()

    def hold_fsyncs(self, name: str) -> None:
        (self._directory / name / "fsyncs").write_bytes(b"")
        (self._directory / name / "gate").touch()

    def fsyncs(self, name: str) -> int:
        """How many its main thread has begun since `hold_fsyncs`."""
        return (self._directory / name / "fsyncs").stat().st_size

    def release_fsyncs(self, name: str) -> None:
        (self._directory / name / "gate").unlink()

    def begin_shutdown(self, name: str) -> None:
        self._servers[name].exit_code_expected = 0
        self.line(name).say("SHUTDOWN")

    def hang_up(self, line: Line) -> None:
        assert isinstance(line, RealLine)
        line.close()

    def fill_slots(self, name: str, line: Line) -> None:
        """With a limit below the open connections, a slot that is freed is as good as taken."""
        assert shape(line.ask("CONFIG", "SET", "maxclients", "1")) == "OK"

    def fill_memory(self, name: str) -> None:
        self._configure(name, {"maxmemory": "1"})

    def limit_output(self, name: str) -> None:
        """A full copy lasts until `release_fsyncs`."""
        limits = {"repl-backlog-size": "16384", "client-output-buffer-limit": "replica 65536 0 0"}
        self._configure(name, {**limits, "repl-diskless-sync": "no"})
        self.hold_fsyncs(name)

    def slow_rewrites(self, name: str) -> None:
        (self._directory / name / "gate-of-children").touch()

    def set_expiring(self, name: str) -> None:
        for number in range(3):
            self.line(name).ask("SET", f"cached{number}", "x", "PX", "1500")

    def forget_link(self, replica: str, master: str) -> None:
        self._relay = Relay(self.address(master))
        self._relay.start()
        self.line(replica).ask("SLAVEOF", LOOPBACK, str(self._relay.port))
        self.linked(replica)
        self._relay.peers = {}
        self._configure(replica, {"repl-timeout": "3600"})

    def time_out(self, name: str) -> None:
        self._configure(name, {"repl-timeout": "1"})

    def end(self) -> None:
        for gate in self._directory.glob("*/gate*"):
            gate.unlink()
        if self._relay is not None:
            self._relay.is_over = True
            self._relay.join()
        super().end()


class Fake(FakeRig):
    """Simulated servers with the same faults."""

    _blocked_ms = 0

    def sentinel_fsyncs(self) -> int:
        cluster = simple_cluster(1, stock=StockFlavour.VALKEY_9 if self.pings_early else StockFlavour.REDIS_7)
        return cluster.each_up()[0].fsyncs_per_save

    def hold_fsyncs(self, name: str) -> None:
        self.server(name).hardware = Hardware(fsync_ms=FSYNC_MS)
        self._blocked_ms = 0

    def fsyncs(self, name: str) -> int:
        return -(-self._blocked_ms // FSYNC_MS)

    def pause(self) -> None:
        self._pass(25)

    def _pass(self, length_ms: int) -> None:
        self.world.run_for(length_ms)
        self._blocked_ms += length_ms * any(one.thread.is_blocked for one in self._servers.values())

    def release_fsyncs(self, name: str) -> None:
        server = self.server(name)
        while server.thread.is_blocked or server.loading or server.rewrites_aof:
            self._pass(100)
        server.hardware = INSTANT

    def begin_shutdown(self, name: str) -> None:
        self.server(name).shut_down()

    def hang_up(self, line: Line) -> None:
        self.world.run_for(20)
        line._client.close()  # type: ignore[attr-defined]

    def fill_slots(self, name: str, line: Line) -> None:
        line.ask("PING")
        self.server(name).limits.at_maxclients = True

    def fill_memory(self, name: str) -> None:
        self.server(name).limits.above_maxmemory = True

    def limit_output(self, name: str) -> None:
        self.server(name).limits.output_buffer_writes = self.server(name).backlog_writes = 60
        self.server("C").hardware = Hardware(data_bytes=10**11)

    def slow_loads(self, master: str, replica: str) -> None:
        self.server(master).write()
        self.server(replica).hardware = Hardware(data_bytes=200_000_000)

    def slow_rewrites(self, name: str) -> None:
        self.server(name).hardware = Hardware(data_bytes=10**9)

    def set_expiring(self, name: str) -> None:
        self.server(name).set_expiring_keys(3, 1500)

    def forget_link(self, replica: str, master: str) -> None:
        self.server(replica).repl_timeout_ms = HOUR_MS
        self.network.forget_connections(self.address(replica).host)

    def time_out(self, name: str) -> None:
        self.server(name).repl_timeout_ms = 1000


Either: TypeAlias = Real | Fake


def opened(rig: Either, name: str) -> Line:
    line = rig.line(name)
    assert shape(line.ask("PING")) == "PONG"
    return line


def diverge(rig: Either, name: str) -> None:
    """The next link of this replica begins with a full resync."""
    line = rig.line(name)
    line.ask("SLAVEOF", "NO", "ONE")
    line.ask("SET", "own", "value")


def lags_ms(rig: Either, name: str) -> int:
    return max(rig.info(name).heard_ago_ms, default=0)


def exactly(rig: Either, fsyncs: int) -> int:
    """A count that differs between versions. Of those that are not simulated, only blocking at all is compared."""
    return fsyncs if rig.is_simulated else min(fsyncs, 1)


def slow_promotion(rig: Either) -> Story:
    """CLIENT KILL comes after the fsyncs, and spares a connection that was opened during them."""
    leader, early = opened(rig, "B"), opened(rig, "B")
    for words in (("MULTI",), ("SLAVEOF", "NO", "ONE"), ("CONFIG", "REWRITE"), ("CLIENT", "KILL", "TYPE", "normal")):
        leader.ask(*words)
    rig.hold_fsyncs("B")
    leader.say("EXEC")
    rig.wait(lambda: rig.fsyncs("B"))
    late = rig.line("B")
    for line in (early, late):
        line.say("PING")
    told: Story = [leader.silent(), early.silent(), late.silent(), early.closed]
    rig.release_fsyncs("B")
    told += [shape(leader.hear())[:2], shape(late.hear()), early.replies(60, 1), early.closed]
    return [*told, rig.fsyncs("B"), rig.info("B").role]


def slow_rewrite(rig: Either) -> Story:
    """A replica acknowledges nothing meanwhile, and then runs what a closed connection has left. A sentinel saves
    its file with the same code."""
    line, leaving = opened(rig, "B"), opened(rig, "B")
    rig.hold_fsyncs("B")
    line.say("CONFIG", "REWRITE")
    rig.wait(lambda: rig.fsyncs("B"))
    leaving.say("SLAVEOF", "NO", "ONE")
    rig.hang_up(leaving)
    rig.wait(lambda: lags_ms(rig, "A") >= 2000)
    rig.release_fsyncs("B")
    rig.wait(lambda: rig.field("B", "role") == "master")
    return [shape(line.hear()), rig.fsyncs("B"), exactly(rig, rig.sentinel_fsyncs())]


def slow_shutdown(rig: Either) -> Story:
    """It stays connected and silent while it syncs its append-only file and writes a dump."""
    rig.persist("A", Persistence.AOF)
    if isinstance(rig, Real):
        rig.line("A").ask("CONFIG", "SET", "save", "3600 1000000")
    rig.wait(lambda: not rig.info("A").aof_rewriting)
    line = opened(rig, "A")
    rig.hold_fsyncs("A")
    rig.begin_shutdown("A")
    rig.wait(lambda: rig.fsyncs("A"))
    line.say("PING")
    told: Story = [line.silent(), line.closed, rig.info("B").master_link_up]
    rig.release_fsyncs("A")
    return [*told, line.replies(60, 1), line.closed, exactly(rig, rig.fsyncs("A"))]


def slow_resync(rig: Either) -> Story:
    """A replica with an append-only file is blocked before it loads the copy, and again for the new file."""
    rig.persist("C", Persistence.AOF)
    rig.wait(lambda: not rig.info("C").aof_rewriting)
    diverge(rig, "C")
    line = opened(rig, "C")
    rig.hold_fsyncs("C")
    line.say("SLAVEOF", *rig.target("A"))
    rig.wait(lambda: rig.fsyncs("C"))
    told: Story = [shape(line.hear())]
    line.say("INFO")
    told.append(line.silent())
    rig.release_fsyncs("C")
    rig.wait(lambda: (info := rig.info("C")).master_link_up and not info.aof_rewriting)
    return [*told, exactly(rig, rig.fsyncs("C"))]


def first_rewrite(rig: Either) -> Story:
    """After a full resync, Redis cannot shut down until it has rewritten its append-only file, and a crash brings back
    the data from before. Valkey has that file as soon as its link is up."""
    rig.persist("C", Persistence.AOF)
    rig.wait(lambda: not rig.info("C").aof_rewriting)
    rig.line("C").ask("SLAVEOF", "NO", "ONE")
    rig.line("A").ask("SET", "key", "value")
    rig.line("C").ask("PUBLISH", "channel", "so that it needs a full resync")
    rig.slow_rewrites("C")
    rig.line("C").ask("SLAVEOF", *rig.target("A"))
    told: Story = [rig.linked("C").aof_rewriting]
    if told[0]:
        rig.begin_shutdown("C")
        line = opened(rig, "C")
        told += [line.closed, shape(line.ask("PING"))]
    for name in ("A", "C"):
        rig.kill(name)
    rig.start("C")
    rig.wait(lambda: not rig.info("C").loading)
    return [*told, bool(rig.info("C").keys)]


def loading_replica(rig: Either) -> Story:
    """A replica counts for ``min-replicas-to-write`` while it loads a full copy."""
    rig.kill("B")
    diverge(rig, "C")
    rig.slow_loads("A", "C")
    line = rig.line("A")
    line.ask("CONFIG", "SET", "min-replicas-to-write", "1")
    rig.wait(lambda: rig.info("A").good_replicas == 0)
    if isinstance(rig, Real):
        rig.line("C").ask("CONFIG", "SET", "key-load-delay", "300000")
    rig.line("C").ask("SLAVEOF", *rig.target("A"))
    rig.wait(lambda: rig.info("C").loading and rig.info("A").good_replicas)
    told: Story = [shape(line.ask("SET", "key", "value"))]
    rig.kill("C")
    return told


def maxclients(rig: Either) -> Story:
    """Open connections work. New ones are closed with an error, and replicas that were disconnected stay away."""
    line = opened(rig, "A")
    rig.fill_slots("A", line)
    late = rig.line("A")
    told: Story = [late.hear(), late.closed, shape(line.ask("SET", "key", "value"))]
    profile = read_profile(shape(line.ask("INFO")).encode())
    told.append(profile.maxclients is not None and profile.clients + 2 >= profile.maxclients)
    told.append(shape(line.ask("CLIENT", "KILL", "TYPE", "replica")))
    rig.wait(lambda: int(shape(line.ask("INFO")).partition("rejected_connections:")[2].split()[0]) >= 3)
    return [*told, rig.read(line.ask("INFO")).replicas, rig.info("B").master_link_up]


def maxmemory(rig: Either) -> Story:
    """Writes are refused, and in some versions all transactions. Single commands work, and a replica refuses none."""
    rig.fill_memory("A")
    line = rig.line("A")
    demotion = (("MULTI",), ("SLAVEOF", *rig.target("B")), ("CONFIG", "REWRITE"), ("EXEC",))
    singles = (("SET", "key", "value"), ("PUBLISH", "channel", "x"), ("EVAL", marker.WRITE, "1", marker.KEY, "1"))
    told: Story = [shape(line.ask(*words)) for words in (*singles, ("CONFIG", "REWRITE"), *demotion)]
    text = shape(line.ask("INFO"))
    profile = read_profile(text.encode())
    told += [rig.field("A", "role"), 0 < (profile.maxmemory or 0) < profile.used_memory, profile.eviction_policy]
    told.append(rig.field("A", "errorstat_OOM"))
    return [*told, *(shape(line.ask(*words)) for words in (demotion[1], *demotion))]


def output_buffer(rig: Either) -> Story:
    """Writes during a full resync overflow the buffer. The replica needs another full resync."""
    line = rig.line("A")
    line.ask("SET", "key", "value")
    rig.kill("B")
    diverge(rig, "C")
    rig.limit_output("A")
    before = rig.info("A").full_syncs or 0
    rig.line("C").ask("SLAVEOF", *rig.target("A"))
    rig.wait(lambda: rig.info("A").full_syncs == before + 1)
    for _ in range(100):
        line.ask("SET", "key", os.urandom(500).hex())
    told: Story = [rig.info("C").master_link_up]
    rig.release_fsyncs("A")
    rig.wait(lambda: rig.info("A").full_syncs == before + 2)
    return told


def silent_link(rig: Either) -> Story:
    """The master sees a growing lag. The replica reports its link as up until its own timeout, whatever the master
    does."""
    rig.kill("B")
    rig.forget_link("C", "A")
    line = rig.line("A")
    line.ask("SET", "key", "value")
    rig.wait(lambda: lags_ms(rig, "A") >= 2000 and rig.info("C").master_silent_ms >= 1000)
    line.ask("CLIENT", "KILL", "TYPE", "replica")
    told: Story = [line.silent(), rig.info("A").replicas, rig.info("C").master_link_up, rig.info("C").keys]
    rig.time_out("C")
    rig.wait(lambda: rig.info("C").keys)
    return told


def killed_link(rig: Either) -> Story:
    """CLIENT KILL TYPE master ends a silent link, and no other connection. The replica catches up over a new one."""
    rig.forget_link("C", "A")
    line, other = opened(rig, "C"), opened(rig, "C")
    rig.line("A").ask("SET", "key", "value")
    told: Story = [line.ask("CLIENT", "KILL", "TYPE", "master"), rig.line("A").ask("CLIENT", "KILL", "TYPE", "master")]
    rig.wait(lambda: rig.info("C").keys)
    return [*told, shape(other.ask("PING"))]


def expiry(rig: Either) -> Story:
    """Only the master deletes expired keys, and its replicas count that as changes."""
    rig.set_expiring("A")
    rig.wait(lambda: rig.info("A").removed_keys == 3)
    rig.wait(lambda: rig.field("B", "master_repl_offset") == rig.field("A", "master_repl_offset"))
    infos = rig.info("A"), rig.info("B")
    return [(one.keys, one.expiring_keys, one.removed_keys, one.changes and one.changes[1]) for one in infos]


SCENARIOS: tuple[Callable[[Either], Story], ...] = (
    *(slow_promotion, slow_rewrite, slow_shutdown, slow_resync, first_rewrite, loading_replica),
    *(maxclients, maxmemory, output_buffer, silent_link, killed_link, expiry),
)


@pytest.fixture(scope="module")
def library(tmp_path_factory: pytest.TempPathFactory) -> Path:
    compiler, path = shutil.which("cc"), tmp_path_factory.mktemp("fsync") / "gated.so"
    if compiler is None:
        pytest.skip(compiler_missing())
    words = (compiler, "-shared", "-fPIC", f"-DTEST_PID={os.getpid()}", "-x", "c", "-o", str(path), "-")
    subprocess.run(words, input=GATED_FSYNC, text=True, check=True)
    return path


@pytest.fixture(params=FLAVOURS, ids=lambda flavour: flavour.value)
def rigs(request: pytest.FixtureRequest, tmp_path: Path, library: Path) -> Iterator[tuple[Real, Fake]]:
    flavour: Flavour = request.param
    flavour.needs_redis_7("the simulated server has the files of later versions")
    real = Real(flavour, tmp_path, library)
    yield real, Fake(flavour)
    real.end()


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_the_fake_behaves_like_a_real_server(scenario: Callable[[Either], Story], rigs: tuple[Real, Fake]) -> None:
    real, fake = rigs
    assert scenario(fake) == scenario(real)


def test_a_real_master_has_no_file_until_it_saves(rigs: tuple[Real, Fake]) -> None:
    """A diskless full resync writes none, and CONFIG RESETSTAT does not hide one."""
    rig, _ = rigs
    line = rig.line("A")
    line.ask("CONFIG", "SET", "repl-diskless-sync", "yes")
    diverge(rig, "C")
    rig.line("C").ask("SLAVEOF", *rig.target("A"))
    rig.linked("C")
    rig.wait(lambda: (rig.info("A").uptime_ms or 0) >= 3000)
    assert rig.info("A").has_no_file
    assert [shape(line.ask(*words)) for words in (("SAVE",), ("CONFIG", "RESETSTAT"))] == ["OK", "OK"]
    assert not rig.info("A").has_no_file
