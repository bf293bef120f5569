"""Clients without WAIT write through HAProxy and the relay, on three hosts with the files of ``init``: TLS, the durable
set-up, ``host_after = 0.5`` and ``wait_for_fence = false``. They and their HAProxy run on a fourth host. With
``--sentinel-clients`` there is no HAProxy, and they ask the sentinels that ``app.env`` names.

Prints for each fault the time without writes, and what became of the requests that got no reply. Bad: an acknowledged
write is lost, a read is stale, a client gets an error reply, a switchover applies a write without replying, a busy
master is replaced, or a job is lost or repeated without a change of master.
"""

from __future__ import annotations

import argparse
import itertools
import os
import re
import signal
import ssl
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress

from tests.lab.harness.connection import Conn
from tests.lab.harness.generated import NAME, WRITE_PORT, Generated, Host, Service, open_generated
from tests.lab.harness.jobs import Jobs
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import wait_until
from tests.lab.workers.run import crash, switchover
from tests.tools.figures.pages import table
from trio_sentinel.model.decide.switchover import TWICE_MS

SETTINGS = 'setup = "durable"\n[detect]\nhost_after = 0.5\nwait_for_fence = false'
CLIENTS, FAULT_S, STALL_S = 8, 5, 3
FILL = "for i = 1, 50 do redis.call('SETRANGE', 'large:' .. ARGV[1] .. ':' .. i, 2^20 - 1, 'x') end"
HEAD = ("fault", "times", "seconds without writes: median, worst", "failovers", "acknowledged", "of those, lost")
HEAD += ("no reply", "of those, applied")


class Route:
    """How applications reach the master."""

    def __init__(self, site: Generated, *, asks_sentinels: bool) -> None:
        (listed,) = re.findall("(?m)^REDIS_SENTINELS='(.*)'", (site.folder / f"urls/{NAME}/app.env").read_text())
        self._sentinels = itertools.cycle(one.split(":") for one in listed.split(",")) if asks_sentinels else None
        self._site, self._tls = site, ssl.create_default_context(cafile=site.ca)

    def connect(self) -> Conn:
        """Without HAProxy, only its timeout frees a client from a dead host or a frozen relay."""
        if self._sentinels is None:
            return self._open("127.0.0.1", WRITE_PORT, 20)
        with closing(self._open(*next(self._sentinels), 1)) as sentinel:
            master = sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        if not isinstance(master, list):
            raise ConnectionError(master)
        return self._open(*master, 2)

    def _open(self, host: str, port: int | str, timeout_s: float) -> Conn:
        with self._site.outside.inside():
            conn = Conn(int(port), host, timeout_s)
        conn.sock = self._tls.wrap_socket(conn.sock, server_hostname=host)
        conn.ask("AUTH", "app", self._site.password("app"))
        return conn


class Writers:
    """Each adds numbers to one set, as fast as it gets replies, and reconnects when its connection is closed."""

    def __init__(self, route: Route, key: str, *, clients: int = CLIENTS, pause_s: float = 0.002) -> None:
        self._pause_s = pause_s
        self.acknowledged: dict[int, float] = {}
        self.unanswered: set[int] = set()
        self.errors: list[str] = []
        self._route, self._key, self._numbers, self._over = route, key, itertools.count(), threading.Event()
        self._last: int | None = None
        self._threads = [threading.Thread(target=self._run, daemon=True) for _ in range(clients)]
        for thread in self._threads:
            thread.start()

    def _run(self) -> None:
        while not self._over.wait(10 * self._pause_s):
            with suppress(OSError), closing(self._route.connect()) as conn:
                self._write(conn)

    def _write(self, conn: Conn) -> None:
        while not self._over.wait(self._pause_s):
            self.unanswered.add(number := next(self._numbers))
            reply = conn.ask("SADD", self._key, number)
            self.unanswered.remove(number)
            if reply == 1:
                self.acknowledged[number], self._last = time.monotonic(), number
            else:
                self.errors.append(str(reply))
            if number % 10 == 0 and self._last is not None and conn.ask("SISMEMBER", self._key, self._last) == 0:
                self.errors.append("a stale read")

    def wait_writing(self, more: int = 100) -> None:
        count = len(self.acknowledged)
        wait_until(lambda: len(self.acknowledged) > count + more, "the clients write", seconds=60)

    def longest_gap_s(self, since_s: float) -> float:
        times = sorted([since_s, *(at for at in self.acknowledged.copy().values() if at > since_s)])
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def stop(self) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()


def dead_host(site: Generated, master: Host) -> None:
    master.power_off()
    time.sleep(FAULT_S)
    master.boot()


def partition(site: Generated, master: Host) -> None:
    site.partition(master)
    time.sleep(FAULT_S)
    site.heal(master)


def stall(site: Generated, master: Host) -> None:
    with frozen(master.services["server"].child_pids()):
        time.sleep(STALL_S)


def replicas_stall(site: Generated, master: Host) -> None:
    with frozen([pid for host in site.others(master) for pid in host.services["server"].child_pids()]):
        time.sleep(FAULT_S)


def frozen_serve(site: Generated, master: Host) -> None:
    with frozen([master.services["server"].pid]):
        wait_until(lambda: site.call(master, SERVER_PORT, "ROLE")[0] == "slave", "it hands over", pause=0.5)
        time.sleep(STALL_S)  # the clients must move without its help


@contextmanager
def frozen(pids: list[int]) -> Iterator[None]:
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    yield
    for pid in pids:
        os.kill(pid, signal.SIGCONT)


def fork(site: Generated, master: Host) -> None:
    """With 1 GB of data, which stays: so this fault comes last."""
    for part in range(20) if int(site.info(master)["used_memory"]) < 2**30 else ():
        site.call(master, SERVER_PORT, "EVAL", FILL, 0, part, user="app")
    forks = int(site.info(master)["total_forks"])
    site.call(master, SERVER_PORT, "BGSAVE", "SCHEDULE")

    def has_saved() -> bool:
        info = site.info(master)
        return int(info["total_forks"]) > forks and info["rdb_bgsave_in_progress"] == "0"

    wait_until(has_saved, "the dump is saved", seconds=120, pause=0.5)


FAULTS: dict[str, tuple[Callable[[Generated, Host], None], int]] = {
    "switchover": (switchover, 20),
    "crash": (crash, 3),
    "dead-host": (dead_host, 5),
    "partition": (partition, 5),
    "frozen-serve": (frozen_serve, 3),
    "stall": (stall, 3),
    "replicas-stall": (replicas_stall, 3),
    "fork": (fork, 3),
}
HARMLESS = ("stall", "replicas-stall", "fork")


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="in this order; default: all")
    parser.add_argument("--times", type=int, help="of each fault (default: 20 switchovers, and 3 to 5 of the others)")
    parser.add_argument("--sentinel-clients", action="store_true", help="instead of HAProxy")
    parser.set_defaults(servers=Flavour.REDIS70)


def run(options: argparse.Namespace) -> int:
    rows, wrong = [], []
    with open_generated(options.directory, options.servers, SETTINGS) as site:
        for host in site.hosts:
            del host.services["haproxy"]  # the clients have their own
            host.boot()
        if not options.sentinel_clients:
            Service(site.outside, "haproxy", ["haproxy", "-db", "-f", str(site.hosts[0].etc / "haproxy.cfg")]).start()
        master = site.wait_healthy()
        route = Route(site, asks_sentinels=options.sentinel_clients)
        jobs = Jobs([route.connect] * 3)
        for name in options.faults:
            (happen, times), writers, gaps_s, failovers = FAULTS[name], Writers(route, name), [], 0
            for _ in range(options.times or times):
                time.sleep(TWICE_MS / 1000)  # or a switchover is refused as a repetition
                writers.wait_writing()
                jobs.begin()
                began_s, before = time.monotonic(), master
                happen(site, master)
                master = site.wait_healthy()
                writers.wait_writing()
                gaps_s.append(writers.longest_gap_s(began_s))
                failovers += master is not before
                if any((tally := jobs.finish())[1:]) and master is before and name != "crash":
                    wrong.append(f"{name}: {tally}")
            writers.stop()
            present = set(map(int, site.call(master, SERVER_PORT, "SMEMBERS", name, user="app")))
            lost, applied = writers.acknowledged.keys() - present, writers.unanswered & present
            counts = (failovers, len(writers.acknowledged), len(lost), len(writers.unanswered), len(applied))
            seconds = f"{statistics.median(gaps_s):.1f}, {max(gaps_s):.1f}"
            rows.append((name, str(len(gaps_s)), seconds, *(f"{count:,}" for count in counts)))
            print(name, *(f"{gap_s:.2f}" for gap_s in gaps_s), flush=True)
            wrong += [f"{name}: {error}" for error in set(writers.errors)]
            if lost or (applied and name == "switchover") or (failovers and name in HARMLESS):
                wrong.append(name)
        jobs.close()
    print(table(HEAD, rows), *(f"WRONG: {one}" for one in wrong), f"verdict: {'bad' if wrong else 'good'}", sep="\n")
    return int(bool(wrong))
