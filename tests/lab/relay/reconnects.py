"""Thousands of clients connect at once with TLS, as after a failover: directly, and through the relay.

Three hosts run the durable set-up of ``init``, and one client that is already connected keeps writing. It prints the
medians of alternating runs, with their range. Bad: through the relay, that client waits for more than a second, a new
one fails, or the master is replaced. Run it on idle cores.
"""

from __future__ import annotations

import argparse
import os
import resource
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from tests.lab.harness.generated import RELAY_PORT, Generated, Host
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.relay import durable
from tests.tools.figures.pages import spread, table

PORTS = {"relay": RELAY_PORT, "direct": SERVER_PORT}
"""The direct clients come last, because they can cause a failover."""
LONGEST_WAIT_S = 1.0
ROWS = (
    "until all have logged in, s",
    "longest wait of a connected client, s",
    "failovers",
    "connections that failed",
    "processor time of the client for each, ms",
    "of the server, ms",
    "of `serve`, ms",
)


class Storm(NamedTuple):
    took_s: float
    waited_s: float
    failovers: int
    failed: float
    client_ms: float
    server_ms: float
    serve_ms: float


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--clients", type=int, default=3000, help="(default %(default)s)")
    parser.add_argument(
        "--group", default="", help="of the clients' key exchange, such as X25519 (default: the host's)"
    )
    durable.add_options(parser)


def run(options: argparse.Namespace) -> int:
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    found = defaultdict[str, list[Storm]](list)
    for site, _, version in durable.deployments(options):
        for route, port in PORTS.items():
            found[route + version].append(_measure(site, site.wait_healthy(), port, options.clients, options.group))
            print(f"  {route}{version}: {found[route + version][-1]}", file=sys.stderr, flush=True)
    columns = (map(spread, zip(*runs, strict=True)) for runs in found.values())
    title = f"{options.clients:,} new connections" + (f" with {options.group}" if options.group else "")
    print(table((title, *found), zip(ROWS, *columns, strict=True)))
    ratios = [relay.took_s / direct.took_s for direct, relay in zip(found["direct"], found["relay"], strict=True)]
    is_good = all(one.waited_s <= LONGEST_WAIT_S and not (one.failovers or one.failed) for one in found["relay"])
    print(f"verdict: {'good' if is_good else 'bad'}; the relay takes {spread(ratios)} times as long")
    return int(not is_good)


def _measure(site: Generated, master: Host, port: int, count: int, group: str) -> Storm:
    wait_until(lambda: int(site.info(master)["connected_clients"]) < 100, "the last run's clients are gone")
    service, outputs = master.services["server"], []
    pids = (*service.child_pids(), service.pid)
    words = [str(Path(__file__).with_name("storm.py")), master.address, str(port), str(site.ca), str(count), group]

    def connect() -> None:
        command = site.outside.command(sys.executable, "-P", *words)
        done = subprocess.run(command, input=site.password("app"), capture_output=True, text=True, check=False)
        if done.returncode:
            raise Wrong(f"the clients of port {port} failed: {done.stderr[-500:]}")
        outputs.extend(map(float, done.stdout.split()))

    epoch, before_s = site.epoch(), [*map(_processor_s, pids)]
    times_ms, _ = durable.time_writes(site, (master.address, port), connect, pause_s=0.05)
    took_s, client_s, failed = outputs
    used_s = (client_s, *(_processor_s(pid) - was for pid, was in zip(pids, before_s, strict=True)))
    used_ms = [1000 * one / count for one in used_s]
    return Storm(took_s, max(times_ms) / 1000, site.epoch() - epoch, failed, *used_ms)


def _processor_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
