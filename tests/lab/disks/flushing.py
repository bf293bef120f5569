"""What ``appendfsync always`` costs next to ``everysec``, on three hosts with the durable set-up of ``init``.

Clients write through the relay, with TLS. Every fsync of the servers and sentinels is prolonged to 2, 20 or 200 ms. In
the last rows, all servers rewrite a large append-only file at the same time, on one real disk.

Bad: a failover, a dropped reply or a client's error with ``always`` and fsyncs of up to 20 ms. It needs 6 GB of memory,
10 GB of disk in build/flushing, and about five minutes on idle cores.
"""

from __future__ import annotations

import argparse
import itertools
import os
import re
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from typing import NamedTuple

from tests.lab.harness.disks import SlowFsync, compiler_missing
from tests.lab.harness.generated import (
    BUSY,
    RELAY_PORT,
    SETTLE_S,
    TRIO_SENTINEL,
    Generated,
    Host,
    Service,
    open_generated,
)
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.processes import REPOSITORY
from tests.lab.harness.servers import Flavour
from tests.lab.harness.waiting import Wrong, wait_until
from tests.lab.relay.durable import time_writes
from tests.lab.size import load
from tests.lab.size.site import preload
from tests.tools.figures.pages import rounded, table

FOLDER = REPOSITORY / "build/flushing"
POLICIES = ("always", "everysec")
CLIENTS, METRICS_PORT, TOLERATED_MS, ALONE_S = 50, 9380, 20, 3
HEAD = ("fsync", "`appendfsync`", "`doctor` predicts, ms", "one client, ms", f"{CLIENTS} clients, `SET` per second")
HEAD += ("slowest reply, ms", "failovers", "dropped replies", "client errors")


class Row(NamedTuple):
    alone_ms: float
    per_second: float
    slowest_ms: float
    failovers: int
    dropped: int
    errors: int


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--fsync-ms", type=float, nargs="*", default=[0, 2, 20, 200], help="0 is this machine's disk")
    add("--seconds", type=float, default=12, help="of load for each row (default %(default)s)")
    add("--megabytes", type=int, default=1000, help="to rewrite; 0 omits that (default %(default)s)")
    parser.set_defaults(servers=Flavour.REDIS70)


def prepare(options: argparse.Namespace) -> str | None:
    return compiler_missing()


def run(options: argparse.Namespace) -> int:
    shutil.rmtree(FOLDER, ignore_errors=True)
    rows, is_good = [], True
    for megabytes, delays_ms in ({options.megabytes: [TOLERATED_MS]} | {0: options.fsync_ms}).items():
        with _open(options.servers, megabytes) as (site, disk):
            during = partial(_rewrite, site) if megabytes else partial(time.sleep, options.seconds)
            for fsync_ms, policy in itertools.product(delays_ms, POLICIES):
                disk.slow_down(fsync_ms)
                predicted = _prediction(site.hosts[0], disk) if policy == "always" else ""
                row = _measure(site, policy, max(megabytes, 1) * load.KEYS_PER_MB, during)
                title = f"{fsync_ms:g} ms" if fsync_ms else "this disk"
                title += f", rewriting {megabytes:,} MB" * bool(megabytes)
                print(f"  {title}, {policy}: {row}", file=sys.stderr, flush=True)
                rows.append((title, f"`{policy}`", predicted, *map(rounded, row)))
                if policy == "always" and fsync_ms <= TOLERATED_MS:
                    is_good &= not (row.failovers or row.dropped or row.errors)
    print(table(HEAD, sorted(rows, key=lambda row: "rewriting" in row[0])))
    print(f"verdict: {'good' if is_good else 'bad'}; the logs are in {FOLDER}")
    return int(not is_good)


@contextmanager
def _open(flavour: Flavour, megabytes: int) -> Iterator[tuple[Generated, SlowFsync]]:
    (directory := FOLDER / f"{megabytes}-mb").mkdir(parents=True)
    disk = SlowFsync(directory)
    with open_generated(directory, flavour, f'setup = "durable"\nreadiness_port = {METRICS_PORT}') as site:
        load.write_dump(preload(site.hosts[0]), megabytes * load.KEYS_PER_MB)
        for host in site.hosts:
            del host.services["haproxy"]
            for service in host.services.values():
                service.environment |= disk.environment
            host.boot()
        site.wait_settled()
        site.wait_healthy()  # setting the fence disconnects the clients once
        yield site, disk
    for host in site.hosts:
        shutil.rmtree(host.data)


def _measure(site: Generated, policy: str, keys: int, during: Callable[[], None]) -> Row:
    for host in site.hosts:
        site.call(host, SERVER_PORT, "CONFIG", "SET", "appendfsync", policy)
    master, epoch, dropped = site.wait_settled(), site.epoch(), _dropped(site)
    alone_ms, errors_alone = time_writes(site, (master.address, RELAY_PORT), partial(time.sleep, ALONE_S))
    benchmark, idle = _benchmark(site, master, keys), _sets(site, master)
    benchmark.start()
    wait_until(lambda: _sets(site, master) > idle + CLIENTS, "the load has begun")
    sets, began_s = _sets(site, master), time.monotonic()
    loaded_ms, errors = time_writes(site, (master.address, RELAY_PORT), during)
    per_second = (_sets(site, master) - sets) / (time.monotonic() - began_s)
    dropped = _dropped(site) - dropped
    benchmark.clean_up()
    site.wait_settled()
    errors += errors_alone + len(benchmark.exits)
    return Row(statistics.median(alone_ms), per_second, max(loaded_ms), site.epoch() - epoch, dropped, errors)


def _prediction(host: Host, disk: SlowFsync) -> str:
    words = host.machine.command(*TRIO_SENTINEL, "doctor", str(host.etc / "sentinel.conf"), "--json")
    done = subprocess.run(words, env=os.environ | disk.environment, capture_output=True, text=True, check=False)
    if (found := re.search(r"write takes about (\S+) ms", done.stdout)) is None:
        raise Wrong(f"doctor predicts nothing: {done.stdout}{done.stderr}")
    return found[1]


def _benchmark(site: Generated, master: Host, keys: int) -> Service:
    """It exits at an error reply or a closed connection."""
    words = f"-h {master.address} -p {RELAY_PORT} -t set -c {CLIENTS} -n {10**9} -r {keys} -q --tls --user app".split()
    login = ["--cacert", str(site.ca), "-a", site.password("app")]
    return Service(site.outside, "benchmark", ["redis-benchmark", *words, *login])


def _rewrite(site: Generated) -> None:
    for host in site.hosts:
        site.call(host, SERVER_PORT, "BGREWRITEAOF")

    def have_finished() -> bool:
        return all(info[name] == "0" for info in map(site.info, site.hosts) for name in BUSY)

    wait_until(have_finished, "the files are rewritten", seconds=SETTLE_S, pause=1)
    time.sleep(3)  # deleting the old files can stall the disk too


def _sets(site: Generated, host: Host) -> int:
    return sum(map(int, re.findall(r"cmdstat_set:calls=(\d+)", site.call(host, SERVER_PORT, "INFO", "commandstats"))))


def _dropped(site: Generated) -> int:
    """Connections that the relays have closed with a held reply."""
    count = 0
    for host in site.hosts:
        with site.outside.inside(), closing(HTTPConnection(host.address, METRICS_PORT, timeout=60)) as http:
            http.request("GET", "/metrics")
            (found,) = re.findall(rb"(?m)^trio_sentinel_relay_unconfirmed_total\S* (\d+)", http.getresponse().read())
        count += int(found)
    return count
