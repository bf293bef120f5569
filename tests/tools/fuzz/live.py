"""A running sentinel under fuzz: mutated streams over many connections, while a healthy client sends PING.

Looked for: an end of the process, a traceback, an unanswered PING, memory or descriptors that grow without end. What
was sent last is kept with a finding, and ``--replay FILE`` sends it again.
"""

from __future__ import annotations

import contextlib
import socket
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final

from attrs import define

from tests.lab.harness.processes import Child
from tests.lab.harness.waiting import Wrong
from tests.tools.bench.harness import LOOPBACK, MASTER, connect_when_up, cpu_s, rss_kib, sandbox, sides, wait_for
from tests.tools.fuzz.healthy_client import USER_LINE, Hang, HealthyClient
from tests.tools.fuzz.recording import read
from tests.tools.fuzz.traffic import Traffic

BURST_S: Final = 2.0
TIDY_EVERY: Final = 5  # bursts
GROWTH_KIB: Final = 64 * 1024
MORE_DESCRIPTORS: Final = 8
CALM_S: Final = 60.0
TOLD_EVERY_S: Final = 300.0


def fuzz_port(seconds: float, seed: int, cores: float) -> int:
    """Fuzz a port for `seconds`, with `cores` of processors for the daemon and ourselves (0 = all there is)."""
    with _deployment() as (child, healthy_client):
        traffic, health = Traffic(healthy_client.port, seed), _HealthCheck(child, healthy_client)
        throttle = _Throttle(child.pid, cores)
        try:
            while health.elapsed_s < seconds:
                traffic.send_for(BURST_S)
                health.look(lambda: f"{traffic.count.pieces} pieces")
                throttle.rest()
            traffic.close()
            health.settle()
        except (Hang, OSError, Wrong) as error:
            print(f"after {health.elapsed_s:.0f} s: {error!r}\n{child.output()[-8000:]}", file=sys.stderr)
            print(f"kept as {traffic.recording.keep()}", file=sys.stderr)
            return 1
        finally:
            traffic.close()
        count = traffic.count
        print(
            f"port: {count.connections} connections, {count.pieces} pieces, {count.sent} bytes sent, "
            f"{count.received} received; {health.told()}",
            flush=True,
        )
        if health.finding():
            print(f"{health.finding()}\n{child.output()[-8000:]}\nkept as {traffic.recording.keep()}", file=sys.stderr)
            return 1
    return 0


def replay(recording: Path) -> int:
    """Send what was kept once more, then look."""
    with _deployment() as (child, healthy_client):
        socks: dict[int, socket.socket] = {}
        for number, data in read(recording):
            if not data:
                if number in socks:
                    socks.pop(number).close()
                continue
            if number not in socks:
                socks[number] = socket.create_connection((LOOPBACK, healthy_client.port), 30.0)
            with contextlib.suppress(OSError):
                socks[number].setblocking(False)
                socks[number].send(data)
                socks[number].recv(1 << 20)
        try:
            healthy_client.look()
        except Hang as error:
            print(f"{error!r}\n{child.output()[-8000:]}", file=sys.stderr)
            return 1
        finally:
            for sock in socks.values():
                sock.close()
        print(f"answered in {healthy_client.slowest_s * 1000:.0f} ms", flush=True)
    return 0


@contextlib.contextmanager
def _deployment() -> Iterator[tuple[Child, HealthyClient]]:
    """A server, and a sentinel that watches it, with a user of its own for the healthy client."""
    ours = sides((), ("valkey", "redis7"))[0]
    with sandbox() as here:
        server, port = here.ports.claim(), here.ports.claim()
        here.spawn_server(server)
        lines = [f"sentinel monitor {MASTER} {LOOPBACK} {server} 1", "timeout 20", "maxclients 200", USER_LINE]
        child = here.spawn_sentinel(ours.argv, port, lines)
        conn = connect_when_up(port)
        wait_for(lambda: conn.ask("SENTINEL", "CKQUORUM", MASTER)[0:2] == "OK", "the master is watched")
        conn.close()
        yield child, HealthyClient(child, port, server)


class _HealthCheck:
    """What is looked at after each burst."""

    def __init__(self, child: Child, healthy_client: HealthyClient) -> None:
        self._child = child
        self._healthy_client = healthy_client
        self._began = time.monotonic()
        self._descriptors = healthy_client.descriptors()
        self._sizes: list[int] = []
        self._told_s = 0.0

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._began

    def look(self, progress: Callable[[], str]) -> None:
        """A client is answered, and the process lives. Raises Hang."""
        self._healthy_client.look()
        self._sizes.append(rss_kib(self._child.pid))
        if len(self._sizes) % TIDY_EVERY == 0:
            self._healthy_client.tidy()
        if self.elapsed_s - self._told_s > TOLD_EVERY_S:
            self._told_s = self.elapsed_s
            print(f"  {progress()}; {self.told()}", flush=True)

    def settle(self) -> None:
        """When all is over the descriptors of clients and of links are given back."""
        self._healthy_client.tidy(most=0)
        limit = self._descriptors + MORE_DESCRIPTORS
        wait_for(lambda: self._healthy_client.descriptors() <= limit, "its descriptors are given back", CALM_S, 0.5)

    def told(self) -> str:
        """The figures."""
        healthy_client = self._healthy_client
        return (
            f"{self.elapsed_s:.0f} s; {healthy_client.pings} PINGs answered, "
            f"the slowest in {healthy_client.slowest_s * 1000:.0f} ms; "
            f"memory {self._settled} -> {self._sizes[-1]} KiB (most {max(self._sizes)}); "
            f"descriptors {self._descriptors} -> {healthy_client.descriptors()}; "
            f"{healthy_client.removed} masters removed again"
        )

    def finding(self) -> str:
        """What is wrong though every client was answered; empty when nothing is."""
        if "Traceback" in self._child.output():
            return "there is a traceback"
        return "memory grows" if self._sizes[-1] - self._settled > GROWTH_KIB else ""

    @property
    def _settled(self) -> int:
        return self._sizes[len(self._sizes) // 10]


@define
class _Throttle:
    """Rests long enough that the daemon and the fuzzer use no more than `cores` processors."""

    pid: int
    cores: float
    _began: float = 0.0
    _used_before: float = 0.0

    def __attrs_post_init__(self) -> None:
        self._began, self._used_before = time.monotonic(), self._used()

    def rest(self) -> None:
        """Sleep off what was used too much."""
        if self.cores:
            too_much = (self._used() - self._used_before) / self.cores - (time.monotonic() - self._began)
            time.sleep(max(0.0, too_much))

    def _used(self) -> float:
        return cpu_s(self.pid) + time.process_time()
