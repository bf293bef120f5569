"""The relay next to a direct connection and HAProxy, with redis-benchmark and three servers on this machine.

Prints the medians of alternating runs. Each ratio compares neighbouring runs, because the machine's speed drifts.
Bad: less than 40 % of the direct throughput with 50 clients, or more than 0.3 ms of added latency for one. Run it on
idle cores.
"""

from __future__ import annotations

import argparse
import csv
import re
import resource
import statistics
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.lab.harness.certificates import Certificates
from tests.lab.harness.lab import Kind, Lab, Monitor, open_lab
from tests.lab.harness.processes import LOOPBACK
from tests.lab.harness.served import served_servers
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong
from tests.tools.figures.pages import rounded, spread, table

ROUTES = ("direct", "HAProxy", "relay", "HAProxy and relay")
LEAST_SHARE, MOST_ADDED_MS = 0.4, 0.3
VERDICT_RUNS = 9
"""Of the three loads that have a limit or a goal."""


class Load(NamedTuple):
    title: str
    options: str
    tls: bool = False

    @property
    def is_latency(self) -> bool:
        return self.title.endswith("ms")


ONE, FIFTY, LARGE = (
    Load("`SET`, one client, ms", "-t set -c 1 -n 5000"),
    Load("`SET`, 50 clients, per second", "-t set -n 60000"),
    Load("`GET` of 1 MB, 10 clients, per second", "-t get -c 10 -n 600"),
)
LOADS = (
    ONE,
    FIFTY,
    Load("`GET`, 50 clients, per second", "-t get -n 60000"),
    Load("`SET` in pipelines of 16, per second", "-t set -n 300000 -P 16"),
    Load("`SET` with TLS, one client, ms", "-t set -c 1 -n 5000", tls=True),
    Load("`SET` with TLS, 50 clients, per second", "-t set -n 40000", tls=True),
    Load("`SET`, a new connection each, per second", "-t set -n 3000 -k 0"),
    Load("`SET` of 1 MB, 10 clients, per second", "-t set -c 10 -n 300 -d 1000000"),
    LARGE,
    Load("`SET`, 5,000 clients, per second", "-t set -c 5000 -n 60000"),
)


class Measured(NamedTuple):
    runs: list[dict[str, float]]
    peak_mb: float

    def median(self, route: str) -> float:
        return statistics.median(one[route] for one in self.runs)

    def ratio(self, route: str) -> float:
        return statistics.median(one[route] / one["direct"] for one in self.runs)


class Routes(NamedTuple):
    ports: dict[str, int]
    serve_pid: int
    options: list[str]


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--runs", type=int, default=3, help="of each load on each route (default %(default)s)")
    parser.add_argument("--only-verdict", action="store_true", help="measure only the two loads that have a limit")
    parser.set_defaults(servers=Flavour.REDIS70)


def run(options: argparse.Namespace) -> int:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    found: dict[Load, Measured] = {}
    loads = (ONE, FIFTY) if options.only_verdict else LOADS
    for tls in sorted({one.tls for one in loads}, reverse=True):
        (directory := options.directory / f"tls-{tls}").mkdir()
        with open_lab(directory) as lab:
            routes = _start(lab, options.servers, tls=tls)
            for load in (one for one in loads if one.tls is tls):
                count = max(options.runs, VERDICT_RUNS if load in (ONE, FIFTY, LARGE) else 0)
                runs = [{route: _measure(routes, route, load) for route in ROUTES} for _ in range(count)]
                found[load] = Measured(runs, _peak_mb(routes.serve_pid))
    print(table(("", *ROUTES, "peak memory of `serve`, MB"), _rows(found)))
    share = found[FIFTY].ratio("relay")
    added_ms = statistics.median(one["relay"] - one["direct"] for one in found[ONE].runs)
    is_good = share >= LEAST_SHARE and added_ms <= MOST_ADDED_MS
    shares = spread([one["relay"] / one["direct"] for one in found[FIFTY].runs])
    print(f"verdict: {'good' if is_good else 'bad'}; {shares} of the direct throughput, {added_ms:.2f} ms more")
    return int(not is_good)


def _rows(found: dict[Load, Measured]) -> Iterator[tuple[str, ...]]:
    for load in sorted(found, key=LOADS.index):
        its = found[load]
        ratios = (f"{rounded(its.median(route))} ({its.ratio(route):.2f}x)" for route in ROUTES[1:])
        yield load.title, rounded(its.median("direct")), *ratios, f"{its.peak_mb:.0f}"


def _start(lab: Lab, flavour: Flavour, *, tls: bool) -> Routes:
    """The sentinel only tells ``serve`` that its server is the master."""
    (master,) = served_servers(lab, "repl-diskless-sync-delay 0", count=1, flavour=flavour)
    ports = {route: lab.ports.claim() for route in ROUTES}
    replicas, options = ["--replicaof", LOOPBACK, str(master.port)], []
    if tls:
        certificates = Certificates(lab.directory)
        lines = [*certificates.lines(ports["direct"]), "tls-replication yes"]
        master.conf_path.write_text(master.conf_path.read_text() + "\n".join(lines) + "\n")
        replicas = ["--replicaof", LOOPBACK, str(ports["direct"]), "--tls-replication", "yes"]
        replicas += [word for line in certificates.lines(0)[1:] for word in f"--{line}".split()]
        options = certificates.cli()
    else:
        ports["direct"] = master.port
    sentinel = lab.sentinel(Kind.OURS, Monitor(master.port))
    master.follow([sentinel.port], "--relay-port", str(ports["relay"]))
    lab.start(master)
    sentinel.kill()
    for number in (1, 2):
        own = ["--port", str(lab.ports.claim()), "--bind", LOOPBACK, "--save", "", "--dbfilename", f"{number}.rdb"]
        lab.run(f"replica{number}", [flavour.binary, *own, "--dir", str(lab.directory), *replicas])
    conf = lab.directory / "haproxy.cfg"
    conf.write_text(
        "global\n maxconn 6000\ndefaults\n mode tcp\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n"
        + "".join(
            f"listen to-{target}\n bind {LOOPBACK}:{ports[route]}\n server one {LOOPBACK}:{ports[target]}\n"
            for route, target in (("HAProxy", "direct"), ("HAProxy and relay", "relay"))
        )
    )
    lab.run("haproxy", ["haproxy", "-db", "-f", str(conf)])
    lab.wait_until(lambda: str(master.info()).count("online") == 2, "both replicas are online")
    lab.wait_until(lambda: master.ask("PUBLISH", "a", "b") == 0 and master.ask("WAIT", 2, 100) == 2, "they confirm")
    return Routes(ports, master.pid, options)


def _measure(routes: Routes, route: str, load: Load) -> float:
    words = ["redis-benchmark", "--csv", "-p", str(routes.ports[route]), *routes.options, *load.options.split()]
    done = subprocess.run(words, check=False, capture_output=True, text=True, timeout=120)
    if done.returncode:
        raise Wrong(f"{load.title}, {route}: {done.stderr[-500:]}")
    (row,) = csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"'))
    return float(row["p50_latency_ms" if load.is_latency else "rps"])


def _peak_mb(pid: int) -> float:
    """Since the last call."""
    peak_kb = int(re.findall(r"VmHWM:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])
    Path(f"/proc/{pid}/clear_refs").write_text("5")
    return peak_kb / 1024
