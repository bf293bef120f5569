"""One deployment goes through its rounds of faults while clients write on every host."""

from __future__ import annotations

import random
import shutil
import time
from contextlib import suppress
from pathlib import Path

import trio
from attrs import define, evolve, field, frozen

from tests.lab.harness.jobs import Jobs
from tests.lab.harness.lab import MASTER, open_lab
from tests.lab.harness.machines import SENTINEL_PORT, Machine
from tests.lab.harness.writer import Client, LocalClient, Write, Writer
from tests.lab.history import faults, setups
from tests.lab.history.outcome import Outcome, Round, judge_reports, judge_rounds
from tests.lab.history.relayed import (
    DISCOVERY_PORT,
    Follower,
    Ledger,
    LocalReader,
    LocalRelayedClient,
    RedisPySentinel,
    RelayedClient,
)
from tests.lab.history.reports import loss_reports, salvaged
from tests.lab.history.setups import SETUPS, Setup, Side
from tests.lab.hosts import claims
from tests.lab.hosts.connection import LOST, ask
from tests.lab.hosts.faults import Planned
from tests.lab.hosts.records import Fault, Records, ServerLook
from tests.lab.hosts.site import Site
from tests.lab.hosts.timeline import timeline
from tests.lab.hosts.verdict import judge
from tests.lab.hosts.watching import agreement, watch

CALM_S = 1.0
"""A deployment has recovered when all have agreed for this long, and a write was confirmed."""
PERIOD_S = 0.1
"""Between two writes of a client."""
LOOK_S = 0.35
"""Between two looks at a server or sentinel. They take more CPU than the writes."""
BACKUP_EVERY = 3
"""Rounds."""


@frozen
class Task:
    """What to check. The same seed and setup give the same faults on every side."""

    setup: str
    side: Side
    seed: int
    rounds: int
    kinds: tuple[str, ...]
    recovery_s: float
    directory: Path
    logs: Path

    def __str__(self) -> str:
        return f"{self.side.value}-{self.setup}-{self.seed}"


def check(task: Task) -> Outcome:
    """Run it, and leave its timeline and logs in `task.logs`."""
    setup, directory, logs = SETUPS[task.setup], task.directory / str(task), task.logs / str(task)
    directory.mkdir()
    shutil.rmtree(logs, ignore_errors=True)
    try:
        with open_lab(directory) as lab:
            site = setups.start(lab, setup, task.side)
            records = Records(tuple(site.machines), tuple(site.machines), changes=site.changes)
            run = _Run(task, setup, site, records)
            trio.run(run.run)
            explained = judge(records, agreement(site, records, 0.0))
            (directory / "timeline.txt").write_text(timeline(site, records, explained) + "\n")
            outcome = judge_rounds(run.rounds, records, run.followers)
            if task.side is not Side.STOCK:
                judge_reports(run.rounds, records, loss_reports(lab.machines[0]), salvaged(lab.machines))
            outcome.by_client = run.ledger.by_client
            outcome.reads, outcome.stale_reads = run.ledger.reads, run.ledger.stale
            outcome.claims = [*claims.findings(records)]
            outcome.tracebacks = [one.name for one in lab.machines if _has_traceback(one)]
            (directory / "rounds.txt").write_text("".join(f"{one.summary}\n" for one in run.rounds))
            return outcome
    finally:
        shutil.copytree(directory, logs, ignore=shutil.ignore_patterns("*.sock", faults.BACKUP, *faults.DATA_FILES))
        shutil.rmtree(directory)


def _has_traceback(machine: Machine) -> bool:
    texts = (machine.sentinel.log(), machine.sentinel.output(), machine.server.output())
    return any("Traceback (most recent call last)" in text for text in texts)


@define
class _Run:
    task: Task
    setup: Setup
    site: Site
    records: Records
    rounds: list[Round] = field(factory=list)
    followers: list[Write] = field(factory=list)
    """The writes of the clients that ask a sentinel."""
    ledger: Ledger = field(factory=Ledger)
    jobs: Jobs | None = None

    async def run(self) -> None:
        async with trio.open_nursery() as watching:
            watching.start_soon(watch, self.site, self.records, LOOK_S)
            await self._until_ready()
            if self.task.side.is_relayed:
                following, local = self._relayed()
            else:
                following, local = self._writer(Client, 1500), self._writer(LocalClient, 100)
            with following, local:
                await self._rounds(following)
            if self.jobs is not None:
                self.jobs.close()
            await trio.sleep(2 * LOOK_S)  # until the last look has the last write
            watching.cancel_scope.cancel()
        self.followers = self._named(following.writes)
        for this in self.rounds:
            timed_out = (following.timed_out | local.timed_out).items()
            this.unacknowledged = {number for number, at in timed_out if this.begun_at <= at < this.ended_at}
        self.records.writes = self._named([*following.writes, *local.writes])

    def _writer(self, kind: type[Client], wait_ms: int) -> Writer:
        """A client on each host, which knows only the sentinel there."""
        how = {"timeout_s": 2.0, "wait": (self.setup.confirmations, wait_ms), "bitmap": True, "asks_replid": True}
        clients = [kind([(one.address, SENTINEL_PORT)], PERIOD_S, machine=one, **how) for one in self.site.voters]
        return Writer(clients=clients, clock=time.time)

    def _relayed(self) -> tuple[Writer, Writer]:
        """The same behind the relays, with two libraries that know all sentinels, and with a job queue."""
        how = {"timeout_s": 3.0, "bitmap": True, "asks_replid": True, "ledger": self.ledger}
        hosts = list(self.site.voters)

        def client(kind: type[RelayedClient], machine: Machine, known: list[Machine]) -> RelayedClient:
            return kind([(one.address, DISCOVERY_PORT) for one in known], PERIOD_S, machine=machine, **how)

        following = [client(RelayedClient, one, [one]) for one in hosts]
        following += [client(RedisPySentinel, hosts[0], hosts), client(Follower, hosts[1], hosts)]
        local = [client(kind, one, []) for kind in (LocalRelayedClient, LocalReader) for one in hosts]
        self.jobs = Jobs([client(RelayedClient, one, hosts).open for one in hosts[:3]])
        return Writer(clients=following, clock=time.time), Writer(clients=local, clock=time.time)

    def _named(self, writes: list[Write]) -> list[Write]:
        """With hosts for addresses, and with 0 for too few confirmations."""
        names = {one.address: one.name for one in self.site.voters}
        return [
            evolve(
                one,
                server=names[one.server.rpartition(":")[0]],
                replicas=(one.replicas or 1) if self._is_confirmed(one) else 0,
            )
            for one in sorted(writes, key=lambda one: one.at)
        ]

    def _is_confirmed(self, write: Write) -> bool:
        return self.task.side.is_relayed or (write.replicas or 0) >= self.setup.confirmations

    async def _until_ready(self) -> None:
        with trio.fail_after(self.task.recovery_s):
            for machine in self.site.voters:
                while not await self._is_ready(machine):
                    await trio.sleep(0.2)

    async def _is_ready(self, machine: Machine) -> bool:
        """Whether its sentinel knows everybody, and its server has the fence if it is to have one."""
        with suppress(*LOST):
            known = _fields(await ask(machine.sentinel, "SENTINEL", "MASTER", MASTER))
            _, fence = await ask(machine.server, "CONFIG", "GET", "min-replicas-to-write")
            acquainted = int(known[b"num-slaves"]) == int(known[b"num-other-sentinels"]) == self.setup.hosts - 1
            return acquainted and int(fence) == (self.setup.confirmations if self.task.side.is_durable else 0)
        return False

    async def _rounds(self, writer: Writer) -> None:
        plan = faults.rounds(
            f"{self.task.seed} {self.task.setup}", self.setup, self.task.kinds, relayed=self.task.side.is_relayed
        )
        assert await self._recovered(writer), "the deployment does not start"
        for number in range(self.task.rounds):
            if number % BACKUP_EVERY == 0:
                for machine in self.site.voters:
                    faults.back_up(machine)
            if self.jobs is not None:
                await trio.to_thread.run_sync(self.jobs.begin)
            planned = next(plan)
            this = Round(tuple(one.kind for one in planned), time.time())
            self.rounds.append(this)
            self.records.faults.append(Fault(this.begun_at, f"======== round {number + 1}: {this}"))
            async with trio.open_nursery() as asking:
                asking.start_soon(self._note_rescue, this)
                async with trio.open_nursery() as hurting:
                    for one in planned:
                        hurting.start_soon(self._happen, one)
                this.repaired_at = time.time()
                this.master = await self._recovered(writer)
                asking.cancel_scope.cancel()
            if self.jobs is not None and this.master is not None:
                this.jobs = await trio.to_thread.run_sync(self.jobs.finish)
            this.ended_at = time.time()
            if this.master is None:
                return

    async def _happen(self, one: Planned) -> None:
        await trio.sleep(one.at_s)
        rng = random.Random(one.seed)
        machine, other = rng.sample(self.site.voters, 2)
        job = faults.Job(self.site, self.records, machine, other, one.for_s, rng, self.setup, self.task.side)
        await faults.KINDS[one.kind].happen(evolve(job, machine=job.present_master()) if one.on_master else job)

    async def _recovered(self, writer: Writer) -> ServerLook | None:
        """A look at the master, once all agree on it and it confirms writes; None if that does not happen in time."""
        agreed, since = None, time.time()
        with trio.move_on_after(self.task.recovery_s):
            while True:
                await trio.sleep(0.2)
                self._supervise()
                now = agreement(self.site, self.records, time.time() - 3 * LOOK_S)
                if now is None or now != agreed:
                    agreed, since = now, time.time()
                elif time.time() - since > CALM_S:
                    if any(one.sent_at > since and self._is_confirmed(one) for one in writer.writes[-20:]):
                        return next(look for look in reversed(self.records.servers) if look.server == agreed)
        return None

    def _supervise(self) -> None:
        """Start servers that have exited on their own, as systemd would."""
        for machine in self.site.voters:
            if not machine.server.alive:
                self.records.faults.append(Fault(time.time(), f"server {machine.name} has exited, and starts"))
                self.site.start(machine.server)

    async def _note_rescue(self, this: Round) -> None:
        """Note if a majority of sentinels would accept ``rescue`` twice in a row, a second apart. It is never sent."""
        in_a_row = dict.fromkeys(self.site.voters, 0)

        async def ask_again(machine: Machine) -> None:
            while True:
                await trio.sleep(1.0)
                plan = {}
                with suppress(*LOST):
                    plan = _fields(await ask(machine.sentinel, "SENTINEL", "RESCUE", MASTER, "PLAN"))
                in_a_row[machine] = in_a_row[machine] + 1 if plan.get(b"result") == b"possible" else 0
                this.rescue |= sum(count >= 2 for count in in_a_row.values()) > len(in_a_row) // 2

        async with trio.open_nursery() as nursery:
            for machine in self.site.voters if self.task.side is not Side.STOCK else ():
                nursery.start_soon(ask_again, machine)


def _fields(flat: list[bytes]) -> dict[bytes, bytes]:
    return dict(zip(flat[::2], flat[1::2], strict=True))
