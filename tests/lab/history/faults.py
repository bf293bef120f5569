"""The faults of a history, in rounds. After each round everything is repaired, and the deployment must recover.

Durable mode keeps a confirmed write as long as one of the W + 1 servers that had it keeps its data. So at most W
servers lose data in one round, and the oracle needs no exemption.
"""

from __future__ import annotations

import itertools
import os
import random
import re
import shutil
import signal
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import trio
from attrs import evolve, frozen

from tests.lab.harness.lab import MASTER, Flavour
from tests.lab.harness.machines import Machine
from tests.lab.harness.served import ServedServer
from tests.lab.history.relayed import RELAY_PORT
from tests.lab.history.setups import Setup, Side
from tests.lab.hosts import faults
from tests.lab.hosts.connection import LOST, Connection
from tests.lab.hosts.faults import Planned

DATA_FILES = ("dump.rdb", "appendonlydir")
BACKUP = "backup"
FENCE_S = 6.0
"""A fault that lasts this long gives durable mode time to replace a partitioned master."""
LEADER_STEPS = (
    ("+elected-leader",),
    ("+detach", "+failover-state-select-slave"),
    ("+selected-slave",),
    ("+failover-state-wait-promotion",),
    ("+attach", "+promoted-slave"),
    ("+failover-state-reconf-slaves",),
)
"""The events at which a leader is stopped. Only durable mode has the first of a pair."""


@frozen
class Job(faults.Job):
    """A fault that happens now."""

    setup: Setup
    side: Side

    def restart(self, machine: Machine) -> None:
        """Start a server that was killed, with the files that it has."""
        if not (machine.server.alive or self.site.off[machine.name]):
            self.tell(f"server {machine.name} starts")
            self.site.start(machine.server)

    def others(self, count: int) -> list[Machine]:
        """Random hosts besides `machine`."""
        return self.rng.sample([one for one in self.site.machines.values() if one is not self.machine], count)


# ---------------------------------------------------------------- partitions


async def minority_partitioned(job: Job) -> None:
    zone = sorted(one.name for one in (job.machine, *job.others(job.setup.hosts // 2 - 1)))
    await faults.partition(job, f"partition: {' '.join(zone)} against the rest", *job.site.around(*zone))


async def one_way(job: Job) -> None:
    name, sends = job.machine.name, job.rng.random() < 0.5
    pairs = [(other, name) if sends else (name, other) for other in job.site.machines if other != name]
    job.tell(f"host {name} can only {'send' if sends else 'receive'}")
    job.site.block(*pairs)
    await trio.sleep(job.for_s)
    job.tell(f"host {name} can send and receive")
    job.site.unblock(*pairs)


async def uneven_heal(job: Job) -> None:
    """A partition ends in one direction first, so the host gets what was sent to it long ago, and cannot answer."""
    outward = [(job.machine.name, other) for other in job.site.machines if other != job.machine.name]
    job.site.block(*outward)
    await faults.host_cut_off(job)
    job.tell(f"host {job.machine.name} can still not send")
    await trio.sleep(FENCE_S)
    job.tell(f"host {job.machine.name} can send and receive")
    job.site.unblock(*outward)


async def bridged(job: Job) -> None:
    """Two sides are partitioned, and one host reaches both."""
    bridge, *near = job.others(job.setup.hosts // 2)
    zone = sorted(one.name for one in (job.machine, *near))
    pairs = [pair for pair in job.site.around(*zone) if bridge.name not in pair]
    await faults.partition(job, f"partition: {' '.join(zone)} against the rest, but {bridge.name} reaches all", *pairs)


async def frozen_and_partitioned(job: Job) -> None:
    """The host wakes up while it is still partitioned, as a virtual machine that was moved to the wrong network.
    Until the partition begins, acknowledgements of the replicas queue up for it."""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(faults.host_frozen, job)
        await trio.sleep(job.rng.uniform(0.0, min(1.5, job.for_s / 2)))
        nursery.start_soon(faults.host_cut_off, evolve(job, for_s=job.for_s + FENCE_S))


# ---------------------------------------------------------------- restarts


async def restarted(job: Job, data: str) -> None:
    """Killed, and started again immediately with its `own` data, `older` data or `no` data."""
    machine, server = job.machine, job.machine.server
    job.tell(f"server {machine.name} is killed, and restarts immediately with {data} data")
    if isinstance(server, ServedServer) and server.server_pid and not server.stopped and job.rng.random() < 0.5:
        server.kill_server()
        await _exited(job)
    job.site.kill(server)
    await trio.sleep(0.05)  # under `serve` the server itself ends a moment later
    if data != "own":
        _replace_data(machine.directory, machine.directory / BACKUP if data == "older" else None)
    if data == "no" and isinstance(server, ServedServer):  # a new container
        server.conf_path.write_text(server.first_conf)
    job.restart(machine)


async def serve_killed(job: Job) -> None:
    """Only ``serve`` dies, with the replies that its relay holds. The server follows soon, as under systemd."""
    server = job.machine.server
    job.tell(f"serve {job.machine.name} is killed")
    if isinstance(server, ServedServer) and (pid := server.server_pid) is not None:
        server.send_signal(signal.SIGKILL)
        await trio.sleep(job.rng.uniform(0.1, 2.0))
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    job.site.kill(server)
    await trio.sleep(0.05)
    job.restart(job.machine)


async def stopped(job: Job) -> None:
    """As in a rolling update."""
    job.tell(f"server {job.machine.name} gets SIGTERM")
    if job.machine.server.alive:
        job.machine.server.send_signal(signal.SIGTERM)
    await _exited(job)
    job.site.kill(job.machine.server)
    await trio.sleep(job.for_s / 4)
    job.restart(job.machine)


async def _exited(job: Job) -> None:
    with trio.move_on_after(30.0):
        while job.machine.server.alive:
            await trio.sleep(0.02)


async def power_failure(job: Job) -> None:
    """All hosts lose power, and come back one by one."""
    async with trio.open_nursery() as nursery:
        for machine in job.site.machines.values():
            nursery.start_soon(faults.host_lost, evolve(job, machine=machine, for_s=job.rng.uniform(0.5, job.for_s)))


def back_up(machine: Machine) -> None:
    """Keep its data files for a later restart with older data."""
    (machine.directory / BACKUP).mkdir(exist_ok=True)
    with suppress(OSError):  # an append-only file is being rewritten: the backup is incomplete, so there is none
        _replace_data(machine.directory / BACKUP, machine.directory)


def _replace_data(directory: Path, source: Path | None) -> None:
    dump, folder = DATA_FILES
    (directory / dump).unlink(missing_ok=True)
    shutil.rmtree(directory / folder, ignore_errors=True)
    if source is not None and (source / dump).exists():
        shutil.copy(source / dump, directory / dump)
    if source is not None and (source / folder).exists():
        shutil.copytree(source / folder, directory / "copying", dirs_exist_ok=True)
        (directory / "copying").rename(directory / folder)


# ---------------------------------------------------------------- several things at once


async def lagging(job: Job, *, holders_away: bool = False) -> None:
    """Only W replicas get the master's stream, while sentinels reach all. Then the master fails, perhaps with those."""
    job = evolve(job, machine=job.present_master())
    replicas = job.others(job.setup.hosts - 1)
    holders, behind = replicas[: job.setup.confirmations], replicas[job.setup.confirmations :]
    links = await faults.send(job.machine.server, "CLIENT", "LIST", "TYPE", "replica")
    job.tell(f"the replication stream to {' '.join(one.name for one in behind)} stalls")
    with ExitStack() as stalled:
        for address, port in re.findall(r" addr=([\d.]+):(\d+)", links):
            if any(one.address == address for one in behind):
                stalled.enter_context(job.machine.stalling(int(port)))
        await trio.sleep(job.rng.uniform(0.5, 2.5))
        async with trio.open_nursery() as nursery:
            for machine in holders if holders_away else ():
                nursery.start_soon(faults.server_frozen, evolve(job, machine=machine, for_s=job.for_s * 0.7))
            await trio.sleep(0.02)
            await job.rng.choice((faults.server_killed, faults.host_lost, faults.host_cut_off))(job)


async def leader_fails(job: Job, cause: Callable[[Job], Awaitable[None]]) -> None:
    """`cause` starts a failover. Its leader is killed, frozen or partitioned when it publishes a certain event."""
    job = evolve(job, machine=job.present_master())
    events = job.rng.choice(LEADER_STEPS)
    fate = job.rng.choice((faults.sentinel_killed, faults.sentinel_killed, faults.sentinel_frozen, faults.host_cut_off))
    for_s = job.rng.uniform(0.5, FENCE_S)

    async def listen(machine: Machine) -> None:
        with suppress(*LOST), await Connection.over_unix(machine.sentinel.socket_path) as connection:
            await connection.ask(("SUBSCRIBE", events[0] if job.side.is_durable else events[-1]))
            _, event, _ = await connection.read()
            if not listening.cancel_scope.cancel_called:
                listening.cancel_scope.cancel()
                job.tell(f"sentinel {machine.name} has published {event.decode()}")
                with trio.CancelScope(shield=True):
                    await fate(evolve(job, machine=machine, for_s=for_s))

    async with trio.open_nursery() as listening:
        for machine in job.site.voters:
            listening.start_soon(listen, machine)
        await trio.sleep(0.2)
        with trio.CancelScope(shield=True):
            await cause(job)
        listening.cancel_scope.cancel()


async def failover_requested(job: Job, *, coordinated: bool = True) -> None:
    """Redis 7.0's sentinel has no coordinated failover, so it gets the forced one. Ours mostly get a switchover."""
    if coordinated and job.side is not Side.STOCK and job.rng.random() < 0.75:
        await faults.switchover(job)
        return
    can = job.side is not Side.STOCK or job.setup.flavour is Flavour.VALKEY9
    words = ["SENTINEL", "FAILOVER", MASTER, *(["COORDINATED"] if coordinated and can else [])]
    job.tell(f"{' '.join(words)} at {job.other.name}: {await faults.send(job.other.sentinel, *words)}")
    await trio.sleep(2.0)


# ---------------------------------------------------------------- stalls and broken relays


async def replicas_frozen(job: Job) -> None:
    async with trio.open_nursery() as nursery:
        for machine in evolve(job, machine=job.present_master()).others(job.setup.hosts - 1):
            nursery.start_soon(faults.server_frozen, evolve(job, machine=machine))


async def stream_stalled(job: Job) -> None:
    """No replica gets the master's stream, while the sentinels reach everything."""
    master = job.present_master()
    links = await faults.send(master.server, "CLIENT", "LIST", "TYPE", "replica")
    await _stall(job, "the replication stream", [(master, int(one)) for one in re.findall(r" addr=\S+:(\d+)", links)])


async def relay_ports_closed(job: Job) -> None:
    """No other host reaches any relay."""
    await _stall(job, "the way to the relays", [(one, RELAY_PORT) for one in job.others(job.setup.hosts - 1)])


async def _stall(job: Job, what: str, routes: list[tuple[Machine, int]]) -> None:
    job.tell(f"{what} stalls")
    with ExitStack() as stalled:
        for machine, port in routes:
            stalled.enter_context(machine.stalling(port))
        await trio.sleep(job.for_s)


async def serve_frozen(job: Job) -> None:
    server = job.machine.server
    job.tell(f"serve {job.machine.name} is frozen, without its server")
    server.send_signal(signal.SIGSTOP)
    await trio.sleep(job.for_s)
    if server.alive and not server.stopped:
        server.send_signal(signal.SIGCONT)


async def relay_denied(job: Job, *, everywhere: bool = False) -> None:
    """The sentinels may save the rule, so the repair waits for a server that restarts, and saves it too."""
    machines = job.site.voters if everywhere else [job.machine]
    job.tell(f"WAIT is denied on {' '.join(one.name for one in machines)}")
    for machine in machines:
        await faults.send(machine.server, "ACL", "SETUSER", "default", "-wait")
    await trio.sleep(job.for_s)
    for machine, words in itertools.product(machines, ("ACL SETUSER default +@all", "CONFIG REWRITE")):
        with trio.move_on_after(30):
            while await faults.send(machine.server, *words.split()) != "OK":
                await trio.sleep(0.2)


# ---------------------------------------------------------------- the plan


@frozen
class Kind:
    """A kind of fault."""

    happen: Callable[[Job], Awaitable[None]]
    kills: bool = False
    """It may kill one server, which loses data unless it has an append-only file."""
    erases: bool = False
    """One server loses data in any case."""

    def losses(self, setup: Setup) -> int:
        """How many servers may lose data."""
        return int(self.erases or (self.kills and not setup.append_only))


KINDS = {
    "partition": Kind(faults.host_cut_off),
    "minority": Kind(minority_partitioned),
    "one-way": Kind(one_way),
    "uneven-heal": Kind(uneven_heal),
    "bridged": Kind(bridged),
    "server-killed": Kind(faults.server_killed, kills=True),
    "host-lost": Kind(faults.host_lost, kills=True),
    "server-frozen": Kind(faults.server_frozen),
    "host-frozen": Kind(faults.host_frozen),
    "frozen-and-partitioned": Kind(frozen_and_partitioned),
    "restart": Kind(partial(restarted, data="own"), kills=True),
    "restart-older": Kind(partial(restarted, data="older"), erases=True),
    "restart-empty": Kind(partial(restarted, data="no"), erases=True),
    "sigterm": Kind(stopped, kills=True),
    "lagging": Kind(lagging, kills=True),
    "holders-away": Kind(partial(lagging, holders_away=True), kills=True),
    "leader-after-crash": Kind(partial(leader_fails, cause=faults.server_killed), kills=True),
    "leader-after-partition": Kind(partial(leader_fails, cause=faults.host_cut_off)),
    "leader-of-switchover": Kind(partial(leader_fails, cause=failover_requested)),
    "switchover": Kind(failover_requested),
    "forced-failover": Kind(partial(failover_requested, coordinated=False)),
    "power-failure": Kind(power_failure),
}
OF_RELAYS = {
    "serve-killed": Kind(serve_killed, kills=True),
    "serve-frozen": Kind(serve_frozen),
    "relay-denied": Kind(relay_denied),
    "all-relays-denied": Kind(partial(relay_denied, everywhere=True)),
    "relay-ports-closed": Kind(relay_ports_closed),
    "replicas-frozen": Kind(replicas_frozen),
    "stream-stalled": Kind(stream_stalled),
}
KINDS |= OF_RELAYS
SECOND = ("partition", "one-way", "server-killed", "server-frozen", "restart", "restart-empty", "switchover")
"""These may also happen during another fault."""


def rounds(seed: str, setup: Setup, kinds: tuple[str, ...] = (), *, relayed: bool = False) -> Iterator[list[Planned]]:
    """Endless rounds, with each kind once before any is repeated. A third have a second fault, unless `kinds` are
    named. Times count from the start of the round."""
    rng = random.Random(seed)
    applies = {"power-failure": setup.append_only, **dict.fromkeys(OF_RELAYS, relayed)}
    names = kinds or [name for name in KINDS if applies.get(name, True)]
    for name in itertools.chain.from_iterable(rng.sample(names, len(names)) for _ in itertools.count()):
        long = bool(kinds) or rng.random() < 0.75
        for_s = rng.uniform(FENCE_S + 1, FENCE_S + 3) if long else rng.uniform(1.0, FENCE_S)
        planned = [Planned(0.0, name, for_s, bool(kinds) or rng.random() < 0.85, rng.randrange(1 << 30))]
        if not kinds and rng.random() < 1 / 3:
            spare = setup.confirmations - KINDS[name].losses(setup)
            second = rng.choice([one for one in SECOND if KINDS[one].losses(setup) <= spare])
            at_s = rng.uniform(0.0, min(for_s, 4.0))
            planned.append(Planned(at_s, second, rng.uniform(1.0, FENCE_S), rng.random() < 0.5, rng.randrange(1 << 30)))
        yield planned
