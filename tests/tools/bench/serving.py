"""``python -m tests.tools.bench.serving [--rounds 5]``: what a client notices when a server ends, with ``serve`` and
without.

As root: three machines are network namespaces, each with a server and a sentinel. A client on a fourth one asks the
sentinels and writes 200 times a second. Each server has an old dump, and a supervisor that starts it again after 1.5 s.
Where all lose their power, they have logs of their writes (``appendonly yes``) instead.
"""

from __future__ import annotations

import argparse
import itertools
import json
import os
import signal
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Event, Thread
from typing import Any, Final

from attrs import define, field, frozen

from tests.lab.harness.hosts import Host, hosts_missing, open_hosts
from tests.lab.harness.processes import Child
from tests.lab.harness.sentinels import REPOSITORY, Kind
from tests.lab.harness.servers import valkey_binary

MASTER: Final = "mymaster"
ADDRESSES: Final = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
CLIENT: Final = "10.0.0.9"
DOWN_AFTER_MS: Final = 5000
RESTART_S: Final = 1.5
PAUSE_S: Final = 0.005
PAUSE_MAX_S: Final = 0.25
"""On a busy machine the client itself pauses for up to this time."""
LIMIT_S: Final = 90.0


# ---------------------------------------------------------------- the client


def write(path: str) -> None:
    """Set one new key after the other on the master that the sentinels name, and note what was acknowledged."""
    import redis
    from redis.sentinel import Sentinel

    places = [(address, 26379) for address in ADDRESSES]
    master = Sentinel(places, socket_timeout=0.5).master_for(MASTER, socket_timeout=0.5)
    with open(path, "w", buffering=1) as notes:
        for number in itertools.count():
            try:
                master.set(f"write:{number}", number)
                notes.write(f"{time.monotonic()} {number}\n")
            except (redis.RedisError, OSError):
                pass
            time.sleep(PAUSE_S)


# ---------------------------------------------------------------- the machines


@define
class Machine:
    """One host with a server and a sentinel."""

    host: Host
    server: Child
    sentinel: Child
    data: Path

    def ask(self, *words: str) -> Any:
        """A question to its server, over the network of the host."""
        return self.host.ask(self.host.address, 6379, *words)

    @property
    def is_master(self) -> bool:
        with suppress(subprocess.SubprocessError):
            return "'master'" in self.ask("ROLE")
        return False

    @property
    def follows(self) -> bool:
        with suppress(subprocess.SubprocessError):
            return "'connected'" in self.ask("ROLE")
        return False


@define
class Site:
    """All machines, and the supervisor of their servers."""

    machines: list[Machine]
    notes: Path
    client: Child
    off: set[str] = field(factory=set)
    """Machines without power."""
    _ending: Event = field(factory=Event)

    def supervise(self) -> None:
        """Start servers that have ended again, until the end."""
        ended: dict[str, float] = {}
        while not self._ending.wait(0.02):
            for machine in self.machines:
                name, now = machine.host.address, time.monotonic()
                if machine.server.alive or name in self.off:
                    ended.pop(name, None)
                elif now - ended.setdefault(name, now) > RESTART_S:
                    machine.server.spawn()

    def end(self) -> None:
        self._ending.set()

    def master(self) -> Machine:
        """The one that all others follow."""

        def found() -> Machine | None:
            masters = [machine for machine in self.machines if machine.is_master]
            others = [machine for machine in self.machines if machine.follows]
            return masters[0] if len(masters) == 1 and len(others) == len(self.machines) - 1 else None

        return wait_for(found, "one master, and all others follow it")

    def writes(self) -> list[tuple[float, int]]:
        """When each write was acknowledged, and its number."""
        lines = self.notes.read_text().splitlines()[:-1] if self.notes.exists() else []
        return [(float(at), int(number)) for at, number in map(str.split, lines)]


def wait_for(condition: Callable[[], Any], what: str) -> Any:
    """What `condition` gives, as soon as that is something."""
    until = time.monotonic() + LIMIT_S
    while time.monotonic() < until:
        if found := condition():
            return found
        time.sleep(0.1)
    raise TimeoutError(what)


@contextmanager
def open_site(directory: Path, *, served: bool, logs: bool) -> Iterator[Site]:
    """Three machines at work, and a client that writes."""
    with ExitStack() as stack:
        *hosts, outside = stack.enter_context(open_hosts([*ADDRESSES, CLIENT]))
        machines = [_machine(directory, host, served, logs) for host in hosts]
        notes = directory / "writes"
        words = [sys.executable, "-m", "tests.tools.bench.serving", "--write", str(notes)]
        client = _child("client", outside, words, directory)
        site = Site(machines, notes, client)
        for machine in machines:
            stack.callback(_end, machine.server, machine.data)
            stack.callback(machine.sentinel.clean_up)
        stack.callback(client.clean_up)
        stack.callback(site.end)
        for machine in machines:
            machine.server.spawn()
            machine.sentinel.spawn()
        Thread(target=site.supervise, daemon=True).start()
        site.master()
        client.spawn()
        wait_for(lambda: len(site.writes()) > 100, "the client writes")
        for machine in machines:
            machine.ask("SAVE")
        time.sleep(3.0)  # the sentinels find all replicas, and the files grow old
        yield site


def _machine(directory: Path, host: Host, served: bool, logs: bool) -> Machine:
    home = directory / host.address
    home.mkdir()
    lines = ["protected-mode no", f"dir {home}", f"pidfile {home}/pid", f"logfile {home}/server.log", "save 3600 1"]
    lines += ["repl-diskless-sync-delay 0", f"appendonly {'yes' if logs else 'no'}"]
    if not served and host.address != ADDRESSES[0]:
        lines.append(f"replicaof {ADDRESSES[0]} 6379")
    (home / "server.conf").write_text("\n".join(lines) + "\n")
    lines = ["protected-mode no", f"dir {home}", f"logfile {home}/sentinel.log"]
    lines += [f"sentinel monitor {MASTER} {ADDRESSES[0]} 6379 2"]
    lines += [f"sentinel down-after-milliseconds {MASTER} {DOWN_AFTER_MS}"]
    (home / "sentinel.conf").write_text("\n".join(lines) + "\n")
    words = [valkey_binary(), str(home / "server.conf")]
    if served:
        serve = [sys.executable, "-m", "trio_sentinel", "serve", MASTER, "--sentinels", ",".join(ADDRESSES), "--"]
        words = [*serve, *words]
    server = _child("server", host, words, home)
    return Machine(host, server, _child("sentinel", host, Kind.OURS.command(home / "sentinel.conf"), home), home)


def _child(name: str, host: Host, words: list[str], home: Path) -> Child:
    child = Child(f"{name} {host.address}", host.command(*words), out_path=home / f"{name}.out", cwd=REPOSITORY)
    child.environment["PYTHONPATH"] = str(REPOSITORY)
    return child


def _end(server: Child, data: Path) -> None:
    """SIGKILL to what the supervisor started, and to the server itself."""
    server.clean_up()
    with suppress(OSError, ValueError):
        os.kill(int((data / "pid").read_text()), signal.SIGKILL)


# ---------------------------------------------------------------- what happens


def crash(site: Site, master: Machine) -> None:
    """The server is killed."""
    os.kill(int((master.data / "pid").read_text()), signal.SIGKILL)


def stop(site: Site, master: Machine) -> None:
    """The server is stopped, as by ``systemctl restart``."""
    master.server.send_signal(signal.SIGTERM)


def roll(site: Site, master: Machine) -> None:
    """All servers are restarted, one after the other, the master first."""
    for machine in (master, *(one for one in site.machines if one is not master)):
        pid = machine.server.pid
        machine.server.send_signal(signal.SIGTERM)
        wait_for(lambda machine=machine, pid=pid: machine.server.pid != pid, "the supervisor has started it again")
        site.master()


def power(site: Site, master: Machine) -> None:
    """All machines lose their power at once, and have it again two seconds later."""
    site.off.update(ADDRESSES)
    for machine in site.machines:
        _end(machine.server, machine.data)
        machine.sentinel.clean_up()
    time.sleep(2.0)
    for machine in site.machines:
        machine.sentinel.spawn()
    site.off.clear()


EVENTS: Final[dict[str, Callable[[Site, Machine], None]]] = {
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


def measure(event: Callable[[Site, Machine], None], *, served: bool) -> Noticed:
    """One event in a new deployment."""
    with TemporaryDirectory(dir="/dev/shm") as name, open_site(Path(name), served=served, logs=event is power) as site:
        began = time.monotonic()
        event(site, site.master())
        time.sleep(3.0)
        wait_for(lambda: site.writes()[-1][0] > time.monotonic() - 0.5, "the client writes again")
        time.sleep(DOWN_AFTER_MS / 1000 + 3)
        master = site.master()
        site.client.clean_up()
        writes = site.writes()
        kept = set(json.loads(master.host.ask(master.host.address, 6379, "EVAL", COUNT, "0")))
        times = [at for at, _ in writes if at > began - 0.5]
        gaps = [after - before for before, after in itertools.pairwise(times)]
        lost = sum(1 for _, number in writes if number not in kept)
        return Noticed(max(gaps), sum(gap for gap in gaps if gap > PAUSE_MAX_S), lost, len(writes))


COUNT: Final = """
local found = {}
for _, key in ipairs(redis.call('KEYS', 'write:*')) do found[#found + 1] = tonumber(string.sub(key, 7)) end
return cjson.encode(found)
"""


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="python -m tests.tools.bench.serving", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", metavar="WORD", default="", help="events with this word")
    parser.add_argument("--by", choices=("serve", "supervisor"), help="how the servers are started; default: both")
    parser.add_argument("--write", metavar="FILE", help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.write:
        write(given.write)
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
