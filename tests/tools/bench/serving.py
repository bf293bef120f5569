"""``python -m tests.tools.bench.serving [--rounds 5]``: what a client notices when a server ends, with ``serve`` and
without.

As root: three machines are network namespaces, each with a server and a sentinel. A client on a fourth one asks the
sentinels and writes 200 times a second. Each server has an old dump, and a supervisor that starts it again after 1.5 s.
Where all lose their power, they have logs of their writes (``appendonly yes``) instead.
"""

from __future__ import annotations

import argparse
import os
import signal
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from attrs import frozen

from tests.lab.harness.drop_in import (
    SYNC_AT_ONCE,
    followed_master,
    start_sentinels,
)
from tests.lab.harness.lab import MASTER, Flavour, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, SERVER_PORT, Machine, hosts_missing
from tests.lab.harness.processes import Child
from tests.lab.harness.served import supervised
from tests.lab.harness.waiting import wait_until
from tests.lab.harness.writer import RedisPyClient, Writer

DOWN_AFTER_MS: Final = 5000
RESTART_S: Final = 1.5
PAUSE_S: Final = 0.005
PAUSE_MAX_S: Final = 0.25
"""On a busy machine the client itself pauses for up to this time."""
LIMIT_S: Final = 90.0
Event = Callable[[list[Machine], Machine, set[Child]], None]


def wait_master(hosts: list[Machine]) -> Machine:
    return wait_until(lambda: followed_master(hosts), "one master, and all others follow it", seconds=LIMIT_S)


@contextmanager
def open_hosts(directory: Path, *, served: bool, logs: bool) -> Iterator[tuple[list[Machine], set[Child], Writer]]:
    """Three machines at work, the servers that their supervisor leaves off, and a writer that is not started yet."""
    with open_lab(directory) as lab, ExitStack() as stack:
        *machines, outside = lab.add_machines(["a", "b", "c", "client"])
        addresses = [machine.address for machine in machines]
        serve = [sys.executable, "-m", "trio_sentinel", "serve", MASTER, "--sentinels", ",".join(addresses), "--"]
        command = (lambda conf: [*serve, *Flavour.VALKEY9.command(conf)]) if served else None
        for machine in machines:
            lines = [f"pidfile {machine.directory}/pid", "save 3600 1", SYNC_AT_ONCE]
            lines.append(f"appendonly {'yes' if logs else 'no'}")
            if not served and machine is not machines[0]:
                lines.append(f"replicaof {addresses[0]} {SERVER_PORT}")
            machine.add_server(Flavour.VALKEY9, *lines, command=command)
            stack.callback(_end, machine)
        start_sentinels(machines, addresses[0], down_after_ms=DOWN_AFTER_MS)
        client = RedisPyClient([(address, SENTINEL_PORT) for address in addresses], PAUSE_S, 0.5, outside)
        off: set[Child] = set()
        stack.enter_context(supervised([machine.server for machine in machines], RESTART_S, off))
        wait_master(machines)
        yield machines, off, Writer(clients=[client])


def _end(machine: Machine) -> None:
    """SIGKILL to what the supervisor started, and to the server itself."""
    machine.server.clean_up()
    with suppress(OSError, ValueError):
        os.kill(int((machine.directory / "pid").read_text()), signal.SIGKILL)


# ---------------------------------------------------------------- what happens


def crash(machines: list[Machine], master: Machine, off: set[Child]) -> None:
    """The server is killed."""
    os.kill(int((master.directory / "pid").read_text()), signal.SIGKILL)


def stop(machines: list[Machine], master: Machine, off: set[Child]) -> None:
    """The server is stopped, as by ``systemctl restart``."""
    master.server.send_signal(signal.SIGTERM)


def roll(machines: list[Machine], master: Machine, off: set[Child]) -> None:
    """All servers are restarted, one after the other, the master first."""
    for machine in (master, *(one for one in machines if one is not master)):
        pid = machine.server.pid
        machine.server.send_signal(signal.SIGTERM)
        wait_until(lambda one=machine, pid=pid: one.server.pid != pid, "it is restarted", seconds=LIMIT_S)
        wait_master(machines)


def power(machines: list[Machine], master: Machine, off: set[Child]) -> None:
    """All machines lose their power at once, and have it again two seconds later."""
    off.update(machine.server for machine in machines)
    for machine in machines:
        _end(machine)
        machine.sentinel.clean_up()
    time.sleep(2.0)
    for machine in machines:
        machine.sentinel.spawn()
    off.clear()


EVENTS: Final[dict[str, Event]] = {
    "the master is killed": crash,
    "the master is restarted (SIGTERM)": stop,
    "all servers are restarted, one after the other": roll,
    "all machines lose power at once": power,
}


@frozen
class Noticed:
    """What the client noticed."""

    longest_s: float
    """The longest time without an acknowledged write."""
    all_s: float
    """All such times that are longer than `PAUSE_MAX_S` together."""
    lost: int
    """Acknowledged writes that the master does not have afterwards."""
    written: int


def measure(event: Event, *, served: bool) -> Noticed:
    """One event in a new deployment."""
    with (
        TemporaryDirectory(dir="/dev/shm") as name,
        open_hosts(Path(name), served=served, logs=event is power) as (machines, off, writer),
    ):
        with writer:
            wait_until(lambda: writer.more_than(100), "the client writes", seconds=LIMIT_S)
            for machine in machines:
                machine.server.ask("SAVE")
            time.sleep(3.0)  # the sentinels find all replicas, and the files grow old
            began = time.monotonic()
            event(machines, wait_master(machines), off)
            time.sleep(3.0)
            wait_until(lambda: writer.writes[-1].at > time.monotonic() - 0.5, "it writes again", seconds=LIMIT_S)
            time.sleep(DOWN_AFTER_MS / 1000 + 3)
            master = wait_master(machines)
        gaps, lost = writer.gaps(began), writer.lost_on(master.server)
        return Noticed(max(gaps), sum(gap for gap in gaps if gap > PAUSE_MAX_S), len(lost), len(writer.writes))


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.serving", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", metavar="WORD", default="", help="events with this word")
    parser.add_argument("--by", choices=("serve", "supervisor"), help="how the servers are started; default: both")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # leaves the blocks, which end all processes
    if (missing := hosts_missing()) is not None:
        sys.exit(f"three machines are needed, but {missing}")
    heads = ("event", "started by", "longest time without a write", "all such times", "lost, all rounds")
    print(f"| {' | '.join(heads)} |\n{'|---' * len(heads)}|")
    for name, event in EVENTS.items():
        for served in (True, False):
            if given.only in name and given.by in (None, "serve" if served else "supervisor"):
                print(row(name, served, [measure(event, served=served) for _ in range(given.rounds)]), flush=True)


def row(name: str, served: bool, seen: list[Noticed]) -> str:
    """A line of the table: medians, and the least and most."""
    longest, whole = (sorted(times) for times in ([one.longest_s for one in seen], [one.all_s for one in seen]))
    lost, written = sum(one.lost for one in seen), sum(one.written for one in seen)
    by = "`serve`" if served else "its supervisor"
    shown = [f"{statistics.median(times):.2f} [{times[0]:.2f}-{times[-1]:.2f}] s" for times in (longest, whole)]
    return f"| {name} | {by} | {' | '.join(shown)} | {lost} of {written} |"


if __name__ == "__main__":
    main()
