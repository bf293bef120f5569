"""The moments at which the power fails. Each function leads a settled deployment into its phase, and returns a test of
whether it is still there. That test runs when the victims already stand still, so it reads only /proc and the logs."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from random import Random

from attrs import Factory, define

from tests.lab.disks.disk import Disk
from tests.lab.harness.generated import Host
from tests.lab.harness.machines import SERVER_PORT
from tests.lab.harness.waiting import wait_until
from tests.lab.relay.run import Writers
from tests.lab.size.site import Site

REWRITING, SENDING = "-aof-rewrite", "-rdb-to-"
"""In the titles of a server's children."""
Holds = Callable[[], bool]
Phase = Callable[["Scene"], Holds]


@define
class Scene:
    """`master` is the one before the faults. `replicas` are in a random order."""

    site: Site
    disks: dict[Host, Disk]
    master: Host
    replicas: list[Host]
    writers: Writers
    rng: Random
    note: Callable[[str], None]
    off: list[Host] = Factory(list)
    stalled: list[int] = Factory(list)
    lagging: Host | None = None

    def cut_power(self, hosts: Sequence[Host], holds: Holds = bool) -> bool:
        """Of all `hosts` at the same moment. Returns what `holds` says then."""
        for host in hosts:
            _signal(_processes(host), signal.SIGSTOP)
        is_hit = holds()
        self.note(f"the power fails on {hosts}")
        for host in hosts:
            pids = list(_processes(host))
            host.power_off()
            _signal(pids, signal.SIGKILL)
            wait_until(lambda pids=pids: not any(map(_title, pids)), f"the processes of {host} are gone")
            self.note(f"{host} loses these bytes: {self.disks[host].lose_power()}")
        self.off += hosts
        return is_hit

    def maybe_lag(self) -> None:
        """In half of the rounds, only one replica gets the last writes."""
        if self.rng.random() < 0.5:
            self.lagging = self.replicas[-1]
            self.master.machine.block(self.lagging.machine)
            self.note(f"the master's packets to {self.lagging} are dropped")
        self.writers.wait_writing(10)

    def release(self) -> None:
        """End what has prolonged the phase, on the hosts that still run."""
        _signal(self.stalled, signal.SIGCONT)
        if self.lagging is not None and self.master not in self.off:
            self.master.machine.unblock(self.lagging.machine)

    def count(self, event: str) -> int:
        return sum(host.services["sentinel"].output().count(f" {event} ") for host in self.site.hosts)


def _processes(host: Host) -> Iterator[int]:
    """Each parent comes before its children are listed, so one that is stopped meanwhile starts no other."""
    pids = [service.pid for service in host.services.values() if service.alive]
    while pids:
        yield (pid := pids.pop())
        with suppress(OSError):
            for task in Path(f"/proc/{pid}/task").iterdir():
                with suppress(OSError):  # the thread has ended
                    pids += map(int, (task / "children").read_text().split())


def _signal(pids: Iterable[int], number: int) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _title(pid: int) -> str:
    with suppress(OSError):
        return Path(f"/proc/{pid}/cmdline").read_text(errors="replace").replace("\0", " ").partition(" ")[0]
    return ""


def _children(host: Host, title: str) -> list[int]:
    return [pid for pid in _processes(host) if title in _title(pid)]


def _stall(scene: Scene, hosts: Sequence[Host], title: str) -> Holds:
    """Stop each host's child as it appears. With gigabytes of data, it would take as long by itself."""

    def have_begun() -> bool:
        found = [_children(host, title) for host in hosts]
        scene.stalled = [pid for pids in found for pid in pids]
        _signal(scene.stalled, signal.SIGSTOP)
        return all(found)

    wait_until(have_begun, f"{hosts} run {title}", longest_pause=0.05)
    scene.note(f"{hosts} run {title}")
    return lambda: all(_children(host, title) for host in hosts)


def writing(scene: Scene) -> Holds:
    time.sleep(scene.rng.uniform(0, 2))  # anywhere between two position markers
    scene.maybe_lag()
    return lambda: time.monotonic() - max(scene.writers.acknowledged.copy().values()) < 1


def rewriting(scene: Scene) -> Holds:
    for host in scene.site.hosts:
        scene.site.ask(host, SERVER_PORT, "BGREWRITEAOF")
    holds = _stall(scene, scene.site.hosts, REWRITING)
    writing(scene)
    return holds


def rewritten(scene: Scene) -> Holds:
    """One server's file then has a new base, and perhaps no position marker after it."""
    host = scene.rng.choice(scene.site.hosts)
    manifest, base = host.data / "appendonlydir/appendonly.aof.manifest", "appendonlydir/*.base.rdb"
    before = set(host.data.glob(base))
    scene.site.ask(host, SERVER_PORT, "BGREWRITEAOF")
    wait_until(lambda: set(host.data.glob(base)) - before, "the file is rewritten", longest_pause=0.05)
    scene.note(f"{host} has rewritten its file")
    scene.maybe_lag()
    return lambda: time.time() - manifest.stat().st_mtime < 2


def resynchronising(scene: Scene) -> Holds:
    scene.replicas[0].crash_server()
    holds = _stall(scene, [scene.master], SENDING)
    scene.writers.wait_writing(10)
    return holds


def resynchronised(scene: Scene) -> Holds:
    """Both replicas confirm writes that their files would not bring back."""
    for host in scene.replicas:
        host.crash_server()
    holds = _stall(scene, scene.replicas, REWRITING)
    scene.writers.wait_writing(10)
    return holds


def orphaned(scene: Scene) -> Holds:
    """A promotion meanwhile would let the replicas confirm writes that no file has."""
    holds = resynchronised(scene)
    is_hit = scene.cut_power([scene.master], holds)
    time.sleep(scene.rng.uniform(6, 14))
    return lambda: is_hit and any(_children(host, REWRITING) for host in scene.replicas)


def _fail_master(scene: Scene) -> None:
    scene.maybe_lag()
    if scene.rng.random() < 0.5:
        scene.cut_power([scene.master])
    else:
        scene.note("the master crashes")
        scene.master.crash_server()


def failing_over(scene: Scene) -> Holds:
    event = scene.rng.choice(("+try-failover", "+elected-leader", "+detach", "+selected-slave"))
    seen, ended = scene.count(event), scene.count("+failover-end")
    _fail_master(scene)
    reinstated = "+reinstate-master"
    wait_until(lambda: scene.count(event) > seen or scene.count(reinstated), event, pause=0.005, longest_pause=0.005)
    scene.note(event)
    return lambda: scene.count("+failover-end") == ended and not scene.count(reinstated)


def failed_over(scene: Scene) -> Holds:
    _fail_master(scene)
    wait_until(lambda: scene.count("+switch-master") or scene.count("+reinstate-master"), "the failover ends")
    scene.writers.wait_writing(10)
    return lambda: scene.count("+switch-master") > 0


PHASES: dict[Phase, str] = {
    writing: "while clients write",
    rewriting: "during a rewrite on all servers",
    rewritten: "within 2 s of a rewrite",
    resynchronising: "during a full resynchronisation",
    resynchronised: "while both replicas rewrite after one",
    orphaned: "the same, 6 to 14 s after the master's host",
    failing_over: "during a failover",
    failed_over: "after a new master's first writes",
}
