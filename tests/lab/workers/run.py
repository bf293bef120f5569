"""Celery and RQ with their default settings, through HAProxy and through `follow`, on three hosts with the files of
``init``. The workers and their HAProxy run on a fourth host, and connect with the URLs that ``init`` wrote.

Prints each worker's longest time without a finished job, its exits (X) and its accepted jobs that never ran (L). Fails
if a worker does not recover, or exits in the available set-up. In the durable one, a worker that uses `follow` may exit
while the master refuses writes; one behind HAProxy and the relay may not. It takes about five minutes.
"""

from __future__ import annotations

import argparse
import itertools
import re
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

from tests.lab.harness.generated import NAME, Generated, Host, Service, open_generated
from tests.lab.harness.processes import read_text
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, check, wait_until
from trio_sentinel.provision import urls

APPLICATION = "tests.lab.workers.application"
PARTITION_S, DEAD_S, NO_REPLICAS_S = 20, 20, 12
AFTERMATH_S = 5
"""A worker may take a moment to exit after an error."""


class Worker:
    """A worker, which is restarted when it exits, and the program that sends it jobs."""

    def __init__(self, site: Generated, library: str, route: str, per_second: float) -> None:
        self.name = name = f"{library}-{route}"
        self._records = site.outside.directory / name
        text = (site.folder / urls.URLS / NAME / "app.env").read_text().replace(urls.CA_PATH, str(site.ca))
        variables = dict(re.findall(r"(?m)^(\w+)='(.*)'$", text))
        if library == "Celery":
            words = ["celery", "-A", APPLICATION, "worker", "--hostname", name]
        else:
            url = variables["FOLLOW_URL" if route == "follow" else "HAPROXY_RQ_URL"]
            words = ["rq.cli", "worker", name, "--url", url]
            words += ["--connection-class", "trio_sentinel.follow.pools.Redis"] * (route == "follow")
        self.service = Service(site.outside, name, [sys.executable, "-m", *words])
        sender = Service(site.outside, f"{name}-sender", [sys.executable, "-m", APPLICATION, str(per_second)])
        for one in (self.service, sender):
            one.environment |= variables | {"LIBRARY": library, "ROUTE": route, "RECORDS": str(self._records)}
            one.environment["C_FORCE_ROOT"] = "1"
            one.start()

    def jobs(self, what: str, since_s: float) -> list[tuple[int, float]]:
        """The numbers and times of the jobs that were "accepted" or "finished"."""
        lines = re.findall(r"(\d+) (\S+)\n", read_text(Path(f"{self._records}.{what}")))
        return [(int(number), float(at)) for number, at in lines if float(at) >= since_s]

    def wait_working(self) -> float:
        """Wait until it has finished a job that is accepted from now on, and so all before it. Returns that start."""
        since_s = time.monotonic()

        def is_working() -> bool:
            new, finished = (dict(self.jobs(what, since_s)) for what in ("accepted", "finished"))
            check(len(new.keys() & finished.keys()) > 2, self.service.output()[-1000:])
            return True

        wait_until(is_working, f"{self.name} runs new jobs", seconds=120, pause=0.3)
        return since_s

    def last_error(self) -> str:
        errors = re.findall(r"(?m)^[\w.]+Error: .*", self.service.output())
        return errors[-1] if errors else "no error in its log"

    def outcome(self, began_s: float, exits: int) -> str:
        """Its cell in the table, once it works again."""
        ended_s = self.wait_working()
        finished = self.jobs("finished", began_s - 1)
        times = sorted([began_s, *(at for _, at in finished)])
        stall_s = max(later - earlier for earlier, later in itertools.pairwise(times))
        lost = {number for number, at in self.jobs("accepted", began_s) if at < ended_s} - dict(finished).keys()
        exits = len(self.service.exits) - exits
        return f"{stall_s:.1f} s" + f" X{exits}" * bool(exits) + f" L{len(lost)}" * bool(lost)


def switchover(site: Generated, master: Host) -> None:
    done = site.operate("switchover", NAME)
    if done.returncode:
        raise Wrong(f"the switchover failed: {done.stdout}{done.stderr}")


def crash(site: Generated, master: Host) -> None:
    master.crash_server()
    time.sleep(2)


def partition(site: Generated, master: Host) -> None:
    site.partition(master)
    time.sleep(PARTITION_S)
    site.heal(master)


def dead_host(site: Generated, master: Host) -> None:
    master.power_off()
    time.sleep(DEAD_S)
    master.boot()


def no_replicas(site: Generated, master: Host) -> None:
    for host in site.others(master):
        host.services["server"].end(signal.SIGKILL)
    time.sleep(NO_REPLICAS_S)
    for host in site.others(master):
        host.services["server"].start()


def no_other_hosts(site: Generated, master: Host) -> None:
    for host in site.others(master):
        host.power_off()
    time.sleep(NO_REPLICAS_S)
    for host in site.others(master):
        host.boot()


FAULTS: dict[str, Callable[[Generated, Host], None]] = {
    "switchover": switchover,
    "crash": crash,
    "partition": partition,
    "dead-host": dead_host,
    "no-replicas": no_replicas,
    "no-other-hosts": no_other_hosts,
}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="in this order; default: all")
    parser.add_argument("--setup", choices=("available", "durable"), default="available")
    parser.add_argument("--rate", type=float, default=2, help="jobs a second for each worker (default: 2)")
    parser.add_argument(
        "--servers", type=Flavour, default=Flavour.REDIS70, help="they need TLS: redis-7.0, or chosen for $TEST_SERVER"
    )


def run(options: argparse.Namespace) -> int:
    with open_generated(options.directory, options.servers, f'setup = "{options.setup}"') as site:
        for host in site.hosts:
            del host.services["haproxy"]  # the workers have their own
            host.boot()
        Service(site.outside, "haproxy", ["haproxy", "-db", "-f", str(site.hosts[0].etc / "haproxy.cfg")]).start()
        master = site.wait_healthy()
        ways = itertools.product(("Celery", "RQ"), ("HAProxy", "follow"))
        workers = [Worker(site, library, route, options.rate) for library, route in ways]
        for worker in workers:
            worker.wait_working()
        _print_row("", [worker.name for worker in workers])
        failures = []
        for fault in options.faults:
            began_s, exits = time.monotonic(), {worker: len(worker.service.exits) for worker in workers}
            FAULTS[fault](site, master)
            master = site.wait_healthy()
            time.sleep(AFTERMATH_S)
            _print_row(fault, [worker.outcome(began_s, exits[worker]) for worker in workers])
            may_exit = options.setup == "durable" and fault != "switchover"
            judged = [one for one in workers if not (may_exit and one.name.endswith("follow"))]
            exited = (one for one in judged if len(one.service.exits) > exits[one])
            failures += [f"{one.name} ({fault}: {one.last_error()})" for one in exited]
    if failures:
        raise Wrong(f"workers have exited: {', '.join(failures)}")
    print("verdict: good")
    return 0


def _print_row(title: str, cells: list[str]) -> None:
    print(f"{title:16}" + "".join(f"{cell:16}" for cell in cells).rstrip(), flush=True)
