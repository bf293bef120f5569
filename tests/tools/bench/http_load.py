"""``python -m tests.tools.bench.http_load``: does a flood of HTTP requests delay a failover, or ``/liveness``?

One sentinel monitors ten masters. While clients ask its HTTP port for the status, one master dies each second, and a
probe asks for ``/liveness`` on a new connection ten times a second.
"""

from __future__ import annotations

import argparse
import http.client
import multiprocessing
import select
import socket
import statistics
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from tests.tools.bench.farm import host_of
from tests.tools.bench.fleet import farm
from tests.tools.bench.harness import (
    LOOPBACK,
    Listener,
    Side,
    compile_all,
    connect_when_up,
    cpu_s,
    rss_kib,
    sandbox,
    sides,
    wait_for,
)

MASTERS = 10
DEATHS = 5
DOWN_AFTER_MS = 500
PROBE_LIMIT_S = 5.0
REQUEST = b"GET /api/v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n"


def keep_alive(port: int, clients: int = 200) -> None:
    """Each client sends its next request as soon as the answer to the last one begins."""
    connections = [socket.create_connection((LOOPBACK, port)) for _ in range(clients)]
    for sock in connections:
        sock.send(REQUEST)
    while True:
        for sock in select.select(connections, [], [])[0]:
            with suppress(OSError):
                if data := sock.recv(1 << 20):
                    sock.send(REQUEST * data.count(b"HTTP/1.1 "))
                    continue
            connections.remove(sock)


def new_connections(port: int, per_s: int = 2000) -> None:
    """Each connection sends one request, and is closed half a second later."""
    connections: deque[socket.socket] = deque()
    due_s = time.monotonic()
    while True:
        with suppress(OSError):
            connections.append(socket.create_connection((LOOPBACK, port), timeout=0.1))
            connections[-1].send(REQUEST)
        if len(connections) > per_s / 2:
            connections.popleft().close()
        due_s += 1 / per_s
        time.sleep(max(0, due_s - time.monotonic()))


def no_load(port: int) -> None:
    """For comparison."""


LOADS: dict[str, Callable[[int], None]] = {
    "none": no_load,
    "200 keep-alive clients": keep_alive,
    "2,000 connections a second": new_connections,
}


def probe_s(port: int) -> float:
    """How long ``/liveness`` takes; `PROBE_LIMIT_S` if it fails."""
    began_s = time.monotonic()
    connection = http.client.HTTPConnection(LOOPBACK, port, timeout=PROBE_LIMIT_S)
    with suppress(OSError):
        connection.request("GET", "/liveness")
        if connection.getresponse().status == 200:
            return time.monotonic() - began_s
    return PROBE_LIMIT_S


def measure(side: Side, load: Callable[[int], None]) -> dict[str, float]:
    """One row of the table."""
    with sandbox() as here, farm(here, MASTERS, 1) as fakes:
        port, http_port = here.ports.claim(), here.ports.claim()
        lines = [f"sentinel monitor m{number} {host_of(1, number)} {fakes.port} 1" for number in range(MASTERS)]
        lines += [f"sentinel down-after-milliseconds m{number} {DOWN_AFTER_MS}" for number in range(MASTERS)]
        pid = here.spawn_sentinel(side.argv, port, lines, f'[http]\nlisten = "{LOOPBACK}:{http_port}"\n').pid
        connect_when_up(port).close()
        wait_for(lambda: probe_s(http_port) < PROBE_LIMIT_S and fakes.asked()[1] == MASTERS, "it has started")
        events = Listener(port)
        clients = multiprocessing.get_context("spawn").Process(target=load, args=(http_port,), daemon=True)
        clients.start()
        try:
            time.sleep(2)
            began_s, used_s = time.monotonic(), cpu_s(pid)
            probes, descriptors = [], []
            for number in range(DEATHS):
                fakes.kill(number + 1)
                until_s = time.monotonic() + 1
                while time.monotonic() < until_s:
                    probes.append(probe_s(http_port))
                    descriptors.append(len(list(Path(f"/proc/{pid}/fd").iterdir())))
                    time.sleep(0.1)
            wait_for(lambda: len(events.times("+switch-master")) == DEATHS, "all failovers have ended")
            share = (cpu_s(pid) - used_s) / (time.monotonic() - began_s)
        finally:
            clients.kill()
            clients.join()
        ends = zip(events.times("+sdown", "master "), events.times("+switch-master"), strict=False)
        return {
            "+sdown to +switch-master, median ms": 1000 * statistics.median(end - begin for begin, end in ends),
            "/liveness, median ms": 1000 * statistics.median(probes),
            "worst ms": 1000 * max(probes),
            "CPU, % of a core": 100 * share,
            "descriptors": max(descriptors),
            "RSS, MiB": rss_kib(pid) / 1024,
        }


def main() -> None:
    """Print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--side", action="append", default=[], help="one more: 'name=command with {conf}'")
    competitors = sides(parser.parse_args().side, ["valkey", "redis7"])
    compile_all()
    rows = {(name, side.name): measure(side, load) for name, load in LOADS.items() for side in competitors}
    titles = next(iter(rows.values()))
    print("| load | program | " + " | ".join(titles) + " |\n" + "|---" * (2 + len(titles)) + "|")
    for labels, row in rows.items():
        print("| " + " | ".join([*labels, *(f"{value:,.0f}" for value in row.values())]) + " |")


if __name__ == "__main__":
    main()
