"""``python -m tests.tools.bench.outages [--only FAULT ...]``: time without writes, and writes lost, by fault. As root.

Three hosts have a sentinel and a Valkey server each, with the server settings and timeouts of ``init``. A client on a
fourth host sends 100 writes a second, each followed by ``WAIT 1 50``. It asks the next sentinel after an error.
"""

from __future__ import annotations

import argparse
import enum
import itertools
import os
import signal
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from pathlib import Path
from typing import Final

from attrs import define, frozen

from tests.lab.harness.lab import Flavour, Kind, Lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, hosts_missing
from tests.lab.harness.processes import NO_ANSWER, Child
from tests.lab.harness.served import ServedServer
from tests.lab.harness.waiting import wait_until
from tests.lab.harness.writer import Client, Write, Writer
from tests.lab.hosts.site import Site
from tests.tools.bench.failovers import acquainted
from tests.tools.bench.harness import MASTER, Conn, compile_all, sandbox, wait_for
from trio_sentinel.provision.config_files import FAILOVER_TIMEOUT_MS
from trio_sentinel.provision.deployment import CRASH_AFTER_S
from trio_sentinel.provision.sizing import defaults_for

FLAVOUR: Final = Flavour.VALKEY9
SERVER_LINES: Final = ("appendonly yes", *defaults_for(()))
DOWN_AFTER_MS: Final = 5000
INIT_EXTRAS: Final = f'[durable]\n{MASTER} = 1\n[detect]\ncrash_after = {CRASH_AFTER_S}\n[salvage]\ndir = "salvage"\n'
RESTART_S, OFF_S, PARTITION_S, UNSYNCED_S = 1.0, 2.0, 15.0, 0.5
PERIOD_S, NOTICED_S, RECOVERY_S = 0.01, 0.25, 90.0
"""A server notices the timeout of WAIT up to 0.1 s late, which is no outage."""


class Setup(enum.Enum):
    """The columns of the table."""

    STOCK = "Redis Sentinel"
    DEFAULT = "default mode"
    INIT = "durable set-up"


@frozen
class Outage:
    """What the client has noticed of one fault."""

    seconds: float
    lost: int
    confirmed_lost: int


@define
class Deployment:
    """The hosts that have power. The first one has the master until the fault."""

    site: Site
    hosts: list[Machine]

    def master(self) -> Machine:
        """The host that all sentinels report. Raises ValueError while they differ."""
        asked = (one.sentinel.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER) for one in self.hosts)
        (address,) = {address for address, _ in asked}
        (master,) = (one for one in self.hosts if one.address == address)
        return master

    def wait_well(self) -> None:
        """Until all agree on a master, and the other servers replicate from it."""

        def is_well() -> bool:
            master = self.master()
            return all(one.server.follows(master.server) for one in self.hosts if one is not master)

        wait_until(is_well, "all follow one master", seconds=RECOVERY_S, pause=0.2, errors=(*NO_ANSWER, ValueError))

    def wait_acquainted(self) -> None:
        """Until each sentinel also reaches all other processes."""

        def knows_all(host: Machine) -> bool:
            with host.inside(), closing(Conn(SENTINEL_PORT)) as conn:
                return acquainted(conn, 2, 2)

        self.wait_well()
        wait_for(lambda: all(map(knows_all, self.hosts)), "the sentinels reach all", RECOVERY_S, 0.2)


def deploy(lab: Lab, hosts: list[Machine], setup: Setup) -> Deployment:
    """Without TLS and ACL users."""
    first = f"{hosts[0].address} {SERVER_PORT}"

    def serve(conf: Path) -> list[str]:
        options = ["--sentinels", ",".join(one.address for one in hosts), "--salvage-dir", "salvage-of-serve"]
        return [sys.executable, "-m", "trio_sentinel", "serve", MASTER, *options, "--", *FLAVOUR.command(conf)]

    for host in hosts:
        host.add_sentinel(
            Kind.VALKEY if setup is Setup.STOCK else Kind.OURS,
            f"sentinel monitor {MASTER} {first} 2",
            f"sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}",
            f"sentinel failover-timeout {MASTER} {FAILOVER_TIMEOUT_MS}",
        )
        if setup is Setup.INIT:
            (host.directory / "sentinel.toml").write_text(INIT_EXTRAS)
            host.add_server(FLAVOUR, *SERVER_LINES, command=serve, kind=ServedServer)
        else:
            host.add_server(FLAVOUR, *SERVER_LINES, *([] if host is hosts[0] else [f"replicaof {first}"]))
        for child in host.children:
            child.environment |= lab.environment
    _boot(hosts)
    return Deployment(Site({one.name: one for one in hosts}), hosts)


def _boot(hosts: Sequence[Machine]) -> None:
    """In the order of the systemd units."""
    for host in hosts:
        host.sentinel.spawn()
    for host in hosts:
        wait_for(lambda host=host: host.ask(host.address, SENTINEL_PORT, "PING"), "the sentinel runs")
        host.server.spawn()


def _shut_down(hosts: Sequence[Machine]) -> None:
    def stop(children: list[Child]) -> None:
        for child in children:
            child.send_signal(signal.SIGTERM)
        for child in children:
            child.wait_exit(RECOVERY_S)

    stop([one.server for one in hosts])
    stop([one.sentinel for one in hosts])


# ---------------------------------------------------------------- the faults


def crash(them: Deployment) -> None:
    server = them.hosts[0].server
    if isinstance(server, ServedServer):
        server.kill_server()
        server.wait_exit()
    else:
        server.kill()
    time.sleep(RESTART_S)
    server.spawn()


def dead_host(them: Deployment) -> None:
    host = them.hosts.pop(0)
    host.unplug()
    them.site.kill(host.server, host.sentinel)


def partition(them: Deployment) -> None:
    links = them.site.around(them.hosts[0].name)
    them.site.cut(*links)
    time.sleep(PARTITION_S)
    them.site.mend(*links)


def planned_move(them: Deployment) -> None:
    old = them.hosts[0]
    old.sentinel.ask("SENTINEL", "FAILOVER", MASTER, "COORDINATED")
    wait_for(lambda: them.master() is not old, "the master has moved", RECOVERY_S, 0.2)


def rolling_restart(them: Deployment) -> None:
    for host in them.hosts:
        _shut_down([host])
        time.sleep(OFF_S)
        _boot([host])
        them.wait_acquainted()


def reboot(them: Deployment) -> None:
    _shut_down(them.hosts)
    time.sleep(OFF_S)
    _boot(them.hosts)


def power_failure(them: Deployment) -> None:
    files = [file for host in them.hosts for file in host.directory.glob("appendonlydir/*.incr.aof")]
    synced = {file: file.stat().st_size for file in files}
    time.sleep(UNSYNCED_S)
    children = [child for host in them.hosts for child in (host.server, host.sentinel)]
    them.site.freeze(*children)
    them.site.kill(*children)
    time.sleep(OFF_S)
    for file, size in synced.items():
        os.truncate(file, size)
    _boot(them.hosts)


FAULTS: Final[dict[Callable[[Deployment], None], str]] = {
    crash: f"The master's process crashes, and is restarted after {RESTART_S:g} s",
    dead_host: "The master's host dies",
    partition: f"The master's host is partitioned from the others for {PARTITION_S:g} s, but not from the client",
    planned_move: "A planned switchover (Valkey's `SENTINEL FAILOVER ... COORDINATED`)",
    rolling_restart: f"The hosts reboot one after the other, each off for {OFF_S:g} s",
    reboot: f"All hosts reboot together, off for {OFF_S:g} s",
    power_failure: (
        f"All hosts lose power for {OFF_S:g} s; the last {UNSYNCED_S:g} s of writes had not reached their disks"
    ),
}


# ---------------------------------------------------------------- measuring


def downtime_s(kept_at: Sequence[float], since: float) -> float:
    """The gaps between the writes that survived: the sum of the noticeable ones, or else the longest."""
    gaps = [later - earlier for earlier, later in itertools.pairwise(kept_at) if later > since]
    return max(*gaps, sum(gap for gap in gaps if gap > NOTICED_S))


def _confirmed(writes: Sequence[Write]) -> int:
    return sum(bool(one.replicas) for one in writes)


def take(fault: Callable[[Deployment], None], setup: Setup, number: int) -> Outage:
    """One fault in a new deployment. `number` shifts it to another phase of the probes."""
    with sandbox() as lab:
        *hosts, outside = lab.add_machines([*"abc", "client"])
        them = deploy(lab, hosts, setup)
        them.wait_acquainted()
        client = Client([(one.address, SENTINEL_PORT) for one in hosts], PERIOD_S, 1.0, outside, wait=(1, 50))
        with Writer(clients=[client]) as writer:

            def wait_confirmed(count: int) -> None:
                first = len(writer.writes)
                wait_for(lambda: _confirmed(writer.writes[first:]) >= count, "writes are confirmed", RECOVERY_S)

            wait_confirmed(200 + 37 * number)
            since = time.monotonic()
            fault(them)
            them.wait_well()
            wait_confirmed(100)
        them.wait_well()
        lost = set(writer.lost_on(them.master().server))
        kept_at = [one.at for one in writer.writes if one.number not in lost]
        confirmed = _confirmed([one for one in writer.writes if one.number in lost])
        return Outage(downtime_s(kept_at, since), len(lost), confirmed)


def measure(samples: int, only: Collection[str] = ()) -> dict[str, dict[Setup, list[Outage]]]:
    """By the description of the fault. The set-ups take turns."""
    found: dict[str, dict[Setup, list[Outage]]] = defaultdict(lambda: defaultdict(list))
    for (fault, text), number, setup in itertools.product(FAULTS.items(), range(samples), Setup):
        if not only or fault.__name__ in only:
            found[text][setup].append(outage := take(fault, setup, number))
            print(f"  {fault.__name__}, {setup.value}: {outage}", file=sys.stderr, flush=True)
    return found


def _cell(outages: Sequence[Outage]) -> str:
    seconds = statistics.median(one.seconds for one in outages)
    lost, confirmed = max(one.lost for one in outages), max(one.confirmed_lost for one in outages)
    loss = f"{lost:,} lost ({confirmed:,} of them confirmed)" if lost else "none lost"
    return f"{seconds:.{2 if seconds < 1 else 1}f} s, {loss}"


def table(found: dict[str, dict[Setup, list[Outage]]]) -> list[str]:
    """The median time, and the worst loss."""
    rows = [("time without writes, and writes lost", *(one.value for one in Setup))]
    rows += [(fault, *(_cell(outages[one]) for one in Setup)) for fault, outages in found.items()]
    head, *body = (f"| {' | '.join(row)} |" for row in rows)
    return [head, "|---" * len(rows[0]) + "|", *body]


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.outages", description=__doc__)
    parser.add_argument("--only", nargs="+", default=(), choices=[fault.__name__ for fault in FAULTS])
    parser.add_argument("--samples", type=int, default=3)
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # leaves the blocks, which end all processes
    if (missing := hosts_missing()) is not None:
        sys.exit(f"several hosts are needed, but {missing}")
    compile_all()
    print(*table(measure(given.samples, given.only)), sep="\n")


if __name__ == "__main__":
    main()
