"""``make lab ARGS='SCENARIO ...'``: run a scenario with real servers. Status 1 if it finds something wrong, 2 if it
cannot run here.

A scenario is a module with ``add_options(parser)`` and ``run(options)``, which returns the status or raises `Wrong`.
One that needs hosts runs as root in namespaces of its own, so no host, process or mount outlives it. It also gets the
options `directory` (empty, in memory) and, unless it chooses its own, `servers` (a `Flavour`). Downloads belong in
``prepare(options)``, which runs before that, and returns what is missing on this machine, if anything.
"""

from __future__ import annotations

import argparse
import importlib
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from tests.lab.harness.machines import hosts_missing
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong

INSIDE = "TRIO_SENTINEL_INSIDE"


class Scenario(NamedTuple):
    module: str
    summary: str
    needs_hosts: bool = True
    one_flavour: bool = True


SCENARIOS = {
    "search": Scenario("search.run", "as root: random faults and workloads on the files of init, day after day", False),
    "situations": Scenario(
        "situations.run", "as root: what operators read on three hosts, from a partition to a full disk"
    ),
    "haproxy": Scenario("balancers.run", "as root: failover times and split brain behind HAProxy, and keepalived"),
    "swap": Scenario("moves.swapping", "as root: two deployments swap their addresses for ten minutes"),
    "replace": Scenario("moves.replacing", "as root: all machines of a deployment are replaced while a client writes"),
    "import": Scenario("moves.importing", "as root: a running deployment moves to one from init without data loss"),
    "restore": Scenario("moves.restoring", "as root: the progress, downtime and memory of restoring a backup"),
    "import-sizes": Scenario("moves.import_sizes", "as root: the time and memory of imports of several sizes"),
    "sites": Scenario("sites.run", "as root: two sites, and the manual change from one to the other"),
    "upgrade": Scenario(
        "moves.upgrading", "as root: a rolling upgrade from Redis to Valkey, also in the wrong order", one_flavour=False
    ),
    "size": Scenario(
        "size.run",
        "as root: downtime, memory and disk with 1 GB of data, for stock and both set-ups",
        one_flavour=False,
    ),
    "systemd": Scenario("systemd.run", "as root: the getting-started guide on empty hosts under systemd, then faults"),
    "workers": Scenario(
        "workers.run", "as root: Celery and RQ workers under five faults, with the files of init", one_flavour=False
    ),
    "libraries": Scenario(
        "libraries.run", "as root: the manual's Sentinel clients for Python, Node.js and Go", one_flavour=False
    ),
    "relay": Scenario("relay.run", "as root: clients without WAIT behind the relay, in switchovers and on dead hosts"),
    "relay-speed": Scenario("relay.speed", "as root: throughput, latency and memory of the relay"),
    "reconnects": Scenario("relay.reconnects", "as root: 3,000 TLS clients connect at once, also through the relay"),
    "etcd": Scenario("relay.etcd", "as root: the confirmed writes of the durable set-up next to those of etcd"),
    "flushing": Scenario("disks.flushing", "as root: the cost of appendfsync always on slow disks, and in a rewrite"),
    "cluster": Scenario("cluster.run", "as root: the Helm chart in a real Kubernetes on this machine", False),
    "restarts": Scenario("restarts", "servers under serve are stopped, emptied and restored without data loss", False),
    "confirmed": Scenario("confirmed_writers", "switchovers under nine writers of confirmed_client", False),
    "hostile": Scenario("hostile.run", "a deployment with and without 500 hostile connections", False),
    "strangers": Scenario("hostile.strangers", "failover time under each attack of unauthenticated peers", False),
}


def main(words: list[str]) -> int:
    if not words or words[0] not in SCENARIOS:
        print("make lab ARGS='SCENARIO [--help]'")
        print(*(f"  {name:14}{scenario.summary}" for name, scenario in SCENARIOS.items()), sep="\n")
        return 0 if words in ([], ["--help"], ["-h"]) else 2
    name, scenario = words[0], SCENARIOS[words[0]]
    module = importlib.import_module(f"tests.lab.{scenario.module}")
    parser = argparse.ArgumentParser(
        f"python -m tests.lab {name}", description=module.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    module.add_options(parser)
    if not scenario.needs_hosts:
        return module.run(parser.parse_args(words[1:]))
    if scenario.one_flavour:
        flavours = ", ".join(one.value for one in Flavour if one is not Flavour.CHOSEN)
        default = parser.get_default("servers") or Flavour.VALKEY9
        parser.add_argument("--servers", type=Flavour, default=default, help=f"{flavours} (default: {default.value})")
    options = parser.parse_args(words[1:])
    if INSIDE not in os.environ and hasattr(module, "prepare") and (missing := module.prepare(options)):
        print(missing, file=sys.stderr)
        return 2
    _enter_own_namespaces(words)
    options.directory = Path("/run") / name
    options.directory.mkdir()
    try:
        return module.run(options)
    except Wrong as wrong:
        logs = Path("build") / name / "logs"
        shutil.rmtree(logs, ignore_errors=True)
        shutil.copytree(options.directory, logs, ignore=shutil.ignore_patterns("*.sock"))
        print(f"WRONG: {wrong}\nverdict: bad; the logs are in {logs}")
        return 1


def _enter_own_namespaces(words: list[str]) -> None:
    """Start this program again as the first process of new namespaces, and return there."""
    if os.environ.pop(INSIDE, None) is None:
        if missing := hosts_missing():
            print(f"This needs several hosts: {missing}", file=sys.stderr)
            sys.exit(2)
        os.environ[INSIDE] = "yes"
        spaces = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvp("unshare", ["unshare", *spaces, sys.executable, "-m", "tests.lab", *words])
    for number in (signal.SIGINT, signal.SIGTERM):  # the end of the first process of a namespace ends all others
        signal.signal(number, lambda number, _: os._exit(128 + number))
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)  # memory that only these processes see


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
