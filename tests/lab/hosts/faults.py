"""What goes wrong. The same seed gives the same plan; only who is the master then is not known before."""

from __future__ import annotations

import random
import re
import signal
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable

import trio
from attrs import evolve, frozen

from tests.lab.harness.machines import Machine
from tests.lab.harness.processes import Node
from tests.lab.harness.sentinels import MASTER
from tests.lab.hosts.claims import NO_LOSS
from tests.lab.hosts.connection import LOST, ask
from tests.lab.hosts.records import Claim, Fault, Records
from tests.lab.hosts.site import Site

AT_ONCE = 2
LONGEST_S = 90.0


@frozen
class Planned:
    """One fault of the plan."""

    at_s: float
    kind: str
    for_s: float
    on_master: bool
    """On the host of the master. Otherwise on one that the dice choose."""
    seed: int


def plan(seed: int, seconds: float, kinds: tuple[str, ...] = ()) -> list[Planned]:
    """Faults for so many seconds, at most two at a time."""
    rng = random.Random(seed)
    names = kinds or tuple(KINDS)
    planned: list[Planned] = []
    free_at_s = [1.0] * AT_ONCE
    while True:
        kind = rng.choices(names, [KINDS[name][1] or bool(kinds) for name in names])[0]
        free_at_s.sort()
        at_s = free_at_s[-1 if kind in DOUBLE else 0]
        if planned:
            at_s = max(at_s, planned[-1].at_s) + rng.choice((0.2, 1.0, 4.0, 15.0)) * rng.uniform(0.5, 1.0)
        if at_s >= seconds:
            return planned
        for_s = min(rng.choice((1.0, 4.0, 12.0, 30.0, LONGEST_S)) * rng.uniform(0.5, 1.0), max(2.0, seconds - at_s))
        for_s = 1.0 if kind in SHORT else for_s
        planned.append(Planned(at_s, kind, for_s, rng.random() < 0.6, rng.randrange(1 << 30)))
        free_at_s[0] = at_s + for_s
        if kind in DOUBLE:
            free_at_s = [at_s + for_s + DOUBLE_S] * AT_ONCE


@frozen
class Job:
    """A fault that happens now."""

    site: Site
    records: Records
    machine: Machine
    other: Machine
    for_s: float
    rng: random.Random

    def tell(self, text: str) -> None:
        """Write it down for the timeline."""
        self.records.faults.append(Fault(time.time(), text))

    def present_master(self) -> Machine:
        """The master of the newest configuration that a sentinel named lately."""
        newest = max(self.records.sentinels[-50:], key=lambda look: (look.epoch, look.at))
        return self.site.machines[newest.master]

    def restart(self, machine: Machine) -> None:
        """Start a server that was killed, as the machine or the container that it was."""
        if machine.server.alive or self.site.off[machine.name]:
            return
        if self.rng.random() < 0.3:
            self.site.forget_data(machine)
            self.tell(f"server {machine.name} starts without data, with its first configuration")
        else:
            self.tell(f"server {machine.name} starts with its last file")
        self.site.start(machine.server)

    def start_sentinel(self, machine: Machine) -> None:
        """Start a sentinel that was killed."""
        if machine.sentinel is not None and not machine.sentinel.alive and not self.site.off[machine.name]:
            self.tell(f"sentinel {machine.name} starts")
            self.site.start(machine.sentinel)


async def server_killed(job: Job) -> None:
    job.tell(f"server {job.machine.name} is killed")
    job.site.kill(job.machine.server)
    await trio.sleep(job.for_s)
    job.restart(job.machine)


async def server_restarted(job: Job) -> None:
    job.tell(f"server {job.machine.name} is killed, and started at once")
    job.site.kill(job.machine.server)
    await trio.sleep(job.rng.uniform(0.1, 1.0))
    job.restart(job.machine)


async def sentinel_killed(job: Job) -> None:
    job.tell(f"sentinel {job.machine.name} is killed")
    job.site.kill(job.machine.sentinel)
    await trio.sleep(job.for_s)
    job.start_sentinel(job.machine)


async def host_lost(job: Job) -> None:
    job.tell(f"host {job.machine.name} has no power")
    lines = job.site.around(job.machine.name)
    job.site.off[job.machine.name] += 1
    job.site.cut(*lines)  # first, so that nobody hears of the end of its processes
    job.site.kill(job.machine.server, job.machine.sentinel)
    await trio.sleep(job.for_s)
    job.tell(f"host {job.machine.name} is back")
    job.site.off[job.machine.name] -= 1
    job.site.mend(*lines)
    job.restart(job.machine)
    job.start_sentinel(job.machine)


async def server_frozen(job: Job) -> None:
    await _freeze(job, f"server {job.machine.name}", job.machine.server)


async def sentinel_frozen(job: Job) -> None:
    await _freeze(job, f"sentinel {job.machine.name}", job.machine.sentinel)


async def host_frozen(job: Job) -> None:
    await _freeze(job, f"host {job.machine.name}", job.machine.server, job.machine.sentinel)


async def _freeze(job: Job, name: str, *children: object) -> None:
    job.tell(f"{name} is frozen")
    job.site.freeze(*children)
    await trio.sleep(job.for_s)
    job.tell(f"{name} wakes up")
    job.site.thaw(*children)


async def host_cut_off(job: Job) -> None:
    await partition(job, f"host {job.machine.name} is cut off from the others", *job.site.around(job.machine.name))


async def zone_cut_off(job: Job) -> None:
    """Like `host_cut_off`, but a host that has only a replica shares the fate of the chosen one."""
    zone = {job.machine.name, *(name for name, machine in job.site.machines.items() if machine.sentinel is None)}
    await partition(job, f"hosts {' and '.join(sorted(zone))} are cut off from the others", *job.site.around(*zone))


async def lost_after_cut(job: Job) -> None:
    """The zone with the master is cut off, and comes back with data of its own. Then the new master dies."""
    await zone_cut_off(job)
    await trio.sleep(job.rng.uniform(0.5, 8.0))
    await host_lost(evolve(job, machine=job.present_master(), for_s=min(job.for_s, DOUBLE_S)))


async def lost_in_a_row(job: Job) -> None:
    """A host is lost, and soon after it the server that was promoted, while the last one still copies its data."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(host_lost, evolve(job, for_s=job.for_s + DOUBLE_S))
        with trio.move_on_after(DOUBLE_S):
            while job.present_master() is job.machine:
                await trio.sleep(0.1)
            await trio.sleep(job.rng.uniform(0.0, 5.0))
            nursery.start_soon(server_killed, evolve(job, machine=job.present_master()))


async def line_cut(job: Job) -> None:
    one, other = sorted((job.machine.name, job.other.name))
    await partition(job, f"hosts {one} and {other} do not reach each other", (one, other))


async def partition(job: Job, text: str, *lines: tuple[str, str]) -> None:
    job.tell(text)
    job.site.cut(*lines)
    await trio.sleep(job.for_s)
    job.tell(f"over: {text}")
    job.site.mend(*lines)


async def slow_copies(job: Job) -> None:
    job.tell("copies of the data take a millisecond for each key")
    await configure(job.site, "rdb-key-save-delay", 1000)
    await trio.sleep(job.for_s)
    job.tell("copies are as fast as before")
    await configure(job.site, "rdb-key-save-delay", 0)


async def configure(site: Site, name: str, value: int | str) -> None:
    """Set this option of all servers that run."""
    for machine in site.machines.values():
        await send(machine.server, "CONFIG", "SET", name, value)


async def save_once(site: Site) -> None:
    """Leave every server with a dump of the first writes, which it does not renew until it restarts."""
    await configure(site, "save", "3600 1")
    for machine in site.machines.values():
        with trio.fail_after(60):
            while not await ask(machine.server, "DBSIZE") or await send(machine.server, "SAVE") != "OK":
                await trio.sleep(0.1)


async def send(node: Node, *words: object) -> str:
    """Order it, whatever the network does; what was answered."""
    try:
        return (await ask(node, *words)).decode()
    except LOST as error:
        return str(error) or "no answer"


async def host_busy(job: Job) -> None:
    """Its processes run a fifth of the time, in turns of some milliseconds."""
    job.tell(f"host {job.machine.name} is busy: its processes get a fifth of the time")
    children = list(filter(None, [job.machine.server, job.machine.sentinel]))
    with trio.move_on_after(min(job.for_s, 20.0)):
        while True:
            for child in children:
                if child.alive and not child.stopped:
                    child.send_signal(signal.SIGSTOP)
            await _sleep_whole(job.rng.uniform(0.02, 0.3))
            for child in children:
                if child.alive and not child.stopped:
                    child.send_signal(signal.SIGCONT)
            await trio.sleep(job.rng.uniform(0.01, 0.07))
    job.tell(f"host {job.machine.name} has time again")


async def _sleep_whole(seconds: float) -> None:
    """Sleep, also when the time of the fault is over meanwhile: nobody may stay frozen."""
    with trio.CancelScope(shield=True):
        await trio.sleep(seconds)


async def two_orders(job: Job) -> None:
    """Two operators order a failover at two sentinels."""
    words = ["SENTINEL", "FAILOVER", MASTER]
    if coordinated := job.rng.random() < 0.3:
        words.append("COORDINATED")
    else:
        job.records.orders.append(time.time())
    job.tell(f"{' '.join(words)} at {job.machine.name} and {job.other.name} at the same moment")

    async def order(machine: Machine) -> None:
        job.tell(f"sentinel {machine.name} answers: {await send(machine.sentinel, *words)}")

    async with trio.open_nursery() as nursery:
        nursery.start_soon(order, job.machine)
        nursery.start_soon(order, job.other)
    if coordinated:
        await switchover(job)


async def switchover(job: Job) -> None:
    """An operator runs ``trio-sentinel switchover``. What it claims is recorded."""
    command = job.other.command(sys.executable, "-m", "trio_sentinel", "switchover", MASTER)
    job.tell(f"trio-sentinel switchover at {job.other.name}")
    done = await trio.run_process(command, capture_stdout=True, stderr=subprocess.STDOUT, check=False)
    text = " ".join(done.stdout.decode().split())
    job.tell(f"the switchover at {job.other.name} answers: {text}")
    if NO_LOSS in text:
        names = {one.address: one.name for one in job.site.machines.values()}
        ((old, new),) = re.findall(r"changed from ([\d.]+):\d+ to ([\d.]+):\d+", text)
        job.records.claims.append(Claim(time.time(), names[old], names[new]))


KINDS: dict[str, tuple[Callable[[Job], Awaitable[None]], int]] = {
    "server-killed": (server_killed, 4),
    "server-restarted": (server_restarted, 3),
    "sentinel-killed": (sentinel_killed, 3),
    "host-lost": (host_lost, 5),
    "server-frozen": (server_frozen, 3),
    "sentinel-frozen": (sentinel_frozen, 1),
    "host-frozen": (host_frozen, 1),
    "host-cut-off": (host_cut_off, 2),
    "zone-cut-off": (zone_cut_off, 2),
    "lost-after-cut": (lost_after_cut, 2),
    "lost-in-a-row": (lost_in_a_row, 2),
    "line-cut": (line_cut, 2),
    "slow-copies": (slow_copies, 2),
    "host-busy": (host_busy, 2),
    "two-orders": (two_orders, 2),
    "switchover": (switchover, 0),
}
"""Each fault, and how often it is chosen beside the others; 0: only when it is named."""
DOUBLE = ("lost-after-cut", "lost-in-a-row")
"""These are two faults in a row, and take about so much longer than other ones:"""
DOUBLE_S = 15.0
SHORT = ("server-restarted", "two-orders", "switchover")
OF_SENTINELS = ("sentinel-killed", "sentinel-frozen", "two-orders")


async def hurt(site: Site, records: Records, planned: list[Planned]) -> None:
    """Do what is planned. At the end everything runs, and everybody reaches everybody."""
    begun = trio.current_time()
    async with trio.open_nursery() as nursery:
        for one in planned:
            await trio.sleep_until(begun + one.at_s)
            nursery.start_soon(_happen, site, records, one)


async def _happen(site: Site, records: Records, one: Planned) -> None:
    rng = random.Random(one.seed)
    machines = site.voters if one.kind in OF_SENTINELS else list(site.machines.values())
    machine, other = rng.sample(machines, 2)
    job = Job(site, records, machine, other, one.for_s, rng)
    if one.on_master and (master := job.present_master()) in machines and master is not machine:
        job = evolve(job, machine=master, other=machine)
    await KINDS[one.kind][0](job)
