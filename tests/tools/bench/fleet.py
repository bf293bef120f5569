"""Many masters, faked by one process: discovery, steady state with two other sentinels, and mass failure."""

from __future__ import annotations

import hashlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from attrs import frozen

from tests.lab.harness.lab import Lab
from tests.lab.harness.processes import REPOSITORY, Child
from tests.lab.harness.waiting import Wrong
from tests.tools.bench.farm import host_of
from tests.tools.bench.harness import (
    LOOPBACK,
    Conn,
    Listener,
    Side,
    connect_when_up,
    cpu_s,
    pairs,
    rss_kib,
    sandbox,
    wait_for,
)

Sample = dict[str, float]
SETTLED_S = 3.0
SETTLED_PING_S = 0.1
STEADY_S = 20.0
"""Two periods of INFO."""
ASKED_S = 5.0
"""How long a client asks after that."""
DOWN_AFTER_MS = 5000
SETTLE_S = 3.0
"""How long a fleet that has found everything is left alone before something is measured."""


@frozen
class RunningFarm:
    """The fakes."""

    process: subprocess.Popen[str]
    port: int

    def kill(self, count: int) -> None:
        """Take the first `count` masters away."""
        assert self.process.stdin is not None and self.process.stdout is not None
        self.process.stdin.write(f"kill {count}\n")
        self.process.stdin.flush()
        assert self.process.stdout.readline().startswith("killed")

    def asked(self) -> tuple[int, int]:
        """How many masters and how many replicas have been sent a PING or an INFO."""
        assert self.process.stdin is not None and self.process.stdout is not None
        self.process.stdin.write("asked\n")
        self.process.stdin.flush()
        _, masters, replicas = self.process.stdout.readline().split()
        return int(masters), int(replicas)


@contextmanager
def farm(here: Lab, masters: int, replicas: int) -> Iterator[RunningFarm]:
    """A farm that ends with the block."""
    port = here.ports.claim()
    with subprocess.Popen(
        [sys.executable, "-m", "tests.tools.bench.farm", str(port), str(masters), str(replicas)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=REPOSITORY,
        env=dict(os.environ),
    ) as process:
        try:
            assert process.stdout is not None and process.stdout.readline() == "ready\n"
            yield RunningFarm(process, port)
        finally:
            process.kill()


def _monitor_lines(masters: int, port: int, quorum: int) -> list[str]:
    lines = []
    for number in range(masters):
        lines.append(f"sentinel monitor m{number} {host_of(1, number)} {port} {quorum}")
        lines.append(f"sentinel down-after-milliseconds m{number} {DOWN_AFTER_MS}")
    return lines


def _replicas_known(info: str) -> int:
    return sum(int(part[7:]) for line in info.splitlines() for part in line.split(",") if part.startswith("slaves="))


class Probe:
    """The longest time that a client waited for an answer."""

    def __init__(self, conn: Conn) -> None:
        self.conn = conn
        self.worst_s = 0.0
        conn.sock.settimeout(120.0)

    def ask(self, *words: str) -> str:
        """The reply, its delay noted."""
        began = time.monotonic()
        reply = self.conn.ask(*words)
        self.worst_s = max(self.worst_s, time.monotonic() - began)
        return str(reply)


def discovery(side: Side, masters: int) -> Sample:
    """One sentinel is told of `masters` masters with a replica each and finds the rest."""
    with sandbox() as here, farm(here, masters, 1) as fakes:
        port = here.ports.claim()
        began = time.monotonic()
        child = here.spawn_sentinel(side.argv, port, _monitor_lines(masters, fakes.port, 1))
        probe = Probe(connect_when_up(port, 120.0))
        up = time.monotonic()
        found = wait_for(
            lambda: probe.ask("PING") and _replicas_known(probe.ask("INFO", "sentinel")) == masters,
            "all replicas are known",
            240.0,
            0.05,
        )
        return {
            "first PONG": 1000 * (up - began),
            "discovered, s": found - began,
            "discovery CPU, s": cpu_s(child.pid),
            "discovery worst PING": 1000 * probe.worst_s,
            "RSS, MiB": rss_kib(child.pid) / 1024,
        }


def three_sentinels(
    here: Lab, side: Side, masters: int, farm_port: int, peers: Side | None = None, extras: str = ""
) -> dict[int, Child]:
    """Three running sentinels, by port. From their files they know each master, its replica and each other. All
    but the first run `peers`, if that is given. `extras` is the sentinel.toml of the first."""
    ports = [here.ports.claim() for _ in range(3)]
    ids = [hashlib.sha1(str(port).encode()).hexdigest() for port in ports]
    children = {}
    for port, my_id in zip(ports, ids, strict=True):
        lines = [f"sentinel myid {my_id}", *_monitor_lines(masters, farm_port, 2)]
        for number in range(masters):
            lines.append(f"sentinel known-replica m{number} {host_of(2, number)} {farm_port}")
            lines += [
                f"sentinel known-sentinel m{number} {LOOPBACK} {other} {other_id}"
                for other, other_id in zip(ports, ids, strict=True)
                if other != port
            ]
        program = peers if peers is not None and children else side
        children[port] = here.spawn_sentinel(program.argv, port, lines, "" if children else extras)
    for port in ports:
        connect_when_up(port, 120.0).close()
    return children


def _wait_until_settled(port: int) -> None:
    """Wait until a sentinel has answered quickly for `SETTLED_S`: the start is over."""
    probe = Probe(connect_when_up(port, 120.0))
    slow_at = time.monotonic()
    while time.monotonic() < slow_at + SETTLED_S:
        probe.worst_s = 0.0
        probe.ask("PING")
        if probe.worst_s > SETTLED_PING_S:
            slow_at = time.monotonic()
        time.sleep(0.05)
    probe.conn.close()


def steady(side: Side, masters: int, replicas: int = 1) -> Sample:
    """Three sentinels watch `masters` masters with `replicas` each, and nothing happens. So each of them gets the
    hellos of two others, as in a real deployment. No client is there while CPU is measured."""
    with sandbox() as here, farm(here, masters, replicas) as fakes:
        children = three_sentinels(here, side, masters, fakes.port)
        for port in children:
            _wait_until_settled(port)
        probe = Probe(connect_when_up(next(iter(children))))
        before, at = [cpu_s(child.pid) for child in children.values()], time.monotonic()
        time.sleep(STEADY_S)
        took_s = time.monotonic() - at
        shares = [(cpu_s(child.pid) - cpu) / took_s for child, cpu in zip(children.values(), before, strict=True)]
        asked_until = time.monotonic() + ASKED_S
        while time.monotonic() < asked_until:
            probe.ask("PING")
            time.sleep(0.05)
        return {
            "CPU of one sentinel, % of a core": 100 * sum(shares) / len(shares),
            "worst PING": 1000 * probe.worst_s,
            "RSS of one, MiB": sum(rss_kib(child.pid) for child in children.values()) / len(children) / 1024,
        }


def _wait_until_well(conn: Conn) -> None:
    """Wait until a sentinel is connected to all its masters, and finds none down."""
    conn.sock.settimeout(60.0)
    wait_for(
        lambda: all(pairs(one)["flags"] == "master" for one in conn.ask("SENTINEL", "MASTERS")),
        "all masters are connected",
        120.0,
        0.5,
    )
    conn.close()


def _load(here: Lab) -> None:
    """A program on each core that always has something to compute."""
    for number in range(len(os.sched_getaffinity(0))):
        here.run(f"busy{number}", [sys.executable, "-c", "while True: pass"])


def mass_failure(side: Side, masters: int, dying: int, *, busy: bool = False) -> Sample:
    """Three sentinels that know everything from their files; `dying` of `masters` masters die at once. `busy`: other
    programs use all cores from shortly before to the end."""
    with sandbox() as here, farm(here, masters, 1) as fakes:
        children = three_sentinels(here, side, masters, fakes.port)
        listeners = []
        for port in children:
            _wait_until_well(connect_when_up(port, 120.0))
            listeners.append(Listener(port))
        if busy:
            _load(here)
        time.sleep(SETTLE_S)
        since = time.monotonic()
        fakes.kill(dying)
        names = {f"m{number}" for number in range(dying)}

        def switched(listener: Listener) -> set[str]:
            return {text.split()[0] for at, said, text in list(listener.heard) if said == "+switch-master"} & names

        with suppress(Wrong):
            wait_for(lambda: all(len(switched(one)) == dying for one in listeners), "all switched", 90.0, 0.05)
        downs = [at for one in listeners for at in one.times("+sdown", "master ", since)]
        firsts = [min(one.times("+switch-master", "", since), default=since) for one in listeners]
        lasts = [max(one.times("+switch-master", "", since), default=since) for one in listeners]
        false = {
            text.split()[1]
            for one in listeners
            for at, said, text in one.heard
            if said == "+sdown" and text.startswith("master ") and at >= since
        } - names
        return {
            "switched everywhere, masters": float(min(len(switched(one)) for one in listeners)),
            "first SDOWN to first switch": 1000 * (min(firsts) - min(downs)),
            "first SDOWN to last switch": 1000 * (max(lasts) - min(downs)),
            "death to last switch": 1000 * (max(lasts) - since),
            "spread of SDOWN": 1000 * (max(downs) - min(downs)),
            "elections": float(sum(len(one.times("+try-failover", since=since)) for one in listeners)),
            "false SDOWN, masters": float(len(false)),
            "CPU of one sentinel since start, s": cpu_s(next(iter(children.values())).pid),
        }
