"""Client libraries, Celery and RQ find the relay through the sentinels, on three hosts with the files of ``init``: the
durable set-up with host detection, and no HAProxy. The clients run the manual's code with the variables of ``app.env``.

The master's host runs their first sentinel, and a fault lasts until all of them work again. Prints each one's longest
time without a write or a finished job. Fails if one hangs, if an acknowledged write or job is lost, or if a stall
repeats one. The exception is the job that a worker is fetching when the master changes (docs/frameworks.md).

It needs npm, Go, and golang-github-redis-go-redis-dev of Debian unstable. If you have unpacked that package and its
dependencies elsewhere, set GOPATH. It takes about three minutes.
"""

from __future__ import annotations

import argparse
import os
import re
import signal
import sys
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from tests.lab.harness.generated import NAME, Generated, Host, open_generated
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.libraries import clients
from tests.lab.libraries.clients import Outcome, Worker, Writer
from tests.lab.workers import run as workers
from tests.tools.figures.pages import table
from trio_sentinel.provision import urls

HOST_DETECTION = "[detect]\nhost_after = 0.5\nwait_for_fence = false"
STALL_S, HANG_S = 3, 120


@contextmanager
def stall(site: Generated, master: Host) -> Iterator[None]:
    replicas = [pid for host in site.others(master) for pid in host.services["server"].child_pids()]
    for pid in replicas:
        os.kill(pid, signal.SIGSTOP)
    time.sleep(STALL_S)
    for pid in replicas:
        os.kill(pid, signal.SIGCONT)
    yield


@contextmanager
def switchover(site: Generated, master: Host) -> Iterator[None]:
    workers.switchover(site, master)
    yield


@contextmanager
def partition(site: Generated, master: Host) -> Iterator[None]:
    site.partition(master)
    _wait_replaced(site, master)
    yield
    site.heal(master)


@contextmanager
def dead_host(site: Generated, master: Host) -> Iterator[None]:
    site.outside.block(master.machine)  # or ARP fails, and the clients' kernel reports the host as unreachable
    master.power_off()
    _wait_replaced(site, master)
    yield
    site.outside.unblock(master.machine)
    master.boot()


@contextmanager
def frozen_serve(site: Generated, master: Host) -> Iterator[None]:
    master.services["server"].send_signal(signal.SIGSTOP)
    _wait_replaced(site, master)
    yield
    master.services["server"].send_signal(signal.SIGCONT)


FAULTS = {one.__name__.replace("_", "-"): one for one in (stall, switchover, partition, dead_host, frozen_serve)}


def _wait_replaced(site: Generated, master: Host) -> None:
    def is_replaced() -> bool:
        return any(site.call(one, SERVER_PORT, "ROLE")[0] == "master" for one in site.others(master))

    wait_until(is_replaced, f"{master} is replaced", pause=1)


def _variables(site: Generated, master: Host, *, direct: bool) -> dict[str, str]:
    """Those of ``app.env``, with the master's host first."""
    text = (site.folder / urls.URLS / NAME / "app.env").read_text().replace(urls.CA_PATH, str(site.ca))
    swapped = {master.address: site.hosts[0].address, site.hosts[0].address: master.address}
    text = re.sub(r"\d+(\.\d+){3}", lambda found: swapped.get(found[0], found[0]), text)
    if direct:
        (port,) = re.findall(r"(?m)^REDIS_SENTINELS=.*(:\d+)'$", text)
        text = text.replace(port, f":{SENTINEL_PORT}")
    return dict(re.findall(r"(?m)^(\w+)='(.*)'$", text))


def _hanging(running: Sequence[Writer | Worker]) -> list[str]:
    """Wait until all work. Returns the names of those that never do."""
    since_s = time.time()
    with suppress(Wrong):
        wait_until(lambda: all(one.has_worked(since_s) for one in running), "all work", seconds=HANG_S, pause=0.5)
    return [one.name for one in running if not one.has_worked(since_s)]


def _is_bad(client: Writer | Worker, outcome: Outcome, *, has_moved: bool) -> bool:
    if not has_moved:
        return bool(outcome.lost or outcome.repeated or outcome.exits)
    return outcome.lost > 1 if isinstance(client, Worker) else bool(outcome.lost or outcome.exits)


def _play(site: Generated, fault: str, label: str, options: argparse.Namespace) -> tuple[dict[str, Outcome], list[str]]:
    """One fault, with new clients and no keys. Returns each client's outcome, and the failures."""
    old = site.wait_healthy()
    variables = _variables(site, old, direct=options.direct)
    running = [one for name in options.clients for one in clients.start(site, name, variables, label)]
    if idle := _hanging(running):
        raise Wrong(f"these do not work before the fault: {'; '.join(idle)}")
    began_s = time.time()
    with FAULTS[fault](site, old):
        failures = [f"{name} hangs ({fault})" for name in _hanging(running)]
    master, ended_s = site.wait_healthy(), time.time()
    failures += [f"{name} hangs after the repair ({fault})" for name in _hanging(running)]
    outcomes = {}
    for one in running:
        one.service.clean_up()
        outcomes[one.name] = outcome = one.outcome(site, master, (began_s, ended_s))
        print(f"{fault}: {one.name}: {outcome}", file=sys.stderr)
        if _is_bad(one, outcome, has_moved=master is not old):
            failures.append(f"{one.name}: {outcome} ({fault})")
    _, keys = site.call(master, SERVER_PORT, "SCAN", 0, "COUNT", 1_000_000, user="app")  # app lacks FLUSHDB
    site.call(master, SERVER_PORT, "DEL", *keys, user="app")
    return outcomes, failures


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="in this order; default: all")
    parser.add_argument("--clients", nargs="+", choices=clients.WRITERS, default=list(clients.WRITERS))
    parser.add_argument("--direct", action="store_true", help=f"ask port {SENTINEL_PORT}, which must lose writes")
    parser.add_argument("--no-host-detection", action="store_true", help="keep the failure detection of init")
    parser.add_argument(
        "--servers", type=Flavour, default=Flavour.REDIS70, help="they need TLS: redis-7.0, or chosen for $TEST_SERVER"
    )


def prepare(options: argparse.Namespace) -> str | None:
    return clients.build(options.clients)


def run(options: argparse.Namespace) -> int:
    rows: dict[str, list[Outcome]] = defaultdict(list)
    failures = []
    settings = 'setup = "durable"\n' + ("" if options.no_host_detection else HOST_DETECTION)
    with open_generated(options.directory, options.servers, settings) as site:
        for host in site.hosts:
            del host.services["haproxy"]
            host.boot()
        for number, fault in enumerate(options.faults, 1):
            outcomes, found = _play(site, fault, f"{number}-{fault}", options)
            failures += found
            for name, outcome in outcomes.items():
                rows[name].append(outcome)
    cells = (
        (name, *map(str, row), f"{sum(one.lost for one in row)} of {sum(one.acknowledged for one in row):,}")
        for name, row in rows.items()
    )
    print(table(("client", *options.faults, "lost"), cells))
    if failures:
        raise Wrong("\n".join(failures))
    print("verdict: good")
    return 0
